//! What the path and the query of a request to the API name.

use http::{Method, Uri};
use stormglass_kube::query;

use super::discovery::Resource;

/// Their creation changes nothing that anybody acts on.
const WITHOUT_EFFECT: [&str; 4] = ["events", "selfsubjectreviews", "subjectaccessreviews", "tokenreviews"];
/// These open a stream to a container.
const STREAMS: [&str; 4] = ["attach", "exec", "portforward", "proxy"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    pub resource: Resource,
    /// Empty for all namespaces, and for a resource without namespaces.
    pub namespace: String,
    /// Empty for a collection.
    pub name: String,
    pub subresource: String,
    query: Vec<(String, String)>,
}

impl Route {
    /// None for a path that names no resource, such as one of discovery.
    pub fn of(uri: &Uri) -> Option<Self> {
        let steps = Vec::from_iter(uri.path().split('/').filter(|step| !step.is_empty()));
        let (group, version, rest) = match &steps[..] {
            ["api", version, rest @ ..] => (&"", version, rest),
            ["apis", group, version, rest @ ..] => (group, version, rest),
            _ => return None,
        };

        let (namespace, rest) = match rest {
            ["namespaces", _, "status" | "finalize"] => ("", rest),
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
            _ => ("", rest),
        };
        let step = |place: usize| rest.get(place).copied().unwrap_or_default().to_owned();

        Some(Self {
            resource: Resource::new(group, version, rest.first()?),
            namespace: namespace.into(),
            name: step(1),
            subresource: step(2),
            query: query::pairs(uri.query().unwrap_or_default()),
        })
    }

    /// Empty if the query lacks it.
    pub fn parameter(&self, name: &str) -> &str {
        self.query.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value)
    }

    /// Whether a parameter is set, as the API server reads a boolean.
    pub fn has_flag(&self, name: &str) -> bool {
        !["", "0", "false"].contains(&self.parameter(name).to_lowercase().as_str())
    }

    /// Whether the client takes any version, which an API server then answers from its cache.
    pub fn takes_any_version(&self) -> bool {
        self.parameter("resourceVersion") == "0" && self.subresource.is_empty()
    }

    /// Whether the request changes an object that somebody may act on.
    pub fn is_write(&self, method: &Method) -> bool {
        let plural = self.resource.plural.as_str();
        let is_idle = WITHOUT_EFFECT.iter().any(|end| plural.ends_with(end)) && self.resource.is_built_in();

        !method.is_safe()
            && !is_idle
            && !STREAMS.contains(&self.subresource.as_str())
            && self.parameter("dryRun").is_empty()
    }

    /// Whether it reads the newest state once, as a program does before it decides something.
    pub fn is_direct_read(&self, method: &Method) -> bool {
        method == Method::GET && !self.has_flag("watch") && !self.takes_any_version()
    }

    pub fn is_lease(&self) -> bool {
        self.resource.to_string() == "leases.coordination.k8s.io"
    }

    /// Such as `statefulsets/status`.
    pub fn subject(&self) -> String {
        format!("{}/{}", self.resource.plural, self.subresource).trim_end_matches('/').into()
    }

    /// For a line of the trace.
    pub fn shown_name(&self) -> &str {
        if self.name.is_empty() { "-" } else { &self.name }
    }

    /// The path of its object, without the subresource.
    pub fn object_path(&self) -> String {
        format!("{}/{}", self.resource.collection(&self.namespace), self.name)
    }

    /// A request for the objects that it selects, with these parameters in place of those about versions and pages.
    pub fn collection_with(&self, parameters: &[(&str, &str)]) -> String {
        let mut text = String::new();
        for name in ["labelSelector", "fieldSelector", "timeoutSeconds", "allowWatchBookmarks"] {
            let is_replaced = name == "fieldSelector" && !self.name.is_empty();
            if !self.parameter(name).is_empty() && !is_replaced {
                query::push(&mut text, name, self.parameter(name));
            }
        }

        if !self.name.is_empty() {
            query::push(&mut text, "fieldSelector", &format!("metadata.name={}", query::unescape(&self.name)));
        }
        for (name, value) in parameters {
            query::push(&mut text, name, value);
        }
        format!("{}?{text}", self.resource.collection(&self.namespace))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(target: &str) -> Option<Route> {
        Route::of(&target.parse().unwrap())
    }

    #[test]
    fn a_path_names_its_resource_and_its_object() {
        for (target, resource, namespace, name, subresource) in [
            ("/api/v1/pods", "pods", "", "", ""),
            ("/api/v1/namespaces/a", "namespaces", "", "a", ""),
            ("/api/v1/namespaces/a/finalize", "namespaces", "", "a", "finalize"),
            ("/api/v1/namespaces/a/pods/b/exec?command=ls", "pods", "a", "b", "exec"),
            ("/apis/example.org/v1/namespaces/a/stores/b/status", "stores.example.org", "a", "b", "status"),
        ] {
            let own = route(target).unwrap();
            assert_eq!(
                (&*own.resource.to_string(), &*own.namespace, &*own.name, &*own.subresource),
                (resource, namespace, name, subresource)
            );
        }
        assert_eq!(["/apis", "/apis/apps/v1", "/openapi/v3"].map(route), [None, None, None]);
    }

    #[test]
    fn only_a_change_that_somebody_may_act_on_is_a_write() {
        for (method, target, is_write) in [
            (Method::DELETE, "/api/v1/namespaces/a/pods/b", true),
            (Method::POST, "/apis/example.org/v1/namespaces/a/cloudevents", true),
            (Method::GET, "/api/v1/namespaces/a/pods/b", false),
            (Method::POST, "/api/v1/namespaces/a/events", false),
            (Method::POST, "/api/v1/namespaces/a/pods/b/exec", false),
            (Method::POST, "/api/v1/namespaces/a/pods?dryRun=All", false),
            (Method::POST, "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", false),
        ] {
            assert_eq!(route(target).unwrap().is_write(&method), is_write, "{target}");
        }
    }

    #[test]
    fn a_read_of_one_object_becomes_a_list_of_its_name() {
        let own = route("/api/v1/namespaces/a/pods/b?resourceVersion=0&limit=5").unwrap();

        assert!(own.takes_any_version());
        assert_eq!(
            own.collection_with(&[("resourceVersion", "7")]),
            "/api/v1/namespaces/a/pods?fieldSelector=metadata.name%3Db&resourceVersion=7"
        );
    }
}
