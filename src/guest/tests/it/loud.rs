//! Nothing is silently wrong: what the simulator cannot do, or a guest hides, fails the test by name.
#![expect(unsafe_code, reason = "an unsupported call has no safe wrapper")]

use std::process::ExitCode;

use stormglass_guest::lab::world::engine::{EngineKind, Plan};
use stormglass_guest::{self as guest, Guest, Sim, seeds};

use crate::{SEC, fails_with};

fn errno_of(call: i64) -> Option<i32> {
    // SAFETY: the simulator refuses these calls without a look at their arguments.
    (unsafe { libc::syscall(call) } < 0).then(|| std::io::Error::last_os_error().raw_os_error()).flatten()
}

fn mount_tmpfs() -> Option<i32> {
    // SAFETY: the strings end with NUL, and the options may be null.
    let result = unsafe { libc::mount(c"none".as_ptr(), c"/tmp".as_ptr(), c"tmpfs".as_ptr(), 0, std::ptr::null()) };
    (result < 0).then(|| std::io::Error::last_os_error().raw_os_error()).flatten()
}

fn pause() -> Option<i32> {
    errno_of(libc::SYS_pause)
}

#[test]
fn a_probe_gets_the_error_of_a_linux_without_the_feature() {
    seeds(0..1).run(|sim| {
        let errors = guest::call(sim, |()| [errno_of(libc::SYS_io_uring_setup), mount_tmpfs()], ());
        assert_eq!(errors, [Some(libc::ENOSYS), Some(libc::EPERM)]);
    });
}

#[test]
fn an_unsupported_call_fails_even_a_host_that_may_crash() {
    fails_with(&["`app` called `pause`, which is not simulated", "allow_unsupported(\"pause\")"], |sim| {
        guest::server(sim, "app", || assert!(pause().is_some()));
        sim.may_crash("app");
        sim.run_for(SEC);
    });
}

#[test]
fn an_allowed_call_gives_enosys() {
    seeds(0..1)
        .run(|sim| assert_eq!(Guest::new().allow_unsupported("pause").call(sim, |()| pause(), ()), Some(libc::ENOSYS)));
}

#[test]
fn a_child_process_is_refused() {
    fails_with(&["a child process"], |sim| {
        _ = guest::call(sim, |()| std::process::Command::new("true").status().is_ok(), ())
    });
}

#[test]
fn a_panic_in_a_task_that_nobody_joins_fails_the_test() {
    fails_with(&["`test` panicked", "unheard", "loud.rs"], |sim| {
        guest::call(
            sim,
            |()| {
                let runtime = tokio::runtime::Runtime::new().unwrap();
                runtime.spawn(async { panic!("unheard") });
                std::thread::sleep(SEC);
            },
            (),
        );
    });
}

#[test]
fn a_panic_hook_of_the_program_hides_nothing() {
    fails_with(&["`test` panicked", "its own panic hook"], |sim| {
        guest::call(
            sim,
            |()| {
                std::panic::set_hook(Box::new(|_| {}));
                let _ = std::thread::spawn(|| panic!("unheard")).join();
            },
            (),
        );
    });
}

#[test]
fn an_exit_code_fails_the_test() {
    fails_with(&["`app` ended", "exit status 7"], |sim| {
        guest::server(sim, "app", || ExitCode::from(7));
        sim.run_for(SEC);
    });
}

#[test]
fn a_host_that_may_crash_comes_back() {
    seeds(0..2).run(|sim| {
        guest::server(sim, "app", || {
            println!("up");
            assert!(guest_has_run_before(), "the first start");
            std::thread::park();
        });
        sim.may_crash("app");
        sim.run_for(5 * SEC);
        assert_eq!(guest::output(sim, "app"), "up\nup\n");
    });
}

#[test]
fn a_value_of_another_type_fails_even_a_host_that_may_crash() {
    fails_with(&["a guest's value is no `bool`"], |sim| {
        guest::remember("count", &7);
        guest::server(sim, "app", || _ = guest::recall::<bool>("count"));
        sim.may_crash("app");
        sim.run_for(SEC);
    });
}

fn guest_has_run_before() -> bool {
    std::fs::create_dir("/ran").is_err()
}

#[test]
fn a_guest_that_may_crash_may_miss_its_runtime() {
    seeds(0..1).run(|sim| {
        guest::server(sim, "app", || drop(tokio::time::sleep(SEC)));
        sim.may_crash("app");
        sim.run_for(SEC);
    });
}

#[test]
fn a_deadlock_names_what_the_threads_wait_for() {
    fails_with(&["deadlock", "waits for a lock or another thread"], |sim| {
        guest::call(sim, |()| std::thread::park(), ())
    });
}

#[test]
fn a_simulation_that_shares_its_process_is_refused() {
    let sim = Sim::new(EngineKind::Glass, Plan::default()).unwrap();
    let refusal =
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| guest::call(&sim, |()| (), ()))).unwrap_err();
    assert!(refusal.downcast::<String>().unwrap().contains("only in a simulation from `seeds(..)`"));
}
