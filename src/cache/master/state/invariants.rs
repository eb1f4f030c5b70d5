//! What the state asserts about itself while a master runs. A violation is reported, and the master goes on.
//!
//! The checks after a command take time in proportion to that command. The check of the indexes reads the whole state,
//! so it runs only when the state is encoded. Unlike [`State::check`], it does not compute the hashes of inodes again.

use stormglass_planted::always;

use super::State;
use super::command::{Command, Reply};
use crate::wire::BlockId;

impl State {
    /// The hashes of the tree and of the block map, which are kept up to date and cost nothing to read.
    pub(super) fn namespace_hashes(&self) -> [u128; 2] {
        [self.tree.hash(), self.blocks.hash()]
    }

    /// Checks the effect of a command. `before` is what [`Self::namespace_hashes`] returned before it.
    pub(super) fn assert_applied(&self, command: &Command, reply: &Reply, before: [u128; 2]) {
        let index = reply.index;
        for block in &reply.freed {
            self.assert_freed(index, *block);
        }

        if reply.result.is_err() {
            always!(self.namespace_hashes() == before, "entry {index} was refused but changed inodes or blocks");
            return;
        }

        // The next leader would carry out an unfinished intent a second time.
        if let Command::Through { op, .. } = command {
            always!(
                self.unfinished().all(|unfinished| unfinished != *op),
                "entry {index} applied operation {op:?} but left its intent unfinished"
            );
        }
    }

    /// Workers delete a freed block, so nothing may depend on it any more.
    fn assert_freed(&self, index: u64, block: BlockId) {
        always!(self.blocks.get(block).is_none(), "entry {index} freed block {}, which is still committed", block.0);

        for file in self.shares.users(block) {
            always!(
                self.tree.get(*file).is_some_and(|inode| inode.ufs.is_some()),
                "entry {index} freed block {}, which the unpersisted file {} shares",
                block.0,
                file.0
            );
        }
    }

    /// Checks that the indexes agree with the inodes. Decoding rebuilds some of them, which would hide the damage, and
    /// refuses a snapshot in which the others are wrong, which would show only at the next restart.
    pub(super) fn assert_indexes(&self) {
        let checks = [self.tree.check_reach(), self.check_mounts(), self.check_wanted(), self.shares.check_users()];
        let problems: Vec<String> = checks.into_iter().filter_map(Result::err).collect();

        always!(problems.is_empty(), "the state at index {} is inconsistent: {}", self.applied, problems.join("; "));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::master::Change;
    use crate::wire::{InodeId, OpId};
    use stormglass_planted::points;

    /// A state with the directories `/a` and `/a/b`, which are the inodes 1 and 2.
    fn with_directories() -> State {
        let mut state = State::new(8);
        let change = Change::Mkdir { path: "/a/b".into(), recursive: true };
        let reply = state.apply(1, &Command::Change { op: OpId { client: 1, seq: 1 }, wall_ms: 0, change });

        assert!(reply.result.is_ok());
        state
    }

    fn reports_of_encoding(state: &State) -> Vec<String> {
        points::begin();
        state.encode();
        points::passed().1
    }

    #[test]
    fn a_consistent_state_reports_nothing() {
        assert_eq!(reports_of_encoding(&with_directories()), [""; 0]);
    }

    #[test]
    fn an_inode_that_names_the_wrong_parent_is_reported() {
        let mut state = with_directories();
        state.tree.edit(InodeId(2), |inode| inode.parent = InodeId(0));

        let expected = r#"the state at index 1 is inconsistent: entry "b" of directory 1 has an inode elsewhere"#;
        assert_eq!(reports_of_encoding(&state), [expected]);
    }

    #[test]
    fn a_wanted_file_without_an_inode_is_reported() {
        let mut state = with_directories();
        state.wanted.insert(InodeId(7));

        let expected = "the state at index 1 is inconsistent: file 7 is wanted in an under-store";
        assert_eq!(reports_of_encoding(&state), [expected]);
    }
}
