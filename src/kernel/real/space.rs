//! The address space of an executable: a real child process that runs `stub/stub.c`.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the boundary to the machine")]

use std::cell::{Cell, OnceCell};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

use stormglass_lab::rt::escape::unwatched;

use super::baseline::{self, Leaf, MOST_LEAVES};
use super::cores::Placement;
use super::shortcuts::Shortcuts;
use super::yielding::{may_yield, yield_core};
use super::{checked, raw};
use crate::image::memory_file;
use crate::linux::{Errno, Result};

const STUB: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/stub"));
/// An ELF file to map into each space.
pub const VDSO: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/vdso"));
/// The addresses of a guest end here, where the stub begins.
pub const LIMIT: usize = 0x7000_0000_0000;
/// Where a stub has its channel.
const CHANNEL: usize = 0x7000_0100_0000;
/// In `AT_HWCAP2`.
const FSGSBASE: u64 = 2;
/// A stub copies so many bytes for one order.
const TRANSFER: usize = 65536;

/// Whether the machine refuses `process_vm_readv`, as the default seccomp profile of Docker 20.10 does. The stubs then copy
/// their own memory. Unlike `/proc/PID/mem`, that respects the protection of each page, so the traces stay the same.
static STUBS_COPY: AtomicBool = AtomicBool::new(false);

/// Indices in [`Context::registers`].
pub mod register {
    pub const RDI: usize = 8;
    pub const RSI: usize = 9;
    pub const RBP: usize = 10;
    pub const RBX: usize = 11;
    pub const RDX: usize = 12;
    pub const RAX: usize = 13;
    pub const RSP: usize = 15;
    pub const RIP: usize = 16;
    pub const FLAGS: usize = 17;
    /// Of a system call.
    pub const ARGUMENTS: [usize; 6] = [RDI, RSI, RDX, 2, 0, 1];
}

#[derive(Clone, Copy)]
enum Side {
    Simulator,
    Stub,
}

#[derive(Clone, Copy)]
#[repr(u32)]
enum Order {
    Run,
    Call,
    Map,
    Fork,
    Peek,
    Poke,
}

/// As in `stub/channel.h`.
#[repr(C)]
struct Channel {
    turn: AtomicU32,
    sleeps: [AtomicU32; 2],
    order: Cell<u32>,
    /// Whether both sides yield the core once, before they sleep.
    yields: Cell<u64>,
    args: Cell<[usize; 7]>,
    result: Cell<i64>,
    simulator: Cell<u64>,
    parent: Cell<u64>,
    program_has_read: Cell<u64>,
    state: Cell<Turn>,
    float_len: Cell<usize>,
    fs: Cell<u64>,
    registers: Cell<[u64; 18]>,
    path: Cell<[u8; 64]>,
    shortcuts: Shortcuts,
    inputs: [Input; 2],
    leaves_len: Cell<usize>,
    leaves: [Cell<Leaf>; MOST_LEAVES],
    floats: Floats,
    /// The bytes of [`Order::Peek`] and [`Order::Poke`].
    transfer: Cell<[u8; TRANSFER]>,
}

impl Channel {
    fn set_leaves(&self, leaves: &[Leaf]) {
        self.leaves_len.set(leaves.len());
        for (slot, leaf) in self.leaves[..leaves.len()].iter().zip(leaves) {
            slot.set(*leaf);
        }
    }
}

/// Memory that the latest call reads, as the stub has copied it.
#[repr(C)]
struct Input {
    address: Cell<usize>,
    len: Cell<usize>,
    bytes: Cell<[u8; 4096]>,
}

impl Input {
    /// False if it has other bytes.
    fn read(&self, at: usize, into: &mut [u8]) -> bool {
        // SAFETY: by invariant 2 nothing writes to it now.
        let bytes = unsafe { &*self.bytes.as_ptr() };
        let copied = &bytes[..self.len.get().min(bytes.len())];

        let wanted = at.checked_sub(self.address.get()).and_then(|start| copied.get(start..)?.get(..into.len()));
        let Some(wanted) = wanted else { return false };
        into.copy_from_slice(wanted);
        true
    }
}

#[repr(C, align(64))]
struct Floats(Cell<[u8; 16384]>);

/// What a thread may know without its kernel, and why it stopped.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub struct Turn {
    /// SIGSYS for a call, SIGVTALRM after `stop_at` ticks, 0 after many readings of the time-stamp counter, or a fault.
    pub signal: u64,
    pub code: u64,
    pub address: u64,
    /// Nanoseconds of the monotonic clock, and of the wall clock.
    pub clocks: [u64; 2],
    pub readings: u64,
    /// Real CPU time, in 20 ms.
    pub ticks: u64,
    pub stop_at: u64,
    pub thread: u64,
    pub(crate) start: Start,
}

/// Where a turn began. A call that the stub answers begins the next.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Start {
    /// Among all turns of the simulation.
    pub number: u64,
    pub instruction: u64,
    pub stack: u64,
    pub clock: u64,
}

/// All that the processor knows of a thread.
#[derive(Clone, Default)]
pub struct Context {
    /// In the order of `gregs`.
    pub registers: [u64; 18],
    pub fs: u64,
    /// An XSAVE area.
    pub floats: Vec<u8>,
}

pub struct Space {
    /// 0 once the stub has died.
    process: Cell<i32>,
    channel: Cell<*const Channel>,
    /// Whether the channel's inputs are what the memory holds.
    has_inputs: Cell<bool>,
    placement: Placement,
}

thread_local! {
    static ENTERED: Cell<*const Space> = const { Cell::new(std::ptr::null()) };
    static REFUSAL: Cell<Option<i32>> = const { Cell::new(None) };
}

/// Calls `work` with the space that is entered.
#[inline]
pub(super) fn entered<R>(work: impl FnOnce(&Space) -> R) -> Option<R> {
    // SAFETY: `Space::enter` borrows it for as long as it is set.
    unsafe { ENTERED.get().as_ref() }.map(work)
}

/// The simulated kernel has checked each call that it passes on. So these errors are limits of the machine, and not of the program.
fn note_refusal(number: i64, result: Result) -> Result {
    let needs_resources = [libc::SYS_mmap, libc::SYS_mremap, libc::SYS_mprotect, libc::SYS_munmap].contains(&number);

    if let Err(Errno(errno @ (libc::ENOMEM | libc::EAGAIN | libc::EMFILE | libc::ENFILE))) = result
        && needs_resources
    {
        REFUSAL.set(Some(errno));
    }
    result
}

/// The error with which the machine has refused memory to an executable since the last call of this.
pub(crate) fn take_refusal() -> Option<io::Error> {
    REFUSAL.take().map(io::Error::from_raw_os_error)
}

fn path_of(file: &File) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd())
}

impl Space {
    /// An empty space, and the context of a new thread in it.
    ///
    /// # Errors
    /// What this machine lacks.
    pub fn new() -> io::Result<(Self, Context)> {
        thread_local!(static PROGRAM: OnceCell<File> = const { OnceCell::new() });
        // SAFETY: reads a number.
        if unsafe { libc::getauxval(libc::AT_HWCAP2) } & FSGSBASE == 0 {
            return Err(io::Error::other("this processor or kernel has no FSGSBASE"));
        }
        super::cores::claim_once();
        super::traps::trap();
        let program = PROGRAM.with(|program| -> io::Result<String> {
            if let Some(file) = program.get() {
                return Ok(path_of(file));
            }
            let mut file = memory_file()?;
            file.write_all(STUB)?;
            // A file that is open for writing cannot be run.
            let file = unwatched(|| File::open(path_of(&file)))?;
            Ok(path_of(program.get_or_init(|| file)))
        })?;
        let space = Self::connect(|channel| {
            let child = unwatched(|| Command::new(program).env_clear().stdin(channel.try_clone()?).spawn())?;
            Ok(child.id() as i32)
        })?;
        if !space.allows_direct_copies() {
            STUBS_COPY.store(true, SeqCst);
        }

        let mut context = Context { floats: vec![0; space.channel().float_len.get()], ..Context::default() };
        space.save_floats(&mut context.floats);
        Ok((space, context))
    }

    /// It tries a byte of the channel, since a new space has no memory of a guest.
    fn allows_direct_copies(&self) -> bool {
        let mut byte = 0u8;
        let own = &raw mut byte as usize;
        let other = CHANNEL + std::mem::offset_of!(Channel, path);

        // SAFETY: the byte is writable.
        let copy = |number| unsafe { self.copy(number, own, other, 1) }.is_ok();
        copy(libc::SYS_process_vm_readv) && copy(libc::SYS_process_vm_writev)
    }

    /// Makes a channel, and waits for the stub that `start` starts on it.
    fn connect(start: impl FnOnce(&File) -> io::Result<i32>) -> io::Result<Self> {
        let (file, len) = (memory_file()?, size_of::<Channel>());
        file.set_len(len as u64)?;
        let (protection, flags) = ((libc::PROT_READ | libc::PROT_WRITE) as usize, libc::MAP_SHARED as usize);
        // SAFETY: a new mapping, of zeros, which are a `Channel`.
        let address =
            checked(unsafe { raw(libc::SYS_mmap, [0, len, protection, flags, file.as_raw_fd() as usize, 0]) })?;
        let space = Self {
            process: Cell::new(0),
            channel: Cell::new(address as *const Channel),
            has_inputs: Cell::new(false),
            placement: Placement::inherited(),
        };
        space.channel().simulator.set(std::process::id().into());
        space.channel().set_leaves(&baseline::leaves());
        space.channel().turn.store(Side::Stub as u32, SeqCst);
        space.process.set(start(&file)?);
        space.wait()?;
        Ok(space)
    }

    fn channel(&self) -> &Channel {
        // SAFETY: it is mapped until this is dropped, and by invariant 2 the stub does not write to it now.
        unsafe { &*self.channel.get() }
    }

    /// Makes each [`Ptr`](super::Ptr) an address in this space while `work` runs.
    pub fn enter<R>(&self, work: impl FnOnce() -> R) -> R {
        struct Back(*const Space);
        impl Drop for Back {
            fn drop(&mut self) {
                ENTERED.set(self.0);
            }
        }
        let _back = Back(ENTERED.replace(self));
        let result = work();

        // Another process may now write to memory that they share.
        self.has_inputs.set(false);
        result
    }

    /// Whether the stub has told a time or a thread ID to any code but the loader's.
    pub(crate) fn has_answered_program(&self) -> bool {
        self.channel().program_has_read.get() != 0
    }

    pub(crate) fn shortcuts(&self) -> &Shortcuts {
        &self.channel().shortcuts
    }

    /// For the call at which the stub has just stopped: reads use the stub's copies, until the memory may have changed.
    pub(crate) fn use_inputs(&self) {
        self.has_inputs.set(true);
    }

    /// Fails if the stub has died.
    fn wait(&self) -> Result<()> {
        let (channel, patience, process) = (self.channel(), [0u64, 200_000_000], self.process.get());
        let is_own_turn = || channel.turn.load(SeqCst) == Side::Simulator as u32;

        if channel.yields.get() != 0 && !is_own_turn() {
            yield_core();
        }
        if is_own_turn() {
            return Ok(());
        }

        channel.sleeps[Side::Simulator as usize].store(1, SeqCst);
        while !is_own_turn() {
            let args = [channel.turn.as_ptr() as usize, 0, Side::Stub as usize, patience.as_ptr() as usize, 0, 0];
            // SAFETY: the word and the time outlive the call, and the others take numbers.
            unsafe {
                if raw(libc::SYS_futex, args) != -i64::from(libc::ETIMEDOUT) {
                    continue;
                }
                let mut status = 0;
                if libc::waitpid(process, &mut status, libc::WNOHANG) == process || libc::kill(process, 0) < 0 {
                    self.process.set(0);
                    return Err(Errno(Some(libc::WEXITSTATUS(status)).filter(|code| *code > 0).unwrap_or(libc::ESRCH)));
                }
            }
        }
        channel.sleeps[Side::Simulator as usize].store(0, SeqCst);
        Ok(())
    }

    fn order(&self, order: Order) -> Result<i64> {
        let channel = self.channel();
        if self.process.get() == 0 {
            return Err(Errno(libc::ESRCH));
        }
        self.placement.follow(self.process.get());
        self.has_inputs.set(false);
        channel.order.set(order as u32);
        channel.yields.set(may_yield().into());
        channel.turn.store(Side::Stub as u32, SeqCst);
        if channel.sleeps[Side::Stub as usize].load(SeqCst) != 0 {
            // SAFETY: the word is mapped.
            unsafe { raw(libc::SYS_futex, [channel.turn.as_ptr() as usize, 1, 1, 0, 0, 0]) };
        }
        self.wait().map(|()| channel.result.get())
    }

    /// A real system call in this space.
    pub fn call(&self, number: i64, [a, b, c, d, e, f]: [usize; 6]) -> Result {
        self.channel().args.set([a, b, c, d, e, f, number as usize]);
        note_refusal(number, checked(self.order(Order::Call)?))
    }

    fn with_file(&self, order: Order, [a, b, c, d, e, f]: [usize; 6], file: &File, mode: i32) -> Result {
        let (mut path, text) = ([0; 64], path_of(file));
        path[..text.len()].copy_from_slice(text.as_bytes());
        self.channel().path.set(path);
        self.channel().args.set([a, b, c, d, e, f, mode as usize]);
        checked(self.order(order)?)
    }

    /// `mmap` of a real file.
    pub fn map(&self, args: [usize; 6], file: &File) -> Result {
        let shared = args[3] as i32 & libc::MAP_SHARED != 0;
        note_refusal(
            libc::SYS_mmap,
            self.with_file(Order::Map, args, file, if shared { libc::O_RDWR } else { libc::O_RDONLY }),
        )
    }

    /// A copy, whose stub joins the process group of this simulator.
    ///
    /// # Errors
    /// As fork(2).
    pub fn fork(&self) -> io::Result<Self> {
        // SAFETY: reads a number.
        let group = unsafe { libc::getpgrp() } as usize;
        Self::connect(|channel| Ok(self.with_file(Order::Fork, [group, 0, 0, 0, 0, 0], channel, libc::O_RDWR)? as i32))
    }

    /// In a copy of the simulator: leaves the stub to the original, and goes on with a copy.
    ///
    /// # Errors
    /// As fork(2).
    pub fn branch(&self) -> io::Result<()> {
        let copy = self.fork();
        self.process.set(0);
        copy.map(|copy| {
            self.process.swap(&copy.process);
            self.channel.swap(&copy.channel);
        })
    }

    fn save_floats(&self, into: &mut [u8]) {
        // SAFETY: by invariant 2 nothing writes to it now.
        into.copy_from_slice(&unsafe { &*self.channel().floats.0.as_ptr() }[..into.len()]);
    }

    /// Runs a thread until it stops. Fails if the stub has died.
    pub fn resume(&self, context: &mut Context, turn: &mut Turn) -> Result<()> {
        super::traps::trap_again();

        let channel = self.channel();
        channel.registers.set(context.registers);
        channel.fs.set(context.fs);
        channel.state.set(*turn);
        // SAFETY: by invariant 2 nothing else uses it now.
        (unsafe { &mut *channel.floats.0.as_ptr() })[..context.floats.len()].copy_from_slice(&context.floats);
        self.order(Order::Run)?;
        (context.registers, context.fs, *turn) = (channel.registers.get(), channel.fs.get(), channel.state.get());
        self.save_floats(&mut context.floats);
        Ok(())
    }

    /// # Safety
    /// `own` has `len` bytes, which are writable if the call writes them.
    unsafe fn copy(&self, number: i64, own: usize, at: usize, len: usize) -> Result<()> {
        let (own, other) = ([own, len], [at, len]);
        let args = [self.process.get() as usize, own.as_ptr() as usize, 1, other.as_ptr() as usize, 1, 0];
        // SAFETY: as the caller promises; Linux checks the other side.
        if len == 0 || unsafe { raw(number, args) } == len as i64 { Ok(()) } else { Err(Errno(libc::EFAULT)) }
    }

    pub fn peek(&self, at: usize, into: &mut [u8]) -> Result<()> {
        let [first, second] = &self.channel().inputs;
        if self.has_inputs.get() && (first.read(at, into) || second.read(at, into)) {
            return Ok(());
        }
        if STUBS_COPY.load(SeqCst) {
            return self.peek_through_stub(at, into);
        }

        // SAFETY: the slice is writable.
        unsafe { self.copy(libc::SYS_process_vm_readv, into.as_mut_ptr() as usize, at, into.len()) }
    }

    pub fn poke(&self, at: usize, bytes: &[u8]) -> Result<()> {
        self.has_inputs.set(false);
        if STUBS_COPY.load(SeqCst) {
            return self.poke_through_stub(at, bytes);
        }

        // SAFETY: the slice is only read.
        unsafe { self.copy(libc::SYS_process_vm_writev, bytes.as_ptr() as usize, at, bytes.len()) }
    }

    fn transfer(&self, order: Order, at: usize, len: usize) -> Result<()> {
        self.channel().args.set([at, len, 0, 0, 0, 0, 0]);
        if self.order(order) == Ok(0) { Ok(()) } else { Err(Errno(libc::EFAULT)) }
    }

    fn peek_through_stub(&self, at: usize, into: &mut [u8]) -> Result<()> {
        // A read changes no memory, so the stub's copies still hold.
        let has_inputs = self.has_inputs.get();

        for (index, part) in into.chunks_mut(TRANSFER).enumerate() {
            let result = self.transfer(Order::Peek, at.wrapping_add(index * TRANSFER), part.len());
            self.has_inputs.set(has_inputs);
            result?;

            // SAFETY: by invariant 2 nothing writes to it now.
            part.copy_from_slice(&unsafe { &*self.channel().transfer.as_ptr() }[..part.len()]);
        }
        Ok(())
    }

    fn poke_through_stub(&self, at: usize, bytes: &[u8]) -> Result<()> {
        for (index, part) in bytes.chunks(TRANSFER).enumerate() {
            // SAFETY: by invariant 2 nothing else uses it now.
            (unsafe { &mut *self.channel().transfer.as_ptr() })[..part.len()].copy_from_slice(part);
            self.transfer(Order::Poke, at.wrapping_add(index * TRANSFER), part.len())?;
        }
        Ok(())
    }

    /// Bytes of real memory that it has in use.
    pub fn resident(&self) -> u64 {
        let text = unwatched(|| std::fs::read_to_string(format!("/proc/{}/statm", self.process.get())));
        text.ok().and_then(|text| text.split(' ').nth(1)?.parse::<u64>().ok()).unwrap_or(0) * 4096
    }
}

impl Drop for Space {
    fn drop(&mut self) {
        // SAFETY: the process is this space's own, and nothing refers to the channel any more.
        unsafe {
            if self.process.get() > 0 {
                libc::kill(self.process.get(), libc::SIGKILL);
                libc::waitpid(self.process.get(), std::ptr::null_mut(), 0);
            }
            raw(libc::SYS_munmap, [self.channel.get() as usize, size_of::<Channel>(), 0, 0, 0, 0]);
        }
    }
}
