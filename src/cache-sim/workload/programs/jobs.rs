//! Files that are made of others, as a job makes them, and that the masters can make again: what had no other copy than a worker's
//! must be readable in the end, whatever became of that worker.

use stormglass_cache::fuse::Errno;

use super::{User, Work, entries};
use crate::base::Stream;
use crate::oracle::FinalTree;

const DIR: &str = "made";
/// What the masters have not said yes to is not called so.
const DONE: &str = "done-";
/// Files that are made of one, at most.
const COPIES: u64 = 3;

/// How a file's name begins that is made of `source`.
pub fn made_of(source: &str) -> String {
    format!("{DONE}{}-", source.trim_start_matches('/').replace('/', "-"))
}

pub struct Program;

impl Work for Program {
    async fn set_up(user: &User<'_>) -> Result<(), Errno> {
        user.mkdir_all(user.at(DIR)).await
    }

    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        // What clients have made others may delete, and then nobody can make it a second time.
        let source = dice.pick(user.outside()).ok_or(Errno::ENOENT)?;
        let made = user.at(&format!("{DIR}/{}{}", made_of(source), dice.below(COPIES)));
        if user.stat(&made).await.is_ok() {
            return user.read_all(&made).await;
        }
        let under_way = user.at(&format!("{DIR}/{:016x}", dice.bits()));
        user.derive(source, &under_way).await?;
        user.rename(&under_way, &made).await
    }

    fn check(root: &str, tree: &FinalTree) -> Option<Result<(), String>> {
        let dir = format!("{root}/{DIR}");
        let done =
            |path: &String| entries(tree, &dir).any(|name| name.starts_with(DONE) && *path == format!("{dir}/{name}"));
        let lost = tree.unreadable.iter().find(|file| done(&file.path));
        Some(lost.map_or(Ok(()), |file| Err(format!("{} was not made again: {}", file.path, file.error))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::history::Seen;
    use crate::oracle::observation::Unreadable;
    use stormglass_cache::wire::InodeId;

    #[test]
    fn only_what_the_masters_know_how_to_make_is_promised() {
        for (name, promised) in [("done-underfs-words.txt-0", true), ("00000000000000ff", false)] {
            let path = format!("/work/made/{name}");
            let seen = Seen { name: name.into(), id: InodeId(7), dir: false, length: 9, completed: true, version: 0 };
            let lost = Unreadable { path: path.clone(), file: InodeId(7), error: "no location".into() };
            let tree = FinalTree { entries: vec![(path, seen)], unreadable: vec![lost], ..FinalTree::default() };
            assert_eq!(Program::check("/work", &tree).map(|found| found.is_err()), Some(promised), "{name}");
        }
    }
}
