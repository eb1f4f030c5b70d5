//! Guesses from a deployment's files which dependencies may lose acknowledged writes. The trial run then asks them.

use std::collections::BTreeSet;

use super::workloads::{pick, text_of, words};
use crate::deployment::Outline;
use crate::scenario::System;

/// The value that follows the last mention of a setting.
fn setting(server: &Outline, name: &str) -> Option<String> {
    let text = text_of(server).replace('-', "_");
    let all = Vec::from_iter(words(&text).map(|word| word.trim_start_matches('_')).filter(|word| !word.is_empty()));
    all.windows(2).rfind(|pair| pair[0] == name).map(|pair| pair[1].to_owned())
}

/// A dependency gets no power loss by default, so only the settings count that let a crash take a write.
fn may_lose(system: System, server: &Outline) -> bool {
    let has = |name: &str, value: &str| setting(server, name).is_some_and(|own| own == value);

    match system {
        System::Redis => !has("appendonly", "yes") || !has("appendfsync", "always") && !has("appendfsync", "no"),
        System::Postgres => has("synchronous_commit", "off"),
        System::Mysql => has("innodb_flush_log_at_trx_commit", "0"),
        System::Etcd | System::Nats | System::S3 | System::Http => false,
    }
}

/// The services whose settings allow a loss. Redis replicates asynchronously, so each failover of it may take writes.
pub fn among(servers: &[Outline]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();

    for (system, hosts) in pick(servers).workloads {
        let is_replicated_redis = system == System::Redis && hosts.len() > 1;
        for server in servers.iter().filter(|server| server.hosts.iter().any(|host| hosts.contains(host))) {
            if is_replicated_redis || may_lose(system, server) {
                names.insert(server.name.clone());
            }
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::super::workloads::tests::outlines;
    use super::*;

    #[test]
    fn only_settings_that_let_a_crash_take_a_write_count() {
        let servers = outlines(&[
            "plain redis",
            "second redis redis-server --appendonly yes",
            "synced redis redis-server --appendonly yes --appendfsync always",
            "sql postgres",
            "hasty postgres postgres -c synchronous_commit=off",
            "unknown mongo",
        ]);
        assert_eq!(Vec::from_iter(among(&servers)), ["hasty", "plain", "second"]);
    }
}
