//! Finding and loading the scenario that a command names.

use std::path::Path;

use stormglass_cache_sim::scenario::{LoadError, Scenario, load, planted};
use stormglass_cache_sim::search::source;
pub use stormglass_cache_sim::search::source::{FOLDER, is_manifest};

use super::os;
use crate::driver::counted;
use crate::world::engine::EngineKind;

/// Folders in it that are looked through too.
const FOLDERS: [&str; 5] = ["storms", "regress", "hazards", "planted", "transcripts"];

/// Loads a scenario by path, or by name from the folder of scenarios or from those that come with the program. Prints every mistake.
pub fn open(named: &str) -> Option<Scenario> {
    open_on(named, None)
}

/// As [`open`], to run on the real Alluxio in `upstream` if that is given.
pub fn open_on(named: &str, upstream: Option<&str>) -> Option<Scenario> {
    if stormglass_programs::Scenario::is_at(Path::new(&resolve(named))) {
        os::err(&format!(
            "error: {named} is a scenario of executables; only run, check, hunt, shrink, explain and shell take one\n"
        ));
        return None;
    }
    if let Some(what) = stormglass_programs::starter::deployment_at(Path::new(named)) {
        os::err(&format!("error: this is {what}, not a scenario\n --> {named}:1:1\n"));
        os::err(&format!("  = `{} new --from {named}` writes a scenario for it\n", os::program()));
        return None;
    }
    if stormglass_programs::Scenario::lacks_only_duration(Path::new(&resolve(named))) {
        os::err(&format!("error: {named} has `manifests`, but no `for`\n"));
        os::err(
            "  = add `for: 30s` to test your own manifests; the built-in cache needs `about` and `nodes` instead\n",
        );
        return None;
    }
    match load::load_for(&resolve(named), &os::read, upstream).map_err(|error| meant(named, error)) {
        Ok(scenario) => match scenario.bugs() {
            Some(planted) if !planted::POSSIBLE => {
                os::err(&format!(
                    "error: {} plants the bug `{}`, and this build has no planted bugs\n  = build it with the feature `planted`\n",
                    scenario.path, planted
                ));
                None
            }
            _ => super::upstream::takes(&scenario, EngineKind::Glass).then_some(scenario),
        },
        Err(error) => {
            print(&error);
            None
        }
    }
}

/// Prints every mistake.
pub fn print(LoadError(mistakes): &LoadError) {
    let colour = os::err_paint().on();
    for mistake in mistakes {
        os::err_painted(&format!("{}\n\n", mistake.render(colour)));
    }
    os::err(&format!("{}; nothing was run\n", counted(mistakes.len(), "mistake", "mistakes")));
}

/// Loads all that are named; a folder stands for the scenarios in it. Prints every mistake.
pub fn open_all(named: &[String], upstream: Option<&str>) -> Option<Vec<Scenario>> {
    let mut paths = Vec::new();
    for name in named {
        match yaml_files(name) {
            Ok(files) => {
                let before = paths.len();
                paths.extend(files.into_iter().filter(|path| !is_manifest(path)));
                if paths.len() == before {
                    os::err(&format!("error: there is no scenario in {name}\n"));
                    return None;
                }
            }
            // No folder.
            Err(_) => paths.push(name.clone()),
        }
    }
    paths.iter().map(|path| open_on(path, upstream)).collect()
}

/// The scenarios and manifests in a folder; of one that is not there, those that come with the program.
///
/// # Errors
/// As std's.
pub fn yaml_files(folder: &str) -> std::io::Result<Vec<String>> {
    os::yaml_files(folder).or_else(|error| {
        let own = if os::exists(folder) { Vec::new() } else { source::scenarios(folder) };
        if own.is_empty() { Err(error) } else { Ok(own) }
    })
}

/// The scenarios that can be run by the paths of a folder: where somebody has a folder of their own, what comes with the program too.
///
/// # Errors
/// As std's.
pub fn known(folder: &str) -> std::io::Result<Vec<String>> {
    let mut files = yaml_files(folder)?;
    if folder == FOLDER {
        files.extend(source::scenarios(FOLDER));
    }
    files.retain(|path| !is_manifest(path));
    files.sort();
    files.dedup();
    Ok(files)
}

/// The user's own scenarios in the folder of scenarios and in the working directory: those of executables, and those of
/// the cache. Other YAML files are left out.
pub fn own() -> [Vec<String>; 2] {
    let mut paths = os::yaml_files(FOLDER).unwrap_or_default();
    paths.retain(|path| source::builtin(path).is_none() && !is_manifest(path));
    paths.extend(os::yaml_files_here());

    let mut of_executables = Vec::new();
    let mut of_cache = Vec::new();
    for path in paths {
        if stormglass_programs::Scenario::about_at(Path::new(&path)).is_ok() {
            of_executables.push(path);
        } else if load(&path, &os::read).is_ok() {
            of_cache.push(path);
        }
    }
    [of_executables, of_cache]
}

/// `goosefs-leader-crash` is short for `scenarios/goosefs-leader-crash.yaml`.
pub fn resolve(named: &str) -> String {
    if os::exists(named) && !is_other_folder(named) || named.contains('/') || named.ends_with(".yaml") {
        return named.into();
    }
    let inner = FOLDERS.iter().map(|folder| format!("{FOLDER}/{folder}/{named}.yaml"));
    let places: Vec<String> = std::iter::once(format!("{FOLDER}/{named}.yaml")).chain(inner).collect();
    let found = places
        .iter()
        .find(|path| os::exists(path))
        .or_else(|| places.iter().find(|path| source::builtin(path).is_some()));
    found.cloned().unwrap_or_else(|| named.into())
}

/// Whether a name is that of one of the user's scenarios, and also that of a folder of the project, such as `db`.
pub fn is_other_folder(named: &str) -> bool {
    let is_folder = !named.contains('/') && os::yaml_files(named).is_ok();
    is_folder && named != FOLDER && os::exists(&format!("{FOLDER}/{named}.yaml"))
}

/// The name of a scenario, which is that of its file.
pub(super) fn stem(path: &str) -> &str {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.trim_end_matches(".yaml")
}

/// Says what somebody may have meant who named a scenario that is not there.
fn meant(named: &str, mut error: LoadError) -> LoadError {
    let path = resolve(named);
    if os::exists(&path) || source::builtin(&path).is_some() {
        return error;
    }
    let all = known(FOLDER).unwrap_or_default();
    let like = |path: &String| (strsim::jaro_winkler(stem(named), stem(path)) * 1000.0) as u32;
    let best = all.iter().max_by_key(|path| like(path)).filter(|path| like(path) > 850);
    if let [mistake] = &mut error.0[..] {
        let list = "`stormglass list` lists the scenarios, `stormglass new NAME` writes one";
        mistake.help = best.map_or_else(|| list.to_owned(), |best| format!("did you mean `{}`? {list}", stem(best)));
    }
    error
}
