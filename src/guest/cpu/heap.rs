//! `malloc` for guests: one heap for all processes, apart from the world's.
//!
//! Its addresses depend only on what guests did, it takes no lock, and it makes no system call. An allocation is also where a thread is preempted.
//!
//! The large blocks of an ended process give their pages back. Its small blocks stay: glibc's statics, which all processes share, may
//! point to some.

use std::arch::naked_asm;
use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::io;
use std::ptr::{null, null_mut};

use super::symbols::next;
use super::{CPU, Cpu, Fatal, Image, Request, guest};

/// Where the heap is asked to be, and its size. Pages count only once they are touched.
const PLACE: usize = 0x1000_0000_0000;
const SIZE: usize = 64 << 30;
/// Before each block: its class, and how far its allocation starts before it.
const HEADER: usize = 16;
/// Free blocks of this size or more give their pages back, and are zero.
const LARGE: usize = 256 << 10;
const PAGE: usize = 4096;
const CLASSES: usize = 256;

unsafe extern "C" {
    fn __libc_malloc(size: usize) -> *mut c_void;
    fn __libc_calloc(count: usize, size: usize) -> *mut c_void;
    fn __libc_realloc(block: *mut c_void, size: usize) -> *mut c_void;
    fn __libc_memalign(align: usize, size: usize) -> *mut c_void;
    fn __libc_free(block: *mut c_void);
    static __ehdr_start: u8;
    static _etext: u8;
}

thread_local! {
    /// Whether this thread has called `malloc` outside of a guest.
    static CALLED: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn is_global_allocator() -> bool {
    CALLED.set(false);
    drop(std::hint::black_box(Box::new(0u64)));
    // The compiler assumes that `malloc` changes nothing else.
    std::hint::black_box(&CALLED).get()
}

/// Whether a thread may be preempted at this address. glibc and the unwinder may hold a lock that all processes share.
pub(super) fn is_own_code(address: usize) -> bool {
    (&raw const __ehdr_start as usize..&raw const _etext as usize).contains(&address)
}

/// Four sizes for each power of two, from 64 bytes.
const fn size_of_class(class: usize) -> usize {
    (4 + class % 4) << (class / 4 + 4)
}

const fn class_of(size: usize) -> usize {
    if size <= 64 {
        return 0;
    }
    let shift = (size - 1).ilog2() as usize - 2;
    (shift - 4) * 4 + ((size - 1) >> shift) - 3
}

/// On the page before each large allocation.
struct Large {
    next: *const Large,
    class: usize,
    /// The image of the process that has it; null while it is free.
    owner: Cell<*const Image>,
}

pub(super) struct Heap {
    /// Whether the running process has a memory limit. Counting would use up the steps of a search for locks.
    pub counts: Cell<bool>,
    start: Cell<usize>,
    used: Cell<usize>,
    /// Counts allocations and releases.
    pub uses: Cell<u32>,
    /// By class: the first free allocation, whose first word is the next one.
    free: [Cell<usize>; CLASSES],
    /// The latest large allocation, which leads to all others.
    large: Cell<*const Large>,
}

impl Heap {
    pub const fn new() -> Self {
        Self {
            counts: Cell::new(false),
            start: Cell::new(0),
            used: Cell::new(0),
            uses: Cell::new(0),
            free: [const { Cell::new(0) }; CLASSES],
            large: Cell::new(null()),
        }
    }

    pub fn reserve(&self) -> io::Result<()> {
        if self.start.get() == 0 {
            let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
            // SAFETY: a new mapping, without `MAP_FIXED`.
            let start =
                unsafe { libc::mmap(PLACE as *mut c_void, SIZE, libc::PROT_READ | libc::PROT_WRITE, flags, -1, 0) };
            if start == libc::MAP_FAILED {
                return Err(io::Error::last_os_error());
            }
            self.start.set(start as usize);
        }
        Ok(())
    }

    /// The part that has been in use.
    pub fn range(&self) -> std::ops::Range<usize> {
        self.start.get()..self.start.get() + self.used.get()
    }

    /// The heap, if the block is in it.
    #[inline(always)]
    fn of(block: *mut c_void) -> Option<&'static Self> {
        // SAFETY: the state is null or leaked. Other threads only read `start`, and get no block of this heap while guests run.
        let heap = &unsafe { CPU.load(std::sync::atomic::Ordering::Relaxed).as_ref() }?.heap;
        (heap.start.get() != 0 && (block as usize).wrapping_sub(heap.start.get()) < SIZE).then_some(heap)
    }

    /// Null if the heap is full.
    fn allocate(&self, size: usize, align: usize, zeroed: bool) -> *mut c_void {
        self.uses.update(|uses| uses.wrapping_add(1));
        let align = align.max(HEADER);
        let Some(class) = size.checked_add(align).filter(|whole| *whole < SIZE).map(class_of) else {
            return null_mut();
        };
        let (whole, mut at) = (size_of_class(class), self.free[class].get());
        let dirty = at != 0 && whole < LARGE;
        if at == 0 {
            let used = self.used.get();
            let offset = if whole < LARGE { used.next_multiple_of(HEADER) } else { used.next_multiple_of(PAGE) + PAGE };
            if offset + whole > SIZE {
                // A request beyond a real machine's memory fails as it would there.
                guest().filter(|_| whole < SIZE / 8).inspect(|cpu| cpu.fail(Fatal::Heap));
                return null_mut();
            }
            self.used.set(offset + whole);
            at = self.start.get() + offset;
            if whole >= LARGE {
                let large = (at - PAGE) as *mut Large;
                // SAFETY: that page was set aside just now.
                unsafe { large.write(Large { next: self.large.replace(large), class, owner: Cell::new(null()) }) };
            }
        } else {
            // SAFETY: `release` wrote this word, and the allocation is unused since.
            self.free[class].set(unsafe { *(at as *const usize) });
        }
        let block = (at + HEADER).next_multiple_of(align);
        if self.counts.get() {
            Image::current()
                .inspect(|image| image.allocated[usize::from(whole >= LARGE)].update(|bytes| bytes + whole as u64));
        }
        // SAFETY: the header and `size` bytes lie within the allocation, which is `align` larger than `size`.
        unsafe {
            if whole >= LARGE {
                Self::large(at).owner.set(Image::current().map_or(null(), std::ptr::from_ref));
            }
            *((block - HEADER) as *mut [usize; 2]) = [class, block - at];
            if zeroed && dirty {
                (block as *mut u8).write_bytes(0, size);
            }
        }
        block as *mut c_void
    }

    /// # Safety
    /// A large allocation starts at `at`.
    const unsafe fn large(at: usize) -> &'static Large {
        // SAFETY: `allocate` wrote it, and nothing overwrites it.
        unsafe { &*((at - PAGE) as *const Large) }
    }

    fn large_of(&self, owner: &Image) -> impl Iterator<Item = &Large> {
        // SAFETY: the list holds only what `allocate` wrote.
        let all = std::iter::successors(unsafe { self.large.get().as_ref() }, |large| unsafe { large.next.as_ref() });
        all.filter(move |large| std::ptr::eq(large.owner.get(), owner))
    }

    /// The bytes of a process's large blocks, in pages that hold something.
    pub fn written(&self, owner: &Image) -> u64 {
        // SAFETY: the pages after its record are the allocation, and no guest runs.
        let bytes = |large: &Large| unsafe {
            std::slice::from_raw_parts(
                (std::ptr::from_ref(large) as usize + PAGE) as *const u8,
                size_of_class(large.class),
            )
        };
        (self.large_of(owner).flat_map(|large| bytes(large).chunks(PAGE)).filter(|page| **page != [0; PAGE]).count()
            * PAGE) as u64
    }

    /// Forgets what an ended process has, and empties its large blocks. Their addresses are not used again, so a stale
    /// pointer reaches nobody else's data.
    pub fn disown(&self, owner: &Image) {
        for large in self.large_of(owner) {
            large.owner.set(null());

            // The first page has the header, which `free` needs.
            let (from, len) = (std::ptr::from_ref(large) as usize + 2 * PAGE, size_of_class(large.class) - PAGE);
            // SAFETY: whole pages of one allocation, whose process never runs again and has shared nothing.
            unsafe { super::trap::raw(libc::SYS_madvise, [from, len, libc::MADV_DONTNEED as usize, 0, 0, 0]) };
        }
    }

    /// The block's class, and the start of its allocation.
    ///
    /// # Safety
    /// The block is allocated from this heap.
    unsafe fn header(block: *mut c_void) -> (usize, usize) {
        // SAFETY: `allocate` wrote it.
        let [class, offset] = unsafe { *((block as usize - HEADER) as *const [usize; 2]) };
        (class, block as usize - offset)
    }

    /// # Safety
    /// As [`Self::header`], and the block is not used again.
    unsafe fn release(&self, cpu: &Cpu, block: *mut c_void) {
        self.uses.update(|uses| uses.wrapping_add(1));
        // SAFETY: as the caller promises. A large allocation is whole pages; the trap is off for the call that empties them.
        unsafe {
            let (class, at) = Self::header(block);
            let whole = size_of_class(class);
            if self.counts.get() {
                Image::current().inspect(|image| {
                    image.allocated[usize::from(whole >= LARGE)].update(|bytes| bytes.saturating_sub(whole as u64))
                });
            }
            if whole >= LARGE {
                Self::large(at).owner.set(null());
                let selector = cpu.selector.as_ptr().replace(0);
                super::trap::raw(libc::SYS_madvise, [at, size_of_class(class), libc::MADV_DONTNEED as usize, 0, 0, 0]);
                cpu.selector.as_ptr().write_volatile(selector);
            }
            *(at as *mut usize) = self.free[class].replace(at);
        }
    }
}

/// Passes its return address on.
#[unsafe(no_mangle)]
#[unsafe(naked)]
unsafe extern "C" fn malloc(size: usize) -> *mut c_void {
    naked_asm!("mov rsi, [rsp]", "jmp {}", sym malloc_from)
}

extern "C" fn malloc_from(size: usize, caller: usize) -> *mut c_void {
    let Some(cpu) = guest() else {
        CALLED.set(true);
        // SAFETY: asks for nothing but memory.
        return unsafe { __libc_malloc(size) };
    };
    let mut turn = cpu.turn.get();
    if turn.fuel > 0 && is_own_code(caller) && !std::thread::panicking() {
        turn.fuel -= 1;
        cpu.turn.set(turn);
        if turn.fuel == 0 {
            cpu.ask(Request::Preempt);
        }
    }
    cpu.heap.allocate(size, 0, false)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn calloc(count: usize, size: usize) -> *mut c_void {
    // SAFETY: asks for nothing but memory.
    guest().map_or_else(
        || unsafe { __libc_calloc(count, size) },
        |cpu| cpu.heap.allocate(count.saturating_mul(size), 0, true),
    )
}

#[unsafe(no_mangle)]
unsafe extern "C" fn aligned_alloc(align: usize, size: usize) -> *mut c_void {
    // SAFETY: asks for nothing but memory.
    guest().map_or_else(|| unsafe { __libc_memalign(align, size) }, |cpu| cpu.heap.allocate(size, align, false))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn memalign(align: usize, size: usize) -> *mut c_void {
    // SAFETY: asks for nothing but memory.
    unsafe { aligned_alloc(align, size) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn valloc(size: usize) -> *mut c_void {
    // SAFETY: asks for nothing but memory.
    unsafe { aligned_alloc(PAGE, size) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn posix_memalign(into: *mut *mut c_void, align: usize, size: usize) -> c_int {
    if !align.is_power_of_two() || align < size_of::<usize>() {
        return libc::EINVAL;
    }
    // SAFETY: the caller gives a place for the pointer.
    unsafe {
        *into = aligned_alloc(align, size);
        if (*into).is_null() { libc::ENOMEM } else { 0 }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn free(block: *mut c_void) {
    // SAFETY: the caller gives an allocated block, or null, and each goes back to its heap. A guest leaks the world's blocks: glibc's
    // heap would make system calls under its lock.
    unsafe {
        match Heap::of(block) {
            Some(heap) => heap.release(super::cpu(), block),
            None if guest().is_some() => {}
            None => __libc_free(block),
        }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn malloc_usable_size(block: *mut c_void) -> usize {
    // SAFETY: the caller gives an allocated block, or null.
    unsafe {
        if Heap::of(block).is_none() {
            return next!(malloc_usable_size: fn(*mut c_void) -> usize)(block);
        }
        let (class, at) = Heap::header(block);
        at + size_of_class(class) - block as usize
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn realloc(block: *mut c_void, size: usize) -> *mut c_void {
    let ours = Heap::of(block).is_some();
    // SAFETY: the caller gives an allocated block, or null. No more is copied than both blocks hold.
    unsafe {
        if !ours && guest().is_none() {
            return __libc_realloc(block, size);
        }
        let usable = if block.is_null() { 0 } else { malloc_usable_size(block) };
        if ours && size <= usable && size >= usable / 4 {
            return block;
        }
        let moved = malloc_from(size, 0);
        if !moved.is_null() && !block.is_null() {
            moved.cast::<u8>().copy_from_nonoverlapping(block.cast(), usable.min(size));
            free(block);
        }
        moved
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_gets_the_smallest_class_that_holds_it() {
        for size in (1..5000).chain([LARGE - 1, LARGE, LARGE + 1, SIZE - 1]) {
            let class = class_of(size);
            assert!(class < CLASSES && size_of_class(class) >= size, "{size}");
            assert!(class == 0 || size_of_class(class - 1) < size, "{size}");
        }
    }
}
