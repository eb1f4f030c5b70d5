//! The memory that makes a process: its own copy of the program's statics, and its environment.
//!
//! The statics are saved before any constructor runs. Each process starts from that copy and runs the constructors again, as after `execve`.
//! Shared libraries, such as glibc, keep one copy for all.

use std::arch::global_asm;
use std::cell::{Cell, RefCell, UnsafeCell};
use std::ffi::{CString, c_char, c_int, c_void};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::ptr::{copy_nonoverlapping, null_mut};
use std::sync::atomic::Ordering;

use super::symbols::next;
use super::{CPU, Cpu, Entry, Request, Turn, cpu, guest};

type Constructor = unsafe extern "C" fn(c_int, *mut *mut c_char, *mut *mut c_char);

unsafe extern "C" {
    static mut __data_start: u8;
    static mut _end: u8;
    static __init_array_start: Constructor;
    static __init_array_end: Constructor;
    pub(super) static mut environ: *mut *mut c_char;
}

/// The program's `.data` and `.bss`.
pub(super) fn statics() -> (*mut u8, usize) {
    // The compiler must not take this for a pointer to one byte.
    let start = std::hint::black_box(&raw mut __data_start);
    (start, &raw mut _end as usize - start as usize)
}

// Stable Rust has no weak symbols. Without `-C instrument-coverage`, both addresses are null.
global_asm!(
    ".weak __start___llvm_prf_cnts, __stop___llvm_prf_cnts",
    ".pushsection .data.rel.ro.stormglass_counters, \"aw\"",
    ".balign 8",
    ".globl stormglass_counters",
    "stormglass_counters:",
    ".quad __start___llvm_prf_cnts, __stop___llvm_prf_cnts",
    ".popsection",
);

unsafe extern "C" {
    safe static stormglass_counters: [usize; 2];
}

/// Whether the program counts its coverage.
pub fn has_counters() -> bool {
    stormglass_counters[0] < stormglass_counters[1]
}

/// The parts of the statics of which each process has a copy, as offsets. All processes count their coverage together.
fn private_parts() -> [Range<usize>; 2] {
    let (start, len) = statics();
    let [from, to] = stormglass_counters.map(|address| address.saturating_sub(start as usize).min(len));
    [0..from, to..len]
}

/// What all images share.
pub(super) struct Images {
    fresh: Box<[u8]>,
    /// The world's statics while those of a process are in place.
    world: Box<UnsafeCell<[u8]>>,
    world_environment: Cell<*mut *mut c_char>,
    /// The image that is in place; null if none.
    current: Cell<*const Image>,
}

/// Replaces glibc's entry point, which runs before all constructors of the program.
#[unsafe(no_mangle)]
unsafe extern "C" fn __libc_start_main(
    main: usize,
    argc: c_int,
    argv: usize,
    a: usize,
    b: usize,
    c: usize,
    d: usize,
) -> c_int {
    let start = next!(__libc_start_main: fn(usize, c_int, usize, usize, usize, usize, usize) -> c_int);
    let state = Box::into_raw(Box::<Cpu>::new_uninit()).cast::<Cpu>();
    let (at, len) = statics();
    let (mut fresh, world) = (vec![0u8; len].into_boxed_slice(), Box::into_raw(vec![0u8; len].into_boxed_slice()));
    let watchdog = super::spin::Watchdog::new();
    // SAFETY: no other thread exists yet. `UnsafeCell<[u8]>` has the layout of `[u8]`. The state is written before `CPU` is read again:
    // nothing in between allocates.
    unsafe {
        CPU.store(state, Ordering::Relaxed);
        copy_nonoverlapping(at, fresh.as_mut_ptr(), len);
        let world = Box::from_raw(world as *mut UnsafeCell<[u8]>);
        state.write(Cpu {
            selector: Cell::new(0),
            guest: Cell::new(0),
            running: Cell::new((null_mut(), 0)),
            world: Cell::default(),
            owner: Cell::new(0),
            vdso: Cell::new(0),
            request: Cell::new(None),
            answer: Cell::new(0),
            is_inspecting: Cell::new(false),
            inspected: Cell::new(None),
            turn: Cell::new(Turn::default()),
            watchdog,
            hints: super::hints::Hints::default(),
            heap: super::heap::Heap::new(),
            stacks: super::thread::Stacks::default(),
            images: Images { fresh, world, world_environment: Cell::new(null_mut()), current: Cell::new(null_mut()) },
        });
        start(main, argc, argv, a, b, c, d)
    }
}

/// The statics and the environment of one process.
pub struct Image {
    statics: Box<UnsafeCell<[u8]>>,
    environment: Cell<*mut *mut c_char>,
    /// Bytes that it has allocated and not freed: in small blocks, and in large ones.
    pub(super) allocated: [Cell<u64>; 2],
    /// The keys of thread-local storage that it has taken from glibc, which has 1,024.
    pub(super) keys: RefCell<Vec<libc::pthread_key_t>>,
    /// The `FILE`s that it has open, which `exit` flushes.
    pub(super) streams: RefCell<Vec<*mut libc::FILE>>,
    /// What `atexit` registered, with its argument.
    pub(super) at_exit: RefCell<Vec<(unsafe extern "C" fn(*mut c_void), *mut c_void)>>,
}

/// What a process starts with.
pub struct Start {
    pub args: Vec<CString>,
    /// Each as `NAME=value`.
    pub environment: Vec<CString>,
    /// Whether a panic is reported with its backtrace.
    pub backtraces: bool,
    /// Returns the exit code.
    pub main: Box<dyn FnOnce() -> u8>,
}

/// A list of C strings that ends with null, as `argv` is. It lives for good.
pub(super) fn leak_list(texts: impl Iterator<Item = *mut c_char>) -> *mut *mut c_char {
    texts.chain([null_mut()]).collect::<Vec<_>>().leak().as_mut_ptr()
}

impl Image {
    pub fn new() -> Self {
        let statics = Box::into_raw(cpu().images.fresh.clone());
        // SAFETY: `UnsafeCell<[u8]>` has the layout of `[u8]`.
        let statics = unsafe { Box::from_raw(statics as *mut UnsafeCell<[u8]>) };
        Self {
            statics,
            environment: Cell::new(null_mut()),
            allocated: Default::default(),
            keys: RefCell::default(),
            streams: RefCell::default(),
            at_exit: RefCell::default(),
        }
    }

    /// The image of the guest that calls.
    pub(super) fn current() -> Option<&'static Self> {
        // SAFETY: an image is borrowed while it is in place, and a guest runs only then.
        guest().and_then(|cpu| unsafe { cpu.images.current.get().as_ref() })
    }

    pub fn allocated(&self) -> u64 {
        self.allocated.iter().map(Cell::get).sum()
    }

    /// As [`Self::allocated`], without the pages of large blocks that hold only zeros: Linux may never have provided those.
    pub fn in_use(&self) -> u64 {
        self.allocated[0].get() + cpu().heap.written(self)
    }

    /// Whether an address is among the statics, where each process has other memory.
    pub fn is_private(address: usize) -> bool {
        let (start, len) = statics();
        address.wrapping_sub(start as usize) < len
    }

    /// Swaps in this image or the world's.
    fn swap(&self, entering: bool) {
        let images = &cpu().images;
        let (at, _) = statics();
        let (own, world) = (
            (self.statics.get().cast::<u8>(), &self.environment),
            (images.world.get().cast::<u8>(), &images.world_environment),
        );
        let (leaves, comes) = if entering { (world, own) } else { (own, world) };
        images.current.set(if entering { self } else { std::ptr::null() });
        // SAFETY: all three have the length of the statics. By invariant 1 no other thread uses the statics. `environ` may be among them, so it is
        // read before the copy and written after it.
        unsafe {
            leaves.1.set(environ);
            for part in private_parts() {
                copy_nonoverlapping(at.add(part.start), leaves.0.add(part.start), part.len());
                copy_nonoverlapping(comes.0.add(part.start), at.add(part.start), part.len());
            }
            environ = comes.1.get();
        }
    }

    fn swapped<R>(&self, entering: bool, work: impl FnOnce() -> R) -> R {
        struct Back<'a>(&'a Image, bool);
        impl Drop for Back<'_> {
            fn drop(&mut self) {
                self.0.swap(self.1);
            }
        }
        if std::ptr::eq(cpu().images.current.get(), self) == entering {
            return work();
        }
        self.swap(entering);
        let _back = Back(self, !entering);
        work()
    }

    /// Runs `work` with this image in place. It may use the engine and the disks, which have no statics.
    pub fn enter<R>(&self, work: impl FnOnce() -> R) -> R {
        // The count of panics is a static: one must end under the image under which it began.
        self.swapped(true, || catch_unwind(AssertUnwindSafe(work))).unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Runs `work` with the world's statics: all that prints needs them.
    pub fn leave<R>(&self, work: impl FnOnce() -> R) -> R {
        self.swapped(false, work)
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        cpu().heap.disown(self);
        for key in self.keys.take() {
            // SAFETY: the key is this process's, and none of its threads runs again.
            unsafe { libc::pthread_key_delete(key) };
        }
    }
}

thread_local! {
    /// Whether the panic hook has reported the panic that is about to unwind.
    static REPORTED: Cell<bool> = const { Cell::new(false) };
}

/// Reports a panic that begins to unwind, unless the hook did: the program may have replaced the hook.
pub(super) fn unwinds(cpu: &Cpu) {
    if !REPORTED.replace(false) {
        cpu.ask(Request::Panic("a thread unwinds; its own panic hook has the message".into(), None));
    }
}

impl Start {
    /// The first thread: runs the constructors and `main`, and ends the process.
    pub fn entry(self) -> Entry {
        Entry::of(move || {
            let Self { args, environment, backtraces, main } = self;
            let list = |texts: &[CString]| leak_list(texts.iter().map(|text| text.clone().into_raw()));
            let (argv, first) = (list(&args), std::hint::black_box(&raw const __init_array_start));
            // SAFETY: the linker puts the program's constructors between these two symbols, and glibc calls them with these arguments.
            // They have not run on this copy of the statics.
            unsafe {
                environ = list(&environment);
                let count = (&raw const __init_array_end as usize - first as usize) / size_of::<Constructor>();
                (0..count).for_each(|index| first.add(index).read()(args.len() as c_int, argv, environ));
            }
            let _ = stormglass_lab::rt::backend::GUEST.set(super::visit);
            std::panic::set_hook(Box::new(move |panic| {
                let place =
                    panic.location().map_or_else(String::new, |at| format!("\n  at {}:{}", at.file(), at.line()));
                let message = format!("{}{place}", panic.payload_as_str().unwrap_or("a panic without a message"));
                // The kernel's own panics come here too.
                let Some(cpu) = guest() else { return stormglass_lab::sim::say(&message) };
                REPORTED.set(true);
                cpu.ask(Request::Panic(message, backtraces.then(|| cpu.backtrace())));
            }));
            super::log::begin_process();

            // The world frees nothing that a guest has taken over.
            std::process::exit(catch_unwind(AssertUnwindSafe(main)).map_or(101, i32::from))
        })
    }
}
