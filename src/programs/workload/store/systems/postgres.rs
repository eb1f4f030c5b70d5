//! PostgreSQL, alone or with standbys.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;

use super::postgres_wire::Connection;
use super::{Role, Session, Status, Target};
use crate::workload::store::configuration::{Configuration, Login};
use crate::workload::store::promise::{Order, Promise, Trigger};
use crate::workload::wire::{Error, Result};

pub struct Postgres {
    connection: Connection,
    table: String,
    members: usize,
}

/// By the variables of the official image, of Bitnami's and of Patroni.
pub fn logins(configuration: &Configuration) -> Vec<Login> {
    let user = configuration.variable(&["POSTGRES_USER", "POSTGRESQL_USERNAME", "POSTGRESQL_USER", "PGUSER"]);
    let password = configuration.variable(&["POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD", "PGPASSWORD"]);
    let database = configuration.variable(&["POSTGRES_DB", "POSTGRES_DATABASE", "POSTGRESQL_DATABASE"]);
    let of_superuser = configuration.variable(&[
        "POSTGRES_POSTGRES_PASSWORD",
        "POSTGRESQL_POSTGRES_PASSWORD",
        "PATRONI_SUPERUSER_PASSWORD",
    ]);

    vec![
        Login { database, ..Login::new(user.as_deref().unwrap_or("postgres"), password.clone()) },
        Login::new("postgres", of_superuser.or(password)),
    ]
}

impl Postgres {
    pub async fn connect(target: &Target<'_>) -> Result<Self> {
        let connection = Connection::open(target.endpoint, target.login).await?;
        Ok(Self { connection, table: target.space.into(), members: target.members })
    }
}

#[async_trait(?Send)]
impl Session for Postgres {
    async fn status(&mut self) -> Result<Status> {
        let is_standby =
            self.connection.query("SELECT pg_is_in_recovery()").await?.first_value().as_deref() == Some("t");
        Ok(if is_standby { Role::Replica } else { Role::Primary }.into())
    }

    async fn promise(&mut self, _: &Configuration) -> Result<Promise> {
        let all: BTreeMap<_, _> = self.connection.query("SELECT name, setting FROM pg_settings").await?.pairs()?;
        let setting = |name: &str| all.get(name).map_or("", String::as_str);
        let mut promise = Promise::new(Order::of_primary(self.members));

        match setting("fsync") {
            "off" => promise.allow("`fsync=off`", Trigger::PowerLoss, None),
            _ => promise.rest_on("`fsync=on`"),
        }

        let commit = setting("synchronous_commit");
        let named = format!("`synchronous_commit={commit}`");
        if commit == "off" {
            // The manual gives three times this delay. A second is added for the sync itself.
            let delay = Duration::from_millis(setting("wal_writer_delay").parse::<u16>().unwrap_or(200).into());
            promise.allow(&named, Trigger::Crash, Some(3 * delay + Duration::from_secs(1)));
        } else {
            promise.rest_on(&named);
        }

        if self.members > 1 && setting("synchronous_standby_names").is_empty() {
            promise.allow("an empty `synchronous_standby_names`", Trigger::Failover, None);
        } else if self.members > 1 && ["off", "local"].contains(&commit) {
            promise.allow(&named, Trigger::Failover, None);
        } else if self.members > 1 && commit == "remote_write" {
            // A standby acknowledges a commit just before it syncs it.
            promise.allow(&named, Trigger::FailoverAfterPowerLoss, Some(Duration::from_secs(1)));
        }
        Ok(promise)
    }

    async fn prepare(&mut self) -> Result {
        let statement = format!("CREATE TABLE IF NOT EXISTS {} (k text PRIMARY KEY, v text NOT NULL)", self.table);
        let why = match self.connection.query(&statement).await {
            Err(Error::Denied(why)) => why,
            result => return result.map(drop),
        };

        // A login that may create nothing can still use a table that exists.
        let found = self.connection.query(&format!("SELECT to_regclass('{}')", self.table)).await?.first_value();
        if found.unwrap_or_default().is_empty() {
            let advice = "grant the login CREATE on a schema, or name another `user` or `database`";
            return Err(Error::Misconfigured(format!("the table `{}` cannot be created: {why}; {advice}", self.table)));
        }
        Ok(())
    }

    async fn put(&mut self, key: &str, value: &str) -> Result {
        let insert = format!("INSERT INTO {} VALUES ('{key}', '{value}')", self.table);
        self.connection.query(&format!("{insert} ON CONFLICT (k) DO UPDATE SET v = excluded.v")).await.map(drop)
    }

    async fn get(&mut self, key: &str) -> Result<Option<String>> {
        Ok(self.connection.query(&format!("SELECT v FROM {} WHERE k = '{key}'", self.table)).await?.first_value())
    }

    async fn delete(&mut self, key: &str) -> Result {
        self.connection.query(&format!("DELETE FROM {} WHERE k = '{key}'", self.table)).await.map(drop)
    }

    async fn compare_and_set(&mut self, key: &str, old: &str, new: &str) -> Result<bool> {
        let statement = format!("UPDATE {} SET v = '{new}' WHERE k = '{key}' AND v = '{old}'", self.table);
        Ok(self.connection.query(&statement).await?.changed > 0)
    }

    async fn scan(&mut self, _: &[String]) -> Result<Vec<(String, String)>> {
        self.connection.query(&format!("SELECT k, v FROM {}", self.table)).await?.pairs()
    }

    async fn administer(&mut self, command: &str) -> Result {
        let statement = match command {
            "checkpoint" => "CHECKPOINT".into(),
            "reindex" => format!("REINDEX TABLE {}", self.table),
            _ => format!("VACUUM FULL {}", self.table),
        };
        self.connection.query(&statement).await.map(drop)
    }
}
