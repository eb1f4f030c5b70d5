//! The released paths of the command line.

pub use crate::command_line::{Allocator, main, main_with};

pub mod shell {
    use std::path::Path;

    pub use crate::command_line::shell::{Args, HELP, SaveError, complete, run};
    use crate::compat::scenario::Spec;
    pub use crate::compat::shell::{History, Line};

    /// The spec for a file in the folder `to`, with the files that it names found from there. Both folders are absolute.
    pub fn moved(spec: &Spec, from: &Path, to: &Path) -> Spec {
        crate::cache::search::moved::moved(&spec.own(), from, to).into()
    }
}
