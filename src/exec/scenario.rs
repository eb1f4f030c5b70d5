//! The file format. A plan is the same format with a seed, the faults as `steps`, and the cuts.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_saphyr::Options;
use stormglass_kernel::Image;
use stormglass_kernel::settings::absolute;
use stormglass_lab::erased;
use stormglass_lab::harness::value::Span;
use stormglass_lab::session::{Answer, Machine, read_step};

/// Of a scenario file, and of a file that it includes.
const LARGEST: u64 = 4 << 20;
const MOST_HOSTS: usize = 100;
const LONGEST: Duration = Duration::from_secs(24 * 3600);

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    pub name: String,
    #[serde(default, skip_serializing_if = "is_default")]
    about: String,
    #[serde(default, skip_serializing_if = "is_default")]
    pub seed: Option<u64>,
    image: Sources,
    /// Added to the image.
    #[serde(default, skip_serializing_if = "is_default")]
    files: BTreeMap<String, Text>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) env: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) allow_unsupported: Vec<String>,
    pub(crate) servers: Vec<Program>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) setup: Vec<Program>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) clients: Vec<Program>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) checks: Vec<Program>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) must_reach: Vec<String>,
    /// For how long the clients and the faults go on.
    #[serde(rename = "for")]
    pub(crate) lasting: Span,
    #[serde(default, skip_serializing_if = "is_default", deserialize_with = "storm")]
    pub(crate) storm: Option<Storm>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) machine: Machine,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) cuts: Vec<u64>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) steps: Option<Vec<Value>>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Sources {
    #[serde(default, skip_serializing_if = "is_default")]
    directory: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "is_default")]
    archive: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "is_default")]
    paths: Vec<PathBuf>,
    /// Paths by the package that installs them.
    #[serde(default, skip_serializing_if = "is_default")]
    packages: BTreeMap<String, Vec<PathBuf>>,
    /// Paths of the machine, by where they go.
    #[serde(default, skip_serializing_if = "is_default")]
    copy: BTreeMap<String, PathBuf>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "a file is a text in quotes, or `{from: PATH}`")]
pub(crate) enum Text {
    Inline(String),
    From { from: PathBuf },
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Program {
    pub hosts: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub command: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub env: BTreeMap<String, String>,
    /// Put on the host's disk.
    #[serde(default, skip_serializing_if = "is_default")]
    pub files: BTreeMap<String, Text>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub directory: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub user: Option<u32>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub cpus: Option<u32>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub spin_limit: Option<Span>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub may_crash: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub dirsync: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub auto_da_alloc: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub within: Option<Span>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Storm {
    #[serde(default, skip_serializing_if = "is_default")]
    pub only: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub without: Vec<String>,
}

/// The key alone asks for a storm too.
fn storm<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Storm>, D::Error> {
    Option::deserialize(from).map(|storm| Some(storm.unwrap_or_default()))
}

/// An error of the parser, in the user's terms.
fn plain(error: &str) -> String {
    let terms = [
        ("expected sequence start", "expected a list, such as [a, b],"),
        ("expected mapping start", "expected keys and values, such as {key: value},"),
        ("cannot deserialize null into string; use Option<String>", "a value is missing; write \"\" for an empty text"),
        ("invalid u32", "expected a number"),
        (", there are no fields", ""),
    ];
    terms.iter().fold(error.into(), |text, (term, words)| text.replace(term, words))
}

fn read(path: &Path) -> Result<String, String> {
    let failed = |error| format!("cannot read {}: {error}", path.display());
    let status = std::fs::metadata(path).map_err(failed)?;
    if !status.is_file() || status.len() > LARGEST {
        return Err(format!("{} must be a text file of at most {} MiB", path.display(), LARGEST >> 20));
    }
    std::fs::read_to_string(path).map(|text| text.trim_start_matches('\u{feff}').into()).map_err(failed)
}

fn require(condition: bool, why: impl FnOnce() -> String) -> Result<(), String> {
    if condition { Ok(()) } else { Err(why()) }
}

impl Text {
    pub(crate) fn text(&self) -> &str {
        if let Self::Inline(text) = self { text } else { "" }
    }
}

impl Scenario {
    /// Whether a file is a scenario of executables: those have the key `servers` or `image`.
    pub fn is_at(path: &Path) -> bool {
        let Ok(text) = read(path) else { return false };
        let keys = ["servers", "image"];
        let in_flow_style = || {
            erased::from_yaml::<Value>(&text, Options::default())
                .is_ok_and(|value| keys.iter().any(|key| value.get(key).is_some()))
        };
        keys.iter().any(|key| text.contains(key))
            && (text.lines().any(|line| line.starts_with("servers:")) || in_flow_style())
    }

    /// Its paths become absolute, and the files that it names become part of it.
    pub fn load(path: &Path) -> Result<Self, String> {
        let failed = |why: String| format!("{}: {why}", path.display());
        // A snippet could show a secret.
        let mut scenario: Self = erased::from_yaml(&read(path)?, Options::default())
            .map_err(|error| failed(plain(&error.without_snippet().to_string())))?;
        let folder = std::path::absolute(path).map_err(|error| failed(error.to_string()))?.with_file_name("");
        let Sources { directory, archive, paths, packages, copy } = &mut scenario.image;
        let sources = directory
            .iter_mut()
            .chain(archive)
            .chain(paths)
            .chain(packages.values_mut().flatten())
            .chain(copy.values_mut());
        sources.for_each(|source| *source = folder.join(&source));
        let programs = [&mut scenario.servers, &mut scenario.setup, &mut scenario.clients, &mut scenario.checks]
            .into_iter()
            .flatten();
        for text in programs.flat_map(|program| program.files.values_mut()).chain(scenario.files.values_mut()) {
            if let Text::From { from } = text {
                *text = Text::Inline(
                    read(&folder.join(from))
                        .map_err(|why| failed(format!("{why}; `image.copy` takes any file or directory")))?,
                );
            }
        }
        scenario.validate().map_err(failed).map(|()| scenario)
    }

    fn programs(&self) -> impl Iterator<Item = (&'static str, usize, &Program)> {
        let lists =
            [("servers", &self.servers), ("setup", &self.setup), ("clients", &self.clients), ("checks", &self.checks)];
        lists
            .into_iter()
            .flat_map(|(key, list)| list.iter().zip(1..).map(move |(program, number)| (key, number, program)))
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        let image = &self.image;
        require(image.directory.is_none() || image.archive.is_none(), || {
            "image: give `directory` or `archive`, not both".into()
        })?;
        require(!self.servers.is_empty(), || "servers: add one, with `hosts` and a `command`".into())?;
        require(self.clients.len() + self.checks.len() > 0, || {
            "nothing would be checked; add `clients` or `checks`".into()
        })?;
        require((Duration::from_millis(1)..=LONGEST).contains(&self.lasting.0), || {
            "for: write a time from 1ms to 24h".into()
        })?;
        self.files.keys().chain(image.copy.keys()).try_for_each(|path| absolute(path).map(drop))?;
        require(self.storm.is_none() || self.steps.is_none(), || "give `storm` or `steps`, not both".into())?;
        if let Some(Storm { only: Some(only), without }) = &self.storm {
            require(without.is_empty(), || "storm: give `only` or `without`, not both".into())?;
            require(!only.is_empty(), || {
                "storm: `only` names no fault; for a run without faults, leave `storm` out".into()
            })?;
        }
        let mut servers = BTreeSet::new();
        for (key, number, program) in self.programs() {
            self.validate_program(key, program, &mut servers).map_err(|why| format!("{key}, entry {number}: {why}"))?;
        }
        let hosts = self.hosts();
        require(hosts.len() <= MOST_HOSTS, || format!("a scenario has at most {MOST_HOSTS} hosts"))?;
        let mut at = Duration::ZERO;
        for (step, number) in self.steps.iter().flatten().zip(1..) {
            let (_, named) = read_step(step).map_err(|why| {
                // The list that follows is that of other tests.
                let why = plain(if why.starts_with("unknown variant") { "there is no such step" } else { &why });
                format!("steps, entry {number}: {why}; docs/executables.md lists the steps")
            })?;
            if let Some(unknown) = named.iter().find(|name| *name != "test" && !hosts.contains(name)) {
                return Err(format!(
                    "steps, entry {number}: there is no host {unknown:?}; there are: {}",
                    Vec::from_iter(hosts.iter().map(|name| name.as_str())).join(", ")
                ));
            }
            at += step["wait"].as_str().and_then(|time| time.parse::<Span>().ok()).map_or(Duration::ZERO, Span::get);
            require(at <= self.lasting.0, || {
                format!("steps, entry {number}: the waits come to more than `for`; raise that")
            })?;
        }
        Ok(())
    }

    fn validate_program<'s>(
        &self,
        key: &str,
        program: &'s Program,
        servers: &mut BTreeSet<&'s String>,
    ) -> Result<(), String> {
        require(!program.hosts.is_empty(), || "`hosts` is empty; name a host".into())?;
        require(!program.command.is_empty() || self.image.archive.is_some(), || {
            "it needs a `command`, a list of words".into()
        })?;
        require(program.cpus.is_none_or(|cpus| (1..=64).contains(&cpus)), || "`cpus` is 1 to 64".into())?;
        require(!program.may_crash || key == "servers", || "only servers have `may_crash`".into())?;
        require(program.within.is_none() || key != "servers", || {
            "a server does not end, so it has no `within`".into()
        })?;
        require(program.within.is_none_or(|time| time.0 <= LONGEST), || "`within` is at most 24h".into())?;
        program.files.keys().chain(&program.directory).try_for_each(|path| absolute(path).map(drop))?;
        for host in &program.hosts {
            let plain = host.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
            let named = plain
                && host.len() < 64
                && host.starts_with(|c: char| c.is_ascii_lowercase())
                && !["test", "localhost"].contains(&&**host);
            require(named, || {
                format!(
                    "{host:?} is no host name; begin with a letter, use a-z, 0-9 and `-`, and not `test` or `localhost`"
                )
            })?;
            require(key != "servers" || servers.insert(host), || {
                format!("the host `{host}` has a server already; start several from a script")
            })?;
            require(key != "clients" || !servers.contains(host), || {
                format!("a fault of `{host}` would kill this client; give it a host of its own")
            })?;
        }
        Ok(())
    }

    pub(crate) fn hosts(&self) -> BTreeSet<&String> {
        self.programs().flat_map(|(.., program)| &program.hosts).collect()
    }

    pub(crate) fn build_image(&self) -> Result<Image, String> {
        let Sources { directory, archive, paths, packages, copy } = &self.image;
        let base = directory.as_ref().map(Image::from_directory).or_else(|| archive.as_ref().map(Image::from_archive));
        let failed = |error: std::io::Error| format!("image: {error}");
        let mut image = base.transpose().map_err(failed)?.unwrap_or_default();
        let mut missing = Vec::new();
        for (package, paths) in packages {
            match image.clone().with_paths(paths) {
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    missing.push((package.as_str(), error.to_string()))
                }
                other => image = other.map_err(failed)?,
            }
        }
        if let [(_, first), ..] = &missing[..] {
            let packages = Vec::from_iter(missing.iter().map(|(package, _)| *package)).join(" ");
            return Err(format!("image: {first}; on Debian, `apt-get install {packages}`"));
        }
        image = image.with_paths(paths).map_err(failed)?;
        image = copy.iter().try_fold(image, |image, (at, source)| image.with_copy(at, source)).map_err(failed)?;
        Ok(self.files.iter().fold(image, |image, (path, text)| image.with_file(path, text.text())))
    }

    /// The plan of a run of this scenario.
    pub(crate) fn plan(&self, seed: u64, answer: &Answer) -> Self {
        let (machine, cuts) = (answer.machine.clone(), answer.cuts.clone());
        Self {
            seed: Some(seed),
            storm: None,
            must_reach: Vec::new(),
            machine,
            cuts,
            steps: Some(answer.steps()),
            ..self.clone()
        }
    }

    pub(crate) fn with_steps(&self, steps: Vec<Value>) -> Self {
        Self { storm: None, steps: Some(steps), ..self.clone() }
    }

    /// YAML, with one line for each step.
    pub(crate) fn text(&self) -> std::io::Result<String> {
        let head = serde_saphyr::to_string(&Self { steps: None, ..self.clone() }).map_err(std::io::Error::other)?;
        let steps: String =
            self.steps.iter().flatten().flat_map(read_step).map(|(line, _)| format!("\n  - {line}")).collect();
        Ok(format!("{head}steps:{}\n", if steps.is_empty() { " []" } else { &steps }))
    }
}
