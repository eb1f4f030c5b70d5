//! The replacements of `getrandom`, `clock_gettime` and `getenv` on Linux.
//!
//! Where the code path of macOS is forced, they pass every call on to the system.
#![expect(unsafe_code, reason = "symbols of the C library can only be replaced in unsafe code")]

use std::cell::Cell;
use std::ffi::CStr;

use super::{CLOCK, ENTROPY, RANDOM, UNREAD};
#[cfg(feature = "mimalloc")]
use crate::alloc::works;
use crate::backend::{simulated, with_engine};
use crate::platform::is_linux;

/// Other allocators ask for nothing that is answered here.
#[cfg(not(feature = "mimalloc"))]
const fn works() -> bool {
    false
}

/// Whether a task of the world is calling, and the world is to answer.
fn is_in_task() -> bool {
    with_engine(|e| e.host()).flatten().is_some() && is_linux()
}

/// Fills `buf` from the run's stream; false if this thread runs no task. The harness between two steps of the world may
/// have the kernel's entropy, so that watching a run draws nothing from it.
fn fill(buf: &mut [u8]) -> bool {
    if !is_in_task() {
        return false;
    }
    let filled = ENTROPY.try_with(|entropy| {
        let mut entropy = entropy.try_borrow_mut().ok()?;
        entropy.as_mut().map(|stream| stream.fill(buf))
    });
    matches!(filled, Ok(Some(())))
}

/// Replaces getrandom(2)'s wrapper.
///
/// # Safety
/// As the C library's: `buf` points to `len` writable bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(buf: *mut libc::c_void, len: usize, flags: libc::c_uint) -> isize {
    // Who asks for nothing wants to know whether the kernel has this call.
    if !buf.is_null() && len > 0 {
        // SAFETY: the caller gives `len` writable bytes at `buf`.
        let bytes = unsafe {
            std::ptr::write_bytes(buf.cast::<u8>(), 0, len);
            std::slice::from_raw_parts_mut(buf.cast::<u8>(), len)
        };
        if !works() && fill(bytes) {
            let _ = RANDOM.try_with(|count| count.set(count.get() + 1));
            return len as isize;
        }
    }
    // SAFETY: the arguments are the caller's, unchanged.
    unsafe { libc::syscall(libc::SYS_getrandom, buf, len, flags) as isize }
}

/// Replaces clock_gettime(2)'s wrapper.
///
/// # Safety
/// As the C library's: `out` points to a writable `timespec`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, out: *mut libc::timespec) -> libc::c_int {
    let wall = matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE);
    let monotonic = matches!(
        clock,
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_BOOTTIME
    );
    if !out.is_null() && (wall || monotonic) && !works() && simulated() && is_linux() {
        // The harness between two steps of the world is not in the run: it may look at a real clock.
        let now = with_engine(|e| e.host().map(|_| if wall { e.wall() } else { e.now().elapsed() }));
        if let Some(now) = now.flatten() {
            let counts = !UNREAD.try_with(Cell::get).unwrap_or_default();
            let _ = CLOCK.try_with(|count| count.set(count.get() + u64::from(counts)));
            let time = libc::timespec { tv_sec: now.as_secs() as libc::time_t, tv_nsec: i64::from(now.subsec_nanos()) };
            // SAFETY: the caller gives a writable timespec at `out`.
            unsafe { out.write(time) };
            return 0;
        }
    }
    // SAFETY: the arguments are the caller's, unchanged.
    unsafe { libc::syscall(libc::SYS_clock_gettime, clock, out) as libc::c_int }
}

/// POSIX: a time zone of no name is UTC.
const UTC: &CStr = c"";

/// Replaces getenv(3): inside a run `TZ` is UTC; all else is as outside.
///
/// # Safety
/// As the C library's: `name` is a string, and nothing changes the environment meanwhile.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getenv(name: *const libc::c_char) -> *mut libc::c_char {
    if name.is_null() {
        return std::ptr::null_mut();
    }
    // SAFETY: the caller gives a string that ends with NUL.
    let name = unsafe { CStr::from_ptr(name) };
    if name == c"TZ" && is_in_task() {
        return UTC.as_ptr().cast_mut();
    }
    // SAFETY: `environ` is null or a list of strings that ends with a null, and the caller keeps it from changing.
    unsafe {
        let mut at = environ;
        while !at.is_null() && !(*at).is_null() {
            let variable = CStr::from_ptr(*at).to_bytes();
            if variable.strip_prefix(name.to_bytes()).is_some_and(|rest| rest.starts_with(b"=")) {
                return (*at).add(name.count_bytes() + 1).cast_mut();
            }
            at = at.add(1);
        }
    }
    std::ptr::null_mut()
}

unsafe extern "C" {
    static environ: *const *const libc::c_char;
}
