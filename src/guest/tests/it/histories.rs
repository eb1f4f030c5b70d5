//! Guests record a history, and the test checks it.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread::{park, sleep};
use std::time::Duration;

use stormglass_guest::lab::history::{Change, History, Map, NoOrder, Register, Value};
use stormglass_guest::{self as guest, Guest, Sim, seeds};

use crate::{MS, SEC, fails_with};

/// The request that reads the register. Any other byte is a value to write.
const READ: u8 = 0;

fn register() -> History<Value<u8>, u8> {
    guest::history("register")
}

/// Serves a register of one byte. With `SKIP_SYNC`, it acknowledges a write that a power loss can undo.
fn serve() -> io::Result<()> {
    let syncs = std::env::var_os("SKIP_SYNC").is_none();
    let mut file = File::options().write(true).open("/value")?;

    // A killed process may have left a value that is not yet durable.
    file.sync_data()?;

    for mut stream in TcpListener::bind("0.0.0.0:7000")?.incoming().flatten() {
        let mut request = [READ];
        stream.set_read_timeout(Some(SEC))?;
        if stream.read_exact(&mut request).is_err() {
            continue;
        }

        if request != [READ] {
            io::Seek::rewind(&mut file)?;
            file.write_all(&request)?;
            if syncs {
                file.sync_data()?;
            }
        }

        // The client may be gone.
        let _ = stream.write_all(&fs::read("/value")?);
    }
    Ok(())
}

fn send(call: &Value<u8>) -> io::Result<u8> {
    let request = match call {
        Value::Read => READ,
        Value::Write(value) => *value,
    };
    let mut stream = TcpStream::connect("db:7000")?;
    stream.set_read_timeout(Some(SEC))?;
    stream.write_all(&[request])?;

    let mut answer = [0];
    stream.read_exact(&mut answer)?;
    Ok(answer[0])
}

fn send_and_record(client: u8, call: Value<u8>) {
    let open = register().call(client.into(), call.clone());
    if let Ok(answer) = send(&call) {
        open.returned(answer);
    }
}

/// Writes values that no other client writes, and reads between the writes.
fn client() {
    let number: u8 = std::env::var("CLIENT").unwrap().parse().unwrap();

    for turn in 0..30 {
        let call = if turn % 5 == 0 { Value::Write(50 * number + turn) } else { Value::Read };
        send_and_record(number, call);
        sleep(400 * MS);
    }
}

fn start_server(sim: &Sim, server: Guest) {
    server.file("/value", [0]).server(sim, "db", serve);
    sim.run_for(SEC);
}

fn in_a_storm(sim: &Sim, server: Guest) -> Result<(), NoOrder<Value<u8>, u8>> {
    start_server(sim, server);
    for number in 1..=2 {
        Guest::new().env("CLIENT", number.to_string()).background(sim, &format!("client-{number}"), client);
    }
    sim.storm_named(&["kill", "power_loss"], 8 * SEC);
    sim.run_for(60 * SEC);

    let operations = register().operations();
    assert_eq!(operations.len(), 60);
    assert!(operations.iter().any(|operation| operation.answer.is_some()));
    register().check(&Register(0))
}

#[test]
fn a_register_that_syncs_is_linearizable() {
    seeds(0..20).run(|sim| in_a_storm(sim, Guest::new()));
}

#[test]
fn a_register_that_does_not_sync_is_caught() {
    let buggy = |sim: &Sim| in_a_storm(sim, Guest::new().env("SKIP_SYNC", "1"));
    seeds(0..20).shrink_for(Duration::ZERO).catch_failure("no linearization exists", buggy);
}

#[test]
fn a_lost_write_has_its_path() {
    let path = [
        "`test` began `Write(7)` at",
        "and had the acknowledgement of `db` at",
        "`db` wrote /value at",
        "and synced that file at",
        "went back to its snapshot at",
        "that destroyed the last of those copies",
        "and got the wrong answer from `db`",
    ];
    fails_with(&path, |sim| {
        start_server(sim, Guest::new());
        sim.steps("[snapshot_volumes: {target: db, name: old}, wait: 1s]");
        guest::call(sim, |()| send_and_record(1, Value::Write(7)), ());
        sim.steps("[wait: 1s, restore_volumes: {target: db, name: old}, wait: 1s]");
        guest::call(sim, |()| send_and_record(1, Value::Read), ());
        register().check(&Register(0)).unwrap();
    });
}

#[test]
fn the_call_of_a_killed_guest_stays_with_an_unknown_outcome() {
    seeds(0..2).run(|sim| {
        start_server(sim, Guest::new());
        guest::background(sim, "writer", || {
            let call = register().call(1, Value::Write(7));
            let answer = send(&Value::Write(7)).unwrap();
            park();
            call.returned(answer);
        });
        sim.run_for(SEC);
        sim.kill("writer").end();
        guest::call(sim, |()| send_and_record(2, Value::Read), ());

        let operations = register().operations();
        let seen: Vec<_> = operations.into_iter().map(|operation| (operation.call, operation.answer)).collect();
        assert_eq!(seen, [(Value::Write(7), None), (Value::Read, Some(7))]);

        // Only the unanswered write explains the read.
        register().check(&Register(0))
    });
}

#[test]
fn operations_keep_their_times_and_an_answer_of_none() {
    fn map() -> History<Change<char, u32>, Option<u32>> {
        guest::history("map")
    }
    fn put_after_seconds(client: u32, previous: Option<u32>) {
        sleep(client * SEC);
        map().call(client.into(), Change::Put('x', client)).returned(previous);
    }

    seeds(0..2).run(|sim| {
        guest::background(sim, "client-1", || put_after_seconds(1, None));
        guest::background(sim, "client-2", || put_after_seconds(2, Some(1)));
        sim.run_for(3 * SEC);

        let operations = map().operations();
        let seen: Vec<_> = operations.iter().map(|call| (call.at.elapsed().as_secs(), call.answer)).collect();
        assert_eq!(seen, [(1, Some(None)), (2, Some(Some(1)))]);
        assert!(register().operations().is_empty(), "each name has a history of its own");
        map().check(&Map::default())
    });
}

#[test]
fn a_guest_can_check_what_the_test_has_recorded() {
    seeds(0..1).run(|sim| {
        let is_linearizable = |()| register().check(&Register(0)).is_ok();

        register().call(1, Value::Write(7)).returned(7);
        assert!(guest::call(sim, is_linearizable, ()));
        register().call(1, Value::Read).returned(0);
        assert!(!guest::call(sim, is_linearizable, ()));
    });
}

#[test]
fn an_answer_that_json_would_change_is_refused() {
    fails_with(&["an answer in the history `set` changes when it is copied as the JSON `null`"], |sim| {
        guest::call(sim, |()| guest::history("set").call(1, Change::<u8, ()>::Get(1)).returned(Some(())), ());
    });
}

#[test]
fn a_call_that_json_would_change_is_refused() {
    fails_with(&["a call in the history `unit` changes when it is copied"], |sim| {
        guest::call(sim, |()| guest::history("unit").call(1, Value::Write(Some(()))).returned(0), ());
    });
}

#[test]
fn a_history_of_other_types_is_refused() {
    fails_with(&["a guest's value is no `bool`"], |sim| {
        guest::call(sim, |()| register().call(1, Value::Read).returned(0), ());
        guest::history::<Value<u8>, bool>("register").operations();
    });
}
