//! The program: see `stormglass --help`.
//!
//! Everything is in the library, so that tests reach it.

use std::process::ExitCode;

use include_dir::{Dir, include_dir};
use stormglass::cli::Allocator;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// In the program and not in the library, which need not be built again when a scenario changes.
static SCENARIOS: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/scenarios");
static MANUAL: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/docs");

fn main() -> ExitCode {
    stormglass::cli::set_manual(&MANUAL);
    stormglass::cli::main_with(&SCENARIOS)
}
