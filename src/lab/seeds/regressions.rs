//! A folder of plans that once failed. Each runs before the seeds of its test.

use std::path::{Path, PathBuf};

use super::system::Test;
use super::{Failed, command};
use crate::driver::{Ending, Run};
use crate::harness::search::{child, files};
use crate::harness::wording::counted;
use crate::sim::tell::{say, warn};

fn judge(test: &Test<'_>, plan: &Path) -> Result<(), Failed> {
    let Run { ending, outcome, .. } = test.run_plan_file(plan);
    let again = test.call.selector() + &command::of_plan(test.name, plan);
    let told = |what: &str| format!("the plan {} {what}:\n\n{}\nReplay:\n\n    {again}\n", plan.display(), outcome.log);

    for warning in &outcome.answer.warnings {
        warn(&format!("{}: {warning}", plan.display()));
    }

    // A change of the test can leave the faults of a plan without their storm, or without their target.
    let has_no_storm =
        outcome.answer.steps.is_empty() && super::Plan::read(plan).is_ok_and(|own| !own.steps.is_empty());
    let lack = if has_no_storm { Some("the test starts no storm".into()) } else { outcome.answer.storms.vacuous() };

    match (ending, lack) {
        (Ending::Void(why), _) => Err(Failed::Void(told(&why))),
        (Ending::Passed, None) => Ok(()),
        (Ending::Passed, Some(lack)) => Err(Failed::Vacuous(told(&format!("tests nothing, since {lack}")))),
        _ => Err(Failed::Found(told("fails"))),
    }
}

/// The error is that of the first plan, by name, that does not pass.
pub(super) fn run(test: &Test<'_>, folder: &Path) -> Result<(), Failed> {
    let unreadable = |error| Failed::Void(format!("cannot read the plans in {}: {error}", folder.display()));
    let mut plans = files::entries(folder).map_err(unreadable)?;
    plans.retain(|path| path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml"));
    if plans.is_empty() {
        return Err(Failed::Void(format!("{} has no plan; a plan's name ends with .yaml", folder.display())));
    }

    // The replay may start in another folder of the workspace.
    let plans = Vec::from_iter(plans.iter().map(|path| PathBuf::from(files::absolute(&path.to_string_lossy()))));
    let mut results = Vec::new();
    let run = |place: usize| (place, judge(test, &plans[place]));
    child::each(0..plans.len(), child::cores(), run, |result| results.push(result));

    results.sort_by_key(|(place, _)| *place);
    results.into_iter().try_for_each(|(_, result)| result)?;
    say(&format!("{} passed", counted(plans.len() as u64, "plan", "plans")));
    Ok(())
}
