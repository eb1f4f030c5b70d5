//! Deterministic simulation testing for tokio services: many hosts in one test, with seeded network, disk and clock
//! faults. For dependencies that use the real tokio runtime, threads or `std`'s files, use the package `stormglass-guest`.
//!
//! ```no_run
//! use std::io;
//! use std::time::Duration;
//!
//! use stormglass_lab::fs;
//! use stormglass_lab::io::{AsyncReadExt, AsyncWriteExt};
//! use stormglass_lab::net::{TcpListener, TcpStream};
//!
//! /// Remembers the last number that it was sent.
//! async fn serve() -> io::Result<()> {
//!     let listener = TcpListener::bind("0.0.0.0:7000").await?;
//!     loop {
//!         let (mut stream, _) = listener.accept().await?;
//!         let number = stream.read_u8().await?;
//!         fs::write("/last", [number]).await?;
//!         stream.write_u8(number).await?; // Bug: acknowledged before the file is synced.
//!     }
//! }
//!
//! async fn send(number: u8) -> io::Result<u8> {
//!     let mut stream = TcpStream::connect("db:7000").await?;
//!     stream.write_u8(number).await?;
//!     stream.read_u8().await
//! }
//!
//! # /*
//! #[test]
//! # */
//! fn no_number_is_lost() {
//!     stormglass_lab::seeds(0..200).run(|sim| {
//!         sim.host("db", serve);
//!         sim.run_for(Duration::from_secs(1));
//!         sim.run(send(7))?;
//!         sim.power_loss("db").lasts(Duration::from_secs(5));
//!         sim.run_for(Duration::from_secs(10));
//!         let kept = sim.run_on("db", fs::read("/last"))?;
//!         assert_eq!(kept, [7]);
//!         io::Result::Ok(())
//!     });
//! }
//! ```
//!
//! Each seed runs in its own process and determines the task schedule, the latencies, and the sectors that survive a
//! power loss. A failing test prints the end of the failing seed's log and the command that reproduces it:
//! `STORMGLASS_SEED=3 cargo test no_number_is_lost`. The same seed gives the same run, event by event; one seed in 50
//! runs twice to check this.
//!
//! # Setup
//!
//! Rename this package to `tokio` in `Cargo.toml`, and the service keeps its imports:
//!
//! ```toml
//! [dependencies]
//! tokio = { package = "stormglass-lab", git = "…", features = ["full"] }
//!
//! [dev-dependencies]
//! tokio = { package = "stormglass-lab", git = "…", features = ["sim"] }
//! ```
//!
//! Outside a simulation each function calls the real tokio, so the same code runs in production. The simulator,
//! including its replacements for the C library's clock and RNG, is behind the `sim` feature; enable it only for tests.
//! `examples/replicated-kv` is set up this way. You can also depend on `stormglass-lab` by name and change the imports.
//!
//! **The rename does not apply to your dependencies.** A dependency that spawns tasks, sleeps or opens sockets through
//! the real tokio panics in a simulation, because there is no tokio runtime. Dependencies that only take streams and
//! futures work, such as `tokio-util`'s codecs and hyper's connections.
//!
//! # What a test can do
//!
//! | | |
//! |---|---|
//! | [`Sim::host`], [`Sim::may_crash`] | add a host with a process, a disk and a DNS name; allow it to crash and restart |
//! | [`Sim::client`], [`Sim::run`], [`Sim::run_on`], [`Sim::start_client`] | run a client in the background, or wait for it |
//! | [`Sim::run_for`], [`Sim::after`] | advance simulated time; schedule an action |
//! | [`Sim::kill`], [`Sim::terminate`], [`Sim::power_loss`], [`Sim::freeze`] | kill or pause processes |
//! | [`Sim::partition`], [`Sim::partition_one_way`], [`Sim::isolate`], [`Sim::slow_link`], [`Sim::lossy_link`], [`Sim::reset_connections`] | inject network faults |
//! | [`Sim::disk_full`], [`Sim::disk_stall`], [`Sim::disk_sync_error`], [`Sim::disk_fault`], [`Sim::wrong_clock`] | inject disk and clock faults |
//! | [`Sim::storm`], [`Sim::storm_of`], [`Sim::heal`] | start a storm (random faults chosen by the seed); end all faults |
//! | [`Sim::steps`], [`Sim::role`] | carry out the steps of a scenario file; name the leader, so that steps and storms can aim at it |
//! | [`Sim::filesystem`], [`Sim::add_disk`] | choose what a power loss can undo; give a host another disk |
//! | [`Sim::chance`] | get a seeded RNG |
//! | [`Seeds::plans`], [`Seeds::known`] | keep shrunk plans as regression tests; count a known bug |
//! | [`Seeds::catch`] | check that the test detects a planted bug |
//! | [`history`] | check linearizability against a register, map or queue |
//!
//! A fault lasts until [`sim::Fault::lasts`], [`sim::Fault::end`] or [`Sim::heal`] ends it. A test fails on a panic or
//! an error on a host that may not crash, a client that never finishes, a nondeterministic run, or a kind of fault that
//! it injected and that had no effect in any seed. The log shows `tracing` events and faults in order.
//!
//! Futures must be `'static`, as with `spawn`: use owned values or an `async move` block.
//!
//! # Assertions and coverage markers
//!
//! [`always!`] asserts an invariant: a violation fails the simulation, and only logs an error in production.
//! [`reachable!`] and [`sometimes!`] are coverage markers. A test lists those that no seed reached, and fails for those
//! named in [`Seeds::must_reach`].
//!
//! # Failure folders
//!
//! Each failure signature gets a folder under `target/stormglass/PACKAGE/TEST/`, and the test prints the command that
//! replays its plan. Only the faults of storms are shrunk.
//!
//! | file | content |
//! |---|---|
//! | `SIGNATURE.yaml` | the plan: the seed and the faults of its storms |
//! | `SIGNATURE-small.yaml` | the shrunk plan |
//! | `index.html` | a timeline of the shrunk run |
//! | `report.txt` | the log, the faults that the failure needs, and the replay command |
//!
//! # Environment variables
//!
//! | variable | effect |
//! |---|---|
//! | `STORMGLASS_SEED=17` | run one seed with its full log |
//! | `STORMGLASS_DATE=1799539200` | the Unix time at which the clocks of seeds begin; by default the next midnight in UTC |
//! | `STORMGLASS_PLAN=FILE` | replay a plan file |
//! | `STORMGLASS_VARIATION=JSON` | with a seed: vary its storms as a hunt with a corpus did |
//! | `STORMGLASS_CALL=2` | with a seed or plan: run only the second `run` or `catch` of a test that has several |
//! | `STORMGLASS_IN_PROCESS=1` | keep that single run in the test's own process; automatic under a debugger |
//! | `STORMGLASS_TWICE=1` | run every seed twice, and compare the traces |
//! | `STORMGLASS_TRACE=FILE` | write every event of that single run: task polls, messages, disk writes |
//! | `STORMGLASS_REPORT=FILE` | write the HTML timeline of that single run |
//! | `STORMGLASS_SEEDS=1000..2000` | override the test's range of seeds |
//! | `STORMGLASS_FOR=10m` | hunt: run new seeds for this wall-clock time, and continue after failures |
//! | `STORMGLASS_CORPUS=DIR` | keep the runs that show new behaviour, and run variations of their storms |
//! | `STORMGLASS_SHARD=3/16` | run one shard of the seeds |
//! | `STORMGLASS_FAILURES=DIR` | write failure folders here instead of `target/stormglass` |
//! | `STORMGLASS_JUNIT=DIR` | write JUnit XML into this folder |
//! | `STORMGLASS_STRACE=1` | log every system call of guests and executables |
//! | `STORMGLASS_LOG=info,my_crate=debug` | log filter; by default warnings, and more for the package and the test |
//!
//! # What is simulated
//!
//! TCP with handshake, backpressure, half close, resets and retransmission; DNS; files; clocks with drift; SIGTERM. A
//! power loss keeps synced data and a valid subset of the rest. A new or renamed file is durable only once its
//! directory is synced: `File::open(dir)` and `sync_all`. [`FileSystemKind::Ext4`] loses less. The seed decides the task
//! schedule, and time jumps to the next event.
//!
//! | of tokio | |
//! |---|---|
//! | [`sync`], [`io`], [`join`], [`try_join`], [`pin`], [`task_local`] | tokio's own; they work in a simulation |
//! | [`select`], [`task`], [`time`], [`net`], [`fs`], [`signal`] | simulated; code that uses a missing item does not compile |
//! | `time::pause`, `time::advance` | missing: time is simulated already |
//! | `TcpStream::readable`, `try_read`, `peek` and their like, `reunite`; links and permissions of files | missing |
//! | `UdpSocket`, `UnixStream`, `TcpSocket`, [`process`], [`runtime`], `io::stdin` | tokio's own, for production only: not simulated |
//!
//! Threads, and the files and sockets of `std`, are not simulated. A host that writes a real file or opens a real socket
//! fails the test, unless it calls [`Sim::allow_real_io`]; reading a real file is a warning. The clocks and the
//! RNG of `std` are simulated, so the seed also determines the iteration order of hash maps.

#[doc(inline)]
pub use stormglass_rt::{self as rt, base, trace};

mod names;

pub mod history;

#[doc(hidden)]
pub mod markers;

#[cfg(feature = "sim")]
#[doc(hidden)]
pub use stormglass_rt::erased;

#[cfg(feature = "sim")]
#[doc(hidden)]
pub mod world;

#[cfg(feature = "sim")]
#[doc(hidden)]
pub mod harness;

#[cfg(feature = "sim")]
pub mod sim;

#[cfg(feature = "sim")]
mod driver;

#[cfg(feature = "sim")]
mod summary;

#[cfg(feature = "sim")]
mod seeds;

/// What only the packages of Stormglass share. It is not API, and may change in any release.
#[cfg(feature = "sim")]
#[doc(hidden)]
pub mod __private {
    pub use stormglass_rt::__private::*;

    pub use crate::history::shown::{linearize, lost_write, mark_evidence, show_history};
    pub use crate::markers::LostWrite;
    pub use crate::seeds::command::of_test as command_of_test;
    pub use crate::seeds::steering::Listeners;
    pub use crate::sim::boot::{Bootable, SEEDS_PER_BOOT, boot_of};
    pub use crate::sim::course::{Carrier, StepResult};
    pub use crate::sim::covered::{Covered, Lack};
    pub use crate::sim::effects::{REMOUNT, TRIAL_RESTART};
    pub use crate::sim::enumerated::steps_of;
    pub use crate::sim::excuse::{Ended, Excuse};
    pub use crate::sim::failure::{Evidence, Failure, FailureKind, Finding};
    pub use crate::sim::gaps::{Gap, Gaps};
    pub use crate::sim::past::{PastFault, Restore};
    pub use crate::sim::pod_storm::ClusterStorm;
    pub use crate::sim::process_end::{CORRUPTIONS, EndCause, ProcessEnd, Site, Status, names_disk_error};
    pub use crate::sim::shapes::Role;
    pub use crate::sim::step::{
        Act, ApiAnswer, AttachAnswer, CACHE_ONLY, Damage, Detail, Moment, Needs, Planned, StepKind, TaintEffect,
        Targets, Words, entries,
    };
    pub use crate::sim::volumes::{EMPTY_SNAPSHOT, Volumes};
    pub use crate::world::disk::page_cache::{Allocation, PageCache};
    pub use crate::world::engine::glass::clocks::HostClocks;
    pub use crate::world::engine::glass::net::sharing::{Reuse, SocketDetails};

    /// The table of steps and its types. A system may have types of its own with these names.
    pub mod steps {
        pub use crate::harness::step_kinds::*;
        pub use crate::sim::step::{Act, Detail, DiskCall, Words};
    }

    /// Sweeps, hunts, their summaries, failure folders and shrinking, for every system under test.
    pub mod driver {
        pub use crate::driver::*;
        pub use crate::summary::*;
    }
}

pub use names::*;
#[cfg(feature = "sim")]
#[doc(hidden)]
pub use seeds::session;
#[cfg(feature = "sim")]
pub use seeds::{Seeds, seeds};
#[cfg(feature = "sim")]
pub use sim::Sim;
#[cfg(feature = "sim")]
pub use world::disk::FileSystemKind;
