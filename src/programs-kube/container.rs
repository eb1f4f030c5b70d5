//! One container of a pod: what the runtime makes of its spec, its first process, and the commands beside that process.
//!
//! Nothing here depends on the kind of node. So the pods of this package and the pods of real Alluxio use it alike.

use std::rc::Rc;

use serde_json::Value;
use stormglass_kernel::Exit;
use stormglass_kernel::container::Container as View;
use stormglass_kernel::ending::ChildCrashes;
use stormglass_kernel::settings::{Capture, Input, Settings, Tail};
use stormglass_kube::runtime::{ContainerSpec, ExecOutput};
use stormglass_lab::base::HostId;
use stormglass_lab::sim::Reporter;

use crate::context::{Context, is_on_host_network};
use crate::network::Directory;

pub const KILLED: i32 = 128 + 9;

/// Where a container runs.
pub struct Placement<'a> {
    /// The pod's object.
    pub pod: &'a Value,
    pub spec: &'a ContainerSpec,
    /// The name of a pod that has a network of its own.
    pub hostname: String,
    pub node: &'a str,
    /// The node's host, if the pod's processes run on another host.
    pub node_host: Option<HostId>,
    pub directory: Rc<Directory>,
    /// The variables of the Services.
    pub variables: Vec<(String, String)>,
}

/// A container that still lacks its root and its mounts. Its node adds those to `view`.
pub struct Unmounted {
    pub settings: Settings,
    pub view: View,
    input: Input,
}

/// A container that can start.
pub struct Container {
    /// What all of its processes have in common.
    pub settings: Settings,
    pub view: Rc<View>,
    /// The output of its first process.
    pub capture: Rc<Capture>,
    input: Input,
}

/// The output of a command beside a container's first process.
pub struct CommandOutput(Rc<Capture>);

/// The code that the kubelet sees. `exit` is none for a process that was killed from outside.
pub const fn code_of(exit: Option<Exit>) -> i32 {
    match exit {
        Some(Exit::Code(code)) => code as i32,
        Some(Exit::Signal(signal)) => 128 + signal,
        _ => KILLED,
    }
}

/// The container's own variables win over those of the Services, and may refer to them, as its arguments may.
fn set_variables(settings: &mut Settings, of_services: Vec<(String, String)>, spec: &ContainerSpec) {
    let expand = |text: &String| {
        let known = of_services.iter().filter(|_| text.contains("$("));
        known.fold(text.clone(), |text, (name, value)| text.replace(&format!("$({name})"), value))
    };
    let own = Vec::from_iter(spec.env.iter().map(|own| (own.name.clone(), expand(&own.value))));
    settings.args = settings.args.iter().map(expand).collect();

    for (name, value) in of_services.into_iter().chain(own) {
        settings.set_variable(name, value);
    }
}

impl Unmounted {
    /// Applies a pod's spec to the program in `settings`.
    ///
    /// # Errors
    /// Why the kubelet refuses the container.
    pub fn new(mut settings: Settings, placement: Placement<'_>, reporter: &Reporter) -> Result<Self, String> {
        let Placement { pod, spec, mut hostname, node, node_host, directory, variables } = placement;
        let context = Context::new(pod, spec);

        set_variables(&mut settings, variables, spec);
        if let Some(directory) = &spec.working_dir {
            settings.set_directory(directory);
        }
        context.set_identity(reporter, &mut settings)?;

        let mut network_host = None;
        if is_on_host_network(pod) {
            hostname = node.into();
            network_host = node_host;
        }

        let view = context.view(&hostname, directory, network_host);
        let full_name = context.full_name(&hostname).filter(|_| pod["spec"]["setHostnameAsFQDN"] == true);
        settings.set_hostname(full_name.unwrap_or(hostname));

        Ok(Self { settings, view, input: context.input() })
    }

    /// `log` gets both streams of the first process.
    pub fn finish(self, log: Tail, child_crashes: ChildCrashes) -> Container {
        let view = Rc::new(self.view);
        let capture = Rc::new(Capture { both: log, child_crashes, ..Capture::default() });
        let settings = Settings { container: Some(view.clone()), capture: Some(capture.clone()), ..self.settings };

        Container { settings, view, capture, input: self.input }
    }
}

impl Container {
    pub fn first_process(&self) -> Settings {
        Settings { init: true, input: self.input, ..self.settings.clone() }
    }

    /// The process of a probe, of a hook or of `kubectl exec`.
    pub fn command(&self, args: Vec<String>, child_crashes: ChildCrashes) -> (Settings, CommandOutput) {
        let capture = Rc::new(Capture { quiet: true, child_crashes, ..Capture::default() });
        let settings = Settings { args, capture: Some(capture.clone()), ..self.settings.clone() };

        (settings, CommandOutput(capture))
    }
}

impl CommandOutput {
    /// What the kubelet gets once the command has ended.
    pub fn after(&self, exit: Option<Exit>) -> ExecOutput {
        let [stdout, stderr] = self.0.streams.each_ref().map(Tail::text);
        ExecOutput { code: code_of(exit), stdout, stderr }
    }
}
