//! The passes that prove nothing, each beside its twin that does.

use std::net::{TcpListener, TcpStream, UdpSocket};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::{park, sleep};

use stormglass_guest::{self as guest, Guest, Sim, seeds};

use crate::{SEC, accept_and_close, fails_with};

/// Asserts that every seed passes, and that the test fails all the same.
pub fn is_vacuous(part: &str, test: impl Fn(&Sim) + Sync) {
    let result = catch_unwind(AssertUnwindSafe(|| seeds(0..3).run(&test)));

    if std::env::var_os("STORMGLASS_ANSWER").is_some() {
        return result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    }
    let said = result.unwrap_err().downcast::<String>().unwrap();
    assert!(said.contains(part) && !said.contains(" fails:"), "{said}");
}

fn listen() {
    accept_and_close(&TcpListener::bind("0.0.0.0:7000").unwrap());
}

fn dial_often() {
    for _ in 0..20 {
        let _may_fail = TcpStream::connect(std::env::args().nth(1).unwrap());
        sleep(SEC / 5);
    }
}

fn tolerant_client(sim: &Sim, address: &str) {
    guest::server(sim, "store", listen);
    Guest::new().args([address]).background(sim, "client", dial_often);
    sim.steps("[wait: 1s, kill: {target: store, restart_after: 1s}]");
}

#[test]
fn a_client_with_a_wrong_port_is_no_pass() {
    is_vacuous("no server has accepted a connection of `client`", |sim| tolerant_client(sim, "store:7001"));
}

#[test]
fn a_client_with_a_wrong_name_is_no_pass() {
    is_vacuous("of `client`, which looked up the unknown name \"shop\"", |sim| {
        Guest::new().args(["store:7000"]).background(sim, "peer", dial_often);
        tolerant_client(sim, "shop:7000");
    });
}

#[test]
fn a_server_without_a_client_is_no_pass() {
    is_vacuous("nobody has tried to connect", |sim| {
        guest::server(sim, "store", listen);
        sim.steps("[wait: 1s, kill: store]");
    });
}

/// The server has a TCP port too, which nobody needs.
fn client_of_datagrams(sim: &Sim, address: &str) {
    guest::server(sim, "store", || {
        let _socket = UdpSocket::bind("0.0.0.0:7000").unwrap();
        listen();
    });
    Guest::new().args([address]).background(sim, "client", || {
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        for _ in 0..20 {
            let _may_fail = socket.send_to(b"ping", std::env::args().nth(1).unwrap());
            sleep(SEC / 5);
        }
    });
    sim.steps("[wait: 1s, kill: {target: store, restart_after: 1s}]");
}

#[test]
fn a_client_whose_datagrams_arrive_passes() {
    seeds(0..3).run(|sim| client_of_datagrams(sim, "store:7000"));
}

#[test]
fn a_client_whose_datagrams_reach_no_socket_is_no_pass() {
    is_vacuous("of `client`, which dialled", |sim| client_of_datagrams(sim, "store:7001"));
}

#[test]
fn a_step_that_is_written_twice_must_act_twice() {
    is_vacuous("(entry 3 at src/guest/tests/it/evidence.rs:", |sim| {
        guest::server(sim, "store", park);
        sim.steps("[wait: 1s, kill: store, kill: store]");
    });
}

#[test]
fn a_client_with_the_right_address_passes() {
    seeds(0..3).run(|sim| tolerant_client(sim, "store:7000"));
}

#[test]
fn a_server_that_returns_by_itself_fails() {
    fails_with(&["`store`", "a server must keep running"], |sim| {
        guest::server(sim, "store", || eprintln!("no configuration"));
        sim.run_for(SEC);
    });
}

#[test]
fn a_server_may_return_after_sigterm() {
    seeds(0..1).run(|sim| {
        guest::server(sim, "store", || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).unwrap().recv().await;
            });
            println!("stopped in order");
        });

        sim.steps("[wait: 1s, terminate: {target: store, for: 1s}, wait: 2s]");
        assert_eq!(guest::output(sim, "store"), "stopped in order\n");
    });
}

#[test]
fn a_trigger_that_never_fires_is_no_pass() {
    is_vacuous("the moment `saving` did not come", |sim| {
        guest::server(sim, "store", park);
        sim.steps("[moment: {says: saving, within: 2s}, kill: store]");
    });
}

#[test]
fn a_role_that_nobody_takes_is_no_pass() {
    is_vacuous("nobody had the role `leader`", |sim| {
        sim.role("leader", "elected");
        guest::server(sim, "store", park);
        sim.run_for(SEC);
    });
}

#[test]
fn a_mistake_in_the_steps_names_its_entry() {
    fails_with(&["mistake in the test", "entry 2"], |sim| sim.steps("[wait: 1s, kil: store]"));
}

#[test]
fn a_step_that_acts_does_not_stand_in_for_a_storm_that_never_does() {
    is_vacuous("faults had an effect", |sim| {
        guest::server(sim, "store", park);
        sim.steps("[wait: 1s, kill: {target: store, restart_after: 1s}, wait: 2s]");
        sim.storm(3600 * SEC);
    });
}

#[test]
fn a_disk_that_no_storm_takes_is_no_pass() {
    is_vacuous("no storm has taken a disk", |sim| {
        guest::server(sim, "store", park);
        sim.must_survive_disk_loss();
        sim.run_for(SEC);
    });
}
