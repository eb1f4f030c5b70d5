//! The steps of a scenario file that need an image, in a Rust test.

use stormglass_guest::{self as guest, Image, Sim, seeds};

use super::shell;
use crate::{SEC, fails_with};

fn idle_server(sim: &Sim) {
    shell("echo started; sleep 999").env("OWN", "the server's").server(sim, "db");
    sim.run_for(SEC);
}

#[test]
fn a_command_has_the_image_and_the_environment_of_its_server_and_outlives_a_kill() {
    seeds(0..2).run(|sim| {
        idle_server(sim);
        sim.steps(r#"[run: {on: db, command: 'sleep 1; echo "$OWN" >/seen'}, kill: {target: db, restart_after: 1s}]"#);
        sim.steps("[run: {on: db, command: [cat, /missing], may_fail: true}, wait: 3s]");
        assert_eq!(shell("cat /seen").run_on(sim, "db").stdout, "the server's\n");
    });
}

#[test]
fn a_test_waits_for_a_command_and_fails_with_it() {
    fails_with(&["the command of `run` failed", "exit status 3"], |sim| {
        idle_server(sim);
        sim.steps("[run: {on: db, command: 'sleep 5; exit 3'}]");
    });
}

#[test]
fn an_upgraded_server_has_the_new_image_at_each_later_start() {
    let release = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&release, "second\n").unwrap();
    let next = Image::from_paths(["/bin/sh", "/bin/cat", "/bin/sleep"]).unwrap();
    let next = next.with_copy("/release", release.path()).unwrap();

    seeds(0..2).run(|sim| {
        let server = shell("cat /release 2>/dev/null || echo first; exec sleep 999");
        server.image_for_upgrade("next", &next).server(sim, "db");

        sim.steps("[wait: 1s, upgrade_image: {target: db, image: next, for: 1s}, wait: 3s]");
        sim.steps("[kill: {target: db, restart_after: 1s}, wait: 3s]");
        assert_eq!(guest::output(sim, "db"), "first\nsecond\nsecond\n");
    });
}

fn idle_guest() {
    println!("started");
    std::thread::sleep(999 * SEC);
}

#[test]
fn a_server_starts_again_after_it_has_run_out_of_memory() {
    seeds(0..2).run(|sim| {
        shell("echo started; exec sleep 999").server(sim, "db");
        guest::server(sim, "web", idle_guest);

        sim.steps("[wait: 1s, out_of_memory: db, out_of_memory: web, wait: 3s]");
        for host in ["db", "web"] {
            assert_eq!(guest::output(sim, host), "started\nstarted\n", "{host}");
        }
    });
}
