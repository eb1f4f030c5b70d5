//! Names of earlier releases. See CHANGELOG.md.

use super::master::registry::Registry;

impl Registry {
    #[doc(hidden)]
    #[deprecated(note = "use `totals().0`")]
    pub fn live_count(&self) -> usize {
        self.totals().0
    }
}
