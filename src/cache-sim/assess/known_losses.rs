//! The losses that real Alluxio is known to have in a configuration, and that the runs of an assessment do not show.
//!
//! `docs/results/findings.md` describes each, and `examples/alluxio/known.yaml` has their signatures. All were found in Alluxio 2.9.0.

use serde::Serialize;
use stormglass_kube::fluid::api::MediumType;

use super::{Failure, Row, Setup, why_lost};
use crate::oracle::LossKind;
use crate::runner::upstream::Bug;
use crate::scenario::mounts::is_writable;
use crate::scenario::profile::Profile;
use crate::scenario::properties::has_ufs_journal;

/// One way in which the real release loses data.
#[derive(Debug, Serialize)]
pub struct KnownLoss {
    /// The signatures of its bugs, as `--known` takes them; none if the loss is by design.
    pub bugs: Vec<&'static str>,
    /// When it happens, and what is lost.
    pub what: &'static str,
}

const CLOSE_IN_FAILOVER: &str = "A file that an application closes on the mount can stay empty at any change of the leader, \
    or when a master or a worker restarts or is out of reach. The `close` succeeds, with any write type.";
const CLOSE_OUT_OF_REACH: &str = "A file that an application closes on the mount can stay empty in more ways: when a worker restarts, \
    when a master or a worker is out of reach, or when a request is retried on a new leader. The `close` succeeds, with any write type.";
const CLOSE_BEFORE_CRASH: &str =
    "A file stays empty if its FUSE daemon ends just after the `close` (Alluxio issue 17276).";
const EMPTY_JOURNAL_VOTES: &str = "A master whose pod was replaced votes at once with its empty journal. If another master \
    lags and the leader then fails, acknowledged files vanish (RATIS-1995).";
const UNSYNCED_JOURNAL: &str = "A master with a UFS journal, as a lone one has, does not sync it. So a power loss or a \
    snapshot can lose its latest changes.";
const FORGOTTEN_LOCATIONS: &str = "A master that leads a second time without a restart no longer finds the blocks of its \
    workers. A file that is in no under-store cannot be read until those workers restart.";
const UNSYNCED_BLOCKS: &str = "A worker does not sync its blocks. So with ASYNC_THROUGH or MUST_CACHE, a power loss can take \
    files that were closed shortly before it, also from a tier on a disk.";
const OLD_BLOCK: &str =
    "After the journal is lost, a worker that kept running can serve another file's bytes (Alluxio issue 14209).";

/// Those that this configuration allows.
pub(super) fn of(setup: &Setup, rows: &[Row]) -> Vec<KnownLoss> {
    let scenario = &setup.scenario;
    if scenario.profile().is_none() {
        return Vec::new();
    }

    let journal_is_erased = !scenario.journal_is_on_a_volume();
    let has_ufs_journal = has_ufs_journal(&scenario.runtime);
    let crash_was_shown = rows
        .iter()
        .any(|row| row.name == Failure::FUSE_CRASH && row.losses.iter().any(|lost| lost.kind == LossKind::File));

    let failover_was_shown =
        rows.iter().flat_map(|row| &row.losses).any(|lost| lost.cause.contains(why_lost::CLOSE_IN_FAILOVER));

    let mut losses = Vec::new();
    let mut add = |bugs: &[Bug], what| {
        losses.push(KnownLoss { bugs: bugs.iter().map(|bug| bug.signature()).collect(), what });
    };
    if failover_was_shown {
        add(&[Bug::UnregisteredWorker, Bug::FailedRelease, Bug::RetryAddsBlock], CLOSE_OUT_OF_REACH);
    } else if setup.may_write {
        add(&[Bug::UnregisteredWorker, Bug::FailedRelease, Bug::RetryAddsBlock], CLOSE_IN_FAILOVER);
    }
    if setup.may_write && !crash_was_shown {
        add(&[Bug::DaemonEndsAfterClose], CLOSE_BEFORE_CRASH);
    }
    if setup.may_write && journal_is_erased && scenario.runtime.masters() > 1 {
        add(&[Bug::EmptyJournalLosesWrites, Bug::EmptyJournalVotesTwice], EMPTY_JOURNAL_VOTES);
    }
    if has_ufs_journal && (setup.may_write || setup.master_claim.is_some()) {
        add(&[Bug::UnsyncedJournal], UNSYNCED_JOURNAL);
    }
    if setup.may_write && scenario.runtime.masters() > 1 {
        add(&[Bug::LocationsAreForgotten], FORGOTTEN_LOCATIONS);
    }
    let mut mounts = scenario.dataset.spec.mounts.iter().filter(|mount| is_writable(mount));
    let is_written_through = mounts.next().is_some_and(|mount| scenario.options_of(mount).write_type().waits());
    let has_a_disk = scenario.runtime.tieredstore().levels.iter().any(|level| level.mediumtype != MediumType::Mem);
    if setup.may_write && has_a_disk && !is_written_through {
        add(&[], UNSYNCED_BLOCKS);
    }
    if journal_is_erased {
        add(&[Bug::OldBlockIsServed], OLD_BLOCK);
    }
    losses
}

/// The lines of the conclusion.
pub(super) fn lines(profile: Option<Profile>, losses: &[KnownLoss]) -> Vec<String> {
    let heading = match profile {
        None => return vec!["Real JindoFS was never run, so it may lose data where the model does not.".into()],
        Some(_) if losses.is_empty() => return Vec::new(),
        Some(Profile::Alluxio29) => "Real Alluxio 2.9.0 has known losses that were not run here",
        Some(Profile::Alluxio27 | Profile::GooseFs) => {
            "This release may share these known losses of real Alluxio 2.9.0, which were not run here"
        }
    };

    let mut lines = vec![format!("{heading}; the table does not count them:")];
    lines.extend(losses.iter().map(|loss| format!("- {}", loss.what)));
    lines
}
