//! Who the masters of a group are, and where.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A master's place in the group: its ordinal in the configuration, the same on every master, kept over restarts.
pub type NodeId = u64;

/// Where a master is reached. Cheap to clone: openraft does so at every turn of a follower.
#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Peer {
    /// `host:port` for clients and workers.
    #[serde(with = "shared")]
    pub rpc: Arc<str>,
    /// `host:port` for the other masters.
    #[serde(with = "shared")]
    pub journal: Arc<str>,
}

/// A shared text, as a text.
mod shared {
    use std::sync::Arc;

    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(text: &Arc<str>, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(text)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<str>, D::Error> {
        String::deserialize(deserializer).map(Arc::from)
    }
}
