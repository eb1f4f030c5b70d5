//! An agent is a process whose code is the simulator's own. It makes system calls as a program of its container would, so a built-in
//! workload needs nothing in an image.

use std::io;
use std::pin::Pin;
use std::task::{Poll, Waker};

use stormglass_lab::base::HostId;

/// A descriptor of an agent.
#[derive(Debug, Clone, Copy)]
pub struct Fd(pub usize);

impl Fd {
    pub const STANDARD_ERROR: Self = Self(2);
}

#[derive(Debug, Clone, Copy)]
pub enum Opening {
    Directory,
    Read,
    /// A file that must not exist yet.
    Create,
    Append,
    Truncate,
}

/// A system call on files. A name is relative to the directory beside it.
pub enum FileCall<'a> {
    /// Without a directory, the name is a path.
    Open(Option<Fd>, &'a str, Opening),
    Read(Fd, &'a mut [u8]),
    Write(Fd, &'a [u8]),
    /// Reads entries of a directory, as `getdents64` does.
    List(Fd, &'a mut [u8]),
    Sync(Fd),
    Close(Fd),
    MakeDirectory(Fd, &'a str),
    Rename(Fd, &'a str, &'a str),
    Remove(Fd, &'a str),
}

pub type Calling<'a> = Pin<Box<dyn Future<Output = io::Result<usize>> + 'a>>;

/// It ends, and closes its files, when it is dropped.
pub trait Agent {
    fn call<'a>(&'a self, call: FileCall<'a>) -> Calling<'a>;

    /// The host of the daemon that serves an open file. None unless the file is on a FUSE mount.
    fn daemon_of(&self, file: Fd) -> Option<HostId>;
}

/// The harness's end of a connection to a program's Unix socket. Dropping it closes the connection.
pub trait ByteStream {
    /// Reads 0 bytes once the program has closed its end.
    fn poll_read(&self, waker: &Waker, into: &mut [u8]) -> Poll<io::Result<usize>>;

    fn poll_write(&self, waker: &Waker, bytes: &[u8]) -> Poll<io::Result<usize>>;
}
