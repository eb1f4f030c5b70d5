//! Programs that must behave as on tokio, both outside of a simulation and in one.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use super::super::seeds;
use crate::names::net::{TcpListener, TcpStream};
use crate::names::spawn;
use crate::names::time::{Instant, MissedTickBehavior, sleep, timeout};

const MS: Duration = Duration::from_millis(1);
const PATIENCE: Duration = Duration::from_secs(60);

fn in_both<F: Future<Output = ()> + 'static>(program: fn() -> F) {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(program());
    seeds(0..3).run(|sim| {
        sim.run(async {});
        sim.may_crash("test");
        sim.run(program());
    });
}

#[test]
fn a_sleep_that_is_reset_after_its_poll_wakes_its_task() {
    in_both(|| async {
        let (mut idle, mut deadline) = (Box::pin(sleep(PATIENCE * 2)), Some(Instant::now() + 5 * MS));
        let waits = poll_fn(move |cx| {
            let polled = idle.as_mut().poll(cx);
            deadline.take().into_iter().for_each(|deadline| idle.as_mut().reset(deadline));
            polled
        });
        timeout(PATIENCE, spawn(waits)).await.unwrap().unwrap();
        assert_eq!(MissedTickBehavior::default(), MissedTickBehavior::Burst);
    });
}

#[test]
fn a_panic_keeps_its_payload() {
    in_both(|| async {
        let error = spawn(std::future::poll_fn::<(), _>(|_| std::panic::panic_any(7u8))).await.unwrap_err();
        assert!(error.is_panic());
        assert_eq!(error.into_panic().downcast_ref(), Some(&7u8));
    });
}

#[test]
fn two_tasks_accept_on_one_listener() {
    in_both(|| async {
        let listener = Arc::new(TcpListener::bind("127.0.0.1:0").await.unwrap());
        let tasks = [listener.clone(), listener.clone()].map(|own| spawn(async move { own.accept().await.map(drop) }));
        sleep(5 * MS).await;
        let address = listener.local_addr().unwrap();
        let _both = (TcpStream::connect(address).await.unwrap(), TcpStream::connect(address).await.unwrap());
        for task in tasks {
            timeout(PATIENCE, task).await.unwrap().unwrap().unwrap();
        }
    });
}
