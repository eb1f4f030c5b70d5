//! The writes and the looks of a scenario's `changes` that need no kubectl. They are those of Chainsaw and kuttl.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stormglass_lab::base::lock;

use super::api::{Api, JSON, Refusal};
use super::apply::{is_type_of, may_pass};
use super::discovery::{self, Discovered};
use super::watches::items_of;
use super::{Shared, writes};
use crate::conditions::Condition;
use crate::expected::{Strictness, mismatch};
use crate::plane::text;

/// The built-in resources whose versions an operator is likely to copy.
const STAMPED: [&str; 6] = ["configmaps", "daemonsets", "deployments", "secrets", "services", "statefulsets"];
/// So many writes to an idle object move the later revisions beyond what timing alone could move them.
const IDLE_WRITES: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Write {
    /// Creates the object, or else merges it into the existing one.
    Apply,
    /// Merges it into the existing object.
    Patch,
    /// The same for the object's subresource `status`.
    PatchStatus,
    /// Replaces the existing object.
    Update,
}

/// Why a request has not succeeded.
pub struct Setback {
    pub why: String,
    /// Whether no later attempt can succeed.
    pub is_final: bool,
}

impl From<Refusal> for Setback {
    fn from(refusal: Refusal) -> Self {
        Self { is_final: !may_pass(&refusal) && refusal.code != Some(409), why: refusal.message }
    }
}

/// Its calls must run on a host of the simulation.
pub struct User {
    api: Api,
    shared: Arc<Shared>,
    types: RefCell<Vec<Discovered>>,
    /// The paths of the objects that it has created.
    created: RefCell<BTreeSet<String>>,
    /// The UIDs of the objects that the present deletion is about, once it has read them.
    doomed: RefCell<Option<BTreeSet<String>>>,
}

/// Where the objects of a type are.
struct Collection {
    known: Discovered,
    path: String,
}

impl User {
    pub(super) const fn new(api: Api, shared: Arc<Shared>) -> Self {
        Self {
            api,
            shared,
            types: RefCell::new(Vec::new()),
            created: RefCell::new(BTreeSet::new()),
            doomed: RefCell::new(None),
        }
    }

    /// None if the API server has no such type. An earlier change may have added its CRD.
    async fn collection(
        &self,
        namespace: &str,
        fits: impl Fn(&Discovered) -> bool,
    ) -> Result<Option<Collection>, Refusal> {
        let find = || self.types.borrow().iter().find(|known| fits(known)).cloned();
        if find().is_none() {
            let types = discovery::all(&self.api).await?;
            self.types.replace(types);
        }

        let Some(known) = find() else { return Ok(None) };
        let path = known.resource.collection(if known.has_namespaces { namespace } else { "" });
        Ok(Some(Collection { known, path }))
    }

    async fn collection_of(&self, object: &Value, namespace: &str) -> Result<Option<Collection>, Refusal> {
        let written = object["metadata"]["namespace"].as_str().filter(|own| !own.is_empty());
        self.collection(written.unwrap_or(namespace), |known| is_type_of(known, object)).await
    }

    /// The object with this name; all objects if the name is empty.
    async fn read(&self, collection: &Collection, name: &str) -> Result<Vec<Value>, Refusal> {
        if name.is_empty() {
            return self.api.get(&collection.path).await.map(items_of);
        }

        match self.api.get(&format!("{}/{name}", collection.path)).await {
            Err(Refusal { code: Some(404), .. }) => Ok(Vec::new()),
            found => Ok(vec![found?]),
        }
    }

    /// `namespace` is for an object that names none. A second call after a lost answer does no harm.
    pub async fn write(&self, how: Write, object: &Value, namespace: &str) -> Result<(), Setback> {
        let Some(collection) = self.collection_of(object, namespace).await? else {
            return Err(Setback { why: unknown_type(object), is_final: false });
        };
        lock(&self.shared.observed).follow(collection.known.resource.clone());

        let name = text(&object["metadata"]["name"]);
        let existing = if name.is_empty() { None } else { self.read(&collection, name).await?.pop() };

        let sent = match (how, existing) {
            (Write::Apply, None) => {
                self.created.borrow_mut().insert(format!("{}/{name}", collection.path));
                self.send(&collection, Method::POST, name, object).await
            }
            (_, None) => return Err(Setback { why: "the object does not exist".into(), is_final: false }),
            (Write::Apply | Write::Patch, _) => self.send(&collection, Method::PATCH, name, object).await,
            (Write::PatchStatus, _) => self.send(&collection, Method::PATCH, &format!("{name}/status"), object).await,
            (Write::Update, Some(old)) => {
                let mut new = object.clone();
                new["metadata"]["resourceVersion"] = old["metadata"]["resourceVersion"].clone();
                self.send(&collection, Method::PUT, name, &new).await
            }
        };
        Ok(sent?)
    }

    /// `target` is the name of the object, which a subresource may follow.
    async fn send(&self, collection: &Collection, method: Method, target: &str, body: &Value) -> Result<(), Refusal> {
        let name = target.split('/').next().unwrap_or_default();
        writes::announce_change(&method, &collection.known.resource.plural, if name.is_empty() { "-" } else { name });

        let end = if method == Method::POST { String::new() } else { format!("/{target}") };
        let media_type = if method == Method::PATCH { "application/merge-patch+json" } else { JSON };
        self.api.write(method, &format!("{}{end}", collection.path), media_type, body).await.map(drop)
    }

    /// Deletes the object of that name, or else the objects with those labels. Call it again until it returns true: those
    /// objects are then gone. A replacement of one of them stays.
    pub async fn delete(&self, object: &Value, namespace: &str) -> Result<bool, Setback> {
        let Some(collection) = self.collection_of(object, namespace).await? else { return Ok(true) };
        let name = text(&object["metadata"]["name"]);
        let uid_of = |own: &Value| text(&own["metadata"]["uid"]).to_owned();

        let mut left = self.read(&collection, name).await?;
        if let Some(labels) = object["metadata"].get("labels").filter(|_| name.is_empty()) {
            left.retain(|own| mismatch(labels, &own["metadata"]["labels"], Strictness::Exact).is_none());
        }
        let doomed = self.doomed.borrow_mut().get_or_insert_with(|| left.iter().map(uid_of).collect()).clone();
        left.retain(|own| doomed.contains(&uid_of(own)));

        for own in left.iter().filter(|own| own["metadata"]["deletionTimestamp"].is_null()) {
            let options = json!({"propagationPolicy": "Background", "preconditions": {"uid": uid_of(own)}});
            self.send(&collection, Method::DELETE, text(&own["metadata"]["name"]), &options).await?;
        }
        if left.is_empty() {
            self.doomed.take();
        }
        Ok(left.is_empty())
    }

    /// As [`Self::delete`], but it leaves an object that this user has not created.
    pub async fn clean_up(&self, object: &Value, namespace: &str) -> Result<bool, Setback> {
        let Some(collection) = self.collection_of(object, namespace).await? else { return Ok(true) };
        let path = format!("{}/{}", collection.path, text(&object["metadata"]["name"]));

        let is_own = self.created.borrow().contains(&path);
        if is_own { self.delete(object, namespace).await } else { Ok(true) }
    }

    /// Why no object has the fields of `expected`; none if an object has them.
    pub async fn why_missing(
        &self,
        expected: &Value,
        namespace: &str,
        strictness: Strictness,
    ) -> Result<Option<String>, Setback> {
        let Some(collection) = self.collection_of(expected, namespace).await? else {
            return Ok(Some(unknown_type(expected)));
        };

        let mut why = "it does not exist".to_owned();
        for object in self.read(&collection, text(&expected["metadata"]["name"])).await? {
            let Some(difference) = mismatch(expected, &object, strictness) else { return Ok(None) };
            why = difference;
        }
        Ok(Some(why))
    }

    /// None if the condition holds.
    pub async fn why_unmet(&self, condition: &Condition) -> Result<Option<String>, Setback> {
        let Some(collection) = self.collection(&condition.namespace, |known| known.is_called(&condition.kind)).await?
        else {
            return Ok(Some(format!("the API server has no resource type `{}`", condition.kind)));
        };

        let objects = self.read(&collection, &condition.name).await?;
        Ok(condition.why_unmet(objects.first()))
    }

    /// Gives the objects new versions, and moves all later revisions. A value that an operator derives from a version then
    /// differs from that in another run.
    pub async fn shift_revisions(&self) {
        let mut paths = vec!["/api/v1/namespaces/kube-public".to_owned(); IDLE_WRITES];

        for (resource, object) in lock(&self.shared.observed).objects_under_test() {
            if !resource.is_built_in() || STAMPED.contains(&resource.plural.as_str()) {
                paths.push(format!("{}/{}", resource.collection(&object.namespace), object.name));
            }
        }
        for path in paths {
            writes::touch(&self.api, &path).await;
        }
    }
}

fn unknown_type(object: &Value) -> String {
    format!("the API server has no kind `{}` in `{}`", text(&object["kind"]), text(&object["apiVersion"]))
}
