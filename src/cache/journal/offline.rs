//! Reads the entries of journal segments from their bytes, without recovery and without I/O.

use std::collections::BTreeMap;

use super::record::{Entry, Record, Slot, entry, records};
use super::scan::scan;

/// The last value that `segments`, oldest first, give to a slot.
pub(crate) fn slot<'a>(segments: impl Iterator<Item = &'a [u8]>, wanted: Slot) -> Option<&'a [u8]> {
    let mut last = None;
    for bytes in segments {
        for frame in scan(bytes, None).0 {
            let body = &bytes[frame.body];
            for record in records(body).unwrap_or_default() {
                if let Record::Put { slot, value } = record
                    && slot == wanted
                {
                    last = Some(&body[value]);
                }
            }
        }
    }
    last
}

/// The entries by index that `segments`, oldest first, leave. Each segment is read up to its first damaged frame.
pub(crate) fn entries<'a>(segments: impl Iterator<Item = &'a [u8]>) -> BTreeMap<u64, Entry> {
    let mut entries = BTreeMap::new();
    for bytes in segments {
        for frame in scan(bytes, None).0 {
            let body = &bytes[frame.body];
            for record in records(body).unwrap_or_default() {
                match record {
                    Record::Entry { index, at, .. } => entries.extend(entry(&body[at]).map(|entry| (index, entry))),
                    Record::Truncate { from } => drop(entries.split_off(&from)),
                    Record::Purge { below } => entries = entries.split_off(&below),
                    Record::Put { .. } | Record::Start { .. } | Record::Seal { .. } => {}
                }
            }
        }
    }
    entries
}
