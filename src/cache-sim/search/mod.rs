//! The cache behind the driver: its child runs, the records of its hunts, what can be shrunk in a plan, and planted bugs.
//!
//! Nothing here prints. What the user must hear of goes to the caller.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the search runs outside of the simulation")]

pub mod assess;
pub mod canary;
pub mod children;
pub mod moved;
pub mod planted;
mod private_files;
pub mod results;
pub(crate) mod shrink;
pub mod source;
pub mod system;
mod turns;
mod undoing;
pub mod warm;

/// How this program was called, for the commands that reports suggest.
pub fn program() -> String {
    std::env::args().next().unwrap_or_else(|| "stormglass".into())
}
