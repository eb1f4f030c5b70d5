//! The sites of a run: the disk calls, messages and requests at which a fault can come, and the steps that put one
//! there.
//!
//! | module | job |
//! |---|---|
//! | `surveyor` | listens to a run |
//! | `analysis` | groups the calls of that run into sites |
//! | `store_changes` | the sites at which a server is about to change an under-store |
//! | `weak_spots` | the faults that an operator gets first |
//! | `site` | what a run tells of its sites |
//! | `harm` | the faults that fit a site, as steps of a plan |
//!
//! No list names a site. All of them come from the lines of the trace, from the reads of the disks, and from the
//! calls on the disks of under-stores.

mod analysis;
mod api_line;
mod harm;
mod site;
mod store_changes;
mod surveyor;
mod weak_spots;

pub(crate) use self::api_line::API_SERVER;
pub use self::harm::{Harm, Small, Try, UsualFailure};
pub use self::site::{Part, Party, Site, Survey, Terms};
pub use self::surveyor::Surveyor;
