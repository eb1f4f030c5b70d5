//! The requests of one pass of the tests, and what came back. Of plain HTTP/1 it reads the request line and the status.

use std::time::Duration;

use stormglass_lab::__private::masked;

use super::words::Vocabulary;

/// So many bytes of a request line tell it from the others.
const LONGEST_REQUEST: usize = 500;
/// So many bytes of a whole request tell it from another one with the same line.
const MOST_KEPT: usize = 4000;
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

/// What a test has sent on one connection up to an answer, or a connection that it could not open.
#[derive(Debug, Clone)]
pub struct Call {
    pub request: Request,
    /// The first bytes of the request. They may have secrets, so they are only compared.
    pub text: String,
    pub began: Duration,
    pub ended: Option<Duration>,
    pub answer: Option<Answer>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Its method and its path, with the secrets masked.
    Http(String),
    /// So many first bytes of another protocol.
    Opaque(usize),
    NeverSent,
}

impl Call {
    pub fn begin(bytes: &[u8], now: Duration) -> Self {
        let line = String::from_utf8_lossy(bytes.split(|byte| *byte == b'\r').next().unwrap_or_default());
        let request = match line.strip_suffix(" HTTP/1.1").or_else(|| line.strip_suffix(" HTTP/1.0")) {
            Some(target) => {
                let target = masked(target);
                let without_query = target.split('?').next().unwrap_or_default();
                Request::Http(without_query[..without_query.floor_char_boundary(LONGEST_REQUEST)].into())
            }
            None => Request::Opaque(bytes.len()),
        };
        let mut call = Self { request, text: String::new(), began: now, ended: None, answer: None };
        call.add(bytes);
        call
    }

    /// The test has sent more of the request.
    pub fn add(&mut self, bytes: &[u8]) {
        let room = MOST_KEPT.saturating_sub(self.text.len());
        self.text += &String::from_utf8_lossy(&bytes[..bytes.len().min(room)]);
    }

    /// Whether it is a handshake of TLS.
    pub fn is_encrypted(&self) -> bool {
        self.text.starts_with("\x16\x03")
    }

    /// Whether it asks the same as another call, as the same user. Any other header may have a fresh ID.
    pub fn repeats(&self, other: &Self, vocabulary: &Vocabulary) -> bool {
        let has_same_words = vocabulary.known_words_of(&self.text).eq(vocabulary.known_words_of(&other.text));
        self.request == other.request && has_same_words && self.logins().eq(other.logins())
    }

    fn logins(&self) -> impl Iterator<Item = &str> {
        let is_login = |name: &str| ["authorization", "cookie"].iter().any(|own| name.eq_ignore_ascii_case(own));
        self.text.lines().filter(move |line| line.split_once(':').is_some_and(|(name, _)| is_login(name)))
    }

    pub const fn never_sent(began: Duration) -> Self {
        Self { request: Request::NeverSent, text: String::new(), began, ended: None, answer: None }
    }

    pub fn http_request(&self) -> Option<&str> {
        if let Request::Http(line) = &self.request { Some(line) } else { None }
    }

    /// What it is known by in every pass, such as `GET /users/*`.
    pub fn title(&self, vocabulary: &Vocabulary) -> String {
        match &self.request {
            Request::Http(line) => vocabulary.pattern_of(line),
            Request::Opaque(len) => format!("{len} bytes"),
            Request::NeverSent => "a connection".into(),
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
        self.http_request().is_some_and(|line| line.starts_with("GET ") || line.starts_with("HEAD "))
    }
}
