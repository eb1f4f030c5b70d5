//! Passes an image to other processes, so that all runs of a hunt have the same one.
//!
//! The files that the image takes from the machine are copied into the cache first. So no later installation changes them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use stormglass_lab::trace::Rolling;

use super::cache::Cache;
use super::data::Place;
use super::layer::{Kind, Member};
use super::tree::{Content, Entry, HardLinks, Tree};
use super::users::Account;
use super::{Data, Image, invalid, memory_file};

/// The members follow it one by one, so that a reader needs no list of them beside its tree.
#[derive(Serialize, Deserialize)]
struct Description {
    /// The paths under which the sharing process has its real files.
    packs: Vec<String>,
    member_count: usize,
    /// As JSON, because it has a JSON value.
    config: String,
    accounts: Vec<Account>,
    digest: String,
}

/// Keeps an image open for other processes of this user, until it is dropped.
pub struct SharedImage {
    description: File,
    _packs: Vec<Arc<File>>,
}

/// What becomes of the copies of the machine's files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Copies {
    /// They stay in the cache, for the next command.
    Kept,
    /// They end with this process, since they may be secrets.
    Dropped,
}

fn path_of(file: &File) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd())
}

/// A copy of the files that an image has on the machine, and the offset of each by its digest.
fn copy_from_machine(tree: &Tree, copies: Copies) -> io::Result<(Arc<File>, BTreeMap<u128, u64>)> {
    let mut files = BTreeMap::new();
    for (_, entry) in tree.entries() {
        if let Content::File(data @ Data { place: Place::Machine(..), .. }) = &entry.content {
            files.insert(data.digest.0, data);
        }
    }

    let mut hash = Rolling::default();
    let mut starts = BTreeMap::new();
    let mut end = 0_u64;
    for (digest, data) in &files {
        hash.bytes(&digest.to_le_bytes());
        starts.insert(*digest, end.next_multiple_of(4096));
        if data.len > 0 {
            end = end.next_multiple_of(4096) + data.len;
        }
    }

    let cache = Cache::of_user()?;
    let name = format!("files-{}", hash.digest());
    if let Some(pack) = cache.open(&name).filter(|pack| pack.metadata().is_ok_and(|status| status.len() == end)) {
        return Ok((pack, starts));
    }

    let pack = cache.write(|draft| {
        for data in files.values() {
            if Data::packed(data.open()?.reader(), &draft.file, u64::MAX)?.digest != data.digest {
                return Err(io::Error::other("a file has changed while the image was made; try again"));
            }
        }
        if copies == Copies::Kept {
            cache.keep(&draft, &name);
        }
        Ok(draft.file.clone())
    })?;
    Ok((pack, starts))
}

impl SharedImage {
    /// Copies what the image takes from the machine into the cache.
    pub fn new(image: &Image, copies: Copies) -> io::Result<Self> {
        let (pack, starts) = copy_from_machine(&image.tree, copies)?;
        let mut packs = vec![pack];

        let mut members = Vec::new();
        let mut member_count = 0;
        for (path, entry) in image.tree.entries() {
            let kind = match &entry.content {
                Content::Directory => Kind::Directory,
                Content::Link(target) => Kind::Link(target.clone()),
                Content::Pipe => Kind::Pipe,
                Content::File(Data { place: Place::Memory(bytes), .. }) => Kind::Inline(bytes.to_vec()),
                Content::File(Data { place: Place::Machine(..), len, digest }) => {
                    Kind::File { pack: 0, start: starts[&digest.0], len: *len, digest: digest.0 }
                }
                Content::File(Data { place: Place::Packed(file, start), len, digest }) => {
                    let pack = packs.iter().position(|known| Arc::ptr_eq(known, file)).unwrap_or(packs.len());
                    if pack == packs.len() {
                        packs.push(file.clone());
                    }
                    Kind::File { pack, start: *start, len: *len, digest: digest.0 }
                }
            };

            let member = Member {
                path: path.clone(),
                kind,
                permissions: entry.permissions,
                modified: entry.modified,
                owner: entry.owner,
                extended: entry.extended.as_deref().cloned().unwrap_or_default(),
            };
            postcard::to_extend(&(member, entry.hard_links), &mut members).map_err(io::Error::other)?;
            member_count += 1;
        }

        let described = Description {
            packs: packs.iter().map(|pack| path_of(pack)).collect(),
            member_count,
            config: serde_json::to_string(&*image.config)?,
            accounts: image.accounts.clone(),
            digest: image.digest().into(),
        };
        let mut description = memory_file()?;
        description.write_all(&postcard::to_vec(&described).map_err(io::Error::other)?)?;
        description.write_all(&members)?;
        Ok(Self { description, _packs: packs })
    }

    /// What another process passes to [`Self::open`].
    pub fn path(&self) -> String {
        path_of(&self.description)
    }

    /// The image that another process shares under this path.
    pub fn open(path: &str) -> io::Result<Image> {
        let bytes = std::fs::read(path)?;
        let (described, mut rest) = postcard::take_from_bytes::<Description>(&bytes).map_err(io::Error::other)?;
        let packs =
            described.packs.iter().map(|path| File::open(path).map(Arc::new)).collect::<io::Result<Vec<_>>>()?;

        let mut entries = Vec::with_capacity(described.member_count);
        while !rest.is_empty() {
            let member: Member;
            let hard_links: Option<HardLinks>;
            ((member, hard_links), rest) = postcard::take_from_bytes(rest).map_err(io::Error::other)?;
            let entry = member.entry(&packs).ok_or_else(|| invalid("the description of the image is damaged"))?;
            entries.push((member.path, Entry { hard_links, ..entry }));
        }

        Ok(Image {
            tree: Arc::new(Tree::of(entries)),
            config: Arc::new(serde_json::from_str(&described.config)?),
            accounts: described.accounts,
            digest: Arc::new(OnceLock::from(described.digest)),
        })
    }
}
