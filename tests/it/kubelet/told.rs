//! What a kubelet tells of its pods again: what did not get through, and what somebody else wrote over.

use std::net::SocketAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use serde_json::json;
use stormglass_kube::client::Patch;
use stormglass_lab::rt::time::Duration;

use super::double::Play;
use super::{Stage, condition, restarts, steady};
use crate::relay::Relay;

#[test]
fn a_pod_that_others_called_unready_is_ready_again_at_the_next_round() {
    let stage = Stage::new(8, &[("app:1", steady())]);
    stage.create("a", 0, "app:1", json!({}), json!({}));
    stage.run_until(30);
    let before = stage.pod("a").unwrap();
    let reasons = before.status.as_ref().unwrap().conditions.iter().flatten().filter(|c| c.reason.is_some());
    assert_eq!(reasons.count(), 0, "a condition that turned good has lost its reason: {before:?}");
    stage.run_until(90);
    let quiet = stage.pod("a").unwrap();
    assert_eq!(quiet.metadata.resource_version, before.metadata.resource_version, "what is shown is not told again");

    // As the node lifecycle controller does when a node is silent.
    let unready = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
    stage.ask(move |client| async move {
        client.patch_status::<Pod>("default", "a", &Patch::Strategic(unready)).await.unwrap();
    });
    assert_eq!(condition(&stage.pod("a").unwrap(), "Ready"), "False");
    stage.run_until(stage.secs() + 11);
    let after = stage.pod("a").unwrap();
    assert_eq!(after.status, quiet.status);
}

#[test]
fn what_did_not_get_through_is_told_however_long_it_took() {
    for minutes in [1, 30] {
        let crash = Play { exits: Some((Duration::from_secs(30), 1)), ..steady() };
        let stage = Stage::new(9, &[("crash:1", crash)]);
        let (relay, host) = (Arc::new(Relay::default()), stage.lab.world.add_host("relay", [10, 0, 0, 102].into()));
        let program = relay.clone().run(SocketAddr::from(([10, 0, 0, 102], 6443)));
        stage.lab.world.start(host, "relay", Box::pin(program)).unwrap();
        stage.lab.world.kill(stage.kubelets[0]);
        stage.start_kubelet(0, "relay:6443");
        stage.create("a", 0, "crash:1", json!({}), json!({}));
        stage.run_until(20);
        relay.lose("PATCH ");
        stage.run_until(20 + minutes * 60);
        let (told, starts) = (restarts(&stage.pod("a").unwrap()), stage.machines[0].starts("a").len());
        assert!(told == 0 && starts > 1, "{told} {starts}");
        relay.lose_nothing();
        stage.run_until(35 + minutes * 60);
        let starts = stage.machines[0].starts("a").len();
        assert_eq!(restarts(&stage.pod("a").unwrap()) as usize, starts - 1, "{minutes} min");
    }
}
