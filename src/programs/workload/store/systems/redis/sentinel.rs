//! Finds the workload's own primary among those that a Sentinel watches.

use stormglass_lab::rt::net::lookup_host;

use super::{Redis, field};
use crate::workload::wire::{Error, Result};

pub struct Watched {
    pub name: String,
    pub address: String,
}

/// The primaries in the answer to `INFO sentinel`.
fn watched_in(info: &str) -> Vec<Watched> {
    let mut all = Vec::new();

    while let Some(line) = field(info, &format!("master{}", all.len())) {
        let value = |name: &str| line.split(',').find_map(|part| part.strip_prefix(name)).unwrap_or_default().into();
        all.push(Watched { name: value("name="), address: value("address=") });
    }
    all
}

impl Redis {
    /// None if the Sentinel watches several primaries, and knows none of their servers by the address of a member.
    pub(super) async fn watched(&mut self) -> Result<Option<Watched>> {
        let mut all = watched_in(&self.info("sentinel").await?);
        if all.len() <= 1 {
            return all.pop().map(Some).ok_or_else(|| Error::failed("the Sentinel watches no primary"));
        }

        for primary in all {
            if self.is_member(&primary.address).await || self.has_member_as_replica(&primary.name).await? {
                return Ok(Some(primary));
            }
        }
        Ok(None)
    }

    /// A primary that is down has no address among the members, but its replicas have.
    async fn has_member_as_replica(&mut self, primary: &str) -> Result<bool> {
        let fields = self.ask(&["SENTINEL", "SLAVES", primary]).await?;

        // The name of a replica is its address.
        for [name, value] in fields.as_chunks().0 {
            if name == "name" && self.is_member(value).await {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn is_member(&self, address: &str) -> bool {
        let found = lookup_host(address).await.unwrap_or_default();
        found.iter().any(|address| self.member_addresses.contains(address))
    }
}
