//! What people type each day, in each cache's spelling, on a writable bucket.

use std::sync::Arc;

use stormglass_cache::client::{FileSystemClient, run_words};
use stormglass_cache::fuse::NodeId;
use stormglass_lab::rt::time::Duration;

use super::Jindo;

/// A screen with single spaces, and without dates, times and versions.
fn essence(text: &str) -> String {
    let timely = |word: &&str| !(word.starts_with(|c: char| c.is_ascii_digit()) && word.contains([':', '-']));
    let line = |line: &str| line.split_whitespace().filter(timely).collect::<Vec<_>>().join(" ");
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

/// Types words, split at blanks but for those in `'`.
pub(super) async fn typed(client: &Arc<FileSystemClient>, line: &str) -> (u8, String) {
    let pieces = line.split('\'').enumerate();
    let words: Vec<String> = pieces
        .flat_map(|(n, piece)| match n % 2 {
            0 => piece.split_whitespace().map(str::to_owned).collect(),
            _ => vec![piece.to_owned()],
        })
        .collect();
    let printed = run_words(&words, client).await;
    (printed.status, essence(&printed.text))
}

/// Types one line after the other; each has the exit code and the screen that stand beside it.
fn session(jindo: &Jindo, lines: &'static [(&'static str, u8, &'static str)]) {
    let seen = jindo.fuse(move |fuse| async move {
        let mut seen = Vec::new();
        for (line, ..) in lines {
            seen.push(typed(fuse.client(), line).await);
        }
        seen
    });
    let wrong = lines.iter().zip(&seen).filter(|((_, status, screen), seen)| (*status, *screen) != (seen.0, &seen.1));
    let wrong: Vec<String> = wrong.map(|((line, ..), seen)| format!("{line}\n{} {}", seen.0, seen.1)).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn alluxios_and_goosefs_commands_do_what_they_say() {
    let jindo = Jindo::writing(21, 64 << 20, "ASYNC_THROUGH");
    jindo.fuse(|fuse| async move {
        let (_, open) = fuse.create(NodeId::ROOT, "hello ").await.unwrap();
        fuse.write(open.handle, 0, b"hello\n").await.unwrap();
        fuse.release(open.handle).await.unwrap();
    });
    session(
        &jindo,
        &[
            ("goosefs fs persist /", 0, "Found 0 files to persist."),
            (
                "goosefs fs ls /",
                0,
                "-rw-r--r-- root root 3000000 PERSISTED 0% /a.bin\n\
                 -rw-r--r-- root root 6 PERSISTED 100% /hello\n\
                 drwxr-xr-x root root 1 PERSISTED DIR /sub",
            ),
            ("alluxio fs cat '/hello '", 0, "hello"),
            ("alluxio fs cat /hello", 255, "Path \"/hello\" does not exist."),
            ("alluxio fs cat /a.bin", 255, "/a.bin has 2.86MiB; files of up to 1.00MiB are printed"),
            ("alluxio fs cat /sub", 255, "Path \"/sub\" must be a file."),
            ("goosefs fs load /sub", 0, "/sub/b.bin loaded\n/sub loaded"),
            ("alluxio fs load /sub", 0, "/sub/b.bin already in Alluxio fully\n/sub loaded"),
            ("alluxio fs du -s /", 0, "File Size In Alluxio Path\n3070006 70006 (2%) /"),
            ("goosefs fs du -h /sub", 0, "File Size In GooseFS Path\n68.36KB 68.36KB (100%) /sub/b.bin"),
            ("goosefs fs free /sub", 0, "/sub was successfully freed from GooseFS space."),
            ("goosefs fs du /sub/", 0, "File Size In GooseFS Path\n70000 0 (0%) /sub/b.bin"),
            ("alluxio fs count /", 0, "File Count Folder Count Folder Size\n3 1 3070006"),
            ("alluxio fs stat -f '%N: %z bytes, %b blocks' /a.bin", 0, "a.bin: 3000000 bytes, 3 blocks"),
            (
                "alluxio fs mkdir /new/deep /other",
                0,
                "Successfully created directory /new/deep\nSuccessfully created directory /other",
            ),
            ("alluxio fs mkdir /new", 255, "/new already exists"),
            ("alluxio fs touch /new/empty", 0, "/new/empty has been created"),
            ("alluxio fs mv /new/empty /a.bin", 255, "/a.bin already exists"),
            (
                "alluxio fs mv /new/empty '/new/\u{1b}[2J'",
                255,
                "`oss://data/d/new/\\u{1b}[2J` names no object: a part of the key is empty, one or two dots, or has a control character",
            ),
            ("alluxio fs mv /new/empty /moved", 0, "Renamed /new/empty to /moved"),
            ("alluxio fs rm /new", 255, "/new is a directory, to remove it, please use \"rm -R <path>\""),
            ("alluxio fs rm -R /new", 0, "/new has been removed"),
            ("alluxio fs rm /moved", 0, "/moved has been removed"),
            ("alluxio fs unmount /", 255, "/ is not a mount point that can be detached"),
            ("alluxio fs mount /a.bin", 255, "Command mount takes 0 or 2 arguments, not 1"),
            (
                "alluxio fs mount",
                0,
                "oss://data/d on / (oss, capacity=-1B, used=-1B, not read-only, not shared, \
                 properties={alluxio.user.file.writetype.default=ASYNC_THROUGH, fs.oss.endpoint=http://oss, \
                 fs.oss.accessKeyId=******, fs.oss.accessKeySecret=******})",
            ),
        ],
    );
    assert_eq!(jindo.keys(), ["d/a.bin", "d/hello ", "d/sub/b.bin"]);
}

#[test]
fn persist_ends_when_the_bucket_has_the_file() {
    let jindo = Jindo::writing(23, 64 << 20, "ASYNC_THROUGH");
    let store = jindo.store.clone();
    jindo.fuse(move |fuse| async move {
        super::put(&fuse, "new", 2_500_000).await.unwrap();
        let there = || store.with_bucket("data", |bucket| bucket.get("d/new").map(|object| object.length));
        assert_eq!(there(), None);
        let screen = "Found 1 files to persist.\n(1/1) Successfully persisted file: /new".to_owned();
        assert_eq!(typed(fuse.client(), "alluxio fs persist /").await, (0, screen));
        assert_eq!(there(), Some(2_500_000));
    });
}

#[test]
fn jindos_commands_are_hadoops() {
    let jindo = Jindo::writing(22, 64 << 20, "MUST_CACHE");
    session(
        &jindo,
        &[
            ("jindo fs -mkdir /new", 0, ""),
            (
                "jindo fs -ls /",
                0,
                "Found 3 items\n-rw-r--r-- 1 root root 3000000 /a.bin\ndrwxr-xr-x - root root 0 /new\ndrwxr-xr-x - root root 0 /sub",
            ),
            ("jindo fs -load -meta -s -R /", 0, ""),
            ("jindo fs -load -data -s /sub", 255, "/sub is a directory: load it with -R"),
            ("jindo fs -load -data -s -R -replica 2 /sub", 255, "a block is cached once: -replica takes 1"),
            ("jindo fs -load -meta -data -s -R /sub", 0, "/sub/b.bin loaded\n/sub loaded"),
            ("jindo fs -du /", 0, "3000000 3000000 /a.bin\n0 0 /new\n70000 70000 /sub"),
            ("jindo fs -count /", 0, "3 2 3070000 /"),
            ("jindo fs -uncache /sub", 0, "/sub was successfully freed from JindoFS space."),
            ("jindo fs -mv /new /newer", 0, ""),
            ("jindo fs -rm -r /newer", 0, "Deleted /newer"),
        ],
    );
    jindo.fuse(|fuse| async move { super::put(&fuse, "kept", 10).await.unwrap() });
    session(
        &jindo,
        &[
            ("alluxio fs free /kept", 255, "Cannot free file /kept which is not persisted"),
            ("alluxio fs load /kept", 0, "/kept already in Alluxio fully"),
            ("alluxio fs persist /kept", 0, "Found 1 files to persist.\n(1/1) Successfully persisted file: /kept"),
            ("alluxio fs free /kept", 0, "/kept was successfully freed from Alluxio space."),
        ],
    );
    jindo.run_for(Duration::from_secs(5));
    assert_eq!(jindo.keys(), ["d/a.bin", "d/kept", "d/sub/b.bin"]);
}
