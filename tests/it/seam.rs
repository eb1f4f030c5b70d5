//! openraft's own conformance suite for runtimes, on the seam inside a world.

use openraft::testing::runtime::Suite;
use stormglass_lab::base::{Seed, SimTime, lock};
use stormglass_lab::rt::backend::search;
use stormglass_lab::rt::net::lookup_host;
use stormglass_lab::rt::raft::Seam;
use stormglass_lab::rt::time::Duration;
use stormglass_lab::world::engine::glass::Glass;
use stormglass_lab::world::lab::Lab;

type S = Suite<Seam>;

#[test]
fn the_seam_passes_openrafts_suite_in_a_world() {
    for seed in 0..8 {
        let lab = Lab::new(Seed(seed), Glass::plain(Seed(seed)));
        let host = lab.world.add_host("a", [10, 0, 0, 1].into());
        let (tx, rx) = std::sync::mpsc::channel();
        let program = async move {
            S::test_spawn_join_handle().await;
            S::test_thread_rng().await;
            S::test_sleep().await;
            S::test_instant().await;
            S::test_instant_arithmetic().await;
            S::test_instant_sub_instant().await;
            S::test_instant_saturating_duration_since().await;
            S::test_instant_ord().await;
            S::test_sleep_until().await;
            S::test_timeout().await;
            S::test_timeout_at().await;
            S::test_mpsc_recv_empty().await;
            S::test_mpsc_recv_channel_closed().await;
            S::test_mpsc_weak_sender_wont_prevent_channel_close().await;
            S::test_mpsc_weak_sender_upgrade().await;
            S::test_mpsc_send().await;
            S::test_mpsc_send_to_closed_channel().await;
            S::test_mpsc_backpressure().await;
            S::test_watch_init_value().await;
            S::test_watch_overwrite_init_value().await;
            S::test_watch_send_error_no_receiver().await;
            S::test_watch_send_if_modified().await;
            S::test_watch_wait_until_ge().await;
            S::test_watch_wait_until().await;
            S::test_watch_changed_marks_as_seen().await;
            S::test_watch_borrow_and_update_marks_seen().await;
            S::test_watch_changed_returns_immediately_when_unseen().await;
            S::test_watch_multiple_borrow_then_changed().await;
            S::test_watch_wait_loop_pattern().await;
            S::test_watch_multiple_receivers().await;
            S::test_watch_subscribe().await;
            S::test_watch_send_if_different().await;
            S::test_watch_send_if_greater().await;
            // This case holds a task's context, which may not leave its thread.
            send_wrapper::SendWrapper::new(S::test_oneshot_drop_tx()).await;
            S::test_oneshot().await;
            S::test_oneshot_send_from_another_task().await;
            S::test_oneshot_send_to_dropped_rx().await;
            S::test_mutex_contention().await;
            S::test_mutex().await;
            S::test_mutex_lock_owned().await;
            S::test_task_local().await;
            tx.send("all").unwrap();
        };
        lab.world.start(host, "suite", Box::pin(program)).unwrap();
        lab.world.run_until(SimTime::from_secs(60));
        assert_eq!(lab.world.panics(), []);
        assert_eq!(rx.try_recv(), Ok("all"));
    }
}

/// Also where madsim is linked, which replaces the same symbols of the C library.
#[test]
#[cfg(target_os = "linux")]
#[expect(clippy::disallowed_methods, reason = "the test is a library that asks the system")]
fn a_library_that_asks_the_system_is_answered_by_the_world() {
    use rand::TryRng;
    use stormglass_lab::rt::interpose;
    use stormglass_lab::rt::time::sleep;
    let ask = || {
        let lab = Lab::new(Seed(1), Glass::plain(Seed(1)));
        let host = lab.world.add_host("a", [10, 0, 0, 1].into());
        let seen = std::sync::Arc::new(std::sync::Mutex::new(Vec::new()));
        let tell = seen.clone();
        interpose::begin(Seed(1));
        let program = async move {
            sleep(Duration::from_secs(1_000)).await;
            let wall = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
            assert_eq!(wall, stormglass_lab::rt::time::wall());
            let mut bytes = [0; 16];
            rand::rngs::SysRng.try_fill_bytes(&mut bytes).unwrap();
            lock(&tell).push(bytes);
        };
        lab.world.start(host, "p", Box::pin(program)).unwrap();
        lab.world.run_until(SimTime::from_secs(2_000));
        assert_eq!(lab.world.panics(), []);
        (interpose::end(), lock(&seen).clone())
    };
    let (counted, bytes) = ask();
    assert_eq!((counted, bytes.len()), ((1, 1), 1));
    assert_eq!(ask(), (counted, bytes), "the seed's stream, not the kernel's");
}

#[test]
fn short_names_are_those_of_the_process_search_domain() {
    let lab = Lab::new(Seed(1), Glass::plain(Seed(1)));
    let host = lab.world.add_host("host", [10, 0, 0, 1].into());
    for (name, last) in [("web.x", 1), ("web.y", 2), ("m-0.web.x", 3)] {
        lab.world.set_dns(name, &[[10, 1, 0, last].into()]);
    }
    let rows = [
        (Some("x"), "web", Some([10, 1, 0, 1])),
        (Some("y"), "web", Some([10, 1, 0, 2])),
        (None, "web", None),
        (Some("x"), "m-0.web", Some([10, 1, 0, 3])),
        (Some("y"), "m-0.web", None),
        (Some("x"), "web.y", Some([10, 1, 0, 2])),
        (Some("x"), "host", Some([10, 0, 0, 1])),
    ];
    for (domain, name, want) in rows {
        let (found, tell) = (std::sync::Arc::new(std::sync::Mutex::new(None)), String::from(name));
        let out = found.clone();
        let program = async move {
            domain.into_iter().for_each(search);
            *lock(&out) = Some(lookup_host(&format!("{tell}:80")).await.map(|found| found[0].ip()).ok());
        };
        lab.world.start(host, "p", Box::pin(program)).unwrap();
        lab.world.run_until(lab.world.world_now() + Duration::from_secs(10));
        assert_eq!(*lock(&found), Some(want.map(std::net::IpAddr::from)), "{name} in {domain:?}");
    }
}
