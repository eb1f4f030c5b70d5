//! What a container runtime needs of an image.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use stormglass_lab::__private::PageCache;
use stormglass_lab::base::HostId;
use stormglass_lab::rt::backend::Files;
use stormglass_lab::world::disk::{Attributes, Disks};

pub use super::archive::{cached as cached_archive, read as read_archive, read_file as read_archive_file};
pub use super::export::export;
pub use super::shared::{Copies, SharedImage};
use super::tree::{Content, EPOCH, Entry, Tree};
use super::{Data, Image, paths};
use crate::container::volumes::mode_for_group;
use crate::file_mode::DIRECTORY;

/// Bytes that a volume may start with. A simulated disk is in memory.
const LARGEST_VOLUME: u64 = 1 << 30;

/// What an image says about its program.
#[derive(Default, Clone, serde::Serialize, serde::Deserialize)]
pub struct Config {
    pub entrypoint: Vec<String>,
    pub arguments: Vec<String>,
    pub environment: Vec<String>,
    pub directory: String,
    pub user: [u32; 2],
    /// Whether its `USER` has a group too.
    pub names_group: bool,
    /// As Docker stores it.
    pub healthcheck: Value,
    pub stop_signal: Option<String>,
    pub volumes: Vec<String>,
}

/// The name of an image, without the parts that Docker and Podman add by default.
#[derive(PartialEq, Eq)]
pub struct Reference<'a> {
    pub repository: &'a str,
    pub tag: Option<&'a str>,
    /// With its algorithm, as in `sha256:0a1b`.
    pub digest: Option<&'a str>,
}

/// Which image of an archive is meant.
#[derive(Debug, Clone, Copy)]
pub enum Wanted<'a> {
    Only,
    /// A name picks one of several images. If it has a digest, no image with a tag can stand for it.
    Named(&'a str),
    /// The same, where the user has said that the archive has this digest. Older archives do not keep one.
    Vouched(&'a str),
}

impl<'a> Reference<'a> {
    pub fn parse(name: &'a str) -> Self {
        let (mut name, digest) = name.split_once('@').map_or((name, None), |(name, digest)| (name, Some(digest)));
        for prefix in ["index.docker.io/", "registry-1.docker.io/", "docker.io/", "library/", "localhost/"] {
            name = name.strip_prefix(prefix).unwrap_or(name);
        }

        match name.rsplit_once(':') {
            Some((repository, tag)) if !tag.contains('/') => Self { repository, tag: Some(tag), digest },
            _ => Self { repository: name, tag: None, digest },
        }
    }

    pub fn is_same_tag(&self, other: &Self) -> bool {
        self.repository == other.repository && self.tag.unwrap_or("latest") == other.tag.unwrap_or("latest")
    }
}

/// An image that has only this file or directory of the machine, as `at`.
pub fn snapshot(source: &std::path::Path, at: &str) -> io::Result<Image> {
    let mut image = Image::default();
    paths::copy(image.change(), source, at)?;
    Ok(image)
}

/// The paths of all entries of an image.
pub fn paths_in(image: &Image) -> impl Iterator<Item = &str> {
    image.tree.entries().map(|(path, _)| path.as_str())
}

/// A digest of an image's settings, and of those of its files and links that count. Their times and the directories are left out.
pub fn digest_of_files(image: &Image, counts: impl Fn(&str) -> bool) -> String {
    let files = image.tree.entries().filter(|(path, entry)| !entry.is_directory() && counts(path));
    let tree = Tree::of(files.map(|(path, entry)| (path.clone(), Entry { modified: EPOCH, ..entry.clone() })));

    Image { tree: Arc::new(tree), digest: Arc::default(), ..image.clone() }.digest().into()
}

/// The files of a volume that the kubelet provides, as its atomic writer lays them out. Each has its path and its mode.
///
/// They are in a directory whose name has the `version`, behind the link `..data`. So a new version has new inodes.
pub fn projected(files: &[(String, Vec<u8>, u32)], version: u64, modified: u64, group: Option<u32>) -> Image {
    let mut image = Image::default();
    let tree = image.change();
    let owned = |entry: Entry| Entry { modified, owner: [0, group.unwrap_or(0)], ..entry };

    let directory = format!("..{modified}.{version}");
    tree.insert(&format!("/{directory}"), owned(Entry::directory()));
    tree.insert("/..data", owned(Entry::link(directory.clone())));

    for (path, content, mode) in files {
        let mode = if group.is_some() { mode_for_group(*mode, true) } else { *mode };
        tree.insert(&format!("/{directory}{path}"), owned(Entry::file(Data::of(content), mode)));

        let first = path.split('/').nth(1).unwrap_or_default();
        tree.insert(&format!("/{first}"), owned(Entry::link(format!("..data/{first}"))));
    }
    image
}

/// An image that has only one file, with this mode and this owner.
pub fn single_file(path: &str, content: &[u8], mode: u32, owner: [u32; 2]) -> Image {
    let mut image = Image::default();
    image.change().insert(path, Entry { owner, ..Entry::file(Data::of(content), mode) });
    image
}

/// The owner and the mode of a directory of an image.
pub fn directory_at(image: &Image, path: &str) -> Option<([u32; 2], u32)> {
    image.tree.get(path).filter(|entry| entry.is_directory()).map(|entry| (entry.owner, entry.permissions))
}

pub fn config(image: &Image) -> &Config {
    image.config()
}

pub fn with_config(image: Image, config: Config) -> Image {
    Image { config: Arc::new(config), digest: Arc::default(), ..image }
}

/// The IDs of `USER[:GROUP]`, each a number or a name.
pub fn ids_of(image: &Image, user: &str) -> Result<[u32; 2], String> {
    image.ids_of(user)
}

pub fn home_of(image: &Image, user: u32) -> String {
    image
        .all_accounts()
        .into_iter()
        .find(|account| account.ids[0] == user)
        .map_or_else(|| "/".into(), |account| account.home)
}

pub fn has_path(image: &Image, path: &str) -> bool {
    image.tree.get(&image.resolve(path)).is_some()
}

pub fn is_file(image: Option<&Image>, path: &str) -> bool {
    image.and_then(|image| image.tree.get(path)).is_some_and(|entry| !entry.is_directory())
}

/// Whether `*` in the pattern can be replaced so that it is the text.
pub fn matches(pattern: &str, text: &str) -> bool {
    paths::matches(pattern, text)
}

/// Copies what an image has at `from` to a host's disk, durably and in no time. `owner` replaces the image's owners.
pub fn fill_volume(
    disks: &Disks,
    (host, to): (HostId, &str),
    (image, from): (&Image, &str),
    owner: Option<[u32; 2]>,
) -> io::Result<()> {
    let mut size = 0;
    let mut left = vec![String::new()];
    let mut copies_by_inode = BTreeMap::new();

    while let Some(below) = left.pop() {
        let source = format!("{from}{below}");
        let target = format!("{to}{below}");
        let Some(entry) = image.tree.get(&source) else { return Ok(()) };
        let attributes = attributes_of(entry, owner);

        let shared_inode = entry.hard_links.map(|links| links.inode);
        if let Some(copy) = shared_inode.and_then(|inode| copies_by_inode.get(&inode)) {
            disks.link(host, *copy, &target).result?;
            continue;
        }

        match &entry.content {
            Content::Directory => {
                if disks.find(host, &target).is_err() {
                    disks.create_dir(host, &target).result?;
                }
                left.extend(image.tree.names_in(&source).map(|name| format!("{below}/{name}")));
            }
            Content::Link(leads_to) => disks.create_node(host, &target, attributes, leads_to.as_bytes()).result?,
            Content::Pipe => disks.create_node(host, &target, attributes, &[]).result?,
            Content::File(data) => {
                size += data.len;
                if size > LARGEST_VOLUME {
                    return Err(io::Error::other("a writable volume starts with at most 1 GiB; mount it read-only"));
                }
                disks.create_node(host, &target, attributes, &data.open()?.bytes(0, data.len)?).result?;
            }
        }

        let id = disks.find(host, &target)?;
        copies_by_inode.extend(shared_inode.map(|inode| (inode, id)));
        disks.set_attributes(id, attributes)?;
        if let Some(extended) = &entry.extended {
            PageCache(disks).put_extended_attributes(id, (**extended).clone())?;
        }
    }
    PageCache(disks).make_all_durable(disks.find(host, to)?.disk)
}

fn attributes_of(entry: &Entry, owner: Option<[u32; 2]>) -> Attributes {
    // The types of `st_mode` on Linux.
    let kind = match entry.content {
        Content::Directory => DIRECTORY,
        Content::Pipe => 0o010_000,
        Content::Link(_) => 0o120_000,
        Content::File(_) => 0o100_000,
    };

    let mut attributes = Attributes::default();
    attributes.mode = kind | entry.permissions;
    attributes.owner = owner.unwrap_or(entry.owner);
    attributes.modified = Duration::from_secs(entry.modified);
    attributes.changed = Duration::from_secs(EPOCH);
    attributes
}
