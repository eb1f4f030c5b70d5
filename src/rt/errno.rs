//! The error numbers and texts of Linux, which simulated hosts have on every machine.
//!
//! An error's text reaches logs and messages, and so the trace. macOS has other numbers and texts, and an OS error of `std` shows those
//! of the machine. So simulated code takes its numbers from here, makes errors with [`error`], and reads them with [`number`].

use std::{fmt, io};

use super::platform;

/// An error as Linux has it.
#[derive(Clone, Copy)]
struct LinuxError {
    number: i32,
    /// The number of the same error on this machine, from which `std` derives the error's kind.
    native: i32,
    text: &'static str,
}

macro_rules! errors {
    ($($name:ident = $number:literal, $text:literal;)*) => {
        $(
            #[doc = $text]
            pub const $name: i32 = $number;
        )*

        const ERRORS: &[LinuxError] = &[$(LinuxError { number: $number, native: libc::$name, text: $text }),*];
    };
}

errors! {
    EPERM = 1, "Operation not permitted";
    ENOENT = 2, "No such file or directory";
    EIO = 5, "Input/output error";
    EBADF = 9, "Bad file descriptor";
    EAGAIN = 11, "Resource temporarily unavailable";
    EACCES = 13, "Permission denied";
    EBUSY = 16, "Device or resource busy";
    EEXIST = 17, "File exists";
    EXDEV = 18, "Invalid cross-device link";
    ENODEV = 19, "No such device";
    ENOTDIR = 20, "Not a directory";
    EISDIR = 21, "Is a directory";
    EINVAL = 22, "Invalid argument";
    ENFILE = 23, "Too many open files in system";
    EFBIG = 27, "File too large";
    ENOSPC = 28, "No space left on device";
    EROFS = 30, "Read-only file system";
    EPIPE = 32, "Broken pipe";
    ENAMETOOLONG = 36, "File name too long";
    ENOTEMPTY = 39, "Directory not empty";
    EDESTADDRREQ = 89, "Destination address required";
    EMSGSIZE = 90, "Message too long";
    EOPNOTSUPP = 95, "Operation not supported";
    EAFNOSUPPORT = 97, "Address family not supported by protocol";
    EADDRINUSE = 98, "Address already in use";
    EADDRNOTAVAIL = 99, "Cannot assign requested address";
    ENETDOWN = 100, "Network is down";
    ECONNRESET = 104, "Connection reset by peer";
    ENOTCONN = 107, "Transport endpoint is not connected";
    ETIMEDOUT = 110, "Connection timed out";
    ECONNREFUSED = 111, "Connection refused";
    EHOSTUNREACH = 113, "No route to host";
    ESTALE = 116, "Stale file handle";
}

fn find(number: i32) -> Option<LinuxError> {
    ERRORS.iter().copied().find(|error| error.number == number)
}

/// The error with this number of Linux. Its kind and its text are the same on every machine.
pub fn error(number: i32) -> io::Error {
    // Users' code and the simulated kernel read the number with `raw_os_error`. Both run on Linux only.
    if platform::is_linux() { io::Error::from_raw_os_error(number) } else { portable_error(number) }
}

fn portable_error(number: i32) -> io::Error {
    let Some(error) = find(number) else { panic!("the table of `rt::errno` lacks the error number {number}") };
    io::Error::new(io::Error::from_raw_os_error(error.native).kind(), error)
}

/// The number that Linux has for an error, in place of `raw_os_error`.
pub fn number(error: &io::Error) -> Option<i32> {
    if let Some(own) = error.get_ref().and_then(|inner| inner.downcast_ref::<LinuxError>()) {
        return Some(own.number);
    }

    let native = error.raw_os_error()?;
    if cfg!(target_os = "linux") {
        return Some(native);
    }
    ERRORS.iter().find(|error| error.native == native).map(|error| error.number)
}

/// What glibc's `strerror` gives for a number of this table.
pub fn text(number: i32) -> Option<&'static str> {
    find(number).map(|error| error.text)
}

impl fmt::Display for LinuxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (os error {})", self.text, self.number)
    }
}

impl fmt::Debug for LinuxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for LinuxError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    fn each_portable_error_has_the_number_the_kind_and_the_text_of_linux() {
        for known in ERRORS {
            let real = io::Error::from_raw_os_error(known.native);
            let portable = portable_error(known.number);

            assert_eq!(number(&portable), real.raw_os_error());
            assert_eq!(portable.kind(), real.kind());
            assert_eq!(portable.to_string(), real.to_string());
        }
    }

    #[test]
    fn an_error_of_this_machine_has_the_number_of_linux() {
        assert_eq!(number(&io::Error::from_raw_os_error(libc::ECONNRESET)), Some(104));
        assert_eq!(number(&io::Error::other("no number")), None);
    }
}
