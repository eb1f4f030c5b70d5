//! What Fluid's controllers and its DataLoad ask of real Alluxio.
//!
//! Differs: one Java client stands for the `alluxio` commands in their containers. Readiness and the leader come from the masters' logs,
//! and the sizes from the scenario.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex};

use stormglass_kube::fluid::probe::{Answer, CacheProbe, Capacity, Content, PodRef, ProbeError, UnderStoreMount};
use stormglass_kube::fluid::tool::CacheTool;

use super::Outside;
use crate::base::lock;
use crate::deployment::kubernetes::machine::{Container, Machine, Part};

impl Outside {
    fn request(&self, words: &[impl ToString]) -> Answer<'static, Vec<String>> {
        let command = words[0].to_string();
        let answer = (self.ask)(words.iter().map(ToString::to_string).collect());
        Box::pin(async move { answer.await.map_err(|message| ProbeError::Failed { command, message }) })
    }

    /// A command of `alluxio fs`, by its class.
    fn shell(&self, words: &[&str]) -> Answer<'static, ()> {
        let answer = self.request(&[&["shell"], words].concat());
        Box::pin(async move { answer.await.map(drop) })
    }
}

/// A scenario with a DataBackup is refused before it runs.
fn no_backup<T: Send + 'static>() -> Answer<'static, T> {
    Box::pin(ready(Err(ProbeError::Failed {
        command: "backup".into(),
        message: "real Alluxio runs no DataBackup".into(),
    })))
}

impl CacheTool for Outside {
    fn exists<'a>(&'a self, path: &'a str) -> Answer<'a, bool> {
        Box::pin(async move { self.request(&["stat", path]).await.map(|_| true) })
    }

    fn load_metadata<'a>(&'a self, path: &'a str) -> Answer<'a, ()> {
        self.shell(&["LoadMetadata", "-R", "-F", path])
    }

    fn set_replication<'a>(&'a self, path: &'a str, max: u32) -> Answer<'a, ()> {
        self.shell(&["SetReplication", "--max", &max.to_string(), "-R", path])
    }

    fn load<'a>(&'a self, path: &'a str, replication: u32) -> Answer<'a, ()> {
        self.shell(&["DistributedLoad", "--replication", &replication.to_string(), path])
    }

    fn backup<'a>(&'a self, _: &'a str) -> Answer<'a, ()> {
        no_backup()
    }

    fn count(&self) -> Answer<'_, Content> {
        no_backup()
    }

    fn write<'a>(&'a self, _: &'a str, _: &'a str) -> Answer<'a, ()> {
        no_backup()
    }
}

/// As `ExecProbe`, it answers only while the pod that is asked runs and some master serves.
pub(super) struct LoggedProbe(pub Arc<Outside>, pub Arc<Mutex<BTreeMap<String, Machine>>>);

impl LoggedProbe {
    /// The pod of a running master that is picked by its name, and by whether it serves.
    fn master(&self, picks: impl Fn(&str, bool) -> bool) -> Option<String> {
        let picked = |container: &Container| {
            let Part::Master(observer, _) = &container.part else { return None };
            let name = &container.spec.pod.name;
            (container.runs() && picks(name, observer.look(|facts| facts.serving.is_some()))).then(|| name.clone())
        };
        lock(&self.1).values().find_map(|machine| machine.containers(|all| all.iter().find_map(picked)))
    }

    fn answer<T: Send + 'static>(&self, pod: &PodRef, with: impl FnOnce(String) -> T) -> Answer<'static, T> {
        let leader = self.master(|name, _| name == pod.name).and_then(|_| self.master(|_, serves| serves));
        Box::pin(std::future::ready(leader.map(with).ok_or_else(|| ProbeError::Unreachable(pod.name.clone()))))
    }
}

impl CacheProbe for LoggedProbe {
    fn ready<'a>(&'a self, master: &'a PodRef) -> Answer<'a, ()> {
        self.answer(master, drop)
    }

    fn mounts<'a>(&'a self, master: &'a PodRef) -> Answer<'a, Vec<String>> {
        Box::pin(async move {
            self.ready(master).await?;
            let mut mounts = self.0.mounts.clone();
            if mounts.values().any(Option::is_some) {
                let made = self.0.request(&["mounts"]).await?;
                mounts.retain(|path, request| request.is_none() || made.contains(path));
            }
            Ok(mounts.into_keys().collect())
        })
    }

    fn mount<'a>(&'a self, master: &'a PodRef, mount: &'a UnderStoreMount) -> Answer<'a, ()> {
        Box::pin(async move {
            if !self.mounts(master).await?.contains(&mount.path)
                && let Some(Some(request)) = self.0.mounts.get(&mount.path)
            {
                self.0.request(request).await?;
            }
            Ok(())
        })
    }

    fn unmount<'a>(&'a self, master: &'a PodRef, _: &'a str) -> Answer<'a, ()> {
        self.ready(master)
    }

    fn count<'a>(&'a self, master: &'a PodRef) -> Answer<'a, Content> {
        self.answer(master, |_| self.0.content)
    }

    fn capacity<'a>(&'a self, master: &'a PodRef) -> Answer<'a, Capacity> {
        self.answer(master, |_| self.0.capacity)
    }

    fn leader<'a>(&'a self, master: &'a PodRef) -> Answer<'a, String> {
        self.answer(master, |leader| leader)
    }

    fn backup_info<'a>(&'a self, master: &'a PodRef, _: &'a str) -> Answer<'a, Content> {
        self.count(master)
    }

    fn free<'a>(&'a self, master: &'a PodRef) -> Answer<'a, ()> {
        self.ready(master)
    }
}
