//! The report of a stuck program says what it waits for.

use super::{Place, assert_has};

const SERVER: &str = "
import socket
listener = socket.create_server(('', 7000))
kept = [listener.accept() for _ in range(9)]
";

/// The report of a client that runs this Python beside a server that never answers.
fn report_of(client: &str, steps: &str) -> String {
    let scenario = format!(
        "name: s
image: {{packages: [python3]}}
files: {{/server.py: {{from: server.py}}, /client.py: {{from: client.py}}}}
servers: [{{hosts: [db], command: [python3, /server.py]}}]
clients: [{{hosts: [worker], command: [python3, /client.py], within: 30s}}]
for: 5s
{steps}"
    );
    let client = format!("import ctypes, select, socket, time\ntime.sleep(1)\n{client}");
    Place::new(&scenario).with("server.py", SERVER).with("client.py", &client).exits(11, "run s.yaml")
}

const CONNECT: &str = "link = socket.create_connection(('db', 7000))\nlink.send(b'hello')\n";
const POWER_LOSS: &str = "steps: [wait: 2s, clock_jump: {target: db, seconds: 1, for: 100ms}, wait: 1s, power_loss: {target: db, restart_after: 1s}]";

#[test]
fn a_read_names_its_peer_and_the_fault_that_took_the_connection() {
    let reads = format!("{CONNECT}link.recv(1)");
    let call = "`python3` on `worker` has been in `recvfrom` on its connection to `db:7000` since 1.";

    let lost = "; `db` has lost that connection without a word, by `power_loss db` at 3.";
    assert_has(&report_of(&reads, POWER_LOSS), &[call, lost, "; the socket has no keepalive"]);

    let unanswered = report_of(&reads, "");
    assert_has(&unanswered, &[call, "; its last bytes have had no answer"]);
    assert!(!unanswered.contains("has lost") && !unanswered.contains("on `db`"), "{unanswered}");
}

#[cfg_attr(feature = "all-tests", test)]
fn an_event_loop_shows_its_dead_connection() {
    let keepalive = "link.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)";
    let polls = format!("{CONNECT}{keepalive}\nwhile True: select.select([link], [], [], 1)");

    let parts = ["has got nothing on its connection to `db:7000`", "the socket's keepalive begins after 7200 s"];
    assert_has(&report_of(&polls, POWER_LOSS), &parts);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_mutex_names_its_owner() {
    let locks_twice =
        "mutex = ctypes.create_string_buffer(64)\nfor _ in range(2): ctypes.CDLL(None).pthread_mutex_lock(mutex)";
    assert_has(
        &report_of(locks_twice, ""),
        &["`python3` on `worker` has waited for a mutex of its thread 100 since 1."],
    );
}
