//! Reads a scenario file, and the files that it names.

use std::path::Path;

use serde_json::Value;
use serde_saphyr::Options;
use stormglass_lab::erased;

use super::{Scenario, Text, steps};

/// Bytes of a scenario file, and of a file that it includes.
const LARGEST: u64 = 4 << 20;

/// An error of the parser, in the user's terms.
pub(super) fn plain(error: &str) -> String {
    let terms = [
        ("expected sequence start", "expected a list, such as [a, b],"),
        ("expected mapping start", "expected keys and values, such as {key: value},"),
        ("cannot deserialize null into string; use Option<String>", "a value is missing; write \"\" for an empty text"),
        ("invalid u32", "expected a number"),
        (", there are no fields", ""),
    ];

    let mut text = error.to_owned();
    for (term, words) in terms {
        text = text.replace(term, words);
    }
    text
}

fn read(path: &Path) -> Result<String, String> {
    let failed = |error| format!("cannot read {}: {error}", path.display());

    let status = std::fs::metadata(path).map_err(failed)?;
    if !status.is_file() || status.len() > LARGEST {
        return Err(format!("{} must be a text file of at most {} MiB", path.display(), LARGEST >> 20));
    }

    let text = std::fs::read_to_string(path).map_err(failed)?;
    Ok(text.trim_start_matches('\u{feff}').into())
}

impl Scenario {
    /// Whether a file is a scenario of executables: those have the key `servers` or `image`.
    pub fn is_at(path: &Path) -> bool {
        const KEYS: [&str; 2] = ["servers", "image"];

        let Ok(text) = read(path) else { return false };
        if !KEYS.iter().any(|key| text.contains(key)) {
            return false;
        }
        // This holds for a file with a mistake too, so that the right loader reports it.
        if text.lines().any(|line| line.starts_with("servers:")) {
            return true;
        }

        let parsed = erased::from_yaml::<Value>(&text, Options::default());
        parsed.is_ok_and(|value| KEYS.iter().any(|key| value.get(key).is_some()))
    }

    /// Its paths become absolute, and the files that it names become part of it.
    pub fn load(path: &Path) -> Result<Self, String> {
        let text = read(path)?;
        Self::parse(&text, path).map_err(|why| format!("{}: {why}", path.display()))
    }

    pub(super) fn parse(text: &str, path: &Path) -> Result<Self, String> {
        // A snippet could show a secret.
        let mut scenario: Self =
            erased::from_yaml(text, Options::default()).map_err(|error| plain(&error.without_snippet().to_string()))?;

        let folder = std::path::absolute(path).map_err(|error| error.to_string())?.with_file_name("");
        scenario.image.resolve(&folder);
        scenario.include_files(&folder)?;

        scenario.validate_programs()?;
        if let Some(written) = &scenario.steps {
            let numbered = steps::normalize(written, scenario.lasting)?;
            scenario.validate_steps(numbered.iter().map(|(number, step)| (*number, step)))?;
            scenario.steps = Some(numbered.into_iter().map(|(_, step)| step).collect());
        }
        Ok(scenario)
    }

    fn include_files(&mut self, folder: &Path) -> Result<(), String> {
        let programs = [&mut self.servers, &mut self.setup, &mut self.clients, &mut self.checks].into_iter().flatten();

        for text in programs.flat_map(|program| program.files.values_mut()).chain(self.files.values_mut()) {
            if let Text::From { from } = text {
                let read = read(&folder.join(from));
                *text = Text::Inline(read.map_err(|why| format!("{why}; `image.copy` takes any file or directory"))?);
            }
        }
        Ok(())
    }
}
