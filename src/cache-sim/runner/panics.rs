//! Where each panic happened. The engines keep only its message, and two bugs can have the same one.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::{set_hook, take_hook};
use std::sync::Once;

thread_local! {
    static PLACES: RefCell<BTreeMap<String, String>> = const { RefCell::new(BTreeMap::new()) };
}

/// Starts a run on this thread.
pub(super) fn listen() {
    static HOOK: Once = Once::new();
    PLACES.take();
    HOOK.call_once(|| {
        let print = take_hook();
        set_hook(Box::new(move |panic| {
            if let (Some(message), Some(at)) = (panic.payload_as_str(), panic.location()) {
                // The path of a dependency differs between machines.
                let file = at.file().rsplit("src/").next().unwrap_or_default();
                let _thread_ends = PLACES.try_with(|all| {
                    all.borrow_mut().entry(message.into()).or_insert(format!("{file}:{}", at.line()));
                });
            }
            print(panic);
        }));
    });
}

/// The message, and the place of the first panic that had it.
pub(super) fn located(message: &str) -> String {
    PLACES.with_borrow(|all| all.get(message).map_or(message.into(), |place| format!("{message}, panicked at {place}")))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_panic_is_reported_with_its_place() {
        super::listen();
        let (line, _) = (line!(), std::panic::catch_unwind(|| panic!("on purpose")));
        assert_eq!(super::located("on purpose"), format!("on purpose, panicked at cache-sim/runner/panics.rs:{line}"));
    }
}
