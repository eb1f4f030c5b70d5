//! The standard failures, as steps.

use serde_json::{Value, json};

use crate::scenario::Span;
use crate::scenario::chaos::Experiment;
use crate::scenario::documents::objects_in;

/// One row of an assessment.
#[derive(Debug, Clone)]
pub struct Failure {
    /// In flags, file names and JSON.
    pub name: String,
    /// What happens.
    pub about: String,
    /// Its steps. What they break stays broken until the run heals it.
    pub(super) steps: Value,
    /// The Chaos Mesh file that its steps apply.
    pub(super) file: Option<String>,
    /// The longest `duration` in that file.
    pub(super) duration: Option<Span>,
}

impl Failure {
    pub const FUSE_CRASH: &str = "fuse-crash";
    pub const VOLUME_RESTORED: &str = "volume-restored";
    pub const ZONE_LOSS: &str = "zone-loss";
    pub const DRAIN: &str = "drain";
    pub const ROLLING_DRAIN: &str = "rolling-drain";
    pub const STORE_OUTAGE: &str = "under-store-outage";
    pub const STORM: &str = "storm";
    pub const NONE: &str = "no-failure";
    /// Stands for all experiments in `--only`.
    pub const CHAOS: &str = "chaos";

    fn new(name: &str, about: &str, steps: Value) -> Self {
        Self { name: name.into(), about: about.into(), steps, file: None, duration: None }
    }

    /// The standard set, and last a storm, which runs only on request.
    pub fn all() -> Vec<Self> {
        let image = json!({"target": "masters", "name": "old"});
        vec![
            Self::new("leader-killed", "the leader's process is killed", json!([{"kill": "leader"}])),
            Self::new("master-pod-deleted", "the leader's pod is deleted", json!([{"delete_pod": "leader"}])),
            Self::new("node-power-loss", "the leader's node loses power", json!([{"power_loss": "leader"}])),
            Self::new(Self::DRAIN, "the leader's node is drained", json!([{"drain": "leader"}])),
            // Its steps depend on the nodes.
            Self::new(Self::ROLLING_DRAIN, "every node is drained in turn, as in an upgrade", json!([])),
            Self::new("taint", "the leader's node gets a NoExecute taint", json!([{"taint": "leader"}])),
            Self::new(Self::ZONE_LOSS, "the leader's zone loses power", json!([{"power_loss": "zone/leader"}])),
            Self::new("worker-loss", "a worker's node loses power", json!([{"power_loss": "worker"}])),
            Self::new(
                Self::FUSE_CRASH,
                "the FUSE process of an application pod is killed",
                json!([{"kill": "fuse/0"}]),
            ),
            Self::new(
                Self::STORE_OUTAGE,
                "the under-stores fail every request",
                json!([{"store_fails": {"target": "under_stores", "answers": "error"}}]),
            ),
            Self::new(
                "all-power-lost",
                "every node loses power; clients restart when it returns",
                json!([{"power_loss": "nodes"}]),
            ),
            Self::new(
                Self::VOLUME_RESTORED,
                "the metadata volume is restored from a snapshot that is 20 s old, while the workers run",
                json!([{"snapshot_volumes": image}, {"wait": "20s"}, {"restore_volumes": image}]),
            ),
            Self::new(Self::STORM, "faults that the seed generates", json!([])),
        ]
    }

    /// No failure: a run that shows whether the cache serves at all.
    pub fn none() -> Self {
        Self::new(Self::NONE, "nothing fails", json!([]))
    }

    /// The `number`-th file of Chaos Mesh experiments, by its path from the working directory.
    pub fn experiment(number: usize, path: String, text: &str) -> Self {
        let file = path.rsplit('/').next().unwrap_or_default();
        let steps = json!([{"run": format!("kubectl create -f '{}'", file.replace('\'', r"'\''"))}]);
        let own = Self::new(&format!("{}-{number}", Self::CHAOS), &format!("the experiments of {file}"), steps);
        let duration = objects_in(text).iter().filter_map(|object| Experiment::of(object).ok()?.duration).max();
        Self { file: Some(path), duration, ..own }
    }
}
