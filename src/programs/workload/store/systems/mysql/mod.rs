//! MySQL and MariaDB with InnoDB, alone, with replicas, with Galera, or with Group Replication.

mod replication;
mod wire;

use std::time::Duration;

use async_trait::async_trait;

use self::replication::{Mode, Values};
use self::wire::Connection;
use super::{Role, Session, Status, Target};
use crate::workload::store::configuration::{Configuration, Login};
use crate::workload::store::promise::{Order, Promise, Trigger};
use crate::workload::wire::{Error, Result};

pub struct Mysql {
    connection: Connection,
    /// In backticks.
    database: String,
    /// With its database.
    table: String,
    members: usize,
    /// Whether its promise may be that of semi-synchronous replication.
    may_fall_back: bool,
    has_fallen_back: bool,
}

/// By the variables of the official images, and of Bitnami's. Root comes first, since it may ask for the replica's status.
pub fn logins(configuration: &Configuration) -> Vec<Login> {
    let variable = |name: &str| configuration.variable(&[&format!("MARIADB_{name}"), &format!("MYSQL_{name}")]);
    let login = |user: &str, password| Login { database: variable("DATABASE"), ..Login::new(user, password) };

    let mut logins = vec![login("root", variable("ROOT_PASSWORD"))];
    logins.extend(variable("USER").map(|user| login(&user, variable("PASSWORD"))));
    logins
}

impl Mysql {
    pub async fn connect(target: &Target<'_>) -> Result<Self> {
        let mut connection = Connection::open(target.endpoint, target.login).await?;
        connection.query("SET autocommit = 1").await?;

        // A failover may turn `rpl_semi_sync_master_enabled` on or off, so its present value does not count.
        let may_fall_back = target.members > 1 && !Mode::of(&mut connection).await?.has_peers();

        let database = format!("`{}`", target.login.database.as_deref().unwrap_or(target.space).replace('`', "``"));
        Ok(Self {
            connection,
            table: format!("{database}.{}", target.space),
            database,
            members: target.members,
            may_fall_back,
            has_fallen_back: false,
        })
    }

    async fn mode(&mut self) -> Result<Option<Mode>> {
        if self.members == 1 {
            return Ok(None);
        }
        Mode::of(&mut self.connection).await.map(Some)
    }

    /// Returns how many rows the statement has changed.
    async fn change(&mut self, statement: &str) -> Result<u64> {
        if !self.may_fall_back {
            return Ok(self.connection.query(statement).await?.changed);
        }

        // After its timeout, a semi-synchronous primary acknowledges commits alone. Only its counters tell which ones.
        let before = replication::unconfirmed_commits(&mut self.connection).await?;
        let changed = self.connection.query(statement).await?.changed;
        self.has_fallen_back =
            before.is_none() || replication::unconfirmed_commits(&mut self.connection).await? != before;
        Ok(changed)
    }

    async fn create_table(&mut self) -> Result {
        const COLUMNS: &str = "k VARCHAR(64) PRIMARY KEY, v TEXT NOT NULL";

        self.connection.query(&format!("CREATE DATABASE IF NOT EXISTS {}", self.database)).await?;
        self.connection
            .query(&format!("CREATE TABLE IF NOT EXISTS {} ({COLUMNS}) ENGINE = InnoDB", self.table))
            .await?;
        Ok(())
    }
}

#[async_trait(?Send)]
impl Session for Mysql {
    async fn status(&mut self) -> Result<Status> {
        if Values::show(&mut self.connection, "VARIABLES LIKE 'read_only'").await?.is_on("read_only") {
            return Ok(Role::Replica.into());
        }

        if let Some(channels) = replication::channels(&mut self.connection).await? {
            if !channels.is_empty() {
                let may_be_promoted = channels.iter().all(replication::is_stopped);
                return Ok(Status { may_be_promoted, ..Role::Replica.into() });
            }
        } else {
            // Any login may read this counter of MariaDB.
            let counters = Values::show(&mut self.connection, "STATUS LIKE 'Slaves_running'").await?;
            if !["", "0"].contains(&counters.get("slaves_running")) {
                return Ok(Role::Replica.into());
            }
        }

        let is_peer = self.mode().await?.is_some_and(Mode::has_peers);
        Ok(Status::from(if is_peer { Role::Peer { is_leader: false } } else { Role::Primary }))
    }

    async fn promise(&mut self, _: &Configuration) -> Result<Promise> {
        let mode = self.mode().await?;
        let has_peers = mode.is_some_and(Mode::has_peers);
        let mut promise = Promise::new(if has_peers { Order::None } else { Order::of_primary(self.members) });

        let variables = Values::show(&mut self.connection, "VARIABLES").await?;
        let number = |name: &str| variables.get(name).parse::<u32>().unwrap_or(1);
        let flush = number("innodb_flush_log_at_trx_commit");
        let named = format!("`innodb_flush_log_at_trx_commit={flush}`");

        // InnoDB looks once a second whether the timeout has passed, and counts in whole seconds.
        let window = Some(Duration::from_secs(u64::from(number("innodb_flush_log_at_timeout")) + 2));
        match flush {
            0 => promise.allow(&named, Trigger::Crash, window),
            2 => promise.allow(&named, Trigger::PowerLoss, window),
            _ => promise.rest_on(&named),
        }

        // A recovery rolls back the prepared transactions that the binary log lacks.
        if variables.is_on("log_bin") && number("sync_binlog") != 1 {
            promise.allow(&format!("`sync_binlog={}`", number("sync_binlog")), Trigger::PowerLoss, None);
        }
        if let Some(mode) = mode {
            let channels = replication::channels(&mut self.connection).await?.unwrap_or_default();
            mode.allow_losses(&mut promise, &variables, &channels);
        }
        Ok(promise)
    }

    async fn prepare(&mut self) -> Result {
        let why = match self.create_table().await {
            Err(Error::Denied(why)) => why,
            result => return result,
        };

        // A login that may create nothing can still use a table that exists.
        match self.connection.query(&format!("SELECT k, v FROM {} LIMIT 0", self.table)).await {
            Ok(_) => Ok(()),
            Err(_) => Err(Error::Misconfigured(format!("{why}; grant CREATE, or name another `user` or `database`"))),
        }
    }

    async fn put(&mut self, key: &str, value: &str) -> Result {
        self.change(&format!("REPLACE INTO {} VALUES ('{key}', '{value}')", self.table)).await.map(drop)
    }

    fn take_fallback(&mut self) -> bool {
        std::mem::take(&mut self.has_fallen_back)
    }

    async fn get(&mut self, key: &str) -> Result<Option<String>> {
        Ok(self.connection.query(&format!("SELECT v FROM {} WHERE k = '{key}'", self.table)).await?.first_value())
    }

    async fn delete(&mut self, key: &str) -> Result {
        let deleted = self.change(&format!("DELETE FROM {} WHERE k = '{key}'", self.table)).await?;

        // A member of Galera or a new primary may not have applied the row yet. It then answers OK, and logs nothing.
        if deleted == 0 && self.members > 1 {
            return Err(Error::failed("the member has no row to delete"));
        }
        Ok(())
    }

    async fn compare_and_set(&mut self, key: &str, old: &str, new: &str) -> Result<bool> {
        let statement = format!("UPDATE {} SET v = '{new}' WHERE k = '{key}' AND v = '{old}'", self.table);
        Ok(self.change(&statement).await? > 0)
    }

    async fn scan(&mut self, _: &[String]) -> Result<Vec<(String, String)>> {
        self.connection.query(&format!("SELECT k, v FROM {}", self.table)).await?.pairs()
    }

    async fn administer(&mut self, command: &str) -> Result {
        let statement = match command {
            "flush_logs" => "FLUSH LOCAL LOGS".into(),
            _ => format!("OPTIMIZE TABLE {}", self.table),
        };
        self.connection.query(&statement).await.map(drop)
    }
}
