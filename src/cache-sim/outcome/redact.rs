//! Masks a scenario's credentials in everything that leaves a run: the trace, the progress and the outcome.
//!
//! The simulation and its oracles see the real values, so masking changes no verdict and hides no leak from S13.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use stormglass_cache::ufs::redact::{self, Redactor};

use super::placement::Placement;
use super::progress::{FaultNews, HostState, Load, Progress};
use crate::base::SimTime;
use crate::erased;
use crate::harness::inject::ledger::Cause;
use crate::outcome::{Failover, Outcome, Phase, Screen};
use crate::scenario::{Scenario, Step};

/// Knows the credentials in the scenario's Secrets, Datasets, runtimes, commands and transcripts.
pub fn redactor(scenario: &Scenario) -> Redactor {
    let mut redactor = Redactor::default();
    for (option, value) in scenario.manifest_strings() {
        redactor.add_option(&option.unwrap_or_default(), &value);
    }
    for value in scenario.secrets().values().flat_map(BTreeMap::values) {
        redactor.add_option("secret", value);
    }

    let commands = scenario.spec.steps.iter().filter_map(|step| match step {
        Step::Run(run) => Some(run.command.text()),
        _ => None,
    });
    redactor.add_text(&commands.collect::<Vec<_>>().join("\n"));
    let transcripts = scenario.spec.workload.final_checks.iter().flat_map(|check| &check.files);
    transcripts.filter_map(|name| scenario.files.get(name)).for_each(|text| redactor.add_text(text));
    redactor
}

/// A listener, or the writer of a trace, that gets no credentials.
pub(crate) struct Redacted<T> {
    redactor: Redactor,
    inner: T,
}

impl<T> Redacted<T> {
    pub fn new(scenario: &Scenario, inner: T) -> Self {
        Self { redactor: redactor(scenario), inner }
    }

    pub fn trace(&self, inner: Box<dyn Write>) -> Box<dyn Write> {
        if self.redactor.is_empty() { inner } else { Box::new(Redacted { redactor: self.redactor.clone(), inner }) }
    }

    pub fn outcome(&self, mut outcome: Outcome) -> Outcome {
        outcome.screens.iter_mut().for_each(|screen| *screen = self.screen(screen));
        outcome.notes.iter_mut().for_each(|note| *note = self.redactor.text(note));
        outcome.violations.iter_mut().for_each(|violation| self.mask(violation));
        self.mask(&mut outcome.oracles);
        self.mask(&mut outcome.coverage);
        self.mask(&mut outcome.faults);
        self.mask(&mut outcome.tables);
        outcome
    }

    fn screen(&self, screen: &Screen) -> Screen {
        // Commands from the prompt are not among the scenario's steps.
        let mut redactor = self.redactor.clone();
        redactor.add_text(&screen.command);
        let [name, command] = [&screen.name, &screen.command].map(|line| redactor.text(&redact::text(line)));
        Screen { name, command, text: redactor.text(&screen.text), host: screen.host.clone(), ..*screen }
    }

    /// Masks every string in a value.
    fn mask<V: Serialize + DeserializeOwned>(&self, value: &mut V) {
        if !self.redactor.is_empty()
            && let Ok(mut json) = serde_json::to_value(&*value)
            && self.mask_json(&mut json) > 0
            && let Ok(masked) = erased::from_value(&json)
        {
            *value = masked;
        }
    }

    /// Returns the number of strings that changed.
    fn mask_json(&self, json: &mut Value) -> usize {
        match json {
            Value::String(text) => {
                let masked = self.redactor.text(text);
                usize::from(std::mem::replace(text, masked) != *text)
            }
            Value::Array(items) => items.iter_mut().map(|item| self.mask_json(item)).sum(),
            Value::Object(fields) => fields.values_mut().map(|field| self.mask_json(field)).sum(),
            _ => 0,
        }
    }
}

impl Write for Redacted<Box<dyn Write>> {
    /// The recorder writes whole lines, so no credential is split between two calls.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // The output of a command is one event, with escaped line feeds. A credential may contain such an escape too.
        let parts: Vec<_> = String::from_utf8_lossy(line).split(r"\n").map(|part| self.redactor.text(part)).collect();
        self.inner.write_all(self.redactor.text(&parts.join(r"\n")).as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<P: Progress + ?Sized> Progress for Redacted<&mut P> {
    fn on_phase(&mut self, at: SimTime, phase: Phase) {
        self.inner.on_phase(at, phase);
    }

    fn on_step(&mut self, at: SimTime, index: usize, count: usize, step: &Step) {
        let mut step = step.clone();
        self.mask(&mut step);
        self.inner.on_step(at, index, count, &step);
    }

    fn on_fault(&mut self, at: SimTime, fault: &Cause, hosts: &[String], news: FaultNews) {
        let redacted = Cause::fault(&fault.kind, self.redactor.text(&fault.step));
        self.inner.on_fault(at, &redacted, hosts, news);
    }

    fn on_roles(&mut self, at: SimTime, hosts: &[HostState]) {
        self.inner.on_roles(at, hosts);
    }

    fn on_failover(&mut self, at: SimTime, failover: &Failover) {
        self.inner.on_failover(at, failover);
    }

    fn on_screen(&mut self, screen: &Screen) {
        let screen = self.screen(screen);
        self.inner.on_screen(&screen);
    }

    fn on_objects(&mut self, at: SimTime, show: &dyn Fn() -> String) {
        self.inner.on_objects(at, &|| self.redactor.text(&show()));
    }

    fn on_pending(&mut self, at: SimTime, pods: &dyn Fn() -> Vec<(String, String)>) {
        self.inner.on_pending(at, pods);
    }

    fn on_service(&mut self, at: SimTime, leader: Option<(&str, u64)>, last_ack: Option<SimTime>) {
        self.inner.on_service(at, leader, last_ack);
    }

    fn on_placement(&mut self, at: SimTime, placement: &dyn Fn() -> Placement) {
        self.inner.on_placement(at, &|| {
            let mut placement = placement();
            let taints = placement.nodes.iter_mut().flat_map(|node| &mut node.taints);
            for text in taints.chain(placement.pods.iter_mut().flat_map(|pod| &mut pod.unschedulable)) {
                *text = self.redactor.text(text);
            }
            placement
        });
    }

    fn on_final_scan(&mut self, unreadable: usize) {
        self.inner.on_final_scan(unreadable);
    }

    fn on_time(&mut self, at: SimTime, load: Load) {
        self.inner.on_time(at, load);
    }
}
