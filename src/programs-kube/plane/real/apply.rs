//! Creates the objects of the manifests. An object may have to wait for its CRD, its namespace or a webhook.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use stormglass_lab::base::lock;
use stormglass_lab::rt::time::{Instant, sleep, sleep_until};

use super::Shared;
use super::api::{Api, Refusal};
use super::discovery::{self, Discovered};
use crate::plane::text;

const RETRY: Duration = Duration::from_secs(1);
/// The garbage collector looks for new types of object at this interval. Until then, it deletes nothing that they own.
const COLLECTOR_SYNC: Duration = Duration::from_secs(31);
/// A CRD is served within this time of its creation.
const DEFINED_WITHIN: Duration = Duration::from_secs(10);

/// Each object comes after its place in a file.
pub async fn all(
    api: Api,
    shared: Arc<Shared>,
    mut left: Vec<(String, Value)>,
    within: Duration,
) -> Result<(), String> {
    let began = Instant::now();
    let has_definitions = left.iter().any(|(_, object)| object["kind"] == "CustomResourceDefinition");
    let mut last_definition = began;

    while !left.is_empty() {
        let known = discovery::all(&api).await.map_err(|why| format!("cannot apply the manifests: {why}"))?;

        for (place, object) in std::mem::take(&mut left) {
            let Some(own) = known.iter().find(|own| is_type_of(own, &object)) else {
                if last_definition.elapsed() > DEFINED_WITHIN {
                    let [kind, version] = ["kind", "apiVersion"].map(|key| text(&object[key]));
                    return Err(format!(
                        "{place}: no matches for kind \"{kind}\" in version \"{version}\"; add its CRD"
                    ));
                }
                left.push((place, object));
                continue;
            };

            match create(&api, own, &object).await {
                Ok(()) => lock(&shared.observed).follow(own.resource.clone()),
                Err(refusal) if may_pass(&refusal) && began.elapsed() < within => left.push((place, object)),
                Err(refusal) => return Err(format!("{place}: cannot apply the manifest: {refusal}")),
            }
            if own.kind == "CustomResourceDefinition" {
                last_definition = Instant::now();
            }
        }

        if !left.is_empty() {
            sleep(RETRY).await;
        }
    }

    if has_definitions {
        sleep_until(last_definition + COLLECTOR_SYNC).await;
    }
    Ok(())
}

pub fn is_type_of(known: &Discovered, object: &Value) -> bool {
    object["kind"] == *known.kind && object["apiVersion"] == *known.resource.api_version()
}

/// Whether a later attempt may succeed: once a namespace or a service account exists, or a webhook answers.
pub fn may_pass(refusal: &Refusal) -> bool {
    refusal.code.is_none_or(|code| code >= 500 || [404, 429].contains(&code)) || refusal.message.ends_with("not found")
}

async fn create(api: &Api, known: &Discovered, object: &Value) -> Result<(), Refusal> {
    let written = object["metadata"]["namespace"].as_str().filter(|namespace| !namespace.is_empty());
    let collection = known.resource.collection(if known.has_namespaces { written.unwrap_or("default") } else { "" });

    match api.post(&format!("{collection}?fieldValidation=Strict"), object).await {
        Err(Refusal { code: Some(409), .. }) => {
            api.patch(&format!("{collection}/{}", text(&object["metadata"]["name"])), object).await.map(drop)
        }
        created => created.map(drop),
    }
}
