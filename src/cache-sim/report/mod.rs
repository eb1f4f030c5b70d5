//! Texts made from stored outcomes: for one run, for a sweep, and the small one that snapshots keep.
//!
//! Nothing here runs, reads or prints anything; a report is a function of outcomes.

pub(crate) mod paint;

#[doc(hidden)]
pub mod table;

pub mod run;

pub mod sweep;

#[doc(hidden)]
pub mod hunt;

pub mod assess;
pub mod assess_page;
mod coverage;

pub(crate) mod failure;

#[doc(hidden)]
pub mod snapshot;

pub mod page;
mod lanes;

pub mod ci;

pub mod brief;
pub mod chronicle;
pub mod wrap;

#[doc(hidden)]
pub mod engines;

pub use paint::Paint;
