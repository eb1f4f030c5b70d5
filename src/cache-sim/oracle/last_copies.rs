//! S2 after a restore: a file that comes back as persisted, although its under-store lacks it, keeps its cached blocks.
//!
//! The restore explains the missing object. It does not explain a later eviction, which destroys the file's last copy.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_cache::wire::InodeId;

use super::evidence::{Audit, Copies};

/// A restored file that the workers alone had at one audit, and that lacks a block at the next.
pub(super) struct Loss<'a> {
    pub file: InodeId,
    pub copies: &'a Copies,
    pub whole: &'a Audit,
    pub broken: &'a Audit,
}

/// Follows such files through the audits of one incarnation. Returns how many there were, and those that lost a block.
pub(super) fn follow<'a>(audits: &'a [Audit], is_restored: impl Fn(InodeId, &Audit) -> bool) -> (usize, Vec<Loss<'a>>) {
    let mut seen = BTreeSet::new();
    let mut last_whole = BTreeMap::<InodeId, &Audit>::new();
    let mut followed = 0;
    let mut losses = Vec::new();

    for audit in audits {
        for (&file, copies) in &audit.files {
            let is_first_sight = seen.insert(file);
            let whole = last_whole.remove(&file);
            if copies.object != Some(false) {
                continue;
            }

            match whole {
                Some(whole) if !copies.missing.is_empty() => losses.push(Loss { file, copies, whole, broken: audit }),
                Some(_) => {
                    last_whole.insert(file, audit);
                }
                None if is_first_sight && is_cached(copies) && is_restored(file, audit) => {
                    last_whole.insert(file, audit);
                    followed += 1;
                }
                None => {}
            }
        }
    }
    (followed, losses)
}

fn is_cached(copies: &Copies) -> bool {
    copies.missing.is_empty() && copies.unattended.is_empty()
}
