//! What the audit needs of the processes' logs.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use crate::kube::client::BACKS_OFF;
use crate::trace::{Event, Kind};

/// A handle; all clones hear the same.
#[derive(Default, Clone)]
pub(in crate::sim::story) struct Logs {
    /// Long back-offs of controllers, until they are taken.
    pub(super) backoffs: Rc<RefCell<Vec<Duration>>>,
    /// The first line since it was taken last.
    pub(super) line: Rc<RefCell<Option<String>>>,
}

impl Logs {
    pub fn hear(&self, event: &Event) {
        let Kind::Log { target, message, .. } = &event.kind else { return };
        if let Some(Ok(seconds)) = message.strip_prefix(BACKS_OFF).map(str::parse) {
            self.backoffs.borrow_mut().push(Duration::from_secs(seconds));
        }
        self.line.borrow_mut().get_or_insert_with(|| format!("{target} logs `{message}`"));
    }
}
