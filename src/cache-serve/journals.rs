//! Whether the data directory of `up` has enough journals for the masters to elect a leader.
//!
//! Without them the masters would wait for ever. With none they would form a new cluster, and the workers would drop their blocks.

use std::path::Path;

use stormglass_cache::worker::store::blocks_dir;

use crate::data_dir::has_entries;
use crate::{Error, Result, known_stores};

fn has_journal(master: &Path) -> bool {
    master.join("joined").exists() && has_entries(&master.join("log"))
}

/// Whether the cluster has served. A data directory of an earlier release shows that only by its blocks.
fn has_served(data: &Path) -> bool {
    let workers = (1..).map(|number| data.join(format!("worker-{number}")));
    let has_blocks = |worker: &Path| has_entries(Path::new(&blocks_dir(&worker.to_string_lossy())));

    data.join(known_stores::FILE).exists() || workers.take_while(|worker| worker.exists()).any(|it| has_blocks(&it))
}

/// Refuses a data directory that has lost the journals of a majority of its masters.
pub fn require_majority(data: &Path, masters: usize) -> Result {
    let names = (1..=masters).map(|number| format!("master-{number}"));
    let (kept, lost): (Vec<String>, Vec<String>) = names.partition(|name| has_journal(&data.join(name)));

    // So many include a member of each majority, and with it every committed entry.
    let is_enough = kept.len() >= masters.div_ceil(2);
    if is_enough || kept.is_empty() && !has_served(data) {
        return Ok(());
    }

    let shown = data.display();
    let mut message = format!(
        "{shown} has lost the journals of a majority of its masters ({}), so no leader can be elected. Nothing was changed.\n\
         If you have those directories, put them back.",
        lost.join(", ")
    );
    if let Some(survivor) = kept.first() {
        message.push_str(" Otherwise go on from a journal that is left. It may lack the last changes:");
        for name in &lost {
            message.push_str(&format!(
                "\n  rm -rf '{shown}/{name}' && cp -a '{shown}/{survivor}' '{shown}/{name}' && rm -f '{shown}/{name}/identity.json'"
            ));
        }
    } else {
        message.push_str(
            " Otherwise serve the stored files with `up --data NEW --store STORE`. Files that were not uploaded are lost.",
        );
    }
    Err(Error::Refused(message))
}
