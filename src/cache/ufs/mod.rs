//! Under-stores: where files come from when no worker has them.
//!
//! | file | what it is |
//! |---|---|
//! | `gate.rs` | what a call must name before it may change a store |
//! | `overlap.rs` | whether two mounts reach the same files |
//! | `location.rs` | URLs of web servers |
//! | `bucket.rs` | URLs of object stores |
//! | `access.rs` | how an object store is reached, from a mount's options |
//! | `redact.rs` | masks credentials in text |
//! | `index.rs` | reads the index pages of Apache and its kind |
//! | `http.rs` | HTTP/1.1 requests over [`crate::rt::net`] |
//! | `sign.rs` | signs requests for object stores |
//! | `tls.rs` | HTTPS |
//! | `upload.rs` | an object on its way up |
//! | `writable.rs` | URLs of what can be written |
//! | `fence.rs` | refuses an answer that is not of the version or range asked for |
//! | `retry.rs` | tries again, with back-off and a budget |
//! | `web.rs` | the `http://` and `https://` under-store |
//! | `object.rs` | the `oss://`, `cosn://` and `s3://` under-stores |
//! | `object_changes.rs` | the calls that change them |
//! | `conditional.rs` | changes of objects that hold for one version only |
//! | `contested.rs` | objects that a late request could take for an earlier version |
//! | `local.rs` | the `file://` under-store |
//! | `hdfs/` | the `hdfs://` and `webhdfs://` under-stores |
//! | `stores.rs` | all of them, by the URL's scheme |
//! | `mounted.rs` | brings the keys of mounts from who knows them |
//!
//! Rule: a read gives bytes of exactly one version of a file, or an error. A key of a mount is in no error and no log.

pub mod access;
pub mod bucket;
mod conditional;
mod contested;
pub(crate) mod fence;
mod gate;
pub mod hdfs;
pub mod http;
pub(crate) mod index;
#[doc(hidden)]
pub mod local;
pub mod location;
pub(crate) mod mounted;
pub(crate) mod object;
mod object_changes;
pub(crate) mod overlap;
#[doc(hidden)]
pub mod redact;
pub mod retry;
mod sign;
pub(crate) mod stores;
mod tls;
mod upload;
pub mod web;
pub mod writable;

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;

use super::wire::master::HiddenEntry;
use super::wire::{Attributes, FsError, MountInfo, UfsRef};
pub use gate::{Expendable, Modes, Removal, Target, Temporary, TermFolder};
pub use mounted::{MountSource, Mounted};
pub use object::ObjectStore;
pub use stores::{Stores, child_url};
pub use web::{WebOptions, WebStore};

/// What an under-store call gives, later.
pub type UfsFuture<'a, T> = Pin<Box<dyn Future<Output = UfsResult<T>> + Send + 'a>>;

/// Result of an under-store call.
pub type UfsResult<T> = Result<T, UfsError>;

/// An entry, and its modification time in milliseconds since the epoch if the under-store tells it.
pub type Dated = (UfsEntry, Option<u64>);

/// Requests that the work on one directory has under way at once.
pub(crate) const REQUESTS_AT_ONCE: usize = 16;

/// Something outside that holds files.
pub trait UnderStore: Send + Sync {
    /// The entries of a directory, by name.
    fn list<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<UfsEntry>>;

    /// As [`Self::list`], with modification times.
    fn list_dated<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<Dated>> {
        Box::pin(async move { Ok(self.list(dir).await?.into_iter().map(|entry| (entry, None)).collect()) })
    }

    /// As [`Self::list`], and also the objects of a bucket that a directory of the same name hides.
    #[doc(hidden)]
    fn list_with_hidden<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<UfsEntry>> {
        Box::pin(
            async move { Ok(self.list_dated_with_hidden(dir).await?.into_iter().map(|(entry, _)| entry).collect()) },
        )
    }

    /// As [`Self::list_with_hidden`], with modification times. A hidden object follows the directory of its name.
    #[doc(hidden)]
    fn list_dated_with_hidden<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<Dated>> {
        self.list_dated(dir)
    }

    /// The entries of a directory that no listing has, because the cache has no name or no kind of inode for them.
    #[doc(hidden)]
    fn list_unusable<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<HiddenEntry>> {
        let _ = dir;
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Whether the directory can be listed, without listing all of it.
    fn probe<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(async move { self.list(dir).await.map(drop) })
    }

    /// One file.
    fn stat<'a>(&'a self, url: &'a str) -> UfsFuture<'a, UfsEntry>;

    /// As [`Self::stat`], with the modification time.
    #[doc(hidden)]
    fn stat_dated<'a>(&'a self, url: &'a str) -> UfsFuture<'a, Dated> {
        Box::pin(async move { Ok((self.stat(url).await?, None)) })
    }

    /// Exactly the `length` bytes at `offset` of the version named by `fingerprint`.
    ///
    /// # Errors
    /// [`UfsError::Changed`] if the file is of another version by now.
    fn read<'a>(&'a self, url: &'a str, fingerprint: &'a str, offset: u64, length: u64) -> UfsFuture<'a, Bytes>;

    /// Refuses a place at which it can be told beforehand that no file could be stored.
    #[doc(hidden)]
    fn admit<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        let _ = url;
        Box::pin(async { Ok(()) })
    }

    /// Makes a change of this name durable that an earlier call may have left unsynced.
    #[doc(hidden)]
    fn settle<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        let _ = url;
        Box::pin(async { Ok(()) })
    }

    /// The calls that change the store of `url`, unless that store only gives.
    fn writable(&self, url: &str) -> Option<&dyn WritableStore> {
        let _ = url;
        None
    }

    /// Whether the store of `url` has modes, owners and symbolic links.
    #[doc(hidden)]
    fn keeps_attributes(&self, url: &str) -> bool {
        let _ = url;
        false
    }

    /// Whether the calls of this process alone have given the object at `url` the fingerprint `found` in place of `known`.
    #[doc(hidden)]
    fn is_own_change(&self, url: &str, known: &str, found: &str) -> bool {
        let _ = (url, known, found);
        false
    }

    /// Whether the whole store of `url` has been copied or unpacked since the last [`Self::accept_copy`].
    #[doc(hidden)]
    fn is_new_copy<'a>(&'a self, url: &'a str) -> UfsFuture<'a, bool> {
        let _ = url;
        Box::pin(async { Ok(false) })
    }

    /// A leader has compared all its files with the store of `url`.
    #[doc(hidden)]
    fn accept_copy<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        let _ = url;
        Box::pin(async { Ok(()) })
    }

    /// Whether it can be asked about `url`: it needs no mount's options for that, or was told them.
    fn knows(&self, url: &str) -> bool {
        let _ = url;
        true
    }

    /// Whether it needs a mount's options to be asked about `url`.
    fn needs_mounts(&self, url: &str) -> bool {
        let _ = url;
        false
    }

    /// These are all mounts now. Gives whether it learnt anything.
    fn learn(&self, mounts: &[MountInfo]) -> bool {
        let _ = mounts;
        false
    }
}

/// The changes of an under-store. See [`Expendable`] for what they may destroy, and [`TermFolder`] for who may make them.
pub trait WritableStore: Send + Sync {
    /// Makes the folder, if this kind of store has any. Returns the names of the other folders.
    fn open_folder<'a>(&'a self, folder: &'a TermFolder) -> UfsFuture<'a, Vec<String>> {
        let _ = folder;
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Removes the folder `name` of an earlier leader. No change of that leader succeeds afterwards.
    fn take_away<'a>(&'a self, folder: &'a TermFolder, name: &'a str) -> UfsFuture<'a, ()> {
        let _ = (folder, name);
        Box::pin(async { Ok(()) })
    }

    /// Begins an upload of `length` bytes. It gets the content type and user metadata of the object at `like`, if there is one.
    fn create<'a>(
        &'a self,
        folder: &'a TermFolder,
        upload: &'a Temporary,
        length: u64,
        like: Option<&'a str>,
    ) -> UfsFuture<'a, Box<dyn UfsWriter>>;

    /// Uploads a symbolic link.
    fn create_link<'a>(&'a self, folder: &'a TermFolder, upload: &'a Temporary, target: &'a str) -> UfsFuture<'a, ()> {
        let _ = (upload, target);
        Box::pin(async move { Err(UfsError::lacks(folder, "symbolic links")) })
    }

    /// Removes an upload. One that is not there is removed already.
    fn discard<'a>(&'a self, folder: &'a TermFolder, upload: &'a Temporary) -> UfsFuture<'a, ()>;

    /// Moves a whole upload to its place, and returns it as it is there.
    fn land<'a>(
        &'a self,
        folder: &'a TermFolder,
        upload: &'a Temporary,
        to: &'a Target,
        modes: &'a Modes,
    ) -> UfsFuture<'a, UfsEntry>;

    /// Makes a file in one request, which cannot replace another one however late it arrives. None if the name is taken, or the store has
    /// no such request. To find that out it may make and remove a file at `scratch`.
    fn put_new<'a>(
        &'a self,
        folder: &'a TermFolder,
        url: &'a str,
        bytes: Bytes,
        scratch: &'a Temporary,
    ) -> UfsFuture<'a, Option<UfsEntry>> {
        let _ = (folder, url, bytes, scratch);
        Box::pin(async { Ok(None) })
    }

    /// Copies a file, and returns the copy.
    fn copy<'a>(&'a self, folder: &'a TermFolder, from: &'a str, to: &'a Target) -> UfsFuture<'a, UfsEntry>;

    /// Renames a file, and returns it as it is afterwards.
    fn rename<'a>(
        &'a self,
        folder: &'a TermFolder,
        from: &'a str,
        to: &'a Target,
        modes: &'a Modes,
    ) -> UfsFuture<'a, UfsEntry> {
        let _ = (from, to, modes);
        Box::pin(async move { Err(UfsError::lacks(folder, "renames")) })
    }

    /// Renames a directory with all below it. It replaces at most an empty directory.
    fn rename_directory<'a>(
        &'a self,
        folder: &'a TermFolder,
        from: &'a str,
        to: &'a str,
        modes: &'a Modes,
    ) -> UfsFuture<'a, ()> {
        let _ = (from, to, modes);
        Box::pin(async move { Err(UfsError::lacks(folder, "renames")) })
    }

    /// Removes these versions of files. Returns what has become of each.
    fn remove<'a>(&'a self, folder: &'a TermFolder, versions: &'a [Expendable]) -> UfsFuture<'a, Vec<Removal>>;

    /// Makes an empty directory. One that is there is made already.
    fn make_dir<'a>(&'a self, folder: &'a TermFolder, url: &'a str, modes: &'a Modes) -> UfsFuture<'a, ()>;

    /// Removes directories, in this order, and no entry of them. A directory that has entries stays.
    fn remove_directories<'a>(&'a self, folder: &'a TermFolder, urls: &'a [String]) -> UfsFuture<'a, ()>;

    /// The same for a directory and all directories below it.
    fn prune<'a>(&'a self, folder: &'a TermFolder, url: &'a str) -> UfsFuture<'a, ()>;

    /// Sets the mode and owner of one version of a file, or without a fingerprint of a directory. Returns it as it is afterwards.
    fn set_attributes<'a>(
        &'a self,
        folder: &'a TermFolder,
        object: &'a UfsRef,
        wanted: &'a Attributes,
    ) -> UfsFuture<'a, UfsEntry> {
        let _ = (object, wanted);
        Box::pin(async move { Err(UfsError::lacks(folder, "modes")) })
    }
}

/// A file being written to an under-store; dropped before it was closed, it never was.
pub trait UfsWriter: Send {
    /// Appends.
    fn write(&mut self, bytes: Bytes) -> UfsFuture<'_, ()>;

    /// The file is whole: gives what is there now.
    fn close(&mut self) -> UfsFuture<'_, UfsEntry>;

    /// Gives up, and frees what was sent.
    fn abort(&mut self) -> UfsFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// One file or directory of an under-store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UfsEntry {
    /// Last part of its path, decoded.
    pub name: String,
    /// Whether it is a directory.
    pub dir: bool,
    /// Bytes; 0 for a directory.
    pub length: u64,
    /// Names one version of the content; empty for a directory.
    pub fingerprint: String,
    /// Its mode, its owner, and the target of a link. Only a directory as an under-store has any.
    pub attributes: Attributes,
}

/// Why an under-store call failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UfsError {
    /// There is no such file or directory.
    #[error("{0} does not exist in the under-store")]
    NotFound(String),
    /// The file is of another version than asked for.
    #[error("{0} changed in the under-store")]
    Changed(String),
    /// The under-store refuses, and will again.
    #[error("under-store refused {url}: {reason}")]
    Refused {
        /// What was asked for.
        url: String,
        /// Its answer.
        reason: String,
    },
    /// The answer breaks the protocol or is not what was asked for.
    #[error("under-store answered nonsense for {url}: {reason}")]
    Malformed {
        /// What was asked for.
        url: String,
        /// What is wrong.
        reason: String,
    },
    /// It did not answer in time, or said that it cannot now; retries are used up.
    #[error("under-store is unavailable for {url}: {reason}")]
    Unavailable {
        /// What was asked for.
        url: String,
        /// The last failure.
        reason: String,
    },
    /// A URL, or a kind of under-store, that this program does not speak.
    #[error("{0}")]
    Unsupported(String),
}

impl UfsError {
    /// Of an under-store that only gives.
    fn read_only(url: &str) -> Self {
        Self::Unsupported(format!("{url} lies on an under-store that cannot be written"))
    }

    fn lacks(folder: &TermFolder, what: &str) -> Self {
        Self::Unsupported(format!("{} has no {what}", folder.store()))
    }

    /// Whether the same call may succeed a little later.
    pub fn retryable(&self) -> bool {
        matches!(self, Self::Unavailable { .. })
    }
}

impl From<UfsError> for FsError {
    fn from(error: UfsError) -> Self {
        match error {
            UfsError::NotFound(url) => Self::NotFound(url),
            UfsError::Unsupported(why) => Self::Invalid(why),
            UfsError::Unavailable { .. } => Self::Unavailable(error.to_string()),
            UfsError::Changed(_) | UfsError::Refused { .. } | UfsError::Malformed { .. } => Self::Io(error.to_string()),
        }
    }
}
