//! `.ci/checks/oldest` runs each seed twice.

use stormglass_guest::{self as guest, Executable, Image};

#[path = "../examples/random.rs"]
mod random;

#[test]
fn aws_lc_runs_in_a_guest() {
    guest::seeds(0..4).run(|sim| guest::background(sim, "client", random::main));
}

#[test]
fn aws_lc_runs_in_an_executable() {
    let path = format!("{}/../debug/examples/random", env!("CARGO_TARGET_TMPDIR"));
    let path = std::fs::canonicalize(path).unwrap().display().to_string();

    let image = Image::from_paths([&path]).unwrap();
    guest::seeds(0..4).run(|sim| Executable::new(&image, [&path]).background(sim, "client"));
}
