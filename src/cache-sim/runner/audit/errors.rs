//! Quotes the errors with which processes have exited, in the violation of an exit and in the notes of a failed run.
//!
//! A container may print a Secret, so each quote is masked here. No quote is part of a failure's signature.

use std::cmp::Reverse;

use stormglass_cache::ufs::redact;

use crate::base::HostId;
use crate::deployment::kubernetes::{EXITED_WITH_CODE, ErrorExit};
use crate::oracle::deadlines::RESPONSE;
use crate::outcome::Outcome;
use crate::outcome::redact::redactor;
use crate::runner::{Runner, Simulated};

/// How many processes the notes of one run quote.
const QUOTED_PROCESSES: usize = 5;
/// A longer quote is cut, in characters.
const LONGEST_QUOTE: usize = 400;
/// A shorter value of a Secret is not masked, because it also occurs by chance.
const SHORTEST_SECRET: usize = 4;

impl Runner<'_, Simulated<'_>> {
    /// The error with which this container, or else the process of this host, has just exited.
    pub(super) fn error_of(&self, container: Option<&str>, host: HostId) -> Option<String> {
        let exit = match container {
            Some(id) => self.container_exits().into_iter().find(|exit| exit.container.as_deref() == Some(id))?,
            None => self.host_exits(|own| own == host).pop().filter(|exit| self.now().since(exit.at) <= RESPONSE)?,
        };
        self.quote(&exit)
    }

    /// Adds a note for each of the last processes that have exited with an error, unless a violation quotes that error.
    pub(in crate::runner) fn note_error_exits(&self, outcome: &mut Outcome) {
        if outcome.as_declared() || outcome.verdict.is_good() {
            return;
        }

        let mut exits = [self.container_exits(), self.host_exits(|_| true)].concat();
        exits.sort_by_key(|exit| Reverse(exit.at));

        let mut last_exits: Vec<&ErrorExit> = Vec::new();
        for exit in &exits {
            if last_exits.iter().all(|later| later.who != exit.who) {
                last_exits.push(exit);
            }
        }

        let violations = Vec::from_iter(outcome.violations.iter().map(ToString::to_string));
        for exit in last_exits.into_iter().take(QUOTED_PROCESSES) {
            let quote = self.quote(exit);
            if quote.as_ref().is_some_and(|quote| violations.iter().any(|violation| violation.contains(quote))) {
                continue;
            }

            let when = match exits.iter().filter(|other| other.who == exit.who).count() {
                1 => format!("at {:.3} s", exit.at),
                count => format!("at {:.3} s, the last of {count} times", exit.at),
            };
            let error = quote.unwrap_or_else(|| "it wrote nothing".into());
            outcome.notes.push(format!("{}{EXITED_WITH_CODE}{} {when}: {error}", exit.who, exit.code));
        }
    }

    fn container_exits(&self) -> Vec<ErrorExit> {
        let nodes = self.cluster.kubernetes.iter().flat_map(|kubernetes| &kubernetes.nodes);
        nodes.flat_map(|node| node.machine.error_exits()).collect()
    }

    /// The exits of the members that run on a host of their own, oldest first.
    fn host_exits(&self, is_wanted: impl Fn(HostId) -> bool) -> Vec<ErrorExit> {
        let mut exits = Vec::new();
        for (host, at, error) in self.system.auditor.logs.fatal_errors.borrow().iter() {
            let member = self.cluster.members.iter().find(|member| member.host == *host && is_wanted(*host));
            let Some(member) = member else { continue };

            let who = member.plan.name.clone();
            exits.push(ErrorExit { who, container: None, at: *at, code: 1, error: error.clone(), secrets: Vec::new() });
        }
        exits
    }

    /// The error of an exit as it may be shown, in backticks.
    fn quote(&self, exit: &ErrorExit) -> Option<String> {
        if exit.error.is_empty() {
            return None;
        }

        let of_manifests = self.scenario.secrets().into_values().flat_map(|keys| keys.into_values());
        let secrets = Vec::from_iter(of_manifests.chain(exit.secrets.iter().cloned()));
        let mut lines = Vec::from_iter(secrets.iter().flat_map(|secret| secret.lines()).map(str::trim));
        lines.retain(|line| line.len() >= SHORTEST_SECRET);
        // One secret may contain another.
        lines.sort_by_key(|line| Reverse(line.len()));

        let mut error = exit.error.clone();
        for line in lines {
            error = error.replace(line, "***");
        }
        // It is cut last, so that no part of a credential is left.
        let error = redact::text(&redactor(self.scenario).text(&error));
        match error.char_indices().nth(LONGEST_QUOTE) {
            Some((end, _)) => Some(format!("`{}...`", &error[..end])),
            None => Some(format!("`{error}`")),
        }
    }
}
