//! Steps that undo earlier ones. The heal ends every fault, but it takes back no command and no restore.
//!
//! A plan that cordons every node and never uncordons one stalls on correct code too, and with the same signature as a bug that stalls.

use crate::scenario::{Fault, Step};

/// A verb of a command, and the verbs that can undo it.
const UNDONE_BY: [(&str, &[&str]); 13] = [
    ("annotate", &["annotate"]),
    ("apply", &["apply"]),
    ("cordon", &["uncordon"]),
    ("delete", &["apply", "create"]),
    ("drain", &["uncordon"]),
    ("label", &["label"]),
    ("patch", &["apply", "patch", "scale"]),
    ("pin", &["unpin"]),
    ("scale", &["apply", "patch", "scale"]),
    ("set", &["apply", "set", "undo"]),
    ("taint", &["taint"]),
    ("unmount", &["mount"]),
    (RESTORE, &[RESTORE]),
];
const RESTORE: &str = "restore_volumes";

fn has_verb(step: &Step, verb: &str) -> bool {
    match step {
        Step::Run(run) => run.command.text().split_whitespace().any(|word| word == verb),
        other => verb == RESTORE && matches!(other.fault(), Some(Fault::RestoreVolumes(_))),
    }
}

/// Whether each step that is left of a plan still has the later steps that can undo it.
pub(super) fn is_balanced(whole: &[Step], smaller: &[Step]) -> bool {
    for (verb, undone_by) in UNDONE_BY {
        let undoing =
            |later: &[Step]| later.iter().filter(|step| undone_by.iter().any(|verb| has_verb(step, verb))).count();

        for (place, step) in smaller.iter().enumerate().filter(|(_, step)| has_verb(step, verb)) {
            // Of several equal steps, the last one needs the least. A step that has changed may have been the first.
            let own = whole
                .iter()
                .rposition(|other| other == step)
                .or_else(|| whole.iter().position(|other| has_verb(other, verb)));
            if own.is_some_and(|own| undoing(&smaller[place + 1..]) < undoing(&whole[own + 1..])) {
                return false;
            }
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::erased;
    use crate::search::shrink::shrink;

    #[test]
    fn a_command_goes_or_stays_together_with_the_one_that_undoes_it() {
        let plan = json!({"steps": [
            {"run": "kubectl taint node a k=v:NoSchedule"},
            {"run": "kubectl cordon a"},
            {"kill": "leader"},
            {"run": "kubectl taint node a k-"},
            {"run": "kubectl uncordon a"},
            {"run": "kubectl get pod"},
        ]});
        let steps = |plan: &Value| erased::from_value::<Vec<Step>>(&plan["steps"]).unwrap();

        // The bug needs the cordon and the kill. Correct code stalls if the cordon stays.
        let stalls = |variant: &Value| {
            let has = |text: &str| variant.to_string().contains(text);
            has(" cordon") && (has("kill") || !has("uncordon"))
        };
        let fails = |variant: &Value| is_balanced(&steps(&plan), &steps(variant)) && stalls(variant);

        let smallest = shrink(plan.clone(), &mut |variants| variants.iter().position(fails));
        assert_eq!(
            smallest["steps"],
            json!([{"run": "kubectl cordon a"}, {"kill": "leader"}, {"run": "kubectl uncordon a"}])
        );
    }
}
