//! What the clients do during a run, and what they saw.
//!
//! | file | what |
//! |---|---|
//! | `record` | [`Recorder`]: the history, told by the clients' audit hooks |
//! | `programs/` | [`Program`]: what clients do, a program a file |
//! | `plan` | which operation of the mix next; pure |
//! | `user` | the calls that programs make on a mount |
//! | `client` | [`run`]: one client |
//! | `operator` | [`Operator`]: who types the cache's commands |
//! | `check` | reads, compared with what the bytes must be |
//! | `expected` | what the bytes must be: generated, or written by a pod |
//! | `pace` | when a client takes its next step |
//! | `turns` | the order of the steps, which a twin repeats |
//! | `shared_store/` | a directory that a user and another program both change |
//! | `probe` | [`probe`](probe::probe): one client that asks whether a change goes through |
//! | `write_gate` | keeps pods from writing during the final scan |
//! | `scan` | [`scan`](scan::scan): the whole tree, after everything settled |
//!
//! Rule: nothing here decides whether an answer is right; it only writes down what was asked, what was answered, and which
//! content the bytes of a read are.

pub mod check;
pub(crate) mod client;
mod expected;
pub(crate) mod keys;
mod operator;
pub(crate) mod outside;
pub(crate) mod pace;
pub mod plan;
pub(crate) mod probe;
pub(crate) mod redirects;
pub(crate) mod programs;
pub mod record;
pub(crate) mod rereads;
pub mod scan;
pub(crate) mod shared_store;
pub(crate) mod turns;
mod user;
mod write_gate;

pub use check::{CheckedFile, OpenFile};
pub(crate) use client::run_with;
pub use client::{Load, run};
pub use expected::PodFile;
pub use operator::Operator;
pub use plan::LoadSpec;
pub use programs::{Program, made_of};
pub use record::{Clock, Recorder};
pub use scan::ScanError;
