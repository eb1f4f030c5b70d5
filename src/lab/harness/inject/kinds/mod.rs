//! The kinds of fault. Each is one file and one line of the registry below, and then reaches the cache, users' hosts and pods.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::ledger::Layer;
use super::{Begun, Strike};
use crate::base::Stream;
use crate::harness::link::Direction;
use crate::world::engine::Capability;

macro_rules! registry {
    ($($file:ident::$kind:ident,)+) => {
        $(pub mod $file;)+

        /// Every kind.
        pub static REGISTRY: &[Entry] = &[$(Entry::of::<$file::$kind>()),+];
    };
}

registry! {
    clock_jump::ClockJump,
    connect_fails::ConnectFails,
    degrade::Degrade,
    disk_error::DiskError,
    disk_full::DiskFull,
    disk_read_only::DiskReadOnly,
    disk_stall::DiskStall,
    dns::Dns,
    freeze::Freeze,
    hold::Hold,
    kill::Kill,
    partition::Partition,
    power_loss::PowerLoss,
    reset_connections::ResetConnections,
    terminate::Terminate,
}

/// What storms aim a kind at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hits {
    /// A program that runs.
    Process,
    /// What has power of its own: a host or a node.
    Machine,
    /// The host of a program, also while that is down.
    Host,
    /// The disks of a program.
    Disk,
    /// The links between `from` and `to`.
    Link,
}

impl Hits {
    /// The key of the fault's target.
    pub const fn key(self) -> &'static str {
        if matches!(self, Self::Link) { "from" } else { "target" }
    }
}

/// A kind of fault. Its fields are its keys, and its doc comment is its description in the schema of scenario files.
pub trait Kind: Serialize + DeserializeOwned + Described + 'static {
    /// Its key in plans and scenario files.
    const NAME: &'static str;
    /// What storms aim it at.
    const HITS: Hits;
    /// What it blocks, for the ledger. Without this it excuses nothing.
    const BLOCKS: Option<Layer>;
    /// The key of its duration; none if it acts at once.
    const LASTS: Option<&'static str> = Some("for");
    /// Whether storms draw it only where a test or a scenario names it.
    const ON_REQUEST: bool = false;

    /// Its fields in a storm.
    fn draw(rng: &mut Stream) -> Self;

    /// Begins it. The result says what is left to end, and how its effects are counted.
    fn begin(&self, strike: &mut Strike<'_>) -> Begun;

    /// What an engine must be able to do. One that cannot skips the fault, by name.
    fn needs(&self, _direction: Direction) -> Vec<Capability> {
        Vec::new()
    }

    /// Why its fields make no sense, and what to write.
    fn problem(&self) -> Option<&'static str> {
        None
    }
}

/// Has a JSON Schema, if this build makes any.
#[cfg(feature = "schema")]
pub use schemars::JsonSchema as Described;
/// Has a JSON Schema, if this build makes any.
#[cfg(not(feature = "schema"))]
pub use std::marker::Sized as Described;

/// A fault of any [`Kind`].
pub trait Action {
    /// See [`Kind::begin`].
    fn begin(&self, strike: &mut Strike<'_>) -> Begun;
    /// See [`Kind::needs`].
    fn needs(&self, direction: Direction) -> Vec<Capability>;
}

impl<K: Kind> Action for K {
    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        Kind::begin(self, strike)
    }

    fn needs(&self, direction: Direction) -> Vec<Capability> {
        Kind::needs(self, direction)
    }
}

type Read = fn(&Value) -> Result<Box<dyn Action>, String>;

/// A [`Kind`] as data.
#[derive(Debug)]
#[expect(missing_docs, reason = "the constants of `Kind`")]
pub struct Entry {
    pub name: &'static str,
    pub hits: Hits,
    pub blocks: Option<Layer>,
    pub lasts: Option<&'static str>,
    pub on_request: bool,
    #[cfg(feature = "schema")]
    pub schema: fn(&mut schemars::SchemaGenerator) -> schemars::Schema,
    pub(super) draw: fn(&mut Stream) -> Value,
    pub(super) read: Read,
}

impl Entry {
    const fn of<K: Kind>() -> Self {
        Self {
            name: K::NAME,
            hits: K::HITS,
            blocks: K::BLOCKS,
            lasts: K::LASTS,
            on_request: K::ON_REQUEST,
            #[cfg(feature = "schema")]
            schema: K::json_schema,
            draw: |rng| json!(K::draw(rng)),
            read: |fields| {
                let kind = K::deserialize(fields).map_err(|error| error.to_string())?;
                kind.problem().map_or(Ok(()), Err)?;
                Ok(Box::new(kind))
            },
        }
    }

    /// The kind of this name.
    pub fn named(name: &str) -> Option<&'static Self> {
        REGISTRY.iter().find(|entry| entry.name == name)
    }
}
