//! What this machine can run. The cache's simulation runs on Linux and macOS; other features are refused where they cannot work.
//!
//! `STORMGLASS_PORTABLE=1` makes Linux take the code path of macOS, so that a Linux machine can test that path.

use std::sync::LazyLock;

const PORTABLE: &str = "STORMGLASS_PORTABLE";

/// Whether the code may rely on Linux: on its error numbers, and on the replaced functions of its C library.
pub fn is_linux() -> bool {
    static IS_FORCED_OFF: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os(PORTABLE).is_some_and(|value| value == "1"));
    cfg!(target_os = "linux") && !*IS_FORCED_OFF
}

/// Refuses a feature on any system but Linux.
///
/// # Errors
/// One sentence, whose subject is `feature`.
pub fn require_linux(feature: &str) -> Result<(), String> {
    if is_linux() { Ok(()) } else { Err(refusal(feature, "Linux")) }
}

/// Refuses a feature that runs programs on the simulated kernel, on any machine that lacks that kernel.
///
/// # Errors
/// One sentence, whose subject is `feature`.
pub fn require_linux_on_x86_64(feature: &str) -> Result<(), String> {
    if is_linux() && cfg!(target_arch = "x86_64") { Ok(()) } else { Err(refusal(feature, "Linux on x86-64")) }
}

fn refusal(feature: &str, needed: &str) -> String {
    if cfg!(target_os = "linux") && !is_linux() {
        return format!("{feature} needs {needed}, and {PORTABLE}=1 makes this machine behave as macOS");
    }

    let system = match std::env::consts::OS {
        "linux" => "Linux",
        "macos" => "macOS",
        other => other,
    };
    let processor = match std::env::consts::ARCH {
        "aarch64" => "arm64",
        "x86_64" => "x86-64",
        other => other,
    };
    format!("{feature} needs {needed}, and this program was built for {system} on {processor}")
}
