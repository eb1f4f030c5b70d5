//! The code path of macOS, which `STORMGLASS_PORTABLE=1` forces on Linux. `.ci/checks/platforms` compares more traces, and checks arm64.
#![expect(clippy::disallowed_methods, reason = "it starts this test's binary again")]

use std::process::Command;

use stormglass_lab::base::{Seed, SimTime};
use stormglass_lab::rt::{errno, net, time};
use stormglass_lab::world::engine::glass::Glass;
use stormglass_lab::world::lab::Lab;

use crate::cli::{program, text};

const PORTABLE: &str = "STORMGLASS_PORTABLE";

#[test]
fn what_needs_linux_is_refused_in_one_sentence() {
    let folder = tempfile::tempdir().unwrap();
    let etcd = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/executables/etcd.yaml");
    std::fs::copy(etcd, folder.path().join("etcd.yaml")).unwrap();
    std::fs::write(folder.path().join("compose.yaml"), "services: {db: {image: redis}}").unwrap();

    let executables = "etcd.yaml is a scenario of executables, which needs Linux on x86-64";
    let alluxio = "real Alluxio (--upstream) needs Linux on x86-64";
    let real_cache = "the real cache needs Linux";
    for (line, expected) in [
        ("run etcd.yaml", executables),
        ("check etcd.yaml", executables),
        ("hunt etcd.yaml --seeds 0..1", executables),
        ("enumerate etcd.yaml", executables),
        ("shell etcd.yaml", executables),
        ("new --from compose.yaml", "needs Linux on x86-64"),
        ("run alluxio-leader-crash --upstream alluxio", alluxio),
        ("shell alluxio-leader-crash --upstream alluxio", alluxio),
        ("run goosefs-leader-crash --engine live", "needs Linux"),
        ("up --mount mnt", real_cache),
        ("serve init --masters 127.0.0.1:19998 conf", real_cache),
        ("mount mnt", real_cache),
        ("fs ls /", real_cache),
    ] {
        let output = program().env(PORTABLE, "1").current_dir(&folder).args(line.split(' ')).output().unwrap();
        let said = text(&output.stderr);

        assert_eq!(output.status.code(), Some(2), "{line}: {said}");
        assert!(said.contains(expected) && said.lines().count() == 1, "{line}: {said}");
    }
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 2, "a refused command has written a file");
}

#[test]
fn a_host_gets_the_errors_of_linux_and_no_replaced_clock() {
    // A process reads the variable once, so the test runs again in a process that has it.
    if std::env::var_os(PORTABLE).is_none() {
        let name = "platforms::a_host_gets_the_errors_of_linux_and_no_replaced_clock";
        let mut again = Command::new(std::env::current_exe().unwrap());
        let said = text(&again.args([name, "--exact"]).env(PORTABLE, "1").output().unwrap().stdout);
        assert!(said.contains("1 passed"), "{said}");
        return;
    }

    let lab = Lab::new(Seed(1), Glass::plain(Seed(1)));
    let host = lab.world.add_host("a", [10, 0, 0, 1].into());
    let (send, seen) = std::sync::mpsc::channel();
    let task = async move {
        let refused = net::connect("10.0.0.1:80").await.err().unwrap();
        let machine_time = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
        send.send((refused, machine_time, time::wall())).unwrap();
    };
    lab.world.start(host, "client", Box::pin(task)).unwrap();
    lab.world.run_until(SimTime::from_secs(10));

    let (refused, machine_time, simulated_time) = seen.try_recv().unwrap();
    assert_eq!(refused.to_string(), "Connection refused (os error 111)");
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    assert_eq!((errno::number(&refused), refused.raw_os_error()), (Some(111), None));
    assert_ne!(machine_time, simulated_time);
}
