//! Backups: what `fsadmin backup` writes, and how masters without metadata begin from one
//! (`alluxio.master.journal.init.from.backup`).
//!
//! A file is a magic, the CRC-32C of what follows, and an image of the state. It holds what the journal holds: keep it as safe.

use std::io;

use stormglass_planted::Bug;

use super::service::Service;
use super::state::{Command, Part, State};
use crate::rt::{chance, fs};
use crate::wire::rpc::FRAME_MAX;
use crate::wire::{FsError, HiddenBytes};

const MAGIC: [u8; 4] = *b"SGbk";
/// A larger backup does not travel in one message, but in pages.
const IMAGE_MAX: usize = FRAME_MAX / 2;
/// Bytes of one page, and of one journal entry that takes a backup over.
pub(super) const PART_BYTES: usize = 512 << 10;

/// Why there is no beginning from a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// It cannot be read.
    #[error("cannot read the backup {path}: {error}")]
    Unreadable {
        /// The file.
        path: String,
        /// Why.
        error: io::Error,
    },
    /// It is none, or damaged.
    #[error("{path} is no whole backup of a master's metadata; name another one, or start without")]
    Damaged {
        /// The file.
        path: String,
    },
    /// The masters did not take it over.
    #[error("the backup was not taken over: {0}")]
    Refused(#[from] FsError),
}

/// The content of a file for an image.
pub(super) fn seal(image: &[u8]) -> Vec<u8> {
    [&MAGIC[..], &crc32c::crc32c(image).to_le_bytes(), image].concat()
}

/// The state that a file holds, if it is whole.
pub fn open(file: &[u8]) -> Option<State> {
    let (crc, image) = file.strip_prefix(&MAGIC)?.split_first_chunk()?;
    (crc32c::crc32c(image) == u32::from_le_bytes(*crc)).then(|| State::decode(image).ok())?
}

/// Writes a file so that its name shows either nothing or all of it, durably. Its directory must exist.
///
/// # Errors
/// The file system's.
pub async fn save(path: &str, content: &[u8]) -> io::Result<()> {
    let aside = format!("{path}.new");
    fs::write(&aside, content).await?;
    fs::File::open(&aside).await?.sync_all().await?;
    fs::rename(&aside, path).await?;
    if Bug::BackupNameUnsynced.is_planted() {
        return Ok(());
    }
    fs::sync_dir(path.rsplit_once('/').map(|(dir, _)| dir).filter(|dir| !dir.is_empty()).unwrap_or("/")).await
}

/// All metadata as the content of a file.
///
/// # Errors
/// `NoSpace` if there is more than a message holds.
pub(super) fn of(state: &State) -> Result<HiddenBytes, FsError> {
    let image = state.encode();
    if image.len() > IMAGE_MAX {
        return Err(FsError::NoSpace(format!("the metadata is {} bytes: ask for it in pages", image.len())));
    }
    Ok(HiddenBytes(seal(&image)))
}

/// Masters without metadata begin: with the backup that the configuration names, if it names one, and with numbers for files
/// that no cluster before had. Where there is metadata the backup is left alone, as in Alluxio. The master must lead.
///
/// # Errors
/// [`BackupError`]. The master should end: to serve without would look like a loss.
pub(super) async fn begin(service: &Service) -> Result<(), BackupError> {
    let path = service.config.init_from_backup.as_ref();
    let (fresh, numbered) = service.replica.read(|state, _| (state.is_fresh(), state.is_numbered()));
    if !fresh {
        if let Some(path) = path {
            tracing::info!(path, "there is metadata here already: the backup is left alone");
        }
        return Ok(());
    }
    let mut state = match path {
        Some(path) => read(path).await?,
        None if numbered || Bug::FilesRenumbered.is_planted() => return Ok(()),
        None => State::new(service.config.retry_cache),
    };
    // An older master could not decode the image, and would go on without the metadata.
    let needed = state.protocol_version();
    if path.is_some() && service.group.has_member_below(needed).await {
        return Err(
            FsError::Unavailable(format!("the backup needs protocol version {needed}; upgrade all masters")).into()
        );
    }

    state.number_anew(chance::stream("numbers").bits());
    let image = state.encode();
    drop(state);
    if image.len() <= PART_BYTES {
        let command = Command::Restore { image: HiddenBytes(image) };
        crate::stages::journaling(command.stage(), service.group.propose(command)).await?.result?;
    } else {
        for (offset, bytes) in (0..).step_by(PART_BYTES).zip(image.chunks(PART_BYTES)) {
            let last = offset + bytes.len() == image.len();
            let part = Part::Backup { offset: offset as u64, bytes: HiddenBytes(bytes.to_vec()), last };
            let command = Command::Part(part);
            crate::stages::journaling(command.stage(), service.group.propose(command)).await?.result?;
        }
    }
    if let Some(path) = path {
        *crate::base::lock(&service.restored) = Some(service.replica.read(|_, index| index));
        tracing::info!(path, "begins from the backup");
    }
    Ok(())
}

async fn read(path: &str) -> Result<State, BackupError> {
    let file = fs::read(path).await.map_err(|error| BackupError::Unreadable { path: path.into(), error })?;
    open(&file).ok_or_else(|| BackupError::Damaged { path: path.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_whole_or_refused() {
        let file = of(&State::new(3)).unwrap().0;
        assert_eq!(open(&file).unwrap().encode(), State::new(3).encode());
        for cut in 0..file.len() {
            assert!(open(&file[..cut]).is_none(), "cut at {cut}");
        }
        for at in 0..file.len() {
            let mut other = file.clone();
            other[at] ^= 0x10;
            assert!(open(&other).is_none(), "byte {at}");
        }
        assert!(open(&seal(b"no state")).is_none());
    }
}
