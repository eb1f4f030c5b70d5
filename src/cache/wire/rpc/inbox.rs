//! The read side of a connection: bytes from the socket, cut into frames.
//!
//! A simulated socket can hand over the buffer that the peer has sent. Frames are then cut from that buffer, without a copy.

use std::future::Future;
use std::io;
use std::ops::{Deref, Range};
use std::pin::pin;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use tokio::io::AsyncReadExt;

use super::frame::{Cutter, FrameError, whole_frame};
use super::transport::Reader;

/// Room made for each read from the socket.
const READ_BYTES: usize = 4 << 10;

/// A frame, without its length.
pub(super) enum Frame {
    Copied(BytesMut),
    Shared(Bytes),
}

impl Deref for Frame {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Copied(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}

pub(super) struct Inbox {
    reader: Reader,
    frames: Frames,
}

impl Inbox {
    pub(super) fn new(reader: Reader) -> Self {
        Self { reader, frames: Frames::new() }
    }

    /// Reads once from the socket. Gives the number of bytes, which is 0 at the end of the stream.
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if let Some((buffer, arrived)) = self.reader.read_shared() {
            let count = arrived.len();
            self.frames.add_shared(buffer, arrived);
            return Poll::Ready(Ok(count));
        }

        let read = pin!(self.reader.read_buf(self.frames.room())).poll(cx);
        self.frames.join();
        read
    }

    /// The next whole frame; `None` if more bytes are needed.
    pub(super) fn next_frame(&mut self) -> Result<Option<Frame>, FrameError> {
        self.frames.next()
    }
}

/// The bytes that were read and not cut. They are all in `shared`, or all in `copied`.
struct Frames {
    /// A buffer of the peer, and the part of it. That part begins with a frame.
    shared: Option<(Bytes, Range<usize>)>,
    copied: BytesMut,
    cutter: Cutter,
    /// Whether the cutter has seen a part of its next frame.
    is_within_frame: bool,
}

impl Frames {
    fn new() -> Self {
        Self { shared: None, copied: BytesMut::new(), cutter: Cutter::new(), is_within_frame: false }
    }

    fn add_shared(&mut self, buffer: Bytes, arrived: Range<usize>) {
        match &mut self.shared {
            Some((own, part)) if std::ptr::eq(&**own, &*buffer) && part.end == arrived.start => part.end = arrived.end,
            None if self.copied.is_empty() && !self.is_within_frame => self.shared = Some((buffer, arrived)),
            _ => {
                self.room().extend_from_slice(&buffer[arrived]);
                self.join();
            }
        }
    }

    /// If copied bytes have followed shared ones, copies those too.
    fn join(&mut self) {
        if let Some((buffer, part)) = self.shared.take_if(|_| !self.copied.is_empty()) {
            let later = std::mem::replace(&mut self.copied, BytesMut::from(&buffer[part]));
            self.copied.extend_from_slice(&later);
        }
    }

    /// The buffer to append further bytes to. Call [`Self::join`] after that.
    fn room(&mut self) -> &mut BytesMut {
        if self.copied.capacity() - self.copied.len() < READ_BYTES / 4 {
            self.copied.reserve(READ_BYTES);
        }
        &mut self.copied
    }

    fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        let Some((buffer, part)) = &mut self.shared else {
            self.is_within_frame |= !self.copied.is_empty();
            let frame = self.cutter.next(&mut self.copied)?;
            self.is_within_frame &= frame.is_none();
            return Ok(frame.map(Frame::Copied));
        };

        let Some(body) = whole_frame(&buffer[part.clone()])? else { return Ok(None) };
        let frame = buffer.slice(part.start + body.start..part.start + body.end);
        part.start += body.end;
        if part.start == part.end {
            self.shared = None;
        }
        Ok(Some(Frame::Shared(frame)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Each piece comes from the same buffer, from another one, or as a copy.
        #[test]
        fn frames_are_the_same_however_their_bytes_arrive(
            sent in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..12), 0..8),
            pieces in prop::collection::vec((1..20usize, 0..5u8, any::<bool>()), 140),
        ) {
            let stream: Bytes = sent.iter().flat_map(|body| [&(body.len() as u32).to_be_bytes()[..], body].concat()).collect();
            let mut frames = Frames::new();
            let mut received = Vec::new();

            let mut start = 0;
            for (length, way, is_cut) in pieces {
                let end = stream.len().min(start + length);
                match way {
                    _ if start == end => {}
                    0 => {
                        frames.room().extend_from_slice(&stream[start..end]);
                        frames.join();
                    }
                    1 => frames.add_shared(Bytes::copy_from_slice(&stream), start..end),
                    _ => frames.add_shared(stream.clone(), start..end),
                }
                start = end;

                while (is_cut || end == stream.len()) && let Some(frame) = frames.next().unwrap() {
                    received.push(frame.to_vec());
                }
            }
            prop_assert_eq!(received, sent);
        }
    }

    #[test]
    fn a_shared_frame_is_not_copied_and_may_not_be_too_long() {
        let stream = Bytes::from_static(b"\0\0\0\x03abc\xff\0\0\0");
        let mut frames = Frames::new();
        frames.add_shared(stream.clone(), 0..5);
        assert!(frames.next().unwrap().is_none());

        frames.add_shared(stream.clone(), 5..11);
        assert_eq!(frames.next().unwrap().unwrap().as_ptr(), stream[4..].as_ptr());
        assert_eq!(frames.next().err(), Some(FrameError::TooLarge));
    }
}
