//! Redis and Valkey: alone, with replicas, with Sentinel, or as a Cluster.

mod sentinel;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Buf;
use redis_protocol::resp2::decode::decode;
use redis_protocol::resp2::types::OwnedFrame as Frame;
use stormglass_lab::rt::time::sleep;

use super::{FAILOVER, Role, Session, Status, Target};
use crate::workload::store::configuration::{Configuration, Login};
use crate::workload::store::promise::{Order, Promise, Trigger};
use crate::workload::wire::{Error, Result, Wire, text};

/// With `everysec`, Redis puts a write off for up to 2 s while a sync runs, and then syncs it within a second.
const EVERY_SECOND: Duration = Duration::from_secs(3);
/// On a disk without a fault, such a write reaches the file with the next of ten ticks a second.
const POSTPONED_WRITE: Duration = Duration::from_millis(300);
/// The time that a snapshot may take, and Redis's delay after one that has failed.
const SNAPSHOT: Duration = Duration::from_secs(10);
/// The default of `save` since Redis 6.2.
const SAVE: &str = "3600 1 300 100 60 10000";
/// The settings that say whether Redis takes a snapshot when a signal stops it.
const SHUTDOWN_SETTINGS: [(&str, i32); 2] =
    [("shutdown-on-sigterm", libc::SIGTERM), ("shutdown-on-sigint", libc::SIGINT)];

#[derive(PartialEq, Eq)]
enum Mode {
    Standalone,
    Sentinel,
    Cluster,
}

pub struct Redis {
    wire: Wire,
    mode: Mode,
    /// Its `maxmemory-policy`, if that can drop the workload's keys.
    eviction: Option<String>,
    prefix: String,
    members: usize,
    /// Only the session of a Sentinel has them.
    member_addresses: Vec<SocketAddr>,
    /// Whether the login may send `INFO`.
    has_info: bool,
}

pub fn logins(configuration: &Configuration) -> Vec<Login> {
    let passwords = [
        configuration.setting(&["requirepass"]),
        configuration.variable(&["REDIS_PASSWORD", "VALKEY_PASSWORD", "REDISCLI_AUTH"]),
    ];

    let mut logins = Vec::from_iter(passwords.into_iter().flatten().map(|password| Login::new("", Some(password))));

    // An ACL rule is `user NAME on >PASSWORD ...`. A user without limits can also run the admin commands.
    let mut rules = Vec::from_iter(configuration.lines().filter(|words| words.len() > 2 && words[0] == "user"));
    rules.sort_by_key(|rule| rule.iter().any(|word| word.starts_with('-')));

    for rule in rules {
        for password in rule.iter().filter_map(|word| word.strip_prefix('>')) {
            logins.push(Login::new(&rule[1], Some(password.into())));
        }
        if rule[1] != "default" && rule.iter().any(|word| word == "nopass") {
            logins.push(Login::new(&rule[1], None));
        }
    }
    logins.push(Login::default());
    logins
}

/// All texts and numbers of an answer, in their order.
fn flatten(frame: Frame) -> Vec<String> {
    match frame {
        Frame::SimpleString(bytes) | Frame::BulkString(bytes) => vec![text(&bytes)],
        Frame::Integer(number) => vec![number.to_string()],
        Frame::Error(error) => vec![error],
        Frame::Array(items) => items.into_iter().flat_map(flatten).collect(),
        Frame::Null => Vec::new(),
    }
}

fn encode(words: &[&str]) -> String {
    let arguments: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    format!("*{}\r\n{arguments}", words.len())
}

fn error_of(message: String) -> Error {
    match Vec::from_iter(message.split(' '))[..] {
        ["MOVED", _, address] => Error::Moved(address.into()),
        ["NOAUTH" | "WRONGPASS" | "NOPERM" | "DENIED", ..] | ["ERR", "AUTH", ..] => Error::Denied(message),
        _ => Error::Failed(message),
    }
}

/// A value of the answer to `INFO`.
fn field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

/// The policy, if it can drop the workload's keys.
fn eviction_of(limit: Option<&str>, policy: Option<&str>) -> Option<String> {
    let has_limit = limit.is_some_and(|limit| limit != "0");
    policy.filter(|name| has_limit && name.starts_with("allkeys")).map(String::from)
}

impl Redis {
    pub async fn connect(target: &Target<'_>) -> Result<Self> {
        let wire = Wire::connect(target.endpoint).await?;
        let mut own = Self {
            wire,
            mode: Mode::Standalone,
            eviction: None,
            prefix: format!("{}:", target.space),
            members: target.members,
            member_addresses: Vec::new(),
            has_info: true,
        };
        own.log_in(target.login).await?;

        let mode = match own.info("default").await {
            Ok(info) => {
                own.eviction = eviction_of(field(&info, "maxmemory"), field(&info, "maxmemory_policy"));
                field(&info, "redis_mode").or(field(&info, "server_mode")).unwrap_or_default().into()
            }
            Err(Error::Denied(why)) if why.starts_with("NOPERM") => own.do_without_info(target.configuration).await?,
            Err(Error::Failed(why)) if why.contains("unknown command") => {
                own.do_without_info(target.configuration).await?
            }
            Err(error) => return Err(error),
        };
        own.mode = match mode.as_str() {
            "sentinel" => Mode::Sentinel,
            "cluster" => Mode::Cluster,
            _ => Mode::Standalone,
        };

        if own.mode == Mode::Sentinel {
            own.member_addresses = (target.member_addresses)();
        } else if !target.login.user.is_empty() {
            own.check_permission().await?;
        }
        Ok(own)
    }

    async fn log_in(&mut self, login: &Login) -> Result {
        match (login.user.as_str(), &login.password) {
            ("", None) => Ok(()),
            ("", Some(password)) => self.ask(&["AUTH", password]).await.map(drop),
            (user, Some(password)) => self.ask(&["AUTH", user, password]).await.map(drop),

            // A user with `nopass` takes any password. After a refusal, the session stays that of the default user.
            (user, None) => self.ask_or_refusal(&["AUTH", user, ""]).await.map(drop),
        }
    }

    /// Refuses a user that may not write, such as that of an exporter. With `XX`, an absent key stays absent.
    async fn check_permission(&mut self) -> Result {
        match self.ask_or_refusal(&["SET", &self.name_of("permission"), "", "XX"]).await? {
            Err(denial @ Error::Denied(_)) => Err(denial),
            _ => Ok(()),
        }
    }

    /// `INFO` is in the category `@dangerous`, which many users lack. Returns the server's mode.
    async fn do_without_info(&mut self, configuration: &Configuration) -> Result<String> {
        self.has_info = false;

        let limit = self.setting("maxmemory", configuration).await?;
        let policy = self.setting("maxmemory-policy", configuration).await?;
        if eviction_of(limit.as_deref(), policy.as_deref()).is_some() {
            return Err(Error::Denied("the user lacks `INFO`, which tells whether the server has evicted keys".into()));
        }
        self.hello("mode").await
    }

    /// A field of the answer to `HELLO`, which every user may send.
    async fn hello(&mut self, name: &str) -> Result<String> {
        let fields = self.ask(&["HELLO", "2"]).await?;
        fields.into_iter().skip_while(|word| word != name).nth(1).ok_or_else(Error::malformed)
    }

    async fn is_primary(&mut self) -> Result<bool> {
        if self.has_info {
            Ok(field(&self.info("replication").await?, "role") == Some("master"))
        } else {
            Ok(self.hello("role").await? == "master")
        }
    }

    async fn has_log(&mut self, configuration: &Configuration) -> Result<bool> {
        if self.has_info {
            Ok(field(&self.info("persistence").await?, "aof_enabled") == Some("1"))
        } else {
            Ok(self.setting("appendonly", configuration).await?.as_deref() == Some("yes"))
        }
    }

    async fn frame(&mut self) -> Result<Frame> {
        loop {
            if let Some((frame, len)) = decode(&self.wire.received).map_err(|_| Error::malformed())? {
                self.wire.received.advance(len);
                return Ok(frame);
            }
            self.wire.fill().await?;
        }
    }

    async fn answer(&mut self) -> Result<Vec<String>> {
        match self.frame().await? {
            Frame::Error(message) => Err(error_of(message)),
            other => Ok(flatten(other)),
        }
    }

    async fn ask(&mut self, words: &[&str]) -> Result<Vec<String>> {
        self.wire.send(encode(words).as_bytes()).await?;
        self.answer().await
    }

    /// The inner error is the server's own, after which the session can go on.
    async fn ask_or_refusal(&mut self, words: &[&str]) -> Result<Result<Vec<String>>> {
        self.wire.send(encode(words).as_bytes()).await?;
        Ok(match self.frame().await? {
            Frame::Error(message) => Err(error_of(message)),
            other => Ok(flatten(other)),
        })
    }

    async fn info(&mut self, section: &str) -> Result<String> {
        Ok(self.ask(&["INFO", section]).await?.concat())
    }

    /// Many deployments disable `CONFIG`. Their command or their file then has the setting.
    async fn setting(&mut self, name: &str, configuration: &Configuration) -> Result<Option<String>> {
        Ok(match self.ask_or_refusal(&["CONFIG", "GET", name]).await? {
            Ok(answer) => answer.into_iter().nth(1),
            Err(_) => configuration.setting(&[name]).map(|value| value.to_lowercase()),
        })
    }

    async fn status_in_cluster(&mut self) -> Result<Status> {
        let nodes = self.ask(&["CLUSTER", "NODES"]).await?.concat();
        let own = nodes.lines().find(|line| line.contains("myself")).unwrap_or_default();

        match Vec::from_iter(own.split(' '))[..] {
            [id, _, _, "-", ..] => Ok(Status { shard: id.into(), ..Role::Primary.into() }),
            [_, _, _, primary, ..] => Ok(Status { shard: primary.into(), ..Role::Replica.into() }),
            _ => Err(Error::malformed()),
        }
    }

    /// Takes a snapshot in the background, and waits for it.
    async fn save(&mut self) -> Result {
        self.ask(&["BGSAVE"]).await?;

        loop {
            let info = self.info("persistence").await?;
            match (field(&info, "rdb_bgsave_in_progress"), field(&info, "rdb_last_bgsave_status")) {
                (Some("1"), _) => sleep(Duration::from_millis(100)).await,
                (_, Some("ok")) => return Ok(()),
                _ => return Err(Error::failed("the snapshot has failed")),
            }
        }
    }

    async fn all_keys(&mut self) -> Result<BTreeSet<String>> {
        let pattern = self.name_of("*");
        let mut keys = BTreeSet::new();
        let mut cursor = "0".to_owned();

        loop {
            let mut answer = self.ask(&["SCAN", &cursor, "MATCH", &pattern, "COUNT", "1000"]).await?.into_iter();
            cursor = answer.next().ok_or_else(Error::malformed)?;
            keys.extend(answer);
            if cursor == "0" {
                return Ok(keys);
            }
        }
    }

    fn name_of(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }
}

/// The time after which the rules of `save` have saved even a single change.
fn time_to_save(rules: &str) -> Option<Duration> {
    let numbers = Vec::from_iter(rules.split(' ').filter_map(|word| word.parse::<u32>().ok()));
    let seconds =
        numbers.as_chunks().0.iter().filter(|[_, changes]| *changes <= 1).map(|[seconds, _]| *seconds).min()?;

    Some(Duration::from_secs(seconds.into()) + SNAPSHOT)
}

#[async_trait(?Send)]
impl Session for Redis {
    async fn status(&mut self) -> Result<Status> {
        let status = match self.mode {
            Mode::Sentinel => {
                let address = self.watched().await?.map(|primary| primary.address);
                return Ok(Role::Sentinel(address.unwrap_or_default()).into());
            }
            Mode::Cluster => self.status_in_cluster().await?,
            Mode::Standalone => Status::from(if self.is_primary().await? { Role::Primary } else { Role::Replica }),
        };

        if self.eviction.is_none() {
            return Ok(status);
        }
        let evicted_keys = field(&self.info("stats").await?, "evicted_keys").and_then(|count| count.parse().ok());
        Ok(Status { evicted_keys: evicted_keys.ok_or_else(Error::malformed)?, ..status })
    }

    async fn promise(&mut self, configuration: &Configuration) -> Result<Promise> {
        let mut promise = Promise::new(Order::of_primary(self.members));
        if let Some(policy) = &self.eviction {
            promise.allow(&format!("`maxmemory-policy {policy}`"), Trigger::Eviction, None);
        }
        if self.members > 1 {
            promise.allow("asynchronous replication", Trigger::Failover, None);
        }

        if !self.has_log(configuration).await? {
            match self.setting("save", configuration).await?.as_deref().unwrap_or(SAVE) {
                "" => promise.allow("`appendonly no` and `save \"\"`", Trigger::Stop, None),
                rules => {
                    let mut named = "`appendonly no`".to_owned();
                    for (name, signal) in SHUTDOWN_SETTINGS {
                        let flags = self.setting(name, configuration).await?.unwrap_or_default();
                        if flags.to_lowercase().contains("nosave") {
                            named += &format!(" and `{name} nosave`");
                            promise.unsaving_signals.push(signal);
                        }
                    }
                    promise.allow(&named, Trigger::Crash, time_to_save(rules));
                    promise.saving_command = Some("snapshot");
                }
            }
            return Ok(promise);
        }

        match self.setting("appendfsync", configuration).await?.as_deref() {
            Some("always") => promise.rest_on("`appendfsync always`"),
            Some("no") => promise.allow("`appendfsync no`", Trigger::PowerLoss, None),
            _ => {
                promise.allow("`appendfsync everysec`", Trigger::Crash, Some(POSTPONED_WRITE));
                promise.allow("`appendfsync everysec`", Trigger::PowerLoss, Some(EVERY_SECOND));
            }
        }
        if self.setting("no-appendfsync-on-rewrite", configuration).await?.as_deref() == Some("yes") {
            promise.allow("`no-appendfsync-on-rewrite yes`", Trigger::PowerLoss, None);
        }
        Ok(promise)
    }

    async fn put(&mut self, key: &str, value: &str) -> Result {
        let answer = self.ask(&["SET", &self.name_of(key), value]).await?;
        if answer == ["OK"] { Ok(()) } else { Err(Error::malformed()) }
    }

    async fn get(&mut self, key: &str) -> Result<Option<String>> {
        Ok(self.ask(&["GET", &self.name_of(key)]).await?.pop())
    }

    async fn delete(&mut self, key: &str) -> Result {
        self.ask(&["DEL", &self.name_of(key)]).await.map(drop)
    }

    async fn compare_and_set(&mut self, key: &str, old: &str, new: &str) -> Result<bool> {
        self.ask(&["WATCH", &self.name_of(key)]).await?;
        if self.get(key).await?.as_deref() != Some(old) {
            self.ask(&["UNWATCH"]).await?;
            return Ok(false);
        }

        // No value is written twice, so a change that aborts the transaction has replaced the old value.
        self.ask(&["MULTI"]).await?;
        self.ask(&["SET", &self.name_of(key), new]).await?;
        match self.ask(&["EXEC"]).await?.pop() {
            None => Ok(false),
            Some(answer) if answer == "OK" => Ok(true),
            Some(error) => Err(Error::Failed(error)),
        }
    }

    async fn scan(&mut self, _: &[String]) -> Result<Vec<(String, String)>> {
        const PIPELINE: usize = 100;

        if self.mode == Mode::Cluster {
            self.ask(&["READONLY"]).await?;
        }

        let mut pairs = Vec::new();
        for keys in Vec::from_iter(self.all_keys().await?).chunks(PIPELINE) {
            self.wire.send(String::from_iter(keys.iter().map(|key| encode(&["GET", key]))).as_bytes()).await?;
            for key in keys {
                // The answers that follow a redirection are unread, so the session must end.
                let value = self.answer().await.map_err(Error::failed)?.pop();
                pairs.extend(value.map(|value| (key.trim_start_matches(&self.prefix).into(), value)));
            }
        }
        Ok(pairs)
    }

    async fn administer(&mut self, command: &str) -> Result {
        match command {
            FAILOVER if self.mode == Mode::Sentinel => {
                let unknown = || Error::failed("the Sentinel watches none of the workload's `hosts`");
                let primary = self.watched().await?.ok_or_else(unknown)?;
                self.ask(&["SENTINEL", "FAILOVER", &primary.name]).await?
            }
            FAILOVER => self.ask(&["CLUSTER", "FAILOVER"]).await?,
            "rewrite_log" => self.ask(&["BGREWRITEAOF"]).await?,
            _ => return self.save().await,
        };
        Ok(())
    }
}
