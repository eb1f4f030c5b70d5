//! Tells whether a crash has left a part of an entry in the Raft log of a master. Ratis does not start on such a log.

use crate::base::HostId;
use crate::world::lab::Lab;

/// All that a master logs if Ratis does not start: Alluxio's own message has a placeholder that Java cannot parse.
pub const RATIS_DOES_NOT_START: &str = "can't parse argument number";
/// How a report quotes that exit, if the master's log is torn.
pub const TORN_ENTRY: &str = "Ratis does not start, since the last entry of its log is torn";

const HEADER: &[u8] = b"RaftLog1";
const CHECKSUM_LEN: usize = 4;
const SECTOR: usize = 512;

/// Whether the open segment of a Raft log on this host is torn.
pub fn has_torn_log(lab: &Lab, host: HostId) -> bool {
    lab.disks.mounts(host).into_iter().any(|(_, disk)| {
        let found = lab.disks.look(disk, |files| {
            let mut segments = files.walk().into_iter().filter(|(path, _)| path.contains("/log_inprogress_"));
            segments.any(|(_, content)| content.is_some_and(is_torn))
        });
        found.unwrap_or(false)
    })
}

/// A segment is filled with zeros in advance. Each entry has a length, that many bytes, and a CRC-32C of both.
fn is_torn(segment: &[u8]) -> bool {
    let mut start = HEADER.len();

    while let Some(len) = segment.get(start..).and_then(len_of_entry) {
        if segment[start] == 0 {
            // The first sector of an entry is lost, or the log ends here.
            return segment[start..].iter().any(|byte| *byte != 0);
        }

        let Some(entry) = segment.get(start..start + len) else { return false };
        let (content, checksum) = entry.split_at(len - CHECKSUM_LEN);
        if checksum != crc32c::crc32c(content).to_be_bytes() {
            // Any other damage than a sector of zeros has another cause.
            let later_sectors = entry.get(start.next_multiple_of(SECTOR) - start..).unwrap_or_default();
            return later_sectors.chunks(SECTOR).any(|sector| sector.iter().all(|byte| *byte == 0));
        }
        start += len;
    }
    false
}

/// With its checksum, and with the length itself, which is a varint of protobuf.
fn len_of_entry(entry: &[u8]) -> Option<usize> {
    let mut len = 0;

    for (index, byte) in entry.iter().take(4).enumerate() {
        len |= usize::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return Some(index + 1 + len + CHECKSUM_LEN);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An entry of a real Ratis 2.3.0.
    const ENTRY: [u8; 13] = [0x08, 0x08, 0x02, 0x10, 0x0a, 0x2a, 0x02, 0x08, 0x09, 0xd0, 0x2d, 0x3d, 0x1c];
    /// The last of these entries begins 10 bytes before the end of the first sector.
    const ENTRIES: usize = 39;

    fn changed(change: impl FnOnce(&mut [u8])) -> Vec<u8> {
        let mut segment = [HEADER, &ENTRY.repeat(ENTRIES), &[0; SECTOR]].concat();
        change(&mut segment);
        segment
    }

    #[test]
    fn only_an_entry_that_has_lost_one_of_its_sectors_is_torn() {
        assert!(is_torn(&changed(|segment| segment[SECTOR..].fill(0))));
        assert!(is_torn(&changed(|segment| segment[SECTOR - 10..SECTOR].fill(0))));

        assert!(!is_torn(&changed(|_| {})));
        assert!(!is_torn(&changed(|segment| segment[SECTOR - 10..].fill(0))));
        assert!(!is_torn(&changed(|segment| segment[SECTOR] ^= 1)));
        assert!(!is_torn(b""));
    }
}
