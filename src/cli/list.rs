//! `stormglass list`: the scenarios that are there.
//!
//! A terminal gets them in groups, with the guides first. A pipe gets all of them in the order of their paths, for scripts.
//! The user's own scenarios come before the built-in ones in both.

use std::path::Path;

use stormglass_cache_sim::report::wrap::wrap;
use stormglass_cache_sim::scenario::load;
use stormglass_cache_sim::search::source;

use super::scenario::{FOLDER, known, stem};
use super::{BAD_INPUT, os};
use crate::base::visible;

const EXAMPLES: &str = "\
Examples:
  stormglass list
  stormglass list jindo
  stormglass list planted
  stormglass list my/scenarios";

/// The scenarios with which the README opens.
const FIRST: [&str; 3] =
    ["goosefs-leader-crash", "jindo-writes-follow-the-master", "jindo-writes-and-a-volume-restore"];
/// The scenarios that replay the upstream guides.
const GUIDES: [&str; 4] =
    ["goosefs-document", "alluxio-copies-cold-and-warm", "jindo-master-moves-with-its-disk", "tachyon-master-fails"];
/// The folders that a terminal shows only on request. They mostly hold tests of this program.
const ON_REQUEST: [&str; 4] = ["hazards", "planted", "regress", "transcripts"];

/// List your own and the built-in scenarios, or search them.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// A folder to list, or a word to search for in the names and descriptions of the scenarios.
    #[arg(value_name = "WORD|FOLDER", default_value = FOLDER)]
    wanted: String,
    /// On a terminal, also list the planted (deliberate) bugs and the regression tests; a pipe always gets them.
    #[arg(long)]
    all: bool,
}

/// The groups on a terminal, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    Own,
    /// With the position in [`GUIDES`].
    Guide(usize),
    /// With the position in [`FIRST`].
    First(usize),
    Other,
    OnRequest,
}

impl Group {
    fn of(path: &str) -> Self {
        if source::builtin(path).is_none() {
            return Self::Own;
        }

        let Some(inner) = path.strip_prefix(FOLDER).and_then(|path| path.strip_prefix('/')) else { return Self::Other };
        let position = |names: &[&str]| names.iter().position(|name| inner.strip_suffix(".yaml") == Some(name));

        if let Some(position) = position(&GUIDES) {
            Self::Guide(position)
        } else if let Some(position) = position(&FIRST) {
            Self::First(position)
        } else if inner.split_once('/').is_some_and(|(folder, _)| ON_REQUEST.contains(&folder)) {
            Self::OnRequest
        } else {
            Self::Other
        }
    }

    const fn title(self) -> &'static str {
        match self {
            Self::Own => "Your scenarios",
            Self::Guide(_) => "The upstream guides",
            Self::First(_) => "A leader crash, a taint and a restore",
            Self::Other => "More scenarios",
            Self::OnRequest => "Planted bugs and regression tests",
        }
    }
}

struct Entry {
    path: String,
    group: Group,
    /// The description, or why the file cannot be read.
    about: Result<String, String>,
}

impl Entry {
    fn read(path: String) -> Self {
        let about = if stormglass_programs::Scenario::is_at(Path::new(&path)) {
            stormglass_programs::Scenario::about_at(Path::new(&path)).map_err(|why| one_line(&why))
        } else {
            let scenario = load(&path, &os::read);
            let scenario =
                scenario.map_err(|error| error.0.first().map(|first| first.message.clone()).unwrap_or_default());
            scenario.map(|scenario| scenario.spec.about)
        };

        Self { group: Group::of(&path), path, about: about.map(|about| one_line(&about)) }
    }

    fn mentions(&self, word: &str) -> bool {
        let name = self.path.strip_prefix(FOLDER).unwrap_or(&self.path).trim_end_matches(".yaml");
        let text = format!("{name} {}", self.about.as_deref().unwrap_or_default());
        text.to_lowercase().contains(&word.to_lowercase())
    }

    fn print(&self) {
        let paint = os::out_paint();
        let about = match &self.about {
            Ok(about) if os::out_is_terminal() => wrap(about, os::out_columns().saturating_sub(4)).join("\n    "),
            Ok(about) => about.clone(),
            Err(why) => paint.bad(&format!("cannot be read: {why}")),
        };
        os::painted(&format!("{}\n    {about}\n", paint.strong(&self.path)));
    }
}

/// Prints the scenarios; exit code 2 if one cannot be read, or if the word is in none.
pub fn run(args: &Args) -> u8 {
    let Some((mut entries, word)) = os::or_error(find(&args.wanted)) else { return BAD_INPUT };

    let is_grouped = os::out_is_terminal() && (word.is_some() || args.wanted == FOLDER);
    if is_grouped {
        entries = print_groups(entries, word, args.all);
    } else {
        entries.sort_by_key(|entry| entry.group != Group::Own);
        entries.iter().for_each(Entry::print);
    }

    if entries.iter().all(|entry| entry.about.is_ok()) { 0 } else { BAD_INPUT }
}

/// The scenarios of a folder. If there is no such folder, those that have the word, and the word.
fn find(wanted: &str) -> Result<(Vec<Entry>, Option<&str>), String> {
    let cannot_list = |folder: &str, error| format!("cannot list {folder}: {error}");

    match known(wanted) {
        Ok(paths) => return Ok((paths.into_iter().map(Entry::read).collect(), None)),
        Err(error) if wanted.contains('/') => return Err(cannot_list(wanted, error)),
        Err(_) => {}
    }

    let paths = known(FOLDER).map_err(|error| cannot_list(FOLDER, error))?;
    let found = Vec::from_iter(paths.into_iter().map(Entry::read).filter(|entry| entry.mentions(wanted)));
    if found.is_empty() {
        return Err(format!(
            "`{wanted}` is no folder, and no scenario mentions it; `stormglass list` lists the scenarios"
        ));
    }
    Ok((found, Some(wanted)))
}

/// Returns the entries that were shown.
fn print_groups(mut entries: Vec<Entry>, word: Option<&str>, all: bool) -> Vec<Entry> {
    entries.sort_by_key(|entry| entry.group);

    let names_a_folder = word.is_some_and(|word| ON_REQUEST.iter().any(|folder| word.starts_with(folder)));
    let is_requested = all || names_a_folder || entries.iter().all(|entry| entry.group == Group::OnRequest);
    let found = entries.len();
    entries.retain(|entry| is_requested || entry.group != Group::OnRequest);

    let paint = os::out_paint();
    for group in entries.chunk_by(|a, b| a.group.title() == b.group.title()) {
        os::painted(&format!("{}\n", paint.good(group[0].group.title())));

        // With their descriptions, all these would push the guides off the screen.
        if group[0].group == Group::Other && word.is_none() && !all {
            print_overview(group);
        } else {
            group.iter().for_each(Entry::print);
        }
        os::out("\n");
    }

    if word.is_none() {
        os::out("`stormglass list WORD` describes the scenarios that mention a word, such as `taint`.\n");
    }
    if found > entries.len() {
        os::out(&format!("--all adds the planted bugs and regression tests: {} more.\n", found - entries.len()));
    }
    entries
}

/// Only names the scenarios, unless one cannot be read.
fn print_overview(entries: &[Entry]) {
    let mut names = Vec::new();
    for entry in entries {
        if entry.about.is_ok() {
            names.push(stem(&entry.path));
        } else {
            entry.print();
        }
    }

    os::out(&(wrap(&names.join(", "), os::out_columns()).join("\n") + "\n"));
}

fn one_line(text: &str) -> String {
    visible(&text.split_whitespace().collect::<Vec<_>>().join(" ")).into_owned()
}
