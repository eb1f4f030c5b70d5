//! One of a test's calls of `run` and `catch`. A child process runs the whole test, and skips all calls but one.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::env;
use crate::base::lock;
use crate::sim::tell::warn;

/// Which call a seed or a plan is for, from 1. Without it all are.
const CALL: &str = "STORMGLASS_CALL";
/// [`Call::failures`] as JSON.
const FAILURES: &str = "STORMGLASS_EARLIER";

/// By test: its latest call.
static CALLS: Mutex<BTreeMap<String, Call>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Default)]
pub(super) struct Call {
    number: u32,
    /// The panics of earlier calls, which the test has caught.
    failures: BTreeMap<u32, String>,
}

impl Call {
    pub fn next(test: &str) -> Self {
        let mut calls = lock(&CALLS);
        let call = calls.entry(test.into()).or_default();
        call.number += 1;
        call.clone()
    }

    /// Notes that a test's latest call panics.
    pub fn failed(test: &str, message: &str) {
        lock(&CALLS).get_mut(test).map(|call| call.failures.insert(call.number, message.into()));
    }

    /// Whether another call is meant. One that panicked in the parent panics here too, since the test may rely on that.
    pub fn is_skipped(&self) -> bool {
        let failures: Option<BTreeMap<u32, String>> =
            env::text(FAILURES).and_then(|json| serde_json::from_str(&json).ok());
        if let Some(message) = failures.and_then(|mut failures| failures.remove(&self.number)) {
            std::panic::resume_unwind(Box::new(message));
        }
        let replays = env::text(env::SEED).or_else(|| env::text(env::PLAN)).is_some();
        let other = env::parsed::<u32>(CALL).filter(|meant| replays && *meant != self.number);
        if let (Some(meant), None) = (other, env::text(env::ANSWER)) {
            warn(&format!("{CALL}={meant} skips the test's call {}", self.number));
        }
        other.is_some()
    }

    /// For a child process.
    pub fn variables(&self) -> [(String, String); 2] {
        [(CALL.into(), self.number.to_string()), (FAILURES.into(), serde_json::json!(self.failures).to_string())]
    }

    /// What a command begins with that replays it.
    pub fn selector(&self) -> String {
        if self.number > 1 { format!("{CALL}={} ", self.number) } else { String::new() }
    }

    /// What the name of its folder ends with.
    pub fn suffix(&self) -> String {
        if self.number > 1 { format!("-{}", self.number) } else { String::new() }
    }
}
