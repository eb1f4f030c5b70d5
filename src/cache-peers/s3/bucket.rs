//! Objects by key, as data.
//!
//! An object that was there from the beginning has no bytes: its content follows from path and version. One that somebody
//! wrote keeps its bytes. Whatever replaces an object is a new version of it.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::{Bytes, BytesMut};

use crate::base::sigv4::payload_hash;
use crate::base::{Content, SimTime};
use crate::rt::backend::world_now;
use crate::store_log::{self, Author, Origin, StoreChange};
use crate::web::body::FileBytes;

/// One object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Object {
    /// Bytes.
    pub length: u64,
    /// Entity tag, quotes included.
    pub etag: String,
    /// Modification time, seconds since the Unix epoch.
    pub mtime_s: u64,
    /// Its bytes.
    pub bytes: FileBytes,
    /// Counts the objects that had this key.
    pub version: u64,
}

/// A version ID and its object.
type Version = (u64, Option<Object>);

/// The smallest part of an upload other than the last, in bytes.
const PART_BYTES_MIN: usize = 5 << 20;

/// An upload in parts that was not ended.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Upload {
    key: String,
    parts: BTreeMap<u32, Bytes>,
}

/// All objects of a bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Bucket {
    objects: BTreeMap<String, Object>,
    uploads: BTreeMap<u64, Upload>,
    /// Objects and uploads made so far.
    made: u64,
    /// With versioning, the versions of each key that was changed, oldest first. A delete marker has no object.
    versions: Option<BTreeMap<String, Vec<Version>>>,
    /// Whether anybody may read it.
    public: bool,
    watch: Option<Watch>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Watch {
    /// The number of each content, by entity tag.
    contents: BTreeMap<String, u64>,
    log: Vec<StoreChange>,
    empty_puts: Vec<StoreChange>,
    /// Of the request that is being answered.
    origin: Option<Origin>,
}

impl Watch {
    fn number(&mut self, etag: &str) -> u64 {
        let next = self.contents.len() as u64;
        *self.contents.entry(etag.into()).or_insert(next)
    }
}

/// Part of a listing.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Page<'a> {
    /// Objects.
    pub objects: Vec<(&'a str, &'a Object)>,
    /// Prefixes up to the delimiter that stand for the objects below.
    pub prefixes: Vec<&'a str>,
    /// Where the next page goes on, if there is more.
    pub next: Option<&'a str>,
}

/// What to list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Query<'a> {
    /// Only keys that begin so.
    pub prefix: &'a str,
    /// Groups keys; none if empty.
    pub delimiter: &'a str,
    /// Only what comes after this key or prefix.
    pub after: &'a str,
    /// At most so many objects and prefixes.
    pub max: usize,
}

impl Bucket {
    /// Makes or replaces an object whose content follows from `/bucket/key` and its version.
    pub fn seed(&mut self, bucket: &str, key: &str, length: u64, mtime_s: u64) {
        let version = self.objects.get(key).map_or(1, |old| old.version + 1);
        let bytes = FileBytes::Seeded(Content::of(&format!("/{bucket}/{key}"), version));
        let etag = format!("\"{length:x}-{mtime_s:x}-{version:x}\"");
        self.store(key, Object { length, etag, mtime_s, bytes, version }, Author::Outside);
    }

    /// Replaces a seeded object by another one of the same length, a minute newer.
    pub fn seed_again(&mut self, bucket: &str, key: &str) {
        if let Some((length, mtime_s)) = self.objects.get(key).map(|old| (old.length, old.mtime_s + 60)) {
            self.seed(bucket, key, length, mtime_s);
        }
    }

    /// Makes or replaces an object.
    pub fn put(&mut self, key: &str, bytes: Bytes, mtime_s: u64) -> &Object {
        let digest = payload_hash(&bytes);
        self.put_hashed(key, bytes, &digest, mtime_s)
    }

    /// As [`Self::put`], with the [`payload_hash`] of the bytes.
    pub(super) fn put_hashed(&mut self, key: &str, bytes: Bytes, digest: &str, mtime_s: u64) -> &Object {
        self.keep(key, bytes, format!("\"{}\"", &digest[..32]), mtime_s)
    }

    fn keep(&mut self, key: &str, bytes: Bytes, etag: String, mtime_s: u64) -> &Object {
        self.made += 1;
        let version = self.objects.get(key).map_or(1, |old| old.version + 1);
        let object = Object { length: bytes.len() as u64, etag, mtime_s, bytes: FileBytes::Written(bytes), version };
        self.store(key, object, Author::Process)
    }

    /// Logs every change from now on, after the objects that it has.
    #[doc(hidden)]
    pub fn watch(&mut self) {
        if self.watch.is_none() {
            self.watch = Some(Watch::default());
            self.objects.clone().iter().for_each(|(key, object)| self.note(key, Some(object), Author::Outside));
        }
    }

    /// The changes since the last call.
    #[doc(hidden)]
    pub fn take_changes(&mut self) -> Vec<StoreChange> {
        self.watch.as_mut().map(|watch| std::mem::take(&mut watch.log)).unwrap_or_default()
    }

    /// The changes from this time on that nobody has taken.
    #[doc(hidden)]
    pub fn changes_since(&self, from: SimTime) -> Vec<StoreChange> {
        self.watch.as_ref().map(|watch| store_log::since(&watch.log, from)).unwrap_or_default()
    }

    /// The log names this origin for the changes from now on.
    pub(super) const fn set_origin(&mut self, origin: Option<Origin>) {
        if let Some(watch) = &mut self.watch {
            watch.origin = origin;
        }
    }

    /// The changes since the last call that stored an empty object.
    #[doc(hidden)]
    pub fn take_empty_puts(&mut self) -> Vec<StoreChange> {
        self.watch.as_mut().map(|watch| std::mem::take(&mut watch.empty_puts)).unwrap_or_default()
    }

    fn note(&mut self, key: &str, object: Option<&Object>, by: Author) {
        let Some(watch) = &mut self.watch else { return };
        let content = object.map(|object| watch.number(&object.etag));
        let change =
            StoreChange { at: world_now(), path: format!("/{key}"), object: content, by, origin: watch.origin };

        if object.is_some_and(|object| object.length == 0) {
            watch.empty_puts.push(change.clone());
        }
        watch.log.push(change);
    }

    fn store(&mut self, key: &str, object: Object, by: Author) -> &Object {
        self.note(key, Some(&object), by);
        self.push_version(key, Some(&object));
        self.objects.entry(key.to_owned()).insert_entry(object).into_mut()
    }

    fn push_version(&mut self, key: &str, object: Option<&Object>) {
        let Some(versions) = &mut self.versions else { return };
        self.made += 1;
        let unversioned = || self.objects.get(key).map(|old| (0, Some(old.clone()))).into_iter().collect();
        versions.entry(key.to_owned()).or_insert_with(unversioned).push((self.made, object.cloned()));
    }

    /// Keeps every version from now on.
    pub fn enable_versioning(&mut self) {
        self.versions.get_or_insert_default();
    }

    pub(super) const fn is_versioned(&self) -> bool {
        self.versions.is_some()
    }

    /// The ID of the current version of an object, in a bucket with versioning.
    pub fn version_id(&self, key: &str) -> Option<u64> {
        Some(self.versions.as_ref()?.get(key).and_then(|all| all.last()).map_or(0, |(id, _)| *id))
    }

    /// One version of an object.
    pub fn get_version(&self, key: &str, id: u64) -> Option<&Object> {
        match self.versions.as_ref()?.get(key) {
            Some(all) => all.iter().find(|(own, _)| *own == id)?.1.as_ref(),
            None => self.get(key).filter(|_| id == 0),
        }
    }

    /// Removes one version for good. The one before it becomes current.
    pub fn remove_version(&mut self, key: &str, id: u64) {
        let Some(all) = self.versions.as_mut().and_then(|versions| versions.get_mut(key)) else { return };
        all.retain(|(own, _)| *own != id);
        let current = all.last().and_then(|(_, object)| object.clone());
        self.note(key, current.as_ref(), Author::Process);
        match current {
            Some(object) => self.objects.insert(key.to_owned(), object),
            None => self.objects.remove(key),
        };
    }

    /// Lets anybody read it without a signature.
    pub fn make_public(&mut self) {
        self.public = true;
    }

    pub(super) fn is_public(&self) -> bool {
        self.public
    }

    /// Whether all of these parts of an upload but the last are large enough.
    pub(super) fn parts_fit(&self, upload: u64, parts: &[u32]) -> bool {
        let length = |part| self.uploads.get(&upload)?.parts.get(part).map(Bytes::len);
        parts.iter().rev().skip(1).filter_map(length).all(|length| length >= PART_BYTES_MIN)
    }

    /// Key and ID of the unfinished uploads below a prefix.
    pub(super) fn uploads_below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, u64)> {
        self.uploads.iter().map(|(id, upload)| (&*upload.key, *id)).filter(move |(key, _)| key.starts_with(prefix))
    }

    /// Copies an object, from this bucket or another. The copy has one part, so an entity tag of several parts changes. Seeded
    /// objects count as uploaded in parts.
    pub fn put_copy(&mut self, key: &str, mut object: Object, mtime_s: u64) -> &Object {
        object.mtime_s = mtime_s;
        object.version = self.objects.get(key).map_or(1, |old| old.version + 1);
        if object.etag.contains('-') {
            // As on S3, a copy gets the tag that its bytes would get in one request.
            let hash = match &object.bytes {
                FileBytes::Written(bytes) => payload_hash(bytes),
                FileBytes::Seeded(_) => payload_hash(object.etag.as_bytes()),
            };
            let whole = format!("\"{}\"", &hash[..32]);
            if let Some(watch) = &mut self.watch {
                let content = watch.number(&object.etag);
                watch.contents.insert(whole.clone(), content);
            }
            object.etag = whole;
        }
        self.store(key, object, Author::Process)
    }

    /// Removes an object; with versioning, by a delete marker.
    pub fn remove(&mut self, key: &str) -> Option<Object> {
        self.note(key, None, Author::Process);
        self.push_version(key, None);
        self.objects.remove(key)
    }

    /// One object.
    pub fn get(&self, key: &str) -> Option<&Object> {
        self.objects.get(key)
    }

    /// All objects by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Object)> {
        self.objects.iter().map(|(key, object)| (key.as_str(), object))
    }

    /// Begins an upload in parts; gives its name.
    pub fn begin(&mut self, key: &str) -> u64 {
        self.made += 1;
        self.uploads.insert(self.made, Upload { key: key.to_owned(), parts: BTreeMap::new() });
        self.made
    }

    /// A part of an upload; gives its entity tag. None if there is no such upload.
    pub fn part(&mut self, upload: u64, number: u32, bytes: Bytes) -> Option<String> {
        let tag = payload_hash(&bytes);
        self.uploads.get_mut(&upload)?.parts.insert(number, bytes);
        Some(format!("\"{}\"", &tag[..32]))
    }

    /// Ends an upload with these parts. None if there is no such upload, or not all of the parts.
    pub fn end(&mut self, upload: u64, parts: &[u32], mtime_s: u64) -> Option<&Object> {
        let known = self.uploads.get(&upload)?;
        if parts.is_empty() || !parts.is_sorted() || !parts.iter().all(|part| known.parts.contains_key(part)) {
            return None;
        }
        let Upload { key, parts: known } = self.uploads.remove(&upload)?;
        let mut all = BytesMut::new();
        parts.iter().filter_map(|part| known.get(part)).for_each(|bytes| all.extend_from_slice(bytes));
        let tag = payload_hash(&all);
        let etag = format!("\"{}-{}\"", &tag[..32], parts.len());
        if let Some(watch) = &mut self.watch {
            // The same bytes in one request are the same content.
            let content = watch.number(&format!("\"{}\"", &tag[..32]));
            watch.contents.insert(etag.clone(), content);
        }
        Some(self.keep(&key, all.freeze(), etag, mtime_s))
    }

    /// Gives an upload up.
    pub fn abort(&mut self, upload: u64) -> bool {
        self.uploads.remove(&upload).is_some()
    }

    /// Uploads that were neither ended nor given up.
    pub fn uploads(&self) -> usize {
        self.uploads.len()
    }

    /// Keys in order, with their objects. A key behind a delete marker has none.
    fn keys_from<'a>(&'a self, from: Bound<&str>) -> impl Iterator<Item = (&'a String, Option<&'a Object>)> + use<'a> {
        let mut live = self.objects.range::<str, _>((from, Bound::Unbounded)).peekable();
        let changed = self.versions.as_ref().map(|versions| versions.range::<str, _>((from, Bound::Unbounded)));
        let mut marked =
            changed.into_iter().flatten().filter(|(_, all)| matches!(all.last(), Some((_, None)))).peekable();
        std::iter::from_fn(move || match marked.next_if(|(key, _)| live.peek().is_none_or(|(next, _)| key < next)) {
            Some((key, _)) => Some((key, None)),
            None => live.next().map(|(key, object)| (key, Some(object))),
        })
    }

    /// A page of a listing. As on MinIO, it has the prefixes that hold only delete markers.
    pub fn list(&self, query: Query<'_>) -> Page<'_> {
        let Query { prefix, delimiter, after, max } = query;
        let mut page = Page::default();
        let mut last = "";
        let begins = after.is_empty() || after < prefix;
        let from = if begins { Bound::Included(prefix) } else { Bound::Excluded(after) };
        for (key, object) in self.keys_from(from).take_while(|(key, _)| key.starts_with(prefix)) {
            let cut = if delimiter.is_empty() { None } else { key[prefix.len()..].find(delimiter) };
            let group = cut.map(|at| &key[..prefix.len() + at + delimiter.len()]);
            // A group that was listed already, on this page or as the end of the one before.
            if group.map_or(object.is_none(), |group| group == after || page.prefixes.last() == Some(&group)) {
                continue;
            }
            if page.objects.len() + page.prefixes.len() >= max {
                page.next = Some(last);
                break;
            }
            match group {
                Some(group) => page.prefixes.push(group),
                None => page.objects.extend(object.map(|object| (&**key, object))),
            }
            last = group.unwrap_or(key);
        }
        page
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bucket(keys: &[String]) -> Bucket {
        let mut bucket = Bucket::default();
        keys.iter().for_each(|key| bucket.seed("b", key, 1, 0));
        bucket
    }

    #[test]
    fn a_prefix_with_only_delete_markers_is_listed_and_its_keys_are_not() {
        let mut bucket = bucket(&["a", "b/x", "c/y", "d"].map(String::from));
        bucket.enable_versioning();
        assert!(bucket.remove("a").and(bucket.remove("b/x")).is_some());
        assert_eq!(all(&bucket, "", "/", 1), (vec!["d".into()], vec!["b/".into(), "c/".into()]));
        assert_eq!(all(&bucket, "b/", "", 1), (vec![], vec![]));
    }

    /// The whole listing, page by page.
    fn all(bucket: &Bucket, prefix: &str, delimiter: &str, max: usize) -> (Vec<String>, Vec<String>) {
        let (mut objects, mut prefixes, mut after) = (vec![], vec![], String::new());
        loop {
            let page = bucket.list(Query { prefix, delimiter, after: &after, max });
            assert!(page.objects.len() + page.prefixes.len() <= max);
            objects.extend(page.objects.iter().map(|(key, _)| (*key).to_owned()));
            prefixes.extend(page.prefixes.iter().map(|prefix| (*prefix).to_owned()));
            match page.next {
                Some(next) => after = next.to_owned(),
                None => return (objects, prefixes),
            }
        }
    }

    proptest! {
        /// However it is cut into pages, a listing is what a naive reading of all keys gives.
        #[test]
        fn pages_add_up(
            keys in prop::collection::vec("[ab/]{1,5}", 0..12),
            prefix in "[ab/]{0,2}",
            delimiter in prop::sample::select(vec!["", "/"]),
            max in 1usize..4,
        ) {
            let (mut objects, mut prefixes) = (vec![], vec![]);
            for key in keys.iter().filter(|key| key.starts_with(&prefix)) {
                match key[prefix.len()..].find(delimiter).filter(|_| !delimiter.is_empty()) {
                    Some(at) => prefixes.push(key[..=prefix.len() + at].to_owned()),
                    None => objects.push(key.clone()),
                }
            }
            for list in [&mut objects, &mut prefixes] {
                list.sort();
                list.dedup();
            }
            prop_assert_eq!(all(&bucket(&keys), &prefix, delimiter, max), (objects, prefixes));
        }
    }

    #[test]
    fn parts_make_an_object_once() {
        let mut bucket = Bucket::default();
        let upload = bucket.begin("k");
        assert!(bucket.part(upload, 2, Bytes::from_static(b"cd")).is_some());
        assert!(bucket.part(upload, 1, Bytes::from_static(b"ab")).is_some());
        assert_eq!((bucket.get("k"), bucket.uploads()), (None, 1));
        assert_eq!(bucket.end(upload, &[1, 3], 0), None, "a part that never came");
        let whole = bucket.end(upload, &[1, 2], 7).cloned().unwrap();
        assert_eq!((whole.bytes.range(1, 2), whole.length, whole.mtime_s), (Bytes::from_static(b"bc"), 4, 7));
        assert!(whole.etag.ends_with("-2\""));
        assert_eq!(bucket.end(upload, &[1, 2], 8), None);
        assert_eq!(bucket.part(upload, 1, Bytes::new()), None);
        assert_eq!(bucket.uploads(), 0);
    }

    #[test]
    fn what_replaces_an_object_is_another_version() {
        let mut bucket = Bucket::default();
        bucket.seed("b", "k", 10, 1);
        let first = bucket.get("k").cloned().unwrap();
        assert_eq!(first.bytes.range(3, 4), Bytes::from(Content::of("/b/k", 1).bytes(3, 4)));
        bucket.seed("b", "k", 10, 1);
        let second = bucket.get("k").cloned().unwrap();
        assert!(second.version > first.version && second.etag != first.etag && second.bytes != first.bytes);
        let third = bucket.put("k", Bytes::from_static(b"x"), 2).clone();
        assert!(third.version > second.version && third.etag != second.etag);
    }

    #[test]
    fn only_an_object_without_bytes_is_logged_as_empty() {
        let mut bucket = Bucket::default();
        bucket.watch();
        bucket.put("k", Bytes::from_static(b"x"), 1);
        bucket.put("k", Bytes::new(), 2);
        bucket.put("k", Bytes::from_static(b"y"), 3);

        assert_eq!(bucket.take_empty_puts(), bucket.take_changes()[1..2]);
    }
}
