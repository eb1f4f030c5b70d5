//! The key `steps`. The lab reads its entries, and their errors get the wording of scenario files.

use serde_json::Value;
use stormglass_lab::__private::entries::read_entries;
pub use stormglass_lab::__private::entries::{Numbered, REMEDIES, waited};
use stormglass_lab::harness::value::Span;

use super::load::plain;

/// A fault without a duration gets `lasting`.
pub fn read_steps(written: &[Value], lasting: Span) -> Result<Vec<Numbered>, String> {
    read_entries(written, lasting, plain)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::Scenario;

    /// The lines of the plan that these steps become, or the error.
    fn read(steps: &str) -> Result<Vec<String>, String> {
        let head =
            "{name: s, image: {}, servers: [{hosts: [a, b], command: [x]}], checks: [{hosts: [c], command: [x]}]";
        let scenario = Scenario::parse(&format!("{head}, for: 1m, steps: [{steps}]}}"), Path::new("s.yaml"))?;

        Ok(scenario.all_steps().iter().flatten().map(|step| step.line()).collect())
    }

    #[test]
    fn the_spelling_of_the_cache_gives_the_same_plan() {
        for (cache, plan) in [
            ("{kill: a}", "{kill: {target: a, restart_after: 1m}}"),
            ("{kill: a}, {wait: 2s}, {restart: a}", "{kill: {target: a, restart_after: 2s}}, {wait: 2s}"),
            (
                "{freeze: [a, b]}, {wait: 1s}, {thaw: b}",
                "{freeze: {target: a, for: 1m}}, {freeze: {target: b, for: 1s}}, {wait: 1s}",
            ),
            ("{partition: {from: a, to: all}}, {wait: 3s}, {heal: all}", "{partition: {from: a, for: 3s}}, {wait: 3s}"),
            (
                "{clock_jump: {target: a, by: 1500ms, back: true}}",
                "{clock_jump: {target: a, seconds: -1, nanos: -500000000, for: 1m}}",
            ),
            (
                "{freeze: {target: a, for: 1.5s}}, {wait: 2s}, {heal: all}",
                "{freeze: {target: a, for: 1500ms}}, {wait: 2s}",
            ),
            ("{terminate: {target: a, grace: 2s, restart_after: 1s}}", "{terminate: {target: a, grace: 2s, for: 1s}}"),
            (
                "{moment: {says: ready, on: a, then: {kill: b}}}",
                "{moment: {says: ready, on: [a], within: 1m, then: {kill: {target: b, restart_after: 1m}}}}",
            ),
        ] {
            assert_eq!(read(cache).unwrap(), read(plan).unwrap(), "{cache}");
        }
    }

    #[test]
    fn a_mistake_names_its_entry_in_the_file() {
        for (steps, error) in [
            ("{kill: [a, b]}, {kill: leader}", "entry 2: there is no host \"leader\""),
            ("{kill: a}, {thaw: a}", "entry 2: `thaw` has nothing to end"),
            (
                "{kill: a}, {moment: {says: x}}, {restart: a}",
                "entry 3: `restart` cannot end a fault from before a `moment`",
            ),
            ("{moment: {says: x, on: z}}", "entry 1: there is no host \"z\""),
            ("{moment: {says: x, then: {wait: 1s}}}", "entry 1: `then` must be a fault"),
            ("{bit_rot: a}", "entry 1: there is no such step here: only the cache has `bit_rot`"),
            ("{taint: a}", "entry 1: `taint` needs Kubernetes"),
            ("{restore_volumes: {target: a, name: old}}", "entry 1: no earlier step takes the snapshot `old` of `a`"),
            ("{freeze: {target: a, for: 2s}}, {heal: all}", "entry 2: `heal` has nothing to end"),
        ] {
            let found = read(steps).unwrap_err();
            assert!(found.contains(error), "{steps}: {found}");
        }
    }
}
