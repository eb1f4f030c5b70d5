//! One journal for all masters, on HDFS, and ZooKeeper to say who writes it: Tachyon's way, and Alluxio's before 2.0.
//!
//! | file | what |
//! |---|---|
//! | `election` | who leads, as ZooKeeper says |
//! | `folder` | the journal's files |
//! | `reader` | follows them |
//! | `group` | all of it, as a master sees it: standing by, taking over, leading |
//!
//! ZooKeeper only says who should try. What keeps a deposed leader out is the journal itself: the next leader takes the name of the
//! last log away, waits out a write that is under way there, reads the log to its end, and claims the next number, which one
//! master gets. Whatever the old leader sends then finds no file.
//! Differs from Tachyon 0.5, where nothing keeps him out but luck, and from Alluxio 1.x, which waits for 5 s of silence.

mod election;
mod folder;
mod group;
mod reader;

pub(super) use group::open;

use crate::rt::time::{Duration, wall};
use crate::ufs::UfsError;

/// Where the shared journal is, and who says which master writes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedJournal {
    /// The journal's directory: `tachyon.master.journal.folder`, such as `hdfs://namenode:9000/tachyon/journal`.
    pub folder: String,
    /// The servers of ZooKeeper, `host:port`: `tachyon.zookeeper.address`.
    pub zookeeper: Vec<String>,
    /// How long a master may be silent before ZooKeeper counts it as gone. Tachyon leaves it at Curator's 60 s; ZooKeeper's
    /// servers give 40 s at most by default.
    pub session_timeout: Duration,
    /// Where the election is held in ZooKeeper: `tachyon.zookeeper.election.path`.
    pub election: String,
}

impl SharedJournal {
    /// How the name of the file begins that formatting leaves, as Tachyon does.
    pub const FORMATTED: &str = "_format_";

    /// Leaves an empty journal, whatever was there: `tachyon format`. No master may run.
    ///
    /// # Errors
    /// What is wrong with the folder's URL, or what HDFS says.
    pub async fn format(&self) -> Result<(), UfsError> {
        let formatted = folder::Folder::new(self.folder.parse()?).format(wall().as_millis() as u64).await;
        formatted.map_err(|error| UfsError::Unavailable { url: self.folder.clone(), reason: error.to_string() })
    }
}
