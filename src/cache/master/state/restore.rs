//! Metadata from a backup, as a group of masters that has none yet begins with it.

use super::State;
use super::command::Outcome;
use super::tree::Tree;
use crate::wire::{BlockId, FsError, FsResult};

/// A cluster's first file has a number that this divides: one without files is known by it.
const FIRST: u64 = 1 << 20;

impl State {
    /// Whether nothing was ever made or mounted here.
    pub fn is_fresh(&self) -> bool {
        let bare = self.tree.iter().nth(1).is_none() && self.mounts.iter().next().is_none();
        bare && (!self.is_numbered() || self.tree.next().is_multiple_of(FIRST))
    }

    /// Whether [`Self::number_anew`] was done, or files were made without.
    pub fn is_numbered(&self) -> bool {
        self.tree.next() != Tree::new().next()
    }

    /// Lets the numbers of files that come begin somewhere else, far behind those that there are. Workers outlive masters that
    /// lose their journals or go back to a backup: they still hold blocks under the numbers that came next then, and would
    /// serve them as those of other files.
    pub fn number_anew(&mut self, chance: u64) {
        let room = BlockId::FILE_MAX - self.tree.next();
        // Many clusters can begin one from the other's backup before the numbers are used up.
        let next = self.tree.next() + chance % (room / 32).max(1);
        self.tree.skip_to(next.next_multiple_of(FIRST).min(BlockId::FILE_MAX));
    }

    /// Begins an office whose files have other numbers than those of any other office that begins here. Repeating it is harmless.
    pub(super) fn renumber(&mut self, index: u64, name: u64) {
        if !self.is_fresh() && self.offices.list().last().is_none_or(|last| last.name != name) {
            // A share of what is left, so that a crash loop cannot use the numbers up.
            let room = BlockId::FILE_MAX - self.tree.next();
            self.tree.skip_to(self.tree.next() + name % (room >> 16).max(1));
        }
        self.offices.take(index, name);
    }

    /// Collects a part of an image, and takes the image over with the last one.
    pub(super) fn restore_part(&mut self, index: u64, (offset, bytes): (u64, &[u8]), last: bool) -> FsResult<Outcome> {
        if !self.is_fresh() || offset > self.restoring.len() as u64 {
            return Err(FsError::Invalid("this part of a backup is out of turn".into()));
        }
        self.restoring.truncate(offset as usize);
        self.restoring.extend_from_slice(bytes);
        if !last {
            return Ok(Outcome::Done);
        }
        let image = std::mem::take(&mut self.restoring);
        self.restore(index, &image)
    }

    /// Takes over what an image of another state holds. Offices, retries and intents stay: they are this group's own. Every inode
    /// counts as changed now, since the index of its last change means nothing here.
    ///
    /// # Errors
    /// `Invalid` if there is anything here already, or the image is no state. Nothing is changed then.
    pub(super) fn restore(&mut self, index: u64, image: &[u8]) -> FsResult<Outcome> {
        if !self.is_fresh() {
            return Err(FsError::Invalid("a backup can be taken over by masters without metadata only".into()));
        }
        let Self {
            mut tree,
            mounts,
            blocks,
            wanted,
            lineages,
            extras,
            shares,
            replaces,
            contested,
            mirrors,
            stores_links,
            ..
        } = Self::decode(image).map_err(|error| FsError::Invalid(error.to_string()))?;
        tree.stamp_all(index);
        (self.tree, self.mounts, self.blocks, self.shares) = (tree, mounts, blocks, shares);
        (self.wanted, self.lineages, self.extras, self.restoring) = (wanted, lineages, extras, Vec::new());

        // A backup of an earlier release has noted no versions.
        if std::mem::replace(&mut self.replaces, replaces).begun {
            self.guard_uploads();
        }
        self.contested = contested;
        self.mirrors |= mirrors;
        self.stores_links |= stores_links;
        Ok(Outcome::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::master::state::Command;
    use crate::wire::master::Change;
    use crate::wire::{HiddenBytes, MountOptions, OpId};

    fn command(seq: u64, change: Change) -> Command {
        Command::Change { op: OpId { client: 1, seq }, wall_ms: 5, change }
    }

    fn lived() -> State {
        let mut state = State::new(10);
        let mount = Change::Mount {
            path: "/hbase".into(),
            url: "https://mirrors.example/hbase/".into(),
            read_only: true,
            options: MountOptions::default(),
        };
        let mkdir = Change::Mkdir { path: "/a/b".into(), recursive: true };
        for (index, change) in [(20, mount), (21, mkdir)] {
            assert!(state.apply(index, &command(index, change)).result.is_ok());
        }
        state
    }

    #[test]
    fn two_copies_of_a_journal_number_their_files_apart() {
        let stored: Command = postcard::from_bytes(include_bytes!("tests/renumber.entry")).unwrap();
        assert_eq!(stored, Command::Renumber { name: 1_000_000 });
        let before = lived().tree.next();
        for (command, skipped) in [(stored, 1_000_000), (Command::Renumber { name: 5_000 }, 5_000)] {
            let mut state = lived();
            for _ in 0..2 {
                state.apply(state.applied() + 1, &command);
            }
            assert_eq!((state.tree.next() - before, state.check()), (skipped, Ok(())));
        }
    }

    #[test]
    fn masters_without_metadata_begin_where_the_backup_ends() {
        let old = lived();
        let mut new = State::new(10);
        new.apply(1, &Command::Office { name: 7 });
        assert!(new.is_fresh());
        let restored = new.apply(2, &Command::Restore { image: HiddenBytes(old.encode()) });
        assert_eq!(restored.result, Ok(Outcome::Done));
        assert_eq!(new.check(), Ok(()));
        let paths = |state: &State| state.list("/").unwrap().into_iter().map(|info| info.name).collect::<Vec<_>>();
        assert_eq!(paths(&new), paths(&old));
        assert!(new.mounts().eq(old.mounts()));
        assert_eq!(new.stat("/a/b").unwrap().version, 2, "21 would be met again");
        assert_eq!(new.recall(OpId { client: 1, seq: 21 }), None, "operations are of a group of masters");
        assert_eq!(new.offices(), 1);
    }

    #[test]
    fn a_cluster_that_begins_anew_gives_files_numbers_of_their_own() {
        let mkdir = command(5, Change::Mkdir { path: "/new".into(), recursive: false });
        for (old, chance) in [(State::new(10), 1), (State::new(10), u64::MAX), (lived(), 0), (lived(), 77 << 30)] {
            let mut begun = State::decode(&old.encode()).unwrap();
            begun.number_anew(chance);
            let mut new = State::new(10);
            assert!(new.apply(1, &Command::Restore { image: HiddenBytes(begun.encode()) }).result.is_ok());
            assert_eq!((new.is_fresh(), new.is_numbered(), new.check()), (old.is_fresh(), true, Ok(())));
            assert!(new.apply(2, &mkdir).result.is_ok());
            let id = new.stat("/new").unwrap().id.0;
            assert!((FIRST..BlockId::FILE_MAX / 16).contains(&id), "{id}");
            assert!(!new.is_fresh());
        }
    }

    #[test]
    fn nothing_is_taken_over_in_place_of_something_else() {
        let mut state = lived();
        let before = state.state_hash();
        assert!(matches!(state.restore(30, &lived().encode()), Err(FsError::Invalid(_))));
        assert_eq!(state.state_hash(), before);
        let mut fresh = State::new(10);
        let image = lived().encode();
        for cut in [0, 3, 6, image.len() - 1] {
            assert!(matches!(fresh.restore(1, &image[..cut]), Err(FsError::Invalid(_))), "{cut}");
        }
        assert!(fresh.is_fresh());
    }

    #[test]
    fn masters_whose_files_were_all_deleted_begin_from_no_backup() {
        let mut state = State::new(10);
        let mkdir = Change::Mkdir { path: "/a".into(), recursive: false };
        let delete = Change::Delete { path: "/a".into(), recursive: true };
        for (index, change) in [(1, mkdir), (2, delete)] {
            assert!(state.apply(index, &command(index, change)).result.is_ok());
        }
        assert_eq!(state.inode_count(), 1);
        assert!(!state.is_fresh());
        assert!(state.restore(3, &lived().encode()).is_err());
    }
}
