//! A node as the kubelet's container runtime, and the probes of its pods.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use stormglass_guest::lab::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use stormglass_guest::lab::rt::net::TcpStream;
use stormglass_guest::lab::rt::time::{sleep, wall};
use stormglass_kube::kube::runtime::{
    Answer, ContainerId, ContainerRecord, ContainerRuntime, ContainerSpec, ExecOutput, Exit, HttpGet, Image,
    RuntimeError, Sandbox, SandboxId, SandboxSpec, SandboxStatus, Signal,
};

use crate::node::{Node, Order, State};

/// How long containerd takes for an image that is near, and for a container.
const PULL: Duration = Duration::from_secs(2);
const START: Duration = Duration::from_millis(300);

impl State {
    pub fn container(&mut self, id: &ContainerId) -> Option<&mut ContainerRecord> {
        self.sandboxes.iter_mut().flat_map(|sandbox| &mut sandbox.containers).find(|container| container.id == *id)
    }
}

impl Node {
    /// Leaves an order, and waits until it is carried out.
    async fn order(&self, order: Order) {
        self.with(|state| state.orders.push(order));
        self.until(|state| state.orders.is_empty().then_some(())).await;
    }

    async fn refuse<T>(&self, what: String) -> Result<T, RuntimeError> {
        self.order(Order::Refuse(what.clone())).await;
        Err(RuntimeError::Unavailable(what))
    }
}

async fn status_of(HttpGet { ip, port, path, headers }: HttpGet) -> io::Result<u16> {
    let mut stream = TcpStream::connect((ip, port).into()).await?;
    let has_host = headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("host"));
    let headers = headers.into_iter().chain((!has_host).then(|| ("Host".into(), format!("{ip}:{port}"))));
    let headers: String = headers.map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    stream.write_all(format!("GET {path} HTTP/1.1\r\n{headers}Connection: close\r\n\r\n").as_bytes()).await?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).await?;
    line.split(' ')
        .nth(1)
        .and_then(|code| code.trim().parse().ok())
        .ok_or_else(|| io::Error::other("malformed HTTP response"))
}

fn unreachable(error: io::Error) -> RuntimeError {
    RuntimeError::Connect(error.to_string())
}

impl ContainerRuntime for Node {
    fn list(&self) -> Answer<'_, Vec<SandboxStatus>> {
        Box::pin(async { Ok(self.with(|state| state.sandboxes.clone())) })
    }

    fn run_sandbox(&self, spec: SandboxSpec) -> Answer<'_, Sandbox> {
        Box::pin(async move {
            if spec.host_network {
                return self.refuse(format!("pod {} has `hostNetwork`", spec.pod)).await;
            }
            Ok(self.with(|state| {
                let mut ready = state.sandboxes.iter().filter(|status| status.ready).map(|status| &status.sandbox);
                if let Some(known) = ready.find(|known| (&known.pod, known.attempt) == (&spec.pod, spec.attempt)) {
                    return known.clone();
                }
                state.count += 1;
                let ([.., high, low], id) =
                    (state.count.to_be_bytes(), SandboxId(format!("{}-{}", self.name, state.count)));
                let ip = Ipv4Addr::new(172, 16 + high % 16, self.number, low).into();
                let sandbox = Sandbox { id: id.clone(), pod: spec.pod, attempt: spec.attempt, ip };
                state.hostnames.insert(id, spec.hostname);
                state.sandboxes.push(SandboxStatus { sandbox: sandbox.clone(), ready: true, containers: Vec::new() });
                sandbox
            }))
        })
    }

    fn stop_sandbox(&self, id: SandboxId) -> Answer<'_, ()> {
        Box::pin(async move {
            self.with(|state| state.sandboxes.iter_mut().for_each(|status| status.ready &= status.sandbox.id != id));
            self.order(Order::Stop(id)).await;
            Ok(())
        })
    }

    fn remove_sandbox(&self, id: SandboxId) -> Answer<'_, ()> {
        Box::pin(async move {
            self.stop_sandbox(id.clone()).await?;
            self.with(|state| state.sandboxes.retain(|status| status.sandbox.id != id));
            Ok(())
        })
    }

    fn images(&self) -> Answer<'_, Vec<Image>> {
        Box::pin(async { Ok(self.with(|state| state.images.values().cloned().collect())) })
    }

    fn pull_image(&self, name: String) -> Answer<'_, Image> {
        Box::pin(async move {
            if !self.with(|state| state.images.contains_key(&name)) {
                sleep(PULL).await;
            }
            Ok(self.with(|state| state.images.entry(name.clone()).or_insert(Image { name, size: 64 << 20 }).clone()))
        })
    }

    fn start_container(&self, spec: ContainerSpec) -> Answer<'_, ContainerId> {
        Box::pin(async move {
            sleep(START).await;
            self.with(|state| {
                state.count += 1;
                let id = ContainerId(format!("containerd://{}-{}", self.name, state.count));
                let status =
                    state.sandboxes.iter_mut().find(|status| status.ready && status.sandbox.id == spec.sandbox);
                let containers = &mut status.ok_or_else(|| RuntimeError::NotFound(spec.sandbox.0.clone()))?.containers;
                let (name, image) = (spec.name.clone(), spec.image.clone());
                containers.push(ContainerRecord {
                    id: id.clone(),
                    name,
                    attempt: spec.attempt,
                    image,
                    started: wall(),
                    exit: None,
                });
                state.orders.push(Order::Start(id.clone(), Box::new(spec)));
                Ok(id)
            })
        })
    }

    fn wait(&self, id: ContainerId) -> Answer<'_, Exit> {
        Box::pin(self.until(move |state| match state.container(&id) {
            Some(container) => container.exit.clone().map(Ok),
            None => Some(Err(RuntimeError::NotFound(id.0.clone()))),
        }))
    }

    fn signal(&self, id: ContainerId, signal: Signal) -> Answer<'_, ()> {
        Box::pin(async move {
            self.order(Order::Signal(id, signal)).await;
            Ok(())
        })
    }

    fn exec(&self, _: ContainerId, command: Vec<String>) -> Answer<'_, ExecOutput> {
        let program = command.into_iter().next().unwrap_or_default();
        Box::pin(self.refuse(format!("a probe, a hook or `kubectl exec` runs `{program}` in a container")))
    }

    fn http_get(&self, request: HttpGet) -> Answer<'_, u16> {
        Box::pin(async { status_of(request).await.map_err(unreachable) })
    }

    fn tcp_connect(&self, ip: IpAddr, port: u16) -> Answer<'_, ()> {
        Box::pin(async move { TcpStream::connect((ip, port).into()).await.map(drop).map_err(unreachable) })
    }

    fn logs(&self, _: ContainerId, _: Option<usize>) -> Answer<'_, String> {
        Box::pin(async { Err(RuntimeError::Unavailable("use `guest::output` with the pod's name".into())) })
    }
}
