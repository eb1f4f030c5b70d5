//! Whether two mounts reach the same files.
//!
//! A program would take such files for different ones, and a move from one path to the other would destroy them.
//! Limit: a bind mount of a store's subdirectory, or another host name of a bucket under another scheme, is not recognized.

use super::access::Access;
use super::bucket::BucketUrl;
use super::writable::local_path;
use crate::rt::fs::unix;
use crate::stack::path_locks::within;
use crate::stack::wire::MountInfo;

/// Whether the under-store of one mount lies in that of the other.
pub(crate) async fn overlap(one: &MountInfo, other: &MountInfo) -> bool {
    if let (Some(Ok(one)), Some(Ok(other))) = (local_path(&one.url), local_path(&other.url)) {
        return lies_in(one, other).await || lies_in(other, one).await;
    }
    share_objects(one, other)
}

fn share_objects(one: &MountInfo, other: &MountInfo) -> bool {
    let (Ok(first), Ok(second)) = (one.url.parse::<BucketUrl>(), other.url.parse::<BucketUrl>()) else { return false };
    let first = first.into_dir();
    let second = second.into_dir();

    let endpoint = |place: &BucketUrl, mount: &MountInfo| Some(Access::of(place.scheme, &mount.options).ok()?.endpoint);
    let is_same_server =
        first.scheme == second.scheme || endpoint(&first, one).is_some_and(|own| Some(own) == endpoint(&second, other));
    let is_nested = first.key.starts_with(&second.key) || second.key.starts_with(&first.key);

    is_same_server && first.bucket == second.bucket && is_nested
}

/// Follows symbolic links, and knows a bind mount by its inode.
async fn lies_in(inner: &str, outer: &str) -> bool {
    if within(inner, outer) {
        return true;
    }
    let Ok(real) = unix::canonical(inner).await else { return false };
    // Simulated disks all have the device 0.
    let Some(outer) = unix::status(outer).await.ok().filter(|outer| outer.device != 0) else { return false };

    let mut directory = real.as_str();
    while let Some((above, _)) = directory.rsplit_once('/') {
        if unix::status(directory).await.is_ok_and(|own| (own.device, own.inode) == (outer.device, outer.inode)) {
            return true;
        }
        directory = above;
    }
    false
}
