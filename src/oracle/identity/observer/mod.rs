//! Observes which processes ran and where disks were written.

pub(crate) mod disks;
pub(crate) mod processes;
