//! The `tracing` events of guests.

use std::sync::mpsc::channel;
use std::thread;

use stormglass_guest::{self as guest, seeds};
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::SEC;

struct OwnLayer;

impl<S: Subscriber> Layer<S> for OwnLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        println!("own {}", event.metadata().level());
    }
}

#[test]
fn events_are_printed_without_a_subscriber() {
    seeds(0..2).run(|sim| {
        guest::background(sim, "db", || {
            tracing::debug!("too fine");
            tracing::info!(term = 3, "became leader");
            thread::spawn(|| tracing::error!("the disk is full")).join().unwrap();
        });
        sim.run_for(SEC);

        assert_eq!(guest::output(sim, "db"), "INFO it::logs: became leader term=3\nERROR it::logs: the disk is full\n");
    });
}

#[test]
fn a_subscriber_of_the_guest_hears_its_older_threads_too() {
    seeds(0..8).run(|sim| {
        guest::background(sim, "db", || {
            tracing::warn!("early");
            let (announce, has_subscriber) = channel();
            let older = thread::spawn(move || {
                has_subscriber.recv().unwrap();
                tracing::warn!("older");
            });
            thread::sleep(SEC / 2);

            tracing::subscriber::set_global_default(tracing_subscriber::registry().with(OwnLayer)).unwrap();
            tracing::debug!("first");
            announce.send(()).unwrap();
            older.join().unwrap();
            thread::spawn(|| tracing::error!("newer")).join().unwrap();
        });
        sim.run_for(SEC);

        assert_eq!(guest::output(sim, "db"), "WARN it::logs: early\nown DEBUG\nown WARN\nown ERROR\n");
    });
}

#[test]
fn a_guest_that_has_logged_nothing_or_has_a_logger_sees_no_subscriber() {
    seeds(0..1).run(|sim| {
        let has_been_set = |has_logger: bool| {
            if has_logger {
                log::set_max_level(log::LevelFilter::Info);
                tracing::error!("for the logger");
            }
            tracing::dispatcher::has_been_set()
        };

        assert!(!guest::call(sim, has_been_set, false));
        assert!(!guest::call(sim, has_been_set, true));
    });
}
