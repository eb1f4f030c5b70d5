//! The cache's simulation takes its error numbers from `rt::errno`, because macOS has other numbers and texts than Linux.

use super::Finding;
use super::code::{Source, is_name};

/// The folders whose errors can reach the trace of a cache scenario.
const SIMULATED: [&str; 4] = ["src/cache-sim/", "src/kube/", "src/lab/world/", "src/cache/"];
/// Real Alluxio and real processes run on Linux only.
const LINUX_ONLY: [&str; 2] = ["src/cache-sim/runner/upstream/", "src/cache-sim/runner/live/"];

/// Finds the places that use the machine's own error numbers.
pub fn native_errors(source: &Source) -> Vec<Finding> {
    let is_in = |folders: &[&str]| folders.iter().any(|folder| source.path.starts_with(folder));
    if !is_in(&SIMULATED) || is_in(&LINUX_ONLY) {
        return Vec::new();
    }

    let mut found = Vec::new();
    for (text, remedy) in [
        ("libc::E", "take the number from `rt::errno`"),
        ("libc::{E", "take the numbers from `rt::errno`"),
        ("from_raw_os_error", "use `rt::errno::error`"),
        ("raw_os_error", "use `rt::errno::number`"),
    ] {
        for (at, _) in source.code.match_indices(text) {
            if !source.code[..at].ends_with(is_name) {
                let what = format!("this error differs on macOS: {remedy}");
                found.push(Finding { path: source.path.clone(), line: source.line(at), what });
            }
        }
    }
    found
}

#[test]
fn native_errors_are_found_in_simulated_code_only() {
    let text =
        "libc::EAGAIN\nuse libc::{EIO};\nError::from_raw_os_error(5)\ne.raw_os_error()\nerrno::EIO, libc::O_RDWR";
    let lines = |path| Vec::from_iter(native_errors(&Source::new(path, text)).iter().map(|finding| finding.line));

    assert_eq!(lines("src/cache/ufs/local.rs"), [1, 2, 3, 4]);
    assert_eq!(lines("src/kernel/linux/io.rs"), [0; 0]);
}
