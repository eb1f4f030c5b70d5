//! The files of the volumes that the kubelet writes: `configMap`, `secret`, `downwardAPI` and `projected`.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use stormglass_kernel::settings::absolute;
use stormglass_kernel::{Image, runtime};
use stormglass_kube::kubelet::downward;

use crate::context::volume_group;
use crate::plane::{Plane, list, text};

const KINDS: [&str; 4] = ["configMap", "secret", "downwardAPI", "projected"];
/// On the model, every pod has this token. It opens nothing.
pub const TOKEN: &str = "simulated";

/// The path, the content and the mode of a file.
type File = (String, Vec<u8>, u32);

/// One volume, as the kubelet has last written it.
#[derive(Default)]
pub struct Projection {
    files: Vec<File>,
    /// How often it was written.
    version: u64,
    pub image: Image,
}

impl Projection {
    /// Writes the volume again if its content has changed. `now` is the time of the new files, in seconds.
    pub fn refresh(&mut self, plane: &Plane, pod: &Value, volume: &Value, now: u64) {
        let Some(files) = files_of(plane, pod, volume).filter(|files| self.version == 0 || *files != self.files) else {
            return;
        };

        self.version += 1;
        self.image = runtime::projected(&files, self.version, now, volume_group(pod));
        self.files = files;
    }
}

/// The keys of a ConfigMap or a Secret, each with its content. None if the object is missing, and not optional.
fn data_of(plane: &Plane, namespace: &str, kind: &str, source: &Value) -> Option<Vec<(String, Vec<u8>)>> {
    let object = plane.find(kind, namespace, source["name"].as_str().or(source["secretName"].as_str())?);
    if object.is_null() && source["optional"] != true {
        return None;
    }

    let mut data = Vec::new();
    for field in ["data", "binaryData"] {
        for (key, value) in object[field].as_object().into_iter().flatten() {
            let is_text = (kind, field) == ("configmaps", "data");
            let content = if is_text { text(value).into() } else { BASE64_STANDARD.decode(text(value)).ok()? };
            data.push((key.clone(), content));
        }
    }
    Some(data)
}

/// As the API server has their objects now. None for another kind of volume, or if one of its objects is missing.
fn files_of(plane: &Plane, pod: &Value, volume: &Value) -> Option<Vec<File>> {
    let own = KINDS.iter().map(|kind| &volume[kind]).find(|own| !own.is_null())?;
    let usual_mode = own["defaultMode"].as_u64().unwrap_or(0o644);

    let mut files = Vec::new();
    let mut add = |path: &str, item: &Value, content: &[u8]| {
        let mode = item["mode"].as_u64().unwrap_or(usual_mode) as u32;
        files.extend(absolute(&format!("/{path}")).map(|path| (path, content.to_vec(), mode)));
    };

    for source in list(&volume["projected"]["sources"]).iter().chain([volume]) {
        for (kind, key) in [("configmaps", "configMap"), ("secrets", "secret")] {
            if source[key].is_null() {
                continue;
            }

            let items = list(&source[key]["items"]);
            for (name, content) in data_of(plane, text(&pod["metadata"]["namespace"]), kind, &source[key])? {
                if items.is_empty() {
                    add(&name, &Value::Null, &content);
                }
                for item in items.iter().filter(|item| item["key"] == name) {
                    add(text(&item["path"]), item, &content);
                }
            }
        }

        for item in list(&source["downwardAPI"]["items"]) {
            // Labels and annotations change while the pod runs.
            let current = plane.find("pods", text(&pod["metadata"]["namespace"]), text(&pod["metadata"]["name"]));
            add(text(&item["path"]), item, downward::file(item, &current)?.as_bytes());
        }
        if let Some(path) = source["serviceAccountToken"]["path"].as_str() {
            add(path, &Value::Null, plane.token(pod, &source["serviceAccountToken"])?.as_bytes());
        }
    }
    Some(files)
}
