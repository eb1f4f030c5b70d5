//! `stormglass hunt` on the cache: storms by seed, with canaries that show that the hunt would notice a bug.

use serde_json::json;
use stormglass_cache_sim::deployment::kubernetes::quoted_error;
use stormglass_cache_sim::outcome::Outcome;
use stormglass_cache_sim::outcome::signature::KNOWN;
use stormglass_cache_sim::report::run as report;
use stormglass_cache_sim::scenario::{Scenario, planted};
use stormglass_cache_sim::search::canary;
use stormglass_cache_sim::search::results::{Logged, Results};
use stormglass_cache_sim::search::system::Cache;
use stormglass_cache_sim::storm;

use super::{OnCache, results};
use crate::base::visible_line;
use crate::cli::hunt::{Args, FailOn, Searching, Watcher, compare};
use crate::cli::run::Format;
use crate::cli::summary::Style;
use crate::cli::system::Ended;
use crate::cli::{BAD_INPUT, os, scenario};
use crate::driver::{
    self, EarlierHunt, Enumeration, Event, Execution, Header, Hunt, REPEAT_EVERY, Share, SystemKind, counted,
    shell_word,
};

/// The storms that come with the program.
const STORMS: &str = "scenarios/storms";
/// The bugs that they have found.
const REGRESSIONS: &str = "scenarios/regress";

/// The scenarios of a hunt.
struct Cast {
    storms: Vec<Scenario>,
    /// A corpus runs them now and then, with other seeds and more faults.
    regressions: Vec<Scenario>,
    /// The storms that canaries run in.
    canaries: Vec<Scenario>,
}

/// Hunts; gives the exit code.
pub fn run(on: &OnCache, args: &Args) -> Ended {
    if args.plant.is_some() && !planted::POSSIBLE {
        return Err("this build has no planted bugs\n  = build it with the feature `planted`".into());
    }
    let known = on.known(args.known.as_deref())?;
    let Some(Cast { mut storms, mut regressions, mut canaries }) = cast(on, args) else { return Ok(BAD_INPUT) };
    for storm in storms.iter_mut().chain(&mut regressions).chain(&mut canaries) {
        storm.spec.known.extend(known.clone());
    }

    if on.named.is_empty() {
        announce_default(&storms, args.quiet);
    }

    let enumeration = enumeration(&storms, args)?;
    let folder = args.folder();
    let is_comparable = |header: &Header| header.system() == SystemKind::Cache;
    let read = |against| EarlierHunt::read(against, against, &folder, &is_comparable);
    let earlier = args.against.as_deref().map(read).transpose()?;

    let interrupted = os::interrupts();
    let is_over = || interrupted() || os::is_unread();

    let drawn = || storms.iter().chain(&regressions);
    let first_canary = drawn().count();
    let fail_on = FailOn::of_cache(&args.fail_on);
    let settings =
        json!({"plant": args.plant.map(|bugs| bugs.to_string()), "fail_on": fail_on, "upstream": on.upstream});
    let request = Hunt {
        system: SystemKind::Cache,
        storms: storms.iter().map(|scenario| scenario.path.clone()).collect(),
        corpus_names: drawn().map(|scenario| scenario.spec.name.clone()).collect(),
        canaries: (first_canary..first_canary + canaries.len(), canary::MOST),
        base: args.base(),
        seeds: args.seed_count(),
        limits: args.limits(storms.len()),
        log: Some(&folder),
        corpus: args.corpus.as_deref(),
        enumeration,
        contents: drawn().map(|scenario| json!([scenario.spec, scenario.files]).to_string().into()).collect(),
        settings: settings.as_object().cloned().unwrap_or_default(),
        execution: Execution {
            jobs: args.jobs.unwrap_or_else(os::cores),
            repeat_every: Some(REPEAT_EVERY),
            failures: Some(&folder),
            replaces_plans: false,
            interrupted: &is_over,
        },
    };

    let scenarios = [storms, regressions, canaries].concat();
    let system =
        Cache { plant: args.plant, fail_on, known: args.known.clone(), ..Cache::new(scenarios, args.timeout.0) };
    let watcher = Watcher::new(&request, args.quiet);
    let mut found = Results::default();

    let hunted = driver::hunt(&system, &request, |event| {
        watcher.print_notices(&event);

        match event {
            Event::Resumed(runs, _) => {
                for (run, at) in &runs {
                    found.add(run, *at);
                }
            }
            Event::Ran(finished, run, spent) => {
                found.add(&run, spent);
                print_run(run, &finished.run.outcome, args, &watcher);
                watcher.show(found.summary.runs, found.summary.failed(), spent);
            }
            Event::Unwritten(..) | Event::Warning(_) => {}
        }
    });
    watcher.finish();

    let hunted = hunted?;
    if !request.canaries.0.is_empty() && found.summary.canaries.is_empty() && found.summary.failed() == 0 {
        found.summary.warn("the hunt ended before its self-test with a planted bug".into());
    }

    let spent = hunted.spent;
    found.summary.end_hunt(hunted);
    found.judge(request.enumeration == Some(Enumeration::Whole) && args.shard.is_none());
    found.summary.require_faults();
    if let Some(earlier) = &earlier {
        compare(earlier, &mut found.summary, &folder, &is_over, &|plan| system.replay_earlier(plan));
    }
    results::write_page(&found, spent, &folder);

    let style = Style::new(args.full, args.quiet);
    Ok(results::conclude(&found, args.format, style, spent, &folder.to_string_lossy(), on.upstream.as_deref()))
}

/// Says what a hunt without scenarios runs. Even a quiet one names the user's own scenarios, since its pass says nothing
/// about them.
fn announce_default(storms: &[Scenario], is_quiet: bool) {
    let mut own = scenario::own();
    for paths in &mut own {
        paths.retain(|path| storms.iter().all(|storm| storm.path != *path));
    }

    let has_own = own.iter().any(|paths| !paths.is_empty());
    if has_own || !is_quiet {
        let count = counted(storms.len(), "storm", "storms");
        let place = if os::exists(STORMS) { format!(" in {STORMS}") } else { String::new() };
        os::err(&format!("no scenario was named, so this hunts the {count} of the built-in cache{place}\n"));
    }
    if has_own {
        os::err("warning: this hunt does not test your own scenarios; to hunt them, run\n");
    }

    // One command cannot hunt both kinds of scenario.
    for paths in own.iter().filter(|paths| !paths.is_empty()) {
        let words = Vec::from_iter(paths.iter().map(|path| shell_word(path)));
        os::err(&format!("  {} hunt {}\n", os::program(), words.join(" ")));
    }
}

fn enumeration(storms: &[Scenario], args: &Args) -> Result<Option<Enumeration>, String> {
    let mut scenarios = Vec::new();

    for (place, scenario) in storms.iter().enumerate() {
        match storm::why_not_enumerable(scenario) {
            Some(why) if args.search == Some(Searching::Sites) => return Err(format!("{}: {why}", scenario.path)),
            None if scenario.spec.storm.is_some() => scenarios.push(place),
            _ => {}
        }
    }

    // A whole storm of real Alluxio costs as much as ten short ones. The short ones of a round fill one boot.
    if storms.iter().any(|scenario| scenario.upstream.is_some()) {
        return args.enumeration(Share { scenarios, storms: 1, small_storms: 64, tries: 12 });
    }

    // With these numbers, the small runs take about as long as the storms.
    args.enumeration(Share { scenarios, storms: 4, small_storms: 2, tries: 16 })
}

fn print_run(run: Logged, outcome: &Outcome, args: &Args, watcher: &Watcher) {
    // Which run was first to show a behaviour depends on the machine.
    let run = Logged { new: None, ..run };
    if args.format == Format::Json {
        os::json(&run);
    }

    for bug in outcome.counters.keys().filter_map(|name| name.strip_prefix(KNOWN)) {
        watcher.print(&format!("{}, seed {}: known bug {bug}", visible_line(&outcome.scenario), outcome.seed));
    }
    if let Some(signature) = run.record.failure.as_ref().filter(|_| !run.record.canary) {
        let varied = match (&run.small, run.variation.is_empty()) {
            (Some(_), _) => ", in a short run",
            (None, false) => ", in a variation from the corpus",
            (None, true) => "",
        };
        watcher.print(&format!("{}{varied}: {signature}", report::headline(outcome, os::err_paint())));
        if let Some(error) = quoted_error(outcome) {
            watcher.print(&format!("  {}", visible_line(&error)));
        }
    }
}

/// Loads the scenarios. Prints every mistake.
fn cast(on: &OnCache, args: &Args) -> Option<Cast> {
    let upstream = on.upstream.as_deref();
    let is_builtin = on.named.is_empty();

    let storms = if is_builtin { storms(upstream)? } else { on.open()? };
    let regressions = if is_builtin && args.corpus.is_some() { regressions(upstream)? } else { Vec::new() };

    // A bug that is in every run needs no canary.
    let has_storms = args.search != Some(Searching::Sites);
    let has_canaries = (planted::POSSIBLE || upstream.is_some()) && has_storms && args.plant.is_none();
    let mut canaries: Vec<Scenario> =
        storms.iter().filter(|storm| has_canaries && canary::fits(storm)).cloned().collect();
    // They cost half as much there.
    if canaries.iter().any(|storm| storm.spec.kubernetes.is_none()) {
        canaries.retain(|storm| storm.spec.kubernetes.is_none());
    }
    if has_canaries && canaries.is_empty() {
        match upstream {
            Some(_) => os::err("warning: the hunt has no self-test, which needs writers and no `expect` step\n"),
            None => canaries.push(scenario::open(canary::HOME)?),
        }
    }
    Some(Cast { storms, regressions, canaries })
}

fn regressions(upstream: Option<&str>) -> Option<Vec<Scenario>> {
    let mut all = Vec::new();
    for path in scenario::yaml_files(REGRESSIONS).unwrap_or_default() {
        if !scenario::is_manifest(&path) {
            all.push(scenario::open_on(&path, upstream)?);
        }
    }

    all.retain(storm::can_vary);
    Some(all)
}

/// The storms that come with the program; says so if there are none.
pub fn storms(upstream: Option<&str>) -> Option<Vec<Scenario>> {
    let files = scenario::yaml_files(STORMS).unwrap_or_default();
    if files.is_empty() {
        os::err(&format!("error: there are no storms in {STORMS}; name a scenario\n"));
        return None;
    }
    files.iter().map(|path| scenario::open_on(path, upstream)).collect()
}
