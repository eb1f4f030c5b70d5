//! `stormglass assess`: the outage and the data loss of a configuration, for a standard set of failures.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::builder::ArgPredicate::IsPresent;
use clap::builder::{PossibleValue, PossibleValuesParser, RangedU64ValueParser};
use stormglass_cache_sim::assess::{Choices, Failure, Limits, Manifests, Setup};
use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::report::table::render;
use stormglass_cache_sim::report::{assess as report, assess_page, ci, run};
use stormglass_cache_sim::scenario::kubernetes::FluidVersion;
use stormglass_cache_sim::scenario::{LoadError, Span};
use stormglass_cache_sim::search::assess::{Request, Stopped, replace};
use stormglass_cache_sim::search::moved::from_here;
use stormglass_cache_sim::search::results::FailOn;

use stormglass_programs::{ASSESSED, Scenario};

use super::run::{Format, bar};
use super::seeds::Seeds;
use super::timeout::Timeout;
use super::{BAD_INPUT, UNWRITTEN, executables, os, scenario, upstream};
use crate::base::Seed;
use crate::driver::read_known;
use crate::world::engine::EngineKind;

const EXAMPLES: &str = "\
Exit codes: 0; 11 above --max-outage, or if an application stays broken; 20 with --fail-on data-loss; 13 if the cache does not serve without a failure; otherwise that of a run that violates an invariant. The limits apply to the first configuration.

Examples:
  stormglass assess shop
  stormglass assess examples/juicefs/storm.yaml --seeds 0..5
  stormglass assess dataset.yaml runtime.yaml
  stormglass assess dataset.yaml three-masters.yaml --against dataset.yaml one-master.yaml
  stormglass assess cache.yaml --max-outage 30s --fail-on data-loss --format junit > assess.xml
  stormglass assess cache.yaml --upstream target/alluxio --only leader-killed,taint
  helm template . | stormglass assess -
  stormglass assess cache.yaml --only zone-loss --for 10m --nodes 9";

/// Most seeds of one failure: their outcomes are kept in memory.
const SEEDS_MAX: usize = 1000;

/// Measure the outages that common failures cause in an application, a file system or a Dataset.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// The scenario of an application or of a file system. Or files or folders with a Dataset, its runtime, other objects such as Secrets, and Chaos Mesh experiments, each
    /// file of which becomes one more failure; `-` is standard input.
    #[arg(required = true, value_name = "MANIFEST")]
    manifests: Vec<String>,
    /// Another scenario, or all files of another configuration, to compare on the same nodes and seeds.
    #[arg(long, value_name = "OTHER", num_args = 1..)]
    against: Vec<String>,
    /// Measure real Alluxio 2.9 from this directory, and print the model's figures beside it.
    #[arg(long, value_name = "DIR", conflicts_with = "against")]
    upstream: Option<PathBuf>,
    /// The seeds of each failure, at most 1,000 [default: 0..20; 0..2 with --upstream; 0..1 for a scenario].
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<Seeds>,
    /// Run only these failures [default: all but storm].
    #[arg(long, value_name = "FAILURE", value_delimiter = ',', value_parser = names())]
    pub only: Vec<String>,
    /// How long a failed node, zone or under-store stays down, at most 1h.
    #[arg(long = "for", value_name = "TIME", default_value = "1m", value_parser = up_to_an_hour)]
    lasting: Span,
    /// Number of nodes [default: one more than the pods need].
    #[arg(long, value_name = "N", value_parser = count(200))]
    nodes: Option<usize>,
    /// Number of zones.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = count(9))]
    zones: usize,
    /// Number of readers, and of writers.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = count(50))]
    clients: usize,
    /// Write even if the dataset names no `accessModes`, or has no writable mount.
    #[arg(long)]
    writes: bool,
    /// Fluid version: v10, v07 or goosefs.
    #[arg(long, value_name = "VERSION", default_value = "v10", value_parser = fluid)]
    fluid: FluidVersion,
    /// Turn on Fluid's feature gate FuseRecovery.
    #[arg(long)]
    fuse_recovery: bool,
    /// One-way latency to the under-stores.
    #[arg(long, value_name = "TIME", default_value = "10ms", value_parser = up_to_an_hour)]
    store_latency: Span,
    /// Fail if a client stalls for longer than this in any run.
    #[arg(long, value_name = "TIME")]
    pub max_outage: Option<Span>,
    /// Fail if any run loses data, or if the configuration allows a known loss of the real release.
    #[arg(long, value_enum, value_name = "VERDICT")]
    pub fail_on: Option<FailOn>,
    /// A file with the signatures of the known losses that --fail-on accepts, one on each line.
    #[arg(long, value_name = "FILE", requires = "fail_on")]
    known: Option<PathBuf>,
    /// Output folder for the HTML page, and for the scenarios that replay the runs.
    #[arg(long, value_name = "DIR", default_value = "assessment")]
    pub out: PathBuf,
    /// Output format; JSON is one object for the whole assessment.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub format: Format,
    /// Parallel runs [default: the number of cores, or 1 with --upstream].
    #[arg(long, value_name = "N", default_value_if("upstream", IsPresent, "1"))]
    pub jobs: Option<usize>,
    /// Wall-clock time after which one run is killed, such as 90s or 20m; with --upstream the default is 30m.
    #[arg(long, value_name = "TIME", default_value = "5m", default_value_if("upstream", IsPresent, "30m"))]
    pub timeout: Timeout,
    /// Print no progress.
    #[arg(long, short)]
    pub quiet: bool,
}

fn names() -> PossibleValuesParser {
    let standard =
        Failure::all().into_iter().map(|failure| PossibleValue::new(&*failure.name.leak()).help(failure.about));
    let chaos = PossibleValue::new(Failure::CHAOS)
        .help("the Chaos Mesh files among the manifests; chaos-1 to chaos-9 are one each");
    let each = (1..=9).map(|number| &*format!("{}-{number}", Failure::CHAOS).leak());
    let hidden = each.map(|name| PossibleValue::new(name).hide(true));
    let of_application = ASSESSED.map(|(name, about)| PossibleValue::new(name).help(format!("a dependency: {about}")));
    PossibleValuesParser::new(standard.chain([chaos]).chain(hidden).chain(of_application))
}

fn count(most: u64) -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..=most)
}

fn fluid(name: &str) -> Result<FluidVersion, &'static str> {
    serde_json::from_value(name.into()).map_err(|_| "write v10, v07 or goosefs")
}

fn up_to_an_hour(text: &str) -> Result<Span, String> {
    let span = text.parse::<Span>().map_err(|error| error.to_string())?;
    if span.0.is_zero() || span > Span::secs(3600) {
        Err("write more than 0s, and at most 1h".into())
    } else {
        Ok(span)
    }
}

impl Args {
    /// A flag that is given, and applies only to the cache. The assessment of a file system takes `--fail-on` too.
    pub fn flag_of_cache(&self, is_of_file_system: bool) -> Option<&'static str> {
        let flags = [
            ("--upstream", self.upstream.is_some()),
            ("--for", self.lasting != Span::secs(60)),
            ("--nodes", self.nodes.is_some()),
            ("--zones", self.zones != 3),
            ("--clients", self.clients != 3),
            ("--writes", self.writes),
            ("--fluid", Ok(self.fluid) != fluid("v10")),
            ("--fuse-recovery", self.fuse_recovery),
            ("--store-latency", self.store_latency != Span::millis(10)),
            ("--fail-on", self.fail_on.is_some() && !is_of_file_system),
            ("--known", self.known.is_some()),
        ];
        flags.into_iter().find(|(_, is_given)| *is_given).map(|(flag, _)| flag)
    }

    /// The scenarios of executables that it names. None if it names manifests.
    fn applications(&self) -> Option<Result<Vec<String>, String>> {
        let paths = Vec::from_iter(self.manifests.iter().chain(&self.against).map(|name| scenario::resolve(name)));
        let is_scenario = |path: &String| is_file(path) && Scenario::is_at(Path::new(path));
        let first = paths.iter().find(|path| is_scenario(path))?;

        if let Some(missing) = paths.iter().find(|path| !is_file(path)) {
            return Some(Err(format!("there is no scenario {missing}")));
        }
        if self.manifests.len() > 1 || self.against.len() > 1 || !paths.iter().all(is_scenario) {
            return Some(Err(format!("{first} is a scenario; name only one, and at most one other with --against")));
        }
        Some(executables::require_platform(first).map(|()| paths.clone()))
    }
}

/// Runs; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let usual_seeds = if args.upstream.is_some() { 2 } else { 20 };
    let seeds = args.seeds.map_or_else(|| (0..usual_seeds).map(Seed).collect(), |seeds| seeds.all());
    if seeds.len() > SEEDS_MAX {
        os::err(&format!("error: --seeds names {} seeds; write at most {SEEDS_MAX}\n", seeds.len()));
        return BAD_INPUT;
    }
    if let Some(paths) = args.applications() {
        return os::or_error(paths.and_then(|paths| executables::assess(&paths, args))).unwrap_or(BAD_INPUT);
    }
    if let Some((name, _)) = ASSESSED.iter().find(|(name, _)| args.only.iter().any(|own| own == name)) {
        os::err(&format!(
            "error: --only: `{name}` is a failure of an application's dependency, and not of the cache\n"
        ));
        return BAD_INPUT;
    }
    let Some(known) = os::or_error(args.known.as_deref().map(read_known).transpose()) else { return BAD_INPUT };
    let Some((setups, experiments)) = setups(args) else { return BAD_INPUT };
    let chosen = |failure: &Failure| {
        if args.only.is_empty() {
            failure.name != Failure::STORM
        } else {
            args.only.iter().any(|name| failure.name == *name || failure.name.starts_with(&format!("{name}-")))
        }
    };
    let failures: Vec<Failure> = Failure::all().into_iter().chain(experiments).filter(chosen).collect();
    if let Some(why) = failures.iter().map(|failure| setups[0].lacks(failure)).collect::<Option<Vec<_>>>() {
        os::err(&format!(
            "error: nothing to run: {}\n",
            why.first().unwrap_or(&"no file holds a Chaos Mesh experiment")
        ));
        return BAD_INPUT;
    }
    let request = Request {
        setups: &setups,
        failures: &failures,
        seeds: &seeds,
        limits: Limits { outage: args.max_outage.map(Span::get), no_loss: args.fail_on.is_some() },
        folder: &args.out,
        jobs: args.jobs.unwrap_or_else(os::cores),
        timeout: args.timeout.0,
    };

    // A pipe gets no progress bar, and the default assessment takes minutes.
    if !args.quiet && !os::err_is_terminal() && seeds.len() > 1 {
        os::err(&format!("assessing each failure on {} seeds; --seeds and --only make that shorter\n", seeds.len()));
    }

    let bar = bar(0, args.quiet).with_message("assessing");
    let assessed = request.run(|done, all| {
        bar.set_length(all as u64);
        bar.set_position(done as u64);
    });
    bar.finish_and_clear();
    let mut assessment = match assessed {
        Ok(assessment) => assessment,
        Err(Stopped::Unwritten(path, error)) => {
            os::lost(&path.display().to_string(), &error);
            return UNWRITTEN;
        }
        Err(Stopped::NotServing(outcome)) => {
            os::err("error: the cache does not work even without a failure\n");
            outcome
                .tables
                .iter()
                .filter(|table| table.title == "pending pods")
                .for_each(|table| os::err(&render(table, 2)));
            os::err_painted(&run::ending(&outcome, &os::program(), os::err_paint()));
            let mut case = ci::Case::of(&outcome, &os::program());
            let (kind, text) = (Verdict::Vacuous.to_string(), "the cache does not work even without a failure".into());
            case.failure.get_or_insert(ci::Failure { kind, text, again: outcome.reproduce(&os::program()) });
            match args.format {
                Format::Junit => os::out(&ci::junit(&[case])),
                Format::Markdown => os::out(&ci::markdown(&[case])),
                Format::Text | Format::Json => {}
            }
            return if outcome.as_declared() { Verdict::Vacuous } else { outcome.verdict }.exit_code();
        }
    };
    if args.fail_on.is_some() {
        assessment.refuse_known_losses(&known.unwrap_or_default());
    }

    match args.format {
        Format::Text => os::painted(&report::text(&assessment, os::out_paint())),
        Format::Json => os::json(&assessment),
        Format::Junit => os::out(&report::junit(&assessment)),
        Format::Markdown => os::out(&report::markdown(&assessment)),
    }
    let page = args.out.join("index.html");
    match replace(&page, assess_page::HEAD, &assess_page::page(&assessment)) {
        Err(error) => os::lost(&page.display().to_string(), &error),
        Ok(()) if args.quiet => {}
        Ok(()) => os::err(&format!("plots: {}\n", page.display())),
    }
    assessment.exit_code()
}

/// The files that the arguments stand for. A folder may also hold a chart's values, a kustomization, and the scenarios in `--out`.
pub(super) fn files(named: &[String]) -> Result<Vec<String>, String> {
    let is_manifest = |path: &String| {
        let text = os::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        let has_key = |text: &str, key: &str| text.lines().any(|line| line.starts_with(key));
        text.is_err()
            || text
                .is_ok_and(|text| text.contains("apiVersion") && text.contains("metadata") && !has_key(&text, "steps:"))
    };
    let own = |name: &String| match os::yaml_files(name) {
        _ if name == "-" => Ok(vec!["/dev/stdin".into()]),
        Err(_) => Ok(vec![name.clone()]),
        Ok(all) => {
            let (found, others): (Vec<_>, Vec<_>) = all.into_iter().partition(is_manifest);
            if let Some(first) = others.first() {
                os::err(&format!("note: {} of the files in {name} hold no manifests, such as {first}\n", others.len()));
            }
            if found.is_empty() { Err(format!("{name} holds no YAML file with manifests")) } else { Ok(found) }
        }
    };
    named.iter().map(own).collect::<Result<Vec<_>, _>>().map(|all| all.concat())
}

/// Whether another process can read it too.
pub(super) fn is_file(path: &str) -> bool {
    !["/dev/std", "/dev/fd/", "/proc/"].iter().any(|own| path.starts_with(own))
        && (!os::exists(path) || Path::new(path).is_file())
}

/// The configurations and their experiments; prints what is wrong with them.
fn setups(args: &Args) -> Option<(Vec<Setup>, Vec<Failure>)> {
    let sets = [&args.manifests, &args.against].into_iter().filter(|paths| !paths.is_empty());
    let sets: Vec<Vec<String>> = os::or_error(sets.map(|named| files(named)).collect())?;
    let read: Result<Vec<Manifests>, LoadError> =
        sets.iter().map(|paths| Manifests::read_tidily(paths, &os::read, &is_file)).collect();
    let mut all = read.map_err(|error| scenario::print(&error)).ok()?;

    // Every experiment runs on both configurations, so both need its namespace.
    let experiments = Vec::from_iter(all.iter().flat_map(|manifests| manifests.experiments.clone()));
    for manifests in &mut all {
        manifests.experiments.clone_from(&experiments);
    }

    if all.iter().flat_map(|manifests| &manifests.experiments).any(|(path, _)| !is_file(path)) {
        os::err(
            "error: each run reads the Chaos Mesh experiments again, so they cannot come from a pipe; save them to a file\n",
        );
        return None;
    }
    let fewest = all.iter().map(Manifests::fewest_nodes).max()?;
    let nodes = args.nodes.or(all.iter().map(|manifests| manifests.usual_nodes(args.zones)).max())?;
    if nodes < fewest {
        os::err(&format!("error: --nodes is {nodes}, and the masters and workers need {fewest}\n"));
        return None;
    }
    let &Args { zones, clients, writes, fluid, fuse_recovery, store_latency, lasting, .. } = args;
    let choices = Choices { nodes, zones, clients, writes, fluid, fuse_recovery, store_latency, lasting };
    let setups: Result<Vec<Setup>, LoadError> =
        all.iter().map(|manifests| Setup::new(manifests, &choices, from_here)).collect();
    let files = all.iter().flat_map(|manifests| &manifests.experiments).map(|(path, text)| (from_here(path), text));
    let experiments =
        (1..).zip(BTreeSet::from_iter(files)).map(|(number, (path, text))| Failure::experiment(number, path, text));
    let mut setups = setups.map_err(|error| scenario::print(&error)).ok()?;

    if let Some(directory) = &args.upstream {
        setups.insert(0, on_upstream(&setups[0], directory)?);
    }
    Some((setups, experiments.collect()))
}

/// Prints why real Alluxio cannot run the configuration, if it cannot.
fn on_upstream(model: &Setup, directory: &Path) -> Option<Setup> {
    let directory = os::or_error(upstream::checked(directory))?;
    let real = model.on_upstream(&directory).map_err(|error| scenario::print(&error)).ok()?;

    upstream::takes(&real.scenario, EngineKind::Glass).then_some(real)
}
