//! `/dev/fuse`: the daemon reads one request at a time, and writes answers and notifications.

use std::cell::OnceCell;
use std::rc::{Rc, Weak};
use std::task::Waker;

use super::connection::Connection;
use super::filesystem::Filesystem;
use super::wire::Fields;
use crate::linux::descriptor::{Description, Object};
use crate::linux::io::{Buffers, Wait};
use crate::linux::pipe::when;
use crate::linux::process::Process;
use crate::linux::{Errno, INVALID, Result, require};
use crate::real::Arg;

const SMALLEST_BUFFER: usize = 8192;
/// What comes before the data in a request to write.
const WRITE_HEADERS: usize = 80;
/// `FUSE_DEV_IOC_CLONE`.
const CLONE: u32 = 0x8004_e500;
/// The errors from here on are the kernel's own.
const FIRST_INTERNAL_ERRNO: i32 = 512;

/// What the descriptions of one connection share. The connection ends with the last of them, in whichever process that is.
struct Attachment {
    connection: Rc<Connection>,
    filesystem: Weak<Filesystem>,
}

impl Drop for Attachment {
    fn drop(&mut self) {
        self.connection.end();
    }
}

/// One description of the device.
pub struct FuseDevice {
    id: u32,
    attachment: OnceCell<Rc<Attachment>>,
}

impl Drop for FuseDevice {
    fn drop(&mut self) {
        if let Some(attachment) = self.attachment.get().filter(|shared| Rc::strong_count(shared) > 1) {
            attachment.connection.abort_requests_of(self.id);
        }
    }
}

impl FuseDevice {
    pub const fn new(id: u32) -> Self {
        Self { id, attachment: OnceCell::new() }
    }

    pub(super) fn attach(&self, filesystem: &Rc<Filesystem>) -> Result<()> {
        let attachment =
            Attachment { connection: filesystem.connection.clone(), filesystem: Rc::downgrade(filesystem) };
        self.attachment.set(Rc::new(attachment)).or(Err(INVALID))
    }

    fn attachment(&self) -> Result<&Rc<Attachment>> {
        self.attachment.get().ok_or(Errno(libc::EPERM))
    }

    fn receive(&self, message: &[u8]) -> Result {
        let attachment = self.attachment()?;
        let mut fields = Fields(message);
        let [len, code] = fields.ints().or(Err(INVALID))?;
        let [unique] = fields.longs().or(Err(INVALID))?;
        require(len as usize == message.len(), libc::EINVAL)?;

        if unique == 0 {
            attachment.filesystem.upgrade().ok_or(Errno(libc::ENOENT))?.notify(code, fields)?;
            return Ok(message.len());
        }

        let answer = match (code as i32).wrapping_neg() {
            0 => Ok(fields.0.to_vec()),
            errno @ 1..FIRST_INTERNAL_ERRNO => Err(Errno(errno)),
            _ => return Err(INVALID),
        };
        attachment.connection.answer(self.id, unique, answer, fields.0.len())?;
        Ok(message.len())
    }
}

impl Object for FuseDevice {
    fn events(&self, waker: &Waker) -> i32 {
        let Some(attachment) = self.attachment.get().filter(|own| !own.connection.has_ended()) else {
            return libc::EPOLLERR;
        };
        attachment.connection.readers.add(waker);
        libc::EPOLLOUT | when(attachment.connection.has_request(), libc::EPOLLIN)
    }
}

impl Process {
    /// Carries out a call on the device; none if it is the same as on any descriptor.
    pub(super) async fn device_call(&self, open: &Description, number: i64, args: [Arg; 6]) -> Result<Option<usize>> {
        let [_, b, c, _, e, _] = args;
        let Some(device) = open.object_as::<FuseDevice>() else {
            return if number == libc::SYS_splice { self.splice_answer(open, c, e.size()) } else { Ok(None) };
        };

        let result = match number {
            libc::SYS_read => self.read_request(open, device, &Buffers::one(b, c)).await,
            libc::SYS_readv => self.read_request(open, device, &Buffers::vector(b, c)?).await,
            libc::SYS_write => Buffers::one(b, c).gather(|message| device.receive(message)),
            libc::SYS_writev => Buffers::vector(b, c)?.gather(|message| device.receive(message)),
            // libfuse reads into a pipe if the daemon can pass written data on, and has no fallback.
            libc::SYS_splice => {
                let pipe = self.files.get(c)?;
                let request = self.next_request(open, device, e.size().min(pipe.pipe_size()?)).await?;
                pipe.object.write(self, &request)
            }
            libc::SYS_ioctl if b.int() as u32 == CLONE => {
                let original = self.files.by_number(c.ptr().read()?)?;
                let attachment =
                    original.object_as::<FuseDevice>().and_then(|own| own.attachment.get()).ok_or(INVALID)?;
                device.attachment.set(attachment.clone()).map(|()| 0).or(Err(INVALID))
            }
            _ => return Ok(None),
        };
        result.map(Some)
    }

    /// A `splice` of one whole answer from a pipe into the device; none between any other descriptors.
    fn splice_answer(&self, from: &Description, to: Arg, len: usize) -> Result<Option<usize>> {
        let to = self.files.get(to)?;
        let Some(device) = to.object_as::<FuseDevice>() else { return Ok(None) };

        from.take_from_pipe(len).map(|message| device.receive(&message?)).transpose()
    }

    async fn read_request(&self, open: &Description, device: &FuseDevice, into: &Buffers) -> Result {
        into.copy_from(&self.next_request(open, device, into.len()).await?)
    }

    async fn next_request(&self, open: &Description, device: &FuseDevice, room: usize) -> Result<Vec<u8>> {
        let connection = &device.attachment()?.connection;
        let longest_write = connection.agreement.get().map_or(0, |agreement| agreement.longest_write);
        require(room >= SMALLEST_BUFFER.max(WRITE_HEADERS + longest_write), libc::EINVAL)?;

        let wait = Wait { what: "a FUSE request", ..Wait::READ };
        self.block_on(open, wait, || connection.next_request(device.id, room)).await
    }
}
