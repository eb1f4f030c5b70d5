//! `access: mount`: the pod in which the clients use the dataset's claim.

use std::time::Duration;

use serde_json::json;

use super::Upstream;
use crate::deployment::kubernetes::RELEASE_BEGINS;
use crate::oracle::history::Call;
use crate::runner::{End, Runner};
use crate::scenario::Moment;

/// Of the StatefulSet, and of the program that its container runs.
pub const NAME: &str = "stormglass-application";
/// Where it mounts the claim.
pub const MOUNT: &str = "/data";
/// Between two looks for a close. It is less than one round trip to a master.
const FINE_SLICE: Duration = Duration::from_micros(100);

impl Runner<'_, Upstream<'_>> {
    pub(super) fn create_application(&mut self) -> Result<(), End> {
        let dataset = &self.scenario.dataset.metadata;
        let labels = json!({"app": NAME});
        let container = json!({
            "name": "application",
            "image": "debian",
            "command": [NAME],
            // Fluid's recovery needs it.
            "volumeMounts": [{"name": "data", "mountPath": MOUNT, "mountPropagation": "HostToContainer"}],
        });
        let pod = json!({"containers": [container], "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": dataset.name}}]});

        let set = json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": {"name": NAME, "namespace": dataset.namespace},
            "spec": {"serviceName": NAME, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}},
        });
        self.create(set.to_string())
    }

    /// Without FuseRecovery a broken mount stays broken, so after the heal the harness does what an operator must.
    pub(super) fn replace_disconnected_application(&mut self) {
        let has_recovery = self.scenario.spec.kubernetes.as_ref().is_some_and(|own| own.fuse_recovery);
        if self.healed.is_none() || has_recovery {
            return;
        }

        if let Some(pod) = self.system.pods.as_ref().and_then(|pods| pods.containers.disconnected_application())
            && self.cluster.kubernetes.as_ref().is_some_and(|kubernetes| kubernetes.delete_pod(&pod))
        {
            self.outcome.notes.push(format!(
                "the application's mount was still broken at {:.3} s, so its pod was deleted; `kubernetes.fuse_recovery` repairs a mount in place",
                self.now()
            ));
        }
    }

    /// Waits for the next `close` of a written file, if that is the trigger. False if it is another one, or if no file is closed.
    pub(super) fn await_close(&mut self, moment: &Moment) -> Result<bool, End> {
        if !self.system.parts.mount || moment.says != RELEASE_BEGINS {
            return Ok(false);
        }

        let since = self.now();
        let recorder = self.system.clients.recorder.clone();
        let has_closed = || {
            recorder.last_ack() > Some(since)
                && recorder.look(|history| {
                    history.iter().any(|op| {
                        matches!(op.call, Call::Complete { .. }) && op.acked_change() && op.returned() > Some(since)
                    })
                })
        };
        while !has_closed() && self.now().since(since) < moment.within.0 {
            self.advance(self.now() + FINE_SLICE)?;
        }
        Ok(has_closed())
    }
}
