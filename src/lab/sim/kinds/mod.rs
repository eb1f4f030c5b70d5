//! The faults on one host that a plan names by key. Each is one file and a line of [`REGISTRY`].

mod at_disk_call;
mod clock_jump;
mod disk_error;
mod disk_full;
mod terminate;

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(super) use self::at_disk_call::{Armed, KillAtDiskCall, PowerLossAtDiskCall};
use super::Sim;
use crate::base::Stream;

const REGISTRY: &[Entry] = &[
    Entry::of::<clock_jump::ClockJump>(),
    Entry::of::<disk_error::DiskError>(),
    Entry::of::<disk_full::DiskFull>(),
    Entry::of::<terminate::Terminate>(),
    Entry::of::<KillAtDiskCall>(),
    Entry::of::<PowerLossAtDiskCall>(),
];

/// Where a fault strikes, and for how long.
pub(super) struct Strike {
    pub target: String,
    pub lasting: Duration,
    /// The end of its storm.
    pub storm_ends: Duration,
}

/// A kind of fault. Its fields are its keys in a plan, beside `target` and `for`.
pub(super) trait HostFault: Serialize + DeserializeOwned {
    const NAME: &'static str;
    /// False for a form of another kind, which storms draw under that one's name.
    const DRAWN: bool = true;

    fn draw(rng: &mut Stream) -> Self;
    fn inject(self, sim: &Sim, strike: Strike);
}

/// A [`HostFault`] whose fields are JSON.
#[derive(Debug)]
pub(super) struct Entry {
    pub name: &'static str,
    drawn: bool,
    pub draw: fn(&mut Stream) -> Value,
    pub check: fn(&Value) -> serde_json::Result<()>,
    pub inject: fn(&Sim, &Value, Strike),
}

impl Entry {
    const fn of<F: HostFault>() -> Self {
        Self {
            name: F::NAME,
            drawn: F::DRAWN,
            draw: |rng| json!(F::draw(rng)),
            check: |fields| F::deserialize(fields).map(drop),
            inject: |sim, fields, strike| match F::deserialize(fields) {
                Ok(fault) => fault.inject(sim, strike),
                Err(error) => super::mistake(&format!("{}: {error}", F::NAME)),
            },
        }
    }

    pub fn named(name: &str) -> Option<&'static Self> {
        REGISTRY.iter().find(|entry| entry.name == name)
    }
}

/// The names of the kinds that a full storm draws beside those of [`super::Kind`].
pub(super) fn drawn() -> impl Iterator<Item = &'static str> {
    REGISTRY.iter().filter(|entry| entry.drawn).map(|entry| entry.name)
}
