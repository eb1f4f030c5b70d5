//! The names that threads have given themselves, for the report of a deadlock.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

struct Named {
    /// With its host.
    name: String,
    /// Its latest system call.
    call: Cell<i64>,
}

/// By thread ID.
#[derive(Default, Clone)]
pub struct ThreadNames(Rc<RefCell<BTreeMap<u32, Named>>>);

/// Forgets a thread's name when dropped.
pub struct Alive(ThreadNames, u32);

impl Drop for Alive {
    fn drop(&mut self) {
        self.0.0.borrow_mut().remove(&self.1);
    }
}

impl ThreadNames {
    pub fn alive(&self, thread: u32) -> Alive {
        Alive(self.clone(), thread)
    }

    pub fn set(&self, thread: u32, host: &str, name: &[u8]) {
        let name = format!("{host} thread {:?}", String::from_utf8_lossy(name));
        self.0.borrow_mut().insert(thread, Named { name, call: Cell::new(libc::SYS_prctl) });
    }

    pub fn calls(&self, thread: u32, number: i64) {
        self.0.borrow().get(&thread).inspect(|named| named.call.set(number));
    }

    pub fn lines(&self) -> Vec<String> {
        self.0.borrow().values().map(|it| format!("{}: is in `{}`", it.name, call_name(it.call.get()))).collect()
    }
}

pub fn call_name(number: i64) -> String {
    syscalls::Sysno::new(number as usize).map_or_else(|| number.to_string(), |call| call.name().into())
}
