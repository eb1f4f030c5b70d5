//! What the stores hold when an incarnation begins, and how much of that its masters know.

use stormglass_cache::ufs::writable::local_path;

use crate::base::SimTime;
use crate::oracle::evidence::Checkpoint;
use crate::oracle::forgotten::{Inherited, Inventory, Knowledge};
use crate::oracle::model::within;
use crate::runner::{Runner, Simulated};

impl Runner<'_, Simulated<'_>> {
    /// `restored` is the namespace that has brought the mount, unless the mount is new.
    pub(super) fn take_inventory(&mut self, point: &str, url: &str, restored: Option<&Checkpoint>, at: SimTime) {
        let mut entries = Vec::new();

        for object in self.objects_at(point, url) {
            let is_dir = object.path.ends_with('/');
            let path = object.path.trim_end_matches('/').to_owned();
            let knowledge = restored.map_or(Knowledge::Unlisted, |tree| knowledge_of(tree, &path, is_dir));

            entries.push(Inherited { path, is_dir, knowledge });
        }

        let inventory = Inventory { at, point: point.into(), is_local: local_path(url).is_some(), entries };
        self.system.auditor.evidence.inventories.push(inventory);
    }
}

fn knowledge_of(tree: &Checkpoint, path: &str, is_dir: bool) -> Knowledge {
    // Parents come before their children.
    let nearest = tree.entries.iter().rfind(|(name, _)| within(path, name));
    let (name, has_dir) = nearest.map_or(("/", true), |(name, seen)| (name.as_str(), seen.dir));

    if name == path && has_dir == is_dir {
        Knowledge::Restored
    } else if name != path && tree.unlisted.iter().any(|dir| dir == name) {
        Knowledge::Unlisted
    } else {
        Knowledge::Forgotten
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::testing::seen;

    #[test]
    fn a_name_is_forgotten_unless_the_masters_have_it_or_will_list_it() {
        let names = [("/listed", true), ("/listed/f", false), ("/unlisted", true), ("/unlisted/f", false)];
        let tree = Checkpoint {
            entries: names.map(|(path, is_dir)| (path.to_owned(), seen(path, 1, is_dir))).into(),
            unlisted: vec!["/unlisted".into()],
            ..Checkpoint::default()
        };

        for (path, is_dir, expected) in [
            ("/listed", true, Knowledge::Restored),
            ("/listed/f", false, Knowledge::Restored),
            ("/listed/f", true, Knowledge::Forgotten),
            ("/listed/g", false, Knowledge::Forgotten),
            ("/other", false, Knowledge::Forgotten),
            ("/unlisted", false, Knowledge::Forgotten),
            ("/unlisted/d/g", false, Knowledge::Unlisted),
            ("/unlisted/f/g", false, Knowledge::Forgotten),
        ] {
            assert_eq!(knowledge_of(&tree, path, is_dir), expected, "{path}");
        }
    }
}
