//! Splits a run at each bootstrap and rollback: journal indexes and terms compare only within one cluster incarnation.

use stormglass_cache::wire::InodeId;

use super::evidence::{Import, ImportKind, Run, Window};
use super::history::{Answer, Call, Operation, Outcome};
use super::model::within;
use super::record::RunRecord;
use crate::base::SimTime;

/// The record of each incarnation. An answer belongs to the one in which it came; an operation without an answer may have taken
/// effect in any that it overlaps. So may one whose intent was in the journal that the incarnation began from.
pub(super) fn split(run: Run<'_>) -> Vec<(Window, RunRecord)> {
    let begins = [SimTime::ZERO].into_iter().chain(run.lives.iter().copied());
    let ends = run.lives.iter().copied().chain([SimTime::NEVER]);
    let spans = begins.zip(ends).map(|(from, until)| Window { from, until });
    spans.map(|span| (span, record(Run { span, ..run }))).collect()
}

/// Whether the answer may be of either of two incarnations. A file that was completed after it tells that it is of the later one.
pub(super) fn is_ambiguous(op: &Operation, run: Run<'_>) -> bool {
    let completed = |created: InodeId| {
        let restored = |import: &Import| matches!(&import.kind, ImportKind::Restore { entries, .. } if entries.iter().any(|entry| entry.id == Some(created)));
        let completes = |later: &Operation| {
            later.acked_change() && matches!(later.call, Call::Complete { file, .. } if file == created)
        };
        run.history.iter().any(completes) && !run.evidence.imports.iter().flatten().any(restored)
    };
    straddles(op, &run.lives)
        && !matches!((&op.call, op.answer()), (Call::Create { .. }, Some(Answer::Info(seen))) if completed(seen.id))
}

/// Whether an incarnation began while the operation waited for its answer.
pub(super) fn straddles(op: &Operation, begins: &[SimTime]) -> bool {
    matches!(op.outcome, Outcome::Acked { returned, .. } if begins.iter().any(|begin| op.invoked < *begin && *begin <= returned))
}

fn record(run: Run<'_>) -> RunRecord {
    let span = run.span;
    let overlaps = |op: &&Operation| op.invoked < span.until && op.returned().is_none_or(|at| at >= span.from);
    let unsure =
        |op: &Operation, returned| straddles(op, &run.lives) && (!span.contains(returned) || is_ambiguous(op, run));
    let own = |op: &Operation| match op.returned().filter(|returned| unsure(op, *returned)) {
        Some(returned) => {
            let error = "the cluster was replaced meanwhile".into();
            Operation { outcome: Outcome::Unknown { returned, error, documented: true }, ..op.clone() }
        }
        None => op.clone(),
    };
    let resumed = |op: &Operation| {
        let error = "a restored journal has its intent".into();
        let outcome = Outcome::Unknown { returned: span.from, error, documented: true };
        Operation { outcome, ..op.clone() }
    };
    let intended = |op: &Operation| run.evidence.resumed.iter().any(|(id, at)| *id == op.op && span.contains(*at));
    let within_span = |op: &Operation| if overlaps(&op) { Some(own(op)) } else { intended(op).then(|| resumed(op)) };
    let history: Vec<Operation> = run.history.iter().filter_map(within_span).collect();
    let mut setup = run.setup.clone();
    if run.evidence.imports.is_some() {
        // The shortcuts of S2 and S3 know no imports. They leave to S1 the paths that one changed after a client did.
        let used = |path: &str, at| {
            history.iter().any(|op| op.call.changes() && op.invoked <= at && within(op.call.path(), path))
        };
        let changed = run
            .imports()
            .filter(|import| !matches!(import.kind, ImportKind::Restore { .. }) && used(&import.path, import.at));
        setup.external = changed.map(|import| import.path.clone()).collect();
        setup.external.extend(run.stale_directories());
    } else if span.from > SimTime::ZERO {
        setup.external = vec!["/".into()];
    }
    RunRecord {
        history,
        setup,
        final_tree: run.final_tree.as_ref().filter(|_| span.until == SimTime::NEVER).cloned(),
        masters: run.masters.iter().filter(|seen| span.contains(seen.at)).cloned().collect(),
        under_store: run.under_store.clone(),
        by_budget: run.by_budget,
        core: run.core.clone(),
        bounds: run.bounds.clone(),
        ..RunRecord::default()
    }
}
