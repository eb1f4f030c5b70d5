//! The invariants, checked over the client history and observations of a run. Oracles do no I/O and use no randomness.
//! Each fact is checked, violated, or skipped for a [`Reason`]; only the ledger of injected faults excuses a loss or a
//! delay.
//!
//! | property | source | module |
//! |---|---|---|
//! | S1 metadata operations are linearizable, unknown outcomes included | Herlihy and Wing 1990; Wing and Gong 1993; Lowe 2017; Alluxio's operation ids | [`linearizable`] |
//! | S2 acknowledged writes survive any tolerated failure | Raft's state machine safety; Alluxio acknowledges after the journal's flush | [`durability`] |
//! | S3 nothing is resurrected or applied twice | Alluxio's `operationId` and retry cache | [`once`] |
//! | S4 one leader acknowledges in a term, terms grow, deposed leaders are fenced | Raft figure 3.2; RATIS-2154 | [`leadership`] |
//! | S5 logs agree, equal state at equal index, committed stays | Raft figure 3.2; Alluxio PR 8310, RATIS-2245 | [`agreement`] |
//! | S6 restored state equals a prefix of the log, no epoch moves back unnoticed | etcd issue 10166; Fluid issue 3283 | [`restore`] |
//! | S7 reads return one valid version, in time | Alluxio issue 9151; JuiceFS PR 6192 | [`bytes`] |
//! | S9 the last copy is never evicted | Alluxio PR 9174 | [`evicted`] |
//! | S10 corruption is detected or repaired, never served | JuiceFS issue 5981 | [`corruption`] |
//! | S11 one process per pod, one writer per disk, placement by the rules | Kubernetes issues 59848, 91299, 120328; its documentation of scheduling | [`identity`], [`placed`] |
//! | S12 status fields are accurate within the reconcile interval | Fluid issues 2389, 1322; Kubernetes issue 141473 | [`rows`] |
//! | S13 secrets are not exposed | Fluid's `encryptOptions` | [`secrets`] |
//! | S14 workload invariants hold | FoundationDB's Cycle workload | [`programs`] |
//! | S15 under-store files are visible through the cache | Alluxio loads metadata once | [`stored`] |
//! | S16 API objects keep their invariants | the Kubernetes API reference | `api_objects`, `reports` |
//! | S17 the under-store keeps its objects, gets closed files in time, and holds no others | | `store_keeps` |
//! | L1 a leader within the bound, L2 operations end, L4 no exit without a cause, L5 no deadlock | Alluxio issue 16725, PR 16042 | [`liveness`] |
//! | L3 everything converges, L6 resources return to their baseline | Fluid issues 3283, 3399; Kubernetes issues 45191, 81097 | [`converge`] |
//! | M1 the same seed, the same trace; M2 every fault has an effect; M3 `expect` steps are met | FoundationDB's and TigerBeetle's simulators | [`meta`] |

pub(crate) mod agreement;
mod api_objects;
mod budgets;
pub(crate) mod bytes;
#[doc(hidden)]
pub mod cluster;
#[doc(hidden)]
pub mod converge;
mod copies;
pub(crate) mod corruption;
pub mod coverage;
pub(crate) mod deadlines;
pub(crate) mod client_errors;
pub(crate) mod evidence;
pub(crate) mod fault_ledger;
pub(crate) mod reach;
pub(crate) mod forgotten;
mod incarnations;
mod journals;
mod registry;
pub(crate) mod reports;
pub(crate) mod restored;
pub(crate) mod shared_store;
pub(crate) mod store_keeps;
mod tally;
pub(crate) mod durability;
pub(crate) mod evicted;
pub(crate) mod facts;
#[doc(hidden)]
pub mod history;
#[doc(hidden)]
pub mod identity;
#[doc(hidden)]
pub mod judge;
mod last_copies;
pub(crate) mod leadership;
mod ledger;
pub(crate) mod linearizable;
pub(crate) mod liveness;
pub(crate) mod meta;
pub(crate) mod model;
#[doc(hidden)]
pub mod observation;
pub(crate) mod observer;
pub(crate) mod once;
pub(crate) mod placed;
pub(crate) mod programs;
#[doc(hidden)]
pub mod record;
pub(crate) mod restore;
#[doc(hidden)]
pub mod rows;
pub(crate) mod secrets;
pub(crate) mod stored;
pub(crate) mod verdict;
pub(crate) mod violation;

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod reason_tests;

pub use cluster::ClusterRecord;
pub(crate) use coverage::LossKind;
pub use coverage::{Coverage, Loss, Reason};
pub use history::{Answer, BytesSeen, Call, Content, Operation, Outcome, Refusal, Seen};
pub use judge::OracleReport;
pub use observation::{
    BlockObservation, Damage, FaultEffect, FinalTree, Goal, Gone, Health, LogDigest, LogId, MasterObservation, Role,
    UfsVersion, Unreadable, WorkerObservation,
};
pub use record::{Bounds, Core, Due, Outage, RunRecord, Setup};
pub use verdict::Verdict;
pub use violation::Violation;
