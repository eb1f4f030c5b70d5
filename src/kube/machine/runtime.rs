//! The machine as a kubelet's container runtime.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::{Executor, Listed, Machine, http};
use crate::rt::chan::oneshot;
use crate::rt::net::TcpStream;
use crate::rt::time::{sleep, wall};
use crate::runtime::{
    Answer, ContainerId, ContainerRecord, ContainerRuntime, ContainerSpec, ExecOutput, Exit, HttpGet, Image,
    RuntimeError, Sandbox, SandboxId, SandboxSpec, SandboxStatus, Signal,
};

/// Bytes that every image is said to have.
const IMAGE_BYTES: u64 = 256 << 20;

fn not_found(id: &ContainerId) -> RuntimeError {
    RuntimeError::NotFound(id.0.clone())
}

fn runs_in(container: &impl Listed, sandbox: &SandboxId) -> bool {
    container.record().exit.is_none() && container.spec().sandbox == *sandbox
}

impl<E: Executor> Machine<E> {
    /// The address of the `n`-th pod with a network of its own: `172.16.{node}.{n}`, as the Alluxio document shows.
    fn pod_ip(&self, n: u32) -> IpAddr {
        let [_, _, high, low] = n.to_be_bytes();
        Ipv4Addr::new(172, 16 + (high % 16), self.0.base().number, low).into()
    }

    /// Ends what runs in a sandbox.
    fn stop(&self, id: &SandboxId) {
        let mut state = self.0.base().state();
        state.sandboxes.iter_mut().filter(|s| s.sandbox.id == *id).for_each(|s| s.ready = false);
        state
            .containers
            .iter()
            .filter(|c| runs_in(*c, id))
            .for_each(|container| self.0.signal(container, Signal::Kill));
        self.0.stopped(id);
    }

    /// Puts the container on the list, and has it started. Returns where the answer will be.
    fn enlist(&self, spec: ContainerSpec) -> Result<(ContainerId, oneshot::Receiver<bool>), RuntimeError> {
        let mut state = self.0.base().state();
        if !state.sandboxes.iter().any(|s| s.sandbox.id == spec.sandbox && s.ready) {
            return Err(RuntimeError::NotFound(spec.sandbox.0));
        }
        state.next += 1;
        let id = ContainerId(format!("containerd://{}-{}", self.0.base().name, state.next));
        let (name, image, (tell, told)) = (spec.name.clone(), spec.image.clone(), oneshot::channel());
        let record =
            ContainerRecord { id: id.clone(), name, attempt: spec.attempt, image, started: wall(), exit: None };
        let container = self.0.launch(&state, record, spec, tell)?;
        state.containers.push(container);
        Ok((id, told))
    }
}

impl<E: Executor> ContainerRuntime for Machine<E> {
    fn list(&self) -> Answer<'_, Vec<SandboxStatus>> {
        Box::pin(async {
            let state = self.0.base().state();
            let records = |sandbox: &SandboxStatus| {
                let own = state.containers.iter().filter(|c| c.spec().sandbox == sandbox.sandbox.id);
                SandboxStatus { containers: own.map(|c| c.record().clone()).collect(), ..sandbox.clone() }
            };
            Ok(state.sandboxes.iter().map(records).collect())
        })
    }

    fn run_sandbox(&self, spec: SandboxSpec) -> Answer<'_, Sandbox> {
        Box::pin(async move {
            let mut state = self.0.base().state();
            let same = |s: &&SandboxStatus| s.ready && s.sandbox.pod == spec.pod && s.sandbox.attempt == spec.attempt;
            if let Some(there) = state.sandboxes.iter().find(same) {
                return Ok(there.sandbox.clone());
            }
            state.next += 1;
            let ip = if spec.host_network { self.0.host_address(&spec.pod)? } else { self.pod_ip(state.next) };
            let id = SandboxId(format!("sandbox-{}", state.next));
            state.hostnames.insert(id.clone(), spec.hostname);
            let sandbox = Sandbox { id, pod: spec.pod, attempt: spec.attempt, ip };
            state.sandboxes.push(SandboxStatus { sandbox: sandbox.clone(), ready: true, containers: Vec::new() });
            Ok(sandbox)
        })
    }

    fn stop_sandbox(&self, id: SandboxId) -> Answer<'_, ()> {
        Box::pin(async move {
            self.stop(&id);
            Ok(())
        })
    }

    fn remove_sandbox(&self, id: SandboxId) -> Answer<'_, ()> {
        Box::pin(async move {
            self.stop(&id);
            // What still runs is forgotten only once it has ended: nothing may run that is not listed.
            let mut changes = self.0.base().changes();
            while self.0.base().state().containers.iter().any(|c| runs_in(c, &id)) {
                let _ = changes.changed().await;
            }
            let mut state = self.0.base().state();
            state.sandboxes.retain(|s| s.sandbox.id != id);
            let (gone, kept) = std::mem::take(&mut state.containers).into_iter().partition(|c| c.spec().sandbox == id);
            state.containers = kept;
            state.hostnames.remove(&id);
            E::removed(&mut state.own, gone);
            drop(state);
            self.0.base().bump();
            Ok(())
        })
    }

    fn images(&self) -> Answer<'_, Vec<Image>> {
        Box::pin(async {
            let state = self.0.base().state();
            Ok(state.images.iter().map(|name| Image { name: name.clone(), size: IMAGE_BYTES }).collect())
        })
    }

    fn pull_image(&self, name: String) -> Answer<'_, Image> {
        Box::pin(async move {
            if !self.0.base().state().images.contains(&name) {
                sleep(self.0.base().times.pull).await;
                if !self.0.has_image(&name) {
                    let why = format!("failed to resolve reference \"{name}\": {name}: not found");
                    return Err(RuntimeError::Pull(why));
                }
                self.0.base().state().images.insert(name.clone());
            }
            Ok(Image { name, size: IMAGE_BYTES })
        })
    }

    fn start_container(&self, spec: ContainerSpec) -> Answer<'_, ContainerId> {
        Box::pin(async move {
            sleep(self.0.base().times.start).await;
            let mut changes = self.0.base().changes();
            while self.0.base().state().held.contains(&spec.pod.uid) {
                let _ = changes.changed().await;
            }
            let (id, told) = self.enlist(spec)?;
            match told.await {
                Ok(true) => Ok(id),
                _ => Err(RuntimeError::Unavailable("the machine is going down".into())),
            }
        })
    }

    fn wait(&self, id: ContainerId) -> Answer<'_, Exit> {
        Box::pin(async move {
            let mut changes = self.0.base().changes();
            loop {
                if let Some(exit) =
                    self.0.base().state().container(&id).ok_or_else(|| not_found(&id))?.record().exit.clone()
                {
                    return Ok(exit);
                }
                if changes.changed().await.is_err() {
                    return Err(not_found(&id));
                }
            }
        })
    }

    fn signal(&self, id: ContainerId, signal: Signal) -> Answer<'_, ()> {
        Box::pin(async move {
            if let Some(container) = self.0.base().state().container(&id).filter(|c| c.record().exit.is_none()) {
                self.0.signal(container, signal);
            }
            Ok(())
        })
    }

    fn exec(&self, id: ContainerId, command: Vec<String>) -> Answer<'_, ExecOutput> {
        self.0.exec(id, command)
    }

    fn http_get(&self, request: HttpGet) -> Answer<'_, u16> {
        Box::pin(async move {
            match self.0.answers(&request) {
                Some(status) => status,
                None => http::get(&request).await.map_err(RuntimeError::Connect),
            }
        })
    }

    fn tcp_connect(&self, ip: IpAddr, port: u16) -> Answer<'_, ()> {
        Box::pin(async move {
            if let Some(listens) = self.0.listens(ip, port) {
                return listens;
            }
            let connected = TcpStream::connect(SocketAddr::new(ip, port)).await;
            connected.map(drop).map_err(|error| RuntimeError::Connect(format!("connect: {error}")))
        })
    }

    fn logs(&self, id: ContainerId, last: Option<usize>) -> Answer<'_, String> {
        Box::pin(async move {
            let mut state = self.0.base().state();
            let container = state.container(&id).ok_or_else(|| not_found(&id))?;
            E::log(container, last)
        })
    }
}
