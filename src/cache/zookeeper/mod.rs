//! A client of ZooKeeper, as far as an election needs one.
//!
//! | file | what it is |
//! |---|---|
//! | `wire.rs` | requests and answers as bytes |
//! | `session.rs` | a session, and one connection of it after another |
//!
//! Rule: a lost connection is something else than an expired session. Whoever has lost the connection may still have what it
//! made, and does not know what became of its last request.
//! The crates that speak this protocol bring sockets and timers of their own; this one is on [`crate::rt`].

mod session;
mod wire;

pub use session::{Connection, Heard, Session};
pub use wire::{Code, Create, ZkError};

/// Whether a node can have this path: `/` and more, with none at its end, and none beside another.
pub fn is_path(path: &str) -> bool {
    path.strip_prefix('/').is_some_and(|names| names.split('/').all(|name| !matches!(name, "" | "." | "..")))
}
