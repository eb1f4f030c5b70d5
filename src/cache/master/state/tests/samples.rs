//! Stored samples of the states `SGst` 4 to 9, and of the journal entries that came with them.

use super::*;
use crate::wire::master::PosixChange;
use crate::wire::{Attributes, HiddenBytes};

fn link() -> Attributes {
    Attributes { mode: Some(0o777), uid: Some(1), gid: Some(2), link: Some(s("target")) }
}

fn entries() -> Vec<Command> {
    let change = |seq, change| Command::Change { op: OpId { client: 1, seq }, wall_ms: 1000, change };
    let object = |name: &str| UfsRef { url: format!("s3://b/{name}"), fingerprint: s("etag") };
    let listing = |name: &str| {
        let entry = UfsEntry { name: s(name), dir: false, length: 3, ufs: object(name), mtime_ms: Some(5) };
        UfsListing { dir: s("/m"), url: s("s3://b/"), wall_ms: 1000, block_size: 10, entries: vec![entry] }
    };
    let mode = Attributes { mode: Some(0o600), ..Attributes::default() };
    let options = MountOptions { options: [(s("fs.s3.region"), s("north"))].into(), ..MountOptions::default() };
    vec![
        Command::Part(Part::Backup { offset: 0, bytes: HiddenBytes(b"SGst".to_vec()), last: false }),
        change(
            1,
            Change::Mount { path: s("/m"), url: s("s3://b/"), read_only: false, options: MountOptions::default() },
        ),
        Command::UpdateMount { path: s("/m"), options },
        Command::Part(Part::Listing(listing("a"))),
        Command::LoadUfs(listing("b")),
        Command::Part(Part::Copies(vec![(InodeId(3), object("copy"))])),
        change(2, Change::Posix(PosixChange::Make { path: s("/l"), block_size: Some(10), attributes: link() })),
        change(3, Change::Posix(PosixChange::Set { path: s("/m/a"), attributes: mode, mtime_ms: Some(7) })),
    ]
}

#[test]
fn stored_entries_and_the_stored_state_open_whole() {
    let mut bench = Bench::new();
    for entry in &entries() {
        assert!(bench.command(entry).result.is_ok(), "{entry}");
    }
    assert_eq!(postcard::from_bytes::<Vec<Command>>(include_bytes!("posix.entries")).unwrap(), entries());
    let stored = State::decode(include_bytes!("version-4.state")).unwrap();
    assert_eq!(stored.state_hash(), bench.state.state_hash());
    assert_eq!(bench.names("/m"), ["a", "b"]);
    assert_eq!(stored.stat_posix("/l").unwrap().1, link());
    let (info, attributes) = stored.stat_posix("/m/a").unwrap();
    assert_eq!((info.mtime_ms, attributes.mode), (7, Some(0o600)));
}

/// After [`entries`]: a delete that has ended, and a rename of which the old name is still to be removed.
fn upgraded_entries() -> Vec<Command> {
    let (op, url) = (|seq| OpId { client: 2, seq }, |name: &str| format!("s3://b/{name}"));
    let begin = |seq, change, effect, stage| Command::Part(Part::Begin(Intent { op: op(seq), change, effect, stage }));
    let (delete, rename) =
        (Change::Delete { path: s("/m/b"), recursive: false }, Change::Rename { from: s("/m/a"), to: s("/m/c") });
    vec![
        Command::Part(Part::Upgrade),
        begin(1, delete, Effect::Delete { url: url("b"), dir: false }, Stage::InPlace),
        Command::Part(Part::End(op(1))),
        begin(2, rename.clone(), Effect::Rename { from: url("a"), to: url("c"), dir: false }, Stage::Copying),
        Command::Through { op: op(2), wall_ms: 2000, change: rename },
        Command::Part(Part::Shadow(InodeId(99))),
    ]
}

#[test]
fn stored_intents_open_whole() {
    let mut bench = Bench::new();
    entries().iter().chain(&upgraded_entries()).for_each(|entry| drop(bench.command(entry)));
    assert_eq!(postcard::from_bytes::<Vec<Command>>(include_bytes!("intents.entries")).unwrap(), upgraded_entries());
    let stored = State::decode(include_bytes!("version-5.state")).unwrap();
    assert_eq!(stored.state_hash(), bench.state.state_hash());
    assert_eq!(bench.names("/m"), ["b", "c"]);
    let intents: Vec<_> = stored.intents().map(|intent| (intent.op.seq, intent.stage)).collect();
    assert_eq!(intents, [(2, Stage::Removing)]);
}

/// After [`upgraded_entries`]: a stored file's block is cached, shared by its next version, and pinned.
fn sharing_entries() -> Vec<Command> {
    let change = |seq, change| Command::Change { op: OpId { client: 3, seq }, wall_ms: 3000, change };
    let (old, new) = (InodeId(3), InodeId(5));
    vec![
        Command::CommitBlock { block: BlockId::new(old, 0), length: 3 },
        change(1, Change::Create { path: s("/m/next"), block_size: 10 }),
        change(2, sharing::share(new, old, 3, false)),
        Command::CommitBlock { block: BlockId::new(new, 0), length: 2 },
        change(3, sharing::share(new, new, 3, true)),
        change(4, Change::Complete { file: new, length: 5 }),
        change(5, Change::Rename { from: s("/m/next"), to: s("/m/b") }),
    ]
}

#[test]
fn stored_shared_blocks_open_whole() {
    let mut bench = Bench::new();
    entries().iter().chain(&upgraded_entries()).for_each(|entry| drop(bench.command(entry)));
    for entry in &sharing_entries() {
        assert!(bench.command(entry).result.is_ok(), "{entry}");
    }
    assert_eq!(postcard::from_bytes::<Vec<Command>>(include_bytes!("sharing.entries")).unwrap(), sharing_entries());
    let stored = State::decode(include_bytes!("version-6.state")).unwrap();
    assert_eq!(stored.state_hash(), bench.state.state_hash());
    let blocks = [(BlockId::new(InodeId(3), 0), 3), (BlockId::new(InodeId(5), 0), 2)];
    assert_eq!(stored.blocks("/m/b").unwrap().1, blocks);
    assert_eq!((stored.persisted(blocks[0].0), stored.stored_head(InodeId(5)).unwrap().length), (false, 3));
}

/// After [`sharing_entries`]: an upload that may have landed, a newer object that replaces its file, a next version, and a moved store.
fn guarding_entries() -> Vec<Command> {
    let change = |seq, change| Command::Change { op: OpId { client: 4, seq }, wall_ms: 4000, change };
    let ufs = UfsRef { url: s("s3://b/b"), fingerprint: s("newer") };
    let object = UfsEntry { name: s("b"), dir: false, length: 9, ufs, mtime_ms: Some(8) };
    vec![
        Command::Part(Part::GuardUploads),
        Command::Part(Part::MayReplace { file: InodeId(5), versions: vec![Replaceable::Stored(s("etag")), sent()] }),
        Command::Part(Part::Supersede { file: InodeId(5), object, wall_ms: 4000, block_size: 10 }),
        change(1, Change::Create { path: s("/m/next"), block_size: 10 }),
        change(2, Change::Complete { file: InodeId(7), length: 0 }),
        change(3, Change::Rename { from: s("/m/next"), to: s("/m/b") }),
        Command::Part(Part::MoveStore { path: s("/m"), url: s("s3://other/") }),
    ]
}

fn sent() -> Replaceable {
    Replaceable::Sent { file: InodeId(5), url: s("s3://b/b"), digest: Digest { length: 5, hash: [7; 16] } }
}

#[test]
fn stored_versions_of_uploads_open_whole() {
    let mut bench = Bench::new();
    for entry in [entries(), upgraded_entries(), sharing_entries()].concat() {
        bench.command(&entry);
    }
    for entry in &guarding_entries() {
        assert!(bench.command(entry).result.is_ok(), "{entry}");
    }

    let stored = State::decode(include_bytes!("version-7.state")).unwrap();
    assert_eq!(postcard::from_bytes::<Vec<Command>>(include_bytes!("guarding.entries")).unwrap(), guarding_entries());
    assert_eq!(stored.state_hash(), bench.state.state_hash());
    assert_eq!(stored.replaceable(InodeId(7), "s3://b/b"), [Replaceable::Stored(s("newer")), sent()]);
    assert_eq!(stored.stat("/m/c").unwrap().ufs.unwrap().url, "s3://other/c");
}

#[test]
fn only_a_noted_upload_without_bytes_counts_as_empty() {
    let pending = InodeId(7);
    let mut bench = Bench::new();
    for entry in [entries(), upgraded_entries(), sharing_entries(), guarding_entries()].concat() {
        bench.command(&entry);
    }

    for (length, expected) in [(5, false), (0, true)] {
        let upload =
            Replaceable::Sent { file: pending, url: s("s3://other/b"), digest: Digest { length, hash: [7; 16] } };
        bench.command(&Command::Part(Part::MayReplace { file: pending, versions: vec![upload] }));

        assert_eq!(bench.state.replaces_empty_upload(pending), expected);
    }

    let neighbour = bench.state.stat("/m/c").unwrap().id;
    assert!(!bench.state.replaces_empty_upload(neighbour));
}

#[test]
fn a_pending_file_of_an_earlier_release_replaces_an_unrecorded_object() {
    let mut guarded = Bench::new();
    guarded.command(&Command::Part(Part::GuardUploads));
    let image = HiddenBytes(include_bytes!("version-6.state").to_vec());
    assert!(guarded.command(&Command::Restore { image }).result.is_ok());

    assert!(guarded.state.guards_uploads());
    assert_eq!(guarded.state.replaceable(InodeId(5), "s3://b/b"), [Replaceable::Unrecorded]);
}

#[test]
fn a_stored_adopt_entry_ties_a_directory_that_stays_listed() {
    let stored: Command = postcard::from_bytes(include_bytes!("adopt.entry")).unwrap();
    assert_eq!(stored, Command::Part(Part::Adopt(s("/m/d"))));

    let mut bench = Bench::new();
    for entry in &entries() {
        bench.command(entry);
    }
    assert!(bench.command(&stored).result.is_err(), "it does not exist");

    bench.mkdir("/m/d").unwrap();
    for _ in 0..2 {
        assert_eq!(bench.command(&stored).result, Ok(Outcome::Done));
        assert_eq!(bench.state.stat("/m/d").unwrap().ufs.unwrap().url, "s3://b/d/");
        assert_eq!(bench.state.unloaded("/m/d", true), Ok(None));
    }
}

/// A directory as a store, with a link that the masters kept alone, a private file whose fingerprint changes, and a removed file.
fn mirroring_entries() -> Vec<Command> {
    let change = |seq, change| Command::Change { op: OpId { client: 5, seq }, wall_ms: 5000, change };
    let entry = |name: &str| {
        let ufs = UfsRef { url: format!("file:///srv/{name}"), fingerprint: s("1-2.3-4-5.6") };
        UfsEntry { name: s(name), dir: false, length: 4, ufs, mtime_ms: Some(5) }
    };
    let entries = vec![entry("private"), entry("removed")];
    let listing = UfsListing { dir: s("/m"), url: s("file:///srv"), wall_ms: 5000, block_size: 10, entries };
    let with_mode = |mode| Attributes { mode: Some(mode), ..Attributes::default() };
    let options = MountOptions::default();

    vec![
        change(1, Change::Mount { path: s("/m"), url: s("file:///srv"), read_only: false, options }),
        change(2, Change::Posix(PosixChange::Make { path: s("/m/l"), block_size: Some(10), attributes: link() })),
        Command::Part(Part::Mirror { stores_links: true }),
        Command::Part(Part::AttributedListing {
            listing,
            attributes: [(s("private"), with_mode(0o640))].into(),
            last: true,
        }),
        Command::Part(Part::Observed(Observation {
            inode: InodeId(3),
            known: s("1-2.3-4-5.6"),
            fingerprint: s("1-2.3-4-7.8"),
            attributes: with_mode(0o600),
        })),
        Command::Part(Part::Drop(vec![InodeId(4)])),
    ]
}

#[test]
fn stored_modes_and_links_open_whole() {
    let mut bench = Bench::new();
    for entry in &mirroring_entries() {
        assert!(bench.command(entry).result.is_ok(), "{entry}");
    }

    let stored = State::decode(include_bytes!("version-8.state")).unwrap();
    assert_eq!(postcard::from_bytes::<Vec<Command>>(include_bytes!("mirroring.entries")).unwrap(), mirroring_entries());
    assert_eq!((stored.state_hash(), stored.protocol_version()), (bench.state.state_hash(), 5));
    assert_eq!(bench.names("/m"), ["l", "private"]);

    let (private, attributes) = stored.stat_posix("/m/private").unwrap();
    assert_eq!((private.ufs.unwrap().fingerprint.as_str(), attributes.mode), ("1-2.3-4-7.8", Some(0o600)));
    assert!(stored.is_wanted(stored.stat("/m/l").unwrap().id));
}

#[test]
fn stored_contested_objects_open_whole() {
    let contested = vec![UfsRef { url: s("s3://b/_SUCCESS"), fingerprint: s("etag") }];
    let entry: Command = postcard::from_bytes(include_bytes!("contest.entry")).unwrap();
    assert_eq!(entry, Command::Part(Part::Contest(contested.clone())));

    let mut bench = Bench::new();
    for entry in mirroring_entries().iter().chain([&entry]) {
        assert!(bench.command(entry).result.is_ok(), "{entry}");
    }

    let stored = State::decode(include_bytes!("version-9.state")).unwrap();
    assert_eq!((stored.state_hash(), stored.contested()), (bench.state.state_hash(), contested));
}
