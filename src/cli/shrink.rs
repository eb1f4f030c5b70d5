//! `stormglass shrink`: the smallest scenario that still fails in the same way.

use std::path::{Path, PathBuf};

use serde_json::json;

use super::run::Plain;
use super::search::Search;
use super::system::{self, Ended};
use super::{BAD_INPUT, os, run};
use crate::driver::{Effort, Failure, SystemUnderTest, counted, report_shrunk, shell_word};
use crate::harness::search::failures::shrunk;
use crate::harness::value::Span;

const EXAMPLES: &str = "\
Removes steps, hosts, clients and parameters, and rounds durations, as long as the failure keeps its signature (the name of its folder) and its cause. The result is a plain scenario, written next to the input with `-small` in its name and updated after each reduction. Repeat the command to continue from that file.

Examples:
  stormglass shrink failures/stale-read
  stormglass shrink scenarios/storms/goosefs-storm.yaml --seed 17
  stormglass shrink failures/stale-read --for 10m --out scenarios/regress/stale-read.yaml";

/// Minimize a failing scenario.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    #[command(flatten)]
    pub search: Search,
    /// Wall-clock time limit; the smallest scenario found by then is the result.
    #[arg(long = "for", value_name = "TIME", default_value = "5m")]
    lasting: Span,
    /// Output file [default: the name of the input, with `-small`].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// Where the result goes.
pub struct Files {
    pub out: PathBuf,
    /// The failure folder whose reports are to describe the result.
    folder: Option<PathBuf>,
}

/// What a system's summary has of its own.
pub struct Wording {
    /// What it calls one of the steps that are counted.
    pub step: &'static str,
    /// The end of the command that reproduces the result.
    pub flags: String,
}

/// Shrinks; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let Some(plan) = os::or_error(args.search.plan("shrink")) else { return BAD_INPUT };
    let out = args.out.clone().unwrap_or_else(|| shrunk(Path::new(&plan)));
    if out.exists() && args.out.is_some() {
        os::err(&format!("error: {} already exists; choose another name\n", out.display()));
        return BAD_INPUT;
    }

    let is_in_folder = plan != args.search.failure && args.out.is_none();
    let folder = is_in_folder.then(|| PathBuf::from(&args.search.failure));

    // It goes on from the result of an earlier command.
    let from = if out.exists() { out.to_string_lossy().into_owned() } else { plan };
    system::carry_out(&[from], &args.search.upstream, |system| system.shrink(args, &Files { out, folder }))
}

/// Shrinks a failure of any system.
pub fn shrink<S: SystemUnderTest>(
    system: &S,
    mut failure: Failure<'_, S>,
    args: &Args,
    files: &Files,
    wording: &Wording,
) -> Ended {
    let Wording { step, flags } = wording;
    let steps = format!("{step}s");
    let out = files.out.to_string_lossy();

    let began = os::now();
    let interrupted = os::interrupts();
    let is_over = || interrupted() || began.elapsed() >= args.lasting.0;

    let bar = run::bar(0, args.search.quiet);
    let progress = |runs, left| {
        bar.set_message(format!("{} left after {}", counted(left, step, &steps), counted(runs, "run", "runs")));
        bar.tick();
    };
    let shrunk =
        failure.shrink(&files.out, &Effort { jobs: args.search.jobs(), is_over: &is_over, progress: &progress });
    let was_cut_short = is_over();
    bar.finish_and_clear();

    let written = match (shrunk.written, &files.folder) {
        (Ok(()), Some(folder)) => report_shrunk(system, folder).map(drop),
        (written, _) => written,
    };
    if let Err(error) = written {
        os::lost(&out, &error);
    }
    if !shrunk.is_confirmed {
        return Err(format!("{out}: the smallest scenario does not fail the same way again"));
    }

    if was_cut_short {
        os::err("it was stopped early; to go on, run `shrink` on its result\n");
    }

    let reproduce = format!("{} run {}{flags}", os::program(), shell_word(&out));
    if args.search.format == Plain::Json {
        os::json(&json!({
            "signature": failure.signature,
            "steps_before": shrunk.before,
            "steps_after": shrunk.after,
            "runs": shrunk.runs + 1,
            "stopped_early": was_cut_short,
            "plan": out,
            "reproduce": reproduce,
        }));
        return Ok(0);
    }

    let counts = format!("{} before, {} now", counted(shrunk.before, step, &steps), shrunk.after);
    let runs = counted(shrunk.runs + 1, "run", "runs");
    os::out(&format!("{}: {counts}; {runs} in {} s\n", failure.signature, began.elapsed().as_secs()));
    os::out(&format!("reproduce: {reproduce}\n"));
    Ok(0)
}
