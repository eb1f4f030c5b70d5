//! The way from the harness to a JVM that listens on its own loopback. It is no link of the world, so no fault hits it.

use std::net::Ipv4Addr;
use std::sync::Mutex;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, copy_bidirectional, duplex};

use super::config::CLIENT_PORT;
use crate::base::lock;
use crate::oracle::history::Refusal;
use crate::rt::chan::mpsc;
use crate::rt::net::TcpStream;
use crate::rt::task::Scope;

const BUFFER: usize = 64 << 10;

/// What was not done.
pub enum Failed {
    Refused(Refusal),
    Unknown(String),
}

impl Failed {
    pub fn text(self) -> String {
        match self {
            Self::Refused(refusal) => format!("{refusal:?}"),
            Self::Unknown(error) => error,
        }
    }
}

#[derive(Default)]
pub struct Door(Mutex<Option<mpsc::UnboundedSender<DuplexStream>>>);

impl Door {
    /// Relays each session to the JVM of the calling host. The sessions end when this future is dropped.
    pub async fn attend(&self) {
        let (sender, mut sessions) = mpsc::unbounded_channel();
        *lock(&self.0) = Some(sender);

        let relays = Scope::new();
        while let Some(mut session) = sessions.recv().await {
            relays.spawn("relay", async move {
                if let Ok(mut jvm) = TcpStream::connect((Ipv4Addr::LOCALHOST, CLIENT_PORT).into()).await {
                    let _closed = copy_bidirectional(&mut session, &mut jvm).await;
                }
            });
        }

        // Another container has taken the door over. The open sessions stay with this one.
        std::future::pending().await
    }

    /// A session with a client of its own. `properties` are names and values in turn. None if the JVM does not listen.
    pub async fn open(&self, properties: &[&str]) -> Option<Session> {
        let (near, far) = duplex(BUFFER);
        lock(&self.0).as_ref()?.send(far).ok()?;

        let mut session = Session { stream: BufReader::new(near), is_broken: false };
        session.ask(&[&["open"], properties].concat()).await.ok()?;
        Some(session)
    }
}

pub struct Session {
    stream: BufReader<DuplexStream>,
    pub is_broken: bool,
}

impl Session {
    /// `Client.java` describes the requests and the answers.
    pub async fn ask(&mut self, words: &[&str]) -> Result<Vec<String>, Failed> {
        let mut line = String::new();
        if self.stream.write_all(format!("{}\n", words.join("\t")).as_bytes()).await.is_ok() {
            let _seen_below = self.stream.read_line(&mut line).await;
        }
        let Some(line) = line.strip_suffix('\n') else {
            self.is_broken = true;
            return Err(Failed::Unknown("the client's process has ended".into()));
        };

        let mut words = line.split('\t').map(String::from);
        match words.next().as_deref() {
            Some("ok") => Ok(words.collect()),
            Some("missing") => Err(Failed::Refused(Refusal::NotFound)),
            Some("exists") => Err(Failed::Refused(Refusal::AlreadyExists)),
            _ => Err(Failed::Unknown(words.next().unwrap_or_default())),
        }
    }
}

/// The two ways into the cache.
#[derive(Default)]
pub struct Doors {
    /// To `Client.java`.
    pub java: Door,
    /// To `Application.java`.
    pub mount: Door,
    /// Sessions of [`Self::administer`] that have no request under way.
    idle: Mutex<Vec<Session>>,
}

impl Doors {
    /// Makes a request for Fluid or for the harness, which is no call of the history.
    ///
    /// # Errors
    /// Why it was not done.
    pub async fn administer(&self, words: &[String]) -> Result<Vec<String>, String> {
        let idle = lock(&self.idle).pop();
        let mut session = match idle {
            Some(session) => session,
            None => self.java.open(&UNCACHED).await.ok_or("the Java client has not started")?,
        };

        let answer = session.ask(&Vec::from_iter(words.iter().map(String::as_str))).await;
        if !session.is_broken {
            lock(&self.idle).push(session);
        }
        answer.map_err(Failed::text)
    }
}

/// For a client that must see what the masters have.
pub const UNCACHED: [&str; 2] = ["alluxio.user.metadata.cache.enabled", "false"];
