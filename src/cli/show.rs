//! `stormglass show`: a scenario as it is written.

use super::{BAD_INPUT, os, scenario};

const EXAMPLES: &str = "\
Examples:
  stormglass show goosefs-leader-crash";

/// Print a scenario file or a built-in scenario.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario file or name.
    scenario: String,
}

/// Prints it.
pub fn run(args: &Args) -> u8 {
    let Some(scenario) = scenario::open(&args.scenario) else { return BAD_INPUT };
    match os::read(&scenario.path) {
        Ok(text) => {
            os::out(&String::from_utf8_lossy(&text));
            0
        }
        Err(error) => {
            os::err(&format!("error: {}: {error}\n", scenario.path));
            BAD_INPUT
        }
    }
}
