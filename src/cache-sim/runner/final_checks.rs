//! Runs the scenario's transcripts. The oracles have their evidence by then, so a script may take the cache down or drain a node.

use std::sync::Arc;
use std::time::Duration;

use super::Simulated;
use super::shell::Files;
use super::{End, Runner};
use crate::oracle::Reason;
use crate::oracle::evidence::CheckedScript;
use crate::scenario::Run;
use crate::scenario::diagnostic::Diagnostic;
use crate::scenario::transcript::{Action, Exchange, Script};

/// How long a `~` command may take to match: a kubelet's longest back-off, and a round of Fluid.
const EVENTUALLY: Duration = Duration::from_secs(400);
/// The shortest time between two tries.
const POLL: Duration = Duration::from_secs(1);

impl<'a> Runner<'a, Simulated<'_>> {
    fn scripts(&self) -> Result<Vec<Script<'a>>, End> {
        let scenario = self.scenario;
        let mut all = Vec::new();
        for check in &scenario.spec.workload.final_checks {
            all.extend(check.scripts(&scenario.files).map_err(stuck)?);
        }
        Ok(all)
    }

    pub(super) fn skip_final_checks(&mut self, reason: Reason) {
        let count = self.scripts().map_or(0, |scripts| scripts.len());
        (0..count).for_each(|_| self.system.auditor.skip("L3", reason));
        self.outcome
            .notes
            .extend((count > 0).then(|| format!("{count} final checks were not run: {}", reason.meaning())));
    }

    /// Stops at the first script that fails: the next ones would find its leftovers.
    pub(super) fn final_checks(&mut self, checked: &mut Vec<CheckedScript>) -> Result<(), End> {
        for script in self.scripts()? {
            let (since, mut files) = (self.now(), self.scenario.files.clone());
            files.extend(script.files.clone());
            let (files, mut wrong) = (Files(Arc::new(files)), None);
            for (exchange, action) in script.actions(self.cluster.kubernetes.is_some()).map_err(stuck)? {
                match action {
                    Action::Sleep(span) => self.advance(self.now() + span.0)?,
                    Action::Run(command) => wrong = self.exchange(exchange, &Run::new(command), &files)?,
                }
                if let Some(how) = &mut wrong {
                    *how = format!("{}:{}: `{}`: {how}", script.path, exchange.line, exchange.command);
                    break;
                }
            }
            let failed = wrong.is_some();
            checked.push(CheckedScript { script: script.name.into(), failure: wrong, since, until: self.now() });
            if failed {
                break;
            }
        }
        Ok(())
    }

    fn exchange(&mut self, exchange: &Exchange<'_>, run: &Run, files: &Files) -> Result<Option<String>, End> {
        let since = self.now();
        loop {
            let screen = self.execute(run, files.clone())?;
            let Some(wrong) = exchange.mismatch(screen.status, &screen.text) else { return Ok(None) };
            let waited = self.now().since(since);
            if !exchange.eventually || waited >= self.limit(EVENTUALLY) {
                self.show_screen(screen);
                return Ok(Some(wrong));
            }
            self.advance(self.now() + POLL.max(waited / 8))?;
        }
    }
}

/// Loading refuses such a transcript, unless the scenario was built in code.
fn stuck(mistake: Diagnostic) -> End {
    End::Stuck(mistake.render(false))
}
