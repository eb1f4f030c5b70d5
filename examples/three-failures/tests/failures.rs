//! A leader crash, a taint and a restore of volumes, each as one test of the service in `src/lib.rs`.
#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use stormglass_pods::guest::{self, seeds};
use stormglass_pods::{Cluster, Sim};
use three_failures as orders;

fn deploy(sim: &Sim) -> Result<Cluster<'_>, String> {
    let cluster = Cluster::new(sim, 4);
    cluster.register("example/orders", orders::main);
    cluster.apply(include_str!("../orders.yaml"));
    cluster.kubectl("rollout status statefulset/orders")?;

    // The name of the last pod resolves a little later.
    cluster.steps("[wait: 10s]");
    Ok(cluster)
}

fn list(sim: &Sim) -> Option<Vec<u32>> {
    guest::call(sim, |()| orders::list(), ())
}

#[test]
fn another_replica_takes_over_when_the_leader_crashes() {
    seeds(0..2).run(|sim| {
        sim.role("leader", "is the leader");
        let cluster = deploy(sim)?;
        let first_leader = sim.holder("leader");
        assert!(guest::call(sim, orders::place, 1));

        cluster.steps("[power_loss: leader, wait: 10s]");

        assert!(sim.holder("leader").is_some_and(|leader| Some(leader) != first_leader));
        assert!(guest::call(sim, orders::place, 2));
        assert_eq!(list(sim), Some(vec![1, 2]));
        Ok::<(), String>(())
    });
}

#[test]
fn a_replica_takes_its_orders_along_when_a_taint_moves_it() {
    seeds(0..2).run(|sim| {
        let cluster = deploy(sim)?;
        let node = || cluster.kubectl("get pod orders-0 -o jsonpath={.spec.nodeName}");
        let first_node = node()?;
        assert!(guest::call(sim, orders::place, 1));

        cluster.steps("[taint: orders-0, wait: 60s]");

        assert_ne!(node()?, first_node);
        assert!(guest::call(sim, orders::place, 2));
        assert_eq!(list(sim), Some(vec![1, 2]));
        Ok::<(), String>(())
    });
}

#[test]
fn only_a_restore_of_all_volumes_loses_orders() {
    seeds(0..2).run(|sim| {
        let cluster = deploy(sim)?;
        assert!(guest::call(sim, orders::place, 1));
        for pod in ["orders-0", "orders-1", "orders-2"] {
            cluster.steps(&format!("[snapshot_volumes: {{target: {pod}, name: nightly}}]"));
        }
        assert!(guest::call(sim, orders::place, 2));

        for (pod, kept) in [("orders-0", vec![1, 2]), ("orders-1", vec![1, 2]), ("orders-2", vec![1])] {
            cluster.steps(&format!("[restore_volumes: {{target: {pod}, name: nightly}}, wait: 20s]"));
            assert_eq!(list(sim), Some(kept));
        }
        assert!(guest::call(sim, orders::place, 3));
        Ok::<(), String>(())
    });
}
