//! Picks the system under test that a command's scenarios are for. No other place asks.

use std::path::Path;

use super::cache::OnCache;
use super::executables::{OnExecutables, require_platform};
use super::{BAD_INPUT, check, explain, hunt, os, run, scenario, shrink, upstream};

/// An exit code, or why the input cannot be used.
pub type Ended = Result<u8, String>;

/// The commands that take scenarios of any system.
pub trait Commands {
    fn run(&self, args: &run::Args) -> Ended;
    fn check(&self, args: &check::Args) -> Ended;
    fn hunt(&self, args: &hunt::Args) -> Ended;
    fn shrink(&self, args: &shrink::Args, files: &shrink::Files) -> Ended;
    fn explain(&self, args: &explain::Args) -> Ended;
}

/// Carries out a command on the system of the files, names and folders that are `named`. Returns its exit code.
pub fn carry_out(named: &[String], upstream: &upstream::Flag, command: impl FnOnce(&dyn Commands) -> Ended) -> u8 {
    let ended = pick(named, upstream).and_then(|system| command(&*system));
    os::or_error(ended).unwrap_or(BAD_INPUT)
}

fn pick(named: &[String], upstream: &upstream::Flag) -> Result<Box<dyn Commands>, String> {
    let upstream = upstream.directory()?;

    let as_meant = |name: &String| if scenario::is_other_folder(name) { scenario::resolve(name) } else { name.clone() };
    let named = &Vec::from_iter(named.iter().map(as_meant));

    let paths = named.iter().flat_map(|name| os::yaml_files(name).unwrap_or_else(|_| vec![scenario::resolve(name)]));
    let (executables, others): (Vec<String>, Vec<String>) =
        paths.partition(|path| stormglass_programs::Scenario::is_at(Path::new(path)));
    let Some(first) = executables.first() else { return Ok(Box::new(OnCache { named: named.to_vec(), upstream })) };

    require_platform(first)?;

    // A folder may have the deployments of its scenarios too.
    let is_deployment =
        |path: &String| !named.contains(path) && stormglass_programs::starter::deployment_at(Path::new(path)).is_some();
    if let Some(other) = others.iter().find(|path| !scenario::is_manifest(path) && !is_deployment(path)) {
        return Err(format!("{first} is a scenario of executables, and {other} is not; use a command for each"));
    }
    if upstream.is_some() {
        return Err(format!(
            "{first} is a scenario of executables, which names its own programs; leave out --upstream"
        ));
    }
    Ok(Box::new(OnExecutables::new(executables)?))
}
