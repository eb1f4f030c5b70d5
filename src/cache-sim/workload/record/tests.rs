//! What the recorder makes of calls and their answers.

use std::sync::atomic::{AtomicU64, Ordering};

use stormglass_cache::wire::FileInfo;

use super::*;
use crate::oracle::history::Refusal;

fn recorder() -> Arc<Recorder> {
    let ticks = AtomicU64::new(0);
    Recorder::new(Arc::new(move || SimTime::from_secs(ticks.fetch_add(1, Ordering::Relaxed))), vec![])
}

fn info(id: u64) -> FileInfo {
    FileInfo {
        id: InodeId(id),
        name: "f".into(),
        dir: false,
        length: 0,
        block_size: 1,
        completed: false,
        version: 4,
        mtime_ms: 0,
        ufs: None,
    }
}

fn op(seq: u64) -> OpId {
    OpId { client: 9, seq }
}

#[test]
fn a_file_of_unknown_content_excuses_only_objects_of_its_length() {
    let recorder = recorder();
    let change = Change::Complete { file: InodeId(7), length: 5 };
    recorder.unknown_content(InodeId(7));
    recorder.audit(3).began(op(1), &MasterRequest::Change { op: op(1), change });

    recorder.identify_object("whole", b"12345");
    recorder.identify_object("cut", b"1234");

    assert_eq!(lock(&recorder.state).unknown_objects, BTreeSet::from(["whole".into()]));
}

#[test]
fn the_content_of_a_file_is_known_from_its_creation_on() {
    let recorder = recorder();
    let audit = recorder.audit(3);
    let reply = || Ok(MasterReply { index: 4, term: 2, result: Ok(MasterAnswer::Info(info(7))) });
    let change = Change::Create { path: "/f".into(), block_size: 1 };
    let create = MasterRequest::Change { op: op(1), change };
    audit.began(op(1), &create);
    assert_eq!((recorder.pending(), recorder.len()), (1, 1));
    audit.ended(op(1), &create, 2, &reply());
    let content = recorder.content(InodeId(7)).expect("registered");
    let change = Change::Complete { file: InodeId(7), length: 5 };
    let complete = MasterRequest::Change { op: op(2), change };
    audit.began(op(2), &complete);
    audit.ended(op(2), &complete, 1, &reply());
    let operations = recorder.operations();
    assert_eq!((operations[0].client, operations[0].attempts), (3, 2));
    let want = Call::Complete { file: InodeId(7), path: "/f".into(), length: 5, content };
    assert_eq!((&operations[1].call, recorder.recent()), (&want, vec!["/f".to_owned()]));
    assert_eq!(operations[1].invoked, SimTime::from_secs(2));
}

#[test]
fn what_never_ends_stays_pending_and_what_ended_in_doubt_is_unknown() {
    let recorder = recorder();
    let audit = recorder.audit(0);
    let delete = |seq| {
        let change = Change::Delete { path: "/f".into(), recursive: false };
        MasterRequest::Change { op: op(seq), change }
    };
    for seq in 1..=3 {
        audit.began(op(seq), &delete(seq));
    }
    let refused = Err(FsError::NotFound("/f".into()));
    audit.ended(op(2), &delete(2), 1, &Ok(MasterReply { index: 5, term: 1, result: refused }));
    audit.ended(op(3), &delete(3), 9, &Err(FsError::Unavailable("no master leads".into())));
    let operations = recorder.operations();
    assert_eq!(operations[0].outcome, Outcome::Pending);
    assert_eq!(operations[1].answer(), Some(&Answer::Refused(Refusal::NotFound)));
    assert!(matches!(operations[2].outcome, Outcome::Unknown { documented: true, .. }));
    assert_eq!(recorder.pending(), 1);
    recorder.abandon(1);
    assert_eq!(recorder.pending(), 1, "another client");
    recorder.abandon(0);
    assert_eq!(recorder.pending(), 0);
    assert!(matches!(&recorder.operations()[0].outcome, Outcome::Unknown { error, .. } if error.contains("died")));
}

#[test]
fn an_open_counts_as_a_stat_and_other_requests_do_not_count() {
    let recorder = recorder();
    let audit = recorder.audit(0);
    let blocks = MasterRequest::Blocks { path: "/f".into() };
    let results = [
        Ok(MasterAnswer::Blocks { info: info(7), blocks: vec![] }),
        Err(FsError::NotFound("/f".into())),
        Err(FsError::IsADirectory("/f".into())),
    ];
    for (seq, result) in (1..).zip(results) {
        audit.began(op(seq), &blocks);
        audit.ended(op(seq), &blocks, 1, &Ok(MasterReply { index: 5, term: 1, result }));
    }
    audit.began(op(9), &MasterRequest::Workers);
    let operations = recorder.operations();
    assert_eq!(operations.len(), 2);
    assert_eq!(operations[0].call, Call::Stat { path: "/f".into() });
    assert!(matches!(operations[0].answer(), Some(Answer::Info(seen)) if seen.id == InodeId(7)));
    assert_eq!(operations[1].answer(), Some(&Answer::Refused(Refusal::NotFound)));
}
