//! Copies of open descriptions, for a copy of a family of processes. What two originals share, their copies share too.

use std::any::Any;
use std::collections::BTreeMap;
use std::rc::Rc;

/// By the address of its original, each copy that has been made.
#[derive(Default)]
pub struct Copies(BTreeMap<usize, Rc<dyn Any>>);

impl Copies {
    /// The one copy of a shared value. None if it cannot be copied.
    pub fn once<T: Any>(&mut self, original: &T, make: impl FnOnce(&mut Self) -> Option<Rc<T>>) -> Option<Rc<T>> {
        let address = std::ptr::from_ref(original).addr();
        if let Some(copy) = self.0.get(&address) {
            return copy.clone().downcast().ok();
        }

        let copy = make(self)?;
        self.0.insert(address, copy.clone());
        Some(copy)
    }
}
