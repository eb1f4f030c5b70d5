//! Values that cross between the test and its guests. They cross as JSON, so that no pointer does.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::linked::{report_mistake, visit};

thread_local! {
    /// Of the simulation's thread.
    static NOTES: RefCell<BTreeMap<String, Vec<u8>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Ends the test, also from within a guest.
pub(crate) fn mistake(what: &str) -> ! {
    report_mistake(what);
    stormglass_lab::sim::mistake(what)
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap_or_else(|error| mistake(&format!("a guest's value must fit in JSON: {error}")))
}

pub(crate) fn decode<T: DeserializeOwned>(json: &[u8]) -> T {
    let unread = |error| mistake(&format!("a guest's value is no `{}`: {error}", std::any::type_name::<T>()));
    serde_json::from_slice(json).unwrap_or_else(unread)
}

/// Keeps a value outside of the simulated machines, where no fault reaches it. The test and every guest can [`recall`] it.
///
/// A server can note what it has acknowledged, and check that after a restart.
pub fn remember(key: &str, value: &impl Serialize) {
    let json = encode(value);
    visit(&mut || NOTES.with_borrow_mut(|notes| drop(notes.insert(key.into(), json.clone()))));
}

/// The last value that [`remember`] was given for this key.
pub fn recall<T: DeserializeOwned>(key: &str) -> Option<T> {
    // The caller allocates: a guest cannot free what the world has.
    let mut json = Vec::new();
    loop {
        let mut len = None;
        visit(&mut || {
            NOTES.with_borrow(|notes| {
                let note = notes.get(key).inspect(|note| len = Some(note.len()));
                note.filter(|note| note.len() <= json.capacity()).inspect(|note| json.extend_from_slice(note));
            });
        });
        if len? == json.len() {
            return Some(decode(&json));
        }
        json.reserve(len?);
    }
}
