//! The objects of a scenario's manifests, with every field looked at before anything runs.
//!
//! Rule: a field is known and acts, or is taken without effect and noted, or is a mistake with its place. What else may be
//! wrong with an object that a step creates is for the API server to say, as upstream's does.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;
use stormglass_kube::compiled::Compiled;
use stormglass_kube::fluid::api::{
    API_VERSION, AlluxioRuntime, ApiVersion, Dataset, DatasetSpec, GooseFsRuntime, JindoRuntime, Manifest, ObjectMeta,
};
use stormglass_kube::kind::fields::{self, Judged};
use stormglass_kube::store;

use super::chaos::{self, Experiment};
use super::check::ADD_KUBERNETES;
use super::diagnostic::{Diagnostic, closest};
use super::load::{Found, LoadError, none};
use super::runtime::RuntimeManifest;
use super::yaml::Document;

/// The kinds of Fluid's other caches.
const OTHER_RUNTIMES: [&str; 6] =
    ["CacheRuntime", "CacheRuntimeClass", "EFCRuntime", "JuiceFSRuntime", "ThinRuntime", "VineyardRuntime"];

type FoundDataset = Found<Manifest<DatasetSpec>>;
type FoundRuntime = Found<RuntimeManifest>;

/// What the manifests of a scenario hold.
#[derive(Default)]
pub(crate) struct Objects {
    datasets: Vec<FoundDataset>,
    runtimes: Vec<FoundRuntime>,
    /// Whether a simulated Kubernetes takes them, which knows more kinds than the two.
    kubernetes: bool,
    /// Whether steps apply the manifests, which may then expect a refusal.
    pub(super) by_hand: bool,
    /// Whether real Alluxio reads the runtime's properties.
    pub(super) is_for_upstream: bool,
    /// Fields without effect, by kind.
    idle: BTreeMap<String, BTreeSet<String>>,
}

/// What tells one kind of object from another.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Head {
    api_version: String,
    kind: String,
}

impl Objects {
    /// None yet, for a scenario with or without Kubernetes.
    pub(crate) fn new(kubernetes: bool) -> Self {
        Self { kubernetes, ..Self::default() }
    }

    /// Takes a document of the scenario's manifests.
    pub(crate) fn add(&mut self, document: Document) -> Result<(), LoadError> {
        const KINDS: [&str; 4] = ["Dataset", "AlluxioRuntime", "GooseFSRuntime", "JindoRuntime"];
        let head: Head = document.parse_manifest()?;
        let at = |key: &str, message: String, help: String| {
            let (line, column) = document.locate(key);
            document.mistake(line, column, message, help)
        };
        if head.api_version != API_VERSION {
            if self.kubernetes {
                return self.other(&document);
            }
            if !KINDS.contains(&head.kind.as_str()) {
                return Err(at("kind", format!("a {} needs Kubernetes", head.kind), ADD_KUBERNETES.into()).into());
            }
            let message = format!("`{}` is not an API that is simulated", head.api_version);
            return Err(at("apiVersion", message, format!("write {API_VERSION}")).into());
        }
        if OTHER_RUNTIMES.contains(&head.kind.as_str()) && !self.by_hand {
            let help = if head.kind == "JuiceFSRuntime" {
                "test the real JuiceFS from its image instead: Stormglass's examples/juicefs has a leader crash, a taint and a restore"
            } else {
                "only AlluxioRuntime, GooseFSRuntime and JindoRuntime are; leave it out, with its Dataset"
            };
            return Err(at("kind", format!("Fluid's `{}` is not simulated", head.kind), help.into()).into());
        }
        let runtime = match head.kind.as_str() {
            "Dataset" => {
                let object = self.read(&head.kind, &document, |dataset: Dataset| dataset.spec)?;
                self.datasets.push(Found { document, object });
                return Ok(());
            }
            "GooseFSRuntime" => {
                RuntimeManifest::GooseFs(self.read(&head.kind, &document, |runtime: GooseFsRuntime| runtime.spec)?)
            }
            "AlluxioRuntime" => {
                RuntimeManifest::Alluxio(self.read(&head.kind, &document, |runtime: AlluxioRuntime| runtime.spec)?)
            }
            "JindoRuntime" if self.kubernetes => {
                RuntimeManifest::Jindo(self.read(&head.kind, &document, |runtime: JindoRuntime| runtime.spec)?)
            }
            _ if self.kubernetes => return self.other(&document),
            kind @ ("JindoRuntime" | "DataLoad" | "DataBackup") => {
                return Err(at("kind", format!("a {kind} needs Kubernetes"), ADD_KUBERNETES.into()).into());
            }
            other => {
                let help = match closest(other, KINDS) {
                    Some(kind) => format!("did you mean `{kind}`?"),
                    None => format!("write one of {}", KINDS.join(", ")),
                };
                return Err(at("kind", format!("`{other}` is not a kind that is simulated"), help).into());
            }
        };
        self.runtimes.push(Found { document, object: runtime });
        Ok(())
    }

    /// Takes a manifest of another kind, and refuses what the API server would.
    fn other(&mut self, document: &Document) -> Result<(), LoadError> {
        self.look(document)?;
        if self.by_hand {
            return Ok(());
        }
        let (Head { api_version, kind }, object) = (document.parse_manifest()?, document.parse_manifest::<Value>()?);
        let at = |path: &str, message: String, help: &str| {
            let (line, column) = document.locate(&dotted(path));
            document.mistake(line, column, message, help.into())
        };
        if chaos::is_chaos(&object) {
            let help =
                "put it in a file of its own; a scenario lists that in `kubernetes.files`, and applies it in a step";
            return Err(at("kind", "this experiment would start before the cache does".into(), help).into());
        }
        let kinds = super::control::kinds();
        let Some(known) = kinds.by_kind(&api_version, &kind) else {
            let help = match kinds.by_word(&kind).map(|known| kinds.get(known)) {
                Some(known) => format!("write {} of {}", known.kind, known.api_version()),
                None => "leave it out; `stormglass schema all` lists the kinds that are simulated".into(),
            };
            return Err(at("kind", format!("`{kind}` of {api_version} is not simulated"), &help).into());
        };
        let Err(refusal) = store::vet(kinds.get(known), &object) else { return Ok(()) };
        let help = "Kubernetes refuses this; correct it";
        let causes = refusal.details.iter().flat_map(|details| &details.causes);
        none(causes.map(|cause| at(&cause.field, format!("{}: {}", cause.field, cause.message), help)).collect())?;
        Err(at("kind", refusal.message, help).into())
    }

    /// Looks for fields that are refused in a document that a step may create. What cannot be read is for kubectl to say.
    pub(crate) fn look(&mut self, document: &Document) -> Result<(), LoadError> {
        let Ok(object) = document.parse_manifest::<Value>() else { return Ok(()) };
        let kind = object.get("kind").and_then(Value::as_str).unwrap_or_default();
        if chaos::is_chaos(&object)
            && let Err((path, message, help)) = Experiment::of(&object)
        {
            let (line, column) = document.locate(&dotted(&path));
            return Err(document.mistake(line, column, message, help.into()).into());
        }
        let judged = fields::judge(kind, &object);
        self.note(kind, &judged);
        none(refused(document, &judged))
    }

    fn note(&mut self, kind: &str, judged: &Judged) {
        if !judged.idle.is_empty() {
            self.idle.entry(kind.to_owned()).or_default().extend(judged.idle.iter().map(ToString::to_string));
        }
    }

    /// What a reader of the report should know of them.
    pub(super) fn notes(&self) -> Vec<String> {
        let one = |(kind, fields): (&String, &BTreeSet<String>)| {
            format!("{kind} {}", fields.iter().map(String::as_str).collect::<Vec<_>>().join(", "))
        };
        let all: Vec<String> = self.idle.iter().map(one).collect();
        if all.is_empty() { Vec::new() } else { vec![format!("without effect here: {}", all.join("; "))] }
    }

    /// An object whose type has to know every field but those without effect.
    fn read<K: Compiled, S>(
        &mut self,
        kind: &str,
        document: &Document,
        spec: fn(K) -> S,
    ) -> Result<Manifest<S>, LoadError> {
        let mut written: Value = document.parse_manifest()?;
        if self.is_for_upstream {
            written = super::upstream::without_jvm_settings(&written);
        }
        let mut judged = fields::judge(kind, &written);
        let mut value = fields::with_jvm_properties(kind, &written).into_owned();
        judged.idle.iter().for_each(|field| field.take_from(&mut value));
        if !self.kubernetes {
            let meta = value.get("metadata").and_then(Value::as_object).into_iter().flat_map(|meta| meta.keys());
            let other = meta.filter(|name| !matches!(name.as_str(), "name" | "namespace"));
            judged.idle.extend(other.map(|name| fields::Place(vec!["metadata".into(), name.clone()])));
        }
        self.note(kind, &judged);
        let (decoded, mut unknown) = match K::from_manifest(&value) {
            Ok((object, unknown)) => (Ok(object), unknown),
            Err(misfit) => {
                judged.refused.retain(|field| field.place.to_string() == misfit.path);
                let (line, column) = document.locate(&dotted(&misfit.path));
                let (message, help) = explain(&misfit.what);
                (Err(document.mistake(line, column, message, help)), misfit.unknown)
            }
        };
        // Types that derive CustomResource do not read these two.
        unknown.retain(|path| path != "apiVersion" && path != "kind");
        judged.settle(kind, &mut unknown);
        let strangers = unknown.iter().map(|field| stranger(document, kind, field));
        none(strangers.chain(refused(document, &judged)).collect())?;
        let mut object = decoded?;
        let meta = std::mem::take(object.meta_mut());
        let Some(name) = meta.name else {
            let (line, column) = document.locate("metadata");
            let help = "add `name:` beside this".to_owned();
            return Err(document.mistake(line, column, "`name` is missing".into(), help).into());
        };
        let metadata = ObjectMeta { name, namespace: meta.namespace.unwrap_or_else(|| "default".into()) };
        Ok(Manifest { api_version: ApiVersion::V1Alpha1, kind: kind.into(), metadata, spec: spec(object) })
    }

    /// Each dataset with the runtime of its name; at least one pair.
    pub(crate) fn pairs(&self, scenario: &Document) -> Result<Vec<(FoundDataset, FoundRuntime)>, Diagnostic> {
        let at = |document: &Document, place: &str, message: String, help: &str| {
            let (line, column) = document.locate(place);
            document.mistake(line, column, message, help.into())
        };
        match (&self.datasets[..], &self.runtimes[..]) {
            ([], _) | (_, []) => {
                let lacking = if self.datasets.is_empty() { "Dataset" } else { "runtime" };
                let help = "add one: a cluster needs a Dataset and an AlluxioRuntime, GooseFSRuntime or JindoRuntime";
                return Err(at(scenario, "manifests", format!("the manifests hold no {lacking}"), help));
            }
            // If their names differ, the runtime's checks say so.
            ([dataset], [runtime]) => return Ok(vec![(dataset.clone(), runtime.clone())]),
            _ => {}
        }
        let mut runtimes: Vec<&FoundRuntime> = self.runtimes.iter().collect();
        let mut pairs: Vec<(FoundDataset, FoundRuntime)> = Vec::new();
        for dataset in &self.datasets {
            let wrong = |message: &str, help| Err(at(&dataset.document, "metadata.name", message.into(), help));
            if pairs.iter().any(|(other, _)| other.object.metadata == dataset.object.metadata) {
                return wrong("a second Dataset of this name", "keep one");
            }
            if !self.kubernetes && !pairs.is_empty() {
                return wrong("a second Dataset needs Kubernetes", ADD_KUBERNETES);
            }
            match runtimes.iter().position(|runtime| *runtime.object.metadata() == dataset.object.metadata) {
                Some(own) => pairs.push((dataset.clone(), runtimes.remove(own).clone())),
                None => return wrong("no runtime has this Dataset's name", "add one: Fluid pairs them by name"),
            }
        }
        match runtimes.first() {
            Some(left) => Err(at(
                &left.document,
                "metadata.name",
                "a second runtime".into(),
                "remove it, or add a Dataset of its name",
            )),
            None => Ok(pairs),
        }
    }
}

fn refused(document: &Document, judged: &Judged) -> Vec<Diagnostic> {
    if judged.refused.is_empty() {
        return Vec::new();
    }
    let places = document.places();
    let one = |field: &fields::Refused| {
        let (line, column) = places.key(field.place.0.iter().map(String::as_str));
        document.mistake(line, column, format!("`{}` is refused", field.place), field.why.into())
    };
    judged.refused.iter().map(one).collect()
}

/// A field that nobody knows.
fn stranger(document: &Document, kind: &str, path: &str) -> Diagnostic {
    let path = dotted(path);
    let (line, column) = document.places().key(path.split('.'));
    let name = path.rsplit('.').next().unwrap_or(&path);
    let known = fields::beside(kind, &path);
    let help = match closest(name, known.iter().copied()) {
        Some(known) => format!("did you mean `{known}`?"),
        None if known.is_empty() => String::new(),
        None => format!("write one of {}", known.join(", ")),
    };
    document.mistake(line, column, format!("unknown field `{name}`"), help)
}

/// `levels[0].path` as `levels.0.path`.
fn dotted(path: &str) -> String {
    path.replace('[', ".").replace(']', "")
}

/// What does not fit, and what to write instead.
fn explain(what: &str) -> (String, String) {
    if let Some(field) = what.strip_prefix("missing field `").and_then(|rest| rest.strip_suffix('`')) {
        return (format!("`{field}` is missing"), format!("add `{field}:` beside this"));
    }
    if matches!(
        what.strip_suffix(", found a text"),
        Some("expected u32" | "expected i32" | "expected u64" | "expected i64")
    ) {
        return ("this is text, and a number belongs here".into(), "write a whole number without quotes".into());
    }
    what.split_once("; ").map_or_else(|| (what.into(), String::new()), |(message, help)| (message.into(), help.into()))
}
