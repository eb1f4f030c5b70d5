//! The lines that programs write to log files. Reports show them beside the programs' output.
//!
//! They are in no trace, so neither a trigger nor a verdict depends on the guess which files are logs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_lab::__private::masked;
use stormglass_lab::base::HostId;

use super::output::LONGEST_LINE;
use super::process::Process;
use crate::ending::plain;

/// A host, and a path on it.
type LogFile = (HostId, Rc<str>);

/// By file: the start of a line. A secret must not be shown in two halves, which no mask would match.
#[derive(Default)]
pub struct UnfinishedLines(RefCell<BTreeMap<LogFile, Vec<u8>>>);

fn is_named_as_log(path: &str) -> bool {
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let has_ending = [".log", ".out", ".err"].iter().any(|ending| name.ends_with(ending));

    has_ending || name.contains(".log.") || folder.contains("/var/log")
}

/// Many a write-ahead log has such a name too.
fn is_text(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| !byte.is_ascii_control() || b"\t\n\r\x1b".contains(byte))
}

impl Process {
    /// Takes the bytes of a write to a file.
    pub(super) fn note_file_write(&self, path: Rc<str>, bytes: &[u8]) {
        let is_quiet = self.settings.capture.as_ref().is_some_and(|capture| capture.quiet);
        if is_quiet || !is_named_as_log(&path) {
            return;
        }

        let key = (self.host(), path);
        let mut line = self.kernel.unfinished_lines.0.borrow_mut().remove(&key).unwrap_or_default();
        if !is_text(bytes) {
            return;
        }

        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(piece);
            if piece.ends_with(b"\n") {
                let text = plain(masked(&String::from_utf8_lossy(&line)).trim_end());
                // A colour code may have hidden a secret from the first mask.
                self.kernel.reporter.show_line_of_file(key.0, &masked(&key.1), &masked(&text));
                line.clear();
            }
        }
        if (1..LONGEST_LINE).contains(&line.len()) {
            self.kernel.unfinished_lines.0.borrow_mut().insert(key, line);
        }
    }
}
