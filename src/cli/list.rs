//! `stormglass list`: the scenarios that are there.

use super::scenario::{FOLDER, known};
use super::{BAD_INPUT, os};
use crate::base::visible;
use crate::cache::scenario::{Scenario, load};

const EXAMPLES: &str = "\
Examples:
  stormglass list
  stormglass list my/scenarios";

const MINOR: [&str; 4] = ["hazards", "planted", "regress", "transcripts"];

/// List scenarios and their descriptions.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Folder to list.
    #[arg(default_value = FOLDER)]
    folder: String,
}

/// Prints one line per scenario; exit code 2 if one cannot be read.
pub fn run(args: &Args) -> u8 {
    let files = match known(&args.folder) {
        Ok(files) => files,
        Err(error) => {
            os::err(&format!("error: cannot list {}: {error}\n", args.folder));
            return BAD_INPUT;
        }
    };
    // A terminal gets the scenarios to start from; the others are mostly regression tests.
    let is_minor = |path: &String| MINOR.iter().any(|folder| path.starts_with(&format!("{FOLDER}/{folder}/")));
    let (minor, files): (Vec<_>, Vec<_>) =
        files.into_iter().partition(|path| args.folder == FOLDER && os::out_is_terminal() && is_minor(path));
    let paint = os::out_paint();
    let mut broken = 0;
    for path in &files {
        match load(path, &os::read) {
            Ok(scenario) => os::painted(&format!("{}\n    {}\n", paint.strong(&visible(path)), about(&scenario))),
            Err(error) => {
                broken += 1;
                let first = error.0.first().map_or("", |mistake| mistake.message.as_str());
                let why = paint.bad(&format!("cannot be read: {}", visible(first)));
                os::painted(&format!("{}\n    {why}\n", paint.strong(&visible(path))));
            }
        }
    }
    if !minor.is_empty() {
        let folders = MINOR.join(", ");
        os::painted(&format!("\n{} more are in {folders}; see `stormglass list {FOLDER}/regress`\n", minor.len()));
    }
    if broken == 0 { 0 } else { BAD_INPUT }
}

/// What it is about, in one line.
fn about(scenario: &Scenario) -> String {
    visible(&scenario.spec.about.split_whitespace().collect::<Vec<_>>().join(" ")).into_owned()
}
