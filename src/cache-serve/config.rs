//! The file that names a cluster's masters and holds its key: `server.json`, and `client.json` for mounts.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_cache::client::{ClientOptions, LeaderTimes};
use stormglass_cache::wire::rpc::{Credentials, Role, secure};

use crate::data_dir::{self, write_secret};
use crate::{Error, Result};

/// For masters, workers and operators.
pub const SERVER_FILE: &str = "server.json";
/// For mounts.
pub(crate) const CLIENT_FILE: &str = "client.json";
/// Where `up` keeps everything unless told otherwise.
pub const DATA: &str = "stormglass-data";

/// A server's ports are its own, the next for HTTP, and on a master the one after that for the journal.
pub const PORTS: u16 = 3;

/// `host:port`, with room for a server's other ports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Address {
    /// A name or an IP address; IPv6 in brackets.
    pub host: String,
    /// The RPC port.
    pub port: u16,
}

impl Address {
    /// On 127.0.0.1.
    pub fn local(port: u16) -> Self {
        Self { host: "127.0.0.1".into(), port }
    }

    /// Where a master's peers connect.
    pub fn journal(&self) -> String {
        format!("{}:{}", self.host, self.port + 2)
    }
}

impl std::str::FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let parsed =
            text.rsplit_once(':').and_then(|(host, port)| Some(Self { host: host.into(), port: port.parse().ok()? }));
        let fine = |address: &Self| !address.host.is_empty() && (1..=u16::MAX - PORTS).contains(&address.port);
        parsed.filter(fine).ok_or_else(|| format!("`{text}` is no address: write host:port, such as node-1:19998"))
    }
}

impl TryFrom<String> for Address {
    type Error = String;

    fn try_from(text: String) -> std::result::Result<Self, String> {
        text.parse()
    }
}

impl From<Address> for String {
    fn from(address: Address) -> Self {
        address.to_string()
    }
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// Times in milliseconds, and sizes. docs/how-to/real-cache.md explains each.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(missing_docs, reason = "the manual has them")]
pub struct Settings {
    pub raft_heartbeat_ms: u64,
    pub election_min_ms: u64,
    pub election_max_ms: u64,
    pub snapshot_every: u64,
    pub keep_entries: u64,
    pub safe_mode_ms: u64,
    pub worker_heartbeat_ms: u64,
    pub worker_timeout_ms: u64,
    pub retry_budget_ms: u64,
    pub retry_wait_max_ms: u64,
    pub block_bytes: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            raft_heartbeat_ms: 1500,
            election_min_ms: 3000,
            election_max_ms: 5000,
            snapshot_every: 200_000,
            keep_entries: 1000,
            safe_mode_ms: 1000,
            worker_heartbeat_ms: 300,
            worker_timeout_ms: 30_000,
            retry_budget_ms: 120_000,
            retry_wait_max_ms: 500,
            block_bytes: 16 << 20,
        }
    }
}

/// One cluster, as one role knows it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    #[serde(with = "key")]
    key: Credentials,
    /// The first has the ID 1.
    pub masters: Vec<Address>,
    /// The same on every server.
    #[serde(default)]
    pub settings: Settings,
}

mod key {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    use super::Credentials;

    pub fn serialize<S: Serializer>(key: &Credentials, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&key.expose())
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Credentials, D::Error> {
        Credentials::parse(&String::deserialize(deserializer)?).ok_or_else(|| Error::custom("the key is damaged"))
    }
}

/// The option that names the file.
#[derive(Debug, clap::Args)]
pub struct Source {
    /// The cluster's server.json or client.json [default: $STORMGLASS_CONFIG, or stormglass-data/server.json].
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl Source {
    pub(crate) fn read(&self) -> Result<Config> {
        Config::read(&self.path())
    }

    pub(crate) fn path(&self) -> PathBuf {
        let named = self.config.clone().or_else(|| std::env::var_os("STORMGLASS_CONFIG").map(PathBuf::from));
        named.unwrap_or_else(|| Path::new(DATA).join(SERVER_FILE))
    }
}

/// Create the configuration and the keys of a new cluster.
#[derive(Debug, clap::Args)]
pub struct Init {
    /// Addresses of the masters, separated by commas. Each also uses the two ports after its own.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', required = true)]
    masters: Vec<Address>,
    /// Folder for server.json and client.json.
    dir: PathBuf,
}

impl Init {
    /// Returns what to tell the user.
    ///
    /// # Errors
    /// If a file exists already.
    pub fn run(&self) -> Result<String> {
        Config::create(&self.dir, self.masters.clone(), Settings::default())?;
        let [server, client] = [SERVER_FILE, CLIENT_FILE].map(|name| self.dir.join(name).display().to_string());
        Ok(format!("Copy {server} to masters and workers, and {client} to machines that mount. Both are secret.\n"))
    }
}

impl Config {
    /// Writes both files of a new cluster, and returns the servers'.
    ///
    /// # Errors
    /// If one exists already.
    pub fn create(dir: &Path, masters: Vec<Address>, settings: Settings) -> Result<Self> {
        let key = Credentials::generate().ok_or_else(|| Error::Failed("the system gives no random bytes".into()))?;
        let client = Self { key: key.for_clients(), masters: masters.clone(), settings: settings.clone() };
        let server = Self { key, masters, settings };
        server.check().map_err(Error::Refused)?;
        let files = [(dir.join(CLIENT_FILE), &client), (dir.join(SERVER_FILE), &server)];
        if let Some((path, _)) = files.iter().find(|(path, _)| path.exists()) {
            return Err(Error::Refused(format!("{} exists already; name another folder", path.display())));
        }
        data_dir::create(dir)?;
        files.iter().try_for_each(|(path, config)| write_secret(path, config))?;
        Ok(server)
    }

    pub(crate) fn read(path: &Path) -> Result<Self> {
        let refused = |why: String| Error::Refused(format!("{}: {why}", path.display()));
        let text = std::fs::read(path).map_err(|error| {
            refused(format!(
                "{error}; name a cluster's file with --config. `stormglass up` and `stormglass serve init` write one"
            ))
        })?;
        if std::fs::metadata(path).map_err(Error::at(path))?.mode() & 0o077 != 0 {
            return Err(refused("it holds a key, and others may read it; run `chmod 600` on it".into()));
        }
        let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&text);
        let config: Self = serde_json::from_slice(text).map_err(|error| refused(without_keys(&error.to_string())))?;
        config.check().map_err(refused)?;
        Ok(config)
    }

    fn check(&self) -> std::result::Result<(), String> {
        let Self { masters, settings, .. } = self;
        let overlap = |(n, a): (usize, &Address)| {
            masters[..n].iter().any(|b| a.host == b.host && a.port.abs_diff(b.port) < PORTS)
        };
        let times = [
            settings.raft_heartbeat_ms,
            settings.worker_heartbeat_ms,
            settings.retry_budget_ms,
            settings.retry_wait_max_ms,
        ];
        match () {
            () if masters.is_empty() => Err("`masters` is empty".into()),
            () if masters.iter().enumerate().any(overlap) => {
                Err(format!("masters on one host need ports that are {PORTS} or more apart"))
            }
            () if !(4096..=512 << 20).contains(&settings.block_bytes) => {
                Err("`block_bytes` must be from 4096 to 536870912".into())
            }
            () if times.contains(&0) || settings.snapshot_every == 0 => {
                Err("heartbeats, retry times and `snapshot_every` must be above 0".into())
            }
            () => Ok(()),
        }
    }

    pub(crate) fn cluster_id(&self) -> String {
        self.key.cluster_id()
    }

    pub(crate) fn require_server(&self) -> Result {
        let refusal = || Error::Refused(format!("this is a client's file; a server needs {SERVER_FILE}"));
        (self.key.role() == Role::Server).then_some(()).ok_or_else(refusal)
    }

    /// From now on this process authenticates, as `name`.
    ///
    /// # Errors
    /// If it does already.
    pub fn authenticate(&self, name: &str) -> Result {
        crate::private::protect(self.cluster_id());
        secure(self.key.clone(), name).map_err(|error| Error::Failed(error.to_string()))
    }

    /// Keeps only a client's key, which gets no keys of under-stores.
    pub(crate) fn into_client(self) -> Self {
        Self { key: self.key.for_clients(), ..self }
    }

    pub(crate) fn client_options(&self) -> ClientOptions {
        let wait_cap = Duration::from_millis(self.settings.retry_wait_max_ms);
        ClientOptions {
            leader: LeaderTimes { wait_cap, ..LeaderTimes::default() },
            budget: Duration::from_millis(self.settings.retry_budget_ms),
            wait_cap,
            ..ClientOptions::new(self.masters.iter().map(Address::to_string).collect())
        }
    }
}

/// serde quotes a value that stands in the wrong place, which may be the key.
fn without_keys(message: &str) -> String {
    message.split(' ').map(|word| if word.len() > 64 { "******" } else { word }).collect::<Vec<_>>().join(" ")
}
