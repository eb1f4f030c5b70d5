//! Our cache on Kubernetes: it boots until the dataset is bound, and its clients follow the dataset.

use std::sync::Arc;
use std::time::Duration;

use stormglass_kube::fluid::profile::FuseNodes;
use stormglass_kube::store::Object;

use super::fluid::NODES_WITHIN;
use super::{End, Runner, Simulated};
use crate::deployment::kubernetes::Kubernetes;
use crate::oracle::Reason;
use crate::scenario::target::Role;

/// A dataset must be bound within this: images, elections, Fluid's rounds of 20 s.
const BOUND_WITHIN: Duration = Duration::from_secs(600);

impl Runner<'_, Simulated<'_>> {
    pub(super) fn boot_kubernetes(&mut self) -> Result<(), End> {
        let Some(spec) = &self.scenario.spec.kubernetes else { return Ok(()) };
        self.install_fluid(spec, self.limit(NODES_WITHIN))?;
        if let Some(kubernetes) = &self.cluster.kubernetes {
            self.system.observers.resources.begin(kubernetes);
        }
        if spec.by_hand {
            return Ok(());
        }
        self.create_manifests()?;
        let bound_within = self.limit(BOUND_WITHIN);
        self.wait_for(bound_within, |runner| runner.lacks().is_none())?;
        let Some(lack) = self.lacks() else { return Ok(()) };
        self.show("kubectl get pod -A -o wide")?;
        self.show("kubectl get events -A")?;
        Err(End::Stuck(format!("the cache does not serve after {bound_within:?}: {}", self.describe(&lack))))
    }

    /// Whether the scenario has taken its dataset down: what is left to promise is that nothing is left.
    pub(super) fn torn_down(&self) -> bool {
        let meta = &self.scenario.dataset.metadata;
        let by_hand = self.scenario.spec.kubernetes.as_ref().is_some_and(|spec| spec.by_hand);
        by_hand && self.object("datasets", &meta.namespace, &meta.name).is_none()
    }

    /// Whether the dataset or its runtime is being taken down, or gone: masters that go with it are no outage.
    pub(super) fn going_down(&self) -> bool {
        self.scenario.spec.kubernetes.as_ref().is_some_and(|spec| spec.by_hand) && self.cache_goes()
    }

    /// After a storm, unmounts what surplus FUSE pods have left, as an operator would. Their removal needs a fault or a command as its cause.
    pub(super) fn unmount_dead_twins(&mut self) {
        let Some(kubernetes) = self.cluster.kubernetes.as_ref().filter(|_| self.system.recovery.is_calm) else {
            return;
        };

        for node in &kubernetes.nodes {
            let Some(target) = node.machine.covered_by_dead_twin() else { continue };
            node.machine.clear_dead_fuses(&target);

            let name = &node.machine.id.node;
            self.outcome
                .notes
                .push(format!("a surplus FUSE pod had left a dead mount at {target} on {name}, so it was unmounted"));
            self.system.auditor.skip("L3", Reason::DeadFuseMount);
        }
    }

    /// Whether Fluid starts a FUSE pod only where a pod mounts the dataset.
    pub(super) fn fuses_on_demand(&self) -> bool {
        self.scenario
            .spec
            .kubernetes
            .as_ref()
            .is_some_and(|spec| matches!(spec.fluid.profile().fuse, FuseNodes::OnDemand))
    }

    /// Whether each node has a FUSE process from the start, which the workload's clients live and die with.
    fn clients_use_fuse_pods(&self) -> bool {
        self.scenario.spec.kubernetes.is_none() || self.wants_fuse_pods() && !self.system.shortfall.lacked_a_fuse
    }

    /// Whether the manifests ask for a FUSE pod on each node.
    fn wants_fuse_pods(&self) -> bool {
        !self.fuses_on_demand() && self.scenario.runtime.workers() as usize >= self.scenario.spec.nodes.len()
    }

    /// Whether the workload waits for those pods.
    pub(super) fn needs_fuse_pods(&self) -> bool {
        self.scenario.spec.workload.has_clients() && self.wants_fuse_pods()
    }

    /// Whether a leader has left safe mode, and counts so many workers.
    pub(super) fn leader_counts(&self, workers: usize) -> bool {
        let leader = self.watch.leader().and_then(|leader| self.cluster.facts(leader));
        leader.is_some_and(|facts| facts.live_workers == workers && !facts.safe_mode)
    }

    /// Starts the clients that do not run. Without FUSE pods they follow the dataset: from when it is bound until it is deleted.
    pub(super) fn keep_clients_up(&mut self) {
        if self.system.workload.over() || self.clients_use_fuse_pods() {
            return self.system.workload.keep_up(&self.system.lab, &mut self.cluster);
        }
        if self.now().since(self.system.told) < crate::oracle::deadlines::SHORT {
            return;
        }
        if self.cache_goes() {
            self.system.workload.withdraw(&self.system.lab);
        } else if self.system.workload.deployed() || self.dataset_serves() {
            self.system.workload.deploy(&self.system.lab, &mut self.cluster);
        }
    }

    fn dataset_serves(&self) -> bool {
        self.is_bound() || self.system.shortfall.fails_the_dataset
    }

    /// Whether the dataset or its runtime is being deleted, or absent.
    pub(super) fn cache_goes(&self) -> bool {
        let meta = &self.scenario.dataset.metadata;
        let goes =
            |kind: &str| self.object(kind, &meta.namespace, &meta.name).is_none_or(|object| object.is_deleting());

        let revision = self.cluster.kubernetes.as_ref().map_or(0, Kubernetes::decisive_revision);
        self.system
            .cache_goes
            .at(revision, || goes("datasets") || goes(&format!("{}runtimes", self.scenario.runtime.flavor().word())))
    }

    /// Whether pods of the cache are on their way out.
    pub(super) fn pods_leave(&self) -> bool {
        let namespace = &self.scenario.dataset.metadata.namespace;
        self.objects("pods").iter().any(|pod| pod.key.namespace == *namespace && pod.is_deleting())
    }

    /// The dataset's row, in a word for messages.
    fn dataset(&self) -> String {
        let meta = &self.scenario.dataset.metadata;
        let dataset = self.object("datasets", &meta.namespace, &meta.name);
        let status = dataset.as_ref().and_then(|dataset| dataset.at("status"));
        status.map_or_else(|| "there is none".into(), ToString::to_string)
    }

    /// What there is not yet of a cache that serves: a bound dataset, a leader with all workers that can start, and mounts for the
    /// workload. Asked for after every slice of time.
    fn lacks(&self) -> Option<Lack> {
        if !self.dataset_serves() {
            return Some(Lack::Dataset);
        }
        let own = &self.scenario.dataset.metadata;
        let unbound = |dataset: &Arc<Object>| {
            (&dataset.key.namespace, &dataset.key.name) != (&own.namespace, &own.name)
                && dataset.at("status.phase").is_none_or(|phase| phase != "Bound")
        };
        if let Some(other) = self.objects("datasets").into_iter().find(unbound) {
            return Some(Lack::Other(other.key.name.clone()));
        }
        let workers = self.cluster.of(Role::Worker).count() - self.system.shortfall.workers;
        if !self.leader_counts(workers) {
            return Some(Lack::Workers(workers));
        }
        let missing = |fuse: &usize| !self.cluster.members[*fuse].running();
        let mut needed = self
            .cluster
            .of(Role::Fuse)
            .filter(|_| self.scenario.spec.workload.has_clients() && self.clients_use_fuse_pods());
        needed.find(missing).map(Lack::Fuse)
    }

    fn describe(&self, lack: &Lack) -> String {
        match lack {
            Lack::Dataset => format!("the dataset is not bound: {}", self.dataset()),
            Lack::Other(name) => format!("dataset {name} is not bound"),
            Lack::Workers(all) => format!("no master serves with all {all} workers"),
            Lack::Fuse(index) => {
                let name = &self.cluster.members[*index].plan.name;
                format!("{name} does not run, and the workload's clients need it")
            }
        }
    }
}

/// What a cache cannot serve without.
enum Lack {
    Dataset,
    /// Another dataset of the manifests.
    Other(String),
    /// So many.
    Workers(usize),
    /// This member.
    Fuse(usize),
}
