//! A key-value store on three servers that needs any two of them: the register of Attiya, Bar-Noy and Dolev (1995) for each key.
//!
//! Servers keep values with versions, and know nothing of each other. A client that writes asks a majority for the highest version and
//! stores a higher one at a majority. A client that reads takes the highest of a majority, and stores it at a majority before it
//! believes it: without that second step a later read may see an older value.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::fs::{File, OpenOptions, create_dir_all, read_to_string};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex as AsyncMutex;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Where servers listen.
pub const PORT: u16 = 7000;
/// How long a client waits for a majority.
const PATIENCE: Duration = Duration::from_secs(2);

/// Counted by writers; of two that count alike the one with the higher number wins.
type Version = (u64, u64);
type Values = BTreeMap<String, (Version, String)>;

struct Server {
    values: Mutex<Values>,
    log: AsyncMutex<File>,
}

/// Runs a server, which keeps its values in `/data`.
///
/// # Errors
/// Of its disk, and of its port.
pub async fn serve() -> io::Result<()> {
    create_dir_all("/data").await?;
    let log = OpenOptions::new().create(true).append(true).open("/data/log").await?;
    for dir in ["/data", "/"] {
        File::open(dir).await?.sync_all().await?;
    }
    // What a power loss tore at the end was never acknowledged, and must not begin the next line.
    let mut stored = read_to_string("/data/log").await?;
    stored.truncate(stored.rfind('\n').map_or(0, |end| end + 1));
    log.set_len(stored.len() as u64).await?;
    let mut values = Values::new();
    for line in stored.lines() {
        store(&mut values, line);
    }
    let server = Arc::new(Server { values: Mutex::new(values), log: AsyncMutex::new(log) });
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        tokio::spawn(answer(server.clone(), stream));
    }
}

/// Takes a line such as `key 3 1 value`, unless what is there is newer.
fn store(values: &mut Values, line: &str) -> Option<()> {
    let mut words = line.splitn(4, ' ');
    let (key, count, writer, value) = (words.next()?, words.next()?, words.next()?, words.next()?);
    let version = (count.parse().ok()?, writer.parse().ok()?);
    if values.get(key).is_none_or(|(known, _)| *known < version) {
        values.insert(key.to_owned(), (version, value.to_owned()));
    }
    Some(())
}

async fn answer(server: Arc<Server>, mut stream: TcpStream) -> io::Result<()> {
    let (read, mut write) = stream.split();
    let mut lines = BufReader::new(read).lines();
    while let Some(line) = lines.next_line().await? {
        let reply = match line.split_once(' ') {
            Some(("get", key)) => {
                let values = server.values.lock().unwrap_or_else(PoisonError::into_inner);
                let ((count, writer), value) = values.get(key).cloned().unwrap_or_default();
                format!("{count} {writer} {value}\n")
            }
            Some(("put", entry)) => {
                let mut log = server.log.lock().await;
                log.write_all(format!("{entry}\n").as_bytes()).await?;
                log.flush().await?;
                log.sync_data().await?;
                store(&mut server.values.lock().unwrap_or_else(PoisonError::into_inner), entry);
                "ok\n".to_owned()
            }
            _ => "what?\n".to_owned(),
        };
        write.write_all(reply.as_bytes()).await?;
    }
    Ok(())
}

/// Reads and writes.
#[derive(Debug, Clone)]
pub struct Client {
    /// Names of all servers.
    pub servers: Vec<String>,
    /// No other writer has this number.
    pub number: u64,
    /// Whether a read makes sure that later ones see no less. Only its test turns that off.
    pub careful: bool,
    /// The highest that it has counted to: a write that failed may have reached somebody.
    pub counted: u64,
}

impl Client {
    /// Replaces the value of a key, neither of which has spaces or ends of lines.
    ///
    /// # Errors
    /// Without a majority. The value may be stored all the same.
    pub async fn write(&mut self, key: &str, value: &str) -> io::Result<()> {
        let ((count, _), _) = self.newest(key).await?;
        self.counted = self.counted.max(count) + 1;
        self.majority(format!("put {key} {} {} {value}\n", self.counted, self.number)).await.map(drop)
    }

    /// The value of a key; empty if it never had one.
    ///
    /// # Errors
    /// Without a majority.
    pub async fn read(&self, key: &str) -> io::Result<String> {
        let ((count, writer), value) = self.newest(key).await?;
        if self.careful {
            self.majority(format!("put {key} {count} {writer} {value}\n")).await?;
        }
        Ok(value)
    }

    async fn newest(&self, key: &str) -> io::Result<(Version, String)> {
        let version = |reply: &String| {
            let mut words = reply.splitn(3, ' ');
            let version = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
            Some((version, words.next()?.to_owned()))
        };
        let replies = self.majority(format!("get {key}\n")).await?;
        tokio::sometimes!(replies.iter().any(|reply| *reply != replies[0]), "replicas disagree");
        replies.iter().filter_map(version).max().ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// Asks all servers, and gives the replies of those that are first to be a majority.
    async fn majority(&self, request: String) -> io::Result<Vec<String>> {
        let mut asked = JoinSet::new();
        for server in &self.servers {
            asked.spawn(ask(server.clone(), request.clone()));
        }
        let mut replies = Vec::new();
        while let Some(reply) = asked.join_next().await {
            replies.extend(reply.ok().and_then(Result::ok));
            if replies.len() * 2 > self.servers.len() {
                return Ok(replies);
            }
        }
        Err(io::Error::other("no majority answers"))
    }
}

async fn ask(server: String, request: String) -> io::Result<String> {
    let asking = async {
        let mut stream = TcpStream::connect((server, PORT)).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut reply = String::new();
        BufReader::new(stream).read_line(&mut reply).await?;
        reply.pop().map(|_| reply).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    };
    timeout(PATIENCE, asking).await?
}
