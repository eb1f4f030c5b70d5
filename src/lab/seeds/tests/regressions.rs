//! Plans as regression tests, known bugs, and the date of a run.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use super::super::{Failed, env, seeds};
use super::SEC;
use crate::harness::search::files;
use crate::sim::Sim;

/// It has the fields of the first plans with a date.
const STORED: &str = include_str!("plan-with-date.yaml");

/// A folder with one plan of the calling test. A child process reads the plan that its parent names.
fn folder_with(plan: &str) -> PathBuf {
    let test = env::thread_name().unwrap();
    let folder = files::tests_folder().join("plans").join(test.replace("::", "."));

    if env::text(env::ANSWER).is_none() {
        files::write(&folder.join("plan.yaml"), &plan.replace("TEST", &test)).unwrap();
    }
    folder
}

/// No storm of its seeds has this fault, so only a plan can fail it.
fn must_not_restart(sim: &Sim) {
    let starts = std::rc::Rc::new(std::cell::Cell::new(0));
    sim.host("db", move || {
        starts.update(|starts| starts + 1);
        assert!(starts.get() < 2, "it started again");
        std::future::pending::<()>()
    });

    sim.storm_named(&[], 10 * SEC);
    sim.run_for(11 * SEC);
}

#[test]
fn a_kept_plan_fails_the_test_whose_seeds_pass() {
    let Some(result) = seeds(0..1).plans(folder_with(STORED)).carry_out(&must_not_restart, None) else { return };
    let Err(Failed::Found(said)) = result else { panic!("{result:?}") };
    assert!(said.contains("it started again") && said.contains("/plan.yaml cargo test "), "{said}");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a user's code reads the clock of std")]
fn a_kept_plan_has_its_date_and_a_seed_has_that_of_the_test() {
    let date_of_seeds = env::date();
    let test = move |sim: &Sim| {
        sim.host("db", std::future::pending::<()>);
        sim.storm_named(&[], 10 * SEC);

        let now = sim.run(async { SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap() });
        let expected = if env::text(env::PLAN).is_some() { 1_799_539_200 } else { date_of_seeds };
        assert!(now.abs_diff(Duration::from_secs(expected)) < 60 * SEC, "{now:?}");
        sim.run_for(11 * SEC);
    };
    seeds(0..1).plans(folder_with(STORED)).run(test);
}

#[test]
fn a_kept_plan_whose_faults_never_come_is_no_pass() {
    let test = |sim: &Sim| sim.host("db", std::future::pending::<()>);
    let Some(result) = seeds(0..1).plans(folder_with(STORED)).carry_out(&test, None) else { return };
    assert!(matches!(&result, Err(Failed::Vacuous(said)) if said.contains("starts no storm")), "{result:?}");
}

#[test]
fn a_missing_folder_of_plans_is_no_pass() {
    let Some(result) = seeds(0..1).plans("no/such/folder").carry_out(&must_not_restart, None) else { return };
    assert!(matches!(result, Err(Failed::Void(_))), "{result:?}");
}

#[test]
fn plans_are_refused_where_a_failure_is_expected() {
    let Some(result) = seeds(0..1).plans(folder_with(STORED)).carry_out(&must_not_restart, Some("")) else { return };
    assert!(matches!(&result, Err(Failed::Void(said)) if said.contains("with `run`")), "{result:?}");
}

#[test]
fn an_enumeration_does_not_pass_for_the_loss_of_a_disk() {
    let test = |sim: &Sim| {
        sim.must_survive_disk_loss();
        must_not_restart(sim);
    };
    let Some(result) = seeds(0..1).enumerate().carry_out(&test, None) else { return };
    assert!(matches!(&result, Err(Failed::Void(said)) if said.contains("takes no disk")), "{result:?}");
}

#[test]
fn the_clocks_of_a_seed_begin_at_the_next_midnight() {
    const MIDNIGHT: u64 = 1_799_539_200;

    for now in [MIDNIGHT - 24 * 3600, MIDNIGHT - 1] {
        assert_eq!(env::next_midnight(now), MIDNIGHT);
    }
}

/// A third of the seeds show heads, and a third tails.
fn toss(sim: &Sim) -> Result<(), &'static str> {
    [Ok(()), Err("heads"), Err("tails")][sim.chance("coin").below(3) as usize]
}

#[test]
fn a_known_bug_is_counted_and_one_beside_it_fails() {
    seeds(0..20).known("heads").known("tails").run(toss);
    seeds(0..20).known("heads").shrink_for(Duration::ZERO).catch_failure("tails", toss);
}

#[test]
fn a_known_bug_that_ends_every_run_is_no_pass() {
    let Some(result) = seeds(0..3).known("heads").carry_out(&|_: &Sim| Err::<(), _>("heads"), None) else { return };
    assert!(matches!(result, Err(Failed::Vacuous(_))), "{result:?}");
}
