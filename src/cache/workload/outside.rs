//! Another program that writes to the under-store behind the cache's back.

use std::sync::Arc;

use crate::rt::fs;
use crate::rt::time::{Instant, wall};
use crate::stack::ufs::bucket::BucketUrl;
use crate::world::s3::S3Server;

/// The name of its files. No client of the cache makes one.
pub(crate) const THEIRS: &str = "theirs";

/// Where the clients' directory lies in its under-store.
pub(crate) enum Outside {
    Bucket(Arc<S3Server>, BucketUrl),
    Directory(String),
}

impl Outside {
    /// Makes its file in `dir`, but not after `until`: by then the masters may have to list that directory again.
    pub(super) async fn create(&self, dir: &str, until: Instant) {
        match self {
            Self::Bucket(..) if Instant::now() < until => self.put(dir, "first", true),
            Self::Bucket(..) => {}
            // Each call takes effect at once, and may then wait for a stalled disk.
            Self::Directory(root) => {
                if Instant::now() < until {
                    let _may_exist = fs::create_dir(&format!("{root}/{dir}")).await;
                }
                if Instant::now() < until {
                    let _the_disk_may_fail = fs::File::create(&format!("{root}/{dir}/{THEIRS}")).await;
                }
            }
        }
    }

    /// Gives its file in `dir` other content of the same length. A directory is renamed in one step, so only a bucket needs this.
    pub(super) fn replace(&self, dir: &str) {
        self.put(dir, "again", false);
    }

    fn put(&self, dir: &str, word: &str, new: bool) {
        let Self::Bucket(server, root) = self else { return };
        let key = root.child(&format!("{dir}/{THEIRS}"), false).key;
        server.with_bucket(&root.bucket, |bucket| {
            if new || bucket.get(&key).is_some() {
                bucket.put(&key, format!("{word} {key}").into(), wall().as_secs());
            }
        });
    }
}
