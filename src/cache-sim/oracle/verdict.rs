//! How the cache's JSON and logs spell a [`Verdict`]: `safety` and `liveness`, where other systems add `_violation`.
//!
//! Put `#[serde(with = "verdict")]` on each field that has one.

use serde::de::IntoDeserializer;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use crate::driver::Verdict;

pub(crate) fn serialize<S: Serializer>(verdict: &Verdict, serializer: S) -> Result<S::Ok, S::Error> {
    match verdict {
        Verdict::SafetyViolation => serializer.serialize_str("safety"),
        Verdict::LivenessViolation => serializer.serialize_str("liveness"),
        other => other.serialize(serializer),
    }
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Verdict, D::Error> {
    match String::deserialize(deserializer)?.as_str() {
        "safety" => Ok(Verdict::SafetyViolation),
        "liveness" => Ok(Verdict::LivenessViolation),
        other => Verdict::deserialize(other.into_deserializer()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::value::Serializer;

    use super::*;

    #[test]
    fn each_verdict_has_its_documented_spelling_and_reads_back() {
        let spellings =
            "pass safety liveness expected_unavailability vacuous nondeterministic crash over_budget skipped data_loss";

        for (verdict, spelling) in Verdict::OF_RUNS.into_iter().zip(spellings.split(' ')) {
            let json = serialize(&verdict, Serializer).unwrap();
            assert_eq!(json, spelling);
            assert_eq!(deserialize(json).unwrap(), verdict);
        }
    }
}
