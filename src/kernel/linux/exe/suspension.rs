//! Keeps a command as it is just before it first uses the network, so that copies of it can start from there.
//!
//! The command itself goes on. Its copies run one at a time, and have its process IDs. Their monotonic clock continues
//! where it stood, so no timeout expires while a copy waits for its start. Their wall clock is that of the host.
//! Files are not copied, and shared memory or a socket with an address cannot be.
//! The caller must check that a copy behaves.
#![expect(non_upper_case_globals, reason = "the calls have libc's names")]

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::base::SimTime;
use stormglass_lab::rt::time::sleep;

use super::thread::Thread;
use crate::Exit;
use crate::inspect::{Found, Inspector};
use crate::linux::Kernel;
use crate::linux::copies::Copies;
use crate::linux::descriptor::Description;
use crate::linux::fs::File;
use crate::linux::process::Process;
use crate::real::register::{ARGUMENTS, RAX, RIP};
use crate::real::{Arg, Context};
use crate::settings::Settings;

/// The other threads get this long to come to rest, and are looked at with these pauses.
const RESTS_WITHIN: Duration = Duration::from_millis(250);
const PAUSE: Duration = Duration::from_micros(500);
/// The length of the instruction `syscall`.
const CALL_BYTES: u64 = 2;

/// A process that no table of the kernel has, and whose threads have no tasks.
struct Member {
    process: Rc<Process>,
    /// The place of its parent, which comes earlier. The first member has none.
    parent: Option<usize>,
}

struct Suspended {
    members: Vec<Member>,
    /// By the host's clock.
    at: SimTime,
    /// The files that they have open, each with its offset.
    offsets: Vec<(Rc<Description>, i64)>,
    lengths_of_files: BTreeMap<String, u64>,
}

fn lengths_of_files(inspector: &dyn Inspector) -> BTreeMap<String, u64> {
    let mut lengths = BTreeMap::new();
    for (path, _) in inspector.files_on_disks() {
        if let Ok(Found::File { len }) = inspector.find(&path) {
            lengths.insert(path, len);
        }
    }
    lengths
}

/// The monotonic clock of a family.
struct Clock {
    lag: Duration,
    reading: Rc<Cell<u64>>,
}

impl Clock {
    /// That of a process, once it has stood still for so long.
    fn of(process: &Process, pause: Duration) -> Self {
        Self { lag: process.clock_lag + pause, reading: Rc::new(Cell::new(process.scheduler.reading.get())) }
    }
}

/// Takes a command that has it in its [`Settings`]. It stays empty if that command cannot be copied.
#[derive(Default)]
pub struct Suspension(OnceCell<Option<Suspended>>);

impl Suspension {
    fn suspended(&self) -> Option<&Suspended> {
        self.0.get()?.as_ref()
    }

    pub fn has_command(&self) -> bool {
        self.suspended().is_some()
    }

    /// Whether a copy would find a file that the command did not have at its suspension, or had with another length.
    pub fn has_other_files(&self, inspector: &dyn Inspector) -> bool {
        let Some(suspended) = self.suspended() else { return false };
        lengths_of_files(inspector).iter().any(|(path, len)| suspended.lengths_of_files.get(path) != Some(len))
    }

    /// Where each copy goes on writing this file, if the command has it open.
    pub fn offset_in(&self, path: &str) -> Option<u64> {
        let mut files = self.suspended()?.offsets.iter();
        let (_, offset) = files.find(|(file, _)| file.path.as_deref() == Some(path) && file.allows(true))?;
        Some(*offset as u64)
    }
}

impl Kernel {
    /// Runs a copy of a suspended command within the calling task's process of the world.
    pub async fn resume(self: Rc<Self>, suspension: Rc<Suspension>, settings: Settings) -> Exit {
        let root = suspension.suspended().and_then(|suspended| suspended.start_copy(&self, Rc::new(settings)));
        let Some(root) = root else { return Exit::Signal(libc::SIGKILL) };

        root.tell("resumes", "a copy of the suspended command".into());
        root.run_to_end().await
    }
}

impl Suspended {
    /// `family` has each parent before its children.
    fn of(family: &[Rc<Process>]) -> Option<Self> {
        let root = family.first()?;
        let settings = Rc::new(Settings { suspension: None, capture: None, ..Settings::clone(&root.settings) });
        let clock = Clock::of(root, Duration::ZERO);

        let mut copies = Copies::default();
        let mut members = Vec::new();
        let mut offsets = Vec::new();
        for (place, process) in family.iter().enumerate() {
            let parent = process.parent().and_then(|parent| family[..place].iter().position(|own| own.id == parent.id));
            let has_lost_parent = parent.is_none() && place > 0;
            let has_timer = process.exe().timers.exist();
            if has_lost_parent || has_timer || process.has_zombies() || process.memory().has_shared_memory() {
                return None;
            }
            members.push(Member { process: process.copy(settings.clone(), &clock, &mut copies)?, parent });

            for file in process.files.descriptions().into_iter().filter(|open| open.lockable().is_some()) {
                let offset = file.object.seek(0, libc::SEEK_CUR).ok()?;
                // The world closes the files of a process that has ended.
                file.object_as().inspect(|file: &&File| file.note_passed());
                offsets.push((file, offset as i64));
            }
        }

        for member in &members {
            root.kernel.executables.keep_through_forks(&member.process.memory());
        }

        let lengths_of_files = lengths_of_files(&*root.kernel.inspect(root.host(), Settings::clone(&settings)));
        Some(Self { members, at: root.kernel.world.now(), offsets, lengths_of_files })
    }

    /// Returns its first process. None if the machine refuses one, which ends the run.
    fn start_copy(&self, kernel: &Kernel, settings: Rc<Settings>) -> Option<Rc<Process>> {
        for (file, offset) in &self.offsets {
            let _has_been_there_before = file.object.seek(*offset, libc::SEEK_SET);
        }

        let clock = Clock::of(&self.members.first()?.process, kernel.world.now().since(self.at));
        let mut copies = Copies::default();
        let mut family = Vec::new();
        for Member { process, .. } in &self.members {
            family.push(process.copy(settings.clone(), &clock, &mut copies)?);
        }

        for (process, member) in family.iter().zip(&self.members) {
            process.enlist(member.parent.map(|place| &family[place]));
            process.exe().family.take_settings_of(&member.process.exe().family);

            for thread in process.exe().threads.take().into_values().filter_map(Rc::into_inner) {
                let context = thread.before_call.take()?;
                process.start_thread(thread, context);
            }
        }
        family.into_iter().next()
    }
}

impl Thread {
    fn copy(&self) -> Self {
        let mut copy = Self::new(self.id.get());
        copy.mask.set(self.usual_mask.get().unwrap_or(self.mask.get()));
        copy.stack = self.stack.clone();
        copy.frames = self.frames.clone();
        copy.clear_at_exit = self.clear_at_exit.clone();
        copy.robust_list = self.robust_list.clone();
        copy.before_call = self.before_call.clone();
        copy
    }
}

impl Process {
    fn copy(&self, settings: Rc<Settings>, clock: &Clock, copies: &mut Copies) -> Option<Rc<Self>> {
        let mut copy = self.kernel.blank_process(settings);
        copy.inherit(self);
        copy.files = self.files.copy(&copy, copies)?;
        copy.pid = self.pid;
        copy.clock_lag = clock.lag;
        copy.scheduler.reading = clock.reading.clone();
        copy.memory.replace(Rc::new(self.on_machine(self.memory().fork()).ok()?));

        let threads = self.exe().threads.borrow();
        let threads = threads.iter().map(|(id, thread)| (*id, Rc::new(thread.copy())));
        copy.exe().threads.replace(BTreeMap::from_iter(threads));
        copy.exe().family.take_settings_of(&self.exe().family);
        Some(Rc::new(copy))
    }

    /// Call it before each system call of a thread. At the first use of the network, it suspends the command.
    pub(super) async fn prepare_suspension(&self, thread: &Thread, context: &Context) {
        let Some(Suspension(slot)) = self.settings.suspension.as_deref() else { return };
        if slot.get().is_some() {
            return;
        }

        let call = context.registers[RAX] as i64;
        let description = self.files.get(Arg::of(context.registers[ARGUMENTS[0]])).ok();
        let leads_to_network = description.as_ref().is_some_and(|open| open.leads_to_network(call));
        if leads_to_network || may_begin_again(call, description.as_deref()) {
            let mut before_call = context.clone();
            before_call.registers[RIP] -= CALL_BYTES;
            thread.before_call.replace(Some(before_call));
        }
        if !leads_to_network {
            return;
        }

        let deadline = self.kernel.world.now() + RESTS_WITHIN;
        loop {
            sleep(PAUSE).await;

            let mut family = self.kernel.executables.living();
            family.retain(|other| other.owner.process == self.owner.process);
            let is_at_rest = family.iter().all(|process| process.is_at_rest());

            // Another thread may have come to the network at the same time.
            if is_at_rest || slot.get().is_some() || self.kernel.world.now() >= deadline {
                slot.get_or_init(|| is_at_rest.then(|| Suspended::of(&family)).flatten());
                return;
            }
        }
    }

    /// Whether each of its threads waits in a call that a copy can begin again.
    fn is_at_rest(&self) -> bool {
        let exe = self.exe();
        let waits = |thread: &Rc<Thread>| thread.before_call.borrow().is_some() && !exe.signals.deliverable(thread);
        exe.threads.borrow().values().all(waits) && !exe.family.is_stopped.get()
    }
}

/// Whether a call has no effect for as long as it waits. A read of a file has moved the offset when it waits for the disk.
fn may_begin_again(call: i64, description: Option<&Description>) -> bool {
    use libc::*;

    match call {
        SYS_futex | SYS_nanosleep | SYS_clock_nanosleep | SYS_wait4 | SYS_waitid => true,
        SYS_epoll_wait | SYS_epoll_pwait | SYS_epoll_pwait2 | SYS_poll | SYS_ppoll | SYS_select | SYS_pselect6 => true,
        SYS_pause | SYS_rt_sigsuspend | SYS_rt_sigtimedwait => true,
        SYS_read | SYS_readv | SYS_recvmsg => description.is_some_and(|open| open.lockable().is_none()),
        _ => false,
    }
}
