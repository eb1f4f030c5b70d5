//! The client history as it grows: every call to the masters and every read of bytes.
//!
//! Times are the world's, from the clock given at the start, never a host's own. A call is in the history as pending from
//! the moment it begins; when its client dies, its outcome is unknown for ever. `Blocks`, which opens a file, counts as a
//! `Stat`: it promises as much about the path. Requests that promise nothing about the namespace are left out.

mod objects;
mod pods;
mod unindexed;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use stormglass_cache::client::Audit;
use stormglass_cache::wire::master::{Change, MasterAnswer, MasterReply, MasterRequest};
use stormglass_cache::wire::{BlockId, FsError, FsResult, InodeId, OpId};

use self::pods::PodChanges;
use super::expected::Expected;
use super::programs::edits;
use super::write_gate::WriteGate;
use crate::base::{SimTime, lock};
use crate::oracle::deadlines::SHORT;
use crate::oracle::history::{
    Answer, Asker, BytesSeen, Call, Content, FIRST_MOUNT, FIRST_OPERATOR, Operation, Outcome,
};
use crate::oracle::observation::UfsVersion;
use crate::oracle::shared_store::is_shared;
use crate::outcome::outage::Stalls;
use crate::rt::backend::tell;
use crate::scenario::profile::LostClose;
use crate::trace::Kind;

/// World time.
pub type Clock = Arc<dyn Fn() -> SimTime + Send + Sync>;

/// How many of the files completed last are remembered for later reads.
const RECENT_MAX: usize = 32;

/// Everything the clients of one run asked and saw. Shared by all of them; survives their deaths.
pub struct Recorder {
    clock: Clock,
    state: Mutex<State>,
    /// How long clients waited.
    pub(crate) stalls: Stalls,
    /// Every write of a pod to a FUSE mount passes through it.
    pub(crate) pod_writes: WriteGate,
}

#[derive(Default)]
struct State {
    operations: Vec<Operation>,
    /// Calls under way, by operation id, and where they are in `operations`.
    under_way: BTreeMap<OpId, usize>,
    /// Invocations of `Blocks` calls under way: they enter the history when they end.
    opens: BTreeMap<OpId, SimTime>,
    /// What clients write into the files they made; its key is the path of creation.
    contents: BTreeMap<InodeId, Content>,
    pods: PodChanges,
    /// Files whose bytes are not recorded: those of the cache's own commands, and of `edits`, which checks its own.
    unknown: BTreeSet<InodeId>,
    /// What the bucket objects that the cache wrote hold, by ETag.
    objects: BTreeMap<String, Content>,
    /// The ETags of those that may have come from a file of unknown content.
    unknown_objects: BTreeSet<String>,
    /// For each block that later versions of its file were seen to share, those versions.
    shared: BTreeMap<BlockId, BTreeSet<InodeId>>,
    versions: u64,
    operators: u32,
    under_store: Vec<UfsVersion>,
    /// Mount points that Fluid found not empty, each with the last time.
    occupied: BTreeMap<String, SimTime>,
    /// The URLs that the masters of other datasets were asked to mount for writing.
    foreign_mounts: BTreeSet<String>,
    recent: VecDeque<String>,
    acked: u64,
    slow_closes: u64,
    /// The files that an application has closed and its FUSE daemon has not completed, each with the time of that failure.
    lost_after_close: Vec<(String, SimTime, LostClose)>,
    last_ack: Option<SimTime>,
    /// Bytes read, by where they came from.
    bytes: BTreeMap<&'static str, u64>,
}

impl Recorder {
    /// An empty history. `under_store`: what the under-stores serve at the start.
    pub fn new(clock: Clock, under_store: Vec<UfsVersion>) -> Arc<Self> {
        Arc::new(Self {
            clock,
            state: Mutex::new(State { under_store, ..State::default() }),
            stalls: Stalls::default(),
            pod_writes: WriteGate::default(),
        })
    }

    pub(crate) fn note_lost_after_close(&self, path: &str, why: LostClose) {
        let mut state = lock(&self.state);
        // A killed process has no clock.
        let at = state.operations.last().map(|op| op.invoked).unwrap_or_default();
        state.lost_after_close.push((path.into(), at, why));
    }

    pub(crate) fn lost_after_close(&self) -> Vec<(String, SimTime, LostClose)> {
        lock(&self.state).lost_after_close.clone()
    }

    /// The term of the master that has answered the latest call; none before the first answer.
    pub(super) fn latest_term(&self) -> Option<u64> {
        lock(&self.state).operations.iter().rev().find_map(|op| match op.outcome {
            Outcome::Acked { term, .. } if term > 0 => Some(term),
            _ => None,
        })
    }

    /// World time.
    pub fn now(&self) -> SimTime {
        (self.clock)()
    }

    /// The hook of one client.
    pub fn audit(self: &Arc<Self>, client: u32) -> Arc<dyn Audit> {
        Arc::new(ClientAudit { client, recorder: self.clone() })
    }

    /// A number for somebody who types a command.
    pub(super) fn next_operator(&self) -> u32 {
        let mut state = lock(&self.state);
        state.operators += 1;
        FIRST_OPERATOR + state.operators - 1
    }

    /// Calls that began and have not ended.
    pub fn pending(&self) -> usize {
        lock(&self.state).under_way.len()
    }

    /// Whether one of them is of that client.
    pub(crate) fn is_calling(&self, client: u32) -> bool {
        let state = lock(&self.state);
        state.under_way.values().any(|at| state.operations[*at].client == client)
    }

    /// Whether any client waits for an answer, to open a file included.
    pub fn waiting(&self) -> bool {
        let state = lock(&self.state);
        !state.under_way.is_empty() || !state.opens.is_empty()
    }

    /// Changes acknowledged so far, refusals left out.
    pub fn acked(&self) -> u64 {
        lock(&self.state).acked
    }

    /// Files whose completion was acknowledged after a wait.
    pub(crate) fn slow_closes(&self) -> u64 {
        lock(&self.state).slow_closes
    }

    /// When the last change was acknowledged.
    pub(crate) fn last_ack(&self) -> Option<SimTime> {
        lock(&self.state).last_ack
    }

    /// How many operations there are.
    pub fn len(&self) -> usize {
        lock(&self.state).operations.len()
    }

    /// Whether nothing was asked yet.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A copy of all operations, in order of invocation, but for opens and reads, which stand where they ended.
    pub fn operations(&self) -> Vec<Operation> {
        lock(&self.state).operations.clone()
    }

    /// Looks at the operations without a copy. `look` must not call back.
    pub fn look<R>(&self, look: impl FnOnce(&[Operation]) -> R) -> R {
        look(&lock(&self.state).operations)
    }

    /// Under-store files are now of these versions; those that were known already stay as they are.
    pub fn stored(&self, versions: Vec<UfsVersion>) {
        let mut state = lock(&self.state);
        for version in versions {
            let known = |known: &UfsVersion| (&known.path, &known.content) == (&version.path, &version.content);
            if !state.under_store.iter().any(known) {
                state.under_store.push(version);
            }
        }
    }

    /// The masters have refused a mount at `path` because it is not empty.
    pub(crate) fn mount_refused(&self, path: String) {
        let now = self.now();
        lock(&self.state).occupied.insert(path, now);
    }

    /// The mount points that were refused, each with the last time.
    pub(crate) fn occupied(&self) -> Vec<(String, SimTime)> {
        lock(&self.state).occupied.clone().into_iter().collect()
    }

    pub(crate) fn shared_blocks(&self) -> BTreeMap<BlockId, BTreeSet<InodeId>> {
        lock(&self.state).shared.clone()
    }

    /// All versions of under-store files.
    pub fn under_store(&self) -> Vec<UfsVersion> {
        lock(&self.state).under_store.clone()
    }

    /// Counts by kind of call and outcome, such as `create.acked`, and bytes read by source, such as `bytes.cached`, for
    /// reports.
    pub fn counters(&self) -> BTreeMap<String, u64> {
        let state = lock(&self.state);
        let mut counts: BTreeMap<(&str, &str), u64> = BTreeMap::new();
        for operation in &state.operations {
            *counts.entry((kind(&operation.call), fate(&operation.outcome))).or_default() += 1;
        }
        counts.extend(state.bytes.iter().map(|(from, bytes)| (("bytes", *from), *bytes)));
        counts.into_iter().map(|((kind, fate), count)| (format!("{kind}.{fate}"), count)).collect()
    }

    /// Bytes read so far, by where they came from.
    pub(crate) fn bytes_read(&self) -> BTreeMap<&'static str, u64> {
        lock(&self.state).bytes.clone()
    }

    /// Paths where files were completed or moved to lately; some may be gone.
    pub(super) fn recent(&self) -> Vec<String> {
        lock(&self.state).recent.iter().cloned().collect()
    }

    /// Paths of all under-store files.
    pub(super) fn under_store_paths(&self) -> Vec<String> {
        let mut paths: Vec<String> = lock(&self.state).under_store.iter().map(|v| v.path.clone()).collect();
        paths.sort_unstable();
        paths.dedup();
        paths
    }

    /// What its client writes into a file.
    pub(super) fn content(&self, file: InodeId) -> Option<Content> {
        lock(&self.state).contents.get(&file).cloned()
    }

    /// The bytes of this file are not recorded, so its reads cannot be compared.
    pub(super) fn unknown_content(&self, file: InodeId) {
        lock(&self.state).unknown.insert(file);
    }

    /// A file is a copy of something that is known.
    pub(super) fn copied(&self, file: InodeId, of: &Content) {
        lock(&self.state).is_copy(file, of);
    }

    /// What the bytes of a file may be, likeliest first: of its writer, or any version of the under-store's file.
    pub(super) fn candidates(&self, file: InodeId, path: &str) -> Vec<Expected> {
        let state = lock(&self.state);
        match state.contents.get(&file) {
            _ if state.unknown.contains(&file) => Vec::new(),
            Some(content) => vec![state.pods.expected(content)],
            None => {
                let origins = state.pods.origins(path);
                let versions = state.under_store.iter().rev().filter(|version| origins.contains(&version.path));
                versions.map(|version| Expected::Generated(version.content.clone())).collect()
            }
        }
    }

    /// Adds a read of bytes that has ended.
    pub(super) fn read(&self, client: u32, op: OpId, call: Call, invoked: SimTime, seen: BytesSeen) {
        let returned = self.now();
        let outcome = Outcome::Acked { returned, index: 0, term: 0, answer: Answer::Bytes(seen) };
        ends(client, op, &outcome);
        let operation = Operation { client, op, call, invoked, attempts: 1, outcome };
        lock(&self.state).operations.push(operation);
    }

    /// Adds bytes that came from a source.
    pub(super) fn came(&self, from: &'static str, bytes: u64) {
        *lock(&self.state).bytes.entry(from).or_default() += bytes;
    }

    /// A client is gone: what it had asked may take effect or not, and nobody will hear of it.
    pub(crate) fn abandon(&self, client: u32) {
        let returned = self.now();
        let mut state = lock(&self.state);
        let State { operations, under_way, .. } = &mut *state;
        under_way.retain(|_, at| {
            let operation = &mut operations[*at];
            let kept = operation.client != client;
            if !kept {
                operation.outcome = Outcome::Unknown { returned, error: "the client died".into(), documented: true };
                ends(client, operation.op, &operation.outcome);
            }
            kept
        });
    }

    fn began(&self, client: u32, op: OpId, request: &MasterRequest) {
        let invoked = self.now();
        let mut state = lock(&self.state);
        if let MasterRequest::Blocks { path } = request {
            state.opens.insert(op, invoked);
            begins(client, op, &Call::Stat { path: path.clone() });
            return;
        }
        if let MasterRequest::Change { change: Change::Derive { path, inputs }, .. } = request {
            state.derived(path, inputs);
        }
        let Some(call) = state.call(request) else { return };
        if let (FIRST_MOUNT.., Call::Rename { from, to }) = (client, &call) {
            state.note_rename(from, to);
        }
        begins(client, op, &call);
        let at = state.operations.len();
        state.under_way.insert(op, at);
        state.operations.push(Operation { client, op, call, invoked, attempts: 0, outcome: Outcome::Pending });
    }

    fn ended(&self, op: OpId, attempts: u32, reply: &FsResult<MasterReply>) {
        let returned = self.now();
        let mut state = lock(&self.state);
        let Some(at) = state.under_way.remove(&op) else { return };
        if let Ok(MasterReply { result: Ok(answer), .. }) = reply {
            let (client, call) = (state.operations[at].client, state.operations[at].call.clone());
            state.carried_out(&call, answer);
            // A command may end before it has told of what it makes the file.
            if let (FIRST_OPERATOR.., Call::Create { .. }, MasterAnswer::Info(info)) = (client, &call, answer) {
                state.unknown.insert(info.id);
            }
        }
        let operation = &mut state.operations[at];
        (operation.attempts, operation.outcome) = (attempts, Outcome::of(returned, reply));
        if let Outcome::Acked { answer: Answer::Entries(entries), .. } = &mut operation.outcome {
            entries.retain(|entry| !is_shared(&entry.name));
        }
        ends(operation.client, op, &operation.outcome);
        if operation.acked_change() {
            let slow = matches!(operation.call, Call::Complete { .. }) && returned.since(operation.invoked) > SHORT;
            state.slow_closes += u64::from(slow);
            state.acked += 1;
            state.last_ack = Some(returned);
        }
    }

    /// The end of a `Blocks` call, as a `Stat`. `IsADirectory` is left out: a stat would have told the directory.
    fn opened(&self, client: u32, op: OpId, path: &str, attempts: u32, reply: &FsResult<MasterReply>) {
        let returned = self.now();
        let mut state = lock(&self.state);
        let Some(invoked) = state.opens.remove(&op) else { return };
        let reply = match reply {
            Ok(MasterReply { index, term, result: Ok(MasterAnswer::Blocks { info, blocks }) }) => {
                for block in blocks.iter().filter(|block| block.id.file() != info.id) {
                    state.shared.entry(block.id).or_default().insert(info.id);
                }
                Ok(MasterReply { index: *index, term: *term, result: Ok(MasterAnswer::Info(info.clone())) })
            }
            Ok(MasterReply { result: Err(FsError::IsADirectory(_)), .. }) => return,
            other => other.clone(),
        };
        let outcome = Outcome::of(returned, &reply);
        ends(client, op, &outcome);
        let call = Call::Stat { path: path.into() };
        state.operations.push(Operation { client, op, call, invoked, attempts, outcome });
    }
}

impl State {
    /// A file that a client has written is a copy of another, or of several: then nobody here knows its bytes.
    fn derived(&mut self, path: &str, inputs: &[String]) {
        let made = self.contents.iter().filter(|(_, content)| content.key == path);
        let Some((&file, _)) = made.max_by_key(|(_, content)| content.version) else { return };
        let completed = |input: &str| {
            self.operations.iter().rev().find_map(|op| match &op.call {
                Call::Complete { path, content, .. } if path == input => Some(content.clone()),
                _ => None,
            })
        };
        let stored = |input: &str| self.under_store.iter().rev().find(|v| v.path == input).map(|v| v.content.clone());
        let source = match inputs {
            [input] => stored(input).or_else(|| completed(input)),
            _ => None,
        };
        let Some(source) = source else {
            self.unknown.insert(file);
            return;
        };
        self.is_copy(file, &source);
    }

    fn is_copy(&mut self, file: InodeId, of: &Content) {
        for op in &mut self.operations {
            match &mut op.call {
                Call::Complete { file: completed, content, .. } if *completed == file => content.clone_from(of),
                _ => {}
            }
        }
        self.contents.insert(file, of.clone());
        self.unknown.remove(&file);
    }

    fn call(&self, request: &MasterRequest) -> Option<Call> {
        let change = match request {
            MasterRequest::Stat { path } => return Some(Call::Stat { path: path.clone() }),
            MasterRequest::List { path } => return Some(Call::List { path: path.clone() }),
            MasterRequest::Change { change: Change::Posix(change), .. } => change.plain()?,
            MasterRequest::Change { change, .. } => change.clone(),
            _ => return None,
        };
        Some(match change {
            Change::Mkdir { path, recursive } => Call::Mkdir { path, recursive },
            Change::Create { path, .. } => Call::Create { path },
            Change::Complete { file, length } => {
                let unknown = || Content { key: String::new(), version: 0 };
                let content = self.contents.get(&file).cloned().unwrap_or_else(unknown);
                Call::Complete { file, path: content.key.clone(), length, content }
            }
            Change::Rename { from, to } => Call::Rename { from, to },
            Change::Delete { path, recursive } => Call::Delete { path, recursive },
            Change::Mount { .. } | Change::Unmount { .. } | Change::Derive { .. } | Change::Posix(_) => return None,
        })
    }

    /// What clients may count on, more or less, after a change.
    fn carried_out(&mut self, call: &Call, answer: &MasterAnswer) {
        match (call, answer) {
            (Call::Create { path }, MasterAnswer::Info(info)) => {
                self.versions += 1;
                self.contents.insert(info.id, Content { key: path.clone(), version: self.versions });
                self.unknown.extend(edits::owns(path).then_some(info.id));
            }
            (Call::Complete { path, .. }, _) => self.is_there(path.clone()),
            (Call::Rename { from, to }, _) => {
                let was_file = self.recent.contains(from);
                self.is_gone(from);
                if was_file {
                    self.is_there(to.clone());
                }
            }
            (Call::Delete { path, .. }, _) => self.is_gone(path),
            _ => {}
        }
    }

    fn is_there(&mut self, path: String) {
        // Other programs would rename or remove it.
        if edits::owns(&path) {
            return;
        }
        self.recent.retain(|other| *other != path);
        self.recent.push_back(path);
        if self.recent.len() > RECENT_MAX {
            self.recent.pop_front();
        }
    }

    fn is_gone(&mut self, path: &str) {
        self.recent
            .retain(|other| other.strip_prefix(path).is_none_or(|rest| !rest.is_empty() && !rest.starts_with('/')));
    }
}

/// Tells the trace that an operation begins.
pub(super) fn begins(client: u32, op: OpId, call: &Call) {
    tell(|| Kind::Harness { what: "op", text: format!("{} begins: {call}", Asker(client, op)) });
}

/// Tells the trace what came of an operation.
fn ends(client: u32, op: OpId, outcome: &Outcome) {
    tell(|| Kind::Harness { what: "op", text: format!("{} ends: {outcome}", Asker(client, op)) });
}

/// One client's hook.
struct ClientAudit {
    client: u32,
    recorder: Arc<Recorder>,
}

impl Audit for ClientAudit {
    fn began(&self, op: OpId, request: &MasterRequest) {
        self.recorder.began(self.client, op, request);
    }

    fn ended(&self, op: OpId, request: &MasterRequest, attempts: u32, reply: &FsResult<MasterReply>) {
        match request {
            MasterRequest::Blocks { path } => self.recorder.opened(self.client, op, path, attempts, reply),
            _ => self.recorder.ended(op, attempts, reply),
        }
    }
}

fn kind(call: &Call) -> &'static str {
    match call {
        Call::Mkdir { .. } => "mkdir",
        Call::Create { .. } => "create",
        Call::Complete { .. } => "complete",
        Call::Rename { .. } => "rename",
        Call::Delete { .. } => "delete",
        Call::Stat { .. } => "stat",
        Call::List { .. } => "list",
        Call::Read { .. } => "read",
    }
}

fn fate(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Pending => "pending",
        Outcome::Unknown { .. } => "unknown",
        Outcome::Acked { answer: Answer::Refused(_), .. } => "refused",
        Outcome::Acked { answer: Answer::Bytes(BytesSeen::Failed(_)), .. } => "failed",
        Outcome::Acked { answer: Answer::Bytes(BytesSeen::Mismatch { .. }), .. } => "mismatch",
        Outcome::Acked { .. } => "acked",
    }
}

#[cfg(test)]
mod tests;
