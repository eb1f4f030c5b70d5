//! The lines in which a real API server tells of a pod: `api write POD METHOD RESOURCE NAME`, `api read POD
//! RESOURCE NAME`, and `api event POD RESOURCE`.

use super::site::Call;
use crate::trace::Kind;

/// The host of a cluster's API server.
pub(crate) const API_SERVER: &str = "apiserver";

pub(super) struct ApiLine<'a> {
    pub call: Call,
    pub pod: &'a str,
    /// The method and the resource of a write, or the resource of a read or an event.
    subject: &'a str,
}

impl<'a> ApiLine<'a> {
    pub fn of(kind: &'a Kind) -> Option<Self> {
        let Kind::Harness { what: "api", text } = kind else { return None };
        let (class, rest) = text.split_once(' ')?;
        let (pod, rest) = rest.split_once(' ')?;

        Some(match class {
            "write" => Self { call: Call::ApiWrite, pod, subject: rest.rsplit_once(' ')?.0 },
            "read" => Self { call: Call::ApiRead, pod, subject: rest.rsplit_once(' ')?.0 },
            _ => Self { call: Call::ApiEvent, pod, subject: rest },
        })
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
