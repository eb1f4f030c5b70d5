//! A call on a descriptor acts on the open file, whatever another mount has done to its name.

use stormglass_cache::fuse::posix::{Owner, Posix, SetAttr};

use super::*;

const OWNER: Owner = Owner { uid: 0, gid: 0 };
const PRIVATE: SetAttr = SetAttr { mode: Some(0o600), uid: None, gid: None, size: None, mtime_ms: None };

/// Runs `test` with a mount that has `/log` open, and the node of that file.
fn with_open_log<F: Future<Output = ()> + Send + 'static>(test: impl FnOnce(Posix, NodeId) -> F + Send + 'static) {
    Jindo::writing(61, 64 << 20, "ASYNC_THROUGH").fuse(|fuse| async move {
        put(&fuse, "log", 10).await.unwrap();
        let posix = Posix::new(Arc::new(fuse), OWNER, "/spool".into());
        let node = posix.lookup(NodeId::ROOT, "log").await.unwrap().node;
        posix.open(node, libc::O_RDWR).await.unwrap();
        test(posix, node).await;
    });
}

/// A rename that the mount does not hear of.
async fn rename_elsewhere(posix: &Posix, from: &str, to: &str) {
    let client = posix.fuse().client();
    client.change(Change::Rename { from: from.into(), to: to.into() }, client.deadline()).await.answer().unwrap();
}

async fn length_and_mode(posix: &Posix, path: &str) -> (u64, Option<u16>) {
    let (info, attributes) = posix.fuse().client().stat_posix(path).await.unwrap();
    (info.length, attributes.mode)
}

#[test]
fn fchmod_and_ftruncate_follow_a_renamed_file() {
    with_open_log(|posix, node| async move {
        rename_elsewhere(&posix, "/log", "/log.1").await;
        rename_elsewhere(&posix, "/a.bin", "/log").await;

        posix.setattr(node, PRIVATE).await.unwrap();
        posix.setattr(node, SetAttr { size: Some(4), ..SetAttr::default() }).await.unwrap();
        posix.release(node).await.unwrap();

        assert_eq!(length_and_mode(&posix, "/log.1").await, (4, Some(0o600)));
        assert_eq!(length_and_mode(&posix, "/log").await, (3_000_000, None));
    });
}

#[test]
fn fchmod_of_a_replaced_file_spares_its_successor() {
    with_open_log(|posix, node| async move {
        rename_elsewhere(&posix, "/a.bin", "/log").await;

        assert_eq!(posix.setattr(node, PRIVATE).await, Err(Errno::ESTALE));
        assert_eq!(length_and_mode(&posix, "/log").await, (3_000_000, None));
    });
}

#[test]
fn the_mode_of_a_changed_file_is_published_with_it() {
    with_open_log(|posix, node| async move {
        posix.write(node, 10, b"more").await.unwrap();
        rename_elsewhere(&posix, "/a.bin", "/log").await;

        posix.setattr(node, PRIVATE).await.unwrap();
        assert_eq!(length_and_mode(&posix, "/log").await, (3_000_000, None));

        posix.release(node).await.unwrap();
        assert_eq!(length_and_mode(&posix, "/log").await, (14, Some(0o600)));
    });
}

#[test]
fn an_open_directory_is_listed_under_its_new_name() {
    with_open_log(|posix, _| async move {
        let dir = posix.lookup(NodeId::ROOT, "sub").await.unwrap().node;
        rename_elsewhere(&posix, "/sub", "/moved").await;
        posix.fuse().mkdir(NodeId::ROOT, "sub").await.unwrap();

        let names: Vec<String> = posix.readdir(dir).await.unwrap().into_iter().map(|(name, ..)| name).collect();
        assert_eq!(names, ["b.bin"]);

        posix.getattr(dir).await.unwrap();
        posix.mkdir(dir, "made", 0o755, OWNER).await.unwrap();
        posix.fuse().client().stat_posix("/moved/made").await.unwrap();
    });
}
