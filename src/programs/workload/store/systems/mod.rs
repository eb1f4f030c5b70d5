//! What differs between the systems: how to log in, how to store a key, and how to ask for a member's role and promise.

mod etcd;
mod grpc;
mod http;
mod mysql;
mod nats;
mod postgres;
mod postgres_wire;
mod redis;
mod s3;

use std::net::SocketAddr;
use std::rc::Rc;

use async_trait::async_trait;

pub use self::http::{AnswerStyle, ID_FIELDS, TOKEN_FIELDS, content_type};
use super::configuration::{Configuration, Login};
use super::promise::Promise;
use crate::scenario::{Store, System};
use crate::workload::wire::{Endpoint, Error, Result};

/// The admin command that moves the leader.
pub const FAILOVER: &str = "failover";

/// What a member is to its clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    /// Of its shard, only it takes writes.
    Primary,
    /// It copies a primary.
    Replica,
    /// It takes writes as all other members do.
    Peer { is_leader: bool },
    /// It has no data, and names the address of the primary.
    Sentinel(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub role: Role,
    /// The members of one shard have the same data. It is empty in a system without shards.
    pub shard: String,
    /// How many keys it has dropped for lack of memory since its start.
    pub evicted_keys: u64,
    /// Whether it is a replica that has stopped replicating, and takes writes. Only the other members can tell its role.
    pub may_be_promoted: bool,
}

impl From<Role> for Status {
    fn from(role: Role) -> Self {
        Self { role, shard: String::new(), evicted_keys: 0, may_be_promoted: false }
    }
}

/// What a session is opened with.
pub struct Target<'a> {
    pub endpoint: Endpoint,
    /// Masks a secret that the server gives out.
    pub keep_password: Rc<dyn Fn(&str)>,
    pub login: &'a Login,
    pub configuration: &'a Configuration,
    pub settings: &'a Store,
    /// The name of the workload's table, bucket or stream, or the prefix of its keys.
    pub space: &'a str,
    /// How many members the workload has.
    pub members: usize,
    /// Finds the addresses of the members that listen now.
    pub member_addresses: &'a dyn Fn() -> Vec<SocketAddr>,
    pub answer_style: &'a Rc<AnswerStyle>,
}

/// A connection to one member. Keys and values have only ASCII letters and digits, so they need no escaping.
///
/// A session is dropped after any error but [`Error::Moved`], so no late answer is taken for that of another request.
#[async_trait(?Send)]
pub trait Session {
    async fn status(&mut self) -> Result<Status> {
        Ok(Role::Peer { is_leader: false }.into())
    }

    /// Reads what the member is set to promise.
    async fn promise(&mut self, configuration: &Configuration) -> Result<Promise>;

    /// Creates the table, the bucket or the stream, unless it exists.
    async fn prepare(&mut self) -> Result {
        Ok(())
    }

    async fn put(&mut self, key: &str, value: &str) -> Result;

    /// Whether the member has acknowledged a change without waiting for a replica, since this was last asked.
    fn take_fallback(&mut self) -> bool {
        false
    }

    async fn get(&mut self, key: &str) -> Result<Option<String>>;

    async fn delete(&mut self, key: &str) -> Result;

    /// Returns whether the key had the old value.
    async fn compare_and_set(&mut self, _key: &str, _old: &str, _new: &str) -> Result<bool> {
        Err(Error::failed("the system has no compare-and-set"))
    }

    /// This member's own copy of all keys. A system that cannot list them reads those in `known`.
    async fn scan(&mut self, known: &[String]) -> Result<Vec<(String, String)>>;

    /// Carries out one of [`System::admin_commands`].
    async fn administer(&mut self, command: &str) -> Result {
        Err(Error::Failed(format!("the system has no command `{command}`")))
    }
}

pub async fn connect(system: System, target: &Target<'_>) -> Result<Box<dyn Session>> {
    Ok(match system {
        System::Redis => Box::new(redis::Redis::connect(target).await?),
        System::Postgres => Box::new(postgres::Postgres::connect(target).await?),
        System::Mysql => Box::new(mysql::Mysql::connect(target).await?),
        System::Etcd => Box::new(etcd::Etcd::connect(target).await?),
        System::Nats => Box::new(nats::JetStream::connect(target).await?),
        System::S3 => Box::new(s3::Bucket::new(target)),
        System::Http => Box::new(http::Service::new(target)?),
    })
}

/// The logins that a server's own configuration suggests, the most promising first.
pub fn logins(system: System, configuration: &Configuration) -> Vec<Login> {
    match system {
        System::Redis => redis::logins(configuration),
        System::Postgres => postgres::logins(configuration),
        System::Mysql => mysql::logins(configuration),
        System::Etcd => etcd::logins(configuration),
        System::Nats => nats::logins(configuration),
        System::S3 => s3::logins(configuration),
        System::Http => vec![Login::default()],
    }
}

/// What an SQL statement has returned. A null is an empty text.
#[derive(Default)]
struct Rows {
    /// Only MySQL fills in these names.
    columns: Vec<String>,
    rows: Vec<Vec<String>>,
    changed: u64,
}

impl Rows {
    fn first_value(self) -> Option<String> {
        self.rows.into_iter().next()?.into_iter().next()
    }

    fn pairs<Pairs: FromIterator<(String, String)>>(self) -> Result<Pairs> {
        let pair = |row| <[String; 2]>::try_from(row).map(Into::into).map_err(|_| Error::malformed());
        self.rows.into_iter().map(pair).collect()
    }
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other.iter().cycle()).map(|(one, other)| one ^ other).collect()
}

fn hmac_sha256(key: &[u8], text: &str) -> Vec<u8> {
    ring::hmac::sign(&ring::hmac::Key::new(ring::hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().into()
}

fn sha256(bytes: &[u8]) -> Vec<u8> {
    ring::digest::digest(&ring::digest::SHA256, bytes).as_ref().into()
}
