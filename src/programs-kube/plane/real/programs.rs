//! The command lines of the control plane's programs. Each starts again after an exit, as a static pod does.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use stormglass_kernel::Executable;
use stormglass_kernel::settings::{Capture, Settings};
use stormglass_lab::Sim;
use stormglass_lab::rt::select2;
use stormglass_lab::rt::time::sleep;
use stormglass_lab::sim::mistake;
use stormglass_lab::world::engine::{Latency, LinkRule};

use super::pki::{ADMIN_TOKEN, node_token};
use super::{Programs, READY_WITHIN, Shared, api, gateway, kubelet_port};
use crate::images::kernel;
use crate::node::{MOST_NODES, name_of_node};
use crate::plane::{API_SERVER, CONTROLLER_MANAGER, SCHEDULER, USER};

/// The name of a program, and of its host.
pub const ETCD: &str = "etcd";
const KUBE_APISERVER: &str = "kube-apiserver";
/// The programs that a scenario must bring.
pub const PROGRAMS: [&str; 5] = [ETCD, KUBE_APISERVER, CONTROLLER_MANAGER, SCHEDULER, "kubectl"];

const RESTART_AFTER: Duration = Duration::from_secs(1);
/// The API server asks etcd thousands of times while it boots. The two usually share a machine.
const LINK_TO_ETCD: Duration = Duration::from_micros(50);

/// With its ServiceCIDR controller, the API server of 1.34 spins at each start: kubernetes/kubernetes#137398.
/// The three programs must emulate one version, or no pod is scheduled.
const AGAINST_SPIN: [&str; 2] = ["--emulated-version=1.33", "--feature-gates=MultiCIDRServiceAllocator=false"];

pub struct Launcher<'a> {
    shared: &'a Arc<Shared>,
    programs: &'a Programs,
    version_flags: &'static [&'static str],
    log: Rc<Log>,
}

#[derive(Default)]
struct Log {
    /// By host: what its latest program has printed.
    captures: RefCell<BTreeMap<&'static str, Rc<Capture>>>,
    first_exit: RefCell<Option<String>>,
}

impl<'a> Launcher<'a> {
    pub fn new(sim: &Sim, shared: &'a Arc<Shared>, programs: &'a Programs) -> Self {
        let version = Executable::from(programs[KUBE_APISERVER].clone()).args(["--version"]).run_on(sim, USER);
        if !version.stdout.starts_with("Kubernetes") {
            let advice = "the programs of a folder must be statically linked, and for x86-64";
            mistake(&format!("control_plane: `{KUBE_APISERVER} --version` ended with {}; {advice}", version.exit));
        }

        let version_flags = if version.stdout.contains("v1.34.") { &AGAINST_SPIN[..] } else { &[] };
        Self { shared, programs, version_flags, log: Rc::default() }
    }

    /// Starts etcd, and the API server with its gateway.
    pub fn start_api(&self, sim: &Sim) {
        let etcd_url = format!("http://{ETCD}:2379");
        let mut etcd = self.programs[ETCD].clone();
        etcd.add_args(["--data-dir=/var/lib/etcd", "--listen-client-urls=http://0.0.0.0:2379"]);
        etcd.add_args([
            format!("--advertise-client-urls={etcd_url}"),
            "--listen-peer-urls=http://127.0.0.1:2380".into(),
        ]);
        self.keep_running(sim, ETCD, etcd, std::future::pending);

        let mut server = self.settings(KUBE_APISERVER);
        server.add_args([
            format!("--etcd-servers={etcd_url}"),
            format!("--secure-port={}", api::PORT),
            format!("--kubelet-port={}", kubelet_port::PORT),
        ]);
        server.add_args([
            "--authorization-mode=Node,RBAC",
            "--allow-privileged",
            "--token-auth-file=/pki/tokens",
            "--tls-cert-file=/pki/server.crt",
            "--tls-private-key-file=/pki/server.key",
            "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
            "--service-account-key-file=/pki/account.pub",
            "--service-account-signing-key-file=/pki/account.key",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--kubelet-preferred-address-types=InternalIP",
            // The Service `kubernetes` leads to the gateway.
            "--endpoint-reconciler-type=none",
        ]);

        let shared = self.shared.clone();
        self.keep_running(sim, API_SERVER, server, move || gateway::serve(shared.clone()));

        let world = &sim.lab().world;
        let [etcd, server] = [ETCD, API_SERVER].map(|host| sim.machine(host).0);
        for (from, to) in [(etcd, server), (server, etcd)] {
            world.set_link(from, to, Some(LinkRule { latency: Latency::Const(LINK_TO_ETCD), ..world.default_link() }));
        }
    }

    /// Both call kube-apiserver itself, and not its gateway.
    pub fn start_controllers(&self, sim: &Sim) {
        for name in [CONTROLLER_MANAGER, SCHEDULER] {
            let mut settings = self.settings(name);
            settings.add_file("/pki/kubeconfig", self.shared.pki.kubeconfig(api::PORT).as_bytes());
            settings.add_args(["--kubeconfig=/pki/kubeconfig", "--secure-port=0", "--leader-elect=false"]);

            if name == CONTROLLER_MANAGER {
                settings
                    .add_args(["--root-ca-file=/pki/ca.crt", "--service-account-private-key-file=/pki/account.key"]);
            }
            self.keep_running(sim, name, settings, std::future::pending);
        }
    }

    /// Lets time pass until the controllers have done their first work.
    pub fn await_controllers(&self, sim: &Sim, have_worked: impl Fn() -> bool) {
        let deadline = sim.now() + READY_WITHIN;

        while !have_worked() {
            if let Some(why) = self.first_exit().or_else(|| (sim.now() > deadline).then(|| self.last_words())) {
                mistake(&format!("control_plane: the controllers did not start: {why}"));
            }
            sim.run_for(Duration::from_millis(100));
        }
    }

    fn settings(&self, program: &str) -> Settings {
        let pki = &self.shared.pki;
        let mut tokens = format!("{ADMIN_TOKEN},admin,1,system:masters\n");
        for node in (1..=MOST_NODES).map(name_of_node) {
            tokens += &format!("{},system:node:{node},{node},system:nodes\n", node_token(&node));
        }

        let mut settings = self.programs[program].clone();
        settings.add_args(self.version_flags.iter().copied());
        for (name, content) in [
            ("ca.crt", &pki.authority),
            ("server.crt", &pki.certificate),
            ("server.key", &pki.key),
            ("account.key", &pki.account_key),
            ("account.pub", &pki.account_public_key),
            ("tokens", &tokens),
        ] {
            settings.add_file(&format!("/pki/{name}"), content.as_bytes());
        }
        settings
    }

    /// The future of `beside` runs for as long as each start of the program does. The programs are not under test, so
    /// their lines stay out of the trace, and their exits are only counted.
    fn keep_running<F: Future<Output = Infallible> + 'static>(
        &self,
        sim: &Sim,
        host: &'static str,
        settings: Settings,
        beside: impl Fn() -> F + Clone + 'static,
    ) {
        let kernel = kernel(sim);
        let reporter = sim.reporter();
        let log = self.log.clone();

        sim.host(host, move || {
            let kernel = kernel.clone();
            let reporter = reporter.clone();
            let log = log.clone();
            let settings = settings.clone();
            let beside = beside.clone();

            async move {
                loop {
                    let capture = Rc::new(Capture { quiet: true, ..Capture::default() });
                    log.captures.borrow_mut().insert(host, capture.clone());

                    let program =
                        kernel.clone().execute(Settings { capture: Some(capture.clone()), ..settings.clone() });
                    let stormglass_lab::rt::Either::Left((exit, was_asked_to_stop)) = select2(program, beside()).await;
                    if was_asked_to_stop {
                        return;
                    }

                    let why = format!("`{host}` ended with {}", capture.failure(exit));
                    log.first_exit.borrow_mut().get_or_insert(why);
                    reporter.count("restarts of the control plane's programs", 1);
                    sleep(RESTART_AFTER).await;
                }
            }
        });
    }

    /// How the first program has ended that did so by itself.
    pub fn first_exit(&self) -> Option<String> {
        self.log.first_exit.borrow().clone()
    }

    pub fn last_words(&self) -> String {
        let mut text = format!("it had {READY_WITHIN:?}");
        for (host, capture) in self.log.captures.borrow().iter() {
            text +=
                &format!("\n  last line of `{host}`: {}", capture.both.text().lines().next_back().unwrap_or_default());
        }
        text
    }
}
