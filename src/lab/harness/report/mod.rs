//! Reports that do not depend on the system under test.

pub mod contrast;
pub mod hunt;
pub mod junit;
pub mod page;
mod progress;
pub mod timeline;
