//! What ordinary servers need of the kernel, with the cases of `servers.c`.

use std::time::Duration;

use stormglass_guest::{self as guest, Executable, FileSystemKind, seeds};

use super::{a_new_file_survives, build, case_of, compare_with_real, shell};
use crate::{SEC, fails_with};

fn case(name: &str) -> Executable {
    case_of(&build("servers", "-pie"), name)
}

#[test]
fn they_see_what_they_see_on_the_real_kernel() {
    let program = build("servers", "-pie");

    seeds(0..2).shrink_for(Duration::ZERO).run(|sim| {
        for name in [
            "system_v",
            "unix_sockets",
            "ports",
            "pipes",
            "watches",
            "holes",
            "names",
            "locks",
            "signals",
            "waiters",
            "pages_in_pipes",
        ] {
            compare_with_real(sim, &program, name, name);
        }
    });
}

/// The real answer depends on the capabilities of whoever runs the test, so this is the rule of fcntl(2).
#[test]
fn only_root_makes_a_pipe_of_more_than_a_mebibyte() {
    build("servers", "-pie");

    seeds(0..1).run(|sim| {
        assert_eq!(case("large_pipe").user(0, 0).run_on(sim, "db").stdout, "2097152\n");
        assert_eq!(case("large_pipe").user(1000, 1000).run_on(sim, "db").stdout, "-1\n");
    });
}

#[test]
fn no_path_leaves_the_root_that_chroot_has_set() {
    build("servers", "-pie");
    seeds(0..1).run(|sim| assert_eq!(case("jail").run_on(sim, "db").stdout, "/inner -1\n"));
}

#[test]
fn a_deadline_on_the_wall_clock_follows_its_steps() {
    build("servers", "-pie");

    seeds(0..1).run(|sim| {
        for (host, step, waited) in [("ahead", 60, "40\n"), ("behind", -60, "160\n")] {
            sim.after(SEC, move |sim| _ = sim.wrong_clock(host, step));
            assert_eq!(case("wall_deadline").run_on(sim, host).stdout, waited);
        }
    });
}

#[test]
fn a_power_loss_keeps_old_stores_into_a_mapping_and_no_shared_memory() {
    build("servers", "-pie");

    seeds(0..6).run(|sim| {
        case("remembers").server(sim, "db");
        sim.run_for(SEC);
        sim.kill("db").end();
        sim.run_for(45 * SEC);
        sim.power_loss("db").end();
        sim.run_for(SEC);

        // The flusher works for a frozen process too.
        sim.freeze("db");
        sim.run_for(45 * SEC);
        sim.power_loss("db").end();
        sim.run_for(SEC);
        assert_eq!(guest::output(sim, "db"), "0 0 0 1000\n1 1 1 1001\n2 0 0 1000\n3 0 0 1000\n");
        sim.heal();

        // The test's own freeze must have an effect somewhere.
        sim.freeze("db").lasts(10 * SEC);
        sim.run_for(11 * SEC);
    });
}

#[test]
fn on_ext4_the_sync_of_a_file_covers_its_name() {
    seeds(0..2).run(|sim| {
        sim.filesystem(FileSystemKind::Ext4);
        a_new_file_survives(sim, |writer| writer);
    });
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failure_says_whether_it_shows_on_ext4() {
    fails_with(&["on ext4: not seen in 8 runs"], |sim| a_new_file_survives(sim, |writer| writer));
}

#[test]
fn a_second_disk_is_a_mount_that_faults_reach() {
    seeds(0..1).run(|sim| {
        shell("sleep 999").server(sim, "db");
        sim.add_disk("db", "/mnt/data");
        assert!(
            shell("echo 1 > /mnt/data/file && cat /proc/mounts").run_on(sim, "db").stdout.contains(" /mnt/data ext4 ")
        );

        sim.disk_full("db");
        assert_eq!(shell("echo 2 >> /mnt/data/file; cat /mnt/data/file").run_on(sim, "db").stdout, "1\n");
    });
}

#[test]
fn seeds_share_the_boot_of_an_executable() {
    let boot = |sim: &guest::Sim| {
        case("remembers").server(sim, "db");
        sim.run_for(SEC);
    };

    build("servers", "-pie");
    seeds(0..6).boot(boot).run(|sim| {
        sim.kill("db").end();
        sim.run_for(SEC);

        // Each start prints the number of earlier ones, which it keeps in a mapped file.
        let starts = Vec::from_iter(guest::output(sim, "db").lines().map(|line| line[..1].to_owned()));
        assert_eq!(starts, ["0", "1"]);
    });
}
