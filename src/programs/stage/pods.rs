//! The manifests of a scenario on the simulated Kubernetes.

use std::time::Duration;

use stormglass_kernel::runtime::{Reference, matches};
use stormglass_lab::__private::{Planned, Targets};
use stormglass_lab::Sim;
use stormglass_lab::sim::mistake;
use stormglass_programs_kube::{Cluster, GROUPS, PROGRAMS, Program, Programs};

use super::Stage;

/// Three replicas that avoid each other can then leave a tainted node.
pub const NODES: usize = 4;
/// The controllers have made their first pods after this time at the latest.
const FIRST_PODS: Duration = Duration::from_secs(30);
/// Separates a pattern from the index of a match. No name of a pod has it.
const NTH: char = '#';

impl Stage {
    pub(super) fn start_cluster(&self, sim: &Sim) {
        let started = Cluster::start_with(sim, self.scenario.nodes.unwrap_or(NODES), self.control_plane().as_ref());
        let cluster = self.cluster.get_or_init(|| started);
        let taken = sim.host_names();
        cluster.set_booting(true);

        for (name, image) in &self.images.named {
            if self.scenario.is_stand_in(name) {
                cluster.register(name, Program::StandIn);
                continue;
            }

            cluster.register(name, Program::Executable(self.defaults_of(image)));
            if self.may_image_crash(name) {
                cluster.may_crash(name);
            }
        }

        let objects = self.scenario.deployment.objects.iter().map(|object| (object.place.clone(), object.text.clone()));
        cluster.apply_all(sim, &Vec::from_iter(objects), self.ready_within()).unwrap_or_else(|why| {
            let unready = cluster.unready(sim.now()).into_iter().filter(|_| self.scenario.control_plane.is_some());
            mistake(&unready.fold(why, |text, (name, why)| format!("{text}\n  `{name}` is not ready: {why}")))
        });

        for condition in self.scenario.conditions().unwrap_or_else(|why| mistake(&why)) {
            cluster.require(sim, condition).unwrap_or_else(|why| mistake(&format!("ready: {why}")));
        }

        // A storm needs pods to aim at.
        let deadline = sim.now() + FIRST_PODS;
        while cluster.names("pods").is_empty() && sim.now() < deadline {
            sim.run_for(Duration::from_millis(100));
        }
        if cluster.names("pods").is_empty() {
            mistake("the manifests start no pod");
        }

        for program in self.scenario.all_programs() {
            let needs_own_host = program.image.is_some();
            if let Some(host) =
                program.hosts.iter().find(|host| taken.contains(host) || needs_own_host && self.may_be_pod(host))
            {
                mistake(&format!("`{host}` belongs to the cluster; only a program without an `image` runs in a pod"));
            }
        }
        self.join_cluster_dns(sim);
    }

    /// What the programs of a real control plane start with.
    fn control_plane(&self) -> Option<Programs> {
        let plane = self.scenario.control_plane.as_ref()?;

        let mut programs = Programs::new();
        for program in PROGRAMS {
            let mut settings = self.defaults_of(&self.images.named[&plane.programs.image_of(program)]);
            settings.args = vec![program.into()];
            // Go then has the fewest threads, and an image's own user could not write to the host's disk.
            settings.set_cpus(1);
            settings.user = [0; 2];

            for (path, text) in self.scenario.files.iter().filter(|_| program == "kubectl") {
                settings.add_file(path, text.text().as_bytes());
            }
            programs.insert(program, settings);
        }
        Some(programs)
    }

    fn may_image_crash(&self, name: &str) -> bool {
        [name, Reference::parse(name).repository].iter().any(|name| self.scenario.may_crash.contains(*name))
    }

    pub(super) fn has_image_that_may_crash(&self, pod: &str) -> bool {
        let Some(own) = self.container(pod).and_then(|place| place.settings.image) else { return false };
        self.images.named.iter().any(|(name, image)| image.digest() == own.digest() && self.may_image_crash(name))
    }

    /// The first pod that matches. `*` stands for any text, since the pods of a Deployment have random names.
    pub(super) fn pod_named(&self, pattern: &str) -> Option<String> {
        self.cluster()?.names("pods").into_iter().find(|pod| self.stands_for(pattern, pod))
    }

    /// The pattern of the Deployment `db` also matches the pods of `db-2`, and does not stand for them.
    fn stands_for(&self, pattern: &str, pod: &str) -> bool {
        let deployment = &self.scenario.deployment;
        let set = deployment.services.iter().find(|(_, hosts)| hosts.iter().any(|host| host == pattern));
        matches(pattern, pod) && set.is_none_or(|(name, _)| deployment.service_of(pod) == Some(name))
    }

    /// As [`Self::pod_named`], but a pod whose main container runs comes first. Of the replicas of an operator, the one
    /// that has last written to the API is the active one.
    pub(super) fn running_pod_named(&self, sim: &Sim, pattern: &str) -> Option<String> {
        let is_nth = pattern.contains(NTH);
        let (pattern, index, writers) = match pattern.split_once(NTH) {
            Some((own, nth)) => (own, nth.parse().unwrap_or(0), Vec::new()),
            None => (pattern, 0, self.cluster().map(Cluster::activity).unwrap_or_default().writers),
        };

        let is_meant = |pod: &str| if is_nth { matches(pattern, pod) } else { self.stands_for(pattern, pod) };
        let is_running = |pod: &String| is_meant(pod) && self.incarnation(sim, pod).is_some();
        let running = writers.into_iter().rev().chain(self.servers()).filter(is_running).nth(index);
        running.or_else(|| self.pod_named(pattern).filter(|_| index == 0))
    }

    /// A pattern that stands for the running pod with this index among those that match.
    pub fn nth_match(pattern: &str, index: usize) -> String {
        format!("{}*{NTH}{index}", pattern.trim_end_matches('*'))
    }

    /// Whether a server comes back under its name. Only the pods of Deployments, DaemonSets and Jobs do not.
    pub fn has_lasting_name(&self, server: &str) -> bool {
        self.cluster().is_none_or(|cluster| cluster.keeps_its_name(server))
    }

    /// Whether the name is that of a pod, or of one that a StatefulSet can come to have.
    pub(super) fn may_be_pod(&self, name: &str) -> bool {
        let Some(cluster) = self.cluster() else { return false };
        let (pod, namespace) = name.split_at(name.find('.').unwrap_or(name.len()));
        let set = pod
            .rsplit_once('-')
            .filter(|(_, ordinal)| ordinal.parse::<u32>().is_ok())
            .map(|(set, _)| format!("{set}{namespace}"));

        name.contains(['*', '/'])
            || self.pod_named(name).is_some()
            || set.is_some_and(|set| cluster.names("statefulsets").contains(&set))
    }

    /// The step with the names that the cluster has for its targets. It fails for a target that the cluster does not have.
    pub fn aim(&self, sim: &Sim, step: &Planned) -> Result<Planned, String> {
        let mut step = step.clone();
        let Some(cluster) = self.cluster() else { return Ok(step) };

        if let Planned::Moment(moment) = &mut step {
            for name in &mut moment.on {
                self.aim_at(name, Targets::Host, sim, cluster)?;
            }
        }
        if let Some(act) = step.act_mut() {
            let targets = act.kind.targets;
            for name in act.names_mut() {
                self.aim_at(name, targets, sim, cluster)?;
            }
        }
        Ok(step)
    }

    fn aim_at(&self, target: &mut String, targets: Targets, sim: &Sim, cluster: &Cluster) -> Result<(), String> {
        let is_role = self.scenario.roles.contains_key(target.split('/').next().unwrap_or_default());
        if is_role && targets != Targets::Set {
            return Ok(());
        }
        if target == "kube-apiserver" {
            // That is its name in scenarios of the cache.
            *target = "apiserver".into();
        }

        let sets = |kind: &str| Vec::from_iter(cluster.names(kind).iter().map(|name| format!("{kind}/{name}")));
        let groups = || GROUPS.map(String::from).to_vec();
        let mut known = match targets {
            Targets::Set => ["statefulset", "deployment", "daemonset"].map(sets).concat(),
            Targets::Pod | Targets::Nothing => Vec::new(),
            Targets::Node => cluster.nodes(),
            Targets::Nodes => [cluster.nodes(), groups()].concat(),
            Targets::Machine => [cluster.nodes(), cluster.components()].concat(),
            Targets::ApiClient => [cluster.nodes(), cluster.components(), groups()].concat(),
            Targets::Host | Targets::Link | Targets::Container => sim.host_names(),
        };
        let takes_pods = targets != Targets::Set;
        if takes_pods {
            known.extend(cluster.names("pods"));
        }
        known.sort();
        known.dedup();

        let name =
            if targets == Targets::Container { target.split('/').next().unwrap_or_default() } else { target.as_str() };
        let may_come = takes_pods && !name.contains(['*', '/']) && self.may_be_pod(name);
        let may_be_made = takes_pods && !self.scenario.changes().is_empty();
        if may_come || may_be_made || known.iter().any(|own| matches(name, own)) {
            return Ok(());
        }
        Err(format!("there is no `{target}` for this step; there are: {}", known.join(", ")))
    }
}
