//! The replacements of the C library's functions that open or change files and sockets, as system calls of Linux.
#![expect(unsafe_code, reason = "symbols of the C library can only be replaced in unsafe code")]

use std::ffi::CStr;

use libc::{AT_FDCWD, c_char, c_int, c_long, c_uint};

use super::{ESCAPES, Escapes};
use crate::backend::with_engine;
use crate::base::HostId;

/// Calls `note` if a watched task runs. A panic reads files for its backtrace.
fn watched(note: impl FnOnce(&mut Escapes, HostId)) -> bool {
    let Some(host) = with_engine(|engine| engine.host()).flatten().filter(|_| !std::thread::panicking()) else {
        return false;
    };
    let noted = ESCAPES.try_with(|escapes| escapes.try_borrow_mut().ok()?.as_mut().map(|escapes| note(escapes, host)));
    matches!(noted, Ok(Some(())))
}

/// # Safety
/// `path` is null or a C string.
unsafe fn text(path: *const c_char) -> String {
    // SAFETY: as the caller promises.
    if path.is_null() { String::new() } else { unsafe { CStr::from_ptr(path) }.to_string_lossy().into_owned() }
}

/// Makes a system call, unless a watched task asks for it.
///
/// # Safety
/// The arguments are valid for the call.
unsafe fn guarded(name: impl FnOnce() -> String, number: c_long, [a, b, c, d, e]: [c_long; 5]) -> c_int {
    if watched(|escapes, host| escapes.refused = escapes.refused.take().or_else(|| Some((host, name())))) {
        // SAFETY: the C library gives this thread's errno.
        unsafe { libc::__errno_location().write(libc::EPERM) };
        return -1;
    }
    // SAFETY: as the caller promises.
    unsafe { libc::syscall(number, a, b, c, d, e) as c_int }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn openat(dir: c_int, path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
    // SAFETY: the caller gives a C string.
    let shown = || unsafe { text(path) };
    if flags & (libc::O_ACCMODE | libc::O_CREAT | libc::O_TRUNC) != libc::O_RDONLY {
        let arguments = [dir.into(), path as c_long, flags.into(), mode.into(), 0];
        // SAFETY: the arguments are the caller's.
        return unsafe { guarded(|| format!("open({:?}) for writing", shown()), libc::SYS_openat, arguments) };
    }
    watched(|escapes, host| _ = escapes.read.insert((host, shown())));
    // SAFETY: the arguments are the caller's.
    unsafe { libc::syscall(libc::SYS_openat, c_long::from(dir), path, c_long::from(flags), 0usize) as c_int }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    // SAFETY: the call takes only numbers.
    unsafe { guarded(|| "socket()".into(), libc::SYS_socket, [domain, kind, protocol, 0, 0].map(c_long::from)) }
}

/// Other names of [`openat`].
macro_rules! opens {
    ($($name:ident($($dir:ident)?);)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($dir: c_int,)? path: *const c_char, flags: c_int, mut rest: ...) -> c_int {
            let creates = flags & libc::O_CREAT != 0 || flags & libc::O_TMPFILE == libc::O_TMPFILE;
            // SAFETY: a caller that may create a file passes its mode.
            let mode = if creates { unsafe { rest.next_arg::<c_uint>() } } else { 0 };
            // SAFETY: the arguments are the caller's.
            unsafe { openat([$($dir,)? AT_FDCWD][0], path, flags, mode) }
        }
    )*};
}

opens! { open(); open64(); openat64(dir); }

/// Functions that change the name `path`, as their system calls.
macro_rules! changes {
    ($($name:ident($($parameter:ident: $type:ty),*) of $path:ident = $number:ident($($argument:expr),*);)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($parameter: $type),*) -> c_int {
            // SAFETY: the caller gives a C string.
            let name = || format!("{}({:?})", stringify!($name), unsafe { text($path) });
            // SAFETY: the arguments are the caller's, and relative paths start where they would.
            unsafe { guarded(name, libc::$number, [$($argument as c_long),*]) }
        }
    )*};
}

changes! {
    mkdir(path: *const c_char, mode: c_uint) of path = SYS_mkdirat(AT_FDCWD, path, mode, 0, 0);
    rmdir(path: *const c_char) of path = SYS_unlinkat(AT_FDCWD, path, libc::AT_REMOVEDIR, 0, 0);
    unlink(path: *const c_char) of path = SYS_unlinkat(AT_FDCWD, path, 0, 0, 0);
    unlinkat(dir: c_int, path: *const c_char, flags: c_int) of path = SYS_unlinkat(dir, path, flags, 0, 0);
    rename(from: *const c_char, to: *const c_char) of to = SYS_renameat2(AT_FDCWD, from, AT_FDCWD, to, 0);
    chmod(path: *const c_char, mode: c_uint) of path = SYS_fchmodat(AT_FDCWD, path, mode, 0, 0);
    linkat(a: c_int, from: *const c_char, b: c_int, to: *const c_char, flags: c_int) of to = SYS_linkat(a, from, b, to, flags);
    symlink(target: *const c_char, path: *const c_char) of path = SYS_symlinkat(target, AT_FDCWD, path, 0, 0);
}
