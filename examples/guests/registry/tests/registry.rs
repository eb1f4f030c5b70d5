//! The registry as a StatefulSet, while its pods are drained, evicted, updated and killed.
#![allow(clippy::disallowed_methods, reason = "guests are ordinary programs")]

use std::time::Duration;

use registry::{Error, Query};
use stormglass_pods::guest::{self, seeds};
use stormglass_pods::{Cluster, Guest, Sim};

const SEC: Duration = Duration::from_secs(1);

fn replica(number: u64) -> String {
    format!("registry-{}.registry.default:7000", number % 3)
}

/// Adds numbers through each replica in turn, and returns those that were acknowledged.
#[tokio::main]
async fn add() -> Result<Vec<u64>, Error> {
    let mut acknowledged = Vec::new();
    for number in 0..30 {
        let added = registry::client(&replica(number))?.add(Query { number, local: false }).await;
        acknowledged.extend(added.is_ok().then_some(number));
        tokio::time::sleep(2 * SEC).await;
    }
    Ok(acknowledged)
}

/// Every replica takes a new number, and finds every acknowledged one.
#[tokio::main]
async fn check(acknowledged: Vec<u64>) -> Result<(), Error> {
    for index in 0..3 {
        let mut client = registry::client(&replica(index))?;
        client
            .add(Query { number: 100 + index, local: false })
            .await
            .map_err(|status| format!("replica {index}: {}", status.message()))?;
        for number in acknowledged.iter().copied() {
            assert!(client.find(Query { number, local: false }).await?.into_inner().found, "{number} is lost");
        }
    }
    Ok(())
}

fn in_a_storm(sim: &Sim, image: Guest) -> Result<(), Error> {
    let cluster = Cluster::new(sim, 3);
    cluster.register_with("example/registry", image, registry::main);
    cluster.apply(include_str!("../registry.yaml"));
    cluster.kubectl("rollout status statefulset/registry")?;
    cluster.storm(60 * SEC);
    let acknowledged = guest::call(sim, |()| add().unwrap(), ());
    sim.run_for(10 * SEC);
    cluster.kubectl("rollout status statefulset/registry --timeout=20m")?;
    sim.run_for(15 * SEC);
    Ok(guest::call(sim, |numbers| check(numbers).map_err(|error| error.to_string()), acknowledged)?)
}

#[test]
fn it_serves_again_and_loses_nothing() {
    seeds(0..6).run(|sim| in_a_storm(sim, Guest::new()));
}

#[test]
fn addresses_that_are_resolved_once_are_caught() {
    seeds(0..100)
        .shrink_for(10 * SEC)
        .catch_failure("no peer answers", |sim| in_a_storm(sim, Guest::new().env("REGISTRY_BUG", "1")));
}
