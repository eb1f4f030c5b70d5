//! The failure store: one folder for each failure signature, with the smallest plan and a list of the runs that failed so.
//!
//! Two bugs can share a signature, so up to four other plans are kept in `NAME/more/N/NAME/`, each a failure folder itself.
//! A folder that has a signature's name and no plan belongs to somebody else, and is left alone.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::files;
use crate::base::Seed;
use crate::erased;

/// The HTML report in a failure folder.
pub const REPORT: &str = "index.html";
const SEEN: &str = "seen.jsonl";
const KEPT: &str = "kept.json";
const MORE: &str = "more";
/// Plans that a signature keeps besides its shortest.
const SLOTS: usize = 4;

/// A folder of failure folders.
pub struct Store {
    folder: PathBuf,
    /// Steps of the plan that is kept, by signature.
    steps: BTreeMap<String, usize>,
    replaces: bool,
}

/// A run that failed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Seen {
    /// The scenario or the test.
    pub scenario: String,
    /// Its seed.
    pub seed: Seed,
    /// The variation of the seed's storm, as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variation: Option<String>,
}

/// Describes the plan of a failure folder.
#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
struct Kept {
    variant: String,
    steps: usize,
    run: Option<Seen>,
}

impl Kept {
    fn read(folder: &Path) -> Option<Self> {
        serde_json::from_str(&files::read(&folder.join(KEPT))?).ok()
    }

    /// Of a signature's shortest plan. A folder of an older release has no description; its first run gives the variant.
    fn of_shortest(folder: &Path, steps: usize) -> Self {
        let variant = || seen(folder).pop_first().map(|run| run.scenario).unwrap_or_default();
        Self { steps, ..Self::read(folder).unwrap_or_else(|| Self { variant: variant(), ..Self::default() }) }
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        files::write(&folder.join(KEPT), &serde_json::to_string(self)?)
    }
}

impl Store {
    /// The folder need not exist yet.
    pub fn new(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), steps: BTreeMap::new(), replaces: false }
    }

    /// Replaces plans from earlier runs even if they are smaller: the code may have changed since.
    #[must_use]
    pub fn replacing(self) -> Self {
        Self { replaces: true, ..self }
    }

    /// As [`Self::keep_as`], with the run's scenario as the variant.
    ///
    /// # Errors
    /// As std's; `AlreadyExists` if something else has that name.
    pub fn keep(
        &mut self,
        signature: &str,
        run: Seen,
        steps: usize,
        write: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<()> {
        let variant = run.scenario.clone();
        self.keep_as(signature, &variant, run, steps, write)
    }

    /// Lists a run under its signature. If its plan is kept, `write` fills the folder that it is given.
    ///
    /// The shortest plan is in the signature's folder, and up to four others are below it. `variant` is any text that may tell
    /// two causes apart. The shortest plan of each variant has priority; otherwise shorter plans have. What precedes a `;`
    /// in a variant counts more than the rest.
    ///
    /// # Errors
    /// As [`Self::keep`].
    pub fn keep_as(
        &mut self,
        signature: &str,
        variant: &str,
        run: Seen,
        steps: usize,
        write: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<()> {
        let folder = self.folder.join(signature);
        let known = match self.steps.get(signature) {
            Some(known) => Some(*known),
            None if folder.exists() => {
                let kept = kept_steps(&folder)?;
                (!self.replaces).then_some(kept)
            }
            None => None,
        };
        add(&folder, known, &Kept { variant: variant.into(), steps, run: Some(run.clone()) }, write)?;
        self.steps.insert(signature.to_owned(), known.map_or(steps, |known| known.min(steps)));
        self.list(signature, &run)
    }

    /// Lists a run under a signature that has a plan already.
    pub(crate) fn list(&self, signature: &str, run: &Seen) -> io::Result<()> {
        let folder = self.folder.join(signature);
        if seen(&folder).contains(run) {
            return Ok(());
        }

        files::end_line(&folder.join(SEEN))?;
        files::append(&folder.join(SEEN), &serde_json::to_string(run)?)
    }

    /// Whether a plan with so many steps would be the shortest of its signature.
    pub(crate) fn is_shortest(&self, signature: &str, steps: usize) -> bool {
        self.steps.get(signature).is_none_or(|known| steps < *known)
    }

    /// The folder of the failure with the shortest plan.
    pub fn shortest(&self) -> Option<PathBuf> {
        self.steps.iter().min_by_key(|(_, steps)| **steps).map(|(signature, _)| self.folder.join(signature))
    }
}

/// The plan file of a failure folder.
pub fn plan(folder: &Path) -> PathBuf {
    let named_as =
        |path: &Path| folder.join(format!("{}.yaml", path.file_name().unwrap_or_default().to_string_lossy()));

    // The plan has the folder's name, which `.`, `..` and a symbolic link do not tell.
    if folder.file_name().is_none() || folder.is_symlink() {
        let real = fs::canonicalize(folder).map(|real| named_as(&real));
        if let Some(plan) = real.ok().filter(|plan| plan.exists()) {
            return plan;
        }
    }
    named_as(folder)
}

/// Where the shrunk form of a plan file goes.
pub fn shrunk(plan: &Path) -> PathBuf {
    plan.with_file_name(format!("{}-small.yaml", plan.file_stem().unwrap_or_default().to_string_lossy()))
}

/// Copies the failures of one store into another, and selects among their plans as [`Store::keep_as`] does.
///
/// # Errors
/// As [`Store::keep`].
pub fn join(from: &Path, into: &Path) -> io::Result<()> {
    all_in(from)?.iter().try_for_each(|failure| join_one(failure, into))
}

/// As [`join`], for one failure folder.
pub(crate) fn join_one(from: &Path, into: &Path) -> io::Result<()> {
    let theirs = kept_steps(from)?;
    let to = into.join(from.file_name().unwrap_or_default());
    let mut ours = if to.exists() { Some(kept_steps(&to)?) } else { None };
    let runs: BTreeSet<Seen> = seen(from).union(&seen(&to)).cloned().collect();

    let others = slots(from).filter_map(|slot| Some((Kept::read(&slot)?, slot)));
    for (kept, source) in [(Kept::of_shortest(from, theirs), from.to_owned())].into_iter().chain(others) {
        add(&to, ours, &kept, |folder| copy_plan(&source, folder))?;
        ours = Some(ours.map_or(kept.steps, |ours| ours.min(kept.steps)));
    }
    write_seen(&to, &runs)
}

/// The failure folders of a store.
pub(crate) fn all_in(store: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(files::folders(store)?.into_iter().filter(|folder| kept_steps(folder).is_ok()).collect())
}

/// All plans of a failure folder, each after its shrunk form.
pub(crate) fn plans_in(folder: &Path) -> Vec<PathBuf> {
    let plans = [folder.to_owned()].into_iter().chain(slots(folder)).map(|folder| plan(&folder));
    plans.flat_map(|plan| [shrunk(&plan), plan]).filter(|plan| plan.exists()).collect()
}

/// The folders for a signature's other plans.
fn slots(folder: &Path) -> impl Iterator<Item = PathBuf> {
    (1..=SLOTS).map(|slot| folder.join(MORE).join(slot.to_string()).join(folder.file_name().unwrap_or_default()))
}

/// Offers a plan to a signature's folder, whose shortest plan has `known` steps. With `None` it replaces all plans there.
fn add(folder: &Path, known: Option<usize>, new: &Kept, write: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    match known.map(|steps| Kept::of_shortest(folder, steps)) {
        Some(old) if old.steps <= new.steps => return add_other(folder, &old, new, write),
        Some(old) => add_other(folder, new, &old, |slot| copy_plan(folder, slot))?,
        None => slots(folder).for_each(|slot| clear(&slot)),
    }
    // These were made of the plan that goes.
    [folder.join(REPORT), shrunk(&plan(folder))].iter().for_each(|path| files::remove(path));
    write(folder)?;
    new.write(folder)
}

/// Puts a plan in a slot, unless it is kept already or all slots have better ones. A failed write leaves the slot as it was.
fn add_other(
    folder: &Path,
    shortest: &Kept,
    new: &Kept,
    write: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let slots: Vec<PathBuf> = slots(folder).collect();
    let kept: Vec<Option<Kept>> = slots.iter().map(|slot| Kept::read(slot)).collect();
    if new.run.is_some() && kept.iter().flatten().chain([shortest]).any(|old| old == new) {
        return Ok(());
    }
    let free = kept.iter().position(Option::is_none);
    let chosen = free.or_else(|| least_useful(shortest, &Vec::from_iter(kept.iter().flatten().chain([new]))));
    let Some(slot) = chosen.and_then(|index| slots.get(index)) else { return Ok(()) };
    // Reports contain the plan's path, so it is written in place.
    let previous = slot.with_file_name(".previous");
    clear(&previous);
    if slot.exists() {
        fs::rename(slot, &previous)?;
    }
    let written = write(slot).and_then(|()| write_seen(slot, &new.run)).and_then(|()| new.write(slot));
    let text = files::read(&plan(slot));
    // A displaced plan is still in `folder` too, but is longer than `shortest`.
    let rivals = slots.iter().map(PathBuf::as_path).chain((new.steps == shortest.steps).then_some(folder));
    if written.is_err() || rivals.filter(|other| other != slot).any(|other| files::read(&plan(other)) == text) {
        let _ = fs::remove_dir_all(slot);
        if previous.exists() {
            fs::rename(&previous, slot)?;
        }
    }
    clear(&previous);
    written
}

/// The index of the plan to drop: the longest of those that are most like a better plan. The last loses a tie.
fn least_useful(shortest: &Kept, plans: &[&Kept]) -> Option<usize> {
    (0..plans.len()).max_by_key(|&index| {
        let Kept { variant, steps, .. } = plans[index];
        let better = plans.iter().enumerate().filter(|(at, other)| (other.steps, *at) < (*steps, index));
        let likeness =
            |other: &Kept| (other.variant == *variant, other.variant.split(';').next() == variant.split(';').next());
        (better.map(|(_, other)| *other).chain([shortest]).map(likeness).max(), *steps)
    })
}

/// Removes a folder in `more/N/`, and those two directories if that leaves them empty.
fn clear(slot: &Path) {
    let _ = fs::remove_dir_all(slot);
    slot.ancestors().skip(1).take(2).for_each(|above| drop(fs::remove_dir(above)));
}

/// Copies a failure folder without its other plans and its list of runs.
fn copy_plan(from: &Path, to: &Path) -> io::Result<()> {
    if files::is_private(from) {
        files::make_private_dir(to)?;
    }

    // A plan's manifests may be in a directory named `more` too, so only the slots are left out.
    let skipped: Vec<PathBuf> = slots(from).filter_map(|slot| Some(slot.parent()?.to_owned())).collect();
    let mut directories = vec![(from.to_owned(), to.to_owned())];
    while let Some((source, target)) = directories.pop() {
        for entry in fs::read_dir(source)? {
            let entry = entry?;
            let (path, copy) = (entry.path(), target.join(entry.file_name()));
            if path.is_dir() {
                directories.extend((!skipped.contains(&path)).then_some((path, copy)));
            } else if entry.file_name() != SEEN {
                files::make_dir(&target)?;
                fs::copy(path, copy)?;
            }
        }
    }
    Ok(())
}

fn write_seen<'a>(folder: &Path, runs: impl IntoIterator<Item = &'a Seen>) -> io::Result<()> {
    let lines = runs.into_iter().map(|run| serde_json::to_string(run).map(|line| line + "\n"));
    files::write(&folder.join(SEEN), &lines.collect::<Result<String, _>>()?)
}

fn kept_steps(folder: &Path) -> io::Result<usize> {
    let plan = files::read(&plan(folder)).and_then(|text| erased::from_yaml::<Value>(&text, Default::default()).ok());
    let foreign = "it exists and is not a failure folder; move it away, or name another folder";
    let steps = plan.and_then(|plan| Some(plan.get("steps")?.as_array()?.len()));
    steps.ok_or_else(|| io::Error::new(io::ErrorKind::AlreadyExists, foreign))
}

fn seen(folder: &Path) -> BTreeSet<Seen> {
    let text = files::read(&folder.join(SEEN)).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

/// The words of a message that are no names, numbers or paths, for a signature. `class` may replace a word by its class.
pub fn signature(message: &str, class: impl Fn(&str) -> Option<String>) -> String {
    const WORDS: usize = 6;
    let word = |word: &str| {
        let plain = word.chars().all(|c| c.is_ascii_alphabetic() || matches!(c, '`' | ':' | ',' | '.' | '(' | ')'));
        class(word).or_else(|| plain.then(|| dashed(word))).filter(|word| !word.is_empty())
    };
    let first = message.lines().next().unwrap_or_default();
    first.split_whitespace().filter_map(word).take(WORDS).collect::<Vec<_>>().join("-")
}

/// Lower-case letters, digits and dashes only.
pub fn dashed(text: &str) -> String {
    let plain: String =
        text.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' }).collect();
    plain.trim_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(scenario: &str, seed: usize) -> Seen {
        Seen { scenario: scenario.into(), seed: Seed(seed as u64), variation: None }
    }

    /// Keeps plans such as `a7`: variant `a`, with 7 steps.
    fn keep(mut store: Store, plans: &str) {
        for name in plans.split(' ') {
            let (variant, steps) = name.split_at(name.len() - 1);
            let steps = steps.parse().unwrap();
            let write = |folder: &Path| {
                files::write(&folder.join("manifests/name"), name)?;
                files::write(&plan(folder), &format!("name: {name}\nsteps: {:?}", vec![0; steps]))
            };
            store.keep("bug", run(variant, steps), steps, write).unwrap();
        }
    }

    /// The shortest plan, and then the others by name.
    fn kept(store: &Path) -> String {
        let name = |folder: PathBuf| {
            let name = files::read(&folder.join("manifests/name"))?;
            assert!(files::read(&plan(&folder)).unwrap().contains(&name) && folder.join(SEEN).exists());
            Some(name)
        };
        let folder = store.join("bug");
        assert!(slots(&folder).all(|slot| !slot.join(MORE).exists()));
        let mut names: Vec<String> = [folder.clone()].into_iter().chain(slots(&folder)).filter_map(name).collect();
        names[1..].sort();
        names.join(" ")
    }

    #[test]
    fn one_store_and_joined_stores_select_the_same_plans() {
        for (first, second, want) in [
            ("a5", "a5", "a5"),
            ("a5 a7", "a3 a7", "a3 a5 a7"),
            ("a2 a3 a4 a5 a6", "a9 a1", "a1 a2 a3 a4 a5"),
            ("a1 a2 a3 a4 a5", "b9 c8 b7", "a1 a2 a3 b7 c8"),
            ("a2 b3 c4 d5 e6", "f9 a1", "a1 b3 c4 d5 e6"),
            ("a;a1 a;b2 a;c3 a;d4 a;e5", "b;a9", "a;a1 a;b2 a;c3 a;d4 b;a9"),
        ] {
            let root = tempfile::tempdir().unwrap();
            let [whole, left, right] = ["whole", "left", "right"].map(|name| root.path().join(name));
            for (folder, plans) in [(&whole, first), (&whole, second), (&left, first), (&right, second)] {
                keep(Store::new(folder), plans);
            }
            assert_eq!(kept(&whole), want);
            for _ in 0..2 {
                join(&right, &left).unwrap();
                assert_eq!(kept(&left), want);
                assert_eq!(seen(&left.join("bug")), seen(&whole.join("bug")));
            }
        }
    }

    #[test]
    fn a_folder_of_an_older_release_moves_with_its_shrunk_plan() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("bug");
        keep(Store::new(root.path()), "a5");
        files::remove(&folder.join(KEPT));
        files::write(&shrunk(&plan(&folder)), "small").unwrap();
        keep(Store::new(root.path()), "a5 b2 a5");
        assert_eq!(kept(root.path()), "b2 a5");
        assert!(folder.join("more/1/bug/bug-small.yaml").exists() && !shrunk(&plan(&folder)).exists());
    }

    #[test]
    fn a_replacing_store_drops_all_earlier_plans() {
        let root = tempfile::tempdir().unwrap();
        keep(Store::new(root.path()), "a1 a2 a3");
        keep(Store::new(root.path()).replacing(), "a8 a9");
        assert_eq!(kept(root.path()), "a8 a9");
    }

    #[test]
    fn a_failed_write_loses_no_plan_and_a_dropped_plan_is_not_written() {
        let root = tempfile::tempdir().unwrap();
        keep(Store::new(root.path()), "a1 a2 a3 a4 a5");
        let (mut store, full) = (Store::new(root.path()), |_: &Path| Err(io::ErrorKind::StorageFull.into()));
        assert!(store.keep_as("bug", "new", run("a", 9), 9, full).is_err());
        assert!(store.keep_as("bug", "a", run("a", 9), 9, full).is_ok());
        assert_eq!(kept(root.path()), "a1 a2 a3 a4 a5");
    }
}
