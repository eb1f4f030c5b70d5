//! The directory of `--upstream`. It holds for every run of this process and of its children, and for the commands that reports print.

use std::sync::OnceLock;

use super::shell_word;

static CHOSEN: OnceLock<String> = OnceLock::new();

/// Sets it, once. The path is absolute.
pub fn choose(directory: String) {
    CHOSEN.get_or_init(|| directory);
}

pub fn chosen() -> Option<&'static str> {
    CHOSEN.get().map(String::as_str)
}

/// The flag as the end of a shell command; empty if our own cache runs.
pub fn flag() -> String {
    chosen().map(|directory| format!(" --upstream {}", shell_word(directory))).unwrap_or_default()
}
