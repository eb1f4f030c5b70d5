//! What the user and the other program do next in one case, and which stored files that may destroy. Pure.
//!
//! Both use the same few names, mostly those that the cache shows, so that files and directories keep swapping places.

use std::collections::BTreeMap;
use std::fmt;

use crate::base::Stream;
use crate::oracle::model::within;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// What the cache shows under a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shown {
    Directory,
    StoredFile { length: u64 },
    UnstoredFile { is_pending: bool },
}

/// The entries of one case, by their paths within it.
pub(super) type View = BTreeMap<String, Shown>;

/// What the user asks of the cache.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Command {
    Mkdir(String),
    Touch(String),
    Unlink(String),
    Rmdir(String),
    RemoveTree(String),
    Rename { from: String, to: String },
    LoadMetadata,
}

/// How the user reads a stored file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reading {
    /// Only its start, which leaves a longer file partly cached.
    Peek(String),
    /// All of it, and then an unlink, as `mv` to another file system does.
    Take(String),
}

/// What the other program does in the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Intrusion {
    WriteFile(String),
    MakeDirectory(String),
    Remove(String),
}

impl Command {
    pub fn draw(view: &View, rng: &mut Stream) -> Self {
        let entries: Vec<(&String, &Shown)> = view.iter().collect();
        let shown = rng.pick(&entries).map(|(path, shown)| ((*path).clone(), **shown));

        match (rng.below(12), shown) {
            (0, _) => Self::LoadMetadata,
            (1..=2, Some((from, _))) => Self::Rename { from, to: any_name(view, rng) },
            (3..=4, Some((path, Shown::Directory))) => Self::Rmdir(path),
            (5..=6, Some((path, Shown::Directory))) => Self::RemoveTree(path),
            (3..=6, Some((path, _))) => Self::Unlink(path),
            _ if rng.ratio(1, 2) => Self::Mkdir(any_name(view, rng)),
            _ => Self::Touch(any_name(view, rng)),
        }
    }

    /// Whether a user who sees `view` names the stored file of this path and length.
    pub fn names(&self, view: &View, path: &str, length: u64) -> bool {
        self.may_name(path) && view.get(path) == Some(&Shown::StoredFile { length })
    }

    /// Whether the command names the stored file at `path` if the cache shows that file when it is carried out.
    pub fn may_name(&self, path: &str) -> bool {
        match self {
            Self::Unlink(own) | Self::Rmdir(own) | Self::Rename { to: own, .. } => own == path,
            Self::RemoveTree(top) => within(path, top),
            Self::Mkdir(_) | Self::Touch(_) | Self::LoadMetadata => false,
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mkdir(path) => write!(f, "mkdir {path}"),
            Self::Touch(path) => write!(f, "touch {path}"),
            Self::Unlink(path) => write!(f, "rm {path}"),
            Self::Rmdir(path) => write!(f, "rmdir {path}"),
            Self::RemoveTree(path) => write!(f, "fs rm -R {path}"),
            Self::Rename { from, to } => write!(f, "mv {from} {to}"),
            Self::LoadMetadata => f.write_str("fs loadMetadata -R"),
        }
    }
}

impl Reading {
    /// It prefers a file that the other program has replaced. `stored` has the lengths of the store's files.
    pub fn draw(view: &View, stored: &BTreeMap<String, u64>, rng: &mut Stream) -> Option<Self> {
        let mut files = Vec::new();
        let mut replaced = Vec::new();
        for (path, shown) in view {
            let Shown::StoredFile { length } = shown else { continue };
            files.push(path);
            if stored.get(path).is_some_and(|newer| newer != length) {
                replaced.push(path);
            }
        }

        if let Some(path) = rng.pick(&replaced) {
            return Some(Self::Take((*path).clone()));
        }
        let path = (*rng.pick(&files)?).clone();
        Some(if rng.ratio(1, 4) { Self::Take(path) } else { Self::Peek(path) })
    }
}

impl Intrusion {
    pub fn draw(view: &View, rng: &mut Stream) -> Self {
        let paths: Vec<&String> = view.keys().collect();
        let path = match rng.pick(&paths) {
            Some(path) if rng.ratio(1, 2) => (*path).clone(),
            _ => any_name(view, rng),
        };

        match rng.below(8) {
            0 => Self::Remove(path),
            1 => Self::MakeDirectory(path),
            2 => Self::WriteFile(format!("{path}/a")),
            _ => Self::WriteFile(path),
        }
    }

    pub fn path(&self) -> &str {
        match self {
            Self::WriteFile(path) | Self::MakeDirectory(path) | Self::Remove(path) => path,
        }
    }
}

/// A name in the case's own directory, or in one that the cache shows below it.
fn any_name(view: &View, rng: &mut Stream) -> String {
    let name = NAMES[rng.below(NAMES.len() as u64) as usize];
    let directories: Vec<&String> = view.keys().filter(|path| view[*path] == Shown::Directory).collect();

    match rng.pick(&directories) {
        Some(directory) if rng.ratio(1, 2) => format!("{directory}/{name}"),
        _ => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_names_only_versions_that_its_user_sees() {
        let view: View = [("a", Shown::Directory), ("a/a", Shown::StoredFile { length: 5 })]
            .map(|(path, shown)| (path.to_owned(), shown))
            .into();
        let rename_to = |to: &str| Command::Rename { from: "c".into(), to: to.into() };

        for (command, path, length, is_named) in [
            (Command::Rmdir("a".into()), "a", 9, false),
            (Command::Unlink("a/a".into()), "a/a", 5, true),
            (Command::Unlink("a/a".into()), "a/a", 9, false),
            (Command::Unlink("a/a".into()), "a/a/a", 9, false),
            (Command::RemoveTree("a".into()), "a/a", 5, true),
            (Command::RemoveTree("a".into()), "a/a", 9, false),
            (Command::RemoveTree("a".into()), "a/b", 9, false),
            (Command::RemoveTree("a".into()), "a", 9, false),
            (rename_to("a/a"), "a/a", 5, true),
            (rename_to("a/a"), "a/a", 9, false),
            (rename_to("b"), "b", 9, false),
            (Command::Touch("b".into()), "b", 9, false),
        ] {
            assert_eq!(command.names(&view, path, length), is_named, "{command}: {path} of {length} bytes");
        }
    }
}
