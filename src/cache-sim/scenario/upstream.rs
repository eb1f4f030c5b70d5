//! How a scenario is read for real Alluxio, which knows more properties than the model, and has defaults of its own.

use serde_json::Value;
use stormglass_kube::kind::fields::{self, Place};

use super::documents::objects_in;
use super::load::leaves;
use super::{ManifestSource, Scenario};

const KIND: &str = "AlluxioRuntime";
/// The sections of `parameters` that tune the cache. The others are those of the simulator.
const CACHE_SECTIONS: [&str; 4] = ["raft", "master", "worker", "client"];

/// Takes out of a runtime what only its JVMs read, so that the model neither refuses it nor calls it without effect.
pub(super) fn without_jvm_settings(object: &Value) -> Value {
    if object["kind"] != KIND {
        return object.clone();
    }

    let mut object = fields::with_jvm_properties(KIND, object).into_owned();
    let judged = fields::judge(KIND, &object);
    // The oracles must know the write type.
    let refused =
        judged.refused.into_iter().map(|field| field.place).filter(|place| !place.to_string().contains("writetype"));
    for place in judged.idle.into_iter().chain(refused).filter(|place| place.0.iter().any(|step| step == "properties"))
    {
        place.take_from(&mut object);
    }

    let lists =
        ["", "master.", "worker.", "fuse.", "jobMaster.", "jobWorker."].map(|part| format!("spec.{part}jvmOptions"));
    let others = ["spec.fuse.args", "spec.jobMaster.properties", "spec.jobWorker.properties"];
    for path in lists.iter().map(String::as_str).chain(others) {
        // Anything else is a mistake, and stays to be reported.
        if object
            .pointer(&format!("/{}", path.replace('.', "/")))
            .is_some_and(|value| value.is_array() || path.ends_with("properties"))
        {
            Place(path.split('.').map(String::from).collect()).take_from(&mut object);
        }
    }
    if let Some(spec) = object["spec"].as_object_mut() {
        spec.retain(|name, value| {
            !name.starts_with("job") || value.as_object().is_none_or(|fields| !fields.is_empty())
        });
    }
    object
}

impl Scenario {
    /// The text of a manifest as the simulated API server gets it.
    pub(crate) fn text_for_the_cluster(&self, source: &ManifestSource) -> String {
        let text = self.text_of(source);
        if self.upstream.is_none() {
            return text.into();
        }
        Vec::from_iter(objects_in(text).iter().map(|object| without_jvm_settings(object).to_string())).join("\n---\n")
    }

    /// The JSON pointers of the cache's parameters that the file sets.
    pub(crate) fn written_cache_parameters(&self) -> Vec<String> {
        let mut pointers = Vec::new();
        for section in CACHE_SECTIONS {
            if let Some(written) = self.written_parameters.get(section) {
                leaves(written, &format!("/{section}"), &mut pointers);
            }
        }
        pointers
    }

    /// A plan for real Alluxio has just those. A drawn or derived parameter would override the user's configuration.
    pub(super) fn keep_written_cache_parameters(&self, plan: &mut Value) {
        for section in CACHE_SECTIONS {
            if let Some(written) = self.written_parameters.get(section) {
                plan["parameters"][section] = written.clone();
            } else if let Some(Value::Object(parameters)) = plan.get_mut("parameters") {
                parameters.remove(section);
            }
        }
    }
}
