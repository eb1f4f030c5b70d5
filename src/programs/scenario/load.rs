//! Reads a scenario file, and the files that it names.

use std::path::Path;

use serde_json::Value;
use serde_saphyr::Options;
use stormglass_lab::__private::{Detail, Planned};
use stormglass_lab::erased;
use stormglass_lab::harness::search::files::is_private;
use stormglass_lab::harness::value::Span;

use super::steps::{Numbered, read_steps};
use super::{Scenario, Text};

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
    with_suggestion(&text).unwrap_or(text)
}

/// Replaces the parser's list of all keys or values by the one that is close to the unknown word, if there is one.
fn with_suggestion(error: &str) -> Option<String> {
    let (wrong, rest) = error.split_once("`, expected ")?;
    let (kind, word) = wrong.rsplit_once(" `")?;
    if !kind.ends_with("unknown field") && !kind.ends_with("unknown variant") {
        return None;
    }

    let (list, place) = rest.split_at(rest.find(" at line ").unwrap_or(rest.len()));
    let known = list.trim_start_matches("one of ").split([',', ' ', '`']).filter(|name| !["", "or"].contains(name));
    let (slips, meant) = known.map(|name| (strsim::osa_distance(&word.to_lowercase(), name), name)).min()?;

    (slips <= (word.len() / 3).max(1)).then(|| format!("{wrong}`{place}; did you mean `{meant}`?"))
}

pub fn read_bytes(path: &Path) -> Result<Vec<u8>, String> {
    let failed = |error| format!("cannot read {}: {error}", path.display());

    let status = std::fs::metadata(path).map_err(failed)?;
    if !status.is_file() || status.len() > LARGEST {
        return Err(format!("{} must be a text file of at most {} MiB", path.display(), LARGEST >> 20));
    }

    std::fs::read(path).map_err(failed)
}

/// A text in UTF-8, or in UTF-16 with a byte order mark, as a redirection in PowerShell writes it.
pub fn read_text(path: &Path) -> Result<String, String> {
    let bytes = read_bytes(path)?;
    let wide = |unit: fn([u8; 2]) -> u16| {
        String::from_utf16(&Vec::from_iter(bytes.as_chunks().0.iter().copied().map(unit))).ok()
    };
    let text = match bytes[..] {
        [0xff, 0xfe, ..] => wide(u16::from_le_bytes),
        [0xfe, 0xff, ..] => wide(u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };

    let text =
        text.ok_or_else(|| format!("cannot read {}: it is not valid UTF-8; save it in that encoding", path.display()))?;
    Ok(text.trim_start_matches('\u{feff}').into())
}

impl Scenario {
    /// Whether a file is a scenario of executables: those have one of these keys, which the cache's lack.
    pub fn is_at(path: &Path) -> bool {
        const KEYS: [&str; 5] = ["servers", "image", "images", "compose", "control_plane"];
        /// A file with one of these is the cache's, even with a stray `for`.
        const OF_CACHE: [&str; 6] = ["kubernetes", "under_stores", "workload", "parameters", "expect", "links"];

        let Ok(text) = read_text(path) else { return false };
        // This holds for a file with a mistake too, so that the right loader reports it.
        if text.lines().any(|line| ["servers:", "compose:", "images:"].iter().any(|key| line.starts_with(key))) {
            return true;
        }

        let parsed = erased::from_yaml::<Value>(&text, Options::default());
        parsed.is_ok_and(|value| {
            let has_any = |keys: &[&str]| keys.iter().any(|key| value.get(key).is_some());
            let is_of_cache = has_any(&OF_CACHE) || value["nodes"].is_array();
            has_any(&KEYS) || has_any(&["for"]) && !is_of_cache
        })
    }

    /// Whether a file names manifests, and only lacks `for` to be a scenario of executables.
    pub fn lacks_only_duration(path: &Path) -> bool {
        let completed = read_text(path).and_then(|text| Self::parse_keys(&format!("{text}\nfor: 30s\n")));
        completed.is_ok_and(|scenario| scenario.manifests.is_some())
    }

    /// What a file says it is about. Its images and its deployment need not be on this machine.
    pub fn about_at(path: &Path) -> Result<String, String> {
        Ok(Self::parse_keys(&read_text(path)?)?.about)
    }

    fn parse_keys(text: &str) -> Result<Self, String> {
        // A snippet could show a secret.
        erased::from_yaml(text, Options::default()).map_err(|error| plain(&error.without_snippet().to_string()))
    }

    /// Its paths become absolute, and the files that it names become part of it.
    pub fn load(path: &Path) -> Result<Self, String> {
        let text = read_text(path)?;
        Self::parse(&text, path).map_err(|why| format!("{}: {why}", path.display()))
    }

    pub(super) fn parse(text: &str, path: &Path) -> Result<Self, String> {
        let mut scenario = Self::parse_keys(text)?;

        let folder = std::path::absolute(path).map_err(|error| error.to_string())?.with_file_name("");
        scenario.resolve_paths(&folder);
        scenario.read_deployment()?;
        scenario.include_files()?;
        scenario.is_private = is_private(path);

        if let Some(root) = &scenario.other_checkout {
            let warning =
                format!("the plan's files are not all in this checkout, so it takes those in {}", root.display());
            scenario.deployment.warnings.insert(warning);
        }

        scenario.mask_secrets_of_programs();
        scenario.mask_logins();
        scenario.mask_secrets_of_tests();
        scenario.add_roles_of_workloads();
        scenario.validate_programs()?;
        scenario.read_script()?;
        Ok(scenario)
    }

    /// Replaces the written steps by typed ones.
    fn read_script(&mut self) -> Result<(), String> {
        let read = |scenario: &Self, written: &[Value], lasting: Span| {
            let steps = read_steps(written, lasting)?;
            scenario.validate_steps(&steps, lasting).map(|()| steps)
        };

        let written = self.steps.take();
        let mut script = written.map(|written| read(self, &written, self.lasting)).transpose()?;

        if let Some((written, lasting)) = self.boot.as_mut().map(|boot| (std::mem::take(&mut boot.steps), boot.lasting))
        {
            let mut all = read(self, &written, lasting).map_err(|why| format!("boot: {why}"))?;
            all.push(Numbered { number: 0, step: Planned::NextStorm });
            all.extend(script.unwrap_or_default());
            script = Some(all);
        }
        self.script = script;

        let steps = self.all_steps().unwrap_or_default();
        for act in steps.iter().filter_map(Planned::act).chain(&self.storm_commands()?) {
            if let Detail::UpgradeImage { image } = &act.detail {
                self.deployment.upgrades.insert(image.clone());
            }
        }

        if !self.is_plan() {
            self.validate_snapshots()?;
        } else if self.recorded.is_some() && self.recorded_at(self.seed.unwrap_or_default()).is_none() {
            let warning = "the steps have changed since the plan was saved, so only one of its faults must act";
            self.deployment.warnings.insert(warning.into());
        }
        Ok(())
    }

    fn include_files(&mut self) -> Result<(), String> {
        for (target, text) in self.files_mut().into_iter().flatten() {
            // A plan keeps the library as it is now.
            if let Text::Library { .. } = text {
                *text = Text::Inline(text.text().into());
            }
            if let Text::From { from } = text {
                let read = read_text(from).map_err(|why| format!("{why}; `image.copy` takes any file or directory"))?;
                *text = Text::of_file(from, target, read);
            }
        }
        Ok(())
    }
}
