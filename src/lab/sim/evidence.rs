//! What some seed of a Rust test must show before the test passes. Scenarios of executables have rules of their own.

use stormglass_rt::__private::masked;

use super::Sim;
use super::course::StepResult;
use super::covered::Lack;
use super::step::{Detail, Planned};

impl Sim {
    pub(crate) fn require(&self, claim: &str, is_shown: bool, why_not: String) {
        self.reporter.note_covered(|covered| covered.require(claim, is_shown, Lack::required(why_not)));
    }

    /// Call it at the end of a run.
    pub(crate) fn require_evidence(&self) {
        self.require_holders();

        // A plan draws nothing, and so owes nothing.
        let storms = self.storms.borrow();
        if storms.must_lose_disk && storms.replay.is_none() {
            let is_loss = |(step, result): (&Planned, &StepResult)| {
                let is_restore = step.act().is_some_and(|act| matches!(act.detail, Detail::RestoreVolumes { .. }));
                is_restore && result.is_drawn && result.has_acted
            };
            let why =
                "no storm has taken a disk; call `must_survive_disk_loss` before a full storm, and run more seeds";
            self.require("a storm took a disk", storms.steps.iter().zip(&storms.results).any(is_loss), why.into());
        }

        // A client must tolerate errors in a storm, and during written steps. A test that injects single faults may well expect a refusal.
        if storms.tally.planned > 0 || !storms.own_steps.is_empty() {
            self.require_connections();
        }
    }

    /// A client that tolerates errors passes with a wrong address or a wrong name, too.
    fn require_connections(&self) {
        let Some(glass) = self.lab.world.as_glass() else { return };
        let dials = glass.network(|net, _| net.dials().clone());

        for (name, host) in self.hosts.borrow().iter() {
            let is_client = host.program.is_none() && host.containers.is_empty();
            let Some(dialled) = dials.by_host.get(&host.id).filter(|_| is_client) else { continue };

            let attempt = match (dialled.address, &dialled.unknown_name) {
                (Some(address), _) => format!("dialled {address}"),
                (None, Some(unknown)) if dials.first_listener.is_some() => {
                    format!("looked up the unknown name {:?}", masked(unknown))
                }
                (None, _) => continue,
            };
            let why = format!("no server has accepted a connection of `{name}`, which {attempt}");
            self.require(&format!("a server accepted a connection of `{name}`"), dialled.is_accepted, why);
        }

        if let Some((host, port)) = dials.first_listener {
            let server = self.lab.world.host_name(host);
            let why = format!("nobody has tried to connect, although `{server}` listens on port {port}");
            let has_dialled = dials.by_host.values().any(|dialled| dialled.address.is_some());
            self.require("somebody tried to connect", has_dialled, why);
        }
    }
}
