//! Histories that guests and the test share by name.
//!
//! The simulation's thread keeps each call and each answer as JSON from the moment at which it is recorded. So no pointer crosses, and a
//! guest that is killed takes no operation with it.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use stormglass_lab::history::{History, Notes, Remote};

use crate::linked::visit;
use crate::notes::{decode, encode, mistake};

type Json = Vec<u8>;

thread_local! {
    /// Only the simulation's thread uses its copy.
    static HISTORIES: RefCell<BTreeMap<String, Notes<Json, Json>>> = const { RefCell::new(BTreeMap::new()) };
}

/// The history of this name, which the test and all guests share. It starts empty, and no fault reaches it.
///
/// Guests record their calls in it, and the test [checks](History::check) it. If a guest is killed before it has recorded an answer, the
/// outcome of that call is unknown: it may have taken effect, or not.
///
/// Calls and answers are copied as JSON. A value that JSON would change, such as `Some(())`, fails the test.
///
/// ```no_run
/// use stormglass_guest::lab::history::{History, Register, Value};
/// use stormglass_guest as guest;
///
/// # fn read_from_server() -> std::io::Result<u8> { Ok(0) }
/// fn history() -> History<Value<u8>, u8> {
///     guest::history("register")
/// }
///
/// fn read((): ()) {
///     let call = history().call(1, Value::Read);
///     if let Ok(value) = read_from_server() {
///         call.returned(value);
///     }
/// }
///
/// guest::seeds(0..100).run(|sim| {
///     guest::call(sim, read, ());
///     history().check(&Register(0))
/// });
/// ```
pub fn history<C, A>(name: &str) -> History<C, A>
where
    C: Serialize + DeserializeOwned + PartialEq,
    A: Serialize + DeserializeOwned + PartialEq,
{
    History::remote(Remote { name: name.to_owned(), call: record_call, returned: record_answer, fetch })
}

fn record_call<C: Serialize + DeserializeOwned + PartialEq>(name: &str, client: u64, call: C) -> usize {
    let json = encode_whole(name, "a call", &call);
    let mut index = 0;
    with_notes(name, |notes| index = notes.call(client, json.clone()));
    index
}

fn record_answer<A: Serialize + DeserializeOwned + PartialEq>(name: &str, index: usize, answer: A) {
    let json = encode_whole(name, "an answer", &answer);
    with_notes(name, |notes| notes.returned(index, json.clone()));
}

/// Fails the test if JSON changes the value, because the check would then judge an operation that never happened.
fn encode_whole<T: Serialize + DeserializeOwned + PartialEq>(name: &str, what: &str, value: &T) -> Json {
    let json = encode(value);

    if decode::<T>(&json) != *value {
        let text = String::from_utf8_lossy(&json);
        mistake(&format!("{what} in the history `{name}` changes when it is copied as the JSON `{text}`"));
    }
    json
}

fn fetch<C: DeserializeOwned, A: DeserializeOwned>(name: &str) -> Notes<C, A> {
    // The caller decodes a copy, because other guests may record more in the meantime.
    let mut copy = Notes::default();
    with_notes(name, |notes| copy = notes.clone());
    let decoded = copy.convert(|call| decode(call), |answer| decode(answer));

    // A guest cannot free what the world has allocated.
    visit(&mut || copy = Notes::default());
    decoded
}

/// Runs `work` on the simulation's thread, so that what it allocates outlives the calling guest.
fn with_notes(name: &str, mut work: impl FnMut(&mut Notes<Json, Json>)) {
    visit(&mut || HISTORIES.with_borrow_mut(|histories| work(histories.entry(name.to_owned()).or_default())));
}
