//! Frames in a file that somebody else keeps: encoded for one append each, and read from wherever the last read ended. Pure.
//!
//! Whoever writes such a file appends nothing after a frame of which he does not know whether it is there. So what cannot be read
//! at the end was never acknowledged, and what cannot be read before another frame is damage.

use super::JournalError;
use super::record::{Batch, Entry, Record, entry, records};
use super::scan::{Tail, scan};

/// What was found.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Frames {
    /// All entries of the whole frames.
    pub entries: Vec<Entry>,
    /// Bytes of those frames.
    pub bytes: u64,
    /// The number that the next frame must have.
    pub next: u64,
}

/// The changes as the frame with this number.
///
/// # Errors
/// [`JournalError::TooLarge`].
pub fn encode_frame(number: u64, batch: &Batch) -> Result<Vec<u8>, JournalError> {
    let mut bytes = Vec::with_capacity(batch.len());
    batch.frame(number, &mut bytes)?;
    Ok(bytes)
}

/// The frames at the beginning of `bytes`, the first of which has the number `next`. What follows them is not whole yet, or never
/// will be. `file` and `offset` say where this is, for errors.
///
/// # Errors
/// [`JournalError::Corrupt`].
pub fn decode_frames(bytes: &[u8], next: u64, (file, offset): (&str, u64)) -> Result<Frames, JournalError> {
    let (frames, tail) = scan(bytes, Some(next));
    if let Tail::Rotten { at, why } = tail {
        return Err(JournalError::corrupt(file, offset + at as u64, why));
    }
    let mut found = Frames { next, ..Frames::default() };
    for frame in frames {
        let body = &bytes[frame.body.clone()];
        let corrupt =
            |(at, why): (usize, &str)| JournalError::corrupt(file, offset + (frame.body.start + at) as u64, why);
        for record in records(body).map_err(corrupt)? {
            let Record::Entry { at, .. } = record else { continue };
            let start = at.start;
            found.entries.push(entry(&body[at]).ok_or_else(|| corrupt((start, "an entry that cannot be read")))?);
        }
        (found.bytes, found.next) = (frame.body.end as u64, frame.batch + 1);
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(number: u64, index: u64) -> Vec<u8> {
        let mut batch = Batch::new();
        batch.append(index, 3, b"payload");
        encode_frame(number, &batch).unwrap()
    }

    #[test]
    fn reading_goes_on_where_it_ended() {
        let file = [frame(0, 7), frame(1, 8), frame(2, 9)].concat();
        let (mut next, mut at, mut indexes) = (0, 0, Vec::new());
        for end in 0..=file.len() {
            let found = decode_frames(&file[at..end], next, ("log", at as u64)).unwrap();
            indexes.extend(found.entries.iter().map(|entry| entry.index));
            (next, at) = (found.next, at + found.bytes as usize);
        }
        assert_eq!((indexes, next, at), (vec![7, 8, 9], 3, file.len()));
    }

    #[test]
    fn what_is_not_whole_is_damage_only_if_more_follows() {
        let torn = frame(1, 8)[..20].to_vec();
        let found = decode_frames(&[frame(0, 7), torn.clone()].concat(), 0, ("log", 0)).unwrap();
        assert_eq!((found.entries.len(), found.next), (1, 1));
        let error = decode_frames(&[frame(0, 7), torn, frame(2, 9)].concat(), 0, ("log", 0)).unwrap_err();
        assert!(error.to_string().contains(&format!("log: corrupt at byte {}", frame(0, 7).len())), "{error}");
    }
}
