//! The masters: the namespace and what belongs to it, replicated among them.
//!
//! | file | what |
//! |---|---|
//! | `state/` | what all masters hold, changed only by applying journal entries; pure |
//! | `registry/` | what the leader knows of workers; pure |
//! | `group` | what a master needs of whoever replicates it |
//! | `raft/` | Raft among the masters |
//! | `shared/` | one journal for all on HDFS, and ZooKeeper to say who writes it |
//! | `members`, `replica` | who they are, and the state as one of them has it |
//! | `config` | what a master is told at its start |
//! | `server` | the process: roles, ports, start and stop |
//! | `service` | answers requests |
//! | `reads` | linearizable reads |
//! | `loading` | directories from under-stores |
//! | `hidden` | what a listing has found, and the namespace cannot show |
//! | `leases` | staged files whose mount has died |
//! | `lineage` | lost files that can be made again |
//! | `persist`, `uploads` | files on their way to under-stores |
//! | `conflicts` | an upload meets an object that it was not meant to replace |
//! | `stranded` | files whose blocks are gone, and whose objects are there |
//! | `holds`, `comparison`, `rescue` | files that count as stored, and whose objects may be gone |
//! | `through`, `mounting` | changes that an under-store must make first, or must be waited for |
//! | `removal`, `renames`, `transfer` | their steps: a delete, a rename in place, and a rename by copying |
//! | `fencing` | keeps earlier leaders from changing an under-store |
//! | `attributes`, `same_content` | the modes of a local under-store, and its files that only look changed |
//! | `vanished` | files that another program has removed from an under-store |
//! | `listings` | what a bucket's listing has missed |
//! | `upgrade` | when the journal may hold entries of a newer protocol version |
//! | `jobs` | under-store work that outlasts a request |
//! | `query` | reads with POSIX attributes, and in pages |
//! | `term` | what a leader has for its term of office |
//! | `workers` | the registry with clock, chance and state |
//! | `report`, `screen` | operators' facts, and their screens |

mod admin;
mod attributes;
pub mod backup;
mod comparison;
pub mod config;
mod conflicts;
mod fencing;
mod group;
mod hidden;
mod holds;
mod job_service;
mod jobs;
mod leases;
mod lineage;
mod listings;
mod loading;
mod members;
mod mounting;
pub mod offline;
mod persist;
mod query;
pub mod raft;
mod reads;
pub mod registry;
mod removal;
mod renames;
mod replica;
mod report;
mod same_content;
mod rescue;
pub(crate) mod screen;
pub(crate) mod server;
mod service;
mod shared;
pub mod state;
mod store_view;
mod stranded;
mod sweep;
mod term;
mod through;
mod transfer;
mod upgrade;
mod uploads;
mod vanished;
mod workers;
mod writes;

pub use config::{MasterConfig, RaftTimes};
#[doc(hidden)]
pub use conflicts::CONFLICT_MARK;
pub(crate) use conflicts::conflict_url;
#[doc(hidden)]
pub use leases::LEASE_EXPIRED;
pub use server::{Master, MasterError};
pub(crate) use service::wall_ms;
pub use shared::SharedJournal;
