//! Every kind of under-store behind one door, chosen by the scheme of the URL.

use bytes::Bytes;

use super::bucket::{BucketUrl, Scheme};
use super::hdfs::{HdfsStore, HdfsUrl};
use super::local::LocalStore;
use super::location::Location;
use super::object::ObjectStore;
use super::web::{WebOptions, WebStore};
use super::{Dated, UfsEntry, UfsFuture, UfsResult, UnderStore, WritableStore, writable};
use crate::wire::MountInfo;

/// Web servers, object stores and HDFS.
pub struct Stores {
    web: WebStore,
    hdfs: HdfsStore,
    objects: ObjectStore,
    local: Option<LocalStore>,
}

impl Stores {
    /// Without open connections, and without keys.
    pub fn new(options: WebOptions) -> Self {
        let (web, hdfs, objects) = (WebStore::new(options), HdfsStore::new(options.retry), ObjectStore::new(options));
        Self { web, hdfs, objects, local: None }
    }

    /// With directories too. Only servers use those.
    #[doc(hidden)]
    pub fn with_local(self, local: LocalStore) -> Self {
        Self { local: Some(local), ..self }
    }

    fn store(&self, url: &str) -> &dyn UnderStore {
        if let Some(local) = self.local.as_ref().filter(|_| writable::local_path(url).is_some()) {
            return local;
        }
        match Scheme::of(url) {
            Some(_) => &self.objects,
            None if HdfsUrl::is(url) => &self.hdfs,
            None => &self.web,
        }
    }
}

/// The URL of an entry of the directory at `url`.
///
/// # Errors
/// [`super::UfsError::Unsupported`] if `url` is of no known kind.
pub fn child_url(url: &str, name: &str, dir: bool) -> UfsResult<String> {
    if let Some(path) = writable::local_path(url) {
        return path.map(|_| writable::below(url, name, dir).unwrap_or_default());
    }
    match Scheme::of(url) {
        Some(_) => url.parse::<BucketUrl>().map(|place| place.child(name, dir).to_string()),
        None if HdfsUrl::is(url) => url.parse::<HdfsUrl>().map(|place| place.child(name).to_string()),
        None => url.parse::<Location>().map(|place| place.child(name, dir).to_string()),
    }
}

/// Passes the calls of [`UnderStore`] on to the store that `$of` gives for their URL, except `read`.
#[doc(hidden)]
#[macro_export]
macro_rules! forward_to_store {
    ($of:ident) => {
        forward_to_store! { $of:
            list(url) -> Vec<UfsEntry>;
            list_dated(url) -> Vec<Dated>;
            list_dated_with_hidden(url) -> Vec<Dated>;
            probe(url) -> ();
            stat(url) -> UfsEntry;
            stat_dated(url) -> Dated;
            list_unusable(url) -> Vec<$crate::wire::master::HiddenEntry>;
            admit(url) -> ();
            settle(url) -> ();
            is_new_copy(url) -> bool;
            accept_copy(url) -> ();
        }

        fn writable(&self, url: &str) -> Option<&dyn WritableStore> {
            self.$of(url).writable(url)
        }

        fn keeps_attributes(&self, url: &str) -> bool {
            self.$of(url).keeps_attributes(url)
        }

        fn is_own_change(&self, url: &str, known: &str, found: &str) -> bool {
            self.$of(url).is_own_change(url, known, found)
        }
    };
    ($of:ident: $($name:ident($url:ident $(, $more:ident: $kind:ty)*) -> $out:ty;)+) => {
        $(fn $name<'a>(&'a self, $url: &'a str $(, $more: $kind)*) -> UfsFuture<'a, $out> {
            self.$of($url).$name($url $(, $more)*)
        })+
    };
}

impl UnderStore for Stores {
    forward_to_store!(store);

    fn read<'a>(&'a self, url: &'a str, fingerprint: &'a str, offset: u64, length: u64) -> UfsFuture<'a, Bytes> {
        self.store(url).read(url, fingerprint, offset, length)
    }

    fn knows(&self, url: &str) -> bool {
        self.store(url).knows(url)
    }

    fn needs_mounts(&self, url: &str) -> bool {
        self.store(url).needs_mounts(url)
    }

    fn learn(&self, mounts: &[MountInfo]) -> bool {
        self.objects.learn(mounts) | self.local.as_ref().is_some_and(|local| local.learn(mounts))
    }
}
