//! S14, in storms: an error that a client sees has a cause.
//!
//! The cache retries through crashes, partitions and slow disks, so those explain only an error that came after the client's timeout.
//! An earlier one needs a failing disk or store, lost data, a full cache, or another client that took the file away.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use stormglass_cache::fuse::Errno;
use stormglass_cache::wire::master::BLOCK_LOST;
use stormglass_cache::wire::{BlockId, InodeId, OpId};

use super::copies::store_differs;
use super::deadlines::{AFTERMATH, IN_FLIGHT, REACTION, RESPONSE, SHORT};
use super::evidence::{ImportKind, Run};
use super::fault_ledger::{Cause, Effect, Entry, Layer, before};
use super::forgotten::meets_forgotten_name;
use super::model::within;
use super::reach::{Needs, needs_no_worker};
use super::tally::Tally;
use super::{Answer, Call, Core, Operation, Outcome, Reason, Refusal, Violation};
use crate::base::{HostId, SimTime};
use crate::steps::OnDisk;

/// A step of a workload that failed.
#[derive(Debug, Clone)]
pub(crate) struct ClientError {
    pub client: u32,
    /// Whether it is of the second program on that client's mount.
    pub is_neighbour: bool,
    pub program: &'static str,
    pub errno: Errno,
    pub from: SimTime,
    pub until: SimTime,
    /// For how long of that time it only kept a file open.
    pub idle: Duration,
}

impl ClientError {
    fn waited(&self) -> Duration {
        self.until.since(self.from).saturating_sub(self.idle)
    }

    /// Whether it says that something did not answer or could not be read. That is all that most faults can cause.
    fn is_outage(&self) -> bool {
        matches!(self.errno, Errno::EIO | Errno::EAGAIN)
    }

    /// Whether it can say that a file or a directory was taken away, or replaced.
    fn fits_a_removal(&self) -> bool {
        let is_of_a_name = is_answer(self.errno) && self.errno != Errno::EROFS;
        is_of_a_name || self.is_outage() || self.errno == Errno::ESTALE
    }

    /// What its step depends on. The history has no line for a write of data, so only a failed call rules the workers
    /// out.
    fn needs<'a>(&self, run: Run<'a>, own: &[&Operation]) -> Needs<'a> {
        let has_failed_at_masters = own.last().is_some_and(|op| needs_no_worker(op) && op.answer().is_none());
        let is_of_masters =
            has_failed_at_masters && own.iter().all(|op| needs_no_worker(op)) && self.program != "edits";
        Needs::of_client(run, self.client, !is_of_masters)
    }
}

#[derive(Debug, Clone)]
#[cfg_attr(test, derive(Default))]
pub(crate) struct ClientErrors {
    pub all: Vec<ClientError>,
    /// The shortest time after which a client gives up.
    pub timeout: Duration,
    /// The smallest quota of a cache directory, in bytes.
    pub room: u64,
    /// The largest file that a client writes, in bytes.
    pub file_size: u64,
    /// The workers' heartbeat interval, at which they hear of blocks to free.
    pub heartbeat: Duration,
    /// The host of each mount's under-store, and the mount point.
    pub stores: Vec<(HostId, String)>,
    /// The faults that only delay a store's answers.
    pub slow_stores: Vec<Cause>,
    /// When the storm made the cache slow without a fault: by its disk latency, or by a command that moves the leadership.
    pub slowed: Vec<RangeInclusive<SimTime>>,
    /// For each block that later versions of its file share, those versions.
    pub shared: BTreeMap<BlockId, BTreeSet<InodeId>>,
    /// The operations of the second programs.
    pub of_neighbours: BTreeSet<OpId>,
}

pub(super) fn tally(run: Run<'_>) -> Tally {
    let mut tally = Tally::default();
    let Some(errors) = &run.evidence.client_errors else { return tally };
    let leaderless = super::liveness::tally_leader(run);
    // A full cache fails thousands of writes. One pass over the history settles most of them.
    let fewest = LazyCell::new(|| file_counts(run, |_| true).collect::<Vec<_>>());
    let full = |error: &ClientError| {
        let before = &fewest[..fewest.partition_point(|(at, _)| *at <= error.until)];
        before.last().is_some_and(|(_, files)| errors.fill(*files)) || may_be_full(run, errors, error)
    };
    let mut by_program = BTreeMap::<(u32, bool), Vec<&Operation>>::new();
    for op in &run.record.history {
        by_program.entry((op.client, errors.of_neighbours.contains(&op.op))).or_default().push(op);
    }

    for error in &errors.all {
        let during = |op: &&Operation| op.invoked <= error.until && op.returned().is_none_or(|at| at >= error.from);
        let own: Vec<&Operation> =
            by_program.get(&(error.client, error.is_neighbour)).into_iter().flatten().copied().filter(during).collect();
        if follows_from_the_namespace(error, &own) {
            continue;
        }

        let concurrent = |op: &Operation| op.acked_change() && op.returned() >= Some(error.from);
        // A request that its client gave up on can still be on its way.
        let delayed = |op: &Operation| {
            op.answer().is_none() && op.returned().unwrap_or(op.invoked + errors.timeout) + REACTION >= error.from
        };
        if removed(run, error, &own, concurrent) || unmounted(run, error, &own) {
            tally.check(None);
        } else if let Some(reason) = cause(run, errors, error, &own) {
            tally.skip(reason);
        } else if removed(run, error, &own, delayed) {
            tally.skip(Reason::Blocked);
        } else if error.errno == Errno::ENOSPC && full(error) {
            tally.skip(Reason::NoReference);
        } else if leaderless.violations.iter().any(|violation| follows_from(violation, errors, error)) {
            // L1 fails the run, and its report names what is stuck.
            tally.check(None);
        } else {
            let ClientError { client, errno, from, until, .. } = error;
            let last = own.last().map(|op| format!("; its last call was {op}")).unwrap_or_default();
            let seen = format!(
                "no fault explains {errno} for client {client} from {from:.3} s to {until:.3} s in `{}`{last}",
                error.program
            );
            tally.check(Some(Violation::UnexplainedClientError { seen }));
        }
    }
    tally
}

/// Whether an error is the namespace's answer to a call, not a failure to serve it.
pub(crate) fn is_answer(errno: Errno) -> bool {
    use crate::rt::errno::{
        EBUSY, EEXIST, EINVAL, EISDIR, ENAMETOOLONG, ENOENT, ENOTDIR, ENOTEMPTY, EOPNOTSUPP, EROFS, EXDEV,
    };
    [ENOENT, EEXIST, ENOTDIR, EISDIR, ENOTEMPTY, EINVAL, EBUSY, EXDEV, EROFS, EOPNOTSUPP, ENAMETOOLONG]
        .contains(&errno.0)
}

/// Whether the error passes on what the masters have answered, which S1 checks.
fn follows_from_the_namespace(error: &ClientError, own: &[&Operation]) -> bool {
    // It knows what each of its names is, and expects no refusal.
    if !is_answer(error.errno) || error.program == "edits" {
        return false;
    }

    // A mount derives these from attributes or from the paths themselves.
    let is_derived = matches!(
        error.errno,
        Errno::EISDIR | Errno::ENOTDIR | Errno::EINVAL | Errno::EXDEV | Errno::EBUSY | Errno::EOPNOTSUPP
    );
    let refusal = match error.errno {
        Errno::ENOENT => Refusal::NotFound,
        Errno::EEXIST => Refusal::AlreadyExists,
        Errno::ENOTEMPTY => Refusal::NotEmpty,
        Errno::EROFS => Refusal::ReadOnly,
        _ => return is_derived,
    };
    own.iter().any(|op| op.answer() == Some(&Answer::Refused(refusal)))
}

/// Whether a fault of a disk or a store can fail this step with this error, before the client's timeout.
fn fails_at_once(run: Run<'_>, errors: &ClientErrors, entry: &Entry, error: &ClientError, own: &[&Operation]) -> bool {
    let Effect::Blocked { layer, member, host } = &entry.effect else { return false };

    let can_cause = match entry.cause.step_kind().map(|kind| kind.properties.disk) {
        Some(OnDisk::Stalls) => false,
        Some(OnDisk::Fills) => error.is_outage() || error.errno == Errno::ENOSPC,
        Some(OnDisk::MakesReadOnly) => error.is_outage() || error.errno == Errno::EROFS,
        _ => error.is_outage() && !errors.slow_stores.contains(&entry.cause),
    };
    let uses = |(store, point): &(HostId, String)| store == host && own.iter().any(|op| within(op.call.path(), point));

    can_cause
        && error.needs(run, own).is_hit(run, entry)
        && match layer {
            Layer::Service => errors.stores.iter().any(uses),
            // Clients retry through a master's failure. On Kubernetes its disk is the node's, which workers use too.
            Layer::Disk => run.cluster.is_some() || !run.evidence.masters.contains(member),
            _ => false,
        }
}

/// Whether the client timed out while the masters were late with a leader.
fn follows_from(violation: &Violation, errors: &ClientErrors, error: &ClientError) -> bool {
    let &Violation::NoLeader { since, waited, .. } = violation else { return false };
    error.waited() >= errors.timeout && since <= error.until && error.from <= since + waited
}

/// Whether such a delete or rename, by another step and until the error, took a file that the step used.
fn removed(run: Run<'_>, error: &ClientError, own: &[&Operation], such: impl Fn(&Operation) -> bool) -> bool {
    let takes = move |gone: &str| own.iter().any(|op| within(op.call.path(), gone));
    if !error.fits_a_removal() {
        return false;
    }

    run.record.history.iter().any(|op| {
        op.invoked <= error.until
            && such(op)
            && (op.invoked < error.from || !own.iter().any(|made| std::ptr::eq(*made, op)))
            && match &op.call {
                Call::Delete { path, .. } => takes(path),
                Call::Rename { from, to } => takes(from) || takes(to),
                _ => false,
            }
    })
}

/// Whether an unmount during the step took away a file that it used.
fn unmounted(run: Run<'_>, error: &ClientError, own: &[&Operation]) -> bool {
    // A master reports the unmount up to a slice of time after it has applied it.
    let during = error.from..=error.until + SHORT;
    let mut unmounts = run.imports().filter(|it| matches!(it.kind, ImportKind::Unmount) && during.contains(&it.at));
    unmounts.any(|unmount| own.iter().any(|op| within(op.call.path(), &unmount.path)))
}

/// Written blocks cannot be evicted until they are persisted. Those of a deleted file are freed, unless a fault keeps a worker from hearing of it.
fn may_be_full(run: Run<'_>, errors: &ClientErrors, error: &ClientError) -> bool {
    let since = before(error.from, lingers(run) + errors.heartbeat);
    let undisturbed =
        run.ledger().during(since, error.until).next().is_none() && !stalled(run, errors, since, error.until);
    let freed =
        |op: &Operation| undisturbed && op.returned().is_some_and(|at| at + errors.heartbeat + RESPONSE <= error.from);
    file_counts(run, freed).take_while(|(at, _)| *at <= error.until).last().is_some_and(|(_, files)| errors.fill(files))
}

/// How many files have blocks after each change, if the deletes that are `freed` have taken theirs away.
fn file_counts(run: Run<'_>, freed: impl Fn(&Operation) -> bool) -> impl Iterator<Item = (SimTime, usize)> {
    // A path that was deleted and created again has several.
    let (mut files, mut total) = (BTreeMap::<String, usize>::new(), 0);
    let take = |files: &mut BTreeMap<String, usize>, above: &str| -> Vec<(String, usize)> {
        let near = files.range(above.to_owned()..).map(|(path, _)| path).take_while(|path| path.starts_with(above));
        let below: Vec<String> = near.filter(|path| within(path, above)).cloned().collect();
        below.iter().filter_map(|path| files.remove_entry(path)).collect()
    };
    run.record.history.iter().filter_map(move |op| {
        match &op.call {
            Call::Create { path } if op.acked_change() || op.answer().is_none() => {
                *files.entry(path.clone()).or_default() += 1;
                total += 1;
            }
            Call::Delete { path, .. } if op.acked_change() && freed(op) => {
                total -= take(&mut files, path).iter().map(|(_, count)| count).sum::<usize>();
            }
            Call::Rename { from, to } if op.acked_change() => {
                for (path, count) in take(&mut files, from) {
                    *files.entry(format!("{to}{}", &path[from.len()..])).or_default() += count;
                }
            }
            _ => return None,
        }
        Some((op.invoked, total))
    })
}

impl ClientErrors {
    /// Whether so many files can fill the cache.
    const fn fill(&self, files: usize) -> bool {
        files as u64 * self.file_size * 2 >= self.room
    }
}

/// Whether the masters had no quorum in this time, or the storm made them slow.
fn stalled(run: Run<'_>, errors: &ClientErrors, from: SimTime, until: SimTime) -> bool {
    let no_quorum = matches!(&run.core, Core::Beyond(outages) if outages.iter().any(|outage| outage.from <= until && outage.until.is_none_or(|end| end >= from)));
    let slowed = errors.slowed.iter().any(|span| *span.start() <= until && from <= *span.end());
    no_quorum || slowed
}

/// How long a fault can keep a component away after its end.
pub(super) fn lingers(run: Run<'_>) -> Duration {
    if run.cluster.is_some() { AFTERMATH } else { REACTION }
}

fn cause(run: Run<'_>, errors: &ClientErrors, error: &ClientError, own: &[&Operation]) -> Option<Reason> {
    let (ledger, &ClientError { from, until, .. }) = (run.ledger(), error);
    let used = |file| {
        own.iter().any(|op| match (&op.call, op.answer()) {
            (Call::Read { file: own, .. } | Call::Complete { file: own, .. }, _) => *own == file,
            (_, Some(Answer::Info(seen))) => seen.id == file,
            _ => false,
        })
    };
    let needed = |block: &BlockId| {
        used(block.file()) || errors.shared.get(block).is_some_and(|versions| versions.iter().copied().any(used))
    };
    let lost = |entry: &Entry| matches!(&entry.effect, Effect::BlocksDestroyed(blocks) | Effect::BlocksStranded(blocks) if blocks.iter().any(needed));
    let is_unreadable = error.is_outage() || error.errno == Errno::ESTALE;
    if is_unreadable && ledger.during(SimTime::ZERO, until).any(lost) {
        return Some(Reason::CopiesDestroyed);
    }
    // A write-through `close` waits less long for its blocks, on a master's clock that may run 10 % fast.
    // A program may make more calls before it reports that error.
    let undelivered = own.iter().any(|op| {
        matches!(&op.outcome, Outcome::Unknown { returned, error, .. } if error.ends_with(BLOCK_LOST) && returned.since(op.invoked) >= IN_FLIGHT * 9 / 10)
    });
    let whole_since = run.evidence.whole_since.filter(|whole| *whole <= from);
    let faults_since = whole_since.unwrap_or_else(|| before(from, lingers(run)));
    let needs = error.needs(run, own);
    let timed_out = error.is_outage()
        && (error.waited() >= errors.timeout || undelivered)
        && (stalled(run, errors, from, until)
            || ledger.blocking(faults_since, until).any(|entry| needs.is_hit(run, entry)));
    let named = |url: &str, op: &Operation| op.call.path().rsplit('/').next() == url.rsplit('/').next();
    let fails = |entry: &Entry| match &entry.effect {
        Effect::ObjectReplaced(url) => is_unreadable && own.iter().any(|op| named(url, op)),
        _ => fails_at_once(run, errors, entry, error, own),
    };
    if timed_out || ledger.during(before(from, RESPONSE), until).any(fails) {
        return Some(Reason::Blocked);
    }
    // A replaced object stays readable while it is cached. When the masters notice, its path gets a new inode under an open file.
    let outdated = |read: &Operation| {
        let Call::Read { file, .. } = read.call else { return false };
        let mut later = own.iter().filter(|op| op.invoked >= read.invoked && op.call.path() == read.call.path());
        later.any(|op| matches!(op.answer(), Some(Answer::Info(seen)) if seen.id != file))
    };
    let replaced = |entry: &Entry| matches!(&entry.effect, Effect::ObjectReplaced(url) if own.iter().any(|op| named(url, op) && outdated(op)));
    if is_unreadable && ledger.during(SimTime::ZERO, until).any(replaced) {
        return Some(Reason::Blocked);
    }
    // The step spans two incarnations, so its earlier answers no longer hold.
    if run.lives.iter().any(|life| (from..=until + RESPONSE).contains(life)) {
        return Some(Reason::OlderState);
    }

    // The file is of an earlier cluster incarnation, whose workers may have freed it.
    let is_missing = is_unreadable || error.errno == Errno::ENOENT;
    let restored = |life: &SimTime| {
        run.history.iter().any(|op| op.invoked < *life && matches!(op.call, Call::Complete { file, .. } if used(file)))
    };
    if is_missing && run.lives.iter().filter(|life| **life < from).any(restored) {
        return Some(Reason::OlderState);
    }

    if error.errno == Errno::EROFS && own.iter().all(|op| op.answer() != Some(&Answer::Refused(Refusal::ReadOnly))) {
        return own.iter().filter(|op| op.answer().is_none()).find_map(|op| why_unstorable(run, op, until));
    }
    // The store has objects below the new name of a directory, which the masters have forgotten.
    let occupied = own.iter().find_map(|op| match (&op.call, op.answer()) {
        (Call::Rename { to, .. }, None) if error.errno == Errno::ENOTEMPTY => Some(to),
        _ => None,
    });
    // A restore makes the model of `edits` wrong about the names of that time.
    let has_old_model =
        |life: SimTime| error.program == "edits" && is_answer(error.errno) && uses_older_name(run, own, life);
    if run.lives.iter().any(|life| *life <= until && (occupied.is_some() || has_old_model(*life))) {
        return Some(Reason::OlderState);
    }

    // An object that differs from the metadata is unreadable, missing, or in the way of a name.
    if !is_missing && !matches!(error.errno, Errno::ENOTEMPTY | Errno::EEXIST) {
        return None;
    }

    let below: Vec<String> = own.iter().flat_map(|op| files_named_below(op)).collect();
    own.iter()
        .map(|op| op.call.path())
        .chain(occupied.into_iter().chain(&below).map(String::as_str))
        .find_map(|path| store_differs(run, path, until))
}

/// Whether a step has ended at a path that was in use before this time. A step without a call can have used any path.
fn uses_older_name(run: Run<'_>, own: &[&Operation], time: SimTime) -> bool {
    let is_older = |path: &str| {
        let mut earlier = run.history.iter().take_while(|op| op.invoked <= time);
        earlier.any(|op| op.call.path() == path || matches!(&op.call, Call::Rename { to, .. } if to == path))
    };
    own.last().is_none_or(|last| is_older(last.call.path()))
}

/// A local store cannot hold a file and a directory of one name. The masters learn of such a name only when they try to use it.
fn why_unstorable(run: Run<'_>, op: &Operation, until: SimTime) -> Option<Reason> {
    if meets_forgotten_name(run, op) {
        return Some(Reason::OlderState);
    }
    store_differs(run, op.call.path(), until).filter(|reason| *reason == Reason::StoreChangedFirst)
}

/// The rename of a directory can fail on one of its files. The error has that file's URL, which ends as its path does.
fn files_named_below(op: &Operation) -> Vec<String> {
    let (Call::Rename { from, .. }, Outcome::Unknown { error, .. }) = (&op.call, &op.outcome) else {
        return Vec::new();
    };
    let Some(url) = error.split(' ').find(|word| word.contains("://")) else { return Vec::new() };

    let parts: Vec<&str> = url.split('/').collect();
    let directory = from.rsplit('/').next().unwrap_or_default();

    // The directory's name may come more than once in the URL.
    let starts = (1..parts.len()).filter(|start| parts[start - 1] == directory);
    starts.map(|start| format!("{from}/{}", parts[start..].join("/"))).collect()
}
