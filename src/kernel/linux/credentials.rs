//! The users and groups of a process. Root may change them freely; any other user only among those that it has.

use super::process::Process;
use super::{Result, require};
use crate::container::Capability;
use crate::real::{Arg, Ptr};
use crate::settings::Settings;

/// `NGROUPS_MAX`.
const MOST_GROUPS: usize = 65_536;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Identity {
    User,
    Group,
}

#[derive(Clone, Copy)]
pub struct Ids {
    pub real: u32,
    pub effective: u32,
    pub saved: u32,
}

#[derive(Clone)]
pub struct Credentials {
    /// By [`Identity`].
    pub ids: [Ids; 2],
    pub groups: Vec<u32>,
    /// `PR_SET_KEEPCAPS`, as `setpriv` uses it to change its group after its user.
    keeps_privileges: bool,
    pub has_no_new_privileges: bool,
    /// Whether the harness acts in the process's name, as a container runtime does. No permission applies then.
    pub is_runtime: bool,
}

impl Credentials {
    pub fn new(settings: &Settings) -> Self {
        Self {
            ids: settings.user.map(|id| Ids { real: id, effective: id, saved: id }),
            groups: settings.groups.clone(),
            keeps_privileges: false,
            has_no_new_privileges: settings.has_no_new_privileges,
            is_runtime: false,
        }
    }

    /// Those of the process once it runs a program whose set-ID bits name this user and this group.
    pub fn after_exec(&self, set_ids: [Option<u32>; 2]) -> Self {
        let mut new = Self { keeps_privileges: false, ..self.clone() };
        for (ids, set_id) in new.ids.iter_mut().zip(set_ids) {
            ids.effective = set_id.filter(|_| !self.has_no_new_privileges).unwrap_or(ids.effective);
            ids.saved = ids.effective;
        }
        new
    }
}

/// None for -1, which leaves an ID as it is.
fn given(id: Arg) -> Option<u32> {
    (id.int() != -1).then_some(id.int() as u32)
}

impl Process {
    pub(super) fn ids(&self, identity: Identity) -> Ids {
        self.credentials.borrow().ids[identity as usize]
    }

    /// The effective user and group.
    pub(super) fn user(&self) -> [u32; 2] {
        self.credentials.borrow().ids.map(|ids| ids.effective)
    }

    pub(super) fn is_privileged(&self) -> bool {
        self.user()[0] == 0 || self.keeps_privileges()
    }

    pub(super) fn keeps_privileges(&self) -> bool {
        self.credentials.borrow().keeps_privileges
    }

    pub(super) fn keep_privileges(&self, keeps: bool) {
        let is_privileged = self.is_privileged();
        self.credentials.borrow_mut().keeps_privileges = keeps && is_privileged;
    }

    fn change_ids(&self, identity: Identity, [real, effective, saved]: [Option<u32>; 3]) -> Result {
        let old = self.ids(identity);
        let has = |id: u32| [old.real, old.effective, old.saved].contains(&id);
        if ![real, effective, saved].into_iter().flatten().all(has) {
            let capability = if identity == Identity::User { Capability::SetUser } else { Capability::SetGroup };
            self.require_privilege(capability, "change its user or its group")?;
        }

        self.credentials.borrow_mut().ids[identity as usize] = Ids {
            real: real.unwrap_or(old.real),
            effective: effective.unwrap_or(old.effective),
            saved: saved.unwrap_or(old.saved),
        };
        Ok(0)
    }

    /// `setuid` and `setgid`.
    pub(super) fn set_id(&self, identity: Identity, id: Arg) -> Result {
        require(given(id).is_some(), libc::EINVAL)?;
        let others = given(id).filter(|_| self.is_privileged());
        self.change_ids(identity, [others, given(id), others])
    }

    /// `setreuid` and `setregid`.
    pub(super) fn set_two_ids(&self, identity: Identity, real: Arg, effective: Arg) -> Result {
        let old = self.ids(identity);
        let saves = given(real).is_some() || given(effective).is_some_and(|id| id != old.real);
        let saved = saves.then(|| given(effective).unwrap_or(old.effective));
        self.change_ids(identity, [given(real), given(effective), saved])
    }

    /// `setresuid` and `setresgid`.
    pub(super) fn set_all_ids(&self, identity: Identity, ids: [Arg; 3]) -> Result {
        self.change_ids(identity, ids.map(given))
    }

    pub(super) fn get_all_ids(&self, identity: Identity, [real, effective, saved]: [Arg; 3]) -> Result {
        let ids = self.ids(identity);
        real.ptr().give(ids.real)?;
        effective.ptr().give(ids.effective)?;
        saved.ptr().give(ids.saved)
    }

    pub(super) fn groups(&self) -> Vec<u32> {
        self.credentials.borrow().groups.clone()
    }

    pub(super) fn setgroups(&self, count: i32, list: Ptr) -> Result {
        self.require_privilege(Capability::SetGroup, "change its groups")?;
        require(count as usize <= MOST_GROUPS, libc::EINVAL)?;

        let mut groups = list.read_all::<u32>(count as usize)?;
        groups.sort_unstable();
        self.credentials.borrow_mut().groups = groups;
        Ok(0)
    }

    pub(super) fn getgroups(&self, room: i32, into: Ptr) -> Result {
        let groups = self.groups();
        if room != 0 {
            require(room >= groups.len() as i32, libc::EINVAL)?;
            into.write_bytes(&Vec::from_iter(groups.iter().flat_map(|group| group.to_ne_bytes())))?;
        }
        Ok(groups.len())
    }
}
