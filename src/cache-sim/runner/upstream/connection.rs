//! One client of Alluxio: a connection to `Client.java` or `Application.java`. Each call goes into the history.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use stormglass_cache::fuse::Errno;
use stormglass_cache::wire::InodeId;

use super::door::{Doors, Failed, Session};
use super::stores::bytes;
use super::workload::Clients;
use crate::base::lock;
use crate::oracle::deadlines::SHORT;
use crate::oracle::history::{Answer, BytesSeen, Call, Content, Refusal, Seen};
use crate::oracle::model::split;
use crate::rt::time::sleep;
use crate::workload::Recorder;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;

/// Bytes of a wrong read that a violation shows.
const SHOWN: usize = 8;
/// Alluxio numbers the blocks of a file in the low bits of their IDs; the rest is the file's container.
pub const SEQUENCE_BITS: u32 = 24;

/// The inode numbers of the history. Alluxio does not tell the number of a new file, so they stand for names, which are never used twice.
#[derive(Default)]
pub struct Inodes {
    by_name: BTreeMap<String, InodeId>,
    /// The container of each, as Alluxio last told it.
    pub containers: BTreeMap<InodeId, u64>,
}

impl Inodes {
    pub fn of(&mut self, name: &str) -> InodeId {
        let next = InodeId(self.by_name.len() as u64 + 2);
        *self.by_name.entry(name.into()).or_insert(next)
    }
}

/// How a client reaches the cache.
#[derive(Clone, Copy)]
pub enum Route {
    /// With these properties of its own, as names and values in turn.
    Java(&'static [&'static str]),
    Mount,
}

impl Route {
    /// Waits for the JVM to listen.
    async fn open(self, doors: &Doors) -> Session {
        loop {
            let session = match self {
                Self::Java(properties) => doors.java.open(properties).await,
                Self::Mount => doors.mount.open(&[]).await,
            };
            if let Some(session) = session {
                return session;
            }
            sleep(SHORT).await;
        }
    }
}

pub struct Connection {
    session: Session,
    route: Route,
    doors: Arc<Doors>,
    client: u32,
    recorder: Arc<Recorder>,
    inodes: Arc<Mutex<Inodes>>,
}

impl Connection {
    pub async fn open(client: u32, all: &Clients, route: Route) -> Self {
        let session = route.open(&all.doors).await;
        Self {
            session,
            route,
            doors: all.doors.clone(),
            client,
            recorder: all.recorder.clone(),
            inodes: all.inodes.clone(),
        }
    }

    /// The application ends with its pod, and its clients go on in the next one.
    async fn reconnect(&mut self) {
        if self.session.is_broken {
            self.session = self.route.open(&self.doors).await;
        }
    }

    async fn ask(&mut self, words: &[&str]) -> Result<Vec<String>, Failed> {
        self.session.ask(words).await
    }

    pub fn inode(&self, path: &str) -> InodeId {
        lock(&self.inodes).of(split(path).1)
    }

    /// The entries that an answer describes, by name.
    fn seen(&self, words: &[String]) -> Vec<Seen> {
        let one = |[name, dir, length, completed, id]: &[String; 5]| {
            let (own, dir) = (self.inode(&format!("/{name}")), dir == "true");
            lock(&self.inodes).containers.extend(id.parse().ok().map(|id: u64| (own, id >> SEQUENCE_BITS)));
            let length = length.parse().ok().filter(|_| !dir).unwrap_or_default();
            Seen { name: name.clone(), id: own, dir, length, completed: dir || completed == "true", version: 0 }
        };
        let mut all: Vec<Seen> = words.as_chunks().0.iter().map(one).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    /// Makes a call of the namespace.
    pub async fn call(&mut self, call: Call) -> Result<Answer, Errno> {
        self.reconnect().await;
        let at = self.recorder.begin(self.client, call.clone());
        let asked = match &call {
            Call::Mkdir { path, recursive } => self.ask(&["mkdir", path, &recursive.to_string()]).await,
            Call::Create { path } => self.ask(&["create", path]).await,
            Call::Complete { length, content, .. } => {
                self.ask(&["complete", &BASE64_STANDARD.encode(bytes(content, 0, *length))]).await
            }
            Call::Rename { from, to } => self.ask(&["rename", from, to]).await,
            Call::Delete { path, .. } => self.ask(&["delete", path]).await,
            Call::Stat { path } | Call::Read { path, .. } => self.ask(&["stat", path]).await,
            Call::List { path } => self.ask(&["list", path]).await,
        };
        let answer = match (asked, &call) {
            (Ok(_), Call::Create { path }) => {
                let (name, id) = (split(path).1.into(), self.inode(path));
                Ok(Answer::Info(Seen { name, id, dir: false, length: 0, completed: false, version: 0 }))
            }
            (Ok(words), Call::List { .. }) => Ok(Answer::Entries(self.seen(&words))),
            (Ok(words), _) => Ok(self.seen(&words).pop().map_or(Answer::Done, Answer::Info)),
            (Err(Failed::Refused(refusal)), _) => Ok(Answer::Refused(refusal)),
            (Err(Failed::Unknown(error)), _) => Err(error),
        };
        self.recorder.end(at, answer.clone());
        match answer {
            Ok(Answer::Refused(Refusal::NotFound)) => Err(Errno::ENOENT),
            Ok(Answer::Refused(_)) => Err(Errno(libc::EEXIST)),
            other => other.map_err(|_| Errno(libc::EIO)),
        }
    }

    /// Lists a directory for the final scan, which is no call of the history.
    pub async fn look(&mut self, directory: &str) -> Result<Vec<Seen>, Errno> {
        match self.ask(&["list", directory]).await {
            Ok(words) => Ok(self.seen(&words)),
            Err(Failed::Refused(Refusal::NotFound)) => Err(Errno::ENOENT),
            Err(_) => Err(Errno(libc::EIO)),
        }
    }

    /// Learns the container of a stored file, which is no call of the history.
    pub async fn identify(&mut self, path: &str, content: &Content) {
        if let Ok(words) = self.ask(&["stat", path]).await
            && let Some(Ok(id)) = words.last().map(|id| id.parse::<u64>())
        {
            let mut inodes = lock(&self.inodes);
            let file = inodes.of(&content.key);
            inodes.containers.insert(file, id >> SEQUENCE_BITS);
        }
    }

    /// The content that has these bytes at this offset, so that a violation names the file whose bytes came instead.
    fn owner_of(&self, got: &[u8], offset: u64) -> Option<Content> {
        let mut all = Vec::from_iter(self.recorder.under_store().into_iter().map(|version| version.content));
        for op in self.recorder.operations() {
            if let Call::Complete { content, .. } = op.call {
                all.push(content);
            }
        }

        all.into_iter().find(|other| got.len() >= SHOWN && bytes(other, offset, got.len() as u64) == got)
    }

    /// Opens a file, reads a piece that lies within it, and compares that with its content.
    ///
    /// # Errors
    /// Why it gave no bytes.
    pub async fn read(&mut self, path: &str, content: &Content, offset: u64, length: u64) -> Result<(), String> {
        self.reconnect().await;
        let file = lock(&self.inodes).of(&content.key);
        let opened = self.recorder.now();
        let at = self.recorder.begin(self.client, Call::Read { path: path.into(), file, opened, offset, length });
        let seen = match self.ask(&["read", path, &offset.to_string(), &length.to_string()]).await {
            Ok(words) => {
                let got = BASE64_STANDARD.decode(words.concat()).unwrap_or_default();
                match compare(content, offset, length, &got) {
                    BytesSeen::Mismatch { .. }
                        if let Some(other) = self.owner_of(&got, offset).filter(|other| other != content) =>
                    {
                        BytesSeen::Matches(other)
                    }
                    seen => seen,
                }
            }
            Err(failed) => BytesSeen::Failed(failed.text()),
        };
        self.recorder.end(at, Ok(Answer::Bytes(seen.clone())));
        if let BytesSeen::Failed(error) = seen { Err(error) } else { Ok(()) }
    }
}

fn compare(content: &Content, offset: u64, length: u64, got: &[u8]) -> BytesSeen {
    let expected = bytes(content, offset, length);
    if got == expected {
        return BytesSeen::Matches(content.clone());
    }
    let same = got.iter().zip(&expected).take_while(|(got, expected)| got == expected).count();
    let shown = |all: &[u8]| all[same..].iter().take(SHOWN).copied().collect();
    let zeros = same < got.len() && got[same..].iter().all(|byte| *byte == 0);
    BytesSeen::Mismatch {
        offset: offset + same as u64,
        expected: shown(&expected),
        got: shown(got),
        zeros,
        worker: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_or_changed_read_is_a_mismatch_at_its_first_wrong_byte() {
        let content = Content { key: "/f".into(), version: 1 };
        let right = bytes(&content, 100, 20);
        let changed = [&right[..7], &[!right[7]], &right[8..]].concat();
        for (got, want) in [(&right[..], None), (&right[..12], Some(112)), (&changed, Some(107)), (&[], Some(100))] {
            let wrong = if let BytesSeen::Mismatch { offset, .. } = compare(&content, 100, 20, got) {
                Some(offset)
            } else {
                None
            };
            assert_eq!(wrong, want);
        }
    }
}
