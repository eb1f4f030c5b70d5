//! Another program writes to the bucket while the cache changes it.

use futures_util::future::join;

use super::*;

#[test]
fn a_rename_keeps_an_object_that_came_after_the_copy() {
    let jindo = Jindo::writing(41, 64 << 20, "CACHE_THROUGH");
    let store = jindo.store.clone();
    jindo.fuse(|fuse| async move {
        let add = async {
            while store.with_bucket("data", |bucket| bucket.get("d/moved/b.bin").is_none()) {
                stormglass_lab::rt::time::sleep(Duration::from_micros(100)).await;
            }
            store.with_bucket("data", |bucket| bucket.seed("data", "d/sub/late", 3, 0));
        };
        let rename = Change::Rename { from: "/sub".into(), to: "/moved".into() };
        join(fuse.client().change(rename, fuse.client().deadline()), add).await.0.answer().unwrap();
    });
    assert_eq!(jindo.keys(), ["d/a.bin", "d/moved/b.bin", "d/sub/late"]);
}

#[test]
fn a_directory_is_not_renamed_over_objects_of_another_program() {
    let jindo = Jindo::writing(42, 64 << 20, "CACHE_THROUGH");
    jindo.store.with_bucket("data", |bucket| bucket.seed("data", "d/moved/b.bin", 3, 0));
    let renamed = jindo.fuse(|fuse| async move { fuse.rename((NodeId::ROOT, "sub"), (NodeId::ROOT, "moved")).await });
    jindo.run_for(Duration::from_secs(5));
    assert_eq!(renamed, Err(Errno::ENOTEMPTY));
    assert_eq!(jindo.keys(), ["d/a.bin", "d/moved/b.bin", "d/sub/b.bin"]);
    assert_eq!(jindo.object("d/moved/b.bin", "").map(|(length, _)| length), Some(3));
}
