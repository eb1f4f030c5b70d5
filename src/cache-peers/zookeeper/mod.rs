//! A ZooKeeper inside the world: an ensemble of servers that speaks the real protocol, as far as elections need it.
//!
//! | file | what it is |
//! |---|---|
//! | `tree.rs` | nodes, sessions and watches |
//! | `wire.rs` | requests in, answers out |
//! | `server.rs` | one server of the ensemble, on a host of its own |
//!
//! A server serves while it hears from a majority over the network, and drops its clients when it does not. Sessions are counted by
//! the one that leads, and begin to count anew with the next. Differs: the servers share one tree instead of agreeing on it, so
//! none is ever behind; there are no access rights, transactions, quotas and dynamic ensembles.

mod server;
mod tree;
mod wire;

pub use server::{CLIENT_PORT, Ensemble, PEER_PORT};
