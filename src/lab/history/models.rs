//! Models that many services are: a register, a map, a queue.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;

use serde::{Deserialize, Serialize};

use super::Model;

/// A call on a [`Register`]; its answer is the value, after a write the one that was written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Value<T> {
    /// Gives the value.
    Read,
    /// Replaces it.
    Write(T),
}

/// One value.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Register<T>(pub T);

impl<T: Clone + Debug + Ord> Model for Register<T> {
    type Call = Value<T>;
    type Answer = T;

    fn apply(&mut self, call: &Value<T>) -> T {
        if let Value::Write(value) = call {
            self.0 = value.clone();
        }
        self.0.clone()
    }
}

/// A call on a [`Map`]; its answer is the value that the key had before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change<K, V> {
    /// Changes nothing.
    Get(K),
    /// Gives the key a value.
    Put(K, V),
    /// Takes the key away.
    Delete(K),
}

/// Values by key. Each key is checked alone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Map<K, V>(pub BTreeMap<K, V>);

impl<K, V> Default for Map<K, V> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Clone + Debug + Ord, V: Clone + Debug + Ord> Model for Map<K, V> {
    type Call = Change<K, V>;
    type Answer = Option<V>;

    fn apply(&mut self, call: &Change<K, V>) -> Option<V> {
        match call {
            Change::Get(key) => self.0.get(key).cloned(),
            Change::Put(key, value) => self.0.insert(key.clone(), value.clone()),
            Change::Delete(key) => self.0.remove(key),
        }
    }

    fn key(call: &Change<K, V>) -> String {
        match call {
            Change::Get(key) | Change::Put(key, _) | Change::Delete(key) => format!("{key:?}"),
        }
    }
}

/// A call on a [`Queue`]; a push gives nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Turn<T> {
    /// Adds at the end.
    Push(T),
    /// Takes the first; nothing from an empty queue.
    Pop,
}

/// First in, first out.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Queue<T>(pub VecDeque<T>);

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T: Clone + Debug + Ord> Model for Queue<T> {
    type Call = Turn<T>;
    type Answer = Option<T>;

    fn apply(&mut self, call: &Turn<T>) -> Option<T> {
        match call {
            Turn::Push(value) => {
                self.0.push_back(value.clone());
                None
            }
            Turn::Pop => self.0.pop_front(),
        }
    }
}
