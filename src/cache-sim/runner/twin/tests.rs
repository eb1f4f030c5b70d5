//! When a run and its twin are compared, and what counts as a difference.

use super::*;
use crate::base::Seed;
use crate::outcome::progress::Silent;
use crate::runner::record::tests::scenario;
use crate::runner::start::{Extras, play};
use crate::runner::{Options, run};

/// One client works while the leader stands still for a second.
fn plan(more_steps: &str) -> Scenario {
    let workload = "{clients: 1, programs: [edits], tail: 2s, think_time: {min: 50ms, max: 200ms}}";
    let mut plan = scenario(workload, &format!("[{{wait: 2s}}, {{freeze: {{target: leader, for: 1s}}}}{more_steps}]"));

    plan.spec.usage.get_or_insert_default().twin = true;
    plan
}

fn options() -> Options {
    Options { seed: Seed(1), ..Options::default() }
}

fn play_in(plan: &Scenario, turns: Option<Vec<Turn>>) -> (Outcome, Option<Ending>) {
    play(plan, options(), &mut Silent, Extras { turns, ..Extras::default() })
}

#[test]
fn a_correct_run_ends_as_its_twin_does() {
    let outcome = run(&plan(""), options(), &mut Silent);

    assert_eq!(outcome.verdict, Verdict::Pass, "{:?}", outcome.violations);
    assert!(outcome.reached.contains_key(COMPARED), "{:?}", outcome.notes);
}

#[test]
fn a_file_that_only_the_twin_has_is_a_violation() {
    let plan = plan("");
    let (mut outcome, ending) = play_in(&plan, None);

    let mut done = ending.unwrap().0.unwrap();
    let lost = done.tree.iter().find(|(_, entry)| **entry != Entry::Directory).unwrap().0.clone();
    done.tree.remove(&lost);
    compare(&plan, &mut outcome, Ending(Ok(done)), |twin, turns| play_in(twin, Some(turns)));

    assert_eq!(outcome.verdict, Verdict::SafetyViolation, "{:?}", outcome.notes);
    assert!(outcome.violations[0].to_string().contains(&format!("{lost} is absent")), "{:?}", outcome.violations);
}

#[test]
fn a_run_whose_client_died_says_that_it_was_not_compared() {
    let plan = plan(", {power_loss: {target: fuse/0, restart_after: 1s}}, {wait: 3s}");
    let outcome = run(&plan, options(), &mut Silent);

    assert!(!outcome.reached.contains_key(COMPARED));
    assert!(outcome.notes.iter().any(|note| note.ends_with("a client was interrupted")), "{:?}", outcome.notes);
}

#[test]
fn only_changes_of_unrelated_paths_may_swap() {
    let create = |path: &str| Call::Create { path: path.into() };
    let delete = |path: &str| Call::Delete { path: path.into(), recursive: true };
    let are_equivalent = |own: &[Call], others: &[Call]| first_unmatched(own, others).is_none();
    let own = [create("/a/f"), create("/b/f"), delete("/a")];

    assert!(are_equivalent(&own, &[create("/b/f"), create("/a/f"), delete("/a")]));
    assert!(!are_equivalent(&own, &[delete("/a"), create("/a/f"), create("/b/f")]));
    assert!(!are_equivalent(&own, &own[..2]));
    assert!(!are_equivalent(&own[..2], &own));
}
