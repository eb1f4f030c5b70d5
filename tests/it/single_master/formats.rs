//! What earlier releases stored opens, whole: journals, snapshots and backups of masters, blocks of workers.
//!
//! `formats/` holds one folder for each set of format versions, as a master and a worker wrote it. When the program begins to
//! write something new, the second test fails and names the files to add; `CONTRIBUTING.md` lists the versions.
#![expect(clippy::disallowed_methods, reason = "the files that are kept lie on this machine")]

use std::collections::BTreeSet;
use std::path::Path;

use super::*;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/single_master/formats");
const BACKUP: &str = "/root/jindofsx-meta/backup";
const LENGTH: usize = 5_000;

/// How each format begins, with its version.
const MAGICS: [(&[u8], usize); 5] = [(b"SGJ1", 4), (b"SGS1", 4), (b"SGst", 6), (b"SGbk", 4), (b"SGBLOCK", 8)];

/// The versions in a file.
fn versions(bytes: &[u8]) -> BTreeSet<String> {
    let begun = |(magic, length): &(&[u8], usize)| {
        let at = bytes.windows(magic.len()).position(|window| window == *magic)?;
        Some(bytes[at..at + length].escape_ascii().to_string())
    };
    MAGICS.iter().filter_map(begun).collect()
}

/// All files below a folder of this machine, as a host has them.
fn kept(folder: &Path, below: &str) -> Stored {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let path = format!("{below}/{}", entry.file_name().to_str().unwrap());
        if entry.file_type().unwrap().is_dir() {
            files.extend(kept(&entry.path(), &path));
        } else {
            files.push((path, std::fs::read(entry.path()).unwrap()));
        }
    }
    files
}

/// What the program stores today: a directory, a renamed file with a block in the cache alone, a snapshot and entries after
/// it, and a backup.
fn stored() -> Stored {
    let jindo = Jindo::writing(21, 64 << 20, "MUST_CACHE");
    let backup = jindo.fuse(|fuse| async move {
        fuse.mkdir(NodeId::ROOT, "kept").await.unwrap();
        put(&fuse, "file", LENGTH).await.unwrap();
        for _ in 0..20 {
            fuse.mkdir(NodeId::ROOT, "gone").await.unwrap();
            fuse.rmdir(NodeId::ROOT, "gone").await.unwrap();
        }
        fuse.rename((NodeId::ROOT, "file"), (fuse.node("/kept").unwrap(), "moved")).await.unwrap();
        fuse.client().backup(fuse.client().deadline()).await.unwrap()
    });
    jindo.run_for(Duration::from_secs(5));
    let mut files = vec![(BACKUP.to_owned(), backup)];
    files.extend(jindo.on_disks());
    files
}

/// The file is where it was, with its bytes.
fn is_whole(jindo: &Jindo) {
    jindo.until_it_serves();
    jindo.run_for(Duration::from_secs(10));
    let bytes = jindo.fuse(|fuse| async move {
        let gone = fuse.client().stat("/gone", fuse.client().deadline()).await;
        assert_eq!(gone.err(), Some(FsError::NotFound("/gone".into())));
        get(&fuse, "/kept/moved", LENGTH).await.unwrap()
    });
    assert_eq!((bytes.len(), Content::of("file", 1).first_difference(0, &bytes)), (LENGTH, None));
}

#[test]
fn what_every_release_stored_opens_whole() {
    let releases: Vec<_> = std::fs::read_dir(FOLDER).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!releases.is_empty());
    for release in releases {
        let files = kept(&release, "");
        is_whole(&Jindo::on(22, 64 << 20, None, files.clone()));
        // Without a journal the masters begin from the backup, and the worker still has the block.
        let rest = files.into_iter().filter(|(path, _)| !path.contains("/server/")).collect();
        is_whole(&Jindo::on(23, 64 << 20, Some(BACKUP.into()), rest));
    }
}

#[test]
fn a_new_format_keeps_a_file_of_its_own() {
    let all = |files: &Stored| files.iter().flat_map(|(_, bytes)| versions(bytes)).collect::<BTreeSet<_>>();
    let (old, new) = (kept(Path::new(FOLDER), ""), stored());
    let written = |(magic, _): &(&[u8], usize)| all(&new).iter().any(|version| version.as_bytes().starts_with(magic));
    assert!(MAGICS.iter().all(written), "{:?}", all(&new));
    let unknown: Vec<String> = all(&new).difference(&all(&old)).cloned().collect();
    if !unknown.is_empty() {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("formats");
        for (path, bytes) in &new {
            let path = folder.join(&path[1..]);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, bytes).unwrap();
        }
        panic!("{unknown:?} are new: copy {} to a new folder in {FOLDER}", folder.display());
    }
}
