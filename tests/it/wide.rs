//! Sweeps over many cases. The tests run a sample, and `.ci/nightly wide` all of them.

/// Every `step`th case; all if `STORMGLASS_WIDE` is set.
pub fn sample<T>(cases: Vec<T>, step: usize) -> Vec<T> {
    let step = if std::env::var_os("STORMGLASS_WIDE").is_some() { 1 } else { step };
    cases.into_iter().step_by(step).collect()
}
