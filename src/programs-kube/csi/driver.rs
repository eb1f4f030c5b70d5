//! The kubelet's side of the CSI node service. The numbers of the fields are those of `csi.proto`, version 1.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared};
use send_wrapper::SendWrapper;
use serde_json::Value;
use stormglass_kube::csi::driver::{CsiDriver, CsiError, CsiVolume, Done, Publish, Stage, Unpublish, Unstage};
use stormglass_lab::rt::backend::tell;
use stormglass_lab::trace::Kind;

use super::socket::{malformed, refusal};
use super::{Plugins, mount_points};
use crate::grpc::Message;
use crate::plane::{list, text};

/// Two of the capabilities of a node service.
const STAGE_UNSTAGE_VOLUME: u64 = 1;
const SINGLE_NODE_MULTI_WRITER: u64 = 5;

type Strings = BTreeMap<String, String>;
type Call = Shared<LocalBoxFuture<'static, Result<(), CsiError>>>;

pub struct Driver {
    /// The simulation has one thread.
    plugins: SendWrapper<Rc<Plugins>>,
    name: String,
    /// The path of the plugin's socket on the node.
    endpoint: String,
    /// By volume handle: the latest call that stages or publishes the volume.
    last_mounting: SendWrapper<RefCell<BTreeMap<String, Call>>>,
}

fn strings(object: &Value) -> Strings {
    object.as_object().into_iter().flatten().map(|(key, value)| (key.clone(), text(value).into())).collect()
}

/// How the pods use a PersistentVolume. The kubelet passes on its first access mode.
fn volume_capability(spec: &Value, capabilities: &[u64]) -> Message {
    let tells_writers_apart = capabilities.contains(&SINGLE_NODE_MULTI_WRITER);
    let mode = match text(&spec["accessModes"][0]) {
        "ReadOnlyMany" => 3,
        "ReadWriteMany" => 5,
        "ReadWriteOncePod" if tells_writers_apart => 6,
        _ if tells_writers_apart => 7,
        _ => 1,
    };

    let mut mount = Message::default().with_bytes(1, text(&spec["csi"]["fsType"]));
    for option in list(&spec["mountOptions"]) {
        mount = mount.with_bytes(2, text(option));
    }
    Message::default().with_message(2, &mount).with_message(3, &Message::default().with_number(1, mode))
}

/// The name after `directory` in a path of the kubelet, such as the UID after `pods`.
fn name_after<'p>(path: &'p str, directory: &str) -> &'p str {
    path.split('/').skip_while(|name| *name != directory).nth(1).unwrap_or_default()
}

impl Driver {
    pub fn new(plugins: Rc<Plugins>, name: String, endpoint: String) -> Self {
        Self { plugins: SendWrapper::new(plugins), name, endpoint, last_mounting: SendWrapper::new(RefCell::default()) }
    }

    /// Of its CSIDriver; null without that object.
    fn settings(&self) -> Value {
        self.plugins.plane.find("csidrivers", "", &self.name)["spec"].take()
    }

    fn spec_of(&self, volume: &str) -> Result<Value, CsiError> {
        let spec = self.plugins.plane.find("persistentvolumes", "", volume)["spec"].take();
        if spec.is_null() {
            Err(refusal("NotFound", format!("persistentvolume \"{volume}\" not found")))
        } else {
            Ok(spec)
        }
    }

    /// The content of the Secret that a PersistentVolume refers to, if it refers to one.
    fn secrets(&self, reference: &Value) -> Result<Strings, CsiError> {
        let Some(name) = reference["name"].as_str() else { return Ok(Strings::new()) };
        let secret = self.plugins.plane.find("secrets", text(&reference["namespace"]), name);
        if secret.is_null() {
            return Err(refusal("NotFound", format!("secret \"{name}\" not found")));
        }

        let mut data = strings(&secret["data"]);
        for value in data.values_mut() {
            *value = String::from_utf8_lossy(&BASE64_STANDARD.decode(&*value).unwrap_or_default()).into();
        }
        Ok(data)
    }

    /// What the plugin's controller has said when it attached the volume to this node.
    fn publish_context(&self, volume: &CsiVolume) -> Strings {
        let is_own = |spec: &Value| {
            spec["nodeName"] == *self.plugins.node.base.name && spec["source"]["persistentVolumeName"] == *volume.pv
        };
        let attachments = self.plugins.plane.objects("volumeattachments");

        let attachment = attachments.iter().find(|attachment| is_own(&attachment.value["spec"]));
        attachment.map(|own| strings(&own.value["status"]["attachmentMetadata"])).unwrap_or_default()
    }

    /// The volume's attributes, and with `podInfoOnMount` also those of the pod at the target.
    fn volume_context(&self, request: &Publish) -> Result<Strings, CsiError> {
        let mut context = request.volume.attributes.clone();
        if self.settings()["podInfoOnMount"] != true {
            return Ok(context);
        }

        let uid = name_after(&request.target, "pods");
        let pods = self.plugins.plane.objects("pods");
        let pod = pods.iter().find(|pod| pod.uid() == uid).ok_or_else(|| refusal("NotFound", "the pod is gone"))?;

        for (key, value) in [
            ("pod.name", &*pod.name),
            ("pod.namespace", &pod.namespace),
            ("pod.uid", uid),
            ("serviceAccount.name", text(&pod.value["spec"]["serviceAccountName"])),
            ("ephemeral", "false"),
        ] {
            context.insert(format!("csi.storage.k8s.io/{key}"), value.into());
        }
        Ok(context)
    }

    async fn capabilities(&self) -> Result<Vec<u64>, CsiError> {
        let answer = self.plugins.call(&self.endpoint, "csi.v1.Node/NodeGetCapabilities", &Message::default()).await?;

        let mut all = Vec::new();
        for capability in answer.messages(1).map_err(malformed)? {
            all.extend(capability.messages(1).map_err(malformed)?.iter().map(|rpc| rpc.number(1)));
        }
        Ok(all)
    }

    /// Every request begins with the volume's handle. The trace has no other part of it, since that may be a secret.
    fn change(&self, method: &'static str, request: Message) -> Call {
        let plugins = Rc::clone(&self.plugins);
        let endpoint = self.endpoint.clone();

        let call = async move {
            let say =
                |how: &str| tell(|| Kind::Harness { what: "csi", text: format!("{method} {} {how}", request.text(1)) });

            say("begins");
            let result = plugins.call(&endpoint, &format!("csi.v1.Node/{method}"), &request).await;
            match &result {
                Err(CsiError::Rpc { code, .. }) => say(&format!("fails: {code}")),
                _ => say("succeeds"),
            }
            result.map(drop)
        };
        call.boxed_local().shared()
    }

    /// Our kubelet stops waiting for a call when its pod is deleted. Upstream's does not, so a plugin may rely on getting no other
    /// call for that volume until it has answered.
    async fn finish_mounting(&self, handle: &str) {
        let last = self.last_mounting.borrow().get(handle).cloned();
        if let Some(call) = last {
            let _nobody_needs_the_result = call.await;
        }
    }

    async fn call_to_mount(&self, method: &'static str, request: Message) -> Result<(), CsiError> {
        let handle = request.text(1);
        self.finish_mounting(&handle).await;

        let call = self.change(method, request);
        self.last_mounting.borrow_mut().insert(handle, call.clone());
        call.await
    }

    async fn call_to_unmount(&self, method: &'static str, request: Message) -> Result<(), CsiError> {
        self.finish_mounting(&request.text(1)).await;
        self.change(method, request).await
    }

    async fn stage_volume(&self, Stage { volume, staging, .. }: Stage) -> Result<(), CsiError> {
        let capabilities = self.capabilities().await?;

        // The kubelet keeps this record for a plugin that stages nothing, too.
        self.plugins.prepare_staging(&staging, &volume).await?;
        if !capabilities.contains(&STAGE_UNSTAGE_VOLUME) {
            return Ok(());
        }

        let spec = self.spec_of(&volume.pv)?;
        let request = Message::default()
            .with_bytes(1, &volume.handle)
            .with_map(2, &self.publish_context(&volume))
            .with_bytes(3, &staging)
            .with_message(4, &volume_capability(&spec, &capabilities))
            .with_map(5, &self.secrets(&spec["csi"]["nodeStageSecretRef"])?)
            .with_map(6, &volume.attributes);

        self.call_to_mount("NodeStageVolume", request).await
    }

    async fn publish_volume(&self, publish: Publish) -> Result<(), CsiError> {
        let Publish { volume, staging, target } = &publish;
        let capabilities = self.capabilities().await?;

        let spec = self.spec_of(&volume.pv)?;
        let request = Message::default()
            .with_bytes(1, &volume.handle)
            .with_map(2, &self.publish_context(volume))
            .with_bytes(3, if capabilities.contains(&STAGE_UNSTAGE_VOLUME) { staging } else { "" })
            .with_bytes(4, target)
            .with_message(5, &volume_capability(&spec, &capabilities))
            .with_number(6, volume.read_only.into())
            .with_map(7, &self.secrets(&spec["csi"]["nodePublishSecretRef"])?)
            .with_map(8, &self.volume_context(&publish)?);

        self.plugins.prepare_target(target, volume).await?;
        self.plugins.published.borrow_mut().insert(target.clone(), volume.handle.clone());
        self.call_to_mount("NodePublishVolume", request).await
    }

    async fn unpublish_volume(&self, Unpublish { target }: Unpublish) -> Result<(), CsiError> {
        let Some(handle) = self.plugins.published.borrow().get(&target).cloned() else { return Ok(()) };
        self.call_to_unmount("NodeUnpublishVolume", Message::default().with_bytes(1, handle).with_bytes(2, &target))
            .await?;

        self.plugins.remove_mount_point(&target).await?;
        self.plugins.published.borrow_mut().remove(&target);
        Ok(())
    }

    async fn unstage_volume(&self, Unstage { handle, staging }: Unstage) -> Result<(), CsiError> {
        if self.capabilities().await?.contains(&STAGE_UNSTAGE_VOLUME) {
            let request = Message::default().with_bytes(1, handle).with_bytes(2, &staging);
            self.call_to_unmount("NodeUnstageVolume", request).await?;
        }

        self.plugins.remove_mount_point(&staging).await
    }
}

impl CsiDriver for Driver {
    fn name(&self) -> &str {
        &self.name
    }

    fn attach_required(&self) -> bool {
        self.settings()["attachRequired"] != false
    }

    fn staging_directory(&self, handle: &str) -> String {
        mount_points::sha256(handle)
    }

    fn requires_republish(&self) -> bool {
        self.settings()["requiresRepublish"] == true
    }

    fn stage(&self, request: Stage) -> Done<'_> {
        Box::pin(SendWrapper::new(self.stage_volume(request)))
    }

    fn publish(&self, request: Publish) -> Done<'_> {
        Box::pin(SendWrapper::new(self.publish_volume(request)))
    }

    fn unpublish(&self, request: Unpublish) -> Done<'_> {
        Box::pin(SendWrapper::new(self.unpublish_volume(request)))
    }

    fn unstage(&self, request: Unstage) -> Done<'_> {
        Box::pin(SendWrapper::new(self.unstage_volume(request)))
    }
}
