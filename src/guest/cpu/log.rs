//! Prints the `tracing` events of a guest that has no subscriber of its own. All of it runs in the guest, on its statics.
//!
//! A global subscriber would make the guest's own `init` panic. So each thread has this one as its scoped default, and
//! gives that up once the guest makes a subscriber.

use std::cell::RefCell;
use std::fmt::{Debug, Write};
use std::mem::ManuallyDrop;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tracing::dispatcher::{self, DefaultGuard, WeakDispatch};
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

static PRINTER: OnceLock<WeakDispatch> = OnceLock::new();
static HAS_OWN_SUBSCRIBER: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// It has no destructor, so a thread can look at it during its last system calls.
    static DEFAULT: RefCell<Option<ManuallyDrop<DefaultGuard>>> = const { RefCell::new(None) };
}

/// It hears no span.
struct Printer;

impl Subscriber for Printer {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        // Cargo gives the compiler relative paths only for the members of the workspace.
        let is_of_workspace = metadata.file().is_some_and(|file| !file.starts_with('/'));
        let finest = if is_of_workspace { Level::INFO } else { Level::WARN };
        metadata.is_event() && *metadata.level() <= finest
    }

    /// `tracing` asks all subscribers for this whenever a new one is made.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        if PRINTER.get().is_some() {
            HAS_OWN_SUBSCRIBER.store(true, Relaxed);
            give_way();
        }
        Some(LevelFilter::INFO)
    }

    #[expect(clippy::disallowed_macros, reason = "it is the standard error of a guest")]
    fn event(&self, event: &Event<'_>) {
        let mut line = format!("{} {}:", event.metadata().level(), event.metadata().target());

        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = match field.name() {
                "message" => write!(line, " {value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
        });
        eprintln!("{line}");
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

/// Call it in the first thread, before `main`.
pub(super) fn begin_process() {
    let printer = Dispatch::new(Printer);
    PRINTER.get_or_init(|| printer.downgrade());
    begin_thread();
}

/// Call it in each later thread, before its own code.
pub(super) fn begin_thread() {
    let printer = PRINTER.get().filter(|_| !HAS_OWN_SUBSCRIBER.load(Relaxed)).and_then(WeakDispatch::upgrade);
    let guard = printer.map(|printer| ManuallyDrop::new(dispatcher::set_default(&printer)));
    DEFAULT.set(guard);
}

/// Leaves this thread's events to the guest's own subscriber, if it has one by now. Call it after each system call.
pub(super) fn give_way() {
    if !HAS_OWN_SUBSCRIBER.load(Relaxed) || DEFAULT.with_borrow(Option::is_none) {
        return;
    }

    // This is false within an event, during which the default must not change.
    let may_change = dispatcher::get_default(Dispatch::is::<Printer>);
    if may_change {
        drop(DEFAULT.take().map(ManuallyDrop::into_inner));
    }
}
