//! Chaos Mesh experiments as users write them: PodChaos and NetworkChaos of `chaos-mesh.org/v1alpha1`.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelectorRequirement;
use serde::Deserialize;
use serde_json::Value;
use stormglass_kube::kind::strict;

use super::{Direction, Latency, Odds, Span};
use crate::harness::link::SpanRange;

pub const API_VERSION: &str = "chaos-mesh.org/v1alpha1";

/// Kinds and their plurals.
pub const KINDS: [(&str, &str); 2] = [("PodChaos", "podchaos"), ("NetworkChaos", "networkchaos")];

/// The longest delay of a link.
const DELAY_MAX: Duration = Duration::from_secs(3600);

/// Whether an object belongs to Chaos Mesh, whatever its kind.
pub fn is_chaos(object: &Value) -> bool {
    object["apiVersion"].as_str().is_some_and(|version| version.starts_with("chaos-mesh.org/"))
}

/// An experiment, checked.
#[derive(Debug, Clone)]
pub struct Experiment {
    pub action: Action,
    pub pods: Pods,
    /// The other end of the links; everything if none.
    pub target: Option<Pods>,
    pub direction: Direction,
    /// None: until the object is deleted.
    pub duration: Option<Span>,
}

#[derive(Debug, Clone)]
pub enum Action {
    PodKill,
    PodFailure,
    ContainerKill(Vec<String>),
    Partition,
    Delay(Latency),
    Loss(Odds),
}

/// Which pods, and how many of them.
#[derive(Debug, Clone)]
pub struct Pods {
    pub selector: Selector,
    pub mode: Mode,
}

#[derive(Debug, Clone, Copy)]
pub enum Mode {
    AtMost(usize),
    Percent(u64),
    RandomPercent(u64),
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Selector {
    /// Names by namespace. If there are any, the other fields do not count.
    pub pods: BTreeMap<String, Vec<String>>,
    pub namespaces: Vec<String>,
    pub label_selectors: BTreeMap<String, String>,
    pub expression_selectors: Vec<LabelSelectorRequirement>,
    pub annotation_selectors: BTreeMap<String, String>,
    pub field_selectors: BTreeMap<String, String>,
    pub pod_phase_selectors: Vec<String>,
    pub nodes: Vec<String>,
    pub node_selectors: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Written {
    action: String,
    mode: String,
    value: Option<String>,
    selector: Selector,
    duration: Option<String>,
    container_names: Option<Vec<String>>,
    /// The pod is deleted with its own grace period.
    #[serde(rename = "gracePeriod")]
    _grace_period: Option<u64>,
    direction: Option<String>,
    target: Option<WrittenTarget>,
    delay: Option<Delay>,
    loss: Option<Loss>,
}

#[derive(Deserialize)]
struct WrittenTarget {
    mode: String,
    value: Option<String>,
    selector: Selector,
}

#[derive(Deserialize)]
struct Delay {
    latency: String,
    jitter: Option<String>,
    /// Segments are delayed and lost independently.
    #[serde(rename = "correlation")]
    _correlation: Option<String>,
}

#[derive(Deserialize)]
struct Loss {
    loss: String,
    #[serde(rename = "correlation")]
    _correlation: Option<String>,
}

/// What is wrong with an experiment: the field's path, the message, and the fix.
pub type Mistake = (String, String, &'static str);

impl Experiment {
    /// Reads an object of Chaos Mesh.
    pub fn of(object: &Value) -> Result<Self, Mistake> {
        let kind = object["kind"].as_str().unwrap_or_default();
        if object["apiVersion"] != API_VERSION || KINDS.iter().all(|(known, _)| *known != kind) {
            let help = "write a PodChaos or a NetworkChaos of chaos-mesh.org/v1alpha1";
            return Err(("kind".into(), format!("Chaos Mesh's `{kind}` is not simulated"), help));
        }
        let misfit = |misfit: strict::Misfit| (format!("spec.{}", misfit.path), misfit.what, "");
        let (spec, unknown) = strict::decode::<Written>(&object["spec"]).map_err(misfit)?;
        let action = spec.action(kind)?;
        if let Some(field) = unknown.first() {
            return Err((
                format!("spec.{field}"),
                format!("`{field}` is not simulated"),
                "remove it, or check its spelling",
            ));
        }
        let direction = match spec.direction.as_deref() {
            None | Some("to") => Direction::Out,
            Some("from") => Direction::In,
            Some("both") => Direction::Both,
            Some(other) => {
                return Err((
                    "spec.direction".into(),
                    format!("`{other}` is not a direction"),
                    "write to, from or both",
                ));
            }
        };
        let target = spec.target.map(|own| pods("spec.target", own.selector, &own.mode, own.value.as_deref()));
        Ok(Self {
            action,
            pods: pods("spec", spec.selector, &spec.mode, spec.value.as_deref())?,
            target: target.transpose()?,
            direction,
            duration: spec.duration.as_deref().map(|text| span("spec.duration", text)).transpose()?,
        })
    }
}

impl Written {
    fn action(&self, kind: &str) -> Result<Action, Mistake> {
        let lacks = |field: &str| {
            ("spec.action".to_owned(), format!("{} needs `{field}`", self.action), "add it beside `action`")
        };
        Ok(match (kind, self.action.as_str()) {
            ("PodChaos", "pod-kill") => Action::PodKill,
            ("PodChaos", "pod-failure") => Action::PodFailure,
            ("PodChaos", "container-kill") => {
                Action::ContainerKill(self.container_names.clone().ok_or_else(|| lacks("containerNames"))?)
            }
            ("NetworkChaos", "partition") => Action::Partition,
            ("NetworkChaos", "delay") => {
                let delay = self.delay.as_ref().ok_or_else(|| lacks("delay"))?;
                let Span(mean) = span("spec.delay.latency", &delay.latency)?;
                let Span(jitter) = span("spec.delay.jitter", delay.jitter.as_deref().unwrap_or("0s"))?;
                if mean.max(jitter) > DELAY_MAX {
                    return Err(("spec.delay".into(), "the delay is too long".into(), "write at most 1h"));
                }
                Action::Delay(Latency::Uniform(SpanRange {
                    min: Span(mean.saturating_sub(jitter)),
                    max: Span(mean + jitter),
                }))
            }
            ("NetworkChaos", "loss") => {
                let text = &self.loss.as_ref().ok_or_else(|| lacks("loss"))?.loss;
                let percent = text.parse::<f64>().ok().filter(|percent| (0.0..=100.0).contains(percent));
                let percent = percent.ok_or_else(|| {
                    ("spec.loss.loss".to_owned(), format!("`{text}` is not a percentage"), "write 0 to 100")
                })?;
                Action::Loss(Odds { num: (percent * 100.0).round() as u64, den: 10_000 })
            }
            (_, other) => {
                let help = if kind == "PodChaos" {
                    "write pod-kill, pod-failure or container-kill"
                } else {
                    "write partition, delay or loss"
                };
                return Err(("spec.action".into(), format!("the action `{other}` is not simulated"), help));
            }
        })
    }
}

fn span(field: &str, text: &str) -> Result<Span, Mistake> {
    text.parse().map_err(|_| (field.into(), format!("`{text}` is not a duration"), "write one such as 30s or 100ms"))
}

fn pods(at: &str, selector: Selector, mode: &str, value: Option<&str>) -> Result<Pods, Mistake> {
    let number = |most: u64, help| {
        let number = value.and_then(|text| text.parse::<u64>().ok()).filter(|number| (1..=most).contains(number));
        number.ok_or_else(|| (format!("{at}.mode"), format!("mode {mode} needs a `value`"), help))
    };
    let percent = || number(100, "write a percentage from \"1\" to \"100\"");
    let mode = match mode {
        "one" => Mode::AtMost(1),
        "all" => Mode::Percent(100),
        "fixed" => Mode::AtMost(number(u32::MAX.into(), "write a number of pods, such as \"2\"")? as usize),
        "fixed-percent" => Mode::Percent(percent()?),
        "random-max-percent" => Mode::RandomPercent(percent()?),
        other => {
            return Err((
                format!("{at}.mode"),
                format!("`{other}` is not a mode"),
                "write one, all, fixed, fixed-percent or random-max-percent",
            ));
        }
    };
    Ok(Pods { selector, mode })
}
