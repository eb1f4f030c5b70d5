//! Whether two mounts reach the same files.
//!
//! A program would take such files for different ones, and a move from one path to the other would destroy them.
//! Limit: another host name of a bucket under another scheme, or a file system that passes its calls on to a store, is not recognized.

use super::access::Access;
use super::bucket::BucketUrl;
use super::writable::local_path;
use crate::path_locks::within;
use crate::rt::fs::unix;
use crate::wire::MountInfo;

/// Whether the under-store of one mount lies in that of the other.
pub(crate) async fn overlap(one: &MountInfo, other: &MountInfo) -> bool {
    if let (Some(Ok(one)), Some(Ok(other))) = (local_path(&one.url), local_path(&other.url)) {
        return lies_in(one, other).await || lies_in(other, one).await || share_a_volume(one, other).await;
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

/// Finds the bind mounts of a store's subdirectory, and those inside a store.
async fn share_a_volume(one: &str, other: &str) -> bool {
    let table = unix::mount_table().await;
    if table.is_empty() {
        return false;
    }
    let (Ok(one), Ok(other)) = (unix::canonical(one).await, unix::canonical(other).await) else { return false };

    let others = subtrees(&table, &other);
    subtrees(&table, &one).iter().any(|own| others.iter().any(|other| own.overlaps(other)))
}

/// A directory with all below it, by its path within its file system.
#[derive(Debug, PartialEq, Eq)]
struct Subtree<'a> {
    device: &'a str,
    path: String,
}

impl Subtree<'_> {
    fn overlaps(&self, other: &Self) -> bool {
        self.device == other.device && (within(&self.path, &other.path) || within(&other.path, &self.path))
    }
}

/// What can be reached below `dir`, by a `table` in the format of `/proc/self/mountinfo`.
fn subtrees<'a>(table: &'a str, dir: &str) -> Vec<Subtree<'a>> {
    let dir = dir.replace('\\', r"\134").replace(' ', r"\040").replace('\t', r"\011").replace('\n', r"\012");
    let mut found = Vec::new();
    let mut innermost: Option<(&str, Subtree<'_>)> = None;

    for line in table.lines() {
        let [_, _, device, root, point, ..] = line.split(' ').collect::<Vec<_>>()[..] else { continue };

        if within(&dir, point) {
            // A later mount on the same point hides an earlier one.
            if innermost.as_ref().is_none_or(|(outer, _)| outer.len() <= point.len()) {
                let rest = &dir[point.trim_end_matches('/').len()..];
                let path = if rest.is_empty() { root.into() } else { format!("{}{rest}", root.trim_end_matches('/')) };
                innermost = Some((point, Subtree { device, path }));
            }
        } else if within(point, &dir) {
            found.push(Subtree { device, path: root.into() });
        }
    }

    found.extend(innermost.map(|(_, own)| own));
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = r"1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 8:1 /srv/my\040store/sub /data rw - ext4 /dev/sda1 rw
3 1 8:2 / /disk rw - ext4 /dev/sdb1 rw
4 1 8:2 /models /home/models rw - ext4 /dev/sdb1 rw";

    #[test]
    fn a_bind_mount_overlaps_the_directory_that_it_shows() {
        for (one, other, is_shared) in [
            ("/srv/my store", "/data", true),
            ("/srv/my store/sub/deep", "/data", true),
            ("/srv/my store/other", "/data", false),
            ("/home", "/disk", true),
            ("/home", "/disk/logs", false),
            ("/disk", "/srv", false),
        ] {
            let others = subtrees(TABLE, other);
            let found = subtrees(TABLE, one).iter().any(|own| others.iter().any(|other| own.overlaps(other)));
            assert_eq!(found, is_shared, "{one} and {other}");
        }
    }
}
