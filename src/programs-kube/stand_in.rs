//! A container that runs no program, and only becomes ready. It stands in for a server that an operator manages.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;
use stormglass_kernel::Exit;
use stormglass_kube::runtime::ContainerSpec;
use stormglass_lab::rt::signal::terminated;
use stormglass_lab::rt::time::sleep;

use crate::images::Process;
use crate::plane::list;
use crate::pod::SIGTERM;

/// The time of an init container, of a Job's container, and of a command.
const WORK: Duration = Duration::from_millis(100);

/// The container in the pod's spec, and whether that container is meant to keep running.
fn container_in<'p>(pod: &'p Value, name: &str) -> (&'p Value, bool) {
    let find = |key: &str| list(&pod["spec"][key]).iter().find(|own| own["name"] == name);

    match find("initContainers") {
        Some(container) => (container, container["restartPolicy"] == "Always"),
        None => (find("containers").unwrap_or(&Value::Null), pod["spec"]["restartPolicy"] == "Always"),
    }
}

/// Each command succeeds, and prints nothing.
pub fn command() -> Process {
    Box::pin(async {
        sleep(WORK).await;
        Exit::Code(0)
    })
}

pub fn first_process(pod: &Value, spec: &ContainerSpec) -> Process {
    let (_, keeps_running) = container_in(pod, &spec.name);
    if !keeps_running {
        return command();
    }

    Box::pin(async {
        let _cannot_fail_in_a_simulation = terminated().await;
        Exit::Signal(SIGTERM)
    })
}

/// The ports that the kubelet calls for the container's probes and hooks.
pub fn probed_ports(pod: &Value, spec: &ContainerSpec) -> BTreeSet<u16> {
    let (container, _) = container_in(pod, &spec.name);
    let probes = ["livenessProbe", "readinessProbe", "startupProbe"].map(|key| &container[key]);
    let hooks = ["postStart", "preStop"].map(|key| &container["lifecycle"][key]);

    let mut ports = BTreeSet::new();
    for handler in probes.into_iter().chain(hooks) {
        for port in ["grpc", "httpGet", "tcpSocket"].map(|key| &handler[key]["port"]) {
            ports.extend(port.as_u64().and_then(|number| u16::try_from(number).ok()));
            ports.extend(port.as_str().and_then(|name| spec.ports.get(name)));
        }
    }
    ports
}
