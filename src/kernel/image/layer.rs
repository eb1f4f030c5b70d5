//! One tar file, unpacked: the content of its files in one real file, and a list of its members. No name in it reaches the machine.
//!
//! In the cache, the list follows the content. The last 16 bytes have the list's offset and its checksum.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::num::NonZeroU32;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use stormglass_lab::trace::{Digest, Rolling};
use stormglass_lab::world::disk::ExtendedAttributes;
use tar::EntryType;

use super::cache::Cache;
use super::compression::decompressed;
use super::data::Place;
use super::tree::{Content, Entry, HardLinks, MOST_ENTRIES, Tree};
use super::{Data, Opened, invalid};

/// Bytes of an archive, and of its layers together.
pub const LARGEST: u64 = 4 << 30;
const LONGEST_PATH: usize = 4096;
/// What may follow the last member, such as padding.
const LONGEST_TAIL: u64 = 16 << 20;
const TRAILER: u64 = 16;

#[derive(Serialize, Deserialize)]
pub enum Kind {
    Directory,
    Link(String),
    HardLink(String),
    Pipe,
    /// A device only hides what lower layers have, since a runtime makes `/dev` itself.
    Device,
    /// Its content is in the real file with this number.
    File {
        pack: usize,
        start: u64,
        len: u64,
        digest: u128,
    },
    Inline(Vec<u8>),
}

#[derive(Serialize, Deserialize)]
pub struct Member {
    pub path: String,
    pub kind: Kind,
    pub permissions: u32,
    pub modified: u64,
    pub owner: [u32; 2],
    pub extended: ExtendedAttributes,
}

impl Member {
    /// None for a hard link and for a device.
    pub fn entry(&self, packs: &[Arc<File>]) -> Option<Entry> {
        let content = match &self.kind {
            Kind::Directory => Content::Directory,
            Kind::Link(target) => Content::Link(target.clone()),
            Kind::Pipe => Content::Pipe,
            Kind::File { pack, start, len, digest } => {
                let place = Place::Packed(packs.get(*pack)?.clone(), *start);
                Content::File(Data { len: *len, digest: Digest(*digest), place })
            }
            Kind::Inline(bytes) => Content::File(Data::of(bytes)),
            Kind::HardLink(_) | Kind::Device => return None,
        };

        let extended = (!self.extended.is_empty()).then(|| Arc::new(self.extended.clone()));
        Some(Entry {
            content,
            permissions: self.permissions,
            modified: self.modified,
            owner: self.owner,
            extended,
            hard_links: None,
        })
    }
}

pub struct Layer {
    pack: Arc<File>,
    members: Vec<Member>,
}

/// A digest of the OCI texts, without its `sha256:`.
pub fn hexadecimal(hash: Sha256) -> String {
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

fn read_member(mut member: tar::Entry<'_, impl Read>, pack: &Arc<File>) -> io::Result<Option<Member>> {
    if member.path_bytes().len().max(member.link_name_bytes().map_or(0, |name| name.len())) > LONGEST_PATH {
        return Err(invalid(format!("it has a path of more than {LONGEST_PATH} bytes")));
    }
    let path = String::from_utf8_lossy(&member.path_bytes()).into_owned();
    let target = member.link_name_bytes().map(|name| String::from_utf8_lossy(&name).into_owned()).unwrap_or_default();
    let header = member.header().clone();
    let size = member.size();

    let kind = match header.entry_type() {
        EntryType::Directory => Kind::Directory,
        EntryType::Symlink => Kind::Link(target),
        EntryType::Link => Kind::HardLink(target),
        EntryType::Fifo => Kind::Pipe,
        EntryType::Char | EntryType::Block => Kind::Device,
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
            match Data::packed(&mut member, pack, LARGEST)? {
                Data { len, digest, place: Place::Packed(_, start) } if len >= size => {
                    Kind::File { pack: 0, start, len, digest: digest.0 }
                }
                _ => return Err(invalid(format!("it ends within {path}"))),
            }
        }
        _ => return Ok(None),
    };

    let mut extended = ExtendedAttributes::new();
    for record in member.pax_extensions()?.into_iter().flatten().flatten() {
        if let Some(name) = record.key().ok().and_then(|key| key.strip_prefix("SCHILY.xattr.")) {
            extended.insert(name.into(), record.value_bytes().into());
        }
    }

    let owner = [header.uid(), header.gid()].map(|id| id.unwrap_or(0) as u32);
    let permissions = header.mode().unwrap_or(0) & 0o7777;
    Ok(Some(Member { path, kind, permissions, modified: header.mtime().unwrap_or(0), owner, extended }))
}

/// Marks a file of the tree as one that has so many more names, and returns its entry. None if it is missing.
fn share_inode(tree: &mut Tree, path: &str, more_names: u32) -> Option<Entry> {
    let mut entry = tree.get(path)?.clone();
    if entry.hard_links.is_some() || entry.is_directory() {
        return Some(entry);
    }

    // The content counts too, since a later layer may put another file with hard links at this path.
    let mut hash = Rolling::default();
    hash.bytes(path.as_bytes());
    hash.word(entry.modified);
    if let Content::File(data) = &entry.content {
        hash.bytes(&data.digest.0.to_le_bytes());
    }

    let inode = hash.digest().0 as u64 >> 16;
    entry.hard_links = Some(HardLinks { inode, count: NonZeroU32::MIN.saturating_add(more_names) });
    tree.insert(path, entry.clone());
    Some(entry)
}

impl Layer {
    /// Reads a tar file that is not compressed to its end.
    pub fn unpack(from: impl Read, pack: Arc<File>) -> io::Result<Self> {
        let mut archive = tar::Archive::new(from);
        let mut members = Vec::new();
        for member in archive.entries()? {
            members.extend(read_member(member?, &pack)?);
            if members.len() > MOST_ENTRIES {
                return Err(invalid(format!("an image has at most {MOST_ENTRIES} files")));
            }
        }

        // A checksum comes after the last member.
        io::copy(&mut archive.into_inner().take(LONGEST_TAIL), &mut io::sink())?;
        Ok(Self { pack, members })
    }

    /// The layer from the cache, which unpacks it at first. Returns its digest too.
    /// That digest is computed, because an archive may claim the digest of another layer.
    pub fn of_blob(cache: &Cache, blob: &Opened) -> io::Result<(String, Self)> {
        let mut hash = Sha256::new();
        let mut from = blob.clone().reader();
        let mut buffer = vec![0; 1 << 16];
        while let len @ 1.. = from.read(&mut buffer)? {
            hash.update(&buffer[..len]);
        }

        let digest = hexadecimal(hash);
        if let Some(layer) = Self::cached(cache, &digest) {
            return Ok((digest, layer));
        }

        cache.write(|draft| {
            let layer = Self::unpack(decompressed(blob.clone().reader())?, draft.file.clone())?;

            // A mapping of the last file must not show the list.
            let start = layer.size()?.next_multiple_of(4096);
            let list = postcard::to_vec(&layer.members).map_err(io::Error::other)?;
            let trailer = [start, crc32c::crc32c(&list).into()].map(u64::to_le_bytes).concat();
            draft.file.write_all_at(&[list, trailer].concat(), start)?;

            cache.keep(&draft, &format!("layer-{digest}"));
            Ok((digest.clone(), layer))
        })
    }

    /// None if the cache lacks the layer, or its entry is damaged.
    pub fn cached(cache: &Cache, digest: &str) -> Option<Self> {
        let is_digest = digest.len() == 64 && digest.bytes().all(|byte| byte.is_ascii_hexdigit());
        let pack = cache.open(&format!("layer-{digest}")).filter(|_| is_digest)?;
        let end = pack.metadata().ok()?.len().checked_sub(TRAILER)?;

        let mut trailer = [[0; 8]; 2];
        pack.read_exact_at(trailer.as_flattened_mut(), end).ok()?;
        let [start, checksum] = trailer.map(u64::from_le_bytes);

        let mut list = vec![0; end.checked_sub(start)? as usize];
        pack.read_exact_at(&mut list, start).ok()?;
        let members = postcard::from_bytes(&list).ok().filter(|_| u64::from(crc32c::crc32c(&list)) == checksum)?;
        Some(Self { pack, members })
    }

    pub fn size(&self) -> io::Result<u64> {
        Ok(self.pack.metadata()?.len())
    }

    /// Lays it over the tree. A whiteout removes only what lower layers have, wherever it stands in its own layer.
    pub fn apply(&self, tree: &mut Tree) -> io::Result<()> {
        let mut own = BTreeSet::new();

        let mut links_to: BTreeMap<&str, u32> = BTreeMap::new();
        for member in &self.members {
            if let Kind::HardLink(target) = &member.kind {
                *links_to.entry(target).or_default() += 1;
            }
        }

        for member in &self.members {
            tree.require_room()?;
            let path = tree.resolve(&member.path, false);
            let (directory, name) = path.rsplit_once('/').unwrap_or_default();

            let entry = match (name.strip_prefix(".wh."), &member.kind) {
                (Some(".wh..opq"), _) => {
                    tree.remove_within(directory, |path| !own.contains(path));
                    continue;
                }
                (Some(name), _) => {
                    let hidden = format!("{directory}/{name}");
                    tree.remove_within(&hidden, |path| !own.contains(path));
                    if !own.contains(&hidden) {
                        tree.remove(&hidden);
                    }
                    continue;
                }
                (_, Kind::HardLink(target)) => {
                    let missing = || invalid(format!("{path} is a hard link to {target:?}, which is missing"));
                    let first_name = tree.resolve(target, false);
                    Some(share_inode(tree, &first_name, links_to[target.as_str()]).ok_or_else(missing)?)
                }
                _ => member.entry(std::slice::from_ref(&self.pack)),
            };

            match entry {
                Some(entry) => tree.insert(&path, entry),
                None => tree.remove(&path),
            }
            let mut above = path.as_str();
            while own.insert(above.to_owned()) {
                above = above.rsplit_once('/').unwrap_or_default().0;
            }
        }
        Ok(())
    }
}
