//! The bytes of a flow that are written and not read. A large write of shared bytes is kept without a copy.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

/// Copied writes are gathered in pieces of about this size, so that small writes make few pieces.
const GATHERED: usize = 16 << 10;

/// What a program writes.
#[derive(Clone, Copy)]
pub enum Written<'a> {
    Borrowed(&'a [u8]),
    Shared(&'a Bytes),
}

impl Written<'_> {
    pub fn len(self) -> usize {
        match self {
            Self::Borrowed(bytes) => bytes.len(),
            Self::Shared(bytes) => bytes.len(),
        }
    }
}

#[derive(Debug)]
enum Piece {
    Copied(Vec<u8>),
    Shared(Bytes),
}

impl Piece {
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Copied(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}

#[derive(Debug, Default)]
pub struct Unread {
    pieces: VecDeque<Piece>,
    /// Bytes of the first piece that were read.
    skipped: usize,
    length: usize,
}

impl Unread {
    pub fn len(&self) -> usize {
        self.length
    }

    /// Appends the first `count` bytes of `data`.
    pub fn push(&mut self, data: Written<'_>, count: usize) {
        if count == 0 {
            return;
        }
        self.length += count;

        let bytes = match data {
            Written::Shared(bytes) if count >= GATHERED / 4 => {
                return self.pieces.push_back(Piece::Shared(bytes.slice(..count)));
            }
            Written::Shared(bytes) => &bytes[..count],
            Written::Borrowed(bytes) => &bytes[..count],
        };
        match self.pieces.back_mut() {
            Some(Piece::Copied(last)) if last.len() + count <= GATHERED => last.extend_from_slice(bytes),
            _ => self.pieces.push_back(Piece::Copied(bytes.to_vec())),
        }
    }

    /// Gives `visit` the bytes in `start..end`, in order.
    pub fn visit(&self, start: usize, end: usize, mut visit: impl FnMut(&[u8])) {
        let mut ahead = self.skipped + start;
        let mut left = end - start;

        for piece in &self.pieces {
            if left == 0 {
                return;
            }
            let bytes = piece.bytes();
            if ahead >= bytes.len() {
                ahead -= bytes.len();
                continue;
            }

            let count = left.min(bytes.len() - ahead);
            visit(&bytes[ahead..ahead + count]);
            left -= count;
            ahead = 0;
        }
    }

    /// The first piece and up to `most` unread bytes in it, if it is shared.
    pub fn first_shared(&self, most: usize) -> Option<(Bytes, Range<usize>)> {
        let Piece::Shared(buffer) = self.pieces.front().filter(|_| most > 0)? else { return None };
        Some((buffer.clone(), self.skipped..buffer.len().min(self.skipped + most)))
    }

    /// Drops the first `count` bytes.
    pub fn advance(&mut self, count: usize) {
        self.length -= count;
        self.skipped += count;

        while let Some(read) = self.pieces.pop_front_if(|first| first.bytes().len() <= self.skipped) {
            self.skipped -= read.bytes().len();
        }
    }

    /// Keeps the first `length` bytes.
    pub fn truncate(&mut self, length: usize) {
        let mut kept = Vec::with_capacity(length);
        self.visit(0, length, |bytes| kept.extend_from_slice(bytes));

        *self = Self::default();
        self.push(Written::Shared(&kept.into()), length);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::Content;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn it_holds_what_one_vector_would(steps in prop::collection::vec((0..4u8, 0..3 * GATHERED / 2, 1..4usize), 0..30)) {
            let mut unread = Unread::default();
            let mut model: Vec<u8> = Vec::new();

            for (number, (step, size, divisor)) in steps.into_iter().enumerate() {
                let data = Bytes::from(Content::of("/data", number as u64).bytes(0, size));
                let present = size.min(model.len());
                match step {
                    0 | 1 => {
                        let written = if step == 0 { Written::Borrowed(&data) } else { Written::Shared(&data) };
                        unread.push(written, size / divisor);
                        model.extend_from_slice(&data[..size / divisor]);
                    }
                    2 => {
                        unread.advance(present);
                        model.drain(..present);
                    }
                    _ => {
                        unread.truncate(present);
                        model.truncate(present);
                    }
                }

                let start = model.len() - model.len() / divisor;
                let end = model.len().min(start + size);
                let mut seen = Vec::new();
                unread.visit(start, end, |bytes| seen.extend_from_slice(bytes));
                prop_assert_eq!(unread.len(), model.len());
                prop_assert!(seen == model[start..end]);
                if let Some((buffer, part)) = unread.first_shared(size) {
                    prop_assert!((1..=size).contains(&part.len()) && model.starts_with(&buffer[part]));
                }
            }
        }
    }
}
