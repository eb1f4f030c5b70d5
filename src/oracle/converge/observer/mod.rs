//! Observes what the cluster converges to, and what it gives back.

pub(crate) mod aims;
mod objects;
pub(crate) mod resources;
