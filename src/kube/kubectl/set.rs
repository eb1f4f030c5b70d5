//! `kubectl set image`, after `pkg/cmd/set/set_image.go` of kubectl.

use ::http::Method;
use serde_json::{Value, json};

use super::change::usage;
use super::target::title;
use super::{Kubectl, KubectlError, Print};

impl Kubectl {
    /// `words` are `TYPE NAME` or `TYPE/NAME`, then `CONTAINER=IMAGE`, where `*` names every container.
    pub(super) async fn set_image(
        &self,
        words: &[String],
        namespace: &str,
        print: Print<'_>,
    ) -> Result<(), KubectlError> {
        let images: Vec<(&str, &str)> = words.iter().filter_map(|word| word.split_once('=')).collect();
        let objects: Vec<String> = words.iter().filter(|word| !word.contains('=')).cloned().collect();
        if images.is_empty() {
            return Err(usage("at least one image update is required"));
        }
        for target in self.targets(&objects)? {
            let entry = self.kinds.get(target.kind);
            if target.names.is_empty() {
                return Err(usage("one or more resources must be specified as <resource> <name> or <resource>/<name>"));
            }
            for name in &target.names {
                let path = self.path(target.kind, namespace, name);
                let spec = if entry.kind == "Pod" { "/spec" } else { "/spec/template/spec" };
                let changes = changes(&self.send(Method::GET, path.clone(), None).await?, spec, &images)?;
                if !changes.is_empty() {
                    self.patch(path, "application/json-patch+json", &changes.into()).await?;
                    print(&format!("{} image updated\n", title(entry, name)));
                }
            }
        }
        Ok(())
    }
}

/// The JSON patch for the pod spec at this pointer.
fn changes(object: &Value, spec: &str, images: &[(&str, &str)]) -> Result<Vec<Value>, KubectlError> {
    let of_list = |list: &'static str| {
        let containers = object.pointer(&format!("{spec}/{list}")).and_then(Value::as_array).into_iter().flatten();
        containers.enumerate().map(move |(at, container)| (format!("{spec}/{list}/{at}/image"), container))
    };
    let mut changes = Vec::new();
    for &(name, image) in images {
        let all = ["initContainers", "containers"].into_iter().flat_map(of_list);
        let named: Vec<_> = all.filter(|(_, container)| name == "*" || container["name"] == name).collect();
        if named.is_empty() {
            return Err(usage(format!("unable to find container named \"{name}\"")));
        }
        let others = named.into_iter().filter(|(_, container)| container["image"] != image);
        changes.extend(others.map(|(path, _)| json!({"op": "replace", "path": path, "value": image})));
    }
    Ok(changes)
}
