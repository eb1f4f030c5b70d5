//! Work in the bucket that takes several steps, and what interrupts it.

use stormglass_cache::fuse::posix::{Owner, Posix};
use stormglass_cache::wire::master::Admin;
use stormglass_lab::rt::select2;
use stormglass_lab::rt::time::sleep;
use stormglass_lab::world::disk::DiskFault;

use super::*;

const ALWAYS: Ratio = Ratio { num: 1, den: 1 };
const OWNER: Owner = Owner { uid: 0, gid: 0 };

impl Jindo {
    fn stat(&self, path: &'static str) -> Result<u64, FsError> {
        self.fuse(move |fuse| async move { Ok(fuse.client().stat(path, fuse.client().deadline()).await?.length) })
    }

    /// Begins a change, and kills its client and the master once the bucket has made so many changes for it.
    fn interrupt(&mut self, change: Change, changes: u64, meanwhile: impl FnOnce(&mut Bucket)) {
        let (store, before) = (self.store.clone(), self.store.counters().changes);
        self.fuse(move |fuse| async move {
            let reached = async {
                while store.counters().changes < before + changes {
                    sleep(Duration::from_micros(10)).await;
                }
            };
            select2(reached, fuse.client().change(change, fuse.client().deadline())).await;
            store.set_faults(S3Faults { errors: ALWAYS, ..S3Faults::default() });
        });
        self.restart_master(|jindo| {
            jindo.store.with_bucket("data", meanwhile);
            jindo.store.set_faults(S3Faults::default());
        });
        self.until_it_serves();
        self.run_for(Duration::from_secs(30));
    }

    /// Starts to write a file. Gives the answer to its close, once there is one.
    fn begin_put(&self) -> Arc<Mutex<Option<Result<(), Errno>>>> {
        let closed = Arc::new(Mutex::new(None));
        let told = closed.clone();
        let program = async move {
            let client = Arc::new(FileSystemClient::new(ClientOptions::new(vec![MASTER.into()])));
            let fuse = Fuse::new(client, Arc::new(Stores::new(WebOptions::default())), FuseOptions::default());
            let result = put(&fuse, "new", 1_000).await;
            *lock(&told) = Some(result);
        };
        self.lab.world.start(self.client, "program", Box::pin(program)).unwrap();
        closed
    }

    /// Runs a program with a POSIX mount.
    fn posix<F: Future<Output = ()> + Send + 'static>(&self, f: impl FnOnce(Posix) -> F + Send + 'static) {
        self.fuse(|fuse| async move {
            fs::create_dir_all("/spool").await.unwrap();
            f(Posix::new(Arc::new(fuse), OWNER, "/spool".into())).await;
        });
    }
}

async fn append(posix: &Posix, name: &str, length: usize) {
    let file = posix.lookup(NodeId::ROOT, name).await.unwrap();
    posix.open(file.node, libc::O_WRONLY).await.unwrap();
    posix.write(file.node, file.size, &Content::of(name, 1).bytes(file.size, length)).await.unwrap();
    posix.flush(file.node).await.unwrap();
    posix.release(file.node).await.unwrap();
}

fn writing(write: &'static str) -> Jindo {
    let jindo = Jindo::writing(31, 64 << 20, write);
    jindo.lab.disks.mount(jindo.client, "/", jindo.lab.disks.add_disk(DiskConfig::default())).unwrap();
    jindo
}

#[test]
fn the_next_master_finishes_a_rename_at_whichever_step_it_stopped() {
    for changes in 1..=3 {
        let mut jindo = writing("ASYNC_THROUGH");
        jindo.store.with_bucket("data", |bucket| bucket.seed("data", "d/sub/c.bin", 9, 1_618_864_380));
        jindo.interrupt(Change::Rename { from: "/sub".into(), to: "/moved".into() }, changes, |_| ());
        let objects: Vec<_> = jindo.keys().into_iter().filter(|key| !key.ends_with('/')).collect();
        assert_eq!(objects, ["d/a.bin", "d/moved/b.bin", "d/moved/c.bin"], "after {changes} changes");
        assert_eq!((jindo.stat("/moved/b.bin"), jindo.stat("/sub").is_ok()), (Ok(70_000), false));
    }
}

#[test]
fn a_first_listing_does_not_see_a_rename_that_is_half_done() {
    const DIR: &str = "/m/made/below";

    // On a root mount, every request lists all directories above its path.
    let jindo = Jindo::sized(31, 64 << 20);
    jindo.until_it_serves();
    jindo.run_for(Duration::from_secs(10));
    let store = jindo.store.clone();

    jindo.fuse(move |fuse| async move {
        let client = fuse.client();
        let change = |change: Change| client.change(change, client.deadline());
        let inodes = async || {
            let files = client.list(DIR, client.deadline()).await.unwrap();
            files.into_iter().map(|file| file.id).collect::<Vec<_>>()
        };

        let Change::Mount { url, options, .. } = writable("CACHE_THROUGH") else { unreachable!("a mount") };
        change(Change::Mount { path: "/m".into(), url, read_only: false, options }).await.answer().unwrap();
        change(Change::Mkdir { path: DIR.into(), recursive: true }).await.answer().unwrap();
        for (name, length) in [("source", 1_000), ("target", 2_000)] {
            let (_, open) = fuse.create(fuse.node(DIR).unwrap(), name).await.unwrap();
            fuse.write(open.handle, 0, &Content::of(name, 1).bytes(0, length)).await.unwrap();
            fuse.flush(open.handle).await.unwrap();
        }
        let before = inodes().await;

        // This listing finds `made` in the bucket, which then waits for its own first listing.
        client.admin(Admin::Reload { path: "/m".into() }, client.deadline()).await.unwrap();

        // The bucket replaces the target, and the master does not hear of that.
        store.set_faults(S3Faults { lose_answer: ALWAYS, ..S3Faults::default() });
        let rename = Change::Rename { from: format!("{DIR}/source"), to: format!("{DIR}/target") };
        select2(sleep(Duration::from_secs(1)), change(rename)).await;
        assert!(store.counters().lost_answers > 0);

        client.list("/m/made", client.deadline()).await.unwrap();
        assert_eq!(inodes().await, before);
    });
}

#[test]
fn the_next_master_finishes_a_delete() {
    let mut jindo = writing("ASYNC_THROUGH");
    jindo.store.set_faults(S3Faults { lose_answer: ALWAYS, ..S3Faults::default() });
    jindo.interrupt(Change::Delete { path: "/a.bin".into(), recursive: false }, 1, |_| ());
    assert_eq!(jindo.stat("/a.bin"), Err(FsError::NotFound("/a.bin".into())));
    assert_eq!(jindo.keys(), ["d/sub/b.bin"]);
}

#[test]
fn the_next_master_spares_what_came_after_the_delete() {
    for (path, key) in [("/a.bin", "d/a.bin"), ("/sub", "d/sub/b.bin"), ("/sub", "d/sub/other")] {
        let mut jindo = writing("ASYNC_THROUGH");
        jindo.stat("/sub/b.bin").unwrap();
        jindo.store.set_faults(S3Faults { lose_answer: ALWAYS, ..S3Faults::default() });
        let write = |bucket: &mut Bucket| _ = bucket.put(key, "new".into(), 1_618_864_999);
        jindo.interrupt(Change::Delete { path: path.into(), recursive: true }, 1, write);
        assert_eq!(jindo.stat(path), Err(FsError::NotFound(path.into())));
        assert_eq!(jindo.object(key, "").map(|(length, _)| length), Some(3), "{key}");
    }
}

#[test]
fn a_rotated_file_stays_stored_until_its_next_version_is() {
    let jindo = writing("ASYNC_THROUGH");
    jindo.fuse(|fuse| async move { put(&fuse, "log", 5_000).await.unwrap() });
    jindo.run_for(Duration::from_secs(5));
    let store = jindo.store.clone();
    jindo.posix(|posix| async move {
        store.set_faults(S3Faults { errors: ALWAYS, ..S3Faults::default() });
        append(&posix, "log", 100).await;
    });
    // The master cannot fetch the new version from the worker, and can reach the bucket again.
    jindo.lab.world.block(jindo.master, jindo.worker);
    jindo.store.set_faults(S3Faults::default());
    jindo.posix(|posix| async move { posix.rename((NodeId::ROOT, "log"), (NodeId::ROOT, "log.1")).await.unwrap() });
    assert_eq!((jindo.object("d/log", "log"), jindo.object("d/log.1", "log")), (None, Some((5_000, true))));
    jindo.lab.world.unblock(jindo.master, jindo.worker);
    jindo.run_for(Duration::from_secs(120));
    assert_eq!(jindo.object("d/log.1", "log"), Some((5_100, true)));
}

#[test]
fn a_file_that_changes_faster_than_it_uploads_still_reaches_the_bucket() {
    let jindo = writing("ASYNC_THROUGH");
    jindo.fuse(|fuse| async move { put(&fuse, "log", 1_000).await.unwrap() });
    jindo.run_for(Duration::from_secs(5));
    jindo.store.set_faults(S3Faults { delay: Duration::from_millis(300), ..S3Faults::default() });
    let store = jindo.store.clone();
    jindo.posix(|posix| async move {
        for _ in 0..100 {
            append(&posix, "log", 10).await;
            sleep(Duration::from_millis(100)).await;
        }
        let stored = store.with_bucket("data", |bucket| bucket.get("d/log").unwrap().length);
        assert!(stored > 1_500, "only {stored} bytes are stored");
    });
    jindo.run_for(Duration::from_secs(30));
    assert_eq!(jindo.object("d/log", "log"), Some((2_000, true)));
    assert_eq!(jindo.keys(), ["d/a.bin", "d/log", "d/sub/b.bin"]);
}

#[test]
fn an_unmount_waits_for_pending_files() {
    let jindo = Jindo::new(32);
    jindo.until_it_serves();
    jindo.run_for(Duration::from_secs(10));
    let store = jindo.store.clone();
    jindo.fuse(|fuse| async move {
        let (client, Change::Mount { url, options, .. }) = (fuse.client(), writable("ASYNC_THROUGH")) else { return };
        let mount = Change::Mount { path: "/m".into(), url, read_only: false, options };
        client.change(mount, client.deadline()).await.answer().unwrap();
        fuse.readdir(fuse.node("/m").unwrap()).await.unwrap();
        store.set_faults(S3Faults { errors: ALWAYS, ..S3Faults::default() });
        let (_, open) = fuse.create(fuse.node("/m").unwrap(), "new").await.unwrap();
        fuse.write(open.handle, 0, &Content::of("new", 1).bytes(0, 1_000)).await.unwrap();
        fuse.flush(open.handle).await.unwrap();
        let unmount = || client.change(Change::Unmount { path: "/m".into() }, client.deadline());
        assert!(matches!(unmount().await.answer(), Err(FsError::Unavailable(why)) if why.contains("/m/new")));
        store.set_faults(S3Faults::default());
        unmount().await.answer().unwrap();
    });
    assert_eq!(jindo.object("d/new", "new"), Some((1_000, true)));
}

#[test]
fn a_close_fails_in_time_when_no_worker_delivers_its_block() {
    let jindo = writing("CACHE_THROUGH");
    jindo.store.set_faults(S3Faults { errors: ALWAYS, ..S3Faults::default() });
    let closed = jindo.begin_put();
    jindo.run_for(Duration::from_secs(1));
    jindo.lab.world.power_loss(jindo.worker);
    jindo.store.set_faults(S3Faults::default());
    jindo.run_for(Duration::from_secs(15));
    assert_eq!(*lock(&closed), None, "the worker may come back");
    jindo.run_for(Duration::from_secs(25));
    assert!(matches!(*lock(&closed), Some(Err(_))), "{:?}", lock(&closed));
}

/// Such a request could arrive late, after the commit that follows it.
#[test]
fn a_writer_that_tries_again_does_not_ask_to_drop_its_block() {
    let jindo = writing("ASYNC_THROUGH");
    jindo.lab.world.block(jindo.worker, jindo.master);
    let closed = jindo.begin_put();
    let blocks = || jindo.lab.disks.look(jindo.cache, |disk| disk.files_of("/cache/blocks").count()).unwrap();
    jindo.run_for(Duration::from_secs(1));
    assert_eq!(blocks(), 1);
    // With a full disk, a block that was dropped would not come back.
    jindo.lab.disks.inject(jindo.cache, DiskFault::Full { free: 0 }).unwrap();
    jindo.run_for(Duration::from_secs(70));
    assert_eq!((blocks(), *lock(&closed)), (1, None));
    jindo.lab.world.unblock(jindo.worker, jindo.master);
    jindo.run_for(Duration::from_secs(40));
    assert_eq!(*lock(&closed), Some(Ok(())));
}

#[test]
fn a_client_leaves_a_master_that_runs_on_beside_its_successor() {
    let mut jindo = writing("ASYNC_THROUGH");
    jindo.store.set_faults(S3Faults { errors: ALWAYS, ..S3Faults::default() });
    let answer = Arc::new(Mutex::new(None));
    let told = answer.clone();
    let program = async move {
        let client = FileSystemClient::new(ClientOptions::new(vec![MASTER.into()]));
        let found = client.stat("/sub/b.bin", client.deadline()).await;
        *lock(&told) = Some(found);
    };
    jindo.lab.world.start(jindo.client, "program", Box::pin(program)).unwrap();
    jindo.run_for(Duration::from_secs(1));
    let address = Ipv4Addr::new(10, 0, 0, 9);
    jindo.master = jindo.lab.world.add_host("successor", address);
    jindo.lab.disks.mount(jindo.master, "/", jindo.lab.disks.add_disk(DiskConfig::default())).unwrap();
    jindo.lab.world.set_dns("demo-jindofs-master-0", &[address.into()]);
    jindo.start_master();
    jindo.run_for(Duration::from_secs(40));
    // The successor has nothing mounted.
    assert!(matches!(*lock(&answer), Some(Err(FsError::NotFound(_)))), "{:?}", lock(&answer));
}

#[test]
fn a_small_new_file_is_one_request() {
    let jindo = writing("ASYNC_THROUGH");
    let mut requests = Vec::new();
    for name in ["first", "second"] {
        let before = jindo.store.counters().requests;
        jindo.fuse(move |fuse| async move { put(&fuse, name, 4_096).await.unwrap() });
        jindo.run_for(Duration::from_secs(5));
        assert_eq!(jindo.object(&format!("d/{name}"), name), Some((4_096, true)));
        requests.push(jindo.store.counters().requests - before);
    }
    assert_eq!((requests[1], jindo.keys().len()), (1, 4), "only the first one probes the bucket: {requests:?}");
}

#[test]
fn a_pending_file_can_be_removed_after_its_key_was_revoked() {
    let mut jindo = writing("ASYNC_THROUGH");
    jindo.store.set_keys(BTreeMap::new());
    jindo.fuse(|fuse| async move { put(&fuse, "new", 1_000).await.unwrap() });
    // The next master cannot know whether the upload has landed.
    jindo.restart_master(|_| ());
    jindo.until_it_serves();
    jindo.fuse(|fuse| async move { fuse.unlink(NodeId::ROOT, "new").await.unwrap() });
    assert_eq!(jindo.stat("/new"), Err(FsError::NotFound("/new".into())));
}
