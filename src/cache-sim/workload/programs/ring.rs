//! One entry that goes from name to name in a circle, after FoundationDB's Cycle workload: a rename that is lost, done by
//! half or done twice leaves none or two.

use stormglass_cache::fuse::Errno;

use super::{User, Work, entries};
use crate::base::Stream;
use crate::oracle::FinalTree;

const DIR: &str = "ring";
/// Names of the circle.
const PLACES: u64 = 5;

pub struct Program;

impl Work for Program {
    /// Only once in a run: an entry that was asked for and is not there may still come.
    async fn set_up(user: &User<'_>) -> Result<(), Errno> {
        if user.first(DIR) { user.mkdir_all(user.at(&format!("{DIR}/0"))).await } else { Ok(()) }
    }

    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        let dir = user.at(DIR);
        let names = user.list(&dir).await?;
        let place: u64 = names.first().and_then(|name| name.parse().ok()).ok_or(Errno::ENOENT)?;
        let next = (place + dice.range(1..=PLACES - 1)) % PLACES;
        user.rename(&format!("{dir}/{place}"), &format!("{dir}/{next}")).await
    }

    fn check(root: &str, tree: &FinalTree) -> Option<Result<(), String>> {
        let dir = format!("{root}/{DIR}");
        let names: Vec<&str> = entries(tree, &dir).collect();
        tree.entries.iter().find(|(path, _)| *path == dir)?;
        let wrong = || format!("{dir} should have one entry and has {}: {}", names.len(), names.join(" "));
        Some(if names.len() == 1 { Ok(()) } else { Err(wrong()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::Seen;
    use stormglass_cache::wire::InodeId;

    #[test]
    fn one_entry_is_right_and_none_or_two_are_not() {
        let seen = || Seen { id: InodeId(1), name: String::new(), dir: true, length: 0, completed: true, version: 0 };
        let tree = |paths: &[&str]| {
            let entries = paths.iter().map(|path| ((*path).to_owned(), seen())).collect();
            FinalTree { entries, ..FinalTree::default() }
        };
        for (paths, right) in [
            (&["/w"][..], None),
            (&["/w", "/w/ring", "/w/ring/3", "/w/ring/3/x"], Some(true)),
            (&["/w", "/w/ring"], Some(false)),
            (&["/w", "/w/ring", "/w/ring/3", "/w/ring/4"], Some(false)),
        ] {
            assert_eq!(Program::check("/w", &tree(paths)).map(|found| found.is_ok()), right, "{paths:?}");
        }
    }
}
