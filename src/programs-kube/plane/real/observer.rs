//! The objects of the real API server, as the nodes, the network and the checks see them.
//!
//! The observer runs on the host of the API server, so no fault of a link delays it.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use stormglass_lab::base::{SimTime, lock};
use stormglass_lab::rt::backend::world_now;
use stormglass_lab::rt::task::Scope;
use stormglass_lab::rt::time::sleep;

use super::Shared;
use super::api::{self, Api, Refusal};
use super::deletions::Deletions;
use super::discovery::Resource;
use super::watches::items_of;
use crate::machines::host_of;
use crate::plane::{Watched, list, text};

/// The groups and the resources that it always follows.
const ALWAYS: [(&str, &str); 6] = [
    ("", "configmaps namespaces nodes persistentvolumeclaims persistentvolumes pods secrets serviceaccounts services"),
    ("apps", "daemonsets deployments statefulsets"),
    ("batch", "jobs"),
    ("discovery.k8s.io", "endpointslices"),
    ("networking.k8s.io", "networkpolicies"),
    ("storage.k8s.io", "csidrivers volumeattachments"),
];

/// Between two looks for more resources to follow, and between two attempts to list one.
const POLL: Duration = Duration::from_millis(250);
/// Between two attempts to list a resource whose CRD is gone.
const POLL_MISSING: Duration = Duration::from_secs(5);
/// No run is longer, so no token needs a renewal.
const TOKEN_SECONDS: u64 = 7 * 24 * 3600;

struct Followed {
    resource: Resource,
    /// By namespace and name.
    objects: BTreeMap<(String, String), Arc<Watched>>,
    /// Whether it was listed since the API server's last start.
    is_current: bool,
}

pub struct Observed {
    followed: Vec<Followed>,
    /// By the UID of a pod, and an audience.
    tokens: BTreeMap<(String, String), String>,
    /// When each newer revision of etcd was first seen.
    revisions: Vec<(SimTime, u64)>,
    /// When each write of a pod was under way.
    pub(super) writes: Vec<RangeInclusive<SimTime>>,
    /// The UIDs of the objects that the control plane has made for itself.
    own_objects: BTreeSet<String>,
    pub deletions: Deletions,
    /// By revision: the object that has got it as its version, as `TYPE/NAME`.
    pub versions: BTreeMap<u64, String>,
    /// Each random name that an object has had, with the pattern that stands for it.
    pub random_names: BTreeMap<String, String>,
    /// The writes of the scenario's own programs, without repetitions.
    pub writes_of_clients: BTreeSet<String>,
}

impl Observed {
    pub(super) fn new() -> Self {
        let mut observed = Self {
            followed: Vec::new(),
            tokens: BTreeMap::new(),
            revisions: Vec::new(),
            writes: Vec::new(),
            own_objects: BTreeSet::new(),
            deletions: Deletions::default(),
            versions: BTreeMap::new(),
            random_names: BTreeMap::new(),
            writes_of_clients: BTreeSet::new(),
        };

        for (group, plurals) in ALWAYS {
            for plural in plurals.split(' ') {
                observed.follow(Resource::new(group, "v1", plural));
            }
        }
        observed
    }

    pub(super) fn follow(&mut self, resource: Resource) {
        let is_same =
            |own: &Followed| (&own.resource.group, &own.resource.plural) == (&resource.group, &resource.plural);

        if !self.followed.iter().any(is_same) {
            self.followed.push(Followed { resource, objects: BTreeMap::new(), is_current: false });
        }
    }

    /// By the name of their resource. That of a built-in resource may lack its group, and its last `s`.
    pub(super) fn objects(&self, word: &str) -> Vec<Arc<Watched>> {
        let is_called = |own: &&Followed| {
            let Resource { plural, group, .. } = &own.resource;
            let names_plural = plural == word || plural.strip_suffix('s') == Some(word);

            names_plural && own.resource.is_built_in() || word.split_once('.') == Some((plural, group))
        };
        self.followed.iter().find(is_called).map(|own| own.objects.values().cloned().collect()).unwrap_or_default()
    }

    pub(super) fn end_of_boot(&mut self) {
        let all = self.followed.iter().flat_map(|own| own.objects.values());
        self.own_objects = all.map(|object| object.uid().to_owned()).collect();
    }

    /// Each followed object that the control plane has not made for itself.
    pub fn objects_under_test(&self) -> impl Iterator<Item = (&Resource, &Watched)> {
        let all = self.followed.iter().flat_map(|own| own.objects.values().map(|object| (&own.resource, &**object)));

        all.filter(|(_, object)| {
            let is_default = object.value["metadata"]["labels"]["kubernetes.io/bootstrapping"].is_string();
            !is_default && !self.own_objects.contains(object.uid())
        })
    }

    pub(super) fn is_current(&self) -> bool {
        self.followed.iter().all(|own| own.is_current)
    }

    pub(super) fn token(&self, pod: &Value, source: &Value) -> Option<String> {
        self.tokens.get(&token_key(pod, source)).cloned()
    }

    /// The UID of the pod that has this token.
    pub(super) fn owner_of(&self, token: &str) -> Option<String> {
        self.tokens.iter().find(|(_, own)| *own == token).map(|((uid, _), _)| uid.clone())
    }

    pub(super) fn newest_revision(&self) -> u64 {
        self.revisions.last().map_or(0, |(_, revision)| *revision)
    }

    pub(super) fn note_revision(&mut self, version: &str) {
        let newest = self.newest_revision();
        self.revisions.extend(version.parse().ok().filter(|own| *own > newest).map(|own| (world_now(), own)));
    }

    /// The newest revision that was seen so long ago, or else the first one. A write that was under way then has not
    /// begun in it.
    pub fn revision_before(&self, now: SimTime, age: Duration) -> u64 {
        let then = SimTime::ZERO + now.elapsed().saturating_sub(age);
        let then = self.writes.iter().find(|write| write.contains(&then)).map_or(then, |write| *write.start());

        let earlier = self.revisions.iter().rfind(|(at, _)| *at <= then);
        earlier.or(self.revisions.first()).map_or(1, |(_, revision)| *revision)
    }

    fn note_deletion(&mut self, place: usize, object: &Watched) {
        self.deletions.note(&self.followed[place].resource, object, &self.random_names, world_now());
    }

    /// The name of a pod's host, with `*` for its random part.
    pub(super) fn lasting_host(&self, host: &str) -> String {
        let (name, namespace) = host.split_at(host.find('.').unwrap_or(host.len()));
        format!("{}{namespace}", self.random_names.get(name).map_or(name, String::as_str))
    }

    fn put(&mut self, place: usize, object: Arc<Watched>) {
        self.random_names.extend(object.lasting_prefix().map(|prefix| (object.name.clone(), format!("{prefix}*"))));

        let resource = &self.followed[place].resource;
        if resource.to_string() == "secrets" {
            self.deletions.note_secret(&object);
        }
        if let Ok(version) = text(&object.value["metadata"]["resourceVersion"]).parse() {
            let name = self.lasting_host(&host_of(&object.namespace, &object.name));
            self.versions.insert(version, format!("{resource}/{name}"));
        }

        if object.is_terminating() {
            self.note_deletion(place, &object);
        }

        let uid = object.uid().to_owned();
        let before = self.followed[place].objects.insert((object.namespace.clone(), object.name.clone()), object);
        if let Some(before) = before.filter(|before| before.uid() != uid) {
            self.note_deletion(place, &before);
        }
    }

    fn remove(&mut self, place: usize, key: &(String, String)) {
        if let Some(object) = self.followed[place].objects.remove(key) {
            self.note_deletion(place, &object);
        }
    }

    fn replace_all(&mut self, place: usize, objects: Vec<Arc<Watched>>) {
        let mut gone = BTreeSet::from_iter(self.followed[place].objects.keys().cloned());
        for object in objects {
            gone.remove(&(object.namespace.clone(), object.name.clone()));
            self.put(place, object);
        }

        for key in gone {
            self.remove(place, &key);
        }
        self.followed[place].is_current = true;
    }
}

fn token_key(pod: &Value, source: &Value) -> (String, String) {
    (text(&pod["metadata"]["uid"]).into(), text(&source["audience"]).into())
}

/// Follows each resource that is asked for, until it is dropped.
pub(super) async fn observe(api: Api, shared: Arc<Shared>) -> Infallible {
    let tasks = Scope::new();
    let mut started = 0;

    loop {
        let resources =
            Vec::from_iter(lock(&shared.observed).followed[started..].iter().map(|own| own.resource.clone()));
        for resource in resources {
            let follower = Follower { api: api.clone(), shared: shared.clone(), resource, place: started };
            tasks.spawn("observer", follower.run());
            started += 1;
        }
        sleep(POLL).await;
    }
}

/// Call it when the API server has started.
pub(super) fn doubt(shared: &Shared) {
    for followed in &mut lock(&shared.observed).followed {
        followed.is_current = false;
    }
}

struct Follower {
    api: Api,
    shared: Arc<Shared>,
    resource: Resource,
    /// Its place among the followed resources.
    place: usize,
}

impl Follower {
    async fn run(self) {
        loop {
            if let Err(Refusal { code: Some(403..=405), .. }) = self.list_and_watch().await {
                lock(&self.shared.observed).replace_all(self.place, Vec::new());
                sleep(POLL_MISSING).await;
            }
            sleep(POLL).await;
        }
    }

    /// Returns when the watch has ended.
    async fn list_and_watch(&self) -> Result<(), Refusal> {
        let collection = self.resource.collection("");
        let listed = self.api.get(&collection).await?;
        let version = text(&listed["metadata"]["resourceVersion"]).to_owned();

        let mut objects = Vec::new();
        for item in items_of(listed) {
            objects.push(self.prepare(item).await?);
        }
        lock(&self.shared.observed).replace_all(self.place, objects);
        lock(&self.shared.observed).note_revision(&version);

        let target = format!("{collection}?watch=true&resourceVersion={version}");
        let request =
            api::request(Method::GET, &target, api::as_admin(), Bytes::new()).map_err(Refusal::without_answer)?;
        let mut body = self.api.send(request).await.map_err(Refusal::without_answer)?.into_body();

        let mut received = Vec::new();
        while let Some(Ok(frame)) = body.frame().await {
            received.extend_from_slice(&frame.into_data().unwrap_or_default());

            while let Some(end) = received.iter().position(|byte| *byte == b'\n') {
                let event = serde_json::from_slice(&received[..end]).map_err(Refusal::without_answer)?;
                received.drain(..=end);
                self.take(event).await?;
            }
        }
        Ok(())
    }

    async fn take(&self, mut event: Value) -> Result<(), Refusal> {
        let is_deleted = match text(&event["type"]) {
            "ADDED" | "MODIFIED" => false,
            "DELETED" => true,
            _ => return Err(Refusal::without_answer("the watch has failed")),
        };
        let object = self.prepare(event["object"].take()).await?;

        let mut observed = lock(&self.shared.observed);
        observed.note_revision(text(&object.value["metadata"]["resourceVersion"]));
        if is_deleted {
            observed.remove(self.place, &(object.namespace.clone(), object.name.clone()));
        } else {
            observed.put(self.place, object);
        }
        Ok(())
    }

    /// A node sees a pod only once that pod has its tokens.
    async fn prepare(&self, mut value: Value) -> Result<Arc<Watched>, Refusal> {
        if let Some(metadata) = value["metadata"].as_object_mut() {
            metadata.remove("managedFields");
        }
        if value["kind"] == "Pod" && value["spec"]["nodeName"].is_string() {
            self.request_tokens(&value).await?;
        }

        let [namespace, name] = ["namespace", "name"].map(|key| text(&value["metadata"][key]).to_owned());
        Ok(Arc::new(Watched { namespace, name, value }))
    }

    /// As a kubelet does for each projected token.
    async fn request_tokens(&self, pod: &Value) -> Result<(), Refusal> {
        let metadata = &pod["metadata"];
        let account = text(&pod["spec"]["serviceAccountName"]);
        let target = format!("/api/v1/namespaces/{}/serviceaccounts/{account}/token", text(&metadata["namespace"]));

        let mut sources = Vec::new();
        for volume in list(&pod["spec"]["volumes"]) {
            sources
                .extend(list(&volume["projected"]["sources"]).iter().filter_map(|own| own.get("serviceAccountToken")));
        }

        for source in sources {
            if lock(&self.shared.observed).token(pod, source).is_some() {
                continue;
            }

            let spec = json!({
                "audiences": Vec::from_iter(source["audience"].as_str()),
                "expirationSeconds": TOKEN_SECONDS,
                "boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": metadata["name"], "uid": metadata["uid"]},
            });
            match self.api.post(&target, &json!({"spec": spec})).await {
                Ok(answer) => {
                    let token = text(&answer["status"]["token"]).into();
                    lock(&self.shared.observed).tokens.insert(token_key(pod, source), token);
                }
                // The pod or its account is gone.
                Err(Refusal { code: Some(400..500), .. }) => {}
                Err(refusal) => return Err(refusal),
            }
        }
        Ok(())
    }
}
