//! Readers and writers in a storm: whatever happens to the servers, the values are those of one register.
#![cfg(target_os = "linux")]

use std::time::Duration;

use replicated_kv::{Client, serve};
use tokio::Sim;
use tokio::history::{History, NoOrder, Register, Value};
use tokio::time::sleep;

type Log = History<Value<String>, String>;

async fn work(mut client: Client, log: Log, pause: Duration) {
    for turn in 0..30 {
        let value = format!("{}-{turn}", client.number);
        if turn % 3 == 0 {
            let call = log.call(client.number, Value::Write(value.clone()));
            if client.write("x", &value).await.is_ok() {
                call.returned(value);
            }
        } else {
            let call = log.call(client.number, Value::Read);
            if let Ok(value) = client.read("x").await {
                call.returned(value);
            }
        }
        sleep(pause).await;
    }
}

fn storm(sim: &Sim, careful: bool) -> Result<(), NoOrder<Value<String>, String>> {
    let servers = ["a", "b", "c"];
    servers.iter().for_each(|name| sim.host(name, serve));
    let log = Log::default();
    for number in 0..4 {
        let client = Client { servers: servers.map(String::from).into(), number, careful, counted: 0 };
        let pause = sim.chance(&format!("pause {number}")).duration(Duration::ZERO, Duration::from_millis(200));
        sim.client(&format!("client-{number}"), work(client, log.clone(), pause));
    }
    sim.storm(Duration::from_secs(10));
    sim.run_for(Duration::from_secs(60));
    log.check(&Register::default())
}

#[test]
fn no_read_goes_back() {
    tokio::seeds(0..200).must_reach("replicas disagree").run(|sim| storm(sim, true));
}

#[test]
fn without_its_second_step_a_read_goes_back() {
    // Prints the shrunk plan, and leaves it with its timeline in target/stormglass.
    tokio::seeds(0..200).catch_failure("no linearization exists", |sim| storm(sim, false));
}
