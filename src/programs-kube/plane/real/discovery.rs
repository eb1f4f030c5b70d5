//! The types of object that an API server has.

use std::fmt;

use bytes::Bytes;
use http::header::ACCEPT;
use http::{HeaderValue, Method};

use super::api::{Api, Refusal, as_admin};
use crate::plane::{list, text};

/// With it, one request gives all resources of all groups.
const AGGREGATED: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

/// A type of object, in one version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    /// Empty for the core group.
    pub group: String,
    pub version: String,
    pub plural: String,
}

/// As kubectl takes it, without the version.
impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{}.{}", self.plural, self.group).trim_end_matches('.'))
    }
}

impl Resource {
    pub fn new(group: &str, version: &str, plural: &str) -> Self {
        Self { group: group.into(), version: version.into(), plural: plural.into() }
    }

    pub fn api_version(&self) -> String {
        format!("{}/{}", self.group, self.version).trim_start_matches('/').into()
    }

    /// The group of a custom resource has a dot. It may end in `k8s.io` too, as that of the Gateway API does.
    pub fn is_built_in(&self) -> bool {
        const GROUPS: &str = "admissionregistration apiextensions apiregistration authentication authorization certificates \
            coordination discovery events flowcontrol.apiserver networking node rbac.authorization resource scheduling storage";

        let own = self.group.strip_suffix(".k8s.io");
        !self.group.contains('.') || GROUPS.split(' ').any(|group| Some(group) == own)
    }

    /// The path of its objects in a namespace, or in all namespaces if that is empty.
    pub fn collection(&self, namespace: &str) -> String {
        let root = if self.group.is_empty() { "api" } else { "apis" };
        let scope = if namespace.is_empty() { String::new() } else { format!("/namespaces/{namespace}") };

        format!("/{root}/{}{scope}/{}", self.api_version(), self.plural)
    }
}

#[derive(Clone)]
pub struct Discovered {
    pub resource: Resource,
    pub kind: String,
    pub has_namespaces: bool,
    /// Its plural, its singular and its short names.
    names: Vec<String>,
}

impl Discovered {
    /// Whether kubectl knows it by this word, which may end in its group.
    pub fn is_called(&self, word: &str) -> bool {
        let word = word.to_lowercase();
        let (name, group) = word.split_once('.').unwrap_or((&word, &self.resource.group));

        group == self.resource.group && self.names.iter().any(|own| own == name)
    }
}

/// The core group comes first, and so does the preferred version of each group.
pub async fn all(api: &Api) -> Result<Vec<Discovered>, Refusal> {
    let mut headers = as_admin();
    headers.insert(ACCEPT, HeaderValue::from_static(AGGREGATED));

    let mut found = Vec::new();
    for root in ["/api", "/apis"] {
        let groups = api.call(Method::GET, root, headers.clone(), Bytes::new()).await?;

        for group in list(&groups["items"]) {
            for version in list(&group["versions"]) {
                for own in list(&version["resources"]) {
                    let names =
                        [&own["resource"], &own["singularResource"]].into_iter().chain(list(&own["shortNames"]));

                    found.push(Discovered {
                        resource: Resource::new(
                            text(&group["metadata"]["name"]),
                            text(&version["version"]),
                            text(&own["resource"]),
                        ),
                        kind: text(&own["responseKind"]["kind"]).into(),
                        has_namespaces: own["scope"] == "Namespaced",
                        names: names.map(|name| text(name).into()).collect(),
                    });
                }
            }
        }
    }
    Ok(found)
}
