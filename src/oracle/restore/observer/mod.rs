//! Observes the masters' journals and the clusters that they form.

pub(crate) mod clusters;
pub(crate) mod journals;
