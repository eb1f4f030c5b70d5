//! Threads and child processes: `clone`, `execve`, `wait`, and process groups.
//!
//! The process that the world has started is the root of a family. When it ends, all its descendants are killed, as in a container.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::task::Poll;
use std::time::Duration;

use stormglass_lab::rt::time::sleep;

use super::signal::Info;
use super::thread::Thread;
use crate::Exit;
use crate::linux::process::Process;
use crate::linux::{Errno, INVALID, Result, Unsupported, require};
use crate::real::register::{RAX, RSP};
use crate::real::{Arg, Context, Ptr};

/// The simulated time that loading a program takes.
const EXEC: Duration = Duration::from_micros(200);
/// Each is a real process.
const MOST_PROCESSES: usize = 1000;
const MOST_THREADS: usize = 10_000;
/// `ARG_MAX`.
const LONGEST_ARGUMENTS: usize = 2 << 20;

#[derive(Default)]
pub struct Family {
    root: RefCell<Weak<Process>>,
    parent: RefCell<Weak<Process>>,
    /// Also those that have ended and were not waited for.
    children: RefCell<Vec<Rc<Process>>>,
    group: Cell<u32>,
    session: Cell<u32>,
    parent_death_signal: Cell<i32>,
}

fn texts(list: Ptr) -> Result<Vec<Vec<u8>>> {
    let (mut texts, mut size) = (Vec::new(), 0);
    while let Some(text) =
        list.given().map(|list| list.add(8 * texts.len()).read::<Arg>()).transpose()?.and_then(|at| at.ptr().given())
    {
        let text = text.c_string()?;
        size += text.len() + 9;
        require(size <= LONGEST_ARGUMENTS, libc::E2BIG)?;
        texts.push(text);
    }
    Ok(texts)
}

impl Process {
    fn family(&self) -> &Family {
        &self.exe().family
    }

    pub(in crate::linux) fn parent_pid(&self) -> u32 {
        let parent = self.as_exe().and_then(|exe| exe.family.parent.borrow().upgrade());
        parent.map_or(u32::from(self.pid != 1), |parent| parent.pid)
    }

    /// Takes what a child gets of its parent.
    pub(super) fn inherit(&mut self, parent: &Self) {
        (self.container, self.files, self.limits) =
            (parent.container.clone(), parent.files.clone(), parent.limits.clone());
        (self.directory, self.umask, self.user) = (parent.directory.clone(), parent.umask.clone(), parent.user.clone());
        self.program = parent.program.clone();
        self.scheduler.reading.set(parent.scheduler.reading.get());
        self.exe().signals.inherit(&parent.exe().signals);
    }

    pub(super) fn join_family(self: &Rc<Self>, parent: Option<&Rc<Self>>) {
        let (own, above) = (self.family(), parent.map(|parent| parent.family()));
        own.root.replace(above.map_or_else(|| Rc::downgrade(self), |above| above.root.borrow().clone()));
        own.parent.replace(parent.map(Rc::downgrade).unwrap_or_default());
        own.group.set(above.map_or(self.pid, |above| above.group.get()));
        own.session.set(above.map_or(self.pid, |above| above.session.get()));
        above.inspect(|above| above.children.borrow_mut().push(self.clone()));
    }

    /// At its end: tells its parent, and kills or passes on its children.
    pub(super) fn leave_family(&self) {
        let (own, root) = (self.family(), self.family().root.borrow().upgrade());
        if root.as_ref().is_none_or(|root| root.id == self.id) {
            let related = |other: &Rc<Self>| self.pid == 1 || other.family().root.borrow().ptr_eq(&own.root.borrow());
            self.neighbours().into_iter().filter(related).for_each(|other| other.end(Exit::Signal(libc::SIGKILL)));
        }
        let init = root.filter(|root| root.pid == 1 && !root.has_ended());
        for child in own.children.take() {
            child.family().parent.replace(init.as_ref().map(Rc::downgrade).unwrap_or_default());
            init.iter().for_each(|init| init.family().children.borrow_mut().push(child.clone()));
            if child.has_ended() {
                child.tell_parent();
            } else {
                child.raise(None, Info::sent(child.family().parent_death_signal.get(), libc::SI_USER, self.pid));
            }
        }
        self.tell_parent();
    }

    fn tell_parent(&self) {
        let Some(parent) = self.family().parent.borrow().upgrade() else { return };
        if parent.exe().signals.discards_children() {
            parent.family().children.borrow_mut().retain(|child| child.id != self.id);
        }
        parent.exe().signals.changes.wake();
        parent.raise(None, self.exit_info());
    }

    fn exit_info(&self) -> Info {
        let (code, status) = match self.exit.get() {
            Some(Exit::Signal(signal)) => (libc::CLD_KILLED, signal as u64),
            Some(Exit::Code(code)) => (libc::CLD_EXITED, code.into()),
            None => (0, 0),
        };
        Info { value: status, ..Info::sent(libc::SIGCHLD, code, self.pid) }
    }

    pub(super) fn set_parent_death_signal(&self, signal: i32) -> Result {
        require((0..=64).contains(&signal), libc::EINVAL)?;
        self.family().parent_death_signal.set(signal);
        Ok(0)
    }

    pub(super) async fn clone_task(self: &Rc<Self>, thread: &Thread, context: &Context, args: [Arg; 6]) -> Result {
        const SUPPORTED: i32 = libc::CLONE_VM
            | libc::CLONE_VFORK
            | libc::CLONE_SETTLS
            | libc::CLONE_PARENT_SETTID
            | libc::CLONE_CHILD_SETTID
            | libc::CLONE_CHILD_CLEARTID
            | libc::CSIGNAL;
        let [flags, stack, parent_id, child_id, tls, _] = args;
        let (has, mut context) = (|flag| flags.int() & flag != 0, context.clone());
        context.registers[RAX] = 0;
        (stack != Arg::ZERO).then(|| context.registers[RSP] = stack.size() as u64);
        has(libc::CLONE_SETTLS).then(|| context.fs = tls.size() as u64);
        let mut new = Thread::default();
        let process = if has(libc::CLONE_THREAD) {
            require(self.exe().threads.borrow().len() < MOST_THREADS, libc::EAGAIN)?;
            new.id.set(self.next_pid());
            self.clone()
        } else {
            if has(!SUPPORTED) || has(libc::CLONE_VM) && !has(libc::CLONE_VFORK) {
                return Err(Unsupported("these flags"));
            }
            require(self.kernel.executables.all.borrow().len() < MOST_PROCESSES, libc::EAGAIN)?;
            let memory =
                if has(libc::CLONE_VM) { self.memory() } else { Rc::new(self.on_machine(self.memory().fork())?) };
            let child = self.kernel.new_process(self.settings.clone(), Some(self));
            child.memory.replace(memory);
            (new.stack, new.frames) = (thread.stack.clone(), thread.frames.clone());
            new.id.set(child.pid);
            child
        };
        let id = new.id.get();
        new.mask.set(thread.mask.get());
        has(libc::CLONE_CHILD_CLEARTID).then(|| new.clear_at_exit.set(child_id.size() as u64));
        has(libc::CLONE_PARENT_SETTID).then(|| parent_id.ptr().give(id));
        let memory = process.memory();
        memory
            .space
            .as_ref()
            .filter(|_| has(libc::CLONE_CHILD_SETTID))
            .map(|space| space.poke(child_id.size(), &id.to_ne_bytes()));
        let shared = Rc::downgrade(&memory);
        drop(memory);
        process.start_thread(new, context);
        poll_fn(|cx| {
            if !has(libc::CLONE_VFORK) || !shared.ptr_eq(&Rc::downgrade(&process.memory.borrow())) {
                return Poll::Ready(Ok(id as usize));
            }
            process.ended.add(cx.waker());
            self.kernel.world.waiting_for("a child process");
            Poll::Pending
        })
        .await
    }

    /// What the real machine refuses would make runs differ, so it ends the test.
    pub(super) fn on_machine<T>(&self, result: std::io::Result<T>) -> Result<T> {
        let needs =
            "executables need Linux 5.11 or later on x86-64, `/proc`, and the permission to trace their own children";
        Ok(result
            .inspect_err(|error| self.kernel.reporter.mistake(format!("cannot start a process: {error}; {needs}")))?)
    }

    pub(super) async fn execve(
        &self,
        thread: &Rc<Thread>,
        context: &mut Context,
        [path, args, environment]: [Ptr; 3],
    ) -> Result {
        *context = self.load(&path.c_string()?, texts(args)?, texts(environment)?)?;
        let exe = self.exe();
        let others = exe.threads.replace([(self.pid, thread.clone())].into());
        others.values().filter(|other| !Rc::ptr_eq(other, thread)).for_each(|other| other.abort(self));
        thread.id.set(self.pid);
        drop((thread.stack.take(), thread.frames.take(), thread.clear_at_exit.take()));
        exe.signals.reset_handlers();
        exe.timers.clear(self, |id| id >= 0);
        self.close_if(|_, on_exec| on_exec);
        // The parent of a `vfork` goes on, and this task enters the new space at its next poll.
        self.ended.wake();
        sleep(EXEC).await;
        Ok(0)
    }

    /// Waits for the end of a child that `meant` picks; none with `WNOHANG` if all still run.
    async fn reap(&self, meant: impl Fn(&Self) -> bool, options: i32) -> Result<Option<Rc<Self>>> {
        let ended = poll_fn(|cx| {
            let mut children = self.family().children.borrow_mut();
            require(children.iter().any(|child| meant(child)), libc::ECHILD)?;
            Poll::Ready(Ok(match children.iter().position(|child| meant(child) && child.has_ended()) {
                Some(index) if options & libc::WNOWAIT != 0 => Some(children[index].clone()),
                Some(index) => Some(children.remove(index)),
                None if options & libc::WNOHANG != 0 => None,
                None => {
                    self.exe().signals.changes.add(cx.waker());
                    self.kernel.world.waiting_for("a child process");
                    return Poll::Pending;
                }
            }))
        });
        self.interruptible(ended).await?
    }

    /// Whether `kill` or `wait4` means `other` by this number.
    pub(super) fn means(&self, number: i32, other: &Self) -> bool {
        match number {
            -1 => true,
            0 => other.family().group.get() == self.family().group.get(),
            ..0 => other.family().group.get() == number.unsigned_abs(),
            _ => other.pid == number as u32,
        }
    }

    pub(super) fn has_ended_child(&self, pid: i32) -> bool {
        self.family().children.borrow().iter().any(|child| child.pid == pid as u32)
    }

    pub(super) async fn wait4(&self, number: i32, status: Ptr, options: i32, usage: Ptr) -> Result {
        let Some(child) = self.reap(|child| self.means(number, child), options).await? else { return Ok(0) };
        let Info { code, value, .. } = child.exit_info();
        status.give((if code == libc::CLD_EXITED { value << 8 } else { value }) as u32)?;
        usage.give([0u64; 18]).map(|_| child.pid as usize)
    }

    pub(super) async fn waitid(&self, [kind, id]: [i32; 2], info: Ptr, options: i32, usage: Ptr) -> Result {
        let number = match kind as u32 {
            libc::P_ALL => -1,
            libc::P_PID if id > 0 => id,
            libc::P_PGID if id >= 0 => -id,
            _ => return Err(INVALID),
        };
        let child = self.reap(|child| self.means(number, child), options).await?;
        info.give(child.map_or([0; 16], |child| child.exit_info().words())).and(usage.give([0u64; 18]))
    }

    fn named(self: &Rc<Self>, pid: i32) -> Result<Rc<Self>> {
        if pid == 0 { Ok(self.clone()) } else { self.neighbour(pid as u32).ok_or(Errno(libc::ESRCH)) }
    }

    pub(super) fn group_of(self: &Rc<Self>, pid: i32, session: bool) -> Result {
        self.named(pid)
            .map(|other| if session { &other.family().session } else { &other.family().group }.get() as usize)
    }

    pub(super) fn setpgid(self: &Rc<Self>, pid: i32, group: i32) -> Result {
        let other = self.named(pid)?;
        other.family().group.set(if group == 0 { other.pid } else { group as u32 });
        Ok(0)
    }

    pub(super) fn setsid(&self) -> Result {
        require(self.family().group.get() != self.pid, libc::EPERM)?;
        self.family().group.set(self.pid);
        self.family().session.set(self.pid);
        Ok(self.pid as usize)
    }
}
