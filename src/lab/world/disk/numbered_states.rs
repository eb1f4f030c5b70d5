//! The few states of a power loss that an enumeration tries, by their numbers.
//!
//! State 0 keeps nothing that was not synced. If a disk has no more than [`MOST`] states, each has a number. Otherwise
//! state 1 keeps everything, and the other numbers stand for fixed draws.

use super::crash::{ByStream, CrashStates, Newest, Oldest};
use super::fs::FileSystem;
use crate::base::Seed;

/// The most states of one power loss.
const MOST: u8 = 8;

/// Crashes a file system to the state with this number. Returns how many states it has; a higher number wraps around.
///
/// `flushed` is the last change that the writeback has stored.
pub(super) fn crash(fs: &mut FileSystem, number: u8, flushed: u64) -> u8 {
    let mut states = CrashStates::new(fs, MOST.into());
    let count = states.by_ref().count() as u8;

    if states.complete() {
        let chosen = CrashStates::new(fs, MOST.into()).nth((number % count).into());
        *fs = chosen.unwrap_or_else(|| unreachable!("the first walk has found that many states"));
        return count;
    }

    match number % MOST {
        0 => fs.crash(&mut Oldest),
        1 => fs.crash(&mut Newest),
        other => {
            let mut rng = Seed(other.into()).stream("crash state", fs.seq());
            fs.crash(&mut ByStream::partial(&mut rng, flushed, fs.seq()));
        }
    }
    MOST
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The contents that the numbered states leave of a synced file with so many unsynced bytes.
    fn contents(unsynced: usize) -> Vec<Vec<u8>> {
        let mut fs = FileSystem::new(1 << 20);
        let file = fs.open("/log", true, false).unwrap();
        fs.sync_all();
        fs.write_at(file, 0, &vec![7; unsynced], u64::MAX).unwrap();

        let after = |number| {
            let mut copy = fs.clone();
            let count = crash(&mut copy, number, 0);
            (count, copy.contents("/log").unwrap().to_vec())
        };
        (0..after(0).0).map(|number| after(number).1).collect()
    }

    #[test]
    fn few_states_all_have_a_number() {
        assert_eq!(contents(0), [b""]);
        assert_eq!(contents(3), [vec![], vec![0; 3], vec![7; 3]]);
    }

    #[test]
    fn many_states_are_sampled_with_both_extremes() {
        let sample = contents(8_000);

        assert_eq!(sample.len(), usize::from(MOST));
        assert_eq!(sample[..2], [vec![], vec![7; 8_000]]);
        assert!(BTreeSet::from_iter(&sample).len() >= 4);
    }
}
