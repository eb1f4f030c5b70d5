//! What Linux refuses to a user, as path_resolution(7) and capabilities(7) describe it.
//!
//! With `strict_files`, such a call fails. Without it the call succeeds, and the run warns.
//! Differs: there are no access control lists, and only root has capabilities.

use std::cell::RefCell;
use std::collections::BTreeSet;

use libc::{EACCES, EPERM, R_OK, W_OK, X_OK};
use stormglass_lab::base::HostId;
use stormglass_lab::world::disk::FileId;

use super::credentials::Identity;
use super::fs::Node;
use super::{Errno, Process, Result, require};
use crate::container::Capability;

/// A run warns of so many refusals on each host. One wrong owner would otherwise give a warning for each file.
const WARNINGS_PER_HOST: usize = 3;

#[derive(Default)]
pub struct Refusals {
    warned: RefCell<BTreeSet<(HostId, String)>>,
    /// Without `strict_files`, a new volume belongs to its first user. On Linux these directories would belong to root.
    pub lent: RefCell<BTreeSet<FileId>>,
}

impl Process {
    /// Runs `work` as a container runtime does, to which no permission applies.
    pub(super) fn as_runtime<T>(&self, work: impl FnOnce() -> T) -> T {
        let before = std::mem::replace(&mut self.credentials.borrow_mut().is_runtime, true);
        let result = work();
        self.credentials.borrow_mut().is_runtime = before;
        result
    }

    pub(super) fn has_capability(&self, capability: Capability) -> bool {
        self.user()[0] == 0 && self.settings.capabilities.has(capability) || self.credentials.borrow().is_runtime
    }

    /// Refuses a call with `errno` unless it is allowed. `action` continues "Linux would not let it".
    pub(super) fn refuse_unless(&self, is_allowed: bool, errno: i32, action: impl FnOnce() -> String) -> Result<()> {
        if is_allowed {
            return Ok(());
        }
        if self.settings.strict_files {
            return Err(Errno(errno));
        }

        let mut warned = self.kernel.refusals.warned.borrow_mut();
        if warned.iter().filter(|(host, _)| *host == self.host()).count() < WARNINGS_PER_HOST {
            let text = format!(
                "Linux would not let the user {} on `{}` {}; `strict_files: true` refuses that too",
                self.user()[0],
                self.host_name(),
                action()
            );
            if warned.insert((self.host(), text.clone())) {
                self.kernel.reporter.warn(text);
            }
        }
        Ok(())
    }

    /// Only root may do this, and only with the capability.
    pub(super) fn require_privilege(&self, capability: Capability, action: &str) -> Result<()> {
        require(self.is_privileged(), EPERM)?;
        self.refuse_unless(self.settings.capabilities.has(capability), EPERM, || action.into())
    }

    pub(super) fn is_in_group(&self, group: u32) -> bool {
        self.user()[1] == group || self.credentials.borrow().groups.contains(&group)
    }

    pub(super) fn owner_of(&self, node: &Node) -> [u32; 2] {
        if self.kernel.refusals.lent.borrow().contains(&node.id) { [0; 2] } else { node.attributes.owner }
    }

    /// Whether a user with this group and the process's other groups has all of the `*_OK` permissions.
    pub(super) fn grants(&self, [user, group]: [u32; 2], node: &Node, wanted: i32) -> bool {
        let credentials = self.credentials.borrow();
        let has = |capability| user == 0 && self.settings.capabilities.has(capability) || credentials.is_runtime;

        let only_reads = wanted == R_OK || node.is_directory() && wanted & W_OK == 0;
        if has(Capability::OverrideModes) || only_reads && has(Capability::ReadAndSearch) {
            return true;
        }

        let [owner, owning_group] = self.owner_of(node);
        let shift = if owner == user {
            6
        } else if owning_group == group || credentials.groups.contains(&owning_group) {
            3
        } else {
            0
        };
        (node.attributes.mode >> shift) as i32 & wanted == wanted
    }

    pub(super) fn check_access(&self, node: &Node, path: &str, wanted: i32) -> Result<()> {
        self.check_access_as(self.user(), node, path, wanted)
    }

    pub(super) fn check_access_as(&self, ids: [u32; 2], node: &Node, path: &str, wanted: i32) -> Result<()> {
        let verb = match wanted {
            _ if wanted & W_OK != 0 => "write to",
            X_OK if node.is_directory() => "enter",
            X_OK => "run",
            _ => "read",
        };
        self.refuse_unless(self.grants(ids, node, wanted), EACCES, || format!("{verb} {path}"))
    }

    /// Only the owner of a file may do this to it.
    pub(super) fn check_owner(&self, node: &Node, path: &str, verb: &str) -> Result<()> {
        self.refuse_unless(self.acts_as_owner(node), EPERM, || format!("{verb} {path}"))
    }

    pub(super) fn acts_as_owner(&self, node: &Node) -> bool {
        self.owner_of(node)[0] == self.user()[0] || self.has_capability(Capability::ActAsOwner)
    }

    /// Whether it may send a signal to another process, as kill(2) says.
    pub(super) fn check_signal(&self, target: &Self) -> Result<()> {
        let own = self.ids(Identity::User);
        let other = target.ids(Identity::User);

        let is_same_user = [own.real, own.effective].iter().any(|id| [other.real, other.saved].contains(id));
        self.refuse_unless(is_same_user || self.has_capability(Capability::Kill), EPERM, || {
            format!("signal a process of the user {}", other.real)
        })
    }
}
