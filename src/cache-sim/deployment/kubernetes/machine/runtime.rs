//! The machine as the executor of a node: containers are processes of the node's host, and devices and memory are disks of the world.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use stormglass_kube::csi::host::Mounted;
use stormglass_kube::csi::mount::{FileSystem, MountError};
use stormglass_kube::machine::{Base, Executor, Listed, State};
use stormglass_kube::runtime::{
    Answer, ContainerId, ContainerRecord, ContainerSpec, ExecOutput, HttpGet, PodId, RuntimeError, Signal,
};

use super::{Container, Lived, Log, Machine, Own, Spot};
use crate::base::lock;
use crate::deployment::kubernetes::desk::{KillOnDrop, Medium, Order};
use crate::deployment::kubernetes::images::{Launch, app};
use crate::rt::backend::world_now;
use crate::rt::chan::oneshot;
use crate::rt::{Either, select2};

impl Listed for Container {
    fn record(&self) -> &ContainerRecord {
        &self.record
    }

    fn spec(&self) -> &ContainerSpec {
        &self.spec
    }
}

impl Machine {
    /// What a program in the container sees, for a container that runs.
    fn launch_of(&self, id: &ContainerId) -> Option<Launch> {
        let mut state = self.base.state();
        let container = state.container(id).filter(|container| container.runs() && container.process.is_some())?;
        let (spec, log, own_mounts) = (container.spec.clone(), container.log.clone(), container.own_mounts.clone());
        Some(Launch { machine: self.clone(), id: id.clone(), spec, log, own_mounts })
    }
}

impl Executor for Machine {
    type Container = Container;
    type Own = Own;

    fn base(&self) -> &Base<Self> {
        &self.base
    }

    fn host_address(&self, _: &PodId) -> Result<IpAddr, RuntimeError> {
        Ok(self.id.ip.into())
    }

    fn launch(
        &self,
        state: &State<Self>,
        record: ContainerRecord,
        spec: ContainerSpec,
        tell: oneshot::Sender<bool>,
    ) -> Result<Container, RuntimeError> {
        let (id, own_mounts) = (record.id.clone(), state.table.clone());
        let launch = Launch {
            machine: self.clone(),
            id: id.clone(),
            spec: spec.clone(),
            log: Log::default(),
            own_mounts: own_mounts.clone(),
        };
        let launched = self.images.launch(&launch).map_err(RuntimeError::Start)?;
        let code: Arc<Mutex<Option<i32>>> = Arc::default();
        let (kept, main, own) = (code.clone(), launched.program, launch.clone());
        let program = Box::pin(async move {
            own.enter();
            let ended = main.await;
            *lock(&kept) = Some(ended);
        });
        let base = self.base.clone();
        let predecessor = state.containers.iter().rfind(|earlier| earlier.precedes(&spec)).map(Container::root);
        let started = Box::new(move |process| {
            base.state().own.unused_roots.extend(predecessor);
            if let Some(container) = base.state().container(&id) {
                container.process = process;
                if process.is_none() {
                    container.ended(world_now());
                }
            }
            base.bump();
            let _ = tell.send(process.is_some());
        });
        let name = format!("{}/{}", spec.pod.name, spec.name);
        self.desk.leave(Order::Start { host: self.id.host, name, program, started });
        let places = spec.mounts.iter().filter_map(|mount| state.table.resolve(&mount.source).ok());
        let volumes = places.filter_map(|place| match place.fs {
            FileSystem::Device(handle) => Some(handle),
            _ => None,
        });
        let (volumes, log, since, part) = (volumes.collect(), launch.log, world_now(), launched.part);
        Ok(Container {
            record,
            spec,
            process: None,
            part,
            code,
            log,
            own_mounts,
            since,
            until: None,
            oom: false,
            volumes,
        })
    }

    fn signal(&self, container: &Container, signal: Signal) {
        if let Some(process) = container.process {
            self.desk.leave(match signal {
                Signal::Term => Order::Terminate(process),
                Signal::Kill => Order::Kill(process),
            });
        }
    }

    fn exec(&self, id: ContainerId, command: Vec<String>) -> Answer<'_, ExecOutput> {
        Box::pin(async move {
            let launch = self.launch_of(&id).ok_or_else(|| RuntimeError::NotFound(id.0.clone()))?;
            let (tell, told) = oneshot::channel();
            let run = self.images.exec(launch.clone(), command);
            let program = Box::pin(async move {
                launch.enter();
                let output = run.await;
                let _ = tell.send(output);
            });
            let process = self.desk.start(self.id.host, "exec", program).await;
            let process = process.ok_or_else(|| RuntimeError::Unavailable("the machine is going down".into()))?;
            let guard = KillOnDrop::new(&self.desk, process);
            // With the container all that was started in it ends.
            let mut changes = self.changes();
            let gone = async {
                while self.base.state().container(&id).is_some_and(|c| c.runs()) {
                    let _ = changes.changed().await;
                }
            };
            match select2(told, gone).await {
                Either::Left(Ok(output)) => {
                    guard.release();
                    Ok(output)
                }
                _ => Ok(ExecOutput { code: 137, stdout: String::new(), stderr: String::new() }),
            }
        })
    }

    fn log(container: &Container, last: Option<usize>) -> Result<String, RuntimeError> {
        Ok(container.log.read(last))
    }

    fn has_image(&self, name: &str) -> bool {
        self.images.known(name)
    }

    fn removed(own: &mut Own, containers: Vec<Container>) {
        own.past.extend(containers.iter().filter(|container| container.process.is_some()).map(Lived::of));
        own.unused_roots.extend(containers.iter().map(Container::root));
    }

    /// The probes of an application's pod are answered here: pods have no addresses in the world.
    fn listens(&self, ip: IpAddr, port: u16) -> Option<Result<(), RuntimeError>> {
        let state = self.base.state();
        let there = |container: &&Container| {
            state.sandboxes.iter().any(|own| own.sandbox.ip == ip && own.sandbox.id == container.spec.sandbox)
        };
        if port == 80
            && state.containers.iter().filter(there).any(|container| container.runs() && app::is_nginx(&container.spec))
        {
            return Some(Ok(()));
        }
        let own_network = ip != self.id.ip && state.sandboxes.iter().any(|own| own.sandbox.ip == ip);
        own_network.then(|| Err(RuntimeError::Connect(format!("dial tcp {ip}:{port}: connect: connection refused"))))
    }

    fn answers(&self, request: &HttpGet) -> Option<Result<u16, RuntimeError>> {
        let status = if matches!(&*request.path, "/" | "/index.html") { 200 } else { 404 };
        self.listens(request.ip, request.port).map(|listens| listens.map(|()| status))
    }

    fn on_disk(&self, path: &str) -> Result<String, MountError> {
        match self.find(path) {
            Ok(Spot::Disk(path)) => Ok(path),
            Ok(Spot::Fuse(..)) => Err(MountError::Io(path.into())),
            Err(_) => Err(MountError::NotConnected(path.into())),
        }
    }

    /// The world shows the disk at the target of its first mount. That happens whole or not at all, as in a kernel, also when nobody
    /// waits for it any more.
    fn mount(&self, fs: FileSystem, target: String, read_only: bool) -> Mounted<'_, ()> {
        Box::pin(async move {
            let medium = match &fs {
                FileSystem::Tmpfs { limit, .. } => Medium::Memory(*limit),
                FileSystem::Device(handle) if !self.base.state().own.shown.contains_key(&fs) => {
                    Medium::Volume(handle.clone())
                }
                _ => {
                    self.base.state().table.mount(fs, &target, read_only);
                    return Ok(());
                }
            };
            let (base, at) = (self.base.clone(), target.clone());
            let shown = move || {
                let mut state = base.state();
                state.own.shown.insert(fs.clone(), at.clone());
                state.table.mount(fs, &at, read_only);
            };
            self.desk.mount(self.id.host, &target, medium, shown).await
        })
    }

    fn unmounted(&self, fs: Option<FileSystem>) -> Mounted<'_, ()> {
        Box::pin(async move {
            let gone = {
                let state = &mut *self.base.state();
                state.own.end_unused_sessions(&state.table);
                let used = |fs: &FileSystem| state.table.mounts().iter().any(|mount| mount.place.fs == *fs);
                fs.filter(|fs| !used(fs)).and_then(|fs| state.own.shown.remove(&fs))
            };
            match gone {
                Some(at) => self.desk.unmount(self.id.host, &at).await,
                None => Ok(()),
            }
        })
    }
}
