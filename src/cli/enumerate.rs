//! `stormglass enumerate`: one calm run, and then each fault at each of its sites.

use std::path::PathBuf;

use stormglass_planted::Bugs;

use super::hunt::{self, Searching};
use super::run::Format;
use super::seeds::Seeds;
use super::timeout::Timeout;
use super::upstream;
use crate::base::Seed;
use crate::harness::search::shard::Shard;
use crate::harness::value::Span;

const EXAMPLES: &str = "\
A site is a kind of disk call, message or request, on one kind of host in one state. Each site of a fault-free run gets each fault that fits it, in a run of its own. The new sites of a recovery get a second fault. Failures are grouped by signature, a name made from what went wrong. Each signature gets a folder with a scenario that reproduces it. Repeat the command to resume an interrupted enumeration. The exit code is that of the most severe failure, or 0; see `stormglass help verdicts`.

Examples:
  stormglass enumerate etcd.yaml
  stormglass enumerate etcd.yaml --for 10m
  stormglass enumerate goosefs-storm --seeds 0..5
  stormglass enumerate etcd.yaml --shard 3/16 --failures /shared/found";

/// Try each fault at each disk call, message and request of a short run.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario files, scenario names, or folders of scenarios.
    #[arg(required = true, value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// The seed of the fault-free run [default: 0; with --for, one seed after another from a random one].
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    seed: Option<Seed>,
    /// Enumerate each of these seeds: A..B excludes B, A..=B includes it.
    #[arg(long, value_name = "A..B")]
    seeds: Option<Seeds>,
    /// Wall-clock time after which no new run starts, such as 10m or 8h.
    #[arg(long = "for", value_name = "TIME")]
    lasting: Option<Span>,
    /// Stop after this many failed runs.
    #[arg(long, value_name = "N")]
    until_failures: Option<u64>,
    /// Run one shard of the enumerated runs into a subfolder of --failures, for `merge`: 3/16, or `auto` as in `hunt`.
    #[arg(long, value_name = "K/N")]
    shard: Option<Shard>,
    /// Parallel runs [default: the number of cores].
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Enable these planted (deliberate) bugs of the built-in cache in every run, separated by commas.
    #[arg(long, value_name = "BUG")]
    plant: Option<Bugs>,
    /// Output folder for failures, the log and the list of sites.
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    /// Fail on this result, which is otherwise only reported; repeat the flag for both.
    #[arg(long, value_enum, value_name = "VERDICT")]
    fail_on: Vec<hunt::FailOn>,
    /// Wall-clock time after which one run is killed and counts as over budget, such as 90s or 20m.
    #[arg(long, value_name = "TIME", default_value = "5m")]
    timeout: Timeout,
    /// A file with one failure signature on each line, for known bugs of your own programs or of --upstream that are
    /// counted and do not fail a run.
    #[arg(long, value_name = "FILE")]
    known: Option<PathBuf>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
    /// Print the whole summary, with its counters and tables.
    #[arg(long)]
    full: bool,
    /// Print no progress.
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    upstream: upstream::Flag,
}

/// Enumerates; gives the exit code.
pub fn run(args: Args) -> u8 {
    let one_seed = args.seed.or(args.lasting.is_none().then_some(Seed(0)));
    let seeds = args.seeds.or(one_seed.map(Seeds::one));

    hunt::run(&hunt::Args {
        scenarios: args.scenarios,
        lasting: args.lasting,
        seeds,
        seed_base: None,
        until_failures: args.until_failures,
        shard: args.shard,
        jobs: args.jobs,
        plant: args.plant,
        failures: args.failures,
        against: None,
        corpus: None,
        search: Some(Searching::Sites),
        fail_on: args.fail_on,
        timeout: args.timeout,
        known: args.known,
        format: args.format,
        full: args.full,
        quiet: args.quiet,
        upstream: args.upstream,
    })
}
