//! The roles of a Rust test, such as `leader`. A host takes a role by a line of its log.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::Sim;
use super::shapes::Role;
use super::tell::mistake;
use crate::base::{HostId, ProcessId};
use crate::trace::{Awaited, Event, Kind};

struct Followed {
    line: Awaited,
    /// The host that has last logged the line, and the latest process that had begun by then.
    holder: Option<(HostId, ProcessId)>,
}

#[derive(Default)]
struct State {
    roles: BTreeMap<String, Followed>,
    latest_process: Option<ProcessId>,
}

/// It hears the log of a run.
#[derive(Default, Clone)]
pub(crate) struct Roles(Rc<RefCell<State>>);

impl Roles {
    pub fn observe(&self, event: &Event) {
        let state = &mut *self.0.borrow_mut();

        match event.kind {
            Kind::Boot(process, _) => state.latest_process = Some(process),
            Kind::Log { .. } => {
                for role in state.roles.values_mut().filter(|role| role.line.matches(event)) {
                    role.holder = event.host.zip(state.latest_process);
                }
            }
            _ => {}
        }
    }
}

impl Sim {
    /// Names the host that has last logged a line with the text `says`, in which `*` stands for any text. That host has
    /// the role until its process ends. Steps take a role as their target, and later storms aim half of their faults at it.
    ///
    /// Call it before any time passes.
    pub fn role(&self, name: &str, says: &str) {
        if self.hosts.borrow().contains_key(name) {
            mistake(&format!("`{name}` is a host; give the role another name"));
        }

        let line = Awaited { says: says.into(), hosts: None };
        self.roles.0.borrow_mut().roles.insert(name.into(), Followed { line, holder: None });

        // Without a list of hosts, a storm takes all servers for its peers.
        self.storms.borrow_mut().roles.push(Role { name: name.into(), hosts: Vec::new() });
    }

    /// The host that has this [role](Self::role) now.
    pub fn holder(&self, role: &str) -> Option<String> {
        let holder = self.roles.0.borrow().roles.get(role).map(|followed| followed.holder);
        let holder = holder.unwrap_or_else(|| mistake(&format!("there is no role `{role}`; add it with `sim.role`")));
        let (host, latest_process) = holder?;

        let name = self.lab.world.host_name(host);
        let containers = self.with(&name, |host| host.containers.clone());
        let mut processes = self.all_running(&name).into_iter().chain(containers);
        processes.any(|process| process <= latest_process && self.lab.world.running(process)).then_some(name)
    }

    /// A name that is no role stays as it is.
    pub(super) fn host_of_role(&self, name: &str) -> Result<String, String> {
        if !self.roles.0.borrow().roles.contains_key(name) {
            return Ok(name.into());
        }
        self.holder(name).ok_or_else(|| format!("no host had the role `{name}`"))
    }

    /// A role whose line never comes would leave the storms without their aim.
    pub(super) fn require_holders(&self) {
        for (name, role) in &self.roles.0.borrow().roles {
            let why = format!("no host has logged {:?}, so nobody had the role `{name}`", role.line.says);
            self.require(&format!("a host had the role `{name}`"), role.holder.is_some(), why);
        }
    }
}
