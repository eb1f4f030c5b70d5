//! Counts in the messages of every system. Signatures, traces and the keys of JSON never use these words.

/// A count and the words that agree with it: `1 run`, `2 runs`, `1 fault was`.
pub fn counted(count: impl TryInto<u64>, one: &str, several: &str) -> String {
    match count.try_into().unwrap_or(u64::MAX) {
        1 => format!("1 {one}"),
        count => format!("{count} {several}"),
    }
}

/// How a report names a key of a run's `counts`. The keys are fields of the JSON, and some have older terms.
pub fn counter_label(key: &str) -> String {
    key.replace(" excused from being ", " not required to be ")
        .replace(" excused ", " tolerated ")
        .replace("spin loops cut", "spin loops preempted")
}

/// One entry of a run's `counts`. The first plural of a key is what it counts.
pub fn counter(key: &str, count: u64) -> String {
    let several = counter_label(key);

    let mut words = Vec::from_iter(several.split(' '));
    if let Some(noun) = words.iter_mut().find(|word| word.ends_with('s')) {
        *noun = &noun[..noun.len() - 1];
    }

    let one = words.join(" ").replace(" of servers", " of a server").replace("their containers", "its container");
    counted(count, &one, &several)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_agrees_with_its_count() {
        for (key, count, expected) in [
            ("operations succeeded", 1, "1 operation succeeded"),
            ("exits of servers", 1, "1 exit of a server"),
            ("exits of servers", 2, "2 exits of servers"),
            ("exit codes excused after SIGTERM", 1, "1 exit code tolerated after SIGTERM"),
        ] {
            assert_eq!(counter(key, count), expected);
        }
    }
}
