//! Released paths of what is now in `search` and `outcome`.

pub mod campaign {
    pub use crate::outcome::campaign::{Campaign, Record};
}

pub mod canary {
    pub use crate::search::canary::*;
}

pub mod check {
    pub use crate::search::check::*;
}

pub mod compare {
    pub use crate::outcome::compare::*;
}

pub mod explain {
    pub use crate::harness::search::explain::{Fails, Part, explain};
}

pub mod shrink {
    pub use crate::search::shrink::*;
}

pub mod signature {
    pub use crate::outcome::signature::signature;
}
