//! The state as bytes, for snapshots.
//!
//! A magic, a version, then postcard. Directory entries are not written: inodes name their parents. The journal adds the
//! checksum; decoding still doubts every byte and ends with the state's own check.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stormglass_planted::Bug;

use super::blocks::BlockMap;
use super::contested::Contested;
use super::extras::{Extra, Extras};
use super::lineage::Lineages;
use super::mounts::{Mount, MountTable};
use super::offices::{Office, Offices};
use super::path::FsPath;
use super::replaces::Replaces;
use super::retry::{Recorded, RetryCache};
use super::shares::{Head, Shares};
use super::through::WantedFiles;
use super::tree::{Inode, Kind, Tree};
use super::{Broken, State};
use crate::wire::{BlockId, InodeId, OpId, UfsRef};

const MAGIC: [u8; 4] = *b"SGst";
/// Without lineages.
const PLAIN: u16 = 2;
/// With them, after all else.
const WITH_LINEAGES: u16 = 3;
/// Then also the extras of inodes, and the parts of a backup.
const WITH_EXTRAS: u16 = 4;
/// Then also intents.
const WITH_INTENTS: u16 = 5;
/// Intents are optional, and shared blocks follow.
const WITH_SHARES: u16 = 6;
/// Then whether a block was ever shared, and the objects that uploads may replace.
const WITH_REPLACES: u16 = 7;
/// Then whether links are uploaded, once all masters speak protocol version 5.
const WITH_LINKS: u16 = 8;
/// Then the contested objects. A state is written in the oldest version that holds it.
const VERSION: u16 = 9;

/// Why bytes are not a state.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// They do not start as a state does.
    #[error("not a snapshot of a master's state")]
    Foreign,
    /// Written by another version of this program.
    #[error("snapshot version {0}, this program reads {VERSION}")]
    Version(u16),
    /// Cut short, or not what they should be.
    #[error("snapshot is damaged: {0}")]
    Malformed(String),
    /// Readable, but no state that commands could have made.
    #[error("snapshot holds an impossible state: {0}")]
    Impossible(#[from] Broken),
}

/// Written and read as one; borrowed both ways.
#[derive(Serialize, Deserialize)]
struct Image<'a> {
    retries_max: u64,
    applied: u64,
    next: u64,
    #[serde(borrow)]
    inodes: Vec<InodeImage<'a>>,
    mounts: Vec<(&'a str, Cow<'a, Mount>)>,
    blocks: Vec<(BlockId, u64)>,
    retries: Vec<(OpId, Cow<'a, Recorded>)>,
    offices: OfficesImage,
    wanted: Vec<InodeId>,
}

#[derive(Serialize, Deserialize)]
struct OfficesImage {
    cluster: Option<u64>,
    list: Vec<Office>,
    forgot: bool,
}

#[derive(Serialize, Deserialize)]
struct InodeImage<'a> {
    id: InodeId,
    parent: InodeId,
    name: &'a str,
    version: u64,
    mtime_ms: u64,
    ufs: Option<Cow<'a, UfsRef>>,
    kind: KindImage,
}

#[derive(Serialize, Deserialize)]
enum KindImage {
    Dir { loaded: bool },
    File { length: u64, block_size: u64, completed: bool },
}

impl State {
    /// The whole state. Equal states give equal bytes.
    pub fn encode(&self) -> Vec<u8> {
        self.assert_indexes();

        let image = Image {
            retries_max: self.retries.capacity() as u64,
            applied: self.applied,
            next: self.tree.next(),
            inodes: self.tree.iter().map(InodeImage::of).collect(),
            mounts: self.mounts.iter().map(|(path, mount)| (path, Cow::Borrowed(mount))).collect(),
            blocks: self.blocks.iter().collect(),
            retries: self
                .retries
                .iter()
                .filter(|_| !Bug::RetriesNotInSnapshot.is_planted())
                .map(|(op, recorded)| (op, Cow::Borrowed(recorded)))
                .collect(),
            offices: OfficesImage {
                cluster: self.offices.cluster(),
                list: self.offices.list().to_vec(),
                forgot: self.offices.forgot(),
            },
            wanted: self.wanted.iter().collect(),
        };
        let lineages: Vec<(InodeId, &Vec<InodeId>)> = self.lineages.iter().collect();
        let extras: Vec<(InodeId, &Extra)> = self.extras.iter().collect();
        let heads: Vec<(InodeId, &Head)> = self.shares.iter().collect();
        let written = if self.replaces.begun {
            let later = (&self.upgraded, heads, self.shares.begun, self.replaces.image());
            let body = (image, lineages, extras, &self.restoring, later);
            if !self.contested.is_empty() {
                postcard::to_vec(&(MAGIC, VERSION.to_le_bytes(), body, self.stores_links, self.contested.versions()))
            } else if self.mirrors {
                postcard::to_vec(&(MAGIC, WITH_LINKS.to_le_bytes(), body, self.stores_links))
            } else {
                postcard::to_vec(&(MAGIC, WITH_REPLACES.to_le_bytes(), body))
            }
        } else if self.shares.begun {
            let later = (&self.upgraded, heads);
            postcard::to_vec(&(MAGIC, WITH_SHARES.to_le_bytes(), image, lineages, extras, &self.restoring, later))
        } else if let Some(upgraded) = &self.upgraded {
            postcard::to_vec(&(MAGIC, WITH_INTENTS.to_le_bytes(), image, lineages, extras, &self.restoring, upgraded))
        } else if !extras.is_empty() || !self.restoring.is_empty() {
            postcard::to_vec(&(MAGIC, WITH_EXTRAS.to_le_bytes(), image, lineages, extras, &self.restoring))
        } else if !lineages.is_empty() {
            postcard::to_vec(&(MAGIC, WITH_LINEAGES.to_le_bytes(), image, lineages))
        } else {
            postcard::to_vec(&(MAGIC, PLAIN.to_le_bytes(), image))
        };
        match written {
            Ok(bytes) => bytes,
            Err(e) => unreachable!("plain data into memory cannot fail: {e}"),
        }
    }

    /// The state that [`State::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let body = bytes.strip_prefix(&MAGIC).ok_or(DecodeError::Foreign)?;
        let (version, body) = body.split_first_chunk().ok_or(DecodeError::Foreign)?;
        let version = u16::from_le_bytes(*version);
        if !(PLAIN..=VERSION).contains(&version) {
            return Err(DecodeError::Version(version));
        }
        let malformed = |what: &str| DecodeError::Malformed(what.into());
        let (image, mut rest) = postcard::take_from_bytes::<Image<'_>>(body).map_err(|e| malformed(&e.to_string()))?;
        let mut lineages = Lineages::default();
        if version >= WITH_LINEAGES {
            let (all, more) = postcard::take_from_bytes::<Vec<(InodeId, Vec<InodeId>)>>(rest)
                .map_err(|e| malformed(&e.to_string()))?;
            all.into_iter().for_each(|(file, inputs)| lineages.insert(file, inputs));
            rest = more;
        }
        let (mut extras, mut restoring) = (Extras::default(), Vec::new());
        if version >= WITH_EXTRAS {
            let ((all, parts), more) = postcard::take_from_bytes::<(Vec<(InodeId, Extra)>, Vec<u8>)>(rest)
                .map_err(|e| malformed(&e.to_string()))?;
            all.into_iter().for_each(|(id, extra)| extras.edit(id, |own| *own = extra));
            (restoring, rest) = (parts, more);
        }
        let (mut upgraded, mut shares) = (None, Shares::default());
        if version >= WITH_SHARES {
            let ((found, heads), more) =
                postcard::take_from_bytes::<(_, Vec<(InodeId, Head)>)>(rest).map_err(|e| malformed(&e.to_string()))?;
            heads.into_iter().for_each(|(file, head)| shares.insert(file, head));
            (upgraded, shares.begun, rest) = (found, true, more);
        } else if version == WITH_INTENTS {
            let (found, more) = postcard::take_from_bytes(rest).map_err(|e| malformed(&e.to_string()))?;
            (upgraded, rest) = (Some(found), more);
        }
        let mut replaces = Replaces::default();
        if version >= WITH_REPLACES {
            let ((has_shared, noted), more) = postcard::take_from_bytes(rest).map_err(|e| malformed(&e.to_string()))?;
            shares.begun = has_shared;
            replaces = Replaces::of(noted);
            rest = more;
        }
        let mut stores_links = false;
        if version >= WITH_LINKS {
            (stores_links, rest) = postcard::take_from_bytes(rest).map_err(|e| malformed(&e.to_string()))?;
        }
        let mut contested = Contested::default();
        if version >= VERSION {
            let (versions, more) =
                postcard::take_from_bytes::<Vec<UfsRef>>(rest).map_err(|e| malformed(&e.to_string()))?;
            versions.into_iter().for_each(|version| contested.insert(version));
            rest = more;
        }
        if !rest.is_empty() {
            return Err(malformed("bytes follow its end"));
        }
        let mut tree = Tree::bare(image.next);
        if !image.inodes.into_iter().all(|inode| tree.put(inode.into())) || !tree.link_all() {
            return Err(malformed("its inodes make no tree"));
        }
        let mut mounts = MountTable::default();
        for (path, mount) in image.mounts {
            mounts.insert(FsPath::parse(path).map_err(|e| malformed(&e.to_string()))?, mount.into_owned());
        }
        let mut blocks = BlockMap::default();
        image.blocks.into_iter().for_each(|(block, length)| blocks.insert(block, length));
        let mut retries = RetryCache::new(usize::try_from(image.retries_max).map_err(|_| malformed("retry cache"))?);
        image.retries.into_iter().for_each(|(op, recorded)| retries.record(op, recorded.into_owned()));
        let OfficesImage { cluster, list, forgot } = image.offices;
        let offices = Offices::of(cluster, list, forgot);
        let mut wanted = WantedFiles::default();
        image.wanted.into_iter().for_each(|file| wanted.insert(file));
        let state = Self {
            tree,
            mounts,
            blocks,
            retries,
            offices,
            wanted,
            lineages,
            extras,
            shares,
            replaces,
            contested,
            restoring,
            upgraded,
            mirrors: version >= WITH_LINKS,
            stores_links,
            applied: image.applied,
        };
        state.check()?;
        Ok(state)
    }
}

impl<'a> InodeImage<'a> {
    fn of(inode: &'a Inode) -> Self {
        let kind = match inode.kind {
            Kind::Dir { loaded, .. } => KindImage::Dir { loaded },
            Kind::File { length, block_size, completed } => KindImage::File { length, block_size, completed },
        };
        let ufs = inode.ufs.as_deref().map(Cow::Borrowed);
        let Inode { id, parent, version, mtime_ms, .. } = *inode;
        Self { id, parent, name: &inode.name, version, mtime_ms, ufs, kind }
    }
}

impl From<InodeImage<'_>> for Inode {
    fn from(image: InodeImage<'_>) -> Self {
        let kind = match image.kind {
            KindImage::Dir { loaded } => Kind::dir(loaded),
            KindImage::File { length, block_size, completed } => Kind::File { length, block_size, completed },
        };
        let InodeImage { id, parent, name, version, mtime_ms, ufs, .. } = image;
        Self {
            id,
            parent,
            name: Arc::from(name),
            version,
            mtime_ms,
            ufs: ufs.map(|ufs| Box::new(ufs.into_owned())),
            kind,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::master::state::Command;
    use crate::wire::master::Change;
    use crate::wire::{FsError, MountOptions};

    fn forged(forge: impl Fn(&mut Image<'_>)) -> Result<State, DecodeError> {
        let bytes = State::new(1).encode();
        let mut image: Image<'_> = postcard::from_bytes(&bytes[6..]).unwrap();
        forge(&mut image);
        let mut changed = bytes[..6].to_vec();
        postcard::to_extend(&image, &mut changed).unwrap();
        State::decode(&changed)
    }

    fn inode(id: u64, parent: u64, name: &str) -> InodeImage<'_> {
        let kind = KindImage::Dir { loaded: true };
        InodeImage { id: InodeId(id), parent: InodeId(parent), name, version: 0, mtime_ms: 0, ufs: None, kind }
    }

    #[test]
    fn impossible_states_are_refused() {
        assert!(forged(|_| ()).is_ok());
        assert!(forged(|image| image.inodes.clear()).is_err(), "no root");
        assert!(forged(|image| image.inodes.push(inode(0, 0, ""))).is_err(), "an id twice");
        assert!(forged(|image| image.inodes.push(inode(5, 0, "a"))).is_err(), "an id beyond the next");
        let push = |image: &mut Image<'_>, pairs: [(u64, u64, &'static str); 2]| {
            image.next = 9;
            image.inodes.extend(pairs.map(|(id, parent, name)| inode(id, parent, name)));
        };
        assert!(forged(|image| push(image, [(1, 2, "a"), (2, 0, "b")])).is_ok());
        assert!(forged(|image| push(image, [(1, 2, "a"), (2, 1, "b")])).is_err(), "a ring");
        assert!(forged(|image| push(image, [(1, 0, "a"), (2, 0, "a")])).is_err(), "a name twice");
        assert!(forged(|image| push(image, [(1, 0, "a"), (2, 7, "b")])).is_err(), "an orphan");
        assert!(forged(|image| image.blocks.push((BlockId(1), 1))).is_err(), "a block of a directory");
        assert!(
            forged(|image| {
                let mount = Mount { url: "x".into(), read_only: true, options: MountOptions::default() };
                image.mounts.push(("/", Cow::Owned(mount)));
            })
            .is_err()
        );
    }

    #[test]
    fn ids_run_out_with_an_error() {
        let mut state = forged(|image| image.next = BlockId::FILE_MAX - 2).unwrap();
        let mut mkdir = |index, path: &str| {
            let change = Change::Mkdir { path: path.into(), recursive: true };
            state.apply(index, &Command::Change { op: OpId { client: 0, seq: index }, wall_ms: 0, change }).result
        };
        assert!(matches!(mkdir(1, "/a/b/c"), Err(FsError::NoSpace(_))));
        assert!(mkdir(2, "/a/b").is_ok());
        assert!(matches!(mkdir(3, "/c"), Err(FsError::NoSpace(_))));
        assert_eq!(state.check(), Ok(()));
    }
}
