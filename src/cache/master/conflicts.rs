//! An upload replaces only the object that it was meant to replace. A conflict keeps both contents.
//!
//! The later write keeps the name, and the other content is stored beside it as `NAME.conflict-TAG`. A file that was closed in this term
//! is the later write. One from an earlier term may come from a restored journal, so the modification times decide.

use ring::digest::{Context, SHA256};
use stormglass_planted::Bug;

use super::persist::step;
use super::service::{Service, wall_ms};
use super::state::{Command, Digest, NAME_MAX, Part, Replaceable, UfsEntry};
use super::term::Term;
use crate::rt::chance;
use crate::ufs::bucket::KEY_BYTES_MAX;
use crate::ufs::local::modes::shown_mode;
use crate::ufs::local::version::{has_change_time, is_same_file, looks_alike};
use crate::ufs::{self, Dated, Expendable, Modes, Target, Temporary, UfsError, UfsResult, writable};
use crate::wire::{FileInfo, FsError, FsResult, InodeId, UfsRef};

/// What stands between the name of a file and the tag of its conflict copy.
pub const CONFLICT_MARK: &str = ".conflict-";
/// Bytes of an object that are read at once to compute its digest.
const DIGEST_CHUNK: u64 = 4 << 20;
/// How often one attempt looks at a target that keeps changing.
pub(super) const LOOKS_MAX: usize = 3;
const OWNER_BITS: u16 = 0o700;

/// Computes a [`Digest`].
pub(super) struct Digester {
    context: Context,
    length: u64,
}

impl Digester {
    pub fn new() -> Self {
        Self { context: Context::new(&SHA256), length: 0 }
    }

    pub fn add(&mut self, bytes: &[u8]) {
        self.context.update(bytes);
        self.length += bytes.len() as u64;
    }

    pub fn finish(self) -> Digest {
        let mut hash = [0; 16];
        hash.copy_from_slice(&self.context.finish().as_ref()[..16]);
        Digest { length: self.length, hash }
    }
}

/// A symbolic link counts as an empty file, but has a digest of its own.
pub(super) fn digest_of_link(target: &str) -> Digest {
    let mut digester = Digester::new();
    digester.add(target.as_bytes());
    Digest { length: 0, ..digester.finish() }
}

/// A whole temporary object.
pub(super) struct Uploaded<'a> {
    /// Whose content it is.
    pub file: InodeId,
    pub temporary: &'a Temporary,
    pub digest: Digest,
}

/// Where an upload has ended.
pub(super) enum Landed {
    AtItsPlace(ufs::UfsEntry),
    /// Beside a newer object, which the namespace now has in place of the file.
    Beside,
}

/// What an upload does about the object at its place.
enum Resolution {
    Replace,
    /// The cache is to replace it, but has not seen its mode.
    ReplaceUnseenMode,
    KeepCopyAndReplace,
    GiveWay,
}

impl Service {
    /// Moves an upload to `target`, the place of `newest`. That is its file or a later version. The caller has locked the path.
    pub(super) async fn put_in_place(
        &self,
        term: &Term,
        uploaded: &Uploaded<'_>,
        newest: InodeId,
        target: &str,
    ) -> FsResult<Landed> {
        for _ in 0..LOOKS_MAX {
            let mut modes = self.replica.read(|state, _| state.modes(&state.path_of(newest)));

            let mut place = Target::Free(target.into());
            if let Some(found) = &step(0, self.dated(target)).await? {
                let object = &found.0;
                let resolution = self.resolve(term, uploaded, newest, target, found).await?;
                place = Target::Over(match resolution {
                    Resolution::Replace | Resolution::ReplaceUnseenMode => Expendable::recognized(target, object),
                    Resolution::KeepCopyAndReplace => self.keep_copy(term, target, object).await?,
                    Resolution::GiveWay => return self.give_way(term, uploaded, target, found, &modes).await,
                });
                if !matches!(resolution, Resolution::Replace) {
                    narrow(&mut modes, object);
                }
            }

            let replaced = place.replaced().map(|fingerprint| Replaceable::Stored(fingerprint.into()));
            let sent = Replaceable::Sent { file: uploaded.file, url: target.into(), digest: uploaded.digest };
            self.note_versions(term, newest, replaced.into_iter().chain([sent]).collect()).await?;

            let open = self.open_store(term, target).await?;
            let landed = async { Ok(open.store.land(&open.folder, uploaded.temporary, &place, &modes).await) };
            match step(uploaded.digest.length, landed).await? {
                Ok(there) => return Ok(Landed::AtItsPlace(there)),
                // Also if this very request was carried out and its answer was lost.
                Err(UfsError::Changed(_)) => {}
                Err(error) if !error.retryable() && self.clear_parents(term, target).await? => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(FsError::Unavailable(format!("{target} keeps changing in the under-store")))
    }

    /// Journals that the upload of `file` may replace these objects too.
    pub(super) async fn note_versions(&self, term: &Term, file: InodeId, versions: Vec<Replaceable>) -> FsResult<()> {
        if self.replica.read(|state, _| state.guards_uploads()) {
            self.journal(term, Command::Part(Part::MayReplace { file, versions })).await?.result?;
        }
        Ok(())
    }

    async fn resolve(
        &self,
        term: &Term,
        uploaded: &Uploaded<'_>,
        newest: InodeId,
        target: &str,
        found: &Dated,
    ) -> FsResult<Resolution> {
        let object = &found.0;
        let can_give_way = newest == uploaded.file && self.replica.read(|state, _| state.guards_uploads());
        if object.dir && can_give_way {
            return Ok(Resolution::GiveWay);
        }
        if object.dir {
            return Err(FsError::IsADirectory(target.into()));
        }
        if Bug::UploadReplacesAnyObject.is_planted() {
            return Ok(Resolution::Replace);
        }

        let mut versions = self.replica.read(|state, _| state.replaceable(newest, target));
        versions.push(Replaceable::Sent { file: uploaded.file, url: target.into(), digest: uploaded.digest });
        match self.find_among(&versions, target, object).await? {
            Some(Replaceable::Stored(own)) if !self.has_seen_mode(own) => return Ok(Resolution::ReplaceUnseenMode),
            Some(_) => return Ok(Resolution::Replace),
            None => {}
        }

        let file = self.replica.read(|state, _| state.stat(&state.path_of(newest)))?;
        let may_be_outdated = term.inherited(&file) && !self.is_older(found, &file);
        // An unrecorded object may be an older version of the file, so it must not take the file's place.
        let is_unrecorded = versions.contains(&Replaceable::Unrecorded);
        Ok(if may_be_outdated && can_give_way && !is_unrecorded {
            Resolution::GiveWay
        } else if may_be_outdated || !is_unrecorded {
            Resolution::KeepCopyAndReplace
        } else {
            Resolution::ReplaceUnseenMode
        })
    }

    /// Whether the namespace had the mode of the version with this fingerprint.
    fn has_seen_mode(&self, fingerprint: &str) -> bool {
        has_change_time(fingerprint) && self.replica.read(|state, _| state.mirrors())
    }

    /// The version that the object at `url` is. It is read only if its fingerprint does not tell, and its length fits an upload.
    pub(super) async fn find_among<'v>(
        &self,
        versions: &'v [Replaceable],
        url: &str,
        object: &ufs::UfsEntry,
    ) -> FsResult<Option<&'v Replaceable>> {
        if let Some(version) = find_stored(versions, url, object) {
            return Ok(Some(version));
        }

        let sent = |version: &Replaceable| match version {
            Replaceable::Sent { digest, .. } if !object.dir => Some(*digest),
            _ => None,
        };
        if !versions.iter().filter_map(sent).any(|digest| digest.length == object.length) {
            return Ok(None);
        }

        let digest = self.digest_of(url, object).await?;
        Ok(versions.iter().find(|version| sent(version) == Some(digest)))
    }

    /// The object at the place of a pending file, if its upload would replace that object.
    pub(super) async fn replaced_by_upload(&self, file: InodeId, url: &str) -> FsResult<Option<Expendable>> {
        let Some(object) = step(0, self.version(url)).await?.filter(|object| !object.dir) else { return Ok(None) };
        let versions = self.replica.read(|state, _| state.replaceable(file, url));

        let may_be_own = self.replica.read(|state, _| {
            state.shadows(file) || state.wanted_file(file).is_some_and(|wanted| wanted.may_be(&object))
        });
        let is_meant = versions.contains(&Replaceable::Unrecorded) && may_be_own
            || self.find_among(&versions, url, &object).await?.is_some();
        Ok(is_meant.then(|| Expendable::recognized(url, &object)))
    }

    pub(super) async fn digest_of(&self, url: &str, object: &ufs::UfsEntry) -> FsResult<Digest> {
        if let Some(target) = &object.attributes.link {
            return Ok(digest_of_link(target));
        }

        let mut digester = Digester::new();
        while digester.length < object.length {
            let length = DIGEST_CHUNK.min(object.length - digester.length);
            let bytes = step(length, self.ufs.read(url, &object.fingerprint, digester.length, length)).await?;
            digester.add(&bytes);
        }
        Ok(digester.finish())
    }

    /// Copies an object to a name of its own, so that it may be replaced.
    pub(super) async fn keep_copy(&self, term: &Term, url: &str, object: &ufs::UfsEntry) -> FsResult<Expendable> {
        // A deposed leader does not know what its successor has written.
        self.confirm(term).await?;

        let open = self.open_store(term, url).await?;
        let place = Target::Free(conflict_url(url));
        let copied = async {
            match open.store.copy(&open.folder, url, &place).await {
                // This very request was carried out, and its answer was lost.
                Err(UfsError::Changed(_)) => self.ufs.stat(place.url()).await,
                copied => copied,
            }
        };
        let copy = step(object.length, copied).await?;

        tracing::warn!(url, copy = place.url(), "conflict: the cache did not know this object, and keeps a copy of it");
        self.observer.count_conflict();

        // A hard link has given the object another fingerprint.
        let is_link = is_same_file(&copy.fingerprint, &object.fingerprint);
        Ok(Expendable::copied(url, if is_link { &copy } else { object }))
    }

    async fn give_way(
        &self,
        term: &Term,
        uploaded: &Uploaded<'_>,
        url: &str,
        found: &Dated,
        modes: &Modes,
    ) -> FsResult<Landed> {
        self.land_beside(term, uploaded, url, modes).await?;
        self.supersede(term, uploaded.file, url, found).await?;
        Ok(Landed::Beside)
    }

    /// Stores an upload as a conflict copy, because the object at `url` is newer.
    pub(super) async fn land_beside(
        &self,
        term: &Term,
        uploaded: &Uploaded<'_>,
        url: &str,
        modes: &Modes,
    ) -> FsResult<()> {
        self.confirm(term).await?;

        let open = self.open_store(term, url).await?;
        let place = Target::Free(conflict_url(url));
        let landed = async {
            match open.store.land(&open.folder, uploaded.temporary, &place, modes).await {
                // This very request was carried out, and its answer was lost.
                Err(UfsError::Changed(_)) if self.version(place.url()).await?.is_some() => {
                    open.store.discard(&open.folder, uploaded.temporary).await
                }
                landed => landed.map(drop),
            }
        };
        step(uploaded.digest.length, landed).await?;

        tracing::warn!(
            url,
            copy = place.url(),
            "conflict: the object is newer than the file, which is stored beside it"
        );
        self.observer.count_conflict();
        Ok(())
    }

    /// The object at `url` takes the place of a file that is not stored. The caller has locked the path.
    pub(super) async fn supersede(&self, term: &Term, file: InodeId, url: &str, found: &Dated) -> FsResult<()> {
        self.make_durable(url).await?;

        let (ufs::UfsEntry { name, dir, length, fingerprint, .. }, mtime_ms) = found.clone();
        let url = if dir { format!("{url}/") } else { url.to_owned() };
        let object = UfsEntry { name, dir, length, ufs: UfsRef { url: url.clone(), fingerprint }, mtime_ms };

        let path = self.replica.read(|state, _| state.locate(file)).unwrap_or_default();
        tracing::info!(path, "replaced in the under-store");

        let part = Part::Supersede { file, object, wall_ms: wall_ms(), block_size: self.config.ufs_block_size };
        self.journal(term, Command::Part(part)).await?.result?;
        term.uploads.settled(file);

        // The new inode has begun with the attributes of the file.
        match self.replica.read(|state, _| state.stat(&path)) {
            Ok(new) if writable::local_path(&url).is_some() => {
                self.observe(term, new.id, &found.0.fingerprint, &found.0).await
            }
            _ => Ok(()),
        }
    }

    /// Syncs the name of an object that the journal is about to rely on. Its upload may have been killed between the rename and the sync.
    pub(super) async fn make_durable(&self, url: &str) -> FsResult<()> {
        step(0, self.ufs.settle(url)).await
    }

    /// Renames a file that a local store has in place of a directory above `url`. Returns whether there was one.
    pub(super) async fn clear_parents(&self, term: &Term, url: &str) -> FsResult<bool> {
        let mut above = url;
        while let Some((parent, _)) = above.rsplit_once('/')
            && matches!(writable::local_path(parent), Some(Ok(_)))
        {
            above = parent;
            match step(0, self.version(parent)).await {
                Ok(None) => {}
                Ok(Some(found)) if !found.dir => {
                    let copy = conflict_url(parent);
                    let open = self.open_store(term, url).await?;
                    step(0, open.store.rename(&open.folder, parent, &Target::Free(copy.clone()), &Modes::default()))
                        .await?;

                    tracing::warn!(url = parent, copy, "conflict: a file had the name of a directory, and is renamed");
                    self.observer.count_conflict();
                    return Ok(true);
                }
                Ok(Some(_)) | Err(_) => break,
            }
        }
        Ok(false)
    }

    /// Whether the object is known to have been written before the file. Buckets tell whole seconds.
    pub(super) fn is_older(&self, (_, mtime_ms): &Dated, file: &FileInfo) -> bool {
        let written_ms = self.replica.read(|state, _| state.written_ms(file));
        mtime_ms.is_some_and(|mtime_ms| mtime_ms / 1000 < written_ms / 1000)
    }

    /// The object at `url`, if there is one.
    pub(super) async fn dated(&self, url: &str) -> UfsResult<Option<Dated>> {
        match self.ufs.stat_dated(url).await {
            Err(UfsError::NotFound(_)) => Ok(None),
            found => found.map(Some),
        }
    }
}

/// The version that the object at `url` is by its fingerprint.
pub(super) fn find_stored<'v>(
    versions: &'v [Replaceable],
    url: &str,
    object: &ufs::UfsEntry,
) -> Option<&'v Replaceable> {
    versions.iter().find(|version| match version {
        // A fingerprint of an earlier release has no change time, and cannot tell more.
        Replaceable::Stored(own) if writable::local_path(url).is_some() && !has_change_time(own) => {
            looks_alike(own, &object.fingerprint)
        }
        Replaceable::Stored(own) => *own == object.fingerprint,
        _ => false,
    })
}

/// Takes the access away that other users do not have to the `replaced` file. Its mode may be private for a reason.
fn narrow(modes: &mut Modes, replaced: &ufs::UfsEntry) {
    let own = shown_mode(&modes.own, false);
    let narrowed = own & (shown_mode(&replaced.attributes, false) | OWNER_BITS);
    if narrowed != own && replaced.attributes.link.is_none() {
        modes.own.mode = Some(narrowed);
    }
}

/// A new URL beside `url`.
pub(crate) fn conflict_url(url: &str) -> String {
    with_tag(url, chance::stream("conflict").bits() as u32)
}

/// A name that would get too long loses its end.
fn with_tag(url: &str, tag: u32) -> String {
    let suffix = format!("{CONFLICT_MARK}{tag:08x}");
    let name_at = url.rfind('/').map_or(0, |slash| slash + 1);

    let mut end = name_at + NAME_MAX - suffix.len();
    if writable::local_path(url).is_none() {
        end = end.min(KEY_BYTES_MAX - suffix.len()).max(name_at);
    }
    format!("{}{suffix}", &url[..url.floor_char_boundary(end)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_conflict_copy_fits_its_store() {
        assert_eq!(with_tag("s3://b/d/report.csv", 0xbeef), "s3://b/d/report.csv.conflict-0000beef");

        let longest_name = format!("file:///srv/{}", "é".repeat(127));
        let copy = with_tag(&longest_name, 1);
        assert_eq!(copy, format!("file:///srv/{}.conflict-00000001", "é".repeat(118)));

        let directories = ["d".repeat(200), "d".repeat(200), "d".repeat(200), "d".repeat(200)].join("/");
        let longest_key = format!("s3://b/{directories}/{}", "n".repeat(220));
        assert_eq!(writable::check(&longest_key), Ok(()));
        assert_eq!(writable::check(&with_tag(&longest_key, 1)), Ok(()));
    }
}
