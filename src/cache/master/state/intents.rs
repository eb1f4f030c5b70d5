//! Deletes and renames that are under way in an under-store. They are journaled first, so that the next leader can finish them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::State;
use super::command::Outcome;
use super::path::FsPath;
use super::through::Effect;
use super::tree::Stamp;
use crate::path_locks::within;
use crate::wire::master::Change;
use crate::wire::{BlockId, FsResult, OpId};

/// A client's change, and what it does in the under-store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    pub(crate) op: OpId,
    pub(crate) change: Change,
    pub(crate) effect: Effect,
    pub(crate) stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// The under-store does it in one call. It ends with the change's entry.
    InPlace,
    /// The objects are being copied.
    Copying,
    /// The change is journaled, and the old names are being removed.
    Removing,
}

/// What the journal holds from protocol version 2 on.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub(super) struct Upgraded {
    pub intents: BTreeMap<OpId, Intent>,
}

impl Upgraded {
    /// There are few intents at any time, and an operation has one.
    pub fn hash(&self) -> u128 {
        super::hash::of(&self.intents.values().map(|intent| (intent.op, intent.stage as u8)).collect::<Vec<_>>())
    }
}

impl State {
    /// Whether all masters know the journal entries of protocol version 2.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.upgraded.is_some()
    }

    /// The oldest protocol version with which a master can read this state and its journal.
    pub(crate) fn protocol_version(&self) -> u16 {
        if self.mirrors() {
            5
        } else if self.guards_uploads() {
            4
        } else if self.shares_blocks() {
            3
        } else if self.is_upgraded() {
            2
        } else {
            1
        }
    }

    pub(crate) fn intents(&self) -> impl Iterator<Item = &Intent> {
        self.upgraded.iter().flat_map(|upgraded| upgraded.intents.values())
    }

    /// The operations that a leader would go on with, and has not applied yet.
    #[doc(hidden)]
    pub fn unfinished(&self) -> impl Iterator<Item = OpId> {
        self.intents().filter(|intent| intent.stage != Stage::Removing).map(|intent| intent.op)
    }

    /// The path of a delete or rename that is under way in the under-store.
    #[doc(hidden)]
    pub fn first_intent(&self) -> Option<&str> {
        self.intents().find_map(|intent| match &intent.change {
            Change::Delete { path, .. } | Change::Rename { from: path, .. } => Some(path.as_str()),
            _ => None,
        })
    }

    /// Whether a delete or rename that is under way in the under-store takes away or replaces the object of `path`.
    #[doc(hidden)]
    pub fn is_leaving(&self, path: &str) -> bool {
        self.intents().filter(|intent| intent.stage != Stage::Removing).any(|intent| match &intent.change {
            Change::Delete { path: top, .. } => within(path, top),
            Change::Rename { from, to } => within(path, to) || intent.stage == Stage::InPlace && within(path, from),
            _ => false,
        })
    }

    pub(super) fn begin(&mut self, intent: &Intent) -> Outcome {
        self.upgraded.get_or_insert_default().intents.entry(intent.op).or_insert_with(|| intent.clone());
        Outcome::Done
    }

    pub(super) fn end(&mut self, op: OpId) -> Outcome {
        self.upgraded.iter_mut().for_each(|upgraded| drop(upgraded.intents.remove(&op)));
        Outcome::Done
    }

    /// Applies a change that the under-store has made.
    pub(super) fn change_through(
        &mut self,
        (op, at): (OpId, Stamp),
        change: &Change,
        freed: &mut Vec<BlockId>,
    ) -> FsResult<Outcome> {
        let stage = self.intents().find(|intent| intent.op == op).map(|intent| intent.stage);
        let shadowing = match change {
            Change::Rename { from, .. } if stage.is_some() => {
                let source = FsPath::parse(from).and_then(|from| self.tree.walk(from));
                source.ok().map(|source| source.id).filter(|source| self.extras.shadows(*source))
            }
            _ => None,
        };
        let done = self.change(at, change, freed)?;
        if let Change::Rename { to, .. } = change {
            self.moved(to);
        }
        // The object of its older version has moved with it.
        shadowing.into_iter().for_each(|source| self.extras.edit(source, |extra| extra.shadows = true));
        match (stage, &mut self.upgraded) {
            (Some(Stage::Copying), Some(upgraded)) => {
                upgraded.intents.entry(op).and_modify(|intent| intent.stage = Stage::Removing);
            }
            _ => drop(self.end(op)),
        }
        Ok(done)
    }
}
