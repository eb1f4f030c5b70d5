//! The requests of one pass of the tests, and what came back. Of plain HTTP/1 it reads the request line and the status.

use std::time::Duration;

use super::words::Vocabulary;

/// So many bytes of a request tell it from the others.
const LONGEST_REQUEST: usize = 2048;
/// Where the status stands in `HTTP/1.1 200 OK`.
const STATUS: std::ops::Range<usize> = 9..12;

/// The first thing that a service has sent back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Answer {
    Status(u16),
    /// So many bytes of another protocol.
    Opaque(usize),
}

impl Answer {
    pub fn of(bytes: &[u8]) -> Self {
        let digits = bytes.get(STATUS).filter(|_| bytes.starts_with(b"HTTP/1."));
        let status = digits.and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        status.map_or(Self::Opaque(bytes.len()), Self::Status)
    }

    /// Puts another status into the bytes of an answer. Returns whether they had one.
    pub fn replace_status(bytes: &mut [u8], status: u16) -> bool {
        let has_status = matches!(Self::of(bytes), Self::Status(_));
        if has_status {
            bytes[STATUS].copy_from_slice(format!("{status:03}").as_bytes());
        }
        has_status
    }
}

/// What a test has sent on one connection up to an answer.
#[derive(Debug, Clone)]
pub struct Call {
    /// The start of a request of HTTP. Of another protocol, only the length of its first bytes is kept.
    pub request: String,
    is_http: bool,
    pub began: Duration,
    pub ended: Option<Duration>,
    pub answer: Option<Answer>,
}

impl Call {
    pub fn begin(bytes: &[u8], now: Duration) -> Self {
        let line = bytes.split(|byte| *byte == b'\r').next().unwrap_or_default();
        let is_http = line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0");
        let request = if is_http { String::new() } else { format!("{} bytes", bytes.len()) };

        let mut call = Self { request, is_http, began: now, ended: None, answer: None };
        call.add(bytes);
        call
    }

    pub fn add(&mut self, bytes: &[u8]) {
        let room = LONGEST_REQUEST.saturating_sub(self.request.len());
        if self.is_http {
            self.request += &String::from_utf8_lossy(&bytes[..bytes.len().min(room)]);
        }
    }

    /// What it is known by from its first bytes on, such as `GET /users/*`.
    pub fn title(&self, vocabulary: &Vocabulary) -> String {
        match self.request.split_once(" HTTP/1.") {
            Some((line, _)) => vocabulary.loose_pattern_of(line),
            None => self.request.clone(),
        }
    }

    pub const fn status(&self) -> Option<u16> {
        if let Some(Answer::Status(status)) = self.answer { Some(status) } else { None }
    }

    /// Whether it has got no answer, or one that says that the service cannot serve now.
    pub const fn has_met_error(&self) -> bool {
        matches!(self.answer, None | Some(Answer::Status(408 | 429 | 500..)))
    }

    pub fn only_reads(&self) -> bool {
        self.request.starts_with("GET ") || self.request.starts_with("HEAD ")
    }
}
