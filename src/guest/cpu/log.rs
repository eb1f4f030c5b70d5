//! Prints the `tracing` events of a guest that has neither a subscriber nor a logger of `log`. All of it runs in the
//! guest, on its statics.
//!
//! A global subscriber would make the guest's own `init` panic, and any default changes what `has_been_set` says. So the
//! printer is only registered at first. It becomes the scoped default of each thread at the first event that nobody else
//! would hear, and gives that up once the guest makes a subscriber.

use std::cell::RefCell;
use std::fmt::{Debug, Write};
use std::mem::ManuallyDrop;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tracing::dispatcher::{self, DefaultGuard};
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

/// There are two, since `tracing` tells a lone subscriber of a new call site only if it is the default.
static PRINTERS: OnceLock<[Dispatch; 2]> = OnceLock::new();
static HAS_UNHEARD_EVENT: AtomicBool = AtomicBool::new(false);
static HAS_OWN_SUBSCRIBER: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// It has no destructor, so a thread can look at it during its last system calls.
    static DEFAULT: RefCell<Option<ManuallyDrop<DefaultGuard>>> = const { RefCell::new(None) };
}

/// It hears no span.
struct Printer;

impl Subscriber for Printer {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        let has_logger = log::max_level() != log::LevelFilter::Off;
        if !self.enabled(metadata) || has_logger || HAS_OWN_SUBSCRIBER.load(Relaxed) {
            return Interest::never();
        }

        HAS_UNHEARD_EVENT.store(true, Relaxed);
        update_thread();
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        // Cargo gives the compiler relative paths only for the members of the workspace.
        let is_of_workspace = metadata.file().is_some_and(|file| !file.starts_with('/'));
        let finest = if is_of_workspace { Level::INFO } else { Level::WARN };
        metadata.is_event() && *metadata.level() <= finest
    }

    /// `tracing` asks all subscribers for this whenever a new one is made, and has no other way to tell of that.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        if PRINTERS.get().is_some() {
            HAS_OWN_SUBSCRIBER.store(true, Relaxed);
            update_thread();
        }
        Some(if HAS_OWN_SUBSCRIBER.load(Relaxed) { LevelFilter::OFF } else { LevelFilter::INFO })
    }

    #[expect(clippy::disallowed_macros, reason = "it is the output of a guest")]
    fn event(&self, event: &Event<'_>) {
        let level = *event.metadata().level();
        let mut line = format!("{level} {}:", event.metadata().target());

        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = match field.name() {
                "message" => write!(line, " {value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
        });

        // The last line of standard error names an exit.
        if level == Level::ERROR { eprintln!("{line}") } else { println!("{line}") }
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
    let printers = [Dispatch::new(Printer), Dispatch::new(Printer)];
    PRINTERS.get_or_init(|| printers);
}

/// Makes the printer this thread's default, or ends that. Call it when a thread starts, and after its system calls.
pub(super) fn update_thread() {
    let is_needed = HAS_UNHEARD_EVENT.load(Relaxed) && !HAS_OWN_SUBSCRIBER.load(Relaxed);
    let is_default = DEFAULT.with_borrow(Option::is_some);

    if is_needed && !is_default {
        let guard = PRINTERS.get().map(|[printer, _]| dispatcher::set_default(printer));
        DEFAULT.set(guard.map(ManuallyDrop::new));
    }

    // Within an event, the default must not change, and no subscriber seems to be the default.
    if !is_needed && is_default && dispatcher::get_default(Dispatch::is::<Printer>) {
        drop(DEFAULT.take().map(ManuallyDrop::into_inner));
    }
}
