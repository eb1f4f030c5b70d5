//! `stormglass engines`: what the world can run on, and what each engine can do.

use serde::Serialize;
use stormglass_cache_sim::report::engines::capabilities;

use super::os;
use super::run::Plain;
use crate::world::engine::{EngineKind, Row};

const EXAMPLES: &str = "\
An engine skips the faults that it does not support. A run with a skipped fault never passes: its verdict is at best `skipped`.

Examples:
  stormglass engines
  stormglass engines --format json";

/// List the simulation engines, their capabilities, and which are in this build.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Output format: a table, or one JSON line per engine.
    #[arg(long, value_enum, default_value_t = Plain::Text)]
    format: Plain,
}

#[derive(Serialize)]
struct Line {
    engine: EngineKind,
    /// Why this build cannot run it.
    unavailable: Option<String>,
    capabilities: &'static [Row],
}

/// Prints the table.
pub fn run(args: &Args) -> u8 {
    match args.format {
        Plain::Text => {
            os::out(&capabilities());
            for kind in EngineKind::ALL {
                if let Err(why) = kind.available() {
                    os::out(&format!("\n{why}\n"));
                }
            }
        }
        Plain::Json => {
            for engine in EngineKind::ALL {
                let unavailable = engine.available().err().map(|why| why.to_string());
                os::json(&Line { engine, unavailable, capabilities: engine.capabilities() });
            }
        }
    }
    0
}
