//! `stormglass explain`: what a failure needs, when, and how likely it is.

use std::fmt::Write;
use std::path::Path;

use serde_json::json;

use super::run::Plain;
use super::search::Search;
use super::{BAD_INPUT, os, run, system};
use crate::base::visible_line;
use crate::driver::{Effort, Failure, SystemUnderTest, counted};
use crate::harness::search::failures::shrunk;

const EXAMPLES: &str = "\
Reruns the scenario without each step to find the required steps, shifts each of those to find its time window, and runs other seeds to measure the failure rate. Then it shows the log lines and requests in which the run differs from the nearest passing run. It uses the scenario that `shrink` wrote, if there is one. Run it before and after a code change to see whether a failure became rarer.

Examples:
  stormglass explain failures/stale-read
  stormglass explain failures/stale-read --runs 400";

/// Find the steps that cause a failure, their time windows, and the failure rate.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    #[command(flatten)]
    pub search: Search,
    /// Number of other seeds to run.
    #[arg(long, value_name = "N", default_value_t = 40)]
    runs: u64,
}

/// Explains; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let Some(plan) = os::or_error(args.search.plan("explain")) else { return BAD_INPUT };
    let smaller = shrunk(Path::new(&plan));

    let path = if smaller.exists() { smaller.to_string_lossy().into_owned() } else { plan };
    system::carry_out(&[path], &args.search.upstream, |system| system.explain(args))
}

/// Explains a failure of any system. `outcome` is of a run of its plan.
pub fn explain<S: SystemUnderTest>(failure: &Failure<'_, S>, outcome: &S::Outcome, args: &Args) -> u8 {
    let bar = run::bar(0, args.search.quiet);
    let progress = |runs, _| {
        bar.set_message(counted(runs, "run", "runs"));
        bar.tick();
    };
    let effort = Effort { jobs: args.search.jobs(), is_over: &|| false, progress: &progress };

    let needs = failure.explain(outcome, &effort).unwrap_or_default();
    let nearest_pass = failure.nearest_pass(&needs, outcome, &effort);
    let failed = failure.other_seeds(args.runs, &effort);
    bar.finish_and_clear();

    if args.search.format == Plain::Json {
        let needs = Vec::from_iter(needs.iter().map(|need| json!({"step": need.step, "window": need.window.trim()})));
        os::json(&json!({
            "signature": failure.signature,
            "needs": needs,
            "nearest_pass": nearest_pass,
            "other_seeds": args.runs,
            "other_seeds_failed": failed,
        }));
        return 0;
    }

    let mut text = format!("{}\n", failure.signature);
    if needs.is_empty() {
        text += "  no single step is needed: it fails without any one of them\n";
    }
    for need in needs {
        let _ = writeln!(text, "  fails only if `{}` comes{}", need.step, need.window);
    }
    let _ = writeln!(text, "  fails with {failed} of {}", counted(args.runs, "other seed", "other seeds"));
    if let Some(pass) = nearest_pass {
        let _ = write!(text, "\npasses if {}; {}", visible_line(&pass.change), pass.contrast.text(os::out_columns()));
    } else {
        text += "  no passing run near it was found to compare it with\n";
    }

    os::out(&text);
    0
}
