//! The lines in which a real API server tells of a pod: `api write POD METHOD RESOURCE NAME`, `api read POD
//! RESOURCE NAME`, and `api event POD RESOURCE`. A remark may follow, such as `(lock)` or `(unchanged)`.
//!
//! The line `api change METHOD RESOURCE NAME` comes just before a write of the scenario's `changes`.

use super::site::Call;
use crate::trace::Kind;

/// The host of a cluster's API server.
pub(crate) const API_SERVER: &str = "apiserver";

pub(super) struct ApiLine<'a> {
    pub call: Call,
    pub pod: &'a str,
    /// The method and the resource of a write, or the resource of a read or an event.
    pub subject: &'a str,
    /// Whether it is about a lock, or is a write that has changed nothing. No fault there could show anything new.
    pub is_idle: bool,
}

/// The resource that a change of the scenario is about to write to.
pub(super) fn changed_resource(kind: &Kind) -> Option<&str> {
    let Kind::Harness { what: "api", text } = kind else { return None };
    text.strip_prefix("change ")?.split([' ', '/']).nth(1)
}

impl<'a> ApiLine<'a> {
    pub fn of(kind: &'a Kind) -> Option<Self> {
        let Kind::Harness { what: "api", text } = kind else { return None };
        let (text, remark) = text.split_once(" (").unwrap_or((text, ""));
        let (class, rest) = text.split_once(' ')?;
        let (pod, rest) = rest.split_once(' ')?;

        let (call, subject) = match class {
            "write" => (Call::ApiWrite, rest.rsplit_once(' ')?.0),
            "read" => (Call::ApiRead, rest.rsplit_once(' ')?.0),
            "event" => (Call::ApiEvent, rest),
            _ => return None,
        };
        Some(Self { call, pod, subject, is_idle: !remark.is_empty() })
    }

    pub fn is_deletion(&self) -> bool {
        self.subject.starts_with("DELETE ")
    }

    fn class(&self) -> &'static str {
        match self.call {
            Call::ApiWrite => "write",
            Call::ApiRead => "read",
            _ => "event",
        }
    }

    /// Without the names of the pod and of the object.
    pub fn words(&self) -> String {
        format!("api {} {}", self.class(), self.subject)
    }

    /// What a `moment` waits for.
    pub fn pattern(&self) -> String {
        format!("api {} {} {}", self.class(), self.pod, self.subject)
    }
}
