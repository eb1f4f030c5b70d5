//! Halves or doubles a few of the parameters, whatever they are. A parameter that is added later is drawn too.

use serde_json::{Value, json};

use super::chance;
use super::knobs::unless_written;
use crate::base::Seed;
use crate::erased;
use crate::harness::search::shrink::walk;
use crate::scenario::params::Parameters;
use crate::scenario::{Span, Spec};

/// One parameter in so many changes.
const ONE_IN: u64 = 8;

pub(super) fn draw(spec: &mut Spec, seed: Seed) {
    let mut places = Vec::new();
    walk(&json!(spec.parameters), String::new(), &mut |place, value| places.push((place.to_owned(), value.clone())));

    for (place, value) in places {
        let mut rng = chance(seed, &format!("number {place}"), 0);
        if !rng.ratio(1, ONE_IN) {
            continue;
        }
        let Some(scaled) = scaled(&value, rng.ratio(1, 2)) else { continue };

        let mut parameters = json!(spec.parameters);
        if let Some(own) = parameters.pointer_mut(&place) {
            *own = scaled;
        }

        // Raft needs a range of timeouts, or the masters do not start.
        let has_range = |own: &Parameters| own.raft.election_timeout.min < own.raft.election_timeout.max;
        if let Some(parameters) = erased::from_value(&parameters).ok().filter(has_range) {
            unless_written(spec, |spec| spec.parameters = parameters);
        }
    }
}

/// None for a value that is neither a count nor a duration.
fn scaled(value: &Value, is_doubled: bool) -> Option<Value> {
    if let Some(count) = value.as_u64() {
        return Some(if is_doubled { count * 2 } else { count.div_ceil(2) }.into());
    }

    let Span(time) = value.as_str()?.parse().ok()?;
    Some(json!(Span(if is_doubled { time * 2 } else { time / 2 })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_election_timeout_stays_a_range() {
        let written = json!({"name": "plain", "about": "", "nodes": [], "manifests": []});
        let plain: Spec = erased::from_value(&written).unwrap();

        for seed in 0..200 {
            let mut spec = plain.clone();
            draw(&mut spec, Seed(seed));

            let timeout = spec.parameters.raft.election_timeout;
            assert!(timeout.min < timeout.max, "seed {seed}");
        }
    }

    #[test]
    fn counts_and_durations_are_scaled_and_other_values_are_not() {
        assert_eq!(scaled(&json!(5), false), Some(json!(3)));
        assert_eq!(scaled(&json!("40s"), true), Some(json!("1m20s")));
        assert_eq!([json!("16Mi"), json!("random"), json!([])].map(|value| scaled(&value, true)), [None, None, None]);
    }
}
