//! Each Rust name of `stormglass-pods` that the manual shows. Users rely on these names and on their types.
//!
//! A name that is removed or retyped breaks the build of this file. Other tests check what the names do.

use std::time::Duration;

use stormglass_pods::guest::Executable;
use stormglass_pods::guest::lab::sim::Fault;
use stormglass_pods::{Cluster, Guest, Kind, Sim, guest};

use crate::{SEC, deployment};

#[test]
fn a_cluster_runs_a_registered_image() {
    guest::seeds(0..1).run(|sim| {
        let cluster = Cluster::new(sim, 1);
        cluster.register("quiet", std::thread::park);
        cluster.register_with("configured", Guest::new().env("MODE", "fast"), || {
            guest::remember("mode", &std::env::var("MODE").unwrap());
            std::thread::park();
        });
        cluster.apply(&deployment("[{name: a, image: quiet}, {name: b, image: configured}]"));
        sim.run_for(20 * SEC);

        let nodes: String = cluster.kubectl("get nodes")?;
        assert!(nodes.contains("node-1"), "{nodes}");
        assert_eq!(guest::recall::<String>("mode").as_deref(), Some("fast"));
        Ok::<(), String>(())
    });
}

#[test]
fn images_faults_and_storms() {
    /// The methods of a cluster have the lifetime of its simulation, which only a function can name.
    fn methods<'s>(_: Option<&'s Sim>) {
        let _: fn(&Cluster<'s>, &str, Executable) = Cluster::register_executable;
        let _: fn(&Cluster<'s>, &str) = Cluster::may_crash;

        let _: [fn(&Cluster<'s>, &str); 2] = [Cluster::delete_pod, Cluster::rolling_update];
        let _: [fn(&Cluster<'s>, &str) -> Fault<'s>; 3] = [Cluster::drain, Cluster::taint, Cluster::restore_volumes];

        let _: [fn(&Cluster<'s>, Duration); 2] = [Cluster::full_storm, Cluster::storm];
        let _: [fn(&Cluster<'s>, &[&str], Duration); 2] = [Cluster::full_storm_without, Cluster::storm_named];
        let _: fn(&Cluster<'s>, &[Kind], Duration) = Cluster::storm_of;
    }
    methods(None);

    let _: [Kind; 9] = [
        Kind::DeletePod,
        Kind::Drain,
        Kind::Taint,
        Kind::RollingUpdate,
        Kind::PowerLoss,
        Kind::Kill,
        Kind::Freeze,
        Kind::Partition,
        Kind::RestoreVolumes,
    ];
}
