//! The standard input of a container with `stdin_open` or `tty`. Nobody types there, so a read waits for ever.
//!
//! Differs: the terminal has no line discipline, and no job control.

use std::task::Waker;

use super::copies::Copies;
use super::descriptor::{Description, Object};
use super::output::Output;
use super::{AGAIN, Errno, Process, Result};
use crate::real::Ptr;
use crate::settings::Input;

pub const PATH: &str = "/dev/pts/0";

/// The four flags of the kernel's `struct termios`, as a new pseudo-terminal has them.
const MODES: [u32; 4] = [0x500, 0x5, 0xbf, 0x8a3b];
/// Its line discipline, and its control characters.
const CHARACTERS: [u8; 20] = [0, 3, 28, 127, 21, 4, 0, 1, 0, 17, 19, 26, 0, 18, 15, 23, 22, 0, 0, 0];

pub struct IdleInput(pub Input);

impl Object for IdleInput {
    fn copy(&self, _: &Process, _: &mut Copies) -> Option<Box<dyn Object>> {
        Some(Box::new(Self(self.0)))
    }

    fn events(&self, _: &Waker) -> i32 {
        libc::EPOLLOUT
    }

    fn read(&self, _: &Process, _: &mut [u8]) -> Result {
        Err(AGAIN)
    }

    fn write(&self, _: &Process, bytes: &[u8]) -> Result {
        Ok(bytes.len())
    }

    fn available(&self) -> Result {
        Ok(0)
    }

    fn mode(&self) -> u32 {
        if self.0 == Input::Terminal { libc::S_IFCHR | 0o620 } else { libc::S_IFIFO | 0o600 }
    }
}

/// The terminal, once a process has opened it by a name such as `/dev/tty`.
pub struct Terminal;

impl Object for Terminal {
    fn events(&self, _: &Waker) -> i32 {
        libc::EPOLLOUT
    }

    fn read(&self, _: &Process, _: &mut [u8]) -> Result {
        Err(AGAIN)
    }

    fn write(&self, process: &Process, bytes: &[u8]) -> Result {
        Output::Standard.write(process, bytes)
    }

    fn mode(&self) -> u32 {
        libc::S_IFCHR | 0o620
    }
}

impl Process {
    /// An `ioctl` for terminals.
    pub(super) fn terminal_request(&self, open: &Description, request: u64, at: Ptr) -> Result {
        let is_standard = open.object_as::<IdleInput>().is_some()
            || open.object_as::<Output>().is_some()
            || open.object_as::<Terminal>().is_some();
        if self.settings.input != Input::Terminal || !is_standard {
            return Err(Errno(libc::ENOTTY));
        }

        match request {
            libc::TCGETS => {
                at.write(MODES)?;
                at.add(size_of_val(&MODES)).give(CHARACTERS)
            }
            libc::TIOCGWINSZ => at.give(0u64),
            libc::TCSETS | libc::TCSETSW | libc::TCSETSF | libc::TCFLSH | libc::TCXONC | libc::TIOCSWINSZ => Ok(0),
            _ => Err(Errno(libc::ENOTTY)),
        }
    }
}
