//! The plugin that pytest loads. In a large suite it marks the bounds of each test, and runs only the chosen ones.
//!
//! Nothing relies on it: where pytest does not load it, a pass has no marks, and runs the whole suite.

use std::io;

use serde::Serialize;
use serde_json::json;
use stormglass_kernel::inspect::{Found, Inspector};
use stormglass_kernel::runtime::paths_in;
use stormglass_lab::Sim;

use crate::stage::Place;

/// The plugin connects to this port of `localhost` before the first test, and after each test.
pub const PORT_OF_MARKS: u16 = 47;
/// It lists the chosen tests, in JSON.
const CHOICE: &str = "/tmp/stormglass-chosen-tests";

/// An installed package with an entry point. Unlike an option, that works with any `PYTHONPATH` and any other pytest.
const PACKAGE: [[&str; 2]; 3] = [
    ["_stormglass.py", include_str!("pytest_plugin.py")],
    ["stormglass-0.dist-info/METADATA", "Metadata-Version: 2.1\nName: stormglass\nVersion: 0\n"],
    ["stormglass-0.dist-info/entry_points.txt", "[pytest11]\nstormglass = _stormglass\n"],
];
/// Pytest has this module since 7.2, which needs Python 3.7.
const SIGN_OF_PYTEST: &str = "/_pytest/_py/path.py";

/// Installs the plugin beside each pytest of the image that no mount hides.
pub fn install(sim: &Sim, place: &mut Place) {
    let Some(image) = place.settings.image.clone() else { return };
    let inspector = place.inspector(sim);

    for path in paths_in(&image) {
        let Some(packages) = path.strip_suffix(SIGN_OF_PYTEST) else { continue };
        if matches!(inspector.find(path), Ok(Found::File { .. })) {
            for [name, text] in PACKAGE {
                place.settings.add_file(&format!("{packages}/{name}"), text.as_bytes());
            }
        }
    }
}

/// How the plugin finds a test: by its name, or by its place in the suite if that name has a fresh ID.
#[derive(Serialize)]
pub struct Address<'s> {
    pub name: &'s str,
    pub place: usize,
}

/// Each later pass runs only these tests.
pub fn choose(inspector: &dyn Inspector, tests: &[Address<'_>]) -> io::Result<()> {
    inspector.create(CHOICE, json!(tests).to_string().as_bytes())
}
