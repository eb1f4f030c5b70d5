//! A laboratory for services that are written for tokio: many hosts in one test, with a network, disks and clocks that break by seed.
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
//!         stream.write_u8(number).await?; // A promise that the disk has not made.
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
//! Each seed is a process of its own, and another order of tasks, other latencies, other sectors that a power loss leaves. The test
//! ends with the first seed that fails, the last lines of its log, and the command that shows it again:
//! `STORMGLASS_SEED=3 cargo test no_number_is_lost`. The same seed is the same run, event by event; some are run twice to make sure.
//!
//! # Into a project
//!
//! The service itself may stay as it is. Cargo gives it this package by the name of tokio:
//!
//! ```toml
//! [dependencies]
//! tokio = { package = "stormglass-lab", git = "…", features = ["full"] }
//!
//! [dev-dependencies]
//! tokio = { package = "stormglass-lab", git = "…", features = ["sim"] }
//! ```
//!
//! Outside of a world each of these names is tokio's own function, so that the same binary goes to production. The world, and what
//! replaces the C library's clock and chance in it, is behind the feature `sim`, and in tests only. `examples/replicated-kv` is such a
//! project. Whoever prefers to see the difference depends on `stormglass-lab` and changes the imports.
//!
//! The name reaches the crate that declares it, and not its dependencies. They work in a world if they take streams and futures, as
//! `tokio-util`'s codecs and hyper's connections do, and not if they spawn tasks, sleep or connect by tokio themselves. Such a call
//! panics in a test, for there is no tokio runtime.
//!
//! # What a test can do
//!
//! | | |
//! |---|---|
//! | [`Sim::host`], [`Sim::may_crash`] | a machine with a program, a disk and a name; what crashes may come back |
//! | [`Sim::client`], [`Sim::run`], [`Sim::run_on`], [`Sim::start_client`] | programs that end, beside all else or waited for |
//! | [`Sim::run_for`], [`Sim::after`] | lets time pass; plans something |
//! | [`Sim::kill`], [`Sim::terminate`], [`Sim::power_loss`], [`Sim::freeze`] | ends and stops programs |
//! | [`Sim::partition`], [`Sim::partition_one_way`], [`Sim::isolate`], [`Sim::slow_link`], [`Sim::lossy_link`], [`Sim::reset_connections`] | breaks the network |
//! | [`Sim::disk_full`], [`Sim::disk_stall`], [`Sim::disk_sync_error`], [`Sim::disk_fault`], [`Sim::wrong_clock`] | breaks disks and clocks |
//! | [`Sim::storm`], [`Sim::storm_of`], [`Sim::heal`] | many faults, which the seed chooses; none |
//! | [`Sim::chance`] | chance for the test |
//! | [`Seeds::catch`] | plants a bug, and wants it found |
//! | [`history`] | whether the answers to all clients are those of one register, map or queue |
//! | [`Sim::lab`] | the engine, disks and servers below: [`world`] |
//!
//! A fault lasts until [`sim::Fault::lasts`], [`sim::Fault::end`] or [`Sim::heal`]. One that never had an effect, in any seed, fails
//! the test: it proves nothing. So does a panic or an error on a host that may not crash, a client that never ends, and a run that
//! differs from itself. The log is that of `tracing`, and shows faults where they came.
//!
//! Futures own what they use, as with `spawn`: give them a `String`, or an `async move` block.
//!
//! | variable | |
//! |---|---|
//! | `STORMGLASS_SEED=17` | one seed, in the test's own process, with its whole log; a debugger sees it all |
//! | `STORMGLASS_SEEDS=1000..2000` | other seeds than the test says, for the night |
//! | `STORMGLASS_LOG=info,my_crate=debug` | which logs are heard; else warnings, and more of the package and the test |
//! | `STORMGLASS_TRACE=FILE` | every event of one seed: turns of tasks, messages, writes to disks |
//!
//! # What is simulated
//!
//! TCP with handshake, backpressure, half close, resets and retransmission; names; files, of which a power loss keeps what was synced
//! and a legal part of the rest; clocks with drift; SIGTERM. A new file, or a new name of one, is synced with its directory:
//! `File::open(dir)` and `sync_all`. Tasks take turns as the seed decides, and time jumps to the next event.
//!
//! | of tokio | |
//! |---|---|
//! | [`sync`], [`io`], [`join`], [`try_join`], [`pin`], [`task_local`] | tokio's own, and at home in a world |
//! | [`select`], [`task`], [`time`], [`net`], [`fs`], [`signal`] | the world's; what is not here is missing, and does not compile |
//! | `time::pause`, `time::advance` | missing: time is simulated already |
//! | `TcpStream::readable`, `try_read`, `peek` and their like, `reunite`; links and permissions of files | missing |
//! | what a task panicked with | as text |
//! | `UdpSocket`, `UnixStream`, `TcpSocket`, [`process`], [`runtime`], `io::stdin` | tokio's own, for production: a world has none |
//!
//! Threads, and files and sockets of `std`, are outside of the world: a test must not wait for them. Chance and clocks of `std` are
//! answered by the world. Hash maps have the order that the seed gives them.

pub mod base;

pub mod trace;

pub mod rt;

mod names;

pub mod history;

#[doc(hidden)]
pub mod markers;

#[cfg(feature = "sim")]
pub mod world;

#[cfg(feature = "sim")]
#[doc(hidden)]
pub mod harness;

#[cfg(feature = "sim")]
pub mod sim;

#[cfg(feature = "sim")]
mod seeds;

pub use names::*;
#[cfg(feature = "sim")]
pub use seeds::{Seeds, seeds};
#[cfg(feature = "sim")]
pub use sim::Sim;
