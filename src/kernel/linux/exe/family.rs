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
use super::thread::{AtStop, Thread};
use crate::Exit;
use crate::linux::process::Process;
use crate::linux::{Absent, Errno, INVALID, Result, Unsupported, require};
use crate::real::register::{RAX, RSP};
use crate::real::{self, Arg, Context, Ptr};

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
    pub(super) parent_death_signal: Cell<i32>,
    /// What its parent gets at its end; 0 for no signal.
    exit_signal: Cell<i32>,
    /// Whether a program has started it, and not the harness.
    is_child: Cell<bool>,
    pub(super) is_stopped: Cell<bool>,
    /// Whether it adopts the orphans among its descendants.
    pub(super) is_subreaper: Cell<bool>,
    /// A stop or a continuation that no wait has told yet.
    change: Cell<Option<Info>>,
}

impl Family {
    /// All that a process has set itself, for its copy.
    pub(super) fn take_settings_of(&self, original: &Self) {
        self.group.set(original.group.get());
        self.session.set(original.session.get());
        self.parent_death_signal.set(original.parent_death_signal.get());
        self.exit_signal.set(original.exit_signal.get());
        self.is_subreaper.set(original.is_subreaper.get());
    }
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

    pub(in crate::linux) fn is_child(&self) -> bool {
        self.as_exe().is_some_and(|exe| exe.family.is_child.get())
    }

    pub(super) fn parent(&self) -> Option<Rc<Self>> {
        self.as_exe()?.family.parent.borrow().upgrade()
    }

    pub(in crate::linux) fn parent_pid(&self) -> u32 {
        if let Some(parent) = self.parent() {
            return parent.pid;
        }

        // What a container runtime starts has its parent outside of the container.
        let is_of_runtime = self.container.runtime.is_some() && !self.is_child() && !self.settings.is_under_init;
        u32::from(self.pid != 1 && !is_of_runtime)
    }

    fn is_child_of_init(&self) -> bool {
        self.settings.is_under_init && !self.is_child()
    }

    /// The container's program, if process 1 is the runtime's init.
    pub(in crate::linux) fn child_of_init(&self) -> Option<Rc<Self>> {
        self.neighbours().into_iter().find(|other| other.is_child_of_init())
    }

    /// The processes of its container that have ended, and that no parent has waited for.
    pub(in crate::linux) fn zombies(&self) -> Vec<Rc<Self>> {
        let mut zombies = Vec::new();
        for parent in self.neighbours() {
            zombies.extend(parent.family().children.borrow().iter().filter(|child| child.has_ended()).cloned());
        }
        zombies
    }

    /// Takes what a child gets of its parent.
    pub(super) fn inherit(&mut self, parent: &Self) {
        (self.container, self.files, self.limits) =
            (parent.container.clone(), parent.files.clone(), parent.limits.clone());
        self.directory = parent.directory.clone();
        self.fuse.inherit(&parent.fuse);
        self.root = parent.root.clone();
        self.umask = parent.umask.clone();
        self.credentials = parent.credentials.clone();
        self.nice = parent.nice.clone();
        self.reported_gaps = parent.reported_gaps.clone();
        self.clock_lag = parent.clock_lag;
        self.scheduler.reading = parent.scheduler.reading.clone();
        self.program = parent.program.clone();
        self.exe().signals.inherit(&parent.exe().signals);
    }

    pub(super) fn join_family(self: &Rc<Self>, parent: Option<&Rc<Self>>) {
        let (own, above) = (self.family(), parent.map(|parent| parent.family()));
        own.root.replace(above.map_or_else(|| Rc::downgrade(self), |above| above.root.borrow().clone()));
        own.parent.replace(parent.map(Rc::downgrade).unwrap_or_default());
        own.is_child.set(parent.is_some());
        own.group.set(above.map_or(self.pid, |above| above.group.get()));
        own.session.set(above.map_or(self.pid, |above| above.session.get()));
        above.inspect(|above| above.children.borrow_mut().push(self.clone()));
    }

    /// At its end: kills or passes on its children.
    pub(super) fn leave_family(&self) {
        let (own, root) = (self.family(), self.family().root.borrow().upgrade());
        if root.as_ref().is_none_or(|root| root.id == self.id) {
            let ends_container = self.pid == 1 || self.is_child_of_init();
            let related = |other: &Rc<Self>| ends_container || other.family().root.borrow().ptr_eq(&own.root.borrow());
            self.neighbours().into_iter().filter(related).for_each(|other| other.end(Exit::Signal(libc::SIGKILL)));
        }

        let mut ancestors = std::iter::successors(self.parent(), |ancestor| ancestor.parent());
        let subreaper = ancestors.find(|ancestor| ancestor.family().is_subreaper.get());
        let init = subreaper.or(root.filter(|root| root.pid == 1)).filter(|init| !init.has_ended());
        for child in own.children.take() {
            child.family().exit_signal.set(libc::SIGCHLD);
            child.family().parent.replace(init.as_ref().map(Rc::downgrade).unwrap_or_default());
            init.iter().for_each(|init| init.family().children.borrow_mut().push(child.clone()));
            if child.fuse.is_released() {
                child.tell_parent();
            } else {
                child.raise(None, self.signal_from(child.family().parent_death_signal.get(), libc::SI_USER));
            }
        }
    }

    pub(super) fn tell_parent(&self) {
        let Some(parent) = self.family().parent.borrow().upgrade() else { return };
        if parent.exe().signals.discards_children() {
            parent.family().children.borrow_mut().retain(|child| child.id != self.id);
        }
        parent.exe().signals.changes.wake();
        parent.raise(None, Info { signal: self.family().exit_signal.get(), ..self.exit_info() });
    }

    /// Stops the process, or lets it continue, because of this signal.
    pub(super) fn set_stopped(&self, is_stopped: bool, signal: i32) {
        if self.family().is_stopped.replace(is_stopped) == is_stopped {
            return;
        }

        for thread in self.exe().threads.borrow().values().filter(|thread| thread.at_stop.get() == AtStop::Fails) {
            thread.at_stop.set(AtStop::HasFailed);
            thread.wake();
        }

        let code = if is_stopped { libc::CLD_STOPPED } else { libc::CLD_CONTINUED };
        let info = Info { value: signal as u64, ..self.signal_from(libc::SIGCHLD, code) };
        self.family().change.set(Some(info));

        let Some(parent) = self.family().parent.borrow().upgrade() else { return };
        parent.exe().signals.changes.wake();
        if !parent.exe().signals.action(libc::SIGCHLD).get().has(libc::SA_NOCLDSTOP) {
            parent.raise(None, info);
        }
    }

    /// Its state in `/proc`, its process group and its session.
    pub(in crate::linux) fn job_status(&self) -> (&'static str, u32, u32) {
        let Some(family) = self.as_exe().map(|exe| &exe.family) else { return ("S (sleeping)", self.pid, self.pid) };
        let state = if self.has_ended() {
            "Z (zombie)"
        } else if family.is_stopped.get() {
            "T (stopped)"
        } else {
            "S (sleeping)"
        };
        (state, family.group.get(), family.session.get())
    }

    pub(super) async fn while_stopped(&self) {
        poll_fn(|cx| {
            if !self.body.is_held(cx.waker()) {
                return Poll::Ready(());
            }
            self.kernel.world.waiting_for("SIGCONT");
            Poll::Pending
        })
        .await;
    }

    /// What a wait with these options tells of this child.
    fn news(&self, options: i32) -> Option<Info> {
        if self.has_ended() {
            return (options & libc::WEXITED != 0 && self.fuse.is_released()).then(|| self.exit_info());
        }

        let option = if self.family().is_stopped.get() { libc::WSTOPPED } else { libc::WCONTINUED };
        self.family().change.get().filter(|_| options & option != 0)
    }

    fn exit_info(&self) -> Info {
        let (code, status) = match self.exit.get() {
            Some(Exit::Signal(signal)) => (libc::CLD_KILLED, signal as u64),
            Some(Exit::Code(code)) => (libc::CLD_EXITED, code.into()),
            None => (0, 0),
        };
        Info { value: status, ..self.signal_from(libc::SIGCHLD, code) }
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
            | libc::CLONE_PIDFD
            | libc::CSIGNAL;
        const NAMESPACES: i32 = libc::CLONE_NEWCGROUP
            | libc::CLONE_NEWIPC
            | libc::CLONE_NEWNET
            | libc::CLONE_NEWNS
            | libc::CLONE_NEWPID
            | libc::CLONE_NEWUSER
            | libc::CLONE_NEWUTS;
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
            require(flags.int() & libc::CSIGNAL <= 64, libc::EINVAL)?;
            if has(NAMESPACES) {
                return Err(Absent("a namespace", libc::EPERM));
            }
            if has(!SUPPORTED) || has(libc::CLONE_VM) && !has(libc::CLONE_VFORK) {
                return Err(Unsupported("these flags"));
            }
            require(self.kernel.executables.all.borrow().len() < MOST_PROCESSES, libc::EAGAIN)?;
            let memory =
                if has(libc::CLONE_VM) { self.memory() } else { Rc::new(self.on_machine(self.memory().fork())?) };
            let child = self.kernel.new_process(self.settings.clone(), Some(self));
            child.memory.replace(memory);
            child.family().exit_signal.set(flags.int() & libc::CSIGNAL);
            (new.stack, new.frames) = (thread.stack.clone(), thread.frames.clone());
            new.id.set(child.pid);

            // The parent of a `vfork` waits in any case.
            let is_prompt = child.scheduler.draw_prompt_start(self.kernel.world.now());
            thread.owes_child_a_turn.set(is_prompt && !has(libc::CLONE_VFORK));

            if has(libc::CLONE_PIDFD) {
                let given = self.pidfd_open(child.pid as i32, 0).and_then(|fd| parent_id.ptr().give(fd as i32));
                given.inspect_err(|_| child.end(Exit::Signal(libc::SIGKILL)))?;
            }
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

    /// Another machine would have given the memory, so what the program makes of the error is no verdict on it.
    pub(super) fn end_run_at_limit_of_machine(&self) {
        if let Some(error) = real::take_refusal() {
            let advice = "see `ulimit -a`, `vm.max_map_count` and `vm.overcommit_memory`";
            self.kernel
                .reporter
                .mistake(format!("this machine has refused memory to `{}`: {error}; {advice}", self.host_name()));
        }
    }

    pub(super) async fn execve(
        &self,
        thread: &Rc<Thread>,
        context: &mut Context,
        path: Vec<u8>,
        [args, environment]: [Ptr; 2],
    ) -> Result {
        let (first_context, setup) = self.load(&path, texts(args)?, texts(environment)?).await?;
        *context = first_context;

        let exe = self.exe();
        let others = exe.threads.replace([(self.pid, thread.clone())].into());
        others.values().filter(|other| !Rc::ptr_eq(other, thread)).for_each(|other| other.abort(self));
        thread.id.set(self.pid);
        drop((thread.stack.take(), thread.frames.take()));
        setup.give_to(thread);
        thread.handled_crash.set(None);
        self.scheduler.end_start();
        exe.family.exit_signal.set(libc::SIGCHLD);
        exe.signals.reset_handlers();
        exe.timers.clear(self, |id| id >= 0);
        self.close_if(|_, on_exec| on_exec);
        // The parent of a `vfork` goes on, and this task enters the new space at its next poll.
        self.ended.wake();
        self.after_flushes(Ok(0)).await?;
        sleep(EXEC).await;
        Ok(0)
    }

    /// Waits for news of a child that `meant` picks; none with `WNOHANG` if there is none yet.
    async fn reap(&self, meant: impl Fn(&Self) -> bool, options: i32) -> Result<Option<Info>> {
        let attempt = || {
            let mut children = self.family().children.borrow_mut();
            require(children.iter().any(|child| meant(child)), libc::ECHILD)?;

            let Some(index) = children.iter().position(|child| meant(child) && child.news(options).is_some()) else {
                return require(options & libc::WNOHANG != 0, libc::EAGAIN).map(|()| None);
            };
            let news = children[index].news(options);

            if options & libc::WNOWAIT == 0 {
                children[index].family().change.take();
                if children[index].has_ended() {
                    children.remove(index);
                }
            }
            Ok(news)
        };
        self.retry(&self.exe().signals.changes, "a child process", None, attempt).await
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

    pub(super) fn has_zombies(&self) -> bool {
        self.family().children.borrow().iter().any(|child| child.has_ended())
    }

    pub(super) fn has_ended_child(&self, pid: i32) -> bool {
        self.family().children.borrow().iter().any(|child| child.pid == pid as u32)
    }

    pub(super) async fn wait4(&self, number: i32, status: Ptr, options: i32, usage: Ptr) -> Result {
        let news = self.reap(|child| self.means(number, child), options | libc::WEXITED).await?;
        let Some(Info { code, value, source, .. }) = news else { return Ok(0) };

        status.give(match code {
            libc::CLD_EXITED => value << 8,
            libc::CLD_STOPPED => value << 8 | 0x7f,
            libc::CLD_CONTINUED => 0xffff,
            _ => value,
        } as u32)?;
        usage.give([0u64; 18]).map(|_| source as u32 as usize)
    }

    pub(super) async fn waitid(&self, [kind, id]: [i32; 2], info: Ptr, options: i32, usage: Ptr) -> Result {
        let number = match kind as u32 {
            libc::P_ALL => -1,
            libc::P_PID if id > 0 => id,
            libc::P_PGID if id >= 0 => -id,
            libc::P_PIDFD => self.pid_behind(id)?,
            _ => return Err(INVALID),
        };
        let is_nonblocking = kind as u32 == libc::P_PIDFD && self.files.by_number(id)?.has(libc::O_NONBLOCK);
        let own_options = if is_nonblocking { options | libc::WNOHANG } else { options };

        let news = self.reap(|child| self.means(number, child), own_options).await?;
        require(news.is_some() || options & libc::WNOHANG != 0, libc::EAGAIN)?;
        info.give(news.map_or([0; 16], Info::words)).and(usage.give([0u64; 18]))
    }

    pub(super) fn named(self: &Rc<Self>, pid: i32) -> Result<Rc<Self>> {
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
