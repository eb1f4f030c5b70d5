//! Each check of a history, on the shortest history that fails it.

use serde_json::json;

use super::*;

/// Each step is `PROCESS TYPE F [VALUE]`.
fn judge(steps: &str) -> String {
    let mut operations = Operations::default();
    for step in steps.split("; ") {
        let words: Vec<&str> = step.split(' ').collect();
        let mut line = json!({"process": words[0], "type": words[1], "f": words[2], "key": "k"});
        words.get(3).inspect(|value| line["value"] = value.parse().unwrap());
        if let Err(why) = operations.add(("c", 1), line) {
            return why;
        }
    }
    let (problems, _) = operations.verdict(&operations.history.operations());
    if problems.is_empty() { "Ok()".into() } else { format!("{problems:?}") }
}

#[test]
fn each_check_fires_and_only_then() {
    let (written, added) = ("a invoke write 1; a ok write", "a invoke add 1; a ok add");
    for (before, after, want) in [
        (written, "b invoke read; b ok read 1", "Ok("),
        (written, "b invoke read; b ok read null", "no linearization"),
        (written, "a invoke write 2; a info write; b invoke read; b ok read 1; b invoke read; b ok read 2", "Ok("),
        (written, "a invoke write 2; a fail write; b invoke read; b ok read 2", "no linearization"),
        (
            written,
            "a invoke write 2; a ok write; b invoke read; b ok read 1; b invoke read; b ok read null",
            "empty read",
        ),
        (written, "a invoke cas [1,2]; a ok cas; b invoke read; b ok read 2", "Ok("),
        (written, "a invoke cas [5,2]; a ok cas; b invoke read; b ok read 2", "no linearization"),
        (written, "a invoke cas [5,2]; a mismatch cas; b invoke read; b ok read 1", "Ok("),
        (written, "a invoke cas [1,2]; a mismatch cas; b invoke read; b ok read 1", "wrong comparison"),
        (
            written,
            "a invoke write 2; a info write; a invoke cas [1,3]; a mismatch cas; b invoke read; b ok read 2",
            "Ok(",
        ),
        (written, "a invoke write 2; a ok write; b invoke read; b ok read 1", "stale read"),
        (written, "a invoke write 2; a mismatch write", "only a `cas`"),
        (added, "b invoke list; b ok list []; b invoke list; b ok list [1]", "a list was stale"),
        (written, "b invoke read; b info read", "0 reads and 1 writes"),
        ("b invoke read; b ok read null", written, "no key was read after a write"),
        (written, "b invoke read; b ok read", "needs a `value`"),
        (written, "b ok read 1", "no `invoke`"),
        (written, "b invoke read; b invoke read", "give each thread its own"),
        (added, "a invoke add 2; a info add; b invoke list; b ok list [1]", "Ok("),
        (added, "b invoke list; b ok list []", "were lost"),
        ("a invoke append 1; a ok append", "b invoke poll; b ok poll [1]; b invoke list; b ok list [1]", "Ok("),
        ("a invoke append 1; a ok append", "a invoke append 2; a ok append", "nobody has read all"),
        ("a invoke append 1; a ok append", "b invoke poll; b info poll; b invoke list; b ok list [1]", "no `poll`"),
        ("a invoke append 1; a fail append", "b invoke poll; b ok poll [1]", "never appended"),
        (written, r#"a invoke txn [["append",1,2]]; a ok txn [["append",1,2]]"#, "no transaction has read"),
        (written, r#"a invoke txn [["r",1,null]]; a ok txn [["r",2,[]]]"#, "must repeat"),
        (added, "a invoke add 2; b invoke list; b ok list [1,2]; b invoke list; b ok list [1]", "were lost"),
        (added, "a invoke add 2; a fail add; b invoke list; b ok list [1,2]", "never added"),
        (added, "b invoke list; a invoke add 2; a ok add; b ok list [1]", "after the last `add`"),
        ("a invoke add 1; a info add", "b invoke list; b ok list []", "no `add`"),
    ] {
        let said = judge(&format!("{before}; {after}"));
        assert!(said.contains(want), "{after}: {said}");
    }
}
