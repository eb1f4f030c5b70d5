//! Has directories listed again, and words for an operator what their under-store has beyond the namespace.

use super::core::{FileSystemClient, nonsense};
use crate::wire::FsResult;
use crate::wire::master::{Admin, HiddenEntry, Obstacle, Page, Query};

/// What the releases without [`Query::Reload`] call themselves. Such a master closes the connection at that query.
const RELEASES_WITHOUT_QUERY: [&str; 2] = ["0.1.0", "0.1.6"];

/// The entries that one `fs loadMetadata` could not show.
pub(super) struct HiddenEntries {
    can_ask: bool,
    is_repair: bool,
    /// Each entry with its path.
    named: Vec<(String, HiddenEntry)>,
    count: u64,
}

impl HiddenEntries {
    /// A repair also gives up the files of which the cache may hold the last copy.
    pub async fn new(client: &FileSystemClient, is_repair: bool) -> FsResult<Self> {
        let release = client.report(client.deadline()).await?.version;

        let can_ask = is_repair || !RELEASES_WITHOUT_QUERY.contains(&release.as_str());
        Ok(Self { can_ask, is_repair, named: Vec::new(), count: 0 })
    }

    /// Lists a directory again, and notes what stays hidden in it.
    pub async fn reload(&mut self, client: &FileSystemClient, directory: &str) -> FsResult<()> {
        if !self.can_ask {
            return client.admin(Admin::Reload { path: directory.into() }, client.deadline()).await;
        }

        let path = directory.to_owned();
        let query = if self.is_repair { Query::Repair { path } } else { Query::Reload { path } };
        let (count, entries) = match client.query(query).await? {
            Page::Hidden { count, entries } => (count, entries),
            other => return Err(nonsense(&other)),
        };
        self.count += count;
        for entry in entries {
            self.named.push((format!("{}/{}", directory.trim_end_matches('/'), entry.name), entry));
        }
        Ok(())
    }

    /// Names the entries, and says how to see them. Empty if the cache shows everything.
    pub fn lines(mut self) -> Vec<String> {
        if self.count == 0 {
            return Vec::new();
        }
        self.named.sort_by(|(one, _), (other, _)| one.cmp(other));

        let mut lines = vec![format!("Entries of the under-store that the cache does not show: {}", self.count)];
        lines.extend(self.named.iter().map(|(path, entry)| row(path, entry)));

        let unnamed = self.count - self.named.len() as u64;
        if unnamed > 0 {
            lines.push(format!("  and {unnamed} more"));
        }

        let has = |obstacle| self.named.iter().any(|(_, entry)| entry.behind == obstacle);
        if has(Obstacle::Directory) || has(Obstacle::UnstoredFile) {
            lines.push("To see one, move the cache's entry of that name away, and run `fs loadMetadata` again.".into());
        }
        if has(Obstacle::UnstoredFile) && !self.is_repair {
            lines.push(
                "If an unstored file's worker has lost its disk for good, run `fs checkConsistency -r DIR`.".into(),
            );
        }
        if has(Obstacle::Name) {
            lines.push("To see an entry with an unusable name, rename it in the under-store.".into());
        }
        lines
    }
}

fn row(path: &str, entry: &HiddenEntry) -> String {
    let kind = if entry.is_dir { "directory" } else { "file" };
    let reason = match entry.behind {
        Obstacle::Directory => "behind a directory",
        Obstacle::UnstoredFile => "behind an unstored file",
        Obstacle::Name => "with an unusable name",
        Obstacle::Kind => "of an unsupported type",
    };

    format!("  {kind:<9} {reason:<24} {path}")
}
