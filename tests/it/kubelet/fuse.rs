//! Fluid's node plugin on a machine: recoveries that race unpublishes, and unpublishes of mounts whose fuse is dead.

use std::future::{Future, ready};
use std::sync::{Arc, Mutex};

use stormglass_kube::client::EventType;
use stormglass_kube::csi::driver::{CsiDriver, CsiError, Unpublish, Unstage};
use stormglass_kube::csi::fluid::{FluidPlugin, FluidPluginConfig, PluginApi, Told};
use stormglass_lab::base::{Seed, lock};
use stormglass_lab::world::engine::glass::Glass;
use stormglass_lab::world::lab::Lab;
use stormglass_planted::{Bug, plant};

use super::double::Double;

const FUSE: &str = "/runtime-mnt/alluxio/default/hbase/alluxio-fuse";
const POD: &str = "/var/lib/kubelet/pods/u1/volumes/kubernetes.io~csi/default-hbase/mount";

/// The label of every volume's fuse, if it is cleaned up on demand, and all that was done.
#[derive(Default)]
struct Api {
    on_demand: bool,
    done: Mutex<Vec<String>>,
}

impl Api {
    fn note(&self, done: String) -> Told<'_, ()> {
        lock(&self.done).push(done);
        Box::pin(ready(Ok(())))
    }
}

impl PluginApi for Api {
    fn label(&self, key: String, value: Option<String>) -> Told<'_, ()> {
        self.note(format!("{key}={}", value.unwrap_or_default()))
    }
    fn clean_label<'a>(&'a self, volume: &'a str) -> Told<'a, Option<String>> {
        Box::pin(ready(Ok(self.on_demand.then(|| format!("fluid.io/f-{volume}")))))
    }
    fn event<'a>(&'a self, volume: &'a str, _: EventType, reason: &'a str, _: String) -> Told<'a, ()> {
        self.note(format!("{volume}: {reason}"))
    }
}

/// What `story` gives of a machine with a fuse that died and came back, and with a bind of the dead one.
fn with<T, F>(bugs: &[Bug], story: impl FnOnce(Double, FluidPlugin) -> F) -> T
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    with_api(Arc::new(Api::default()), bugs, story)
}

fn with_api<T, F>(api: Arc<Api>, bugs: &[Bug], story: impl FnOnce(Double, FluidPlugin) -> F) -> T
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let _plant = plant(bugs).unwrap();
    let machine = Double::new(1, &[]);
    machine.kernel(|table| {
        let dead = table.mount_fuse(FUSE, "fuse-0");
        table.bind(FUSE, POD, true).unwrap();
        table.fuse_died(dead);
        table.mount_fuse(FUSE, "fuse-1");
    });
    let plugin = FluidPlugin::new(FluidPluginConfig::default(), Arc::new(machine.clone()), api);
    let lab = Lab::new(Seed(1), Glass::plain(Seed(1)));
    let host = lab.world.add_host("node", [10, 0, 0, 1].into());
    let out = Arc::new(Mutex::new(None));
    let (told, story) = (out.clone(), story(machine, plugin));
    let program = async move {
        let end = story.await;
        *lock(&told) = Some(end);
    };
    lab.world.start(host, "plugin", Box::pin(program)).unwrap();
    lab.world.run_until(lab.world.world_now() + stormglass_lab::rt::time::Duration::from_secs(1));
    assert!(lab.world.panics().is_empty(), "{:?}", lab.world.panics());
    lock(&out).take().unwrap()
}

#[test]
fn a_recovery_mounts_nothing_after_an_unpublish() {
    let story = |machine: Double, plugin: FluidPlugin| async move {
        machine.unmount_after_a_look(POD);
        plugin.recover().await.unwrap();
        machine.table().at(POD).len()
    };
    assert_eq!(with(&[], story), 0);
    assert_eq!(with(&[Bug::RecoveryWithoutLock], story), 1, "F-08");
}

#[test]
fn a_broken_bind_is_mended() {
    let answers = with(&[], |machine, plugin| async move {
        let before = machine.table().resolve(POD).is_ok();
        plugin.recover().await.unwrap();
        (before, machine.table().resolve(POD).is_ok())
    });
    assert_eq!(answers, (false, true));
}

#[test]
fn what_a_dead_fuse_left_behind_can_be_unpublished() {
    let story = |machine: Double, plugin: FluidPlugin| async move {
        let done: Result<(), CsiError> = plugin.unpublish(Unpublish { target: POD.into() }).await;
        (done.is_ok(), machine.table().at(POD).len())
    };
    assert_eq!(with(&[], story), (true, 0));
    assert_eq!(with(&[Bug::UnpublishNeedsFuse], story), (false, 1), "F-10");
}

#[test]
fn a_recovery_is_told_of_its_dataset_and_a_stack_that_is_too_high_is_cut_first() {
    let api = Arc::new(Api::default());
    with_api(api.clone(), &[], |machine, plugin| async move {
        plugin.recover().await.unwrap();
        plugin.recover().await.unwrap();
        machine.kernel(|table| {
            for _ in 0..FluidPluginConfig::default().stack_most {
                table.bind(FUSE, POD, true).unwrap();
            }
            table.mount_fuse(FUSE, "fuse-2");
        });
        plugin.recover().await.unwrap();
        assert_eq!(machine.table().at(POD).len(), 2);
    });
    let told = ["FuseRecoverSucceed", "UnmountDuplicateMountpoint", "FuseRecoverSucceed"];
    assert_eq!(*lock(&api.done), told.map(|reason| format!("default-hbase: {reason}")));
}

#[test]
fn a_fuse_goes_with_the_last_mount_only_if_its_runtime_says_so() {
    for (on_demand, used, taken) in [(true, false, true), (true, true, false), (false, false, false)] {
        let api = Arc::new(Api { on_demand, ..Api::default() });
        let done = with_api(api.clone(), &[], move |_, plugin| async move {
            if !used {
                plugin.unpublish(Unpublish { target: POD.into() }).await.unwrap();
            }
            let (handle, staging) = ("default-hbase".to_string(), String::new());
            plugin.unstage(Unstage { handle, staging }).await.is_ok()
        });
        assert_eq!(done, !used, "a fuse in use is asked for again later");
        let labels: &[&str] = if taken { &["fluid.io/f-default-hbase="] } else { &[] };
        assert_eq!(*lock(&api.done), labels);
    }
}
