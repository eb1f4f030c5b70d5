//! The harness that the cache and users' tests share. It knows nothing about the system under test.
//!
//! | module | job |
//! |---|---|
//! | [`value`], [`link`] | durations, probabilities and link properties as plans write them |
//! | [`layers`] | link rules that overlap |
//! | [`inject`] | the registry of faults, their injector and their ledger |
//! | `step_kinds` | the table with every property of each fault and command |
//! | [`storm`], [`variation`] | the storm generator, and storms that share their beginning |
//! | [`search`] | what the driver is built from: child processes, logs, the corpus, the failure store, shrinking and explaining |
//! | `sites` | the calls of a run at which the enumeration puts its faults |
//! | [`report`] | the HTML reports of a run and of a hunt, and JUnit XML |

pub mod inject;
pub mod layers;
pub mod link;
pub mod report;
pub mod search;
pub(crate) mod sites;
pub(crate) mod step_kinds;
pub mod storm;
pub mod value;
pub mod variation;
pub(crate) mod wording;
