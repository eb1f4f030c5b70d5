//! Executables through the Rust API. The C compiler that links Rust builds them.

mod images;
mod servers;
mod shortcuts;
mod steps;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use stormglass_guest::{Executable, Exit, Image, Sim, seeds};

use crate::{SEC, fails_with};

/// Builds a C file of this folder, unless that has been done.
fn build(name: &str, link: &str) -> PathBuf {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/it/executables/{name}.c"));
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}{link}"));
    // A program must not be replaced while another test runs it.
    let lock = std::fs::File::create(program.with_extension("lock")).unwrap();
    lock.lock().unwrap();

    let changed = |path: &Path| path.metadata().and_then(|status| status.modified()).ok();
    if changed(&program) < changed(&source) {
        let own = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let built = own.path().join("cases");
        assert!(Command::new("cc").args(["-pthread", link, "-o"]).args([&built, &source]).status().unwrap().success());
        std::fs::rename(built, &program).unwrap();
    }
    program
}

/// `cases.c`, linked dynamically and statically.
fn programs() -> &'static [PathBuf; 2] {
    static BUILT: OnceLock<[PathBuf; 2]> = OnceLock::new();
    BUILT.get_or_init(|| ["-pie", "-static"].map(|link| build("cases", link)))
}

fn compare_with_real(sim: &Sim, program: &Path, name: &str, host: &str) {
    let folder = tempfile::tempdir().unwrap();
    let real = Command::new(program).arg(name).current_dir(&folder).output().unwrap();
    assert!(real.status.success() && !real.stdout.is_empty(), "{name}: {real:?}");

    let own = case_of(program, name).run_on(sim, host);
    assert_eq!((own.exit, own.stdout), (Exit::Code(0), String::from_utf8(real.stdout).unwrap()), "{name}");
}

fn case_of(program: &Path, name: &str) -> Executable {
    Executable::new(&Image::default().with_copy("/cases", program).unwrap(), ["/cases", name]).current_dir("/work")
}

fn case(name: &str) -> Executable {
    case_of(&programs()[0], name)
}

fn shell(script: &str) -> Executable {
    let paths =
        ["/bin/sh", "/bin/cat", "/bin/ls", "/bin/mv", "/bin/sleep", "/bin/sync", "/usr/bin/env", "/usr/bin/getent"];
    Executable::new(&Image::from_paths(paths).unwrap(), ["sh", "-c", script])
}

#[test]
fn programs_see_what_they_see_on_the_real_kernel() {
    seeds(0..2).shrink_for(Duration::ZERO).run(|sim| {
        for (number, program) in programs().iter().enumerate() {
            for name in ["masks", "interruptions", "faults", "children", "execs", "threads", "files", "proc", "network"]
            {
                compare_with_real(sim, program, name, &format!("{name}-{number}"));
            }
        }
    });
}

#[test]
fn the_processes_of_a_host_share_what_they_share_on_the_real_kernel() {
    let program = build("host", "-pie");
    seeds(0..2).shrink_for(Duration::ZERO).run(|sim| {
        for name in ["attributes", "one_clock", "stopped", "subreaper", "listeners"] {
            compare_with_real(sim, &program, name, &name.replace('_', "-"));
        }
    });
}

#[test]
fn a_forked_child_is_seldom_overtaken_before_its_exec() {
    let program = build("host", "-pie");

    seeds(0..3).shrink_for(Duration::ZERO).run(|sim| {
        let overtaken: u32 = case_of(&program, "rebinds").run(sim).stdout.trim().parse().unwrap();
        assert!((1..=24).contains(&overtaken), "{overtaken} of 200");
    });
}

#[test]
fn addresses_clocks_and_random_bytes_follow_from_the_seed() {
    // The output is in the trace, and the first seed runs twice.
    seeds(0..1).run(|sim| assert_eq!(case("entropy").run(sim).stdout.split(' ').count(), 8));
}

#[test]
fn nothing_of_the_machine_is_visible() {
    seeds(0..1).run(|sim| {
        shell("sleep 100").server(sim, "other");
        let script = format!(
            "ls {}; ls /root /home /etc/shadow; env; getent hosts other; getent hosts example.org",
            env!("CARGO_MANIFEST_DIR")
        );
        let seen = shell(&script).run(sim).stdout;
        assert!(!seen.contains("Cargo.toml") && !seen.contains("shadow") && !seen.contains("CARGO"), "{seen}");
        assert!(seen.contains(" other") && !seen.contains("example.org"), "{seen}");
    });
}

#[test]
fn a_power_loss_keeps_what_was_synced_and_the_image_is_unchanged() {
    seeds(0..2).run(|sim| {
        shell("echo started >> /starts; sync; echo changed > /bin/ls; sleep 1000").server(sim, "db");
        sim.run_for(SEC);
        sim.power_loss("db").lasts(SEC);
        sim.run_for(5 * SEC);
        assert_eq!(shell("cat /starts /bin/ls").run_on(sim, "db").stdout, "started\nstarted\nchanged\n");
        assert_eq!(shell("ls /bin/sh").run(sim).stdout, "/bin/sh\n");
    });
}

/// A file is written and synced, and its directory is not.
fn a_new_file_survives(sim: &Sim, writer: fn(Executable) -> Executable) {
    for host in (0..8).map(|number| format!("db-{number}")) {
        writer(shell("[ -e /tmp/done ] || { echo kept > /new; sync /new; : > /tmp/done; sync /tmp; }; sleep 999"))
            .server(sim, &host);
        sim.run_for(SEC);
        sim.power_loss(&host).lasts(SEC);
        sim.run_for(2 * SEC);
        assert_eq!(shell("cat /new").run_on(sim, &host).stdout, "kept\n", "the new file is lost");
    }
}

#[test]
fn a_new_file_needs_a_sync_of_its_directory() {
    seeds(0..4)
        .shrink_for(Duration::ZERO)
        .catch_failure("the new file is lost", |sim| a_new_file_survives(sim, |writer| writer));
}

#[cfg_attr(feature = "all-tests", test)]
fn with_dirsync_it_does_not() {
    seeds(0..4).run(|sim| a_new_file_survives(sim, Executable::dirsync));
}

/// Two synced files are replaced without a sync: one in place, and one by a rename. A third is new.
fn after_a_power_loss(sim: &Sim, writer: fn(Executable) -> Executable, command: &str) -> Vec<String> {
    let script = "[ -e /a ] || { echo old > /a; echo old > /b; sync; echo new > /a; echo new > /t; mv /t /b; echo new > /c; }; sleep 999";
    let on = |number| {
        let host = format!("db-{number}");
        writer(shell(script).dirsync()).server(sim, &host);
        sim.run_for(SEC);
        sim.power_loss(&host).lasts(SEC);
        sim.run_for(2 * SEC);
        shell(command).run_on(sim, &host).stdout
    };
    (0..12).map(on).collect()
}

#[cfg_attr(feature = "all-tests", test)]
fn auto_da_alloc_keeps_the_files_that_replace_others_and_no_new_one() {
    let (with, without): (fn(_) -> _, fn(_) -> _) = (Executable::auto_da_alloc, |writer| writer);
    for (writer, file, kept) in
        [(with, "a", true), (with, "b", true), (with, "c", false), (without, "a", false), (without, "b", false)]
    {
        seeds(0..1).run(|sim| {
            let found = after_a_power_loss(sim, writer, &format!("cat /{file}"));
            assert_eq!(found.iter().all(|content| content == "new\n"), kept, "{file}: {found:?}");
        });
    }
}

#[test]
fn a_loop_that_waits_for_another_thread_ends() {
    seeds(0..2).run(|sim| assert_eq!(case("waits").run(sim).stdout, "released after 0\n"));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_loop_that_counts_meanwhile_is_cut() {
    seeds(0..1).run(|sim| assert!(case("counts").run(sim).stdout.starts_with("released after ")));
}

#[test]
fn an_endless_loop_fails_the_test() {
    fails_with(&["without a system call", "spin_limit"], |sim| drop(case("endless").spin_limit(SEC).run(sim)));
}

#[test]
fn an_unsupported_call_fails_by_name() {
    fails_with(&["clone", "allow_unsupported"], |sim| drop(case("unsupported").run(sim)));
}

#[test]
fn an_allowed_call_gets_enosys() {
    seeds(0..1)
        .run(|sim| assert!(case("unsupported").allow_unsupported("clone").run(sim).stdout.contains("not implemented")));
}

#[test]
fn a_server_that_exits_fails_the_test_with_its_last_words() {
    fails_with(&["exit status 3", "no such key"], |sim| {
        shell("echo no such key >&2; exit 3").server(sim, "db");
        sim.run_for(SEC);
    });
}
