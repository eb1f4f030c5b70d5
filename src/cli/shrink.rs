//! `stormglass shrink`: the smallest scenario that still fails in the same way.

use std::path::{Path, PathBuf};

use super::search::Search;
use super::{BAD_INPUT, executables, os, run};
use crate::harness::search::failures::shrunk;
use crate::scenario::Span;
use crate::search::failures::report_shrunk;
use crate::search::variants::{Effort, Shrunk, plan_of};

const EXAMPLES: &str = "\
Removes steps, hosts, clients and parameters, and rounds durations, as long as the failure keeps its signature and cause. The result is a plain scenario, written next to the input with `-small` in its name and updated after each reduction. Repeat the command to continue from that file.

Examples:
  stormglass shrink failures/stale-read
  stormglass shrink scenarios/storms/goosefs-storm.yaml --seed 17
  stormglass shrink failures/stale-read --for 10m --out scenarios/regress/stale-read.yaml";

/// Minimize a failing scenario.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    #[command(flatten)]
    search: Search,
    /// Wall-clock time limit; the smallest scenario found by then is the result.
    #[arg(long = "for", value_name = "TIME", default_value = "5m")]
    lasting: Span,
    /// Output file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    pub upstream: super::upstream::Flag,
}

/// Shrinks; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let (named, began) = (&args.search.failure, os::now());
    let path = plan_of(named);
    let out = args.out.clone().unwrap_or_else(|| shrunk(Path::new(&path)));
    if out.exists() && args.out.is_some() {
        os::err(&format!("error: {} already exists; choose another name\n", out.display()));
        return BAD_INPUT;
    }
    let from = if out.exists() { out.to_string_lossy().into_owned() } else { path.clone() };
    let in_folder = path != *named && args.out.is_none();
    let shrink = |all: &[_]| executables::shrink(all, &args.search, &out, args.lasting.0, in_folder);
    if let Some(code) = executables::with(std::slice::from_ref(&from), args.search.timeout(), shrink) {
        return code;
    }
    let Some(variants) = args.search.variants(&from) else { return BAD_INPUT };
    let (bar, interrupted) = (run::bar(0, args.search.quiet), os::interrupts());
    let progress = |runs, left| {
        bar.set_message(format!("{left} steps left after {runs} runs"));
        bar.tick();
    };
    let effort =
        Effort { jobs: args.search.jobs(), time: args.lasting.0, interrupted: &interrupted, progress: &progress };
    let result = variants.shrink(&out, &effort);
    bar.finish_and_clear();
    let Some(Shrunk { signature, before, after, runs, written }) = os::or_error(result) else { return BAD_INPUT };
    let reported = |()| if in_folder { report_shrunk(Path::new(named), args.search.timeout()) } else { Ok(()) };
    if let Err(error) = written.and_then(reported) {
        os::lost(&out.display().to_string(), &error);
    }
    let told =
        format!("{signature}: {before} steps before, {after} now; {runs} runs in {} s", began.elapsed().as_secs());
    os::out(&format!(
        "{told}\nreproduce: {} run {}{}\n",
        os::program(),
        out.display(),
        crate::outcome::upstream::flag()
    ));
    0
}
