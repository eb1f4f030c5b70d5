//! A directory that fits no single page, journal entry or frame.

use super::*;

const OBJECTS: usize = 4000;

fn name(n: usize) -> String {
    format!("{n:0250}")
}

fn listed(jindo: &Jindo) -> Vec<String> {
    jindo.until_it_serves();
    jindo.fuse(|fuse| async move {
        let all = fuse.client().list("/many", fuse.client().deadline()).await.unwrap();
        all.into_iter().map(|info| info.name).collect()
    })
}

#[test]
fn a_large_directory_is_listed_backed_up_and_restored() {
    let (jindo, names) = (Jindo::new(31), Vec::from_iter((0..OBJECTS).map(name)));
    jindo.store.with_bucket("data", |bucket| {
        names.iter().for_each(|name| bucket.seed("data", &format!("d/many/{name}"), 1, 0))
    });
    jindo.mount();
    assert!(listed(&jindo) == names);
    let backup = jindo.fuse(|fuse| async move { fuse.client().backup(fuse.client().deadline()).await.unwrap() });
    assert!(backup.len() > 2 << 20, "{} bytes are several pages", backup.len());
    // This bucket lacks the objects, so the names can come from the backup alone.
    let path = "/root/jindofsx-meta/backup";
    assert!(listed(&Jindo::on(32, 64 << 20, Some(path.into()), vec![(path.into(), backup)])) == names);
}
