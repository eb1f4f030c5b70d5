//! The blocks that a mount has staged are freed once that mount is dead, and not before.

use stormglass_cache::fuse::posix::{Owner, Posix};
use stormglass_cache::wire::master::{LEASE, STAGING_PREFIX, is_staged};
use stormglass_lab::rt::time::sleep;

use super::*;

const OWNER: Owner = Owner { uid: 0, gid: 0 };
const QUOTA: u64 = 64 << 20;
/// Six blocks.
const LENGTH: usize = 6 << 20;

type Closed = Arc<Mutex<Option<Result<(), Errno>>>>;

/// How a mount changes the file `/f`.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Edit {
    Create,
    Overwrite,
    /// The file stays open for this long after the write.
    Append(Duration),
}

async fn edit(posix: Posix, how: Edit) -> Result<(), Errno> {
    let node = if how == Edit::Create {
        posix.create(NodeId::ROOT, "f", 0o644, OWNER).await?.node
    } else {
        posix.lookup(NodeId::ROOT, "f").await?.node
    };

    let mut offset = 0;
    match how {
        Edit::Create => {}
        Edit::Overwrite => posix.open(node, libc::O_WRONLY | libc::O_TRUNC).await?,
        Edit::Append(_) => {
            posix.open(node, libc::O_WRONLY).await?;
            offset = LENGTH as u64;
        }
    }
    posix.write(node, offset, &vec![7; LENGTH + 1]).await?;

    if let Edit::Append(pause) = how {
        sleep(pause).await;
    }
    posix.flush(node).await?;
    posix.release(node).await
}

impl Jindo {
    /// A cache in which a mount is in the middle of an edit.
    fn editing(how: Edit) -> (Self, ProcessId, Closed) {
        let jindo = Self::writing(71, QUOTA, "ASYNC_THROUGH");
        jindo.lab.disks.mount(jindo.client, "/spool", jindo.lab.disks.add_disk(DiskConfig::default())).unwrap();
        if how != Edit::Create {
            jindo.fuse(|fuse| async move { put(&fuse, "f", LENGTH).await.unwrap() });
        }
        let blocks_before = jindo.blocks();

        let closed = Closed::default();
        let result = closed.clone();
        let program = async move {
            let client = Arc::new(FileSystemClient::new(ClientOptions::new(vec![MASTER.into()])));
            let options = FuseOptions { block_size: 1 << 20, ..FuseOptions::default() };
            let fuse = Fuse::new(client, Arc::new(Stores::new(WebOptions::default())), options);

            let done = edit(Posix::new(Arc::new(fuse), OWNER, "/spool".into()), how).await;
            *lock(&result) = Some(done);
        };
        let mount = jindo.lab.world.start(jindo.client, "mount", Box::pin(program)).unwrap();

        if matches!(how, Edit::Append(_)) {
            jindo.run_for(Duration::from_secs(2));
        } else {
            while jindo.blocks() < blocks_before + 3 {
                jindo.run_for(Duration::from_micros(500));
            }
        }
        (jindo, mount, closed)
    }

    /// How many block files the worker has, unfinished ones included.
    fn blocks(&self) -> usize {
        let count = |disk: &FileSystem| disk.walk().values().flatten().filter(|bytes| bytes.len() > 1000).count();
        self.lab.disks.look(self.cache, count).unwrap()
    }

    /// Whether the worker has begun a block that it has not committed.
    fn has_unfinished_block(&self) -> bool {
        self.lab.disks.look(self.cache, |disk| disk.walk().keys().any(|path| path.contains("/tmp/"))).unwrap()
    }

    /// The names of the staged files in the root.
    fn staged(&self) -> Vec<String> {
        let entries = self.fuse(|fuse| async move { fuse.client().list("/", fuse.client().deadline()).await.unwrap() });
        entries.into_iter().map(|entry| entry.name).filter(|name| is_staged(name)).collect()
    }

    fn length_of_f(&self) -> usize {
        self.fuse(
            |fuse| async move { fuse.client().stat("/f", fuse.client().deadline()).await.unwrap().length as usize },
        )
    }
}

#[test]
fn a_killed_mount_gives_its_blocks_back() {
    for (how, blocks_of_file) in [(Edit::Create, 0), (Edit::Overwrite, 6)] {
        for fails_over in [false, true] {
            let (mut jindo, mount, _) = Jindo::editing(how);
            while !jindo.has_unfinished_block() {
                jindo.run_for(Duration::from_micros(100));
            }
            jindo.lab.world.kill(mount);
            assert_eq!(jindo.staged().len(), 1, "{how:?}");

            if fails_over {
                jindo.restart_master(|_| ());
            }
            jindo.run_for(LEASE * 2);
            assert_eq!((jindo.staged(), jindo.blocks()), (Vec::new(), blocks_of_file), "{how:?}");
        }
    }
}

#[test]
fn a_mount_that_runs_keeps_its_staged_file() {
    let (jindo, _, closed) = Jindo::editing(Edit::Append(LEASE * 4));
    let staged = jindo.staged();
    assert_eq!(staged.len(), 1);

    jindo.run_for(LEASE * 3);
    assert_eq!(jindo.staged(), staged);

    jindo.run_for(LEASE * 2);
    assert_eq!((*lock(&closed), jindo.length_of_f()), (Some(Ok(())), 2 * LENGTH + 1));
}

#[test]
fn a_mount_that_has_lost_its_lease_still_publishes() {
    let append = Edit::Append(Duration::from_secs(5));

    for (how, length) in [(Edit::Create, LENGTH + 1), (Edit::Overwrite, LENGTH + 1), (append, 2 * LENGTH + 1)] {
        let (jindo, mount, closed) = Jindo::editing(how);
        jindo.lab.world.freeze(mount);
        jindo.run_for(LEASE * 2);
        assert_eq!(jindo.staged(), [""; 0], "{how:?}");

        jindo.lab.world.thaw(mount);
        jindo.run_for(LEASE);
        assert_eq!((*lock(&closed), jindo.length_of_f()), (Some(Ok(())), length), "{how:?}");
    }
}

#[test]
fn the_staged_file_of_an_older_mount_has_no_lease() {
    let jindo = Jindo::writing(72, QUOTA, "ASYNC_THROUGH");
    jindo.fuse(|fuse| async move { put(&fuse, &format!("{STAGING_PREFIX}0123456789abcdef"), 1000).await.unwrap() });

    jindo.run_for(LEASE * 3);
    assert_eq!(jindo.staged().len(), 1);
}
