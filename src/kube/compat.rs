//! Names of earlier releases, re-exported at their old paths. See CHANGELOG.md.
#![expect(deprecated, missing_docs, reason = "only old callers use these")]

use k8s_openapi::api::core::v1::ObjectReference;

use super::client::{Client, EventRecorder, EventType};
use super::controllers::node_lifecycle::NodeLifecycleConfig;
use super::fluid::api::Condition;
use super::kind::ApiObject;
use super::release::Release;
use crate::rt::chan::mpsc;

impl NodeLifecycleConfig {
    #[doc(hidden)]
    #[deprecated(note = "use `NodeLifecycleConfig::of(Release(32))`")]
    pub fn since_1_32() -> Self {
        Self::of(Release(32))
    }
}

#[deprecated(note = "look for a condition with the status `True`")]
pub fn holds(conditions: &[Condition], type_: &str) -> bool {
    conditions.iter().any(|condition| condition.type_ == type_ && condition.status == "True")
}

const fn event_type(warning: bool) -> EventType {
    if warning { EventType::Warning } else { EventType::Normal }
}

/// `scheduler::tell`.
pub mod tell {
    use super::{ApiObject, Client, EventRecorder, event_type};

    #[deprecated(note = "use `client::EventRecorder`")]
    #[derive(Clone)]
    pub struct Teller(EventRecorder);

    impl Teller {
        pub fn new(client: &Client, component: &'static str) -> Self {
            Self(EventRecorder::new(client, component, ""))
        }

        pub fn tell<K: ApiObject>(&self, object: &K, warning: bool, reason: &'static str, message: impl Into<String>) {
            self.0.event(object, event_type(warning), reason, message);
        }
    }
}

/// `kubelet::events`.
pub mod events {
    use super::{Client, EventRecorder, ObjectReference, event_type, mpsc};

    #[deprecated(note = "use `client::EventRecorder::event_about`")]
    #[derive(Debug, Clone)]
    pub struct Notice {
        pub object: ObjectReference,
        pub warning: bool,
        pub reason: String,
        pub message: String,
    }

    #[deprecated(note = "use `client::EventRecorder`")]
    #[derive(Clone)]
    pub struct Events(mpsc::UnboundedSender<Notice>);

    impl Events {
        pub fn new() -> (Self, mpsc::UnboundedReceiver<Notice>) {
            let (sender, receiver) = mpsc::unbounded_channel();
            (Self(sender), receiver)
        }

        pub fn tell(&self, notice: Notice) {
            let _ = self.0.send(notice);
        }
    }

    #[deprecated(note = "a `client::EventRecorder` runs its own task")]
    pub async fn run(client: Client, mut notices: mpsc::UnboundedReceiver<Notice>, component: String, node: String) {
        let recorder = EventRecorder::new(&client, &component, &node);
        while let Some(notice) = notices.recv().await {
            recorder.event_about(notice.object, event_type(notice.warning), &notice.reason, notice.message);
        }
    }
}
