//! Profiles: where an upstream release behaves otherwise than our own cache, the model can do as that release does.
//!
//! `tests/recordings/` has the runs of real Alluxio 2.9.0 that its figures are held against.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use stormglass_cache::imitation::Product;
use stormglass_cache::wire::MountOptions;

use super::kubernetes::FluidVersion;
use super::{Access, RuntimeManifest, Scenario};
use crate::oracle::model::within;

/// The key in a scenario file.
pub const KEY: &str = "profile";
/// A pod's `terminationGracePeriodSeconds`, which Fluid leaves at its default.
pub const GRACE: Duration = Duration::from_secs(30);
/// How long a JVM takes to start. This and [`PROMOTION`] are work for the CPU, as recorded on two busy cores; a faster machine needs less.
pub const START_UP: Duration = Duration::from_secs(7);
/// The same for a lone master. With its promotion it was recorded at 5 to 12 s, depending on the load.
const LONE_START_UP: Duration = Duration::from_secs(5);
/// From a master's election until it serves: it starts its services and its web server.
pub const PROMOTION: Duration = Duration::from_secs(5);
/// A client's calls have no deadline. gRPC's keepalive ends them: 30 s of silence, and 30 s for the ping.
pub const KEEPALIVE: Duration = Duration::from_secs(60);
/// `user.streaming.data.read.timeout` and `.write.timeout`. Connections to workers have no keepalive.
pub const STREAM_TIMEOUT: Duration = Duration::from_secs(180);
/// `user.streaming.writer.close.timeout`. A close whose worker loses power under it hears nothing until then.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1800);
/// `user.worker.list.refresh.interval`. The first read after it asks a master, even if its file's status is cached.
pub(crate) const WORKER_LIST_REFRESH: Duration = Duration::from_secs(120);
/// A lone master uses the UFS journal, and waits so long for other writers to end.
const QUIET: Duration = Duration::from_secs(5);
/// GooseFS still has this property: Tencent's manual sets the time of a failover with it.
const ELECTION_TIMEOUT: &str = "master.embedded.journal.election.timeout";
/// Properties that were removed before Alluxio 2.7.
const REMOVED: [&str; 2] = [ELECTION_TIMEOUT, "master.embedded.journal.heartbeat.interval"];

/// Why a file that was closed on the mount stays empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LostClose {
    /// The daemon has ended, or has failed, after `close` returned.
    DaemonFailed,
    /// The worker has committed the file's block before it registered with a new leader. The daemon does not retry.
    UnregisteredWorker,
}

impl LostClose {
    /// The cause of the loss, as a report names it.
    pub const fn words(self) -> &'static str {
        match self {
            Self::DaemonFailed => "the FUSE daemon did not complete the closed file",
            Self::UnregisteredWorker => "failover before the worker of the closed file had registered again",
        }
    }
}

/// The upstream release whose failover, timeouts and defaults the cache takes on. Default: none; our cache is safer and faster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Profile {
    /// Alluxio 2.9, which Fluid 1.0 installs. It is calibrated against recordings.
    #[serde(rename = "alluxio-2.9")]
    Alluxio29,
    /// Alluxio 2.7, which Fluid 0.7 installs. Not calibrated.
    #[serde(rename = "alluxio-2.7")]
    Alluxio27,
    /// GooseFS, taken to behave as Alluxio 2.9 does, with Fluid's defaults for GooseFS. Not calibrated.
    #[serde(rename = "goosefs")]
    GooseFs,
}

impl Profile {
    /// The release that this Fluid installs for the runtime. Nothing is known of JindoFS.
    pub const fn installed(runtime: &RuntimeManifest, fluid: FluidVersion) -> Option<Self> {
        match (runtime, fluid) {
            (RuntimeManifest::Alluxio(_), FluidVersion::V10) => Some(Self::Alluxio29),
            (RuntimeManifest::Alluxio(_), _) => Some(Self::Alluxio27),
            (RuntimeManifest::GooseFs(_), _) => Some(Self::GooseFs),
            _ => None,
        }
    }

    /// How long a master takes until it reads its journal.
    pub fn master_start_up(alone: bool) -> Duration {
        Self::jvm_start_up(alone) + if alone { QUIET } else { Duration::ZERO }
    }

    pub(crate) const fn jvm_start_up(is_lone_master: bool) -> Duration {
        if is_lone_master { LONE_START_UP } else { START_UP }
    }

    /// Whether a release ignores a property, which is named without its prefix.
    pub fn ignores(profile: Option<Self>, property: &str) -> bool {
        match profile {
            None => false,
            Some(Self::GooseFs) if property == ELECTION_TIMEOUT => false,
            Some(_) => REMOVED.contains(&property),
        }
    }

    /// Adds the write type that Fluid sets, unless the user has set one.
    pub fn add_write_type(profile: Option<Self>, mount: &mut MountOptions) {
        let is_set = MountOptions::WRITE_TYPE.iter().any(|name| mount.options.contains_key(*name));
        if matches!(profile, Some(Self::Alluxio27 | Self::GooseFs)) && !is_set {
            mount.options.insert(MountOptions::WRITE_TYPE[0].into(), "MUST_CACHE".into());
        }
    }
}

impl Scenario {
    /// The product that the cache behaves like; none for our own cache.
    ///
    /// JindoFS has no profile, because no timer of it is known. A storm and a planted bug always test our own cache.
    pub(crate) fn imitated(&self) -> Option<Product> {
        if self.profile().is_some() {
            return Some(Product::Alluxio { promotion: PROMOTION });
        }

        let tests_our_cache = self.is_storm() || self.spec.storm.is_some() || self.bugs().is_some();
        (matches!(self.runtime, RuntimeManifest::Jindo(_)) && !tests_our_cache).then_some(Product::JindoFs)
    }

    /// Whether Fluid starts the masters from its own scripts. The first has no `exec`, so the container ignores SIGTERM. With the second,
    /// the startup probe of a lone master mounts the under-stores.
    pub(crate) fn has_master_scripts(&self) -> bool {
        let fluid = self.spec.kubernetes.as_ref().map(|kubernetes| kubernetes.fluid);
        matches!((&self.runtime, fluid), (RuntimeManifest::Alluxio(_), Some(FluidVersion::V10)))
    }

    /// Whether the model's clients stand for an application on the mount of Alluxio 2.9, where a failover can lose a
    /// closed file.
    pub(crate) fn loses_closes_in_failovers(&self) -> bool {
        self.profile() == Some(Profile::Alluxio29) && self.spec.access == Some(Access::Mount)
    }

    /// Whether the masters keep their journals on a volume that outlives their pods.
    pub(crate) fn journal_is_on_a_volume(&self) -> bool {
        let (spec, name) = (self.runtime.spec(), format!("{}master.journal.folder", self.runtime.flavor().prefix()));
        let folder = [&spec["master"], &spec].into_iter().find_map(|part| part["properties"][&name].as_str());
        let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
        let holds =
            |mount: &&Value| folder.zip(mount["mountPath"].as_str()).is_some_and(|(folder, at)| within(folder, at));
        items(&spec["master"]["volumeMounts"]).iter().filter(holds).any(|mount| {
            items(&spec["volumes"]).iter().any(|volume| volume["name"] == mount["name"] && volume["emptyDir"].is_null())
        })
    }

    /// A note for the report, if its profile is that of another runtime.
    pub(super) fn foreign_profile(&self) -> Option<String> {
        let fits = match self.profile()? {
            Profile::Alluxio29 | Profile::Alluxio27 => matches!(self.runtime, RuntimeManifest::Alluxio(_)),
            Profile::GooseFs => matches!(self.runtime, RuntimeManifest::GooseFs(_)),
        };
        (!fits).then(|| "the profile is that of another runtime, so the figures predict nothing of this one".into())
    }

    /// The full name of a property, if the runtime sets it for the masters.
    fn set_for_masters(&self, property: &str) -> Option<String> {
        let spec = self.runtime.spec();
        let name = format!("{}{property}", self.runtime.flavor().prefix());

        let is_set = [&spec, &spec["master"]].iter().any(|part| !part["properties"][&name].is_null());
        is_set.then_some(name)
    }

    /// The properties that its runtime sets and its profile ignores, as a note for the report.
    pub(crate) fn ignored_properties(&self) -> Option<String> {
        let ignored = REMOVED.iter().filter(|name| Profile::ignores(self.profile(), name));
        let set = Vec::from_iter(ignored.filter_map(|name| self.set_for_masters(name)));
        if set.is_empty() {
            return None;
        }

        let why = match self.profile()? {
            Profile::GooseFs => "not known to act in GooseFS",
            Profile::Alluxio29 | Profile::Alluxio27 => "removed before Alluxio 2.7",
        };
        Some(format!("{why}, and ignored: {}", set.join(", ")))
    }

    /// How GooseFS is assumed to read its election timeout, if the runtime sets it.
    pub(crate) fn assumed_election_timeout(&self) -> Option<String> {
        if self.profile() != Some(Profile::GooseFs) {
            return None;
        }

        let name = self.set_for_masters(ELECTION_TIMEOUT)?;
        Some(format!("`{name}` is taken as the shortest election timeout, and twice its value as the longest."))
    }
}
