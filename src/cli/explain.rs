//! `stormglass explain`: what a failure needs, when, and how likely it is.

use std::path::Path;
use std::time::Duration;

use super::search::Search;
use super::{BAD_INPUT, executables, os, run};
use crate::base::{SimTime, visible_line};
use crate::harness::search::Trials;
use crate::harness::search::explain::window;
use crate::harness::search::failures::shrunk;
use crate::outcome::{Outcome, Phase};
use crate::scenario::Span;
use crate::search::variants::{Failing, plan_of};

const EXAMPLES: &str = "\
Reruns the scenario without each step to find the required steps, shifts each of those to find its time window, and runs other seeds to measure the failure rate. It uses the scenario that `shrink` wrote, if there is one. Run it before and after a code change to see whether a failure became rarer.

Examples:
  stormglass explain failures/stale-read
  stormglass explain failures/stale-read --runs 400";

/// Find the steps that cause a failure, their time windows, and the failure rate.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    #[command(flatten)]
    search: Search,
    /// Number of other seeds to run.
    #[arg(long, value_name = "N", default_value_t = 40)]
    runs: u64,
}

/// Explains; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let path = plan_of(&args.search.failure);
    let less = shrunk(Path::new(&path));
    let path = if less.exists() { less.to_string_lossy().into_owned() } else { path };
    let explain = |all: &[_]| executables::explain(all, &args.search, args.runs);
    if let Some(code) = executables::with(std::slice::from_ref(&path), args.search.timeout(), explain) {
        return code;
    }
    let Some(variants) = args.search.variants(&path) else { return BAD_INPUT };
    let Some(Failing { signature, cause, outcome }) = os::or_error(variants.failing()) else { return BAD_INPUT };
    let (bar, whole) = (run::bar(0, args.search.quiet), variants.whole());
    let progress = |runs| {
        bar.set_message(format!("{runs} runs"));
        bar.tick();
    };
    let trials = Trials::new(&variants, cause, args.search.jobs(), &progress);
    let parts = trials.explain(&whole, &|| false).unwrap_or_default();
    let seed = outcome.seed.0;
    let others = |by: u64| {
        let mut other = whole.clone();
        other["seed"] = seed.wrapping_add(by).into();
        other
    };
    let others: Vec<_> = (1..=args.runs).map(others).collect();
    let failed = trials.all(&others).iter().filter(|fails| **fails).count();
    bar.finish_and_clear();
    let steps =
        variants.plan.spec.steps.iter().map(|step| visible_line(&step.to_string()).into_owned()).collect::<Vec<_>>();
    let mut told = format!("{signature}\n");
    if parts.is_empty() {
        told += "  no single step is needed: it fails without any one of them\n";
    }
    for part in &parts {
        told += &format!(
            "  fails only if `{}` comes{}\n",
            steps[part.at],
            window(part, time(&steps, part.at, &outcome).elapsed())
        );
    }
    told += &format!("  fails with {failed} of {} other seeds\n", args.runs);
    os::painted(&told);
    0
}

/// When a step came: by the faults of the run, or else by the waits before it.
fn time(steps: &[String], at: usize, outcome: &Outcome) -> SimTime {
    if let Some(fault) = outcome.faults.iter().find(|fault| fault.fault == steps[at]) {
        return fault.at;
    }
    let begin =
        outcome.phases.iter().find(|phase| phase.phase == Phase::Safety).map_or(SimTime::ZERO, |phase| phase.from);
    let waits = steps[..at].iter().filter_map(|step| step.strip_prefix("wait ")?.parse::<Span>().ok());
    begin + waits.map(|span| span.0).sum::<Duration>()
}
