//! `stormglass planted`: which planted bugs storms find, how soon, and how small what shows them gets.

use std::path::{Path, PathBuf};

use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::report::table::{render, table};
use stormglass_cache_sim::scenario::{Span, planted};
use stormglass_cache_sim::search::planted::{Example, Request, Row, score};
use stormglass_planted::Bugs;

use super::cache::hunt::storms;
use super::run::Plain;
use super::timeout::Timeout;
use super::{BAD_INPUT, os, run};
use crate::base::Seed;
use crate::driver::counted;
use crate::harness::search::files;

const EXAMPLES: &str = "\
Enables one planted bug at a time, runs the built-in storms until --times of them fail, and shrinks the smallest failure. A failure counts only if the same seed passes without the bug. This measures how well a hunt detects bugs. The exit code is 0 if every bug was found, otherwise 13.

Examples:
  stormglass planted
  stormglass planted standby-reads late-pin --times 1
  stormglass planted --storms 500 --shrink 30s --format json";

/// So many steps are read at a glance.
const FEW: usize = 5;

/// Measure which planted (deliberate) bugs the storms detect.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Bugs to test [default: all].
    bugs: Vec<Bugs>,
    /// Number of storms after which a bug counts as missed.
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(u64).range(1..))]
    storms: u64,
    /// Number of failures to find for each bug.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    times: u64,
    /// Wall-clock time limit for shrinking each bug's failure.
    #[arg(long, value_name = "TIME", default_value = "2m")]
    shrink: Span,
    /// First seed [default: random].
    #[arg(long, value_name = "N")]
    seed_base: Option<Seed>,
    /// Parallel runs [default: the number of cores].
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Wall-clock time after which one run is killed, such as 90s or 20m.
    #[arg(long, alias = "patience", value_name = "TIME", default_value = "2m")]
    pub timeout: Timeout,
    /// Output folder, with one subfolder per bug.
    #[arg(long, value_name = "DIR", default_value = "failures/planted")]
    failures: PathBuf,
    /// Output format: a table, or one JSON line per bug as it finishes.
    #[arg(long, value_enum, default_value_t = Plain::Text)]
    format: Plain,
    /// Print no progress.
    #[arg(long, short)]
    quiet: bool,
}

/// Looks for them; gives the exit code.
pub fn run(args: &Args) -> u8 {
    if !planted::POSSIBLE {
        os::err("error: this build has no planted bugs\n  = build it with the feature `planted`\n");
        return BAD_INPUT;
    }
    if let Err(error) = files::make_dir(&args.failures) {
        os::err(&format!("error: cannot write {}: {error}\n", args.failures.display()));
        return BAD_INPUT;
    }
    let Some(scenarios) = storms(None) else { return BAD_INPUT };
    let bugs = if args.bugs.is_empty() { Bugs::ALL.each().map(|(bug, _)| bug).collect() } else { args.bugs.clone() };
    let base = args.seed_base.unwrap_or_else(|| Seed(files::fresh_seed()));
    let (interrupted, bar) = (os::interrupts(), run::bar(bugs.len(), args.quiet));
    let stopped = || interrupted() || os::is_unread();
    let progress = |_, left| bar.set_message(format!("found; shrinking, {} left", counted(left, "step", "steps")));
    let jobs = args.jobs.unwrap_or_else(os::cores);
    let request = Request {
        scenarios: &scenarios,
        base,
        storms: args.storms,
        finds: args.times,
        timeout: args.timeout.0,
        jobs,
        shrink_for: args.shrink.0,
        interrupted: &stopped,
        progress: &progress,
    };
    let unwritten = |path: &Path, error| os::lost(&path.to_string_lossy(), &error);
    let mut rows = Vec::new();
    for bug in bugs.iter().take_while(|_| !interrupted()) {
        let ran = |storms| bar.set_message(format!("{bug}: {}", counted(storms, "storm", "storms")));
        let row = score(*bug, &request, &args.failures.join(bug.to_string()), ran, unwritten);
        if args.format == Plain::Json {
            os::json(&row);
        }
        rows.push(row);
        bar.inc(1);
    }
    bar.finish_and_clear();
    if args.format == Plain::Text {
        os::out(&told(&rows));
    }
    let all = rows.len() == bugs.len() && rows.iter().all(|row| row.found > 0);
    if all { 0 } else { Verdict::Vacuous.exit_code() }
}

/// The table, and what it comes to.
fn told(rows: &[Row]) -> String {
    let cells = |row: &Row| {
        let storms = row.median.map_or_else(|| format!("not in {}", row.storms), |median| median.to_string());
        let mut cells = vec![row.bug.to_owned(), storms, format!("{:.0}", row.cpu_seconds)];
        if let Some(Example { failure, steps_before, steps, shrink_seconds, .. }) = &row.example {
            cells.extend([
                steps_before.to_string(),
                steps.to_string(),
                format!("{shrink_seconds:.0}"),
                failure.clone(),
            ]);
        }
        cells
    };
    let columns = ["BUG", "STORMS", "CPU S", "STEPS", "SHRUNK", "IN S", "FOUND AS"];
    let found = rows.iter().filter(|row| row.found > 0).count();
    let small = rows.iter().filter_map(|row| row.example.as_ref()).filter(|one| one.steps <= FEW).count();
    let table = render(&table("planted", &columns, rows.iter().map(cells).collect()), 0);
    format!("{table}\n{found} of {} planted bugs found, {small} of them shown in {FEW} steps or fewer\n", rows.len())
}
