//! S14: what the load's programs leave behind is what each of them must leave, whatever was interrupted.
//!
//! Each says so itself, of the tree after everything had settled. It repeats what linearizability implies, by a way so short that
//! it cannot be wrong together with that search.

use super::judge::Finding;
use super::record::RunRecord;
use super::violation::Violation;

/// Checks one run.
pub fn check(record: &RunRecord) -> Finding {
    let mut finding = Finding::default();
    for (program, wrong) in &record.left {
        let broken = |seen: &String| Violation::ProgramBroken { program: program.clone(), seen: seen.clone() };
        finding.check(wrong.as_ref().map(broken));
    }
    finding
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_program_finds_wrong_is_a_violation() {
        let left = vec![("ring".into(), None), ("ring".into(), Some("two".into()))];
        let finding = check(&RunRecord { left, ..RunRecord::default() });
        let broken = Violation::ProgramBroken { program: "ring".into(), seen: "two".into() };
        assert_eq!((finding.checks, finding.violations), (2, vec![broken]));
    }
}
