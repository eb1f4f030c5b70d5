//! How a MySQL server replicates: its role, and what a failover may take.

use std::collections::BTreeMap;

use super::wire::Connection;
use crate::workload::store::promise::{Promise, Trigger};
use crate::workload::wire::{Error, Result};

/// Variables or columns, by their names in lower case. MySQL's newer words are replaced by those that MariaDB has.
pub struct Values(BTreeMap<String, String>);

impl Values {
    fn new(pairs: impl IntoIterator<Item = (String, String)>) -> Self {
        let older_name = |name: String| {
            let name = name.to_lowercase();
            let words = name.split('_').map(|word| match word {
                "source" => "master",
                "replica" => "slave",
                other => other,
            });
            Vec::from_iter(words).join("_")
        };
        Self(pairs.into_iter().map(|(name, value)| (older_name(name), value)).collect())
    }

    /// Runs a `SHOW` statement for variables or counters.
    pub async fn show(connection: &mut Connection, what: &str) -> Result<Self> {
        let pairs: Vec<_> = connection.query(&format!("SHOW GLOBAL {what}")).await?.pairs()?;
        Ok(Self::new(pairs))
    }

    /// It is empty if the server has no such value.
    pub fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub fn is_on(&self, name: &str) -> bool {
        !["", "OFF"].contains(&self.get(name))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Asynchronous,
    SemiSynchronous,
    Galera,
    Group { has_one_primary: bool },
}

impl Mode {
    pub async fn of(connection: &mut Connection) -> Result<Self> {
        const NAMES: &str = "'wsrep_on', 'group_replication_group_name', 'group_replication_single_primary_mode', \
            'rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled'";
        let variables = Values::show(connection, &format!("VARIABLES WHERE Variable_name IN ({NAMES})")).await?;

        Ok(if variables.is_on("wsrep_on") {
            Self::Galera
        } else if variables.is_on("group_replication_group_name") {
            Self::Group { has_one_primary: variables.is_on("group_replication_single_primary_mode") }
        } else if variables.is_on("rpl_semi_sync_master_enabled") {
            Self::SemiSynchronous
        } else {
            Self::Asynchronous
        })
    }

    pub const fn has_peers(self) -> bool {
        matches!(self, Self::Galera | Self::Group { has_one_primary: false })
    }

    pub fn allow_losses(self, promise: &mut Promise, variables: &Values, channels: &[Values]) {
        match self {
            Self::Asynchronous => promise.allow("asynchronous replication", Trigger::Failover, None),
            Self::Galera => {}
            Self::Group { has_one_primary } => {
                promise.rest_on("Group Replication");

                // A majority has each commit, but perhaps only in memory.
                if has_one_primary {
                    promise.allow("Group Replication", Trigger::FailoverAfterRestart, None);
                }
            }
            Self::SemiSynchronous => {
                promise.allow("semi-synchronous replication", Trigger::FailoverAfterFallback, None);
                allow_loss_of_relay_log(promise, variables, channels);
            }
        }
    }
}

/// A replica acknowledges a commit once it is in the relay log, and applies it later.
fn allow_loss_of_relay_log(promise: &mut Promise, variables: &Values, channels: &[Values]) {
    let uses_gtid = |channel: &Values| !["", "No"].contains(&channel.get("using_gtid"));

    if variables.is_on("relay_log_recovery") {
        promise.allow("`relay_log_recovery=ON`", Trigger::FailoverAfterRestart, None);
    } else if channels.iter().any(uses_gtid) {
        // Such a replica of MariaDB deletes its relay log whenever it starts.
        promise.allow("`master_use_gtid`", Trigger::FailoverAfterRestart, None);
    } else if variables.get("sync_relay_log") != "1" {
        let named = format!("`sync_relay_log={}`", variables.get("sync_relay_log"));
        promise.allow(&named, Trigger::FailoverAfterPowerLoss, None);
    }
}

/// The status of each connection to a source. None if the login may not ask for it.
pub async fn channels(connection: &mut Connection) -> Result<Option<Vec<Values>>> {
    // MariaDB shows its named connections only with `ALL`.
    let statement = if connection.is_mariadb { "SHOW ALL SLAVES STATUS" } else { "SHOW REPLICA STATUS" };
    let answer = match connection.query(statement).await {
        // Older releases know only the older words.
        Err(Error::Failed(why)) if why.contains("SQL syntax") => connection.query("SHOW SLAVE STATUS").await,
        answer => answer,
    };

    let table = match answer {
        Err(Error::Denied(_)) => return Ok(None),
        answer => answer?,
    };
    Ok(Some(table.rows.into_iter().map(|row| Values::new(table.columns.iter().cloned().zip(row))).collect()))
}

/// Whether a channel is as `STOP REPLICA` leaves it. One that an error has stopped still belongs to a replica.
pub fn is_stopped(channel: &Values) -> bool {
    channel.get("slave_io_running") == "No"
        && channel.get("slave_sql_running") == "No"
        && channel.get("last_sql_errno") == "0"
}

/// How many commits no replica has acknowledged. None while the server does not wait for its replicas.
pub async fn unconfirmed_commits(connection: &mut Connection) -> Result<Option<u64>> {
    let counters = Values::show(connection, "STATUS LIKE 'Rpl_semi_sync_%'").await?;
    let is_waiting = counters.is_on("rpl_semi_sync_master_status");

    Ok(counters.get("rpl_semi_sync_master_no_tx").parse().ok().filter(|_| is_waiting))
}
