//! The servers of a workload: where each listens, how to log in, and when each has ended or changed its role.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::Exit;
use stormglass_kernel::inspect::Listener;
use stormglass_kernel::runtime::matches;
use stormglass_lab::Sim;
use stormglass_lab::base::{HostId, SimTime};
use stormglass_programs_kube::Service;

use super::configuration::{Configuration, Login, placeholders};
use super::excuses::UNSEEN;
use super::promise::{Promise, Trigger};
use super::systems::{self, Role, Session, Status, Target};
use super::{StoreWorkload, crashes};
use crate::scenario::System;
use crate::workload::address_of;
use crate::workload::wire::{Endpoint, Error, Result};

/// Between two looks at the servers' processes.
pub const TICK: Duration = Duration::from_millis(100);

pub struct Member {
    host: HostId,
    /// Whether the workload names it, and its server or its pod exists now.
    is_present: bool,
    /// The node of its pod, and how often that has lost power.
    node: Option<(String, u64)>,
    /// The port that it has served the setup on. Another one could be that of a Sentinel beside it.
    port: Option<u16>,
    /// The process that serves it.
    listener: Option<Listener>,
    pub configuration: Rc<Configuration>,
    /// The login that it has accepted. Another one could lead to another database.
    login: Option<Login>,
    /// What it has last said.
    pub role: Option<Role>,
    /// When it has last said that.
    answered_at: SimTime,
    /// How many keys it has evicted since its start, by that answer.
    pub evicted_keys: u64,
    pub promise: Option<Promise>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Happening {
    Ended(Trigger),
    Promoted,
    Demoted,
    /// It has begun a snapshot that has succeeded.
    Saved,
    Evicted,
    /// A sync of one of its disks has failed, which drops the pages that the sync covers.
    SyncFailed,
    /// It has acknowledged a change without waiting for a replica.
    FellBack,
}

#[derive(Clone)]
pub struct Event {
    /// It cannot have happened before this time.
    pub earliest: SimTime,
    /// When it was seen.
    pub at: SimTime,
    pub member: String,
    pub what: Happening,
}

impl Event {
    pub fn exactly_at(at: SimTime, member: &str, what: Happening) -> Self {
        Self { earliest: at, at, member: member.into(), what }
    }

    pub const fn changes_role(&self) -> bool {
        matches!(self.what, Happening::Promoted | Happening::Demoted)
    }
}

impl StoreWorkload {
    /// Follows the pods that come and go, and the ends of the servers.
    pub(super) fn follow_members(self: Rc<Self>, sim: &Sim) {
        let hosts = sim.host_names();
        let selected = self.service().map(|service| service.pods).unwrap_or_default();
        let is_named =
            |name: &String| selected.contains(name) || self.patterns.iter().any(|pattern| matches(pattern, name));

        // An HTTP service may keep its data on any other server.
        let mut present = self.stage.servers();
        present.retain(|name| hosts.contains(name) && (is_named(name) || self.system == System::Http));

        let mut members = self.members.borrow_mut();
        for name in &present {
            members.entry(name.clone()).or_insert_with(|| Member {
                host: sim.machine(name).0,
                is_present: true,
                node: None,
                port: self.settings.port.filter(|_| self.service.is_none()),
                listener: None,
                configuration: Rc::default(),
                login: None,
                role: None,
                answered_at: SimTime::ZERO,
                evicted_keys: 0,
                promise: None,
            });
        }
        for (name, member) in members.iter_mut() {
            member.is_present = present.contains(name) && is_named(name);
            self.note_end(name, member);
            self.follow_node(sim, name, member);
            self.follow_disks(sim, name);

            if !is_named(name) && member.listener.is_none() && self.settings.promise.is_some() {
                member.listener = self.kernel.listeners(member.host).pop();
            }
        }

        if self.inherits_losses() {
            self.follow_exchanges(sim, &members);
        }

        drop(members);
        self.follow_rivalries();
        sim.after(TICK, move |sim| self.follow_members(sim));
    }

    fn follow_exchanges(&self, sim: &Sim, members: &BTreeMap<String, Member>) {
        let mut exchanges = self.exchanges.borrow_mut();

        for (name, member) in members {
            let node = member.node.as_ref().map(|(node, _)| sim.machine(node).0);
            let is_shared = |node: &HostId| address_of(&*self.world, *node) == address_of(&*self.world, member.host);
            exchanges.add_server(name, node.filter(is_shared).unwrap_or(member.host), member.is_present);

            let sees_a_mount = |listener: &Listener| self.kernel.sees_a_mount(member.host, &listener.settings);
            exchanges.has_mount |= member.is_present && member.listener.as_ref().is_some_and(sees_a_mount);
        }
        exchanges.observe(self.world.world_now(), |sender, receiver| self.world.link_counters(sender, receiver).bytes);
    }

    /// Finds the process of each member after its restarts. A workload with clients does that when they connect.
    pub(super) fn follow_listeners(self: Rc<Self>, sim: &Sim) {
        for name in self.names() {
            if self.members.borrow()[&name].listener.is_none() {
                let _is_down = self.locate(&name);
            }
        }
        sim.after(TICK, move |sim| self.follow_listeners(sim));
    }

    fn note_end(&self, name: &str, member: &mut Member) {
        let Some(exit) = member.listener.as_ref().and_then(|listener| (listener.exit)()) else { return };
        member.listener = None;
        self.note_leadership(name, false);

        // It may have gone on evicting since its last answer.
        if std::mem::take(&mut member.evicted_keys) > 0 {
            self.note_event_since(member.answered_at, name, Happening::Evicted);
        }

        let has_skipped_save =
            || self.system == System::Redis && crashes::has_shut_down_without_saving(&self.kernel.output(name));
        let trigger = if exit == Exit::Code(0) && !has_skipped_save() { Trigger::Stop } else { Trigger::Crash };
        self.note_event(name, Happening::Ended(trigger));
    }

    /// The ends of any of a member's processes since the setup, if they can have taken data.
    pub(super) fn ends_of_processes(&self, name: &str, member: &Member, promise: &Promise) -> Vec<Event> {
        let mut events = Vec::new();

        for process in self.kernel.ended_processes(member.host) {
            let trigger = crashes::trigger_of(self.system, promise, &process);
            if let Some(trigger) = trigger.filter(|_| process.at >= self.set_up_at.get()) {
                events.push(Event::exactly_at(process.at, name, Happening::Ended(trigger)));
            }
        }
        events
    }

    fn follow_disks(&self, sim: &Sim, name: &str) {
        for disk in sim.disks_of(name) {
            let count = sim.lab().disks.failed_syncs(disk);
            if self.failed_syncs.borrow_mut().insert(disk, count).unwrap_or(0) < count {
                self.note_event(name, Happening::SyncFailed);
            }
        }
    }

    /// The power loss of a pod names only its node.
    fn follow_node(&self, sim: &Sim, name: &str, member: &mut Member) {
        if member.node.as_ref().is_some_and(|(node, losses)| sim.power_losses(node).0 > *losses) {
            self.note_event(name, Happening::Ended(Trigger::PowerLoss));
        }

        let node = self.stage.cluster().and_then(|cluster| cluster.node_of(name));
        member.node = node.map(|node| (node.clone(), sim.power_losses(&node).0));
    }

    /// Call it at the end of the setup.
    pub(super) fn keep_ports(&self) {
        for member in self.members.borrow_mut().values_mut() {
            member.port = member.port.or(member.listener.as_ref().map(|listener| listener.port));
        }
    }

    /// Notes an event that has happened since the last tick.
    pub(super) fn note_event(&self, member: &str, what: Happening) {
        let at = self.world.world_now();
        let earliest = SimTime::ZERO + at.elapsed().saturating_sub(TICK);
        self.events.borrow_mut().push(Event { earliest, at, member: member.into(), what });
    }

    /// Notes an event that a member's answer at `answered_at` has not shown yet. That answer was on its way for a time.
    fn note_event_since(&self, answered_at: SimTime, member: &str, what: Happening) {
        let earliest = SimTime::ZERO + answered_at.elapsed().saturating_sub(UNSEEN);
        self.events.borrow_mut().push(Event { earliest, at: self.world.world_now(), member: member.into(), what });
    }

    pub(super) fn note_status(&self, name: &str, status: &Status) {
        if let Some(member) = self.members.borrow_mut().get_mut(name) {
            let earlier = std::mem::replace(&mut member.evicted_keys, status.evicted_keys);
            if status.evicted_keys > 0 && status.evicted_keys != earlier {
                self.note_event_since(member.answered_at, name, Happening::Evicted);
            }
        }
        self.note_role(name, &status.role);
    }

    fn note_role(&self, name: &str, role: &Role) {
        let mut members = self.members.borrow_mut();
        let Some(member) = members.get_mut(name) else { return };
        let earlier = member.role.replace(role.clone());
        let answered_at = std::mem::replace(&mut member.answered_at, self.world.world_now());

        match (earlier, role) {
            (Some(Role::Replica), Role::Primary) => self.note_event_since(answered_at, name, Happening::Promoted),
            (Some(Role::Primary), Role::Replica) => self.note_event_since(answered_at, name, Happening::Demoted),
            (_, Role::Peer { is_leader: true }) => {
                let earlier_leader = self.leading_peer.replace(Some(name.into()));
                if earlier_leader.is_some_and(|leader| leader != name) {
                    self.note_event_since(answered_at, name, Happening::Promoted);
                }
            }
            _ => {}
        }

        // An answer may still be on its way when its server is killed.
        let has_ended = member.port.is_some() && member.listener.is_none();
        self.note_leadership(name, !has_ended && matches!(role, Role::Primary | Role::Peer { is_leader: true }));
    }

    fn note_leadership(&self, member: &str, is_leader: bool) {
        let is_own = |role: &crate::scenario::Role| {
            role.workload == Some(self.number) || role.is_watched() && role.can_be_on(member)
        };

        for (role, _) in self.stage.scenario.roles.iter().filter(|(_, role)| is_own(role)) {
            self.stage.roles.set(role, member, is_leader, self.world.world_now());
        }
    }

    /// The members that exist now.
    pub(super) fn names(&self) -> Vec<String> {
        self.members.borrow().iter().filter(|(_, member)| member.is_present).map(|(name, _)| name.clone()).collect()
    }

    /// Those of them whose last answer fits.
    pub(super) fn names_with(&self, fits: impl Fn(&Role) -> bool) -> Vec<String> {
        self.names().into_iter().filter(|name| self.members.borrow()[name].role.as_ref().is_some_and(&fits)).collect()
    }

    pub(super) fn member_at(&self, address: IpAddr) -> Option<String> {
        self.names()
            .into_iter()
            .find(|name| address_of(&*self.world, self.members.borrow()[name].host) == Some(address))
    }

    /// Finds the process that serves a member now, and returns its address.
    pub(super) fn locate(&self, name: &str) -> Result<SocketAddr> {
        let mut members = self.members.borrow_mut();
        let member = members.get_mut(name).ok_or_else(|| Error::Unreachable("it has no host".into()))?;
        self.note_end(name, member);

        let is_https = self.system == System::Http && self.settings.tls;
        let usual_ports = if is_https { &[443, 8443] } else { self.system.usual_ports() };
        let rank = |port| usual_ports.iter().position(|usual| *usual == port).unwrap_or(usize::MAX);
        let listeners = self.kernel.listeners(member.host).into_iter();
        let found = listeners
            .filter(|listener| member.port.is_none_or(|port| port == listener.port))
            .min_by_key(|listener| rank(listener.port));

        let Some((listener, address)) = found.zip(address_of(&*self.world, member.host)) else {
            return Err(Error::Unreachable("no process listens for other hosts on its port".into()));
        };
        let port = listener.port;

        if member.listener.as_ref().is_none_or(|known| known.port != port) {
            let inspector = self.kernel.inspect(member.host, (*listener.settings).clone());
            let environment = &listener.settings.environment;

            member.configuration = Configuration::read(&listener.args, environment, &*inspector, &self.settings).into();
            member.listener = Some(listener);
        }
        Ok(SocketAddr::new(address, port))
    }

    /// A replica may lack the variables of its primary, so all members suggest logins. Those that say more come first.
    fn logins(&self) -> Result<Vec<Login>> {
        let mut logins = Vec::new();
        let mut problem = String::new();

        for name in self.names().iter().filter(|name| self.locate(name).is_ok()) {
            let configuration = self.members.borrow()[name].configuration.clone();
            for header in self.settings.requests().flat_map(|request| request.headers.values()) {
                for value in placeholders(header).filter_map(|variable| configuration.variable(&[variable])) {
                    self.stage.keep_password(&value);
                }
            }

            let of_login = self.settings.login.iter().flat_map(|login| [&login.path, &login.body]);
            for variable in of_login.flat_map(|text| placeholders(text)) {
                configuration.variable(&[variable]).inspect(|value| self.stage.keep_password(value));
            }

            for suggested in systems::logins(self.system, &configuration) {
                match suggested.overridden(&self.settings, &configuration) {
                    Ok(login) if !logins.contains(&login) => logins.push(login),
                    Ok(_) => {}
                    Err(why) => problem = why,
                }
            }
        }

        for Login { user, password, .. } in &logins {
            let Some(password) = password else { continue };
            self.stage.keep_password(password);

            // Basic authentication encodes the two together.
            if self.system == System::Http {
                self.stage.keep_password(&format!("{user}:{password}"));
            }
        }
        logins.sort_by_key(|login| (login.database.is_none(), login.password.is_none()));
        if logins.is_empty() { Err(Error::Denied(problem)) } else { Ok(logins) }
    }

    fn service(&self) -> Option<Service> {
        self.stage.cluster()?.service(self.service.as_ref()?)
    }

    /// Where a client reaches a member: at its Service, if the workload names one.
    fn entrance_of(&self, name: &str) -> Result<SocketAddr> {
        let own = self.locate(name)?;
        if self.service.is_none() {
            return Ok(own);
        }

        let service = self.service().ok_or_else(|| Error::Unreachable("its Service is gone".into()))?;
        let port = self.settings.port.or(service.ports.first().copied()).unwrap_or(own.port());
        Ok(SocketAddr::new(service.address.into(), port))
    }

    pub(super) async fn connect(&self, name: &str, timeout: Duration) -> Result<Box<dyn Session>> {
        let endpoint = Endpoint { address: self.entrance_of(name)?, timeout, has_tls: self.settings.tls };
        let configuration = self.members.borrow()[name].configuration.clone();
        let accepted = self.members.borrow()[name].login.clone();

        let stage = self.stage.clone();
        let keep_password: Rc<dyn Fn(&str)> = Rc::new(move |secret| stage.keep_password(secret));

        let mut first_denial = None;
        for login in accepted.map_or_else(|| self.logins(), |login| Ok(vec![login]))? {
            let target = Target {
                endpoint,
                keep_password: keep_password.clone(),
                login: &login,
                configuration: &configuration,
                settings: &self.settings,
                space: &format!("stormglass{}", self.number),
                members: self.names().len(),
                member_addresses: &|| self.names().iter().filter_map(|name| self.locate(name).ok()).collect(),
                answer_style: &self.answer_style,
            };

            match systems::connect(self.system, &target).await {
                Ok(session) => {
                    self.members.borrow_mut().entry(name.into()).and_modify(|member| member.login = Some(login));
                    return Ok(session);
                }
                Err(Error::Denied(why)) => _ = first_denial.get_or_insert(why),
                Err(other) => return Err(other),
            }
        }
        Err(Error::Denied(first_denial.unwrap_or_default()))
    }

    /// Call it after each acknowledgement. The member may have restarted or taken over since it was last asked.
    pub(super) fn note_write_on(&self, name: &str) {
        let is_followed = self.members.borrow()[name].listener.as_ref().is_some_and(|own| (own.exit)().is_none());
        if !is_followed && self.locate(name).is_err() {
            self.note_event(name, Happening::Ended(Trigger::Stop));
        }

        if self.members.borrow()[name].role == Some(Role::Replica) {
            self.note_role(name, &Role::Primary);
        }
    }
}
