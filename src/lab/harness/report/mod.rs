//! Reports that do not depend on the system under test.

pub mod hunt;
pub mod junit;
pub mod page;
pub mod timeline;
