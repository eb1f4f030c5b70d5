//! Names the versions of a file in a directory.
//!
//! A fingerprint is `INODE-MTIME-LENGTH-CTIME`. Only the last part tells that a file was rewritten with its old length and time, but a
//! rename, a link or a `chmod` changes it too. A simulated disk has no such time, and neither have the journals of release 0.1.7 and older.

use crate::rt::fs::unix::Status;

/// Names one version of a file. A hard link has the same one.
pub fn fingerprint(found: &Status) -> String {
    match found.changed {
        Some((seconds, nanoseconds)) => format!("{}-{seconds:x}.{nanoseconds:x}", identity(found)),
        None => identity(found),
    }
}

/// The part of a fingerprint that a rename keeps.
pub(super) fn identity(found: &Status) -> String {
    let (seconds, nanoseconds) = found.modified.unwrap_or_default();
    format!("{:x}-{seconds:x}.{nanoseconds:x}-{:x}", found.inode, found.len)
}

/// The [`identity`] in a fingerprint. That of another kind of under-store is returned whole.
pub(crate) fn identity_in(fingerprint: &str) -> &str {
    match Stamp::of(fingerprint).and_then(|stamp| stamp.changed) {
        Some(changed) => &fingerprint[..fingerprint.len() - changed.len() - 1],
        None => fingerprint,
    }
}

/// Whether two fingerprints are of one file, which may have been renamed or linked in between.
pub(crate) fn is_same_file(one: &str, other: &str) -> bool {
    identity_in(one) == identity_in(other)
}

pub(crate) fn has_change_time(fingerprint: &str) -> bool {
    identity_in(fingerprint) != fingerprint
}

/// Whether `found` is the version `known`, as far as that fingerprint tells.
pub(crate) fn is_version(known: &str, found: &str) -> bool {
    known == found || known == identity_in(found)
}

/// Whether `found` has the length and modification time of the version `known`, as a copy has. `cp -a` keeps all of that time, and
/// plain `tar` only the seconds.
pub(crate) fn looks_alike(known: &str, found: &str) -> bool {
    let (Some(original), Some(copy)) = (Stamp::of(known), Stamp::of(found)) else { return known == found };

    let has_time = (original.seconds, original.nanoseconds) != ("0", "0") || original.changed.is_some();
    let has_same_time = copy.seconds == original.seconds && [original.nanoseconds, "0"].contains(&copy.nanoseconds);
    is_same_file(known, found) || has_time && has_same_time && copy.length == original.length
}

/// The parts of a [`fingerprint`] after the inode.
struct Stamp<'a> {
    seconds: &'a str,
    nanoseconds: &'a str,
    length: &'a str,
    changed: Option<&'a str>,
}

impl<'a> Stamp<'a> {
    fn of(fingerprint: &'a str) -> Option<Self> {
        if !fingerprint.bytes().all(|byte| byte.is_ascii_hexdigit() || b"-.".contains(&byte)) {
            return None;
        }

        let mut parts = fingerprint.splitn(4, '-').skip(1);
        let (seconds, nanoseconds) = parts.next()?.split_once('.')?;
        Some(Self { seconds, nanoseconds, length: parts.next()?, changed: parts.next() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: &str = "7-5e.3-10-60.1";

    #[test]
    fn only_the_time_of_the_last_change_tells_a_rewritten_file() {
        let rewritten = "7-5e.3-10-61.2";

        assert!(is_version(KNOWN, KNOWN) && !is_version(KNOWN, rewritten));
        assert!(is_same_file(KNOWN, rewritten) && looks_alike(KNOWN, rewritten));
    }

    #[test]
    fn a_stored_fingerprint_without_that_time_still_names_its_file() {
        assert!(is_version("7-5e.3-10", KNOWN) && !has_change_time("7-5e.3-10"));
        assert!(!is_version("8-5e.3-10", KNOWN));
    }

    #[test]
    fn a_copy_keeps_the_length_and_at_least_the_seconds() {
        for (found, is_alike) in [("9-5e.3-10-70.0", true), ("9-5e.0-10-70.0", true), ("9-5e.4-10-70.0", false)] {
            assert_eq!(looks_alike(KNOWN, found), is_alike, "{found}");
        }
        assert!(!looks_alike(KNOWN, "9-5e.3-11-70.0"));
        assert!(!looks_alike("7-0.0-10", "9-0.0-10"), "a simulated disk has no times");
    }

    #[test]
    fn an_entity_tag_is_never_taken_apart() {
        assert_eq!(identity_in("\"a-b.c-d-e\""), "\"a-b.c-d-e\"");
    }
}
