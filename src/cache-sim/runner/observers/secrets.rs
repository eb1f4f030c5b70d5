//! Places that should hold no secret, searched for the values of all Secrets that the API server ever held.
//!
//! Credentials in plain options are searched for in log messages only: API objects hold them by design, and `kubectl` prints those.

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_cache::ufs::redact::is_credential;
use stormglass_kube::store::Selection;

use crate::deployment::kubernetes::Kubernetes;
use crate::oracle::cluster::SecretSearch;
use crate::oracle::secrets::Needles;
use crate::outcome::Screen;
use crate::scenario::Scenario;
use crate::trace::Kind;

/// Searches logs, command output and every API object that is no Secret. `trace` is what was found in the trace.
pub fn search(
    kubernetes: &Kubernetes,
    scenario: &Scenario,
    screens: &[Screen],
    trace: Option<SecretSearch>,
) -> Vec<SecretSearch> {
    let (needles, in_logs) = (needles(scenario), with_options(scenario));
    if in_logs.secrets == 0 && scenario.secrets().is_empty() {
        return Vec::new();
    }
    let mut output = needles.search("screens", "");
    screens.iter().for_each(|screen| needles.search_more(&mut output, &screen.text));
    let mut searches: Vec<SecretSearch> = trace.into_iter().chain([output]).collect();
    for node in &kubernetes.nodes {
        let mut logs = in_logs.search(&format!("logs on {}", node.machine.id.node), "");
        node.machine.containers(|all| {
            all.iter().for_each(|container| in_logs.search_more(&mut logs, &container.log.read(None)));
        });
        searches.push(logs);
    }
    kubernetes.server.look(|store| {
        for (id, kind) in store.kinds().iter().filter(|(_, kind)| needles.secrets > 0 && kind.kind != "Secret") {
            let mut answers = needles.search(&format!("objects of kind {}", kind.kind), "");
            for object in store.list(id, &Selection::default()) {
                needles.search_more(&mut answers, &object.to_value().to_string());
            }
            searches.push(answers);
        }
    });
    searches.retain(|search| search.bytes > 0 && (search.secrets > 0 || in_logs.secrets == 0));
    searches
}

/// The values to look for in the trace.
pub(crate) struct TraceNeedles {
    in_logs: Needles,
    elsewhere: Needles,
}

impl TraceNeedles {
    /// Searches the text of one event. The rest of its line is fixed words and numbers.
    pub(crate) fn search_more(&self, search: &mut SecretSearch, event: &Kind) {
        match event {
            Kind::Log { message, .. } => self.in_logs.search_more(search, message),
            Kind::Harness { text, .. } => self.elsewhere.search_more(search, text),
            other => self.elsewhere.search_more(search, &other.to_string()),
        }
    }
}

/// Searches the texts of the trace as they come: what is kept of it for reports is its end. Nothing without secrets.
pub(crate) fn trace_search(scenario: &Scenario) -> Option<(TraceNeedles, Rc<RefCell<SecretSearch>>)> {
    scenario.spec.kubernetes.as_ref()?;
    let in_logs = Some(with_options(scenario)).filter(|needles| needles.secrets > 0)?;
    let search = Rc::new(RefCell::new(in_logs.search("the trace", "")));
    Some((TraceNeedles { in_logs, elsewhere: needles(scenario) }, search))
}

/// The values, from the manifests: an object may be gone by now.
fn needles(scenario: &Scenario) -> Needles {
    let mut needles = Needles::default();
    for (name, values) in scenario.secrets() {
        for (key, value) in values {
            needles.add(&format!("{name} {key}"), value.as_bytes());
        }
    }
    needles
}

/// [`needles`], and the credentials in options and properties. A value that could be logged for another reason is left out: a word,
/// a number, or a text that the scenario also uses elsewhere.
fn with_options(scenario: &Scenario) -> Needles {
    let mut needles = needles(scenario);
    let (credentials, others): (Vec<_>, Vec<_>) =
        scenario.manifest_strings().into_iter().partition(|(option, _)| option.as_deref().is_some_and(is_credential));
    if credentials.is_empty() {
        return needles;
    }
    let spec = &scenario.spec;
    let files = spec.under_stores.iter().map(|store| format!("{:?}", store.files));
    let public: Vec<String> = others
        .into_iter()
        .map(|(_, text)| text)
        .chain(credentials.iter().filter_map(|(option, _)| option.clone()))
        .chain(spec.steps.iter().map(ToString::to_string))
        .chain(files)
        .chain([format!("{:?} {}", spec.nodes, spec.workload.root)])
        .collect();
    for (option, value) in credentials {
        let is_common = value.len() < 10
            || value.len() < 20 && (value.chars().all(char::is_alphabetic) || value.chars().all(char::is_numeric));
        if !is_common && !public.iter().any(|text| text.contains(&value)) {
            needles.add(&format!("option {}", option.unwrap_or_default()), value.as_bytes());
        }
    }
    needles
}
