//! Which files are wanted in an under-store, and what a change does there.

use std::collections::BTreeMap;

use super::*;
use crate::master::state::Command;
use crate::wire::{MountOptions, OpId};

/// A state with an object store at `/m`, and the index of its last command.
struct Bench {
    state: State,
    index: u64,
}

impl Bench {
    fn new(write: &str, read_only: bool) -> Self {
        let mut bench = Self { state: State::default(), index: 0 };
        let options = BTreeMap::from([(MountOptions::WRITE_TYPE[1].to_owned(), write.to_owned())]);
        let options = MountOptions { options, ..MountOptions::default() };
        bench.change(Change::Mount { path: "/m".into(), url: "oss://b/d".into(), read_only, options });
        bench
    }

    fn command(&mut self, command: &Command) -> (FsResult<Outcome>, Vec<BlockId>) {
        self.index += 1;
        let reply = self.state.apply(self.index, command);
        assert_eq!(self.state.check(), Ok(()));
        let again = State::decode(&self.state.encode()).unwrap();
        assert_eq!(again.state_hash(), self.state.state_hash(), "after {command}");
        (reply.result, reply.freed)
    }

    fn change(&mut self, change: Change) -> Outcome {
        let op = OpId { client: 1, seq: self.index };
        self.command(&Command::Change { op, wall_ms: 0, change }).0.unwrap()
    }

    fn through(&mut self, change: Change) -> Outcome {
        let op = OpId { client: 1, seq: self.index };
        self.command(&Command::Through { op, wall_ms: 0, change }).0.unwrap()
    }

    /// A completed file of one block.
    fn file(&mut self, path: &str) -> InodeId {
        let Outcome::Info(info) = self.change(Change::Create { path: path.into(), block_size: 10 }) else {
            panic!("a file")
        };
        self.command(&Command::CommitBlock { block: BlockId::new(info.id, 0), length: 7 }).0.unwrap();
        self.change(Change::Complete { file: info.id, length: 7 });
        info.id
    }

    fn persisted(&mut self, file: InodeId, url: &str) -> (FsResult<Outcome>, Vec<BlockId>) {
        self.command(&Command::Persisted { file, url: url.into(), fingerprint: "\"1\"".into() })
    }

    fn url(&self, path: &str) -> Option<String> {
        self.state.stat(path).unwrap().ufs.map(|ufs| ufs.url)
    }
}

fn rename(from: &str, to: &str) -> Change {
    Change::Rename { from: from.into(), to: to.into() }
}

fn delete(path: &str, recursive: bool) -> Change {
    Change::Delete { path: path.into(), recursive }
}

#[test]
fn a_rename_that_has_passed_the_under_store_by_is_asked_for_again() {
    let mut bench = Bench::new("ASYNC_THROUGH", false);
    let file = bench.file("/m/f");
    let url = bench.state.wanted_file(file).unwrap().target;
    bench.persisted(file, &url).0.unwrap();
    bench.command(&Command::Part(crate::master::state::Part::Upgrade)).0.unwrap();
    let (op, change) = (OpId { client: 9, seq: 1 }, rename("/m/f", "/m/g"));
    let passed_by = bench.command(&Command::Change { op, wall_ms: 0, change: change.clone() }).0;
    assert!(passed_by.is_err_and(|error| error.retryable()));
    assert_eq!(bench.command(&Command::Through { op, wall_ms: 0, change }).0, Ok(Outcome::Done));
}

#[test]
fn what_is_wanted_follows_from_place_and_write_type() {
    for (write, path, wanted) in [
        ("ASYNC_THROUGH", "/m/f", true),
        ("CACHE_THROUGH", "/m/f", true),
        ("THROUGH", "/m/f", true),
        ("no such type", "/m/f", true),
        ("MUST_CACHE", "/m/f", false),
        ("ASYNC_THROUGH", "/f", false),
    ] {
        let mut bench = Bench::new(write, false);
        let file = bench.file(path);
        assert_eq!(bench.state.wanted().any(|f| f == file), wanted, "{write} {path}");
    }
}

#[test]
fn two_clusters_on_one_store_use_different_temporary_names() {
    let [a, b] = [1, 2].map(|cluster| {
        let mut bench = Bench::new("ASYNC_THROUGH", false);
        let file = bench.file("/m/f");
        bench.state.offices.take(1, cluster);
        (file, bench.state.wanted_file(file).unwrap().temporary)
    });
    assert!(a.0 == b.0 && a.1 != b.1, "{a:?} {b:?}");
}

#[test]
fn a_file_is_persisted_where_it_belongs_and_once() {
    let mut bench = Bench::new("ASYNC_THROUGH", false);
    let file = bench.file("/m/f");
    let job = bench.state.wanted_file(file).unwrap();
    assert_eq!((&*job.target, job.length, job.blocks.len()), ("oss://b/d/f", 7, 1));
    assert!(job.temporary.starts_with("oss://b/d/.alluxio_ufs_persistence/"), "{}", job.temporary);
    bench.change(rename("/m/f", "/m/g"));
    assert!(matches!(bench.persisted(file, "oss://b/d/f").0, Err(FsError::Invalid(_))));
    let version = bench.state.stat("/m/g").unwrap().version;
    assert_eq!(bench.persisted(file, "oss://b/d/g"), (Ok(Outcome::Done), vec![]));
    assert_eq!(bench.state.stat("/m/g").unwrap().version, version, "its content is the same");
    assert!(bench.state.persisted(BlockId::new(file, 0)));
    assert!(matches!(bench.persisted(file, "oss://b/d/g").0, Err(FsError::NotFound(_))));
    let gone = bench.file("/m/h");
    bench.change(delete("/m/h", false));
    assert_eq!((bench.state.wanted_file(gone), bench.state.wanted().count()), (None, 0));

    let mut bench = Bench::new("THROUGH", false);
    let file = bench.file("/m/f");
    assert_eq!(bench.persisted(file, "oss://b/d/f"), (Ok(Outcome::Done), vec![BlockId::new(file, 0)]));
}

#[test]
fn what_was_renamed_below_lies_elsewhere_below() {
    let mut bench = Bench::new("ASYNC_THROUGH", false);
    bench.change(Change::Mkdir { path: "/m/a/b".into(), recursive: true });
    let file = bench.file("/m/a/b/f");
    bench.persisted(file, "oss://b/d/a/b/f").0.unwrap();
    bench.through(rename("/m/a", "/m/c"));
    assert_eq!(bench.url("/m/c/b/f").as_deref(), Some("oss://b/d/c/b/f"));
    assert_eq!(bench.url("/m/c/b"), None);
}

#[test]
fn a_name_that_the_bucket_cannot_hold_is_refused_at_once() {
    let create = |path: &str| Change::Create { path: path.into(), block_size: 1 };
    let long = format!("/m/{}", ["n".repeat(255), "n".repeat(255), "n".repeat(255), "n".repeat(255)].join("/"));
    let async_through = Bench::new("ASYNC_THROUGH", false);
    for (change, why) in [
        (create("/m/a\nb"), "a control character"),
        (create("/m/.alluxio_ufs_persistence/x"), "on their way"),
        (create(&long), "1024 at most"),
        (rename("/m/f", "/m/\u{1b}"), "a control character"),
        (Change::Mkdir { path: "/m/d\0".into(), recursive: true }, ""),
        (create("/m/ a //"), ""),
        (create("/m/ a "), ""),
        (create("/a\nb"), ""),
        (delete("/m/a\nb", true), ""),
    ] {
        let refused = async_through.state.storable(&change).err().map(|error| error.to_string()).unwrap_or_default();
        assert!(refused.contains(why) && refused.is_empty() == why.is_empty(), "{change:?}: {refused}");
        assert_eq!(Bench::new("MUST_CACHE", false).state.storable(&change), Ok(()), "nothing of it leaves the workers");
    }
}

#[test]
fn only_what_is_stored_has_an_effect_there() {
    let mut bench = Bench::new("ASYNC_THROUGH", false);
    let stored = bench.file("/m/stored");
    bench.persisted(stored, "oss://b/d/stored").0.unwrap();
    bench.file("/m/new");
    bench.change(Change::Mkdir { path: "/m/dir/sub".into(), recursive: true });
    let s = String::from;
    for (change, want) in [
        (delete("/m/stored", false), Ok(Some(Effect::Delete { url: s("oss://b/d/stored"), dir: false }))),
        (delete("/m/new", false), Ok(None)),
        (delete("/m/dir/sub", false), Ok(Some(Effect::Delete { url: s("oss://b/d/dir/sub/"), dir: false }))),
        (delete("/m/dir", true), Ok(Some(Effect::Delete { url: s("oss://b/d/dir/"), dir: true }))),
        (delete("/m/dir", false), Err(FsError::NotEmpty(s("/m/dir")))),
        (delete("/m", true), Err(FsError::Busy(s("/m")))),
        (
            rename("/m/stored", "/m/dir/x"),
            Ok(Some(Effect::Rename { from: s("oss://b/d/stored"), to: s("oss://b/d/dir/x"), dir: false })),
        ),
        (
            rename("/m/dir", "/m/e"),
            Ok(Some(Effect::Rename { from: s("oss://b/d/dir/"), to: s("oss://b/d/e/"), dir: true })),
        ),
        (rename("/m/new", "/m/stored"), Ok(None)),
        (rename("/m/stored", "/m/stored"), Ok(None)),
        (rename("/m/stored", "/out"), Err(FsError::CrossMount(s("/out")))),
    ] {
        assert_eq!(bench.state.effect(&change), want, "{change:?}");
    }
    assert!(!Bench::new("ASYNC_THROUGH", true).state.goes_through("/m/x"));
    assert!(!bench.state.goes_through("/x"));
}

#[test]
fn a_stored_want_entry_has_a_must_cache_file_persisted() {
    let stored: Command = postcard::from_bytes(include_bytes!("../tests/want.entry")).unwrap();
    assert_eq!(stored, Command::Want { file: InodeId(2) });
    let mut bench = Bench::new("MUST_CACHE", false);
    let (inside, outside) = (bench.file("/m/f"), bench.file("/f"));
    assert!(bench.state.wanted_file(inside).is_none());
    for _ in 0..2 {
        assert_eq!(bench.command(&Command::Want { file: inside }).0, Ok(Outcome::Done));
        assert_eq!(bench.state.wanted_file(inside).unwrap().target, "oss://b/d/f");
    }
    assert!(bench.command(&Command::Want { file: outside }).0.is_err());
}
