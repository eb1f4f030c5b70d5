//! Sweeps over many cases. The tests run a sample, and `.ci/nightly wide` all of them.

/// Whether `STORMGLASS_WIDE` asks for every case.
pub fn is_on() -> bool {
    std::env::var_os("STORMGLASS_WIDE").is_some()
}

/// Every `step`th case, or all of them.
pub fn sample<T>(cases: Vec<T>, step: usize) -> Vec<T> {
    let step = if is_on() { 1 } else { step };
    cases.into_iter().step_by(step).collect()
}
