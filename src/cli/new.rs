//! `stormglass new`: a scenario to start from.

use std::path::{Path, PathBuf};
use std::time::Duration;

use stormglass_cache_sim::assess::{Choices, Manifests, Setup};
use stormglass_cache_sim::scenario::documents::objects_in;
use stormglass_cache_sim::scenario::kubernetes::FluidVersion;
use stormglass_cache_sim::scenario::{LoadError, Span};
use stormglass_cache_sim::search::moved::{from_here, saved_as};
use stormglass_cache_sim::search::source;
use stormglass_cache_sim::storm;
use stormglass_programs::starter::{self, Findings, Trial};

use super::scenario::{self, FOLDER};
use super::{BAD_INPUT, UNWRITTEN, assess, os};
use crate::base::{visible, visible_line};
use crate::harness::search::failures::dashed;
use crate::harness::search::files;

const EXAMPLES: &str = "\
Without --from or --executables, it writes a scenario of the built-in cache, with its manifests.
If Docker or Podman has the images of your deployment, one boot without faults checks the scenario.

Examples:
  stormglass new --from compose.yaml
  stormglass new shop --from compose.yaml --tests 'pytest tests/api'
  stormglass new my-chart --from rendered.yaml
  stormglass new my-database --executables
  stormglass new my-cache-loses-a-worker
  stormglass run my-cache-loses-a-worker --seeds 0..100
  stormglass new my-cache --from dataset.yaml --from runtime.yaml";

/// The scenario that is copied: it is there to be read.
const MODEL: &str = "a-first-scenario";
/// Added to that scenario, which keeps the default of older files.
const FILESYSTEM: &str =
    "\n# A power loss undoes what it can on ext4. With `posix`, it undoes all that POSIX allows.\nfilesystem: ext4\n";

/// Begins a scenario for Fluid's manifests.
const FLUID_HEAD: &str = "\
# The nodes and the files of the under-stores are made up; nothing outside of the simulation is contacted.
# Edit `steps` to try other failures. `stormglass schema` lists all keys.
";

/// Create a starter scenario for your compose file, manifests or programs, or for the built-in cache.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Name of the scenario in `scenarios/NAME.yaml`, of letters, digits and `-` [default: the name of the --from file].
    #[arg(required_unless_present = "from")]
    name: Option<String>,
    /// Write a scenario for this compose file, these Kubernetes manifests, or Fluid's Dataset and runtime, which run on
    /// the built-in cache; repeat the flag for several files.
    #[arg(long, value_name = "PATH", conflicts_with = "executables")]
    from: Vec<PathBuf>,
    /// With --from: the command of your API or end-to-end tests, which become the workload.
    #[arg(long, value_name = "COMMAND", requires = "from")]
    tests: Option<String>,
    /// Write a scenario for your own Linux programs (executables), with a small server and client in Python to replace.
    #[arg(long)]
    executables: bool,
}

/// Writes it; nothing that is there is touched.
pub fn run(args: &Args) -> u8 {
    let stem = args.from.first().and_then(|path| path.file_stem()).map(|stem| dashed(&stem.to_string_lossy()));
    let name = &args.name.clone().or(stem).unwrap_or_else(|| "deployment".into());
    if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') || name.starts_with('-') {
        os::err(&format!("error: `{name}` is not a valid scenario name: use letters, digits and `-`\n"));
        return BAD_INPUT;
    }

    let starter = if args.from.iter().any(|path| has_fluid_objects(path)) {
        if args.tests.is_some() {
            os::err(
                "error: Fluid's objects give a scenario of the built-in cache, which runs no --tests; leave that flag out\n",
            );
            return BAD_INPUT;
        }

        let named = Vec::from_iter(args.from.iter().map(|path| path.display().to_string()));
        let Some(paths) = os::or_error(assess::files(&named)) else { return BAD_INPUT };
        match of_fluid(name, &paths) {
            Ok(starter) => Ok(starter),
            Err(mistakes) => {
                scenario::print(&mistakes);
                return BAD_INPUT;
            }
        }
    } else if !args.from.is_empty() {
        return write_for_deployment(name, args).err().unwrap_or(0);
    } else if args.executables {
        Ok(of_executables(name))
    } else {
        of_the_cache(name)
    };
    let Some(starter) = os::or_error(starter) else { return BAD_INPUT };
    if let Err(code) = create(&starter) {
        return code;
    }
    say_how_to_run(name);
    0
}

/// Writes new files, and prints their paths. The error is the exit code.
fn create(starter: &[(String, String)]) -> Result<(), u8> {
    if let Some((path, _)) = starter.iter().find(|(path, _)| os::exists(path)) {
        os::err(&format!("error: {path} already exists: choose another name\n"));
        return Err(BAD_INPUT);
    }

    for (path, text) in starter {
        write(path, text)?;
        os::out(&format!("{path}\n"));
    }
    Ok(())
}

fn write(path: &str, text: &str) -> Result<(), u8> {
    files::write(Path::new(path), text).map_err(|error| {
        os::lost(path, &error);
        UNWRITTEN
    })
}

fn say_how_to_run(name: &str) {
    os::out(&format!("\nRun it with\n    {} run {name}\n", os::program()));
}

/// The paths and the texts of a scenario of the cache, and of its manifests.
fn of_the_cache(name: &str) -> Result<Vec<(String, String)>, String> {
    let mut starter = Vec::new();

    for file in
        [format!("{MODEL}.yaml"), format!("manifests/{MODEL}/dataset.yaml"), format!("manifests/{MODEL}/runtime.yaml")]
    {
        let path = format!("{FOLDER}/{file}");
        let text = source::builtin(&path).ok_or_else(|| format!("this program was built without {path}"))?;
        let mut text = String::from_utf8_lossy(text).replace(MODEL, name);
        if !file.starts_with("manifests/") {
            text += FILESYSTEM;
        }
        starter.push((path.replace(MODEL, name), text));
    }
    Ok(starter)
}

/// The same for a scenario of executables.
fn of_executables(name: &str) -> Vec<(String, String)> {
    // In quotes, since YAML reads some names as numbers.
    let text = include_str!("starter.yaml.in").replacen("name: NAME", &format!("name: {name:?}"), 1);
    with_schema(name, text)
}

/// Whether a file, or any in a folder, has a Dataset or another of Fluid's objects. A pipe is not read.
fn has_fluid_objects(path: &Path) -> bool {
    let path = path.display().to_string();
    let files = os::yaml_files(&path).unwrap_or_else(|_| vec![path]);

    let contents = files.iter().filter(|file| assess::is_file(file)).filter_map(|file| os::read(file).ok());
    let mut objects = contents.flat_map(|bytes| objects_in(&String::from_utf8_lossy(&bytes)));
    objects.any(|object| object["apiVersion"].as_str().is_some_and(|version| version.starts_with("data.fluid.io/")))
}

/// A scenario of the cache for a Dataset and its runtime, with the nodes and the under-stores that `assess` would assume.
fn of_fluid(name: &str, paths: &[String]) -> Result<Vec<(String, String)>, LoadError> {
    const ZONES: usize = 3;

    let manifests = Manifests::read_tidily(paths, &os::read, &assess::is_file)?;
    let choices = Choices {
        nodes: manifests.usual_nodes(ZONES),
        zones: ZONES,
        clients: 1,
        writes: false,
        fluid: FluidVersion::V10,
        fuse_recovery: false,
        store_latency: Span(Duration::from_millis(10)),
        lasting: Span::secs(60),
    };
    let setup = Setup::new(&manifests, &choices, from_here)?;

    for note in &manifests.notes {
        os::err(&format!("warning: {note}\n"));
    }
    for (path, _) in &manifests.experiments {
        os::err(&format!("warning: {path} is left out; list it in `kubernetes.files`, and create it in a step\n"));
    }

    let path = format!("{FOLDER}/{name}.yaml");
    let text = storm::text(&saved_as(&setup.starter(), "here.yaml", Path::new(&path)));
    Ok(vec![(path, format!("{FLUID_HEAD}{text}"))])
}

/// Writes the guesses first, so that they stay if the user ends the trial. The error is the exit code.
fn write_for_deployment(name: &str, args: &Args) -> Result<(), u8> {
    let needs = "a scenario of this deployment runs executables, and so";
    os::or_error(crate::rt::platform::require_linux_on_x86_64(needs)).ok_or(BAD_INPUT)?;

    let starter_with = |findings: &Findings| {
        os::or_error(starter::starter(name, &args.from, args.tests.as_deref(), findings)).ok_or(BAD_INPUT)
    };
    let guessed = starter_with(&Findings::default())?;
    for warning in &guessed.warnings {
        os::err(&format!("warning: {warning}\n"));
    }
    print_lines(&guessed.coverage);
    create(&with_schema(name, guessed.text))?;

    let path = format!("{FOLDER}/{name}.yaml");
    let findings = Trial::of(Path::new(&path)).and_then(|trial| {
        os::err("checking the scenario with one boot without faults\n");
        trial.run()
    });
    let findings = match findings {
        Ok(findings) => findings,
        Err(why) => {
            print_lines(&[format!("not checked by a run: {}", why.lines().next().unwrap_or_default())]);
            say_how_to_run(name);
            return Ok(());
        }
    };

    let mut corrected = starter_with(&findings)?;
    write(&path, &corrected.text)?;
    for warning in findings.warnings.difference(&guessed.warnings) {
        print_lines(&[format!("warning: {warning}")]);
    }
    if corrected.coverage != guessed.coverage {
        os::err(&format!("the boot has corrected {path}\n"));
    }
    corrected.coverage.retain(|line| !guessed.coverage.contains(line));
    print_lines(&corrected.coverage);

    if let Some(failure) = findings.failure {
        os::err(&format!("error: {path} fails in its boot, so correct that file: {}\n", visible(&failure)));
        return Err(BAD_INPUT);
    }
    os::err("checked: the scenario gets through its setup without faults\n");
    say_how_to_run(name);
    Ok(())
}

fn print_lines(lines: &[String]) {
    for line in lines {
        os::err(&format!("{}\n", visible_line(line)));
    }
}

/// A scenario of executables, and its schema unless that is there.
fn with_schema(name: &str, text: String) -> Vec<(String, String)> {
    let mut starter = vec![(format!("{FOLDER}/{name}.yaml"), text)];

    let schema = format!("{FOLDER}/executables.schema.json");
    if !os::exists(&schema) {
        starter.push((schema, stormglass_programs::schema()));
    }
    starter
}
