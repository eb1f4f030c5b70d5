//! The summary of a run that has ended as its scenario declares: one screen of a terminal.
//!
//! It says what happened and when, how long clients waited, and what was lost. Each part has a limit, so that no run needs more than
//! 45 rows.

use super::Paint;
use super::chronicle::{Chronicle, Event, Weight, names};
use super::run::headline;
use super::wrap::wrap;
use crate::base::SimTime;
use crate::driver::counted;
use crate::oracle::Reason;
use crate::oracle::coverage::{Loss, LossKind};
use crate::outcome::Outcome;
use crate::outcome::outage::{Access, Outage};
use crate::outcome::signature::LOST_TO_KNOWN;
use crate::scenario::Scenario;
use crate::world::engine::EngineKind;

/// The events get the rows that the other parts leave of these, and at least [`FEWEST_EVENT_ROWS`].
const MOST_ROWS: usize = 36;
const FEWEST_EVENT_ROWS: usize = 6;
/// The width of the column of labels and times.
const LABELS: usize = 11;
/// The text is wrapped for at least this width, and at most for that.
const COLUMNS: (usize, usize) = (60, 100);
/// So many entries are shown of a list, such as the notes.
const LISTED: usize = 3;
/// A restore needs more of them for its losses.
const LOSSES_LISTED: usize = 6;
/// So many files are named in one entry.
const FILES_NAMED: usize = 1;
/// An entry is cut off after so many rows.
const ENTRY_ROWS: usize = 2;

/// The summary for a terminal with so many columns.
pub fn brief(scenario: &Scenario, outcome: &Outcome, chronicle: &Chronicle, columns: usize, paint: Paint) -> String {
    let layout = Layout { width: columns.clamp(COLUMNS.0, COLUMNS.1) - LABELS, paint };
    let is_live = outcome.engine == EngineKind::Live;

    let mut head = layout.part(if is_live { "ran" } else { "simulated" }, &[cluster(outcome, chronicle)]);
    head.extend(layout.part("clients", clients(scenario, chronicle).as_slice()));
    head.push(String::new());

    let mut foot = layout.part("waited", &waits(outcome, chronicle));
    foot.extend(layout.part("violated", &violations(outcome)));
    foot.extend(layout.part_of(LOSSES_LISTED, "lost", &losses(outcome, chronicle)));
    foot.extend(layout.part("checked", &[checks(outcome)]));
    foot.extend(layout.part("notes", &notes(outcome)));
    foot.push(paint.faint(if is_live {
        "--full prints the whole report"
    } else {
        "--full prints the whole report, and --report FILE writes the timeline"
    }));
    foot.push(String::new());
    foot.push(headline(outcome, paint));
    if !is_live {
        foot.push(format!("trace {}", outcome.trace_hash));
    }

    let room = MOST_ROWS.saturating_sub(head.len() + foot.len() + 1).max(FEWEST_EVENT_ROWS);
    let mut story = layout.story(chronicle.events(outcome), room);
    if !story.is_empty() {
        story.push(String::new());
    }

    [head, story, foot].concat().join("\n") + "\n"
}

fn cluster(outcome: &Outcome, chronicle: &Chronicle) -> String {
    let roles =
        [("master", "master", "masters"), ("worker", "worker", "workers"), ("fuse", "FUSE process", "FUSE processes")];

    let mut parts = Vec::new();
    for (role, one, several) in roles {
        let count = chronicle.most_running(role);
        if count > 0 {
            parts.push(counted(count, one, several));
        }
    }

    let processes = if parts.is_empty() { "a cluster without a cache".into() } else { names(&parts) };
    format!("{processes}, for {:.0} s", outcome.ended)
}

fn clients(scenario: &Scenario, chronicle: &Chronicle) -> Option<String> {
    let mut parts = Vec::new();
    match chronicle.applications() {
        [] => {}
        [pod] => parts.push(format!("pod {pod} on the FUSE mount")),
        pods => parts.push(format!("pods {} on the FUSE mount", names(pods))),
    }

    let workload = scenario.spec.workload.all().count();
    if workload > 0 {
        // On Kubernetes, the clients of the workload need no FUSE pod.
        let has_mounts = scenario.spec.kubernetes.is_none() && scenario.upstream.is_none();
        let place = if has_mounts { "on FUSE mounts" } else { "of the workload" };
        parts.push(format!("{} {place}", counted(workload, "client", "clients")));
    }

    (!parts.is_empty()).then(|| parts.join(", and "))
}

/// Empty if no client made a call.
fn waits(outcome: &Outcome, chronicle: &Chronicle) -> Vec<String> {
    let mut stalls = Vec::new();
    let mut remarks = Vec::new();
    let mut longest_ms = 0;
    for access in Access::ALL {
        let name = access.name();
        if Outage::is_unmeasured(outcome, access) {
            remarks.push(format!("no {name} was made during the failure"));
        }
        let Some(outage) = Outage::of(outcome, access) else { continue };

        longest_ms = outage.longest_stall_ms.max(longest_ms);
        stalls.push(match outage.longest_stall_ms {
            0..100 => format!("{name}s less than 0.1 s"),
            millis => format!("{name}s up to {:.1} s", std::time::Duration::from_millis(millis).as_secs_f64()),
        });
        if outage.failed > 0 {
            remarks.push(format!("{} of {} failed", outage.failed, counted(outage.calls, name, &format!("{name}s"))));
        }
        if outage.unrecovered > 0 {
            let clients = counted(outage.unrecovered, "client", "clients");
            remarks.push(format!("the last {name} of {clients} was not served"));
        }
    }

    if !stalls.is_empty() {
        // The calls of the workload would have waited. Those of a step or a pod may all have come at other times.
        if remarks.is_empty() && chronicle.missed_the_outage() && longest_ms < 1_000 {
            remarks.push("no call went to a master while none led".into());
        }
        if remarks.is_empty() {
            remarks.push("no call failed".into());
        }
    }

    let mut entries = vec![stalls.join(", "), remarks.join("; ")];
    entries.retain(|entry| !entry.is_empty());
    if remarks.len() == 1 { vec![entries.join("; ")] } else { entries }
}

fn violations(outcome: &Outcome) -> Vec<String> {
    outcome.violations.iter().map(ToString::to_string).collect()
}

pub(super) fn losses(outcome: &Outcome, chronicle: &Chronicle) -> Vec<String> {
    let same_cause =
        |a: &Loss, b: &Loss| (a.kind, &a.fault, a.at) == (LossKind::File, &b.fault, b.at) && a.kind == b.kind;

    let mut entries = Vec::new();
    for group in outcome.coverage.losses.chunk_by(same_cause) {
        let Loss { what, fault, at, .. } = &group[0];
        let what = match group.len() {
            1 if what.starts_with("the journal") => format!("the metadata: {what}"),
            1 => what.clone(),
            files => format!("{files} files, such as {what}"),
        };
        let cause = if fault.starts_with("restore_volumes ") { "the restore".into() } else { format!("`{fault}`") };
        entries.push(format!("{what}; cause: {cause} at {}", seconds(*at)));
    }
    let restore = outcome.coverage.restore.as_ref().filter(|_| !entries.is_empty());
    entries.extend(restore.into_iter().flat_map(|files| files.sentences(FILES_NAMED)));
    if let Some(files) = outcome.counters.get(LOST_TO_KNOWN) {
        entries.push(format!("{}, to known bugs", counted(*files, "file", "files")));
    }

    // A restore brings back the names of files whose bytes were deleted or moved since. No invariant covers those.
    let has_lost_files = outcome.coverage.losses.iter().any(|loss| loss.kind == LossKind::File);
    let named = restore.map_or(0, |files| files.revived.len() + files.gone.len());
    if chronicle.unreadable > named && !has_lost_files {
        entries.push(format!(
            "{} listed at the end, but cannot be read",
            counted(chronicle.unreadable, "file is", "files are")
        ));
    }

    // A violation may itself be a loss.
    if entries.is_empty() && outcome.violations.is_empty() {
        let changes = ["mkdir.acked", "create.acked", "rename.acked", "delete.acked"];
        let is_whole_again = outcome.coverage.restore.as_ref().is_some_and(|files| files.lacks_nothing());
        let finding = if is_whole_again && outcome.coverage.files.part == outcome.coverage.files.of {
            "nothing; after the restore the cache has every file"
        } else if !could_hide_a_loss(outcome) {
            "nothing"
        } else if changes.iter().any(|change| outcome.counters.contains_key(*change)) {
            "no loss was found, but some data could not be checked"
        } else {
            "nothing; no client wrote"
        };
        entries.push(finding.into());
    }
    entries
}

fn could_hide_a_loss(outcome: &Outcome) -> bool {
    let coverage = &outcome.coverage;
    let mut reasons = coverage.skipped.values().flat_map(|skipped| skipped.keys());

    coverage.files.part < coverage.files.of
        || coverage.operations.part < coverage.operations.of
        || reasons.any(|reason| matches!(reason, Reason::CopiesDestroyed | Reason::DeletedByUser | Reason::OlderState))
}

fn checks(outcome: &Outcome) -> String {
    let coverage = &outcome.coverage;
    let facts: u64 = outcome.oracles.iter().map(|oracle| oracle.checks).sum();
    let skipped: u64 = coverage.skipped.values().flat_map(|skipped| skipped.values()).sum();

    let mut parts = vec![counted(facts, "fact", "facts")];
    for (share, name) in [(coverage.files, "files"), (coverage.operations, "operations")] {
        if share.of > 0 {
            parts.push(format!("{} of {} {name}", share.part, share.of));
        }
    }

    let checked = parts.join(", ");
    if skipped == 0 { checked } else { format!("{checked}; {} skipped", counted(skipped, "fact was", "facts were")) }
}

/// The notes of the oracles are left to the whole report.
fn notes(outcome: &Outcome) -> Vec<String> {
    let is_of_an_oracle =
        |note: &str| note.split_once(": ").is_some_and(|(id, _)| outcome.oracles.iter().any(|oracle| oracle.id == id));
    let repeats_a_restore = |note: &str| outcome.coverage.restored && note.contains("the cluster re-bootstrapped");

    let hazards =
        outcome.coverage.hazards().into_iter().map(|hazard| format!("known upstream hazard: {}", hazard.meaning()));
    let own = outcome.notes.iter().filter(|note| !is_of_an_oracle(note) && !repeats_a_restore(note));
    own.cloned().chain(hazards).collect()
}

/// Sets text beside a column of labels.
struct Layout {
    /// Of the text.
    width: usize,
    paint: Paint,
}

impl Layout {
    /// The rows of the first entries of a list. An empty list has none.
    fn part(&self, label: &str, entries: &[String]) -> Vec<String> {
        self.part_of(LISTED, label, entries)
    }

    fn part_of(&self, most: usize, label: &str, entries: &[String]) -> Vec<String> {
        let mut texts = Vec::from_iter(entries.iter().take(most).flat_map(|entry| self.wrapped(entry)));
        if entries.len() > most {
            texts.push(format!("and {} more", entries.len() - most));
        }

        beside(&self.paint.strong(&format!("{label:<LABELS$}")), texts)
    }

    /// The rows of as many events as fit. The details go first, and then the events in the middle.
    fn story(&self, mut events: Vec<Event>, room: usize) -> Vec<String> {
        let all = events.len();
        let rows_of =
            |events: &[Event]| events.iter().map(|event| self.wrapped(&event.sentence()).len()).sum::<usize>();
        if rows_of(&events) <= room {
            return events.iter().flat_map(|event| self.event(event)).collect();
        }

        events.retain(|event| event.weight > Weight::Detail);
        let mut gap = events.len();
        while !events.is_empty() && rows_of(&events) >= room {
            gap = events.len() * 2 / 3;
            events.remove(gap);
        }

        let (early, late) = events.split_at(gap);
        let omission = format!("{:LABELS$}{} left out", "", counted(all - events.len(), "event is", "events are"));
        let mut rows = Vec::from_iter(early.iter().flat_map(|event| self.event(event)));
        rows.push(self.paint.faint(&omission));
        rows.extend(late.iter().flat_map(|event| self.event(event)));
        rows
    }

    fn event(&self, event: &Event) -> Vec<String> {
        let mut texts = self.wrapped(&event.sentence());
        if event.weight == Weight::Cause {
            texts = texts.iter().map(|text| self.paint.warn(text)).collect();
        }

        beside(&self.paint.faint(&time_label(event.at)), texts)
    }

    /// At most [`ENTRY_ROWS`] rows, broken between words.
    fn wrapped(&self, text: &str) -> Vec<String> {
        let mut rows = wrap(text, self.width);
        if rows.len() > ENTRY_ROWS {
            rows.truncate(ENTRY_ROWS);
            let last = &mut rows[ENTRY_ROWS - 1];
            *last = String::from_iter(last.chars().take(self.width - 4)) + " ...";
        }
        rows
    }
}

/// Rounded, as the timeline has it.
fn seconds(at: SimTime) -> String {
    format!("{:.1} s", at.elapsed().as_secs_f64())
}

fn time_label(at: SimTime) -> String {
    format!("{:>width$}  ", seconds(at), width = LABELS - 2)
}

/// Puts a label before the first row, and indents the others.
fn beside(label: &str, texts: Vec<String>) -> Vec<String> {
    let indent = " ".repeat(LABELS);
    let margins = std::iter::once(label).chain(std::iter::repeat(indent.as_str()));

    margins.zip(texts).map(|(margin, text)| format!("{margin}{text}")).collect()
}
