//! What the harness derives from API objects, kept until one of them changes. It is asked for after every slice of time.

use std::cell::RefCell;

/// A value, and the revision of the store that it was derived from.
#[derive(Debug)]
pub(super) struct Derived<T>(RefCell<Option<(u64, T)>>);

impl<T> Default for Derived<T> {
    fn default() -> Self {
        Self(RefCell::new(None))
    }
}

impl<T: Clone> Derived<T> {
    /// The value at this revision.
    pub fn at(&self, revision: u64, derive: impl FnOnce() -> T) -> T {
        let known = self.0.take().filter(|(then, _)| *then == revision);
        let value = known.map_or_else(derive, |(_, value)| value);

        self.0.replace(Some((revision, value.clone())));
        value
    }
}
