//! An API server that answers badly, as its clients see it.

use stormglass_kube::apiserver::ApiFailure;
use stormglass_kube::trouble::{Trouble, TroubleId};

use super::*;

/// Every request of the node, from now on.
fn spoil(server: &ApiServer, how: ApiFailure) -> TroubleId {
    let chance = Seed(1).stream("test", 0);
    server.troubles.begin(Trouble { whom: [10, 0, 0, 1].into(), how, odds: (1, 1), chance })
}

#[test]
fn an_error_does_not_tell_whether_a_change_was_made() {
    for (how, answered, made, seconds) in
        [(ApiFailure::Error, false, false, 0), (ApiFailure::Lost, false, true, 0), (ApiFailure::Slow, true, true, 5)]
    {
        let bench = bench(1, ApiServerConfig::default());
        let id = spoil(&bench.server, how);
        let seen = bench.run(async {
            let began = Instant::now();
            (Client::new(API).create(&pod("a")).await.is_ok(), began.elapsed().as_secs())
        });
        let there = bench.server.look(|store| store.find_word("pods", "default", "a").is_some());
        assert_eq!((seen, there, bench.server.troubles.hits(id)), ((answered, seconds), made, 1), "{how:?}");
    }
}

#[test]
fn behind_a_conflict_is_a_write_and_who_reads_it_gets_through() {
    let bench = bench(1, ApiServerConfig::default());
    spoil(&bench.server, ApiFailure::Conflict);
    bench.run(async {
        let client = Client::new(API);
        let made = client.create(&pod("a")).await.unwrap();
        assert!(client.replace(&*made).await.unwrap_err().is_conflict());
        let newer = client.get::<Pod>("default", "a").await.unwrap();
        assert_ne!(newer.metadata.resource_version, made.metadata.resource_version);
        client.replace(&newer).await.unwrap();
    });
}

#[test]
fn a_namesake_that_came_while_a_watch_was_expired_is_another_object() {
    let bench = bench(1, ApiServerConfig::default());
    let server = bench.server.clone();
    bench.run(async move {
        let client = Client::new(API);
        let informer = Informer::<Pod>::all(&client);
        informer.synced().await;
        let mut events = informer.subscribe();
        let first = client.create(&pod("a")).await.unwrap();
        assert!(matches!(events.recv().await, Some(InformerEvent::Added(_))));
        spoil(&server, ApiFailure::Expired);
        client.delete::<Pod>("default", "a", &DeleteParams::default().grace_period(0)).await.unwrap();
        let second = client.create(&pod("a")).await.unwrap();
        sleep(Duration::from_millis(100)).await;
        assert_eq!(informer.get("default", "a"), Some(first.clone()), "its cache is stale");
        assert!(matches!(events.recv().await, Some(InformerEvent::Deleted(pod)) if pod == first));
        assert!(matches!(events.recv().await, Some(InformerEvent::Added(pod)) if pod == second));
    });
}
