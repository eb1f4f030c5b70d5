//! The enumeration: one calm run of a seed, and then one try for each fault at each of its sites.
//!
//! | module | job |
//! |---|---|
//! | `rounds` | the order of the runs |
//! | `choice` | which tries follow from the runs so far |
//! | `coverage` | what was tried and what is left, and what the log keeps of that |
//!
//! The runs depend neither on the number of cores nor on which run ends first. A round waits for all of its runs before
//! it chooses the next ones.

mod choice;
mod coverage;
mod rounds;
#[cfg(test)]
mod tests;

pub(super) use self::coverage::Note;
pub use self::coverage::{SITES, SiteCoverage};
pub(super) use self::rounds::{Enumerator, Ticket, Turn};

/// How much of a hunt goes to the enumeration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Enumeration {
    /// All of it. Each seed gets every try, and no storm runs.
    Whole,
    /// The enumeration takes turns with the storms. Each seed gets the tries that have run least often.
    Beside(Share),
}

/// The runs of one round of a hunt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Share {
    /// The places of the scenarios that can be enumerated.
    pub scenarios: Vec<usize>,
    /// Whole storms.
    pub storms: usize,
    /// Short storms under a light load.
    pub small_storms: u64,
    /// Tries with one fault. Half as many again get a second fault or another crash state.
    pub tries: usize,
}
