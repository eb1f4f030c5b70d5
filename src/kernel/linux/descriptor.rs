//! File descriptors, and what they refer to.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::task::Waker;
use std::time::Duration;

use super::copies::Copies;
use super::fs::FuseDevice;
use super::output::Output;
use super::process::Process;
use super::terminal::{self, IdleInput, Terminal};
use super::{Absent, Errno, INVALID, Result, require};
use crate::real::{Arg, Ptr};
use crate::reports::{self, Topic};
use crate::settings::{Input, Settings};

/// `RLIMIT_NOFILE`.
pub const LIMIT: i32 = 65_536;
/// The first number that a linked guest gets. A `File` that a guest hands to the test must not close one of the test's own.
const FIRST: i32 = 100;
/// What `F_SETFL` can change.
const CHANGEABLE: i32 = libc::O_APPEND | libc::O_NONBLOCK | libc::O_DIRECT | libc::O_NOATIME | libc::O_ASYNC;
const NO_SIGIO: &str = "`O_ASYNC`, which sends no SIGIO";

/// What a descriptor refers to. A call that would block fails with `EAGAIN`.
pub trait Object: Any {
    /// The `EPOLL*` events that hold now. `waker` is woken at the next change.
    fn events(&self, _waker: &Waker) -> i32 {
        libc::EPOLLIN | libc::EPOLLOUT
    }

    fn read(&self, _process: &Process, _into: &mut [u8]) -> Result {
        Err(INVALID)
    }

    fn write(&self, _process: &Process, _bytes: &[u8]) -> Result {
        Err(INVALID)
    }

    /// True only if any read of one byte or more would fail with `EAGAIN`. Asking changes nothing.
    fn is_drained(&self) -> bool {
        false
    }

    /// `lseek`.
    fn seek(&self, _offset: i64, _whence: i32) -> Result {
        Err(Errno(libc::ESPIPE))
    }

    /// `FIONREAD`.
    fn available(&self) -> Result {
        Err(Errno(libc::ENOTTY))
    }

    /// `SIOCOUTQ`.
    fn unsent(&self) -> Result {
        Err(Errno(libc::ENOTTY))
    }

    /// Its inode, if it shares that with another description.
    fn inode(&self) -> Option<u32> {
        None
    }

    /// How long a read or a write may block.
    fn timeout(&self, _writing: bool) -> Option<Duration> {
        None
    }

    /// `st_mode`, for what is not on a disk.
    fn mode(&self) -> u32 {
        0o600
    }

    /// An object of its own in the same state, for the process `into`. None if that state lies outside of its family.
    fn copy(&self, _into: &Process, _copies: &mut Copies) -> Option<Box<dyn Object>> {
        None
    }
}

/// Who may open a pipe again, as through `/dev/stdout`.
#[derive(Clone, Copy)]
pub struct Access {
    pub owner: [u32; 2],
    pub permissions: u32,
}

impl Access {
    pub const fn only_for(owner: [u32; 2]) -> Self {
        Self { owner, permissions: 0o600 }
    }
}

/// An open file description: duplicates of a descriptor share it.
pub struct Description {
    pub object: Box<dyn Object>,
    pub flags: Cell<i32>,
    /// By which it was opened.
    pub path: Option<String>,
    /// For what has no path.
    pub inode: u32,
    /// None if it counts as the property of any process that asks.
    pub access: Cell<Option<Access>>,
    /// `F_SETOWN`.
    signal_owner: Cell<i32>,
}

impl Description {
    pub fn object_as<T: Object>(&self) -> Option<&T> {
        (&*self.object as &dyn Any).downcast_ref()
    }

    pub fn has(&self, flag: i32) -> bool {
        self.flags.get() & flag != 0
    }

    /// Whether it was opened for writing, or for reading.
    pub fn allows(&self, writing: bool) -> bool {
        !self.has(libc::O_PATH)
            && self.flags.get() & libc::O_ACCMODE != if writing { libc::O_RDONLY } else { libc::O_WRONLY }
    }
}

impl Description {
    /// A file is not copied. The copies of a family run one at a time, so they share it, and each rewinds it.
    pub fn copy(self: &Rc<Self>, into: &Process, copies: &mut Copies) -> Option<Rc<Self>> {
        if let Some(file) = self.lockable() {
            return (!file.is_locked()).then(|| self.clone());
        }

        copies.once(&**self, |copies| {
            Some(Rc::new(Self {
                object: self.object.copy(into, copies)?,
                flags: self.flags.clone(),
                path: self.path.clone(),
                inode: self.inode,
                access: self.access.clone(),
                signal_owner: self.signal_owner.clone(),
            }))
        })
    }
}

/// The descriptors of a process, each with its `FD_CLOEXEC`.
#[derive(Clone)]
pub struct Table {
    open: RefCell<BTreeMap<i32, (Rc<Description>, bool)>>,
    first: i32,
    pub limit: Cell<i32>,
    last_inode: Rc<Cell<u32>>,
}

impl Table {
    pub fn new(settings: &Settings, last_inode: Rc<Cell<u32>>) -> Self {
        let first = if settings.image.is_some() { 0 } else { FIRST };
        let limit =
            settings.limits.get(&libc::RLIMIT_NOFILE).map_or(LIMIT, |[soft, _]| (*soft).min(LIMIT as u64) as i32);
        let table = Self { open: RefCell::default(), first, limit: Cell::new(limit), last_inode };

        let has_input = settings.input != Input::Empty;
        let input: Box<dyn Object> =
            if has_input { Box::new(IdleInput(settings.input)) } else { Box::new(Device::Null) };
        let standard: [Box<dyn Object>; 3] = [input, Box::new(Output::Standard), Box::new(Output::Error)];
        for (fd, object) in (0..).zip(standard) {
            let path = match (fd, settings.input) {
                (0, Input::Empty) => Some("/dev/null".into()),
                (0, Input::Terminal) => Some(terminal::PATH.into()),
                _ => None,
            };
            let description = table.describe(object, libc::O_RDWR, path);

            // runc gives the standard streams to the container's first user.
            if settings.container.as_ref().is_some_and(|container| container.runtime.is_some()) {
                description.access.set(Some(Access::only_for(settings.user)));
            }
            table.open.borrow_mut().insert(fd, (description, false));
        }
        table
    }

    /// None if one of its descriptions cannot be copied.
    pub fn copy(&self, into: &Process, copies: &mut Copies) -> Option<Self> {
        let table = self.clone();
        for (description, _) in table.open.borrow_mut().values_mut() {
            *description = description.copy(into, copies)?;
        }
        Some(table)
    }

    pub fn next_inode(&self) -> u32 {
        self.last_inode.update(|last| last.wrapping_add(1));
        self.last_inode.get()
    }

    fn describe(&self, object: Box<dyn Object>, flags: i32, path: Option<String>) -> Rc<Description> {
        let inode = object.inode().unwrap_or_else(|| self.next_inode());
        Rc::new(Description {
            object,
            flags: Cell::new(flags),
            path,
            inode,
            access: Cell::new(None),
            signal_owner: Cell::new(0),
        })
    }

    pub fn descriptions(&self) -> Vec<Rc<Description>> {
        self.open.borrow().values().map(|(description, _)| description.clone()).collect()
    }

    pub fn get(&self, fd: Arg) -> Result<Rc<Description>> {
        self.by_number(fd.int())
    }

    pub fn by_number(&self, fd: i32) -> Result<Rc<Description>> {
        self.open.borrow().get(&fd).map(|(description, _)| description.clone()).ok_or(Errno(libc::EBADF))
    }

    pub fn numbers(&self) -> Vec<i32> {
        self.open.borrow().keys().copied().collect()
    }

    /// Opens an object with these `O_*` flags.
    pub fn add(&self, object: impl Object, flags: i32) -> Result {
        self.add_at(object, flags, None)
    }

    pub fn add_at(&self, object: impl Object, flags: i32, path: Option<String>) -> Result {
        let kept = flags & !(libc::O_CLOEXEC | libc::O_CREAT | libc::O_EXCL | libc::O_TRUNC);
        self.share(self.describe(Box::new(object), kept, path), flags)
    }

    pub fn share(&self, description: Rc<Description>, flags: i32) -> Result {
        self.insert(description, 0, flags & libc::O_CLOEXEC != 0)
    }

    fn insert(&self, description: Rc<Description>, lowest: i32, close_on_exec: bool) -> Result {
        let fd = self.next_free(lowest)?;
        self.open.borrow_mut().insert(fd, (description, close_on_exec));
        Ok(fd as usize)
    }

    /// The lowest free descriptor from this one on.
    pub fn next_free(&self, lowest: i32) -> Result<i32> {
        let lowest = lowest.clamp(self.first, LIMIT);
        let table = self.open.borrow();

        let taken = table.range(lowest..).zip(lowest..).take_while(|((used, _), next)| *used == next).count();
        let fd = lowest + taken as i32;
        require(fd < self.limit.get(), libc::EMFILE).map(|()| fd)
    }

    pub fn clear(&self) {
        self.open.take();
    }
}

/// The devices below `/dev`.
#[derive(Clone, Copy)]
pub enum Device {
    Null,
    Zero,
    Full,
    Random,
    Fuse,
    Terminal,
    Report(Topic),
}

impl Device {
    pub fn open(self, process: &Process, flags: i32, path: String) -> Result {
        if matches!(self, Self::Fuse) {
            process.kernel.fuse.is_in_use.set(true);
            return process.files.add_at(FuseDevice::new(process.files.next_inode()), flags, Some(path));
        }

        if matches!(self, Self::Terminal) {
            require(process.settings.input == Input::Terminal, libc::ENXIO)?;
            return process.files.add_at(Terminal, flags, Some(path));
        }

        let Self::Report(topic) = self else { return process.files.add_at(self, flags, Some(path)) };
        process.kernel.reports.note_open(topic);
        process.files.add_at(Report(topic, RefCell::default()), flags, Some(path))
    }
}

impl Object for Device {
    fn read(&self, process: &Process, into: &mut [u8]) -> Result {
        match self {
            Self::Null | Self::Fuse | Self::Terminal | Self::Report(_) => return Ok(0),
            Self::Zero | Self::Full => into.fill(0),
            Self::Random => process.entropy.borrow_mut().fill(into),
        }
        Ok(into.len())
    }

    fn write(&self, _: &Process, bytes: &[u8]) -> Result {
        require(!matches!(self, Self::Full), libc::ENOSPC).map(|()| bytes.len())
    }

    fn seek(&self, _: i64, _: i32) -> Result {
        Ok(0)
    }

    fn available(&self) -> Result {
        Err(INVALID)
    }

    fn mode(&self) -> u32 {
        0o666 | if matches!(self, Self::Report(_)) { libc::S_IFREG } else { libc::S_IFCHR }
    }

    fn copy(&self, _: &Process, _: &mut Copies) -> Option<Box<dyn Object>> {
        Some(Box::new(*self))
    }
}

/// A file that passes each line to the harness, and its unfinished line.
pub struct Report(Topic, RefCell<Vec<u8>>);

impl Object for Report {
    fn read(&self, _: &Process, _: &mut [u8]) -> Result {
        Ok(0)
    }

    fn write(&self, process: &Process, bytes: &[u8]) -> Result {
        let kernel = &process.kernel;
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.1.borrow_mut().extend_from_slice(piece);
            if reports::is_complete(&self.1.borrow()) {
                let (line, host, program) = (self.1.take(), process.host_name(), process.owner.process.0);
                let mut event = None;
                process
                    .body
                    .in_world(&mut || event = kernel.reports.add(self.0, (&host, program), &line, &kernel.reporter));

                if let Some(event) = event {
                    process.tell("event", event);
                }
            }
        }
        Ok(bytes.len())
    }

    fn seek(&self, _: i64, _: i32) -> Result {
        Ok(0)
    }
}

impl Process {
    pub fn close(&self, fd: i32) -> Result {
        let (description, _) = self.files.open.borrow_mut().remove(&fd).ok_or(Errno(libc::EBADF))?;
        self.begin_flush(&description);
        // POSIX: closing any descriptor of a file releases the process's record locks on it.
        if let Some(file) = description.lockable() {
            self.kernel.locks.release_process(self.id, Some(file.id));
        }
        Ok(0)
    }

    /// Closes the descriptors for which `closes` holds, given the number and `FD_CLOEXEC`.
    pub(super) fn close_if(&self, closes: impl Fn(u32, bool) -> bool) {
        let open = self.files.open.borrow();
        let chosen: Vec<i32> =
            open.iter().filter(|(fd, (_, on_exec))| closes(**fd as u32, *on_exec)).map(|(fd, _)| *fd).collect();
        drop(open);
        chosen.into_iter().for_each(|fd| _ = self.close(fd));
    }

    pub(super) fn close_range(&self, range: [Arg; 2], flags: u32) -> Result {
        let range = range[0].int() as u32..=range[1].int() as u32;
        require(!range.is_empty(), libc::EINVAL)?;
        if flags & libc::CLOSE_RANGE_CLOEXEC == 0 {
            self.close_if(|fd, _| range.contains(&fd));
        }
        self.files
            .open
            .borrow_mut()
            .iter_mut()
            .for_each(|(fd, (_, on_exec))| *on_exec |= range.contains(&(*fd as u32)));
        Ok(0)
    }

    /// `dup2` and `dup3`.
    pub fn duplicate_to(&self, fd: Arg, to: i32, flags: i32) -> Result {
        let description = self.files.get(fd)?;
        require((0..LIMIT).contains(&to), libc::EBADF)?;
        if fd.int() != to {
            let _ = self.close(to);
            self.files.open.borrow_mut().insert(to, (description, flags & libc::O_CLOEXEC != 0));
        }
        Ok(to as usize)
    }

    pub async fn fcntl(&self, fd: Arg, command: i32, argument: Arg) -> Result {
        let description = self.files.get(fd)?;
        match command {
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => {
                self.files.insert(description, argument.int(), command != libc::F_DUPFD)
            }
            libc::F_GETFD => Ok(self.files.open.borrow().get(&fd.int()).map_or(0, |(_, closes)| usize::from(*closes))),
            libc::F_SETFD => self.set_close_on_exec(fd, argument.int() & libc::FD_CLOEXEC != 0),
            libc::F_GETFL => Ok(description.flags.get() as usize),
            libc::F_SETFL => {
                description.flags.update(|flags| flags & !CHANGEABLE | argument.int() & CHANGEABLE);
                if description.has(libc::O_ASYNC) { self.ignore(NO_SIGIO) } else { Ok(0) }
            }
            libc::F_SETOWN => {
                description.signal_owner.set(argument.int());
                Ok(0)
            }
            libc::F_GETOWN => Ok(description.signal_owner.get() as usize),
            libc::F_GETLK
            | libc::F_SETLK
            | libc::F_SETLKW
            | libc::F_OFD_GETLK
            | libc::F_OFD_SETLK
            | libc::F_OFD_SETLKW => self.record_lock(&description, command, argument.ptr()).await,
            libc::F_GETPIPE_SZ => description.pipe_size(),
            libc::F_SETPIPE_SZ => description.set_pipe_size(argument.int() as u32, self.is_privileged()),
            _ => Err(Absent("", libc::EINVAL)),
        }
    }

    fn set_close_on_exec(&self, fd: Arg, on: bool) -> Result {
        self.files.open.borrow_mut().entry(fd.int()).and_modify(|(_, closes)| *closes = on);
        Ok(0)
    }

    pub fn ioctl(&self, fd: Arg, request: Arg, argument: Ptr) -> Result {
        /// The first byte of the requests for terminals.
        const TERMINAL: u64 = 0x54;
        const INTERFACE: u64 = 0x89;
        let description = self.files.get(fd)?;
        match u64::from(request.int() as u32) {
            request @ (libc::FIONBIO | libc::FIOASYNC) => {
                let flag = if request == libc::FIONBIO { libc::O_NONBLOCK } else { libc::O_ASYNC };
                let value = if argument.read::<i32>()? == 0 { 0 } else { flag };
                description.flags.update(|flags| flags & !flag | value);
                if value == libc::O_ASYNC { self.ignore(NO_SIGIO) } else { Ok(0) }
            }
            libc::TIOCOUTQ => argument.write(description.object.unsent()? as i32).map(|()| 0),
            libc::FIONREAD => argument.write(description.object.available()? as i32).map(|()| 0),
            request @ (libc::FIOCLEX | libc::FIONCLEX) => self.set_close_on_exec(fd, request == libc::FIOCLEX),
            libc::FICLONE => Err(Errno(libc::EOPNOTSUPP)),
            request if request >> 8 & 0xff == TERMINAL => self.terminal_request(&description, request, argument),
            request if request >> 8 == INTERFACE => self.interface_request(request, argument),
            _ => Err(Absent("", libc::ENOTTY)),
        }
    }
}
