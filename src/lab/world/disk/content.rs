//! The bytes of a file, as pages. A hole takes no memory.
//!
//! The pages before the first hole are one allocation, so that an oracle can borrow a file without holes as a slice.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;

use super::PAGE;
use super::ranges::{overlap, units};

#[derive(Debug, Clone, Default)]
pub(super) struct Content {
    len: usize,
    head: Vec<u8>,
    /// The later pages, by number. None overlaps `head`. They have zeros beyond `len`.
    pages: BTreeMap<usize, Box<[u8; PAGE]>>,
    /// A copy with the holes filled in, until the next change.
    flat: OnceLock<Vec<u8>>,
}

/// Copies the bytes that two slices have in common, given the offset of each in the file.
pub(super) fn copy_overlap(into: &mut [u8], into_start: usize, from: &[u8], from_start: usize) {
    let common = overlap(&(into_start..into_start + into.len()), &(from_start..from_start + from.len()));
    if !common.is_empty() {
        let source = &from[common.start - from_start..common.end - from_start];
        into[common.start - into_start..common.end - into_start].copy_from_slice(source);
    }
}

/// Zeroes the bytes of a slice that lie in `range`, given the slice's offset in the file.
pub(super) fn zero_overlap(bytes: &mut [u8], start: usize, range: &Range<usize>) {
    let common = overlap(&(start..start + bytes.len()), range);
    if !common.is_empty() {
        bytes[common.start - start..common.end - start].fill(0);
    }
}

impl Content {
    pub const fn len(&self) -> usize {
        self.len
    }

    pub fn bytes(&self) -> &[u8] {
        if self.head.len() == self.len {
            return &self.head;
        }

        self.flat.get_or_init(|| {
            let mut flat = vec![0; self.len];
            for (start, bytes) in self.pieces(0..self.len) {
                copy_overlap(&mut flat, 0, bytes, start);
            }
            flat
        })
    }

    /// The bytes of a range that are in no hole, each piece with its offset.
    pub fn pieces(&self, range: Range<usize>) -> impl Iterator<Item = (usize, &[u8])> {
        let range = overlap(&range, &(0..self.len));
        let pages = self.pages.range(units(&range, PAGE)).map(|(number, page)| (number * PAGE, &page[..]));

        [(0, &self.head[..])].into_iter().chain(pages).filter_map(move |(start, bytes)| {
            let part = overlap(&range, &(start..start + bytes.len()));
            (!part.is_empty()).then(|| (part.start, &bytes[part.start - start..part.end - start]))
        })
    }

    /// Returns how many bytes the file has there.
    pub fn read(&self, start: usize, into: &mut [u8]) -> usize {
        let count = into.len().min(self.len.saturating_sub(start));
        if start + count > self.head.len() {
            into[..count].fill(0);
        }

        for (offset, bytes) in self.pieces(start..start + count) {
            copy_overlap(into, start, bytes, offset);
        }
        count
    }

    pub fn write(&mut self, start: usize, bytes: &[u8]) {
        let end = start + bytes.len();
        self.flat.take();
        self.len = self.len.max(end);

        let mut done = start;
        let head_limit = self.pages.first_key_value().map_or(usize::MAX, |(number, _)| number * PAGE);
        if start <= self.head.len().next_multiple_of(PAGE) && start < head_limit {
            done = end.min(head_limit);
            self.head.resize(self.head.len().max(start), 0);

            copy_overlap(&mut self.head, 0, bytes, start);
            if done > self.head.len() {
                self.head.extend_from_slice(&bytes[self.head.len() - start..done - start]);
            }
        }

        for number in units(&(done..end), PAGE) {
            let page = self.pages.entry(number).or_insert_with(|| Box::new([0; PAGE]));
            copy_overlap(&mut page[..], number * PAGE, bytes, start);
        }
    }

    /// Turns a range into zeros. The length stays.
    pub fn clear(&mut self, range: Range<usize>) {
        self.flat.take();

        if range.end >= self.head.len() {
            self.head.truncate(range.start);
        } else {
            zero_overlap(&mut self.head, 0, &range);
        }

        let is_emptied = |number: &usize, page: &mut Box<[u8; PAGE]>| {
            zero_overlap(&mut page[..], number * PAGE, &range);
            **page == [0; PAGE]
        };
        for page in self.pages.extract_if(units(&range, PAGE), is_emptied) {
            drop(page);
        }
    }

    pub fn set_len(&mut self, len: usize) {
        self.clear(len..self.len.max(len));
        self.len = len;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(100))]

        #[test]
        fn pages_read_as_one_vector(changes in prop::collection::vec((0..4u8, 0..20usize, 1..9usize, 0..2usize), 1..12)) {
            let mut content = Content::default();
            let mut model = Vec::new();

            for ((kind, start, len, skew), byte) in changes.into_iter().zip(1..) {
                let range = start * 1024 + skew..(start + len) * 1024;
                match kind {
                    0 => {
                        content.set_len(range.start);
                        model.resize(range.start, 0);
                    }
                    1 => {
                        zero_overlap(&mut model, 0, &range);
                        content.clear(range);
                    }
                    _ => {
                        content.write(range.start, &vec![byte; range.len()]);
                        model.resize(model.len().max(range.end), 0);
                        model[range].fill(byte);
                    }
                }

                let mut read = vec![0xff; model.len() + 1];
                let count = content.read(0, &mut read);
                prop_assert!(content.bytes() == model && read[..count] == model);
            }
        }
    }
}
