//! What must be true of a scenario beyond its form.
//!
//! Pure functions from a scenario to problems; each names the place by its path in the document, such as
//! `steps.3.kill`, and says what to write instead.

mod bounds;

mod manifests;

mod names;

use std::collections::BTreeSet;

use stormglass_cache::ufs::bucket::BucketUrl;
use stormglass_cache::ufs::hdfs::HdfsUrl;
use stormglass_cache::ufs::writable::local_path;

use super::command::CommandLine;
use super::diagnostic::closest;
use super::step::Step;
use super::value::Span;
use super::workload::SizeRange;
use super::world::{Burst, Latency, SpanRange, StoreKind, UnderStore};
use super::{ExpectedVerdict, Parameters, Spec, url_host};
use crate::oracle::Violation;
use crate::scenario::program::Program;

pub use bounds::{pods, size};
pub(super) use manifests::credentials;
pub use manifests::{dataset, runtime};
pub use names::{FaultCheck, names};

/// What to do about something that needs Kubernetes.
pub(super) const ADD_KUBERNETES: &str = "add `kubernetes: {}` to the scenario";

/// One mistake of sense.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// Path in the document: keys and indexes joined by dots.
    pub place: String,
    /// What is wrong.
    pub message: String,
    /// What to write instead.
    pub help: String,
}

/// Collects problems.
#[derive(Default)]
struct Problems(Vec<Problem>);

impl Problems {
    fn add(&mut self, place: impl Into<String>, message: impl Into<String>, help: impl Into<String>) {
        self.0.push(Problem { place: place.into(), message: message.into(), help: help.into() });
    }

    fn unless(&mut self, fine: bool, place: &str, message: &str, help: &str) {
        if !fine {
            self.add(place, message, help);
        }
    }

    fn spans(&mut self, place: &str, range: SpanRange) {
        let message = format!("`min` is {} and `max` is {}", range.min, range.max);
        self.unless(range.min <= range.max, &format!("{place}.max"), &message, "write a `max` that is not below `min`");
    }

    fn sizes(&mut self, place: &str, range: &SizeRange) {
        let message = format!("`min` is {} and `max` is {}", range.min, range.max);
        let fine = range.min.get() <= range.max.get();
        self.unless(fine, &format!("{place}.max"), &message, "write a `max` that is not below `min`");
    }

    fn latency(&mut self, place: &str, latency: &Latency) {
        match latency {
            Latency::Const(_) => {}
            Latency::Uniform(range) => self.spans(&format!("{place}.uniform"), *range),
            Latency::Exponential(e) => {
                self.spans(&format!("{place}.exponential"), SpanRange { min: e.min, max: e.max });
            }
            Latency::Lognormal(l) => {
                let message = format!("longer than the longest, {}", l.max);
                self.unless(l.median <= l.max, &format!("{place}.lognormal.median"), &message, "write at most that");
            }
            Latency::Pareto(p) => {
                let place = format!("{place}.pareto");
                self.spans(&place, SpanRange { min: p.min, max: p.max });
                let help = "write one such as 1500";
                self.unless(p.shape_milli > 0, &format!("{place}.shape_milli"), "`shape_milli` must be positive", help);
            }
        }
    }

    fn burst(&mut self, place: &str, burst: &Burst) {
        for (side, odds, message) in
            [("enter", burst.enter, "no burst ever begins"), ("exit", burst.exit, "a burst never ends")]
        {
            self.unless(odds.num > 0, &format!("{place}.{side}"), message, "write one such as 1/4");
        }
    }
}

/// Problems of the spec by itself.
pub fn spec(path: &str, spec: &Spec) -> Vec<Problem> {
    let mut found = Problems::default();
    let stem = std::path::Path::new(path).file_stem().map(|s| s.to_string_lossy().into_owned());
    if let Some(stem) = stem.filter(|stem| *stem != spec.name) {
        found.add(
            "name",
            format!("the scenario is named `{}` and its file `{stem}`", spec.name),
            format!("write {stem}"),
        );
    }
    if let Some(upgrade) = spec.upgrade {
        let known = super::upgrade::OLD_PROTOCOLS;
        let help = format!("write {} to {}", known.start(), known.end());
        found.unless(
            known.contains(&upgrade.from_protocol),
            "upgrade.from_protocol",
            "this is not an older protocol version",
            &help,
        );
    }
    found.unless(
        !spec.about.trim().is_empty(),
        "about",
        "`about` is empty",
        "say in a line what happens and what must hold",
    );
    nodes(&mut found, spec);
    if spec.tachyon.is_some() {
        let place = |name: &str| format!("tachyon{name}");
        let help = "keep `tachyon`, or form the cluster from manifests";
        found.unless(spec.manifests.is_empty(), "manifests", "a Tachyon cluster takes no manifests", help);
        found.unless(spec.kubernetes.is_none(), "kubernetes", "Tachyon cannot run on Kubernetes", "leave it out");
        let masters = spec.tachyon.as_ref().map_or(0, |tachyon| tachyon.masters);
        found.unless(masters > 0, &place(".masters"), "no masters", "write 2");
    }
    let told = !spec.steps.is_empty() || spec.storm.is_some();
    found.unless(
        told,
        "steps",
        "the scenario has no steps and no storm",
        "add a step such as `wait: 30s`, or `storm: {}`",
    );
    storm(&mut found, spec);
    commands(&mut found, spec);

    under_stores(&mut found, spec);
    found.0.extend(parameters(&spec.parameters));
    workload(&mut found, spec);
    limits(&mut found, spec);
    verdict(&mut found, spec);
    found.0
}

fn commands(found: &mut Problems, spec: &Spec) {
    for (i, step) in spec.steps.iter().enumerate() {
        if let Some(fault) = step.fault().filter(|fault| spec.kubernetes.is_none() && fault.needs_kubernetes()) {
            let message = format!("`{}` without Kubernetes", fault.name());
            found.add(format!("steps.{i}.{}", step.name()), message, ADD_KUBERNETES);
        }
        let Step::Run(run) = step else { continue };
        found.unless(
            spec.kubernetes.is_none() || !run.command.acts_on_masters(),
            &format!("steps.{i}.run"),
            "the command needs masters that are hosts",
            "on Kubernetes, restore with the property `alluxio.master.journal.init.from.backup` or a DataBackup",
        );
        if !run.command.uses_kubectl() {
            continue;
        }
        kubectl(found, spec, &format!("steps.{i}.run"));
        let help = "leave `on` out";
        found.unless(run.on.is_none(), &format!("steps.{i}.run.on"), "kubectl always runs on the user's host", help);
    }
}

fn kubectl(found: &mut Problems, spec: &Spec, place: &str) {
    let help = ADD_KUBERNETES;
    found.unless(spec.kubernetes.is_some(), place, "kubectl without Kubernetes", help);
}

fn storm(found: &mut Problems, spec: &Spec) {
    let Some(storm) = &spec.storm else { return };
    let fine = storm.lasting.0 < spec.limits.time.0;
    let message = format!("longer than `limits.time`, {}", spec.limits.time);
    found.unless(fine, "storm.for", &message, "write less, or a longer `limits.time`");
    for (i, _) in storm.commands.iter().enumerate().filter(|(_, command)| command.uses_kubectl()) {
        kubectl(found, spec, &format!("storm.commands.{i}"));
    }
    for (i, session) in storm.sessions.iter().enumerate() {
        found.unless(!session.is_empty(), &format!("storm.sessions.{i}"), "the session is empty", "write a command");
        if session.iter().any(CommandLine::uses_kubectl) {
            kubectl(found, spec, &format!("storm.sessions.{i}"));
        }
    }
    for (i, name) in storm.faults.iter().enumerate() {
        let names = || super::Fault::in_storms().chain(super::Fault::on_request());
        let help = match closest(name, names()) {
            Some(known) => format!("did you mean `{known}`?"),
            None => format!("write one of {}", names().collect::<Vec<_>>().join(", ")),
        };
        found.unless(
            names().any(|known| known == name),
            &format!("storm.faults.{i}"),
            "storms cannot generate this fault",
            &help,
        );
    }
}

fn nodes(found: &mut Problems, spec: &Spec) {
    found.unless(!spec.nodes.is_empty(), "nodes", "no nodes", "name 1 or more");
    for (i, node) in spec.nodes.iter().enumerate() {
        let place = format!("nodes.{i}");
        let legal = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-' || b == b'.';
        let fine = !node.is_empty() && node.len() <= 253 && node.bytes().all(legal);
        found.unless(fine, &place, "invalid node name", "write lower-case letters, digits, `-` and `.`");
        found.unless(!spec.nodes[..i].contains(node), &place, "duplicate node name", "give it another name");
    }
}

fn under_stores(found: &mut Problems, spec: &Spec) {
    for (i, store) in spec.under_stores.iter().enumerate() {
        let place = format!("under_stores.{i}");
        match store.kind() {
            _ if store.is_directory() => directory(found, &place, store, &spec.under_stores[..i]),
            StoreKind::Bucket => bucket(found, &place, store),
            StoreKind::Hdfs => hdfs(found, &place, store),
            StoreKind::Mirror => web(found, &place, store),
        }
        let mut seen: BTreeSet<&str> = BTreeSet::new();
        for (j, file) in store.files.iter().enumerate() {
            let place = format!("{place}.files.{j}.path");
            let parts = || file.path.split('/');
            let fine = parts().all(|part| !matches!(part, "" | "." | ".."));
            found.unless(fine, &place, "not a relative path", "write one such as docs/index.html");
            if let Some(odd) =
                file.path.chars().find(|c| c.is_control() || matches!(c, '"' | '<' | '>' | '?' | '#' | '%'))
            {
                found.add(
                    &place,
                    format!("the simulated under-stores take no {odd:?} in a name"),
                    "choose another name",
                );
            }
            let below = format!("{}/", file.path);
            let above = file.path.match_indices('/').any(|(end, _)| seen.contains(&file.path[..end]));
            let clash = above
                || seen.contains(file.path.as_str())
                || seen.range(below.as_str()..).next().is_some_and(|other| other.starts_with(&below));
            found.unless(
                !clash,
                &place,
                "this path conflicts with another file",
                "give each file its own path; a file cannot also be a directory",
            );
            seen.insert(&file.path);
        }
    }
}

fn directory(found: &mut Problems, place: &str, store: &UnderStore, earlier: &[UnderStore]) {
    /// Its files are held in memory.
    const BYTES_MAX: u64 = 256 << 20;
    let url = format!("{place}.url");
    let below_srv = local_path(&store.url).is_some_and(|path| path.is_ok_and(|path| path.starts_with("/srv/")));
    let fine = below_srv && store.url.ends_with('/') && !store.url.ends_with("//");
    found.unless(
        fine,
        &url,
        "this is not a directory below /srv that ends with `/`",
        "write one such as file:///srv/data/",
    );
    let first = !earlier.iter().any(UnderStore::is_directory);
    found.unless(first, &url, "a scenario has one directory at most", "mount two directories below the first one");
    let bytes = store.files.iter().fold(0u64, |sum, file| sum.saturating_add(file.size.get()));
    found.unless(
        bytes <= BYTES_MAX,
        &format!("{place}.files"),
        "a directory holds 256Mi at most",
        "write smaller sizes, or use a bucket",
    );
    no_account(found, place, store, "a directory");
}

fn hdfs(found: &mut Problems, place: &str, store: &UnderStore) {
    match store.url.parse::<HdfsUrl>() {
        Ok(_) if store.url.ends_with('/') => {}
        Ok(_) => found.add(format!("{place}.url"), "this does not end with `/`", format!("write {}/", store.url)),
        Err(error) => {
            found.add(format!("{place}.url"), error.to_string(), "write one such as hdfs://namenode:9000/dir/")
        }
    }
    no_account(found, place, store, "HDFS");
}

fn no_account(found: &mut Problems, place: &str, store: &UnderStore, what: &str) {
    for (field, given) in [("endpoint", store.endpoint.is_some()), ("credentials", store.credentials.is_some())] {
        found.unless(!given, &format!("{place}.{field}"), &format!("{what} takes no `{field}`"), "leave it out");
    }
}

fn web(found: &mut Problems, place: &str, store: &UnderStore) {
    let rest = store.url.strip_prefix("https://").or_else(|| store.url.strip_prefix("http://"));
    let fine = rest.is_some_and(|rest| !url_host(rest).is_empty() && rest.contains('/') && rest.ends_with('/'));
    let help = "write one such as https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/ or oss://bucket/dir/";
    found.unless(fine, &format!("{place}.url"), "this is not a web location that ends with `/`, nor a bucket", help);
    no_account(found, place, store, "a web location");
}

fn bucket(found: &mut Problems, place: &str, store: &UnderStore) {
    match store.url.parse::<BucketUrl>() {
        Ok(_) if store.url.ends_with('/') => {}
        Ok(_) => found.add(format!("{place}.url"), "this does not end with `/`", format!("write {}/", store.url)),
        Err(error) => found.add(format!("{place}.url"), error.to_string(), "write one such as oss://bucket/dir/"),
    }
    let help = "write the host that serves it, such as oss-cn-beijing.aliyuncs.com";
    match &store.endpoint {
        None => found.add(place, "a bucket has no `endpoint`", help),
        Some(endpoint) => {
            let (host, port) = endpoint.split_once(':').unwrap_or((endpoint, "80"));
            let legal = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.');
            let fine = !host.is_empty() && host.bytes().all(legal) && port.parse::<u16>().is_ok_and(|port| port > 0);
            found.unless(fine, &format!("{place}.endpoint"), "invalid host name", help);
        }
    }
}

/// Problems of the parameters.
pub(crate) fn parameters(all: &Parameters) -> Vec<Problem> {
    let found = &mut Problems::default();
    let nonzero = |found: &mut Problems, place: &str, span: Span| {
        let place = format!("parameters.{place}");
        found.unless(!span.0.is_zero(), &place, "the duration must be positive", "write a duration such as 1s");
    };
    nonzero(found, "raft.heartbeat", all.raft.heartbeat);
    nonzero(found, "raft.election_timeout.min", all.raft.election_timeout.min);
    nonzero(found, "worker.heartbeat", all.worker.heartbeat);
    nonzero(found, "master.lost_worker_detection", all.master.lost_worker_detection);
    nonzero(found, "client.retry_base", all.client.retry_base);
    nonzero(found, "client.request_timeout", all.client.request_timeout);
    found.spans("parameters.raft.election_timeout", all.raft.election_timeout);
    found.unless(
        all.raft.heartbeat < all.raft.election_timeout.min,
        "parameters.raft.heartbeat",
        "followers would start an election between two heartbeats",
        "write less than election_timeout.min; Ratis takes half of it",
    );
    // Half of it is openraft's election timeout, which must leave room for a heartbeat that is late.
    let shortest = Span(all.raft.heartbeat.0.saturating_mul(12) / 5);
    let message = format!("too short for a heartbeat of {}", all.raft.heartbeat);
    found.unless(
        all.raft.election_timeout.max >= shortest,
        "parameters.raft.election_timeout.max",
        &message,
        &format!("write {shortest} or more, or a shorter heartbeat"),
    );
    found.unless(all.raft.snapshot_every > 0, "parameters.raft.snapshot_every", "no entries", "write 1 or more");
    let segment = all.raft.segment_size.get();
    found.unless(segment >= 4096, "parameters.raft.segment_size", "too small", "write 4Ki or more");
    let block = all.master.block_size.get();
    found.unless(block >= 1024, "parameters.master.block_size", "too small for a block", "write 1Ki or more");
    found.unless(
        all.worker.heartbeat < all.master.worker_timeout,
        "parameters.worker.heartbeat",
        "every worker would count as lost between two heartbeats",
        "write less than master.worker_timeout",
    );
    let fine = all.client.retry_base <= all.client.retry_max;
    found.unless(fine, "parameters.client.retry_base", "longer than retry_max", "write at most retry_max");
    found.spans("parameters.disk.latency", all.disk.latency);
    found.spans("parameters.disk.sync", all.disk.sync);
    let bandwidth = all.disk.bandwidth.get();
    found.unless(
        bandwidth > 0,
        "parameters.disk.bandwidth",
        "the bandwidth must be positive",
        "write one such as 500Mi",
    );
    let fine = all.clock.drift_ppm <= 100_000;
    found.unless(fine, "parameters.clock.drift_ppm", "more than 10 percent", "write at most 100000");
    std::mem::take(&mut found.0)
}

fn workload(found: &mut Problems, spec: &Spec) {
    let load = &spec.workload;
    found.spans("workload.think_time", load.think_time);
    found.sizes("workload.file_size", &load.file_size);
    found.sizes("workload.read_size", &load.read_size);
    for (i, check) in load.final_checks.iter().enumerate() {
        let place = |key: &str| format!("workload.final_checks.{i}.{key}");
        found.unless(!check.files.is_empty(), &place("files"), "no transcript", "name a file");
        found.unless(check.draw != Some(0), &place("draw"), "no script would run", "write 1 or more");
        let drawn = check.draw.is_none() || spec.storm.is_some();
        found.unless(drawn, &place("draw"), "only a storm draws scripts", "leave it out, or add `storm: {}`");
    }
    if !load.has_clients() {
        return;
    }
    let mixed = load.all().any(|program| program == Program::Mix);
    found.unless(
        load.mix.total() > 0 || !mixed,
        "workload.mix",
        "clients without operations",
        "give at least one a weight",
    );
    found.unless(load.paths > 0, "workload.paths", "no paths to work on", "write 1 or more");
    let fine = load.root.starts_with('/') && load.root.len() > 1 && !load.root.ends_with('/');
    found.unless(fine, "workload.root", "not an absolute path below /", "write one such as /work");
    let paced = !load.think_time.max.0.is_zero() || load.operations.is_some();
    let help = "give `operations` a bound, or `think_time` a `max`";
    found.unless(paced, "workload.think_time", "clients that never pause and never end", help);
}

fn limits(found: &mut Problems, spec: &Spec) {
    let limits = &spec.limits;
    found.unless(!limits.time.0.is_zero(), "limits.time", "the time limit must be positive", "write one such as 30m");
    found.unless(limits.events > 0, "limits.events", "the event limit must be positive", "write one such as 50000000");
    found.unless(
        limits.events_per_second > 0,
        "limits.events_per_second",
        "the event limit must be positive",
        "write 1 or more",
    );
    let waits = spec.steps.iter().map(|step| match step {
        Step::Wait(span) => span.0,
        Step::Moment(moment) if moment.then.is_none() => moment.within.0,
        _ => std::time::Duration::ZERO,
    });
    let story = waits.fold(std::time::Duration::ZERO, std::time::Duration::saturating_add);
    let message = format!("the steps alone wait for {}", Span(story));
    found.unless(story < limits.time.0, "limits.time", &message, "write more than that");
}

fn verdict(found: &mut Problems, spec: &Spec) {
    let declared: &[String] = match &spec.verdict {
        ExpectedVerdict::Violation(names) => names,
        _ => &[],
    };
    for (i, name) in
        declared.iter().enumerate().filter(|(_, name)| !Violation::NAMES.into_iter().any(|known| known == *name))
    {
        let help = match closest(name, Violation::NAMES) {
            Some(known) => format!("did you mean `{known}`?"),
            None => format!("write one of {}", Violation::NAMES.join(", ")),
        };
        found.add(format!("verdict.violation.{i}"), format!("no violation is called `{name}`"), help);
    }
    let empty = matches!(&spec.verdict, ExpectedVerdict::Violation(names) if names.is_empty());
    found.unless(
        !empty,
        "verdict.violation",
        "no violation is named",
        "name the expected violation, such as LostAckedWrite",
    );
}

pub(super) fn planted(scenario: &super::Scenario) -> Option<Problem> {
    let Spec { storm, verdict, .. } = &scenario.spec;
    let judged = storm.is_some() || matches!(verdict, ExpectedVerdict::ByBudget | ExpectedVerdict::Violation(_));
    let help = "write `verdict: {violation: [...]}` with the violation that it causes";
    (scenario.bugs().is_some() && !judged).then(|| Problem {
        place: "planted".into(),
        message: "a planted bug must be caught".into(),
        help: help.into(),
    })
}
