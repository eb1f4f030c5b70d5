//! Says what the executables of a stuck host wait for: their threads' calls, and their silent connections.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use libc::{FUTEX_CMD_MASK, FUTEX_WAIT};
use stormglass_lab::base::SimTime;
use stormglass_lab::world::engine::glass::net::Standing;

use super::thread::Thread;
use crate::inspect::LongWait;
use crate::linux::Kernel;
use crate::linux::descriptor::Description;
use crate::linux::names::call_name;
use crate::linux::process::Process;
use crate::real::Arg;
use crate::real::register::{ARGUMENTS, RAX};

/// A shorter wait is ordinary work.
const LONG: Duration = Duration::from_secs(10);
/// Where glibc's mutex has the ID of its owner.
const OWNER_OF_MUTEX: u64 = 8;

/// The likelier causes of a hang come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// A thread is in a call on a connection that will bring nothing.
    DeadConnection,
    Mutex,
    /// A thread is in a call on a connection that it has opened.
    Unanswered,
    OtherCall,
    /// No thread is in a call on it. It belongs to an event loop, or lies in a pool.
    OpenDeadConnection,
    OpenUnanswered,
    /// An idle server waits like this too.
    Idle,
}

/// One wait. Equal ones of several threads or connections are told once.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Wait {
    rank: Rank,
    program: String,
    /// What comes before the time.
    what: String,
    /// What comes after it.
    why: String,
}

impl Kernel {
    /// The long waits of a host's executables. The likelier causes of a hang come first.
    pub fn waits(&self, host: &str) -> Vec<LongWait> {
        let mut waits: BTreeMap<Wait, Vec<SimTime>> = BTreeMap::new();
        for process in self.executables.living().iter().filter(|process| process.host_name() == host) {
            for (wait, since) in process.waits() {
                waits.entry(wait).or_default().push(since);
            }
        }

        let mut told = Vec::new();
        for (Wait { rank, program, what, why }, times) in waits {
            let since = times.iter().min().copied().unwrap_or_default();
            let count = if times.len() > 1 { format!(" ({} times)", times.len()) } else { String::new() };
            let sentence = format!("`{program}` on `{host}` {what} since {since:.3}{count}{why}");
            told.push(LongWait { sentence, may_be_idle: rank == Rank::Idle });
        }
        told
    }
}

fn is_dead(standing: &Standing) -> bool {
    standing.is_forgotten_by_peer && !standing.is_closed_by_peer
}

const fn is_request(standing: &Standing) -> bool {
    standing.awaits_answer && standing.dialled_port.is_some()
}

impl Process {
    fn waits(&self) -> Vec<(Wait, SimTime)> {
        let now = self.kernel.world.world_now();
        let is_long = |since: &SimTime| *since + LONG <= now;
        let mut unmentioned = self.files.descriptions();
        let mut waits = Vec::new();

        for thread in self.exe().threads.borrow().values() {
            let Some(since) = thread.in_call_since.get().filter(is_long) else { continue };
            let (number, args) = call_of(thread);

            let description = self.description_of_call(number, args);
            unmentioned.retain(|other| description.as_ref().is_none_or(|own| !Rc::ptr_eq(own, other)));
            waits.push((self.wait_in_call(number, args, description.as_deref()), since));
        }

        // An event loop wakes up for other things, so only its connections show what it misses.
        for standing in unmentioned.iter().filter_map(|description| description.standing()) {
            let is_unanswered = is_request(&standing) && is_long(&standing.spoke) && !standing.is_closed_by_peer;
            if is_long(&standing.heard) && (is_dead(&standing) || is_unanswered) {
                let rank = if is_dead(&standing) { Rank::OpenDeadConnection } else { Rank::OpenUnanswered };
                let what = format!("has got nothing on {}", self.name_of_connection(&standing));
                waits.push((self.ranked(rank, what, self.story_of(&standing)), standing.heard));
            }
        }
        waits
    }

    fn ranked(&self, rank: Rank, what: String, why: String) -> Wait {
        Wait { rank, program: self.invoked_name(), what, why }
    }

    fn description_of_call(&self, number: i64, [fd, ..]: [Arg; 6]) -> Option<Rc<Description>> {
        use libc::{SYS_fcntl, SYS_fdatasync, SYS_flock, SYS_fsync, SYS_pread64, SYS_pwrite64};

        let is_on_file = [SYS_fcntl, SYS_fdatasync, SYS_flock, SYS_fsync, SYS_pread64, SYS_pwrite64].contains(&number);
        let has_descriptor = is_on_file || self.has_timeout(number, fd).is_some();
        self.files.get(fd).ok().filter(|_| has_descriptor)
    }

    fn wait_in_call(&self, number: i64, args: [Arg; 6], description: Option<&Description>) -> Wait {
        let call = format!("has been in `{}`", call_name(number));

        if let Some(standing) = description.and_then(Description::standing) {
            let rank = match standing {
                _ if is_dead(&standing) => Rank::DeadConnection,
                Standing { dialled_port: Some(_), .. } => Rank::Unanswered,
                _ => Rank::Idle,
            };
            let what = format!("{call} on {}", self.name_of_connection(&standing));
            return self.ranked(rank, what, self.story_of(&standing));
        }
        if let Some(path) = description.and_then(|description| description.path.as_ref()) {
            return self.ranked(Rank::OtherCall, format!("{call} on {path:?}"), String::new());
        }
        if let Some(owner) = self.owner_of_mutex(number, args) {
            return self.ranked(Rank::Mutex, format!("has waited for a mutex of its thread {owner}"), String::new());
        }

        let what = match number {
            libc::SYS_futex => "has waited for a lock or a condition".into(),
            libc::SYS_wait4 | libc::SYS_waitid => "has waited for a child process".into(),
            libc::SYS_nanosleep | libc::SYS_clock_nanosleep => "has slept".into(),
            _ => call,
        };
        let is_idle = ["accept", "poll", "select", "futex", "wait", "sig", "sleep", "pause"]
            .iter()
            .any(|part| call_name(number).contains(part));
        self.ranked(if is_idle { Rank::Idle } else { Rank::OtherCall }, what, String::new())
    }

    /// A contended mutex of glibc has the value 2. Other locks do not say who holds them.
    fn owner_of_mutex(&self, number: i64, [address, operation, value, ..]: [Arg; 6]) -> Option<u32> {
        if number != libc::SYS_futex || operation.int() & FUTEX_CMD_MASK != FUTEX_WAIT || value.int() != 2 {
            return None;
        }
        let owner = self.word_at(address.size() as u64 + OWNER_OF_MUTEX)? as u32;
        self.exe().threads.borrow().contains_key(&owner).then_some(owner)
    }

    fn name_of_connection(&self, standing: &Standing) -> String {
        let peer = self.kernel.world.host_name(standing.peer);
        match standing.dialled_port {
            Some(port) => format!("its connection to `{peer}:{port}`"),
            None => format!("a connection from `{peer}`"),
        }
    }

    /// Why a connection is silent, and why its socket does not notice that.
    fn story_of(&self, standing: &Standing) -> String {
        if !is_dead(standing) {
            return if is_request(standing) { "; its last bytes have had no answer".into() } else { String::new() };
        }

        let peer = self.kernel.world.host_name(standing.peer);
        let faults = self.kernel.reporter.past_faults();
        let at_loss =
            faults.iter().rfind(|fault| Some(fault.from) == standing.peer_vanished && fault.hosts.contains(&peer));
        let after = match (at_loss, standing.peer_vanished) {
            (Some(fault), _) => format!(", by `{}` at {:.3}", fault.text, fault.from),
            (None, Some(at)) => format!(" at {at:.3}"),
            (None, None) => String::new(),
        };

        let keepalive = match standing.keepalive {
            Some(idle) => format!("the socket's keepalive begins after {} s", idle.as_secs()),
            None => "the socket has no keepalive".into(),
        };
        format!("; `{peer}` has lost that connection without a word{after}; {keepalive}")
    }
}

fn call_of(thread: &Thread) -> (i64, [Arg; 6]) {
    let registers = thread.registers.get().general();
    (registers[RAX] as i64, ARGUMENTS.map(|register| Arg::of(registers[register])))
}
