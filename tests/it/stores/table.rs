//! What every under-store must do. The simulated servers run this table in `tests/it`, and MinIO and Apache in `tests/real`.

use std::collections::BTreeMap;

use bytes::Bytes;
use stormglass_cache::ufs::{Expendable, Modes, Removal, Stores, Target, UfsError, UfsResult, UnderStore};
use stormglass_cache::wire::{MountInfo, MountOptions};
use stormglass_lab::base::{Content, Secret};
use stormglass_lab::rt::time::{Duration, sleep};

pub use self::changes::Leader;

#[path = "changes.rs"]
mod changes;

/// The files of the web server, below `/pub/`. It may not read the last one.
pub const WEB_FILES: [(&str, u64); 6] =
    [("_SUCCESS", 0), ("a:b", 10), ("a b+%c", 70_000), ("fresh", 500), ("sub/deep", 5), (FORBIDDEN, 3)];
pub const FORBIDDEN: &str = "unreadable";

/// A mount with plain options and secrets.
pub fn mount(url: &str, options: &[(&str, &str)], secrets: &[(&str, &str)]) -> MountInfo {
    let options = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let secrets: BTreeMap<_, _> =
        secrets.iter().map(|(name, value)| ((*name).to_owned(), Secret::new(*value))).collect();
    MountInfo { path: "/".into(), url: url.into(), read_only: false, options: MountOptions { options, secrets } }
}

/// The rows that do not hold, each with what it gave.
#[derive(Default)]
pub struct Failed(pub Vec<String>);

impl Failed {
    async fn row(&mut self, name: &str, holds: impl Future<Output = UfsResult<bool>>) {
        match holds.await {
            Ok(true) => {}
            other => self.0.push(format!("{name}: {other:?}")),
        }
    }
}

fn bytes(seed: &str, length: usize) -> Bytes {
    Content::of(seed, 1).bytes(0, length).into()
}

async fn get(store: &dyn UnderStore, url: &str) -> UfsResult<Bytes> {
    let found = store.stat(url).await?;
    store.read(url, &found.fingerprint, 0, found.length).await
}

async fn names(store: &dyn UnderStore, url: &str) -> UfsResult<Vec<String>> {
    Ok(store.list(url).await?.into_iter().map(|entry| entry.name).collect())
}

async fn is_gone(store: &dyn UnderStore, root: &str, name: &str) -> UfsResult<bool> {
    Ok(!names(store, root).await?.iter().any(|own| own == name))
}

/// A writable store whose directory `root` is empty.
pub async fn writable(store: &dyn UnderStore, root: &str) -> Failed {
    let (mut table, at) = (Failed::default(), |name: &str| format!("{root}/{name}"));
    let leader = match Leader::of(store, root, "term").await {
        Ok(leader) => leader,
        Err(error) => return Failed(vec![error.to_string()]),
    };
    let put = |url: String, content: Bytes| {
        let leader = &leader;
        async move { leader.put(&url, content).await }
    };

    let odd_names = async {
        let odd = [" lead", "a b+%c", "q?versionId=1", "trail ", "x:y&z=#", "é"];
        for name in odd {
            put(at(&format!("odd/{name}")), bytes(name, 10)).await?;
            leader.relocate(&at(&format!("odd/{name}")), &at(&format!("moved/{name}"))).await?;
        }
        let mut whole = names(store, &at("moved")).await? == odd;
        for name in odd {
            whole &= get(store, &at(&format!("moved/{name}"))).await? == bytes(name, 10);
        }
        Ok(whole && is_gone(store, root, "odd").await?)
    };
    table.row("odd names survive a move", odd_names).await;
    let rename = async {
        put(at("from"), bytes("new", 100)).await?;
        put(at("to"), bytes("old", 50)).await?;
        leader.relocate(&at("from"), &at("to")).await?;
        let gone = matches!(store.stat(&at("from")).await, Err(UfsError::NotFound(_)));
        Ok(gone && get(store, &at("to")).await? == bytes("new", 100))
    };
    table.row("a move replaces its target", rename).await;
    let unseen = async {
        let old = Expendable::recognized(&at("unseen"), &put(at("unseen"), bytes("old", 9)).await?);
        let new = put(at("unseen"), bytes("new", 9)).await?;

        let mut refused = leader.remove_version(old.clone()).await? == Removal::Spared(new);
        for place in [Target::Over(old), Target::Free(at("unseen"))] {
            let upload = leader.upload(bytes("other", 9)).await?;
            let landed = leader.store.land(&leader.folder, &upload, &place, &Modes::default()).await;
            refused &= matches!(landed, Err(UfsError::Changed(_)));
            leader.store.discard(&leader.folder, &upload).await?;
        }
        Ok(refused && get(store, &at("unseen")).await? == bytes("new", 9))
    };
    table.row("a version that a call has not named stays", unseen).await;
    for length in [0, 30] {
        let contested = async {
            let url = at(&format!("contested {length}"));
            let old = Expendable::recognized(&url, &put(url.clone(), bytes("same", length)).await?);
            leader.folder.contest(&old);
            leader.remove_version(old.clone()).await?;

            let new = put(url.clone(), bytes("same", length)).await?;
            let is_spared = leader.remove_version(old).await? == Removal::Spared(new);
            Ok(is_spared && get(store, &url).await? == bytes("same", length))
        };
        table.row("a late delete spares a newer file with the same bytes", contested).await;
    }
    let empty = async { Ok(put(at("empty"), Bytes::new()).await?.length == 0) };
    table.row("an empty file is stored", empty).await;
    let listed = async {
        let written = put(at("one/file"), bytes("one", 7)).await?;
        Ok(store.list(&at("one")).await? == [written])
    };
    table.row("a listing gives the fingerprint that the write gave", listed).await;
    let replaced = async {
        let first = put(at("twice"), bytes("first", 20)).await?;
        put(at("twice"), bytes("second", 20)).await?;
        Ok(matches!(store.read(&at("twice"), &first.fingerprint, 0, 20).await, Err(UfsError::Changed(_))))
    };
    table.row("a replaced file is not read as the old one", replaced).await;
    let parts = async {
        let content = bytes("parts", (16 << 20) + 17);
        put(at("parts"), content.clone()).await?;
        leader.copy(&at("parts"), &at("copy")).await?;
        let (copy, offset) = (store.stat(&at("copy")).await?, (16 << 20) - 9);
        Ok(store.read(&at("copy"), &copy.fingerprint, offset, 26).await? == content.slice(offset as usize..))
    };
    table.row("a file of three parts is copied", parts).await;
    let delete = async {
        put(at("tree/a/b"), bytes("b", 1)).await?;
        leader.store.make_dir(&leader.folder, &at("tree/empty/"), &Modes::default()).await?;
        leader.store.prune(&leader.folder, &at("tree/")).await?;
        let is_kept = get(store, &at("tree/a/b")).await? == bytes("b", 1);

        let last = Expendable::recognized(&at("tree/a/b"), &store.stat(&at("tree/a/b")).await?);
        let removals = [leader.remove_version(last.clone()).await?, leader.remove_version(last).await?];
        Ok(is_kept && removals == [Removal::Gone, Removal::Gone] && is_gone(store, root, "tree").await?)
    };
    table.row("a directory goes only with its last file, and a missing file is deleted already", delete).await;
    table
}

/// A bucket whose directory `root` has the file `readme` of 5 bytes, reached with each of `good` and refused with each of `bad`.
pub async fn access(new: impl Fn() -> Stores, good: &[(&str, MountInfo)], bad: &[(&str, MountInfo)]) -> Failed {
    let mut table = Failed::default();
    for (works, (name, mount)) in good.iter().map(|row| (true, row)).chain(bad.iter().map(|row| (false, row))) {
        let store = new();
        store.learn(std::slice::from_ref(mount));
        let read = async {
            let read = async {
                Ok(names(&store, &mount.url).await? == ["readme"]
                    && get(&store, &format!("{}/readme", mount.url)).await?.len() == 5)
            };
            match read.await {
                Err(UfsError::Refused { .. } | UfsError::Unsupported(_)) if !works => Ok(true),
                read => read.map(|whole| whole && works),
            }
        };
        table.row(name, read).await;
    }
    table
}

/// A web server with [`WEB_FILES`] at `root`. `touch` replaces `fresh` by its second version.
pub async fn web(store: &dyn UnderStore, root: &str, touch: impl FnOnce()) -> Failed {
    let (mut table, at) = (Failed::default(), |name: &str| format!("{root}/{name}"));
    let listing = async { Ok(names(store, root).await? == ["_SUCCESS", "a b+%c", "a:b", "fresh", "sub"]) };
    table.row("empty files and colons are listed, and a forbidden file hides no other", listing).await;
    table.row("an empty file has length 0", async { Ok(store.stat(&at("_SUCCESS")).await?.length == 0) }).await;
    let odd = async { Ok(get(store, &at("a%20b+%25c")).await? == bytes("/pub/a b+%c", 70_000)) };
    table.row("a file with an odd name is read", odd).await;
    let fresh = async {
        let old = store.stat(&at("fresh")).await?;
        touch();
        let (new, content) = (store.stat(&at("fresh")).await?, Content::of("/pub/fresh", 2).bytes(0, 500));
        let early = store.read(&at("fresh"), &new.fingerprint, 0, 500).await?;
        // The entity tag turns from weak to strong.
        sleep(Duration::from_millis(1100)).await;
        let late = store.read(&at("fresh"), &new.fingerprint, 0, 500).await?;
        let stale = store.read(&at("fresh"), &old.fingerprint, 0, 500).await;
        Ok(early == content && late == content && matches!(stale, Err(UfsError::Changed(_))))
    };
    table.row("a file that was just changed is read, then and later", fresh).await;
    table
}
