//! Runs unmodified Rust programs and executables as the pods of a simulated Kubernetes.
//!
//! A test registers its `main` as an image and applies its own manifests. The API server, scheduler, controllers and kubelets are those of
//! Stormglass; each container is a [guest], and each pod a host of the [`Sim`] with its own address.
//!
//! ```no_run
//! # use std::time::Duration;
//! # fn serve() {}
//! # fn check((): ()) {}
//! # const MANIFEST: &str = "";
//! use stormglass_pods::{Cluster, guest};
//!
//! guest::seeds(0..100).run(|sim| {
//!     let cluster = Cluster::new(sim, 3);
//!     cluster.register("example/kv", serve);
//!     cluster.apply(MANIFEST);
//!     cluster.kubectl("rollout status statefulset/kv")?;
//!     cluster.full_storm(Duration::from_secs(120));
//!     sim.run_for(Duration::from_secs(120));
//!     cluster.kubectl("rollout status statefulset/kv")?;
//!     guest::call(sim, check, ());
//!     Ok::<_, String>(())
//! });
//! ```
//!
//! `docs/how-to/pods.md` lists what is simulated, and the limits.

mod faults;

use std::process::Termination;

use stormglass_guest::lab::sim::mistake;
pub use stormglass_guest::{self as guest, Guest, Sim};
use stormglass_programs_kube::{Launch, Process, Program};

pub use self::faults::Kind;

/// A Kubernetes cluster in a simulation. Its nodes are the hosts `node-1`, `node-2` and so on, and its control plane is `apiserver`.
pub struct Cluster<'s> {
    sim: &'s Sim,
    inner: stormglass_programs_kube::Cluster,
}

impl<'s> Cluster<'s> {
    /// Starts a cluster with so many nodes, and a default StorageClass of cloud disks, `standard`. A simulation can have one cluster.
    pub fn new(sim: &'s Sim, nodes: usize) -> Self {
        Self { sim, inner: stormglass_programs_kube::Cluster::start(sim, nodes) }
    }

    /// Registers `main` as an image. A name without a tag stands for all its tags.
    pub fn register<T: Termination + 'static>(&self, image: &str, main: fn() -> T) {
        self.register_with(image, Guest::new(), main);
    }

    /// As [`Self::register`], with the files, environment and limits of `guest`. The pod's spec adds to them.
    pub fn register_with<T: Termination + 'static>(&self, image: &str, guest: Guest, main: fn() -> T) {
        let settings = guest.clone().parts().0.clone();
        let start = move |sim: &Sim, launch: Launch| -> Process {
            let mut guest = if launch.may_crash { guest.clone().may_panic() } else { guest.clone() };
            let (settings, name) = guest.parts();
            *settings = launch.settings;
            *name = launch.name;
            Box::pin(guest.start(sim, main))
        };
        self.inner.register(image, Program::Linked(settings, Box::new(start)));
    }

    /// Registers real programs as an image. The command of `executable` is its entry point, which a container's `command` replaces.
    /// Probes, hooks and `kubectl exec` can run any program in it.
    pub fn register_executable(&self, image: &str, executable: guest::Executable) {
        self.inner.register(image, Program::Executable(executable.into_settings()));
    }

    /// Lets the containers of an image panic or exit with an error; the kubelet restarts them. Without it, that fails the test.
    pub fn may_crash(&self, image: &str) {
        self.inner.may_crash(image);
    }

    /// `kubectl apply` of one or several YAML documents. It fails the test if one is refused.
    pub fn apply(&self, manifest: &str) {
        self.inner.apply(self.sim, manifest).unwrap_or_else(|why| mistake(&why));
    }

    /// Runs `kubectl` with these words, which spaces separate, and lets time pass until it ends.
    ///
    /// # Errors
    /// What kubectl prints when it fails.
    pub fn kubectl(&self, command: &str) -> Result<String, String> {
        self.kubectl_args(command.split_whitespace())
    }

    /// As [`Self::kubectl`], for words that have spaces, such as `["exec", "db-0", "--", "sh", "-c", "ls /data"]`.
    ///
    /// # Errors
    /// What kubectl prints when it fails.
    pub fn kubectl_args(&self, args: impl IntoIterator<Item: Into<String>>) -> Result<String, String> {
        self.inner.kubectl(self.sim, args.into_iter().map(Into::into).collect())
    }
}
