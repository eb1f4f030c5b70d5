//! Many runs of scenarios of executables: a range of seeds, a hunt, or hunts that are merged.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use stormglass_cache_sim::report::ci;
use stormglass_programs::{Coverage, Outcome, Verdict};

use super::{Judged, Named, Results, command_of, each};
use crate::base::lock;
use crate::cli::hunt::{FailOn, Watcher};
use crate::cli::run::Format;
use crate::cli::seeds::Seeds;
use crate::cli::summary::{Style, print_problems, write_page};
use crate::cli::system::Ended;
use crate::cli::{hunt, merge, os, run};
use crate::driver::{
    self, EarlierHunt, Enumeration, Event, Execution, Header, Hunt, Input, LoggedHunt, REPEAT_EVERY, Record as _,
    Replays, Rules, RunRecord, Share, Summary, SystemKind, Tolerance, counted, shell_word,
};
use crate::harness::search::failures::dashed;
use crate::harness::search::hunt::Limits;

/// The setting of a hunt that names its scenario's file, without the extension. Two scenarios may have one `name`.
const FILE: &str = "file";

/// Where the results of one scenario go.
struct Audience<'a> {
    format: Format,
    is_quiet: bool,
    style: Style,
    /// What the formats for CI show at the end.
    results: &'a mut Results,
}

/// `stormglass run` on a range of seeds, or on several scenarios.
pub fn sweep(all: &[Named], args: &run::Args) -> Ended {
    let interrupted = os::interrupts();

    each(all, args.format, |named, results| {
        let seeds = args.seeds.unwrap_or(Seeds::one(args.seed.or(named.own_seed()).unwrap_or_default()));
        let folder = args.failures.as_deref().map(|folder| named.folder_in(folder));

        let request = Hunt {
            base: Some(seeds.first()),
            seeds: Some(seeds.count()),
            limits: Limits { runs: Some(seeds.count()), ..Limits::default() },
            ..request(named, args.jobs, folder.as_deref(), &interrupted)
        };
        let style = Style::new(args.full, true);
        carry_out(named, &request, None, Audience { format: args.format, is_quiet: args.quiet, style, results })
    })
}

/// `stormglass hunt`. Several scenarios share its time.
pub fn hunt(all: &[Named], args: &hunt::Args) -> Ended {
    let names: BTreeSet<&str> = all.iter().map(Named::name).collect();
    if args.corpus.is_some() && names.len() < all.len() {
        return Err("two scenarios have the same `name`, and a corpus cannot tell them apart; rename one".into());
    }

    let interrupted = os::interrupts();
    let is_over = || interrupted() || os::is_unread();

    let mut limits = args.limits(1);
    limits.time = limits.time.map(|time| time / all.len() as u32);

    // A wrong folder must not show only after the hunts of other scenarios.
    let mut hunts = Vec::new();
    for named in all {
        hunts.push((named, args.against.as_deref().map(|against| earlier_hunt(named, against, args)).transpose()?));
    }

    each(&hunts, args.format, |(named, earlier), results| {
        let folder = named.folder_in(&args.folder());

        let request = Hunt {
            base: args.base(),
            seeds: args.seed_count(),
            limits,
            log: Some(&folder),
            corpus: args.corpus.as_deref(),
            enumeration: args.enumeration(share(named))?,
            contents: named.system.contents()?,
            canaries: (0..1, named.system.may_check_data().into()),
            ..request(named, args.jobs, Some(&folder), &is_over)
        };
        let style = Style::new(args.full, args.quiet);
        carry_out(
            named,
            &request,
            earlier.as_ref(),
            Audience { format: args.format, is_quiet: args.quiet, style, results },
        )
    })
}

fn earlier_hunt(named: &Named, against: &Path, args: &hunt::Args) -> Result<EarlierHunt, String> {
    let file = Path::new(&named.path).file_stem().unwrap_or_default().to_string_lossy();
    let is_comparable = |header: &Header| {
        let is_same_file = named.subfolder.is_none() || header.settings.get(FILE).is_some_and(|own| *own == *file);
        header.system() == SystemKind::Executables && header.scenarios == [named.name()] && is_same_file
    };

    let merged =
        if named.subfolder.is_some() { against.join(merged_name(named.name(), &file)) } else { against.into() };
    EarlierHunt::read(against, &merged, &named.folder_in(&args.folder()), &is_comparable)
}

/// The subfolder of one among several scenarios that are merged.
fn merged_name(name: &str, file: &str) -> String {
    dashed(&format!("{name} {file}"))
}

/// With these numbers, the tries take about as long as the storms.
fn share(named: &Named) -> Share {
    let scenarios = Vec::from_iter(driver::SystemUnderTest::can_vary(&named.system, 0).then_some(0));

    // Most bugs of an operator need a fault at one of its writes, and a storm seldom hits those.
    let storms = if named.system.scenario().has_control_plane() { 4 } else { 12 };
    Share { scenarios, storms, small_storms: 0, tries: 32 }
}

/// What a sweep and a hunt have in common.
fn request<'a>(
    named: &Named,
    jobs: Option<usize>,
    failures: Option<&'a Path>,
    interrupted: &'a (dyn Fn() -> bool + Sync),
) -> Hunt<'a> {
    let jobs = jobs.unwrap_or_else(os::cores);

    let mut settings = Coverage::of(named.system.scenario()).settings();
    settings.insert(FILE.into(), Path::new(&named.path).file_stem().unwrap_or_default().to_string_lossy().into());

    Hunt {
        system: SystemKind::Executables,
        storms: vec![named.name().into()],
        corpus_names: vec![named.name().into()],
        canaries: (0..0, 0),
        base: None,
        seeds: None,
        limits: Limits::default(),
        log: None,
        corpus: None,
        enumeration: None,
        contents: Vec::new(),
        settings,
        execution: Execution { jobs, repeat_every: Some(REPEAT_EVERY), failures, replaces_plans: false, interrupted },
    }
}

fn new_summary(tolerance: Tolerance) -> Summary {
    let mut summary = Summary::new(Rules::PROGRAMS);
    summary.tolerance = tolerance;
    summary
}

/// Prints the result of one run, from any thread.
fn printer(named: &Named, format: Format, watcher: Watcher) -> impl Fn(&Input, &Outcome) + Clone + Send + use<> {
    let name = named.name().to_owned();
    let path = named.path.clone();
    let known = named.known.clone();

    move |input, outcome| {
        if format == Format::Json {
            os::json(&outcome.json(&name, &path, &command_of(input, &path, known.as_deref())));
        }
        if outcome.verdict != Verdict::Pass {
            let small = input.small.as_ref().map(|small| format!("\n  in: {small}"));
            watcher.print(&(outcome.headline(&name) + &small.unwrap_or_default()));
        }
    }
}

fn carry_out(named: &Named, request: &Hunt<'_>, earlier: Option<&EarlierHunt>, audience: Audience<'_>) -> Judged {
    let watcher = Watcher::new(request, audience.is_quiet);
    let mut summary = new_summary(named.system.tolerance);

    let print = printer(named, audience.format, watcher.clone());
    *lock(&named.system.on_failure) = Some(Box::new(print.clone()));

    let hunted = driver::hunt(&named.system, request, |event| {
        watcher.print_notices(&event);

        match event {
            Event::Resumed(runs, _) => {
                for (record, at) in &runs {
                    summary.add(record, *at);
                }
            }
            Event::Ran(finished, record, spent) if finished.input.is_canary || record.is_skipped => {
                summary.add(&record, spent)
            }
            Event::Ran(finished, mut record, spent) => {
                if let Some(lead) = &mut record.lead {
                    lead.again = Some(named.again(&finished.input));
                }

                let outcome = &finished.run.outcome;

                // Any other failure was printed when it was found.
                if [Verdict::Pass, Verdict::Nondeterministic].contains(&outcome.verdict) {
                    print(&finished.input, outcome);
                }

                audience.results.cases.push(named.case(&finished.input, outcome));
                summary.add(&record, spent);
                watcher.show(summary.runs, summary.failed(), spent);
            }
            Event::Unwritten(..) | Event::Warning(_) => {}
        }
    });
    watcher.finish();

    let hunted = hunted?;
    if let Some(void) = &hunted.void {
        return Err(format!("seed {}: {}", void.input.seed, void.run.outcome.message));
    }
    summary.end_hunt(hunted);

    let has_sites = request.enumeration == Some(Enumeration::Whole) && request.limits.shard.is_none();
    summary.judge(Coverage::of(named.system.scenario()).duties(has_sites));

    // Only a hunt has a log. A range of seeds may well be meant to run without faults.
    if let Some(folder) = request.log {
        summary.require_faults();
        if let Some(earlier) = earlier {
            let replay = |plan: &Path| named.system.replay_earlier(plan);
            hunt::compare(earlier, &mut summary, folder, request.execution.interrupted, &replay);
        }
        write_page(&summary.page(summary.headline(named.name()), Vec::new()), folder);
    }
    let again = named.again(&Input::new(0, request.base.unwrap_or_default()));
    Ok(conclude(&summary, named.name(), request.execution.failures, &again, audience))
}

/// `stormglass merge`. Each scenario is merged by itself.
pub fn merge(hunts: &[LoggedHunt], args: &merge::Args) -> Ended {
    let mut by_scenario: BTreeMap<(&str, &str), Vec<&LoggedHunt>> = BTreeMap::new();
    for hunt in hunts {
        let Some(name) = hunt.header.scenarios.first() else {
            let why = "does not say what its runs had to reach; hunt again with this release";
            return Err(format!("{} is the hunt of an older release, and {why}", hunt.folder.display()));
        };
        let file = hunt.header.settings.get(FILE).and_then(|file| file.as_str()).unwrap_or_default();
        by_scenario.entry((name, file)).or_default().push(hunt);
    }
    let groups: Vec<_> = by_scenario.into_iter().collect();

    each(&groups, args.format, |((name, file), hunts), results| {
        let subfolder =
            |into: &PathBuf| if groups.len() > 1 { into.join(merged_name(name, file)) } else { into.clone() };
        let into = args.into.as_ref().map(subfolder);

        let mut merged = driver::merge::<RunRecord>(hunts, into.as_deref())?;
        let mut summary = new_summary(FailOn::tolerance(&args.fail_on));
        merge::note(&mut merged, &mut summary);

        for (record, at) in &merged.runs {
            summary.add(record, *at);
            if args.format == Format::Json && !record.is_canary() && !record.is_skipped {
                os::json(record);
            }
        }

        let mut coverage = Coverage::default();
        for hunt in hunts {
            coverage.add(&hunt.header.settings);
        }
        summary.judge(coverage.duties(hunts.iter().all(|hunt| hunt.header.is_enumeration)));
        summary.require_faults();

        if let Some(into) = &into {
            write_page(&summary.page(summary.headline(name), Vec::new()), into);
        }
        if summary.runs > summary.failed() {
            let passed = ci::Case { group: (*name).into(), name: "runs without a failure".into(), failure: None };
            results.cases.push(passed);
        }

        let folders: Vec<String> = args.folders.iter().map(|folder| shell_word(&folder.to_string_lossy())).collect();
        let again = format!("{} merge {}", os::program(), folders.join(" "));
        let folder = into.as_deref().unwrap_or(&hunts[0].folder);
        let audience = Audience { format: args.format, is_quiet: true, style: Style::new(args.full, false), results };
        Ok(conclude(&summary, name, Some(folder), &again, audience))
    })
}

/// Prints the summary, and returns the verdict. `again` is the command for what no single run shows.
fn conclude(summary: &Summary, scenario: &str, folder: Option<&Path>, again: &str, audience: Audience<'_>) -> Verdict {
    let program = os::program();
    let replays = Replays { program: &program, folder, flags: "" };
    let case = |kind: String, text: String, again: String| ci::Case {
        group: scenario.into(),
        name: kind.clone(),
        failure: Some(ci::Failure { kind, text, again }),
    };

    let cases = &mut audience.results.cases;
    cases.extend(summary.problems.iter().map(|(verdict, why)| case(verdict.to_string(), why.clone(), again.into())));

    // A hunt that was resumed or merged has failures without a case.
    for (signature, failed @ driver::Failed { verdict, runs, .. }) in &summary.failures {
        let is_its_case =
            |case: &ci::Case| case.group == scenario && case.failure.as_ref().is_some_and(|it| it.kind == *signature);
        if !summary.fails(failed) || cases.iter().any(is_its_case) {
            continue;
        }

        let title = format!("{verdict} in {} of an earlier command", counted(*runs, "run", "runs"));
        if audience.format == Format::Json {
            os::err(&format!("{signature}: {title}\n"));
        }
        let text = ci::with_message(title, failed);
        cases.push(case(signature.clone(), text, replays.command(signature).unwrap_or_else(|| again.into())));
    }
    audience.results.totals.push((scenario.into(), summary.runs, summary.failed()));
    audience.results.add_notes(scenario, &summary.notes());

    match audience.format {
        Format::Text => audience.style.print(summary, &replays, "", &summary.headline(scenario)),
        Format::Json => print_problems(summary),
        Format::Junit | Format::Markdown => {}
    }
    summary.verdict()
}
