//! A new scenario for a user's compose files or manifests.
//!
//! | module | job |
//! |---|---|
//! | `dependencies`, `losses` | which services the team only uses, and which of those may lose writes |
//! | `workloads` | the workloads of databases under test |
//! | `test_command`, `tests_key` | the team's own tests |
//! | `operator` | the keys for an operator |
//! | `trial` | the run without faults that checks those guesses |

mod dependencies;
mod losses;
mod operator;
mod test_command;
mod tests_key;
mod trial;
mod workloads;

pub(crate) use self::dependencies::holds_no_data;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::json;
use stormglass_kernel::runtime::Reference;

use self::test_command::TestCommand;
pub use self::trial::{Findings, Trial};
use crate::deployment::compose::{self, Options};
use crate::deployment::{Format, Outline, manifests, suites, yaml};
use crate::scenario::{Date, System, environment, tidy};

pub(crate) fn databases_among(servers: &[Outline]) -> Vec<(System, Vec<String>)> {
    workloads::pick(servers).workloads
}

pub struct Starter {
    pub text: String,
    /// What of the deployment has no effect.
    pub warnings: BTreeSet<String>,
    /// What its workloads cover, and what they do not.
    pub coverage: Vec<String>,
}

/// What a file is, if it is a deployment and no scenario.
pub fn deployment_at(path: &Path) -> Option<&'static str> {
    Format::of(path)
        .ok()?
        .map(|format| if format == Format::Compose { "a compose file" } else { "a Kubernetes manifest" })
}

fn format_of(path: &Path) -> Result<Format, String> {
    if path.is_dir() {
        return Ok(Format::Manifests);
    }
    if yaml::read(path, path)?.iter().any(|file| ["openapi", "swagger"].iter().any(|key| file.root.get(key).is_some()))
    {
        let path = path.display();
        return Err(format!(
            "{path} describes an API, and no deployment; use `--from compose.yaml --tests 'schemathesis run {path} --url \
             http://localhost:PORT'`"
        ));
    }
    Format::of(path)?.ok_or_else(|| {
        format!("{} has neither the `services` of a compose file nor the `apiVersion` of a manifest", path.display())
    })
}

/// The entries of `workloads` for the databases of a deployment, and what they cover.
fn database_workloads(servers: &[Outline]) -> (String, Vec<String>) {
    let picked = workloads::pick(servers);
    let mut entries = String::new();
    let mut coverage = Vec::new();

    for (system, hosts) in &picked.workloads {
        let has_tls = |server: &Outline| hosts.contains(&server.hosts[0]) && workloads::has_only_tls(server);
        let mut members = servers.iter().filter(|server| !server.hosts.is_empty());
        let settings = if *system == System::Redis && members.any(has_tls) { "{tls: true}" } else { "{}" };

        entries += &format!("  - {{hosts: {}, {}: {settings}}}\n", json!(hosts), system.key());
        coverage.push(format!("covered: the data of {system} on {}", hosts.join(", ")));
    }
    coverage.extend(picked.uncovered.iter().map(|what| format!("not covered: {what}")));
    (entries, coverage)
}

/// A role for each replicated dependency, with its hosts.
fn primaries_among(servers: &[Outline], dependencies: &BTreeSet<String>) -> Vec<(String, Vec<String>)> {
    let is_of_dependency =
        |host: &String| servers.iter().any(|own| own.hosts.contains(host) && dependencies.contains(&own.name));
    let is_replicated = |hosts: &[String]| hosts.len() > 1 && hosts.iter().all(is_of_dependency);
    let databases =
        databases_among(servers).into_iter().filter(|(system, hosts)| system.has_leader() && is_replicated(hosts));

    let names = ["primary".into(), "leader".into()].into_iter().chain((2..).map(|number| format!("primary-{number}")));
    let free =
        names.filter(|name: &String| servers.iter().all(|server| server.name != *name && !server.hosts.contains(name)));
    free.zip(databases).map(|(name, (_, hosts))| (name, hosts)).collect()
}

fn listed(names: &BTreeSet<String>) -> String {
    Vec::from_iter(names.iter().map(|name| format!("`{name}`"))).join(", ")
}

/// What a scenario covers of an application, and what else it needs.
fn coverage_of_application(servers: &[Outline], dependencies: &BTreeSet<String>, has_tests: bool) -> Vec<String> {
    let running = servers.iter().filter(|server| !server.is_job);
    let own = &BTreeSet::from_iter(running.map(|server| server.name.clone())) - dependencies;

    let own_services =
        if own.is_empty() { "none, so your code runs only within the tests".into() } else { listed(&own) };
    let stock_services = if dependencies.is_empty() { "none".into() } else { listed(dependencies) };
    let mut lines = vec![
        format!("your services: {own_services}"),
        format!("their dependencies: {stock_services}; correct `dependencies` if that is wrong"),
    ];

    if has_tests {
        lines.push("covered: what your tests call; they must pass before the faults, and after them".into());
    } else {
        lines.push("covered: the health checks, and the pages that `/` links to".into());
        lines.push(format!(
            "not covered: the data of {}, since no request writes any; name your API tests with `--tests COMMAND`, \
             or describe a write and a read in an `http` workload",
            listed(&own)
        ));
    }
    lines
}

/// The scenario is for a folder that is one level below the working directory. What a trial has seen replaces the guesses.
pub fn starter(name: &str, sources: &[PathBuf], tests: Option<&str>, findings: &Findings) -> Result<Starter, String> {
    let facts = &findings.facts;
    let command = tests.map(TestCommand::parse).transpose()?;
    let here = std::env::current_dir().map_err(|error| error.to_string())?;
    let (suites, sources): (Vec<_>, Vec<_>) = sources.iter().cloned().partition(|path| !suites::find(path).is_empty());
    let files = Vec::from_iter(sources.iter().map(|path| tidy(&here.join(path))));

    let first = sources.first().ok_or("these are only tests; also name the operator's manifests with `--from`")?;
    let (key, mut deployment, lasting) = match format_of(first)? {
        Format::Compose if !suites.is_empty() => return Err("tests of Chainsaw or kuttl need manifests".into()),
        Format::Compose => ("compose", compose::load(&Options { files, ..Options::default() }, environment())?, "30s"),
        Format::Manifests => ("manifests", manifests::load(&files, None)?, "2m"),
    };

    if let [file] = &sources[..]
        && let Some(other) =
            ["override.yaml", "override.yml"].map(|end| file.with_extension(end)).iter().find(|path| path.exists())
    {
        deployment
            .warnings
            .insert(format!("{} is left out; to use it, add it to the scenario's `compose`", other.display()));
    }

    let operator = operator::keys(&mut deployment, &suites, tests.is_some())?;

    let paths = json!(Vec::from_iter(sources.iter().map(|path| Path::new("..").join(path).display().to_string())));
    let repositories = BTreeSet::from_iter(deployment.images.keys().map(|image| Reference::parse(image).repository));
    let images: String =
        repositories.iter().map(|image| format!("#   {}: {{archive: ../images.tar}}\n", json!(image))).collect();

    let mut servers = deployment.outlines();
    for server in &mut servers {
        server.is_job |= facts.jobs.contains(&server.name);
    }

    // An operator is judged by its objects, and not by the requests of users.
    let dependencies = dependencies::among(&servers, tests.is_some());
    let dependencies = dependencies.filter(|_| operator.is_none());
    let (entries, mut coverage) = match &dependencies {
        Some(names) => (String::new(), coverage_of_application(&servers, names, tests.is_some())),
        // An operator keeps its state in the API, and its servers do not exist yet.
        None if operator.is_some()
            && !deployment.operators.defined_kinds.is_empty()
            && databases_among(&servers).is_empty() =>
        {
            (String::new(), vec!["covered: the objects that the operator makes and deletes".into()])
        }
        None => database_workloads(&servers),
    };

    let mut application = String::new();
    if let Some(names) = &dependencies {
        application += &format!(include_str!("application.yaml.in"), dependencies = json!(names));

        let guessed = losses::among(&servers);
        let mut may_lose = names.clone();
        may_lose.retain(|name| facts.may_lose.get(name).copied().unwrap_or_else(|| guessed.contains(name)));
        if !may_lose.is_empty() {
            application +=
                "# Their settings allow a loss of acknowledged writes. Without this line, such a loss fails a hunt.\n";
            application += &format!("may_lose: {}\n", json!(may_lose));
            coverage.push(format!(
                "accepted: a loss of writes that the settings of {} allow; see `may_lose`",
                listed(&may_lose)
            ));
        }
    }
    let primaries = dependencies.as_ref().map(|names| primaries_among(&servers, names)).unwrap_or_default();
    if !primaries.is_empty() {
        application += "\n# The simulator asks these replicas which of them is the primary, and aims faults at that one.\nroles:\n";
        for (name, hosts) in &primaries {
            application += &format!("  {name}: {{on: {}}}\n", json!(hosts));
            coverage.push(format!("covered: failovers among {}, whose role is `{name}`", hosts.join(", ")));
        }
    }
    if !facts.jobs.is_empty() {
        application += "\n# These services do their work and exit with 0. The setup waits for them.\n";
        application += &format!("jobs: {}\n", json!(facts.jobs));
        coverage.push(format!("jobs, which have exited with 0: {}; correct `jobs` for a server", listed(&facts.jobs)));
    }
    if let Some(command) = &command {
        application += "\n# This command must pass before the faults and after them; see docs/reference/tests.md.\n";
        let dependencies = dependencies.clone().unwrap_or_default();
        application += &tests_key::lines(command, &mut deployment, &servers, &dependencies, &here)?;
    }

    // A dependency's clock is kept right, and a test with a token or a time limit fails on a wrong clock.
    let is_application = tests.is_some() || dependencies.is_some_and(|names| !names.is_empty());
    let storm = if is_application { "{}" } else { "{with: [clock_step]}" };
    let workloads = if entries.is_empty() { "# workloads:\n".into() } else { format!("workloads:\n{entries}") };

    coverage.extend(operator.iter().flat_map(|own| own.coverage.clone()));

    let text = format!(
        include_str!("starter.yaml.in"),
        name = json!(name),
        key = key,
        paths = paths,
        control_plane = operator.as_ref().map_or("", |own| &own.lines),
        images = images,
        workloads = workloads,
        lasting = operator.as_ref().map_or(lasting, |own| &own.lasting),
        date = json!(Date::next_hour_but_one()),
        application = application,
        storm = storm
    );
    Ok(Starter { text, warnings: deployment.warnings, coverage })
}
