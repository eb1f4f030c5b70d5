//! What was acknowledged is there, whatever happened.
#![cfg(target_os = "linux")]

use std::time::Duration;

use openraft_log::{read, serve, write};
use tokio::Sim;
use tokio::time::sleep;

const MEMBERS: [&str; 3] = ["a:7000", "b:7000", "c:7000"];

/// Writes lines, and gives those that were acknowledged.
async fn writer() -> Vec<String> {
    let mut written = Vec::new();
    for n in 0..40 {
        let line = format!("line {n}");
        if write(MEMBERS[n % 3], &line).await.is_ok() {
            written.push(line);
        }
        sleep(Duration::from_millis(200)).await;
    }
    written
}

/// All lines, as soon as somebody leads.
async fn lines() -> Vec<String> {
    loop {
        for member in MEMBERS {
            if let Ok(lines) = read(member).await {
                return lines;
            }
        }
        sleep(Duration::from_secs(1)).await;
    }
}

fn storm(sim: &Sim, careful: bool) {
    for (id, name) in (0..).zip(["a", "b", "c"]) {
        sim.host(name, move || serve(id, MEMBERS.map(String::from).into(), careful));
    }
    sim.run_for(Duration::from_secs(5));
    sim.storm(Duration::from_secs(30));
    let written = sim.run_on("client", writer());
    sim.run_for(Duration::from_secs(30));
    let lines = sim.run(lines());
    let lost: Vec<&String> = written.iter().filter(|line| !lines.contains(line)).collect();
    assert!(lost.is_empty(), "acknowledged and lost: {lost:?}");
}

#[test]
fn no_acknowledged_line_is_lost() {
    tokio::seeds(0..50).run(|sim| storm(sim, true));
}

#[test]
fn a_log_in_memory_loses_some() {
    tokio::seeds(0..50)
        .shrink_for(Duration::from_secs(5))
        .catch_failure("acknowledged and lost", |sim| storm(sim, false));
}
