//! A session with ZooKeeper, over one connection after another.
//!
//! Whoever owns a [`Connection`] drives it: nothing is sent or read but in its calls. While nothing is asked,
//! [`Connection::wait`] keeps the session alive.

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::wire::{self, Answer, Create, EVENT, FRAME_MAX, Fields, Identity, PING, Request, ZkError};
use crate::rt::net::{self, TcpStream};
use crate::rt::time::{Duration, Instant, timeout_at};

/// What outlives a connection.
#[derive(Debug, Clone)]
pub struct Session {
    identity: Identity,
    timeout: Duration,
    seen: i64,
    /// When the last message was sent that the server has answered.
    heard: Option<Instant>,
}

impl Session {
    /// One that has yet to begin. The server may give it another timeout.
    pub fn new(timeout: Duration) -> Self {
        Self { identity: Identity::default(), timeout, seen: 0, heard: None }
    }

    /// Its number; 0 before it began.
    pub fn id(&self) -> i64 {
        self.identity.id
    }
}

/// What came while nobody asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Heard {
    /// The server still knows the session.
    Alive,
    /// Something that was watched has changed.
    Changed,
}

/// One connection of a session.
pub struct Connection<'a> {
    session: &'a mut Session,
    stream: TcpStream,
    input: BytesMut,
    xid: i32,
    /// When the ping was sent that has no answer yet.
    pinged: Option<Instant>,
    /// Whether a watch fired while an answer was waited for.
    changed: bool,
}

fn lost(why: impl ToString) -> ZkError {
    ZkError::Lost(why.to_string())
}

impl<'a> Connection<'a> {
    /// Connects to a server, `host:port`, and begins the session or goes on with it.
    ///
    /// # Errors
    /// [`ZkError::Expired`] if the session is over; [`ZkError::Lost`] if the server does not answer in a third of the timeout.
    pub async fn open(server: &str, session: &'a mut Session) -> Result<Self, ZkError> {
        let begun = Instant::now();
        let until = begun + session.timeout / 3;
        let connected = timeout_at(until, net::connect(server)).await;
        let stream = connected.map_err(|_| lost("no connection in time"))?.map_err(lost)?;
        // A rebuilt ensemble refuses a client that has seen a later zxid, and never reports that its session has expired.
        if session.heard.is_some_and(|heard| heard.elapsed() > session.timeout) {
            session.seen = 0;
        }
        let mut connection = Self { session, stream, input: BytesMut::new(), xid: 0, pinged: None, changed: false };
        let Session { identity, timeout, seen, .. } = &*connection.session;
        let hello = wire::connect(identity, *timeout, *seen);
        connection.send(&hello, until).await?;
        let frame = connection.frame(until).await?.ok_or_else(|| lost("no answer in time"))?;
        let (identity, timeout) = wire::connected(frame).ok_or_else(|| lost("an answer that cannot be read"))?;
        if timeout.is_zero() {
            return Err(ZkError::Expired);
        }
        let session = &mut *connection.session;
        (session.identity, session.timeout, session.heard) = (identity, timeout, Some(begun));
        Ok(connection)
    }

    /// The session.
    pub fn session(&self) -> &Session {
        self.session
    }

    /// Makes a node; gives its name, which a sequential one gets from the server.
    ///
    /// # Errors
    /// [`ZkError`].
    pub async fn create(&mut self, path: &str, data: &[u8], kind: Create) -> Result<String, ZkError> {
        let mut made = self.ask(Request::Create { path, data, kind }).await?;
        made.text().ok_or_else(|| lost("an answer that cannot be read"))
    }

    /// Whether a node exists. With `watch`, [`Self::wait`] tells of its next change.
    ///
    /// # Errors
    /// [`ZkError`].
    pub async fn exists(&mut self, path: &str, watch: bool) -> Result<bool, ZkError> {
        match self.ask(Request::Exists { path, watch }).await {
            Ok(_) => Ok(true),
            Err(ZkError::Refused(super::Code::NoNode)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// What a node holds.
    ///
    /// # Errors
    /// [`ZkError`].
    pub async fn data(&mut self, path: &str) -> Result<Vec<u8>, ZkError> {
        let mut found = self.ask(Request::GetData { path }).await?;
        found.buffer().ok_or_else(|| lost("an answer that cannot be read"))
    }

    /// Names of the nodes below one. With `watch`, [`Self::wait`] tells when there is one more, or one less.
    ///
    /// # Errors
    /// [`ZkError`].
    pub async fn children(&mut self, path: &str, watch: bool) -> Result<Vec<String>, ZkError> {
        let mut found = self.ask(Request::GetChildren { path, watch }).await?;
        found.texts().ok_or_else(|| lost("an answer that cannot be read"))
    }

    /// Ends the session: what is bound to it goes at once.
    ///
    /// # Errors
    /// [`ZkError`].
    pub async fn close(mut self) -> Result<(), ZkError> {
        self.ask(Request::CloseSession).await.map(drop)
    }

    /// Keeps the session alive until there is something to tell. Dropped before, nothing is lost.
    ///
    /// # Errors
    /// [`ZkError::Lost`] if the server is silent for two thirds of the timeout.
    pub async fn wait(&mut self) -> Result<Heard, ZkError> {
        loop {
            if std::mem::take(&mut self.changed) {
                return Ok(Heard::Changed);
            }
            let since = self.session.heard.unwrap_or_else(Instant::now);
            let ping = since + self.session.timeout / 3;
            if self.pinged.is_none() && Instant::now() >= ping {
                let now = Instant::now();
                self.send(&wire::request(PING, Request::Ping), self.deadline()).await?;
                self.pinged = Some(now);
            }
            let until = if self.pinged.is_some() { self.deadline() } else { ping };
            match self.frame(until).await? {
                Some(frame) => {
                    let pinged = self.pinged;
                    self.take(frame)?;
                    if pinged.is_some() && self.pinged.is_none() {
                        return Ok(Heard::Alive);
                    }
                }
                None if self.pinged.is_some() => return Err(lost("the server is silent")),
                None => {}
            }
        }
    }

    fn deadline(&self) -> Instant {
        self.session.heard.unwrap_or_else(Instant::now) + self.session.timeout * 2 / 3
    }

    async fn ask(&mut self, request: Request<'_>) -> Result<Fields, ZkError> {
        let sent = Instant::now();
        let until = sent + self.session.timeout / 3;
        self.xid += 1;
        let xid = self.xid;
        self.send(&wire::request(xid, request), until).await?;
        loop {
            let frame = self.frame(until).await?.ok_or_else(|| lost("no answer in time"))?;
            let Some(answer) = self.take(frame)? else { continue };
            if answer.xid != xid {
                return Err(lost("an answer to nothing that was asked"));
            }
            self.session.heard = Some(sent);
            return if answer.code == 0 { Ok(Fields(answer.body)) } else { Err(ZkError::Refused(answer.code.into())) };
        }
    }

    /// Takes note of a message; gives it back if it answers a question.
    fn take(&mut self, frame: Bytes) -> Result<Option<Answer>, ZkError> {
        let answer = wire::answer(frame).ok_or_else(|| lost("a message that cannot be read"))?;
        if answer.zxid > 0 {
            self.session.seen = answer.zxid;
        }
        match answer.xid {
            PING => self.session.heard = self.pinged.take().or(self.session.heard),
            EVENT => self.changed = true,
            _ => return Ok(Some(answer)),
        }
        Ok(None)
    }

    async fn send(&mut self, bytes: &[u8], until: Instant) -> Result<(), ZkError> {
        match timeout_at(until, self.stream.write_all(bytes)).await {
            Ok(sent) => sent.map_err(lost),
            Err(_) => Err(lost("nothing can be sent")),
        }
    }

    /// The next message; none if it is not there in time. What has come of it is kept.
    async fn frame(&mut self, until: Instant) -> Result<Option<Bytes>, ZkError> {
        loop {
            if let Some(head) = self.input.first_chunk() {
                let length = usize::try_from(i32::from_be_bytes(*head)).ok().filter(|length| *length <= FRAME_MAX);
                let length = length.ok_or_else(|| lost("a message that is too long"))?;
                if self.input.len() >= 4 + length {
                    let mut frame = self.input.split_to(4 + length).freeze();
                    return Ok(Some(frame.split_off(4)));
                }
            }
            match timeout_at(until, self.stream.read_buf(&mut self.input)).await {
                Ok(Ok(0)) => return Err(lost("the server closed it")),
                Ok(Ok(_)) => {}
                Ok(Err(error)) => return Err(lost(error)),
                Err(_) => return Ok(None),
            }
        }
    }
}
