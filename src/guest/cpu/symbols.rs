//! Functions of glibc that are replaced in the whole test binary. Outside of a guest each does what glibc's does.
//!
//! Some only save the cost of a signal. The others never make a system call, or keep state that all processes would share.

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ptr::null_mut;

use libc::{addrinfo, pthread_attr_t, pthread_key_t};

use super::image::{self, Image, environ, leak_list};
use super::{ADDRESSES, Arg, Entry, Fatal, Request, guest, trap};

/// glibc's own function of that name, which must have this signature.
macro_rules! next {
    ($name:ident: fn($($parameter:ty),*) -> $output:ty) => {{
        static FOUND: std::sync::atomic::AtomicUsize = std::sync::atomic::AtomicUsize::new(0);
        let address = super::symbols::find(&FOUND, concat!(stringify!($name), "\0"));
        #[allow(unused_unsafe, clippy::allow_attributes, reason = "only some callers are in an unsafe block")]
        // SAFETY: the symbol exists, and its signature is glibc's.
        unsafe { std::mem::transmute::<usize, unsafe extern "C-unwind" fn($($parameter),*) -> $output>(address) }
    }};
}
pub(super) use next;

/// The next definition of a symbol, whose name ends with NUL.
pub(super) fn find(found: &std::sync::atomic::AtomicUsize, name: &str) -> usize {
    use std::sync::atomic::Ordering::Relaxed;
    if found.load(Relaxed) == 0 {
        // SAFETY: the name is a C string.
        found.store(unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()) } as usize, Relaxed);
    }
    assert_ne!(found.load(Relaxed), 0, "glibc has no {name}");
    found.load(Relaxed)
}

/// The lab's `clock_gettime`, `getrandom` and `open` end here too.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(number: i64, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> i64 {
    let args = [a, b, c, d, e, f];
    // SAFETY: the arguments are the caller's.
    let answer = guest().map_or_else(|| unsafe { trap::raw(number, args) }, |cpu| cpu.call(number, args, false));
    if !(-4095..0).contains(&answer) {
        return answer;
    }
    // SAFETY: glibc gives this thread's errno.
    unsafe { libc::__errno_location().write(-answer as c_int) };
    -1
}

/// Wrappers of system calls with at most four arguments.
macro_rules! wrappers {
    ($($name:ident = $number:ident,)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(a: usize, b: usize, c: usize, d: usize) -> i64 {
            // SAFETY: the arguments are the caller's, and the kernel ignores those that the call does not have.
            unsafe { syscall(libc::$number, a, b, c, d, 0, 0) }
        }
    )*};
}

wrappers! {
    writev = SYS_writev, recv = SYS_recvfrom, send = SYS_sendto, epoll_wait = SYS_epoll_wait,
    pread64 = SYS_pread64, pwrite64 = SYS_pwrite64,
    // glibc asks the vDSO for these.
    gettimeofday = SYS_gettimeofday, time = SYS_time,
}

// The standard library calls these two, so the compiler demands their true signatures.

#[unsafe(no_mangle)]
unsafe extern "C" fn read(descriptor: c_int, buffer: *mut c_void, length: usize) -> isize {
    // SAFETY: the arguments are the caller's.
    unsafe { syscall(libc::SYS_read, descriptor as usize, buffer as usize, length, 0, 0, 0) as isize }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn write(descriptor: c_int, buffer: *const c_void, length: usize) -> isize {
    // SAFETY: the arguments are the caller's.
    unsafe { syscall(libc::SYS_write, descriptor as usize, buffer as usize, length, 0, 0, 0) as isize }
}

/// glibc's holds the locks of the world's heap during the call.
#[unsafe(no_mangle)]
unsafe extern "C" fn fork() -> c_int {
    // SAFETY: neither takes an argument.
    unsafe {
        if guest().is_some() {
            syscall(libc::SYS_fork, 0, 0, 0, 0, 0, 0) as c_int
        } else {
            next!(fork: fn() -> c_int)()
        }
    }
}

/// `pthread_atfork` ends here. A guest cannot fork, and its handlers must not run when the simulation is copied.
#[unsafe(no_mangle)]
unsafe extern "C" fn __register_atfork(prepare: usize, parent: usize, child: usize, library: usize) -> c_int {
    if guest().is_some() {
        return 0;
    }
    // SAFETY: the arguments are the caller's.
    unsafe { next!(__register_atfork: fn(usize, usize, usize, usize) -> c_int)(prepare, parent, child, library) }
}

#[unsafe(no_mangle)]
extern "C" fn sched_getcpu() -> c_int {
    // SAFETY: it takes no argument.
    if guest().is_some() { 0 } else { unsafe { next!(sched_getcpu: fn() -> c_int)() } }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    handle: *mut usize,
    attributes: *const pthread_attr_t,
    function: unsafe extern "C" fn(*mut c_void) -> *mut c_void,
    argument: *mut c_void,
) -> c_int {
    unsafe extern "C" {
        fn pthread_attr_getdetachstate(attributes: *const pthread_attr_t, state: *mut c_int) -> c_int;
    }
    let Some(cpu) = guest() else {
        super::COMPANY.set(super::Company::Unknown);
        let create = next!(pthread_create: fn(*mut usize, *const pthread_attr_t, *const c_void, *mut c_void) -> c_int);
        // SAFETY: the arguments are the caller's.
        return unsafe { create(handle, attributes, function as *const c_void, argument) };
    };
    let (mut stack, mut state) = (8 << 20, libc::PTHREAD_CREATE_JOINABLE);
    if !attributes.is_null() {
        // SAFETY: the caller gives initialized attributes.
        unsafe {
            libc::pthread_attr_getstacksize(attributes, &mut stack);
            pthread_attr_getdetachstate(attributes, &mut state);
        }
    }
    let (entry, detached) = (Entry { function, argument }.with_log(), state == libc::PTHREAD_CREATE_DETACHED);
    // SAFETY: the caller gives a place for the handle.
    let handle = unsafe { Arg::new(handle as usize) }.ptr();
    -cpu.ask(Request::Spawn { entry, stack, detached, handle }) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_join(handle: usize, output: *mut *mut c_void) -> c_int {
    // SAFETY: the arguments are the caller's.
    let error = unsafe { next!(pthread_join: fn(usize, *mut *mut c_void) -> c_int)(handle, output) };
    guest().filter(|_| error == 0).map(|cpu| cpu.ask(Request::Release { handle, joined: true }));
    error
}

/// glibc is not told, so that the kernel can free the thread at any time.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_detach(handle: usize) -> c_int {
    match guest() {
        Some(cpu) => -cpu.ask(Request::Release { handle, joined: false }) as c_int,
        // SAFETY: the argument is the caller's.
        None => unsafe { next!(pthread_detach: fn(usize) -> c_int)(handle) },
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_key_create(key: *mut pthread_key_t, destructor: usize) -> c_int {
    // SAFETY: the arguments are the caller's, and glibc has written the key if it succeeds.
    unsafe {
        let error = next!(pthread_key_create: fn(*mut pthread_key_t, usize) -> c_int)(key, destructor);
        if let Some(image) = Image::current().filter(|_| error == 0) {
            without_preemption(|| image.keys.borrow_mut().push(*key));
        }
        error
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_key_delete(key: pthread_key_t) -> c_int {
    Image::current().inspect(|image| image.keys.borrow_mut().retain(|own| *own != key));
    // SAFETY: the argument is the caller's.
    unsafe { next!(pthread_key_delete: fn(pthread_key_t) -> c_int)(key) }
}

fn without_preemption(work: impl FnOnce()) {
    let turn = &super::cpu().turn;
    let before = turn.replace(super::Turn { fuel: 0, ..turn.get() });
    work();
    turn.set(before);
}

#[unsafe(no_mangle)]
unsafe extern "C" fn __cxa_atexit(
    function: unsafe extern "C" fn(*mut c_void),
    argument: *mut c_void,
    library: usize,
) -> c_int {
    let Some(image) = Image::current() else {
        // SAFETY: the arguments are the caller's.
        return unsafe {
            next!(__cxa_atexit: fn(usize, *mut c_void, usize) -> c_int)(function as usize, argument, library)
        };
    };
    without_preemption(|| image.at_exit.borrow_mut().push((function, argument)));
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn exit(code: c_int) -> ! {
    // SAFETY: each function runs once, with the argument that it was registered with.
    unsafe {
        let Some(image) = Image::current() else { next!(exit: fn(c_int) -> !)(code) };
        while let Some((function, argument)) = { image.at_exit.borrow_mut().pop() } {
            function(argument);
        }
        image.streams.take().into_iter().for_each(|stream| _ = libc::fflush(stream));
        libc::_exit(code)
    }
}

unsafe extern "C" {
    pub(super) static stdout: *mut libc::FILE;
}

/// Functions that open a `FILE`. glibc has one list of them for all processes.
macro_rules! streams {
    ($($name:ident),*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(what: usize, mode: usize) -> *mut libc::FILE {
            // SAFETY: the arguments are the caller's.
            let stream = unsafe { next!($name: fn(usize, usize) -> *mut libc::FILE)(what, mode) };
            if let Some(image) = Image::current().filter(|_| !stream.is_null()) {
                without_preemption(|| image.streams.borrow_mut().push(stream));
            }
            stream
        }
    )*};
}

streams!(fopen, fopen64, fdopen);

#[unsafe(no_mangle)]
unsafe extern "C" fn fclose(stream: *mut libc::FILE) -> c_int {
    Image::current().inspect(|image| image.streams.borrow_mut().retain(|own| *own != stream));
    // SAFETY: the argument is the caller's.
    unsafe { next!(fclose: fn(*mut libc::FILE) -> c_int)(stream) }
}

/// A guest finds neither the vDSO, which has the machine's clock, nor the machine's entropy.
#[unsafe(no_mangle)]
extern "C" fn getauxval(kind: u64) -> u64 {
    match (guest(), kind) {
        (Some(_), libc::AT_SYSINFO_EHDR) => 0,
        (Some(_), libc::AT_RANDOM) => b"sixteen bytes...".as_ptr() as u64,
        // SAFETY: it takes a number.
        _ => unsafe { next!(getauxval: fn(u64) -> u64)(kind) },
    }
}

/// For a guest it copies the entry; see [`setenv`].
#[unsafe(no_mangle)]
unsafe extern "C" fn putenv(entry: *mut c_char) -> c_int {
    // SAFETY: the caller gives a C string.
    unsafe {
        if guest().is_none() {
            return next!(putenv: fn(*mut c_char) -> c_int)(entry);
        }
        let bytes = CStr::from_ptr(entry).to_bytes();
        let Some(end) = bytes.iter().position(|byte| *byte == b'=') else { return libc::unsetenv(entry) };
        setenv(CString::from_vec_unchecked(bytes[..end].to_vec()).as_ptr(), entry.add(end + 1), 1)
    }
}

/// glibc's takes a lock and never gives it back.
#[unsafe(no_mangle)]
extern "C" fn abort() -> ! {
    guest().inspect(|cpu| cpu.fail(Fatal::Signal(libc::SIGABRT)));
    // SAFETY: it takes no argument.
    unsafe { next!(abort: fn() -> !)() }
}

#[unsafe(no_mangle)]
unsafe extern "C-unwind" fn _Unwind_RaiseException(exception: *mut [u8; 8]) -> c_int {
    // SAFETY: an exception begins with its class, and is passed on as it is.
    unsafe {
        guest().filter(|_| matches!(&*exception, b"MOZ\0RUST" | b"TSUR\0ZOM")).inspect(|cpu| image::unwinds(cpu));
        next!(_Unwind_RaiseException: fn(*mut [u8; 8]) -> c_int)(exception)
    }
}

/// glibc's reuses the list that it made last, which may be another process's.
#[unsafe(no_mangle)]
unsafe extern "C" fn setenv(name: *const c_char, value: *const c_char, replace: c_int) -> c_int {
    // SAFETY: the caller gives C strings, and keeps others from using the environment. The old list is leaked.
    unsafe {
        if guest().is_none() {
            return next!(setenv: fn(*const c_char, *const c_char, c_int) -> c_int)(name, value, replace);
        }
        if replace == 0 && !libc::getenv(name).is_null() {
            return 0;
        }
        if libc::unsetenv(name) != 0 {
            return -1;
        }
        let entry = [CStr::from_ptr(name).to_bytes(), b"=", CStr::from_ptr(value).to_bytes()].concat();
        let old = (0..).map(|index| *environ.add(index)).take_while(|entry| !entry.is_null());
        environ = leak_list(old.chain([CString::from_vec_unchecked(entry).into_raw()]));
        0
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    name: *const c_char,
    service: *const c_char,
    hints: *const addrinfo,
    list: *mut *mut addrinfo,
) -> c_int {
    let Some(cpu) = guest() else {
        let real = next!(getaddrinfo: fn(*const c_char, *const c_char, *const addrinfo, *mut *mut addrinfo) -> c_int);
        // SAFETY: the arguments are the caller's.
        return unsafe { real(name, service, hints, list) };
    };
    // SAFETY: each is null or what getaddrinfo(3) asks for.
    let text =
        |text: *const c_char| (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned());
    let (family, kind, flags) =
        unsafe { hints.as_ref() }.map_or((0, 0, 0), |hints| (hints.ai_family, hints.ai_socktype, hints.ai_flags));
    let Ok(port) = text(service).map_or(Ok(0), |port| port.parse::<u16>()) else { return libc::EAI_SERVICE };
    let mut addresses: Vec<IpAddr> = match text(name).map(|name| name.parse().map_err(|_| name)) {
        None if flags & libc::AI_PASSIVE != 0 => vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()],
        None => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
        Some(Ok(address)) => vec![address],
        Some(Err(_)) if flags & libc::AI_NUMERICHOST != 0 => Vec::new(),
        Some(Err(name)) => {
            let mut found = [0u32; ADDRESSES];
            // SAFETY: it has room for as many addresses as are written.
            let into = unsafe { Arg::new(found.as_mut_ptr() as usize) }.ptr();
            match cpu.ask(Request::Lookup { name, into }) {
                count @ 0.. => found[..count as usize].iter().map(|ip| Ipv4Addr::from(*ip).into()).collect(),
                _ => return libc::EAI_AGAIN,
            }
        }
    };
    addresses.retain(|ip| family != if ip.is_ipv4() { libc::AF_INET6 } else { libc::AF_INET });
    let mut next = null_mut();
    for address in addresses.iter().rev().map(|ip| SocketAddr::new(*ip, port)) {
        let bytes = stormglass_kernel::linux::encode_address(address);
        // SAFETY: one zeroed block holds the entry and its address, as glibc's `freeaddrinfo` expects.
        unsafe {
            let entry = libc::calloc(1, size_of::<addrinfo>() + bytes.len()).cast::<addrinfo>();
            entry.add(1).cast::<u8>().copy_from_nonoverlapping(bytes.as_ptr(), bytes.len());
            (*entry).ai_family = if address.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
            (*entry).ai_socktype = if kind == 0 { libc::SOCK_STREAM } else { kind };
            ((*entry).ai_addr, (*entry).ai_addrlen, (*entry).ai_next) = (entry.add(1).cast(), bytes.len() as u32, next);
            next = entry;
        }
    }
    // SAFETY: the caller gives a place for the list.
    unsafe { *list = next };
    if next.is_null() { libc::EAI_NONAME } else { 0 }
}
