//! A list of known bugs: the failure signatures that are counted, and do not fail a run.
//!
//! The file has one signature on each line. `#` begins a comment. A line may begin with `- `, so a YAML list is such a file too.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::base::visible_line;
use crate::harness::search::failures::dashed;

/// Bytes of the file.
const LARGEST: u64 = 1 << 20;

/// Reads the signatures of a file.
///
/// # Errors
/// A message with the place of the mistake.
pub fn read_known(path: &Path) -> Result<BTreeSet<String>, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(LARGEST + 1).read_to_end(&mut bytes));
    read.map_err(|error| format!("cannot read {}: {error}", path.display()))?;

    match String::from_utf8(bytes) {
        Ok(text) if text.len() as u64 <= LARGEST => parse(&text).map_err(|why| format!("{}:{why}", path.display())),
        _ => Err(format!("{} must be a UTF-8 text of at most {} MiB", path.display(), LARGEST >> 20)),
    }
}

fn parse(text: &str) -> Result<BTreeSet<String>, String> {
    let mut signatures = BTreeSet::new();

    for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1..) {
        let line = line.split('#').next().unwrap_or_default().trim();
        let signature = line.strip_prefix("- ").unwrap_or(line).trim().trim_matches(['"', '\'']);
        if ["", "---", "[]"].contains(&signature) {
            continue;
        }

        if dashed(signature) != signature {
            let shown: String = visible_line(signature).chars().take(80).collect();
            return Err(format!(
                "{number}: `{shown}` is not a signature; write the name of a failure folder, one on each line"
            ));
        }
        signatures.insert(signature.to_owned());
    }
    Ok(signatures)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_lines_and_a_yaml_list_are_read() {
        let both = BTreeSet::from(["exit-status-1".to_owned(), "writes-were-lost".to_owned()]);

        assert_eq!(parse("\u{feff}writes-were-lost\r\n\r\nexit-status-1 # reported\r\n"), Ok(both.clone()));
        assert_eq!(parse("---\n# Redis\n- writes-were-lost\n  - \"exit-status-1\"\n"), Ok(both));
    }

    #[test]
    fn a_path_or_a_pattern_is_refused_with_its_line() {
        for text in ["a\nfailures/writes-were-lost", "a\nwrites-*", "a\nknown:"] {
            assert!(parse(text).unwrap_err().starts_with("2: "), "{text}");
        }
    }
}
