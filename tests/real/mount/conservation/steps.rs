//! The steps of a sequence, and how a seed draws them.
//!
//! There are few names, and a step often returns to a recent one, so that steps meet each other. Each sequence has its own mix of
//! steps. Paths are relative to the mount.

use stormglass_lab::base::{Seed, Stream};

const STEPS: usize = 55;
const FILES: [&str; 2] = ["x", "y"];
/// The empty name is the root. Further stores are mounted at [`MOUNT_POINTS`].
const DIRECTORIES: [&str; 6] = ["", "a", "a/c", "b", "m", "n"];
pub const MOUNT_POINTS: [&str; 2] = ["m", "n"];
/// What `fs mount` may name. The root of the cache is stored in `main`.
const AREAS: [&str; 4] = ["second", "second", "main", "main/a"];
const REWRITES: [Rewrite; 3] = [Rewrite::InPlace, Rewrite::ByRename, Rewrite::SameLengthAndTime];

/// A new version of a file.
#[derive(Debug, Clone, Copy)]
pub struct Fresh {
    /// Whether it has several blocks.
    pub is_large: bool,
    pub is_private: bool,
}

/// How a user's program writes a new version.
#[derive(Debug, Clone, Copy)]
pub enum Writer {
    Redirect,
    Copy,
    CopyWithAttributes,
    MoveIn,
    Sed,
}

/// What a user does, in the mount or with `stormglass fs`.
#[derive(Debug, Clone)]
pub enum User {
    Write(String, Writer, Fresh),
    Append(String),
    Read(String),
    /// Reads the start of each file at or below the path, which leaves a large one partly cached.
    ReadStart(String),
    Copy {
        from: String,
        to: String,
    },
    CopyOut(String),
    Move {
        from: String,
        to: String,
        with_fs: bool,
    },
    MoveOut(String),
    ReadThenUnlink(String),
    Remove {
        path: String,
        with_fs: bool,
    },
    Chmod(String, u32),
    Link {
        path: String,
        target: String,
    },
    Mkdir {
        path: String,
        is_private: bool,
    },
}

/// How another program replaces a file in the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rewrite {
    InPlace,
    ByRename,
    SameLengthAndTime,
}

/// What another program does in the store.
#[derive(Debug, Clone)]
pub enum Outsider {
    Write(String, Rewrite, Fresh),
    /// Writes a file beside the path, with a name that is not UTF-8.
    WriteOddName(String),
    Remove(String),
    Link {
        path: String,
        target: String,
    },
    MakePrivate(String),
}

/// The part of the data directory that a restore puts back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restored {
    All,
    Journals,
    Blocks,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Victim {
    Leader,
    Worker,
    Mount,
}

#[derive(Debug, Clone)]
pub enum Step {
    Start {
        masters: u16,
    },
    User(User),
    Outsider(Outsider),
    /// Waits for the uploads, and checks the store.
    Settle,
    LoadMetadata,
    CheckConsistency,
    Persist(String),
    Free(String),
    Mount {
        point: &'static str,
        area: &'static str,
    },
    Unmount(&'static str),
    /// A server is killed so long after the next command has started. The mount is killed at once.
    Kill {
        victim: Victim,
        delay_ms: u64,
    },
    Snapshot {
        settles: bool,
    },
    Restore {
        part: Restored,
        settles: bool,
    },
    /// The cluster is stopped and started. Meanwhile, the store may be copied to a new disk.
    Restart {
        copies_store: bool,
    },
    StoreGoesAway {
        settles: bool,
        leaves_mount_point: bool,
    },
    StoreReturns,
}

struct Generator {
    random: Stream,
    recent_files: Vec<String>,
    /// Large files cost more, so only some sequences have them.
    large_percent: u64,
    /// Half of the outside writes are of this kind.
    usual_rewrite: Rewrite,
}

type Kind = fn(&mut Generator) -> Step;

/// Each kind of step, with its usual weight.
const KINDS: &[(u64, Kind)] = &[
    (18, |g| Step::User(User::Write(g.file(), g.writer(), g.fresh()))),
    (3, |g| Step::User(User::Append(g.file()))),
    (10, |g| Step::User(User::Read(g.file()))),
    (5, |g| Step::User(User::ReadStart(g.file_or_root()))),
    (5, |g| Step::User(g.copy())),
    (3, |g| Step::User(User::CopyOut(g.file_or_root()))),
    (16, |g| Step::User(g.rename())),
    (5, |g| Step::User(g.move_across())),
    (4, |g| Step::User(User::MoveOut(g.file_or_directory()))),
    (3, |g| Step::User(User::ReadThenUnlink(g.file()))),
    (6, |g| Step::User(User::Remove { path: g.file_or_directory(), with_fs: g.one_in(3) })),
    (3, |g| Step::User(g.chmod())),
    (1, |g| Step::User(g.link(|path, target| User::Link { path, target }))),
    (3, |g| Step::User(User::Mkdir { path: g.directory(), is_private: g.one_in(2) })),
    (16, |g| Step::Outsider(g.outside_write())),
    (1, |g| Step::Outsider(Outsider::WriteOddName(g.file()))),
    (4, |g| Step::Outsider(Outsider::Remove(g.file_or_directory()))),
    (3, |g| Step::Outsider(g.link(|path, target| Outsider::Link { path, target }))),
    (1, |g| Step::Outsider(Outsider::MakePrivate(g.file_or_directory()))),
    (4, |_| Step::Settle),
    (3, |_| Step::LoadMetadata),
    (2, |_| Step::CheckConsistency),
    (1, |g| Step::Persist(g.file())),
    (1, |g| Step::Free(g.file())),
    (2, |g| Step::Mount { point: g.pick(&MOUNT_POINTS), area: g.pick(&AREAS) }),
    (1, |g| Step::Unmount(g.pick(&MOUNT_POINTS))),
    (2, |g| g.kill()),
    (2, |g| Step::Snapshot { settles: g.one_in(2) }),
    (2, |g| g.restore()),
    (1, |g| Step::Restart { copies_store: g.one_in(2) }),
    (3, |g| Step::StoreGoesAway { settles: !g.one_in(3), leaves_mount_point: !g.one_in(3) }),
    (3, |_| Step::StoreReturns),
];

pub fn draw(seed: u64) -> Vec<Step> {
    let mut random = Seed(seed).stream("conservation", 0);
    let large_percent = *random.pick(&[0, 0, 0, 10, 75]).unwrap();
    let usual_rewrite = *random.pick(&REWRITES).unwrap();
    let mut generator = Generator { random, recent_files: Vec::new(), large_percent, usual_rewrite };

    let mut steps = Vec::new();
    for directory in ["", "a", "a/c", "b", "m"] {
        for name in FILES {
            if !generator.one_in(4) {
                steps.push(Step::Outsider(Outsider::Write(join(directory, name), Rewrite::InPlace, generator.fresh())));
            }
        }
    }
    for _ in 0..generator.pick(&[0, 0, 1, 3]) {
        steps.push(Step::Outsider(generator.link(|path, target| Outsider::Link { path, target })));
    }

    steps.push(Step::Start { masters: if generator.one_in(8) { 3 } else { 1 } });
    if generator.one_in(6) {
        steps.push(Step::Mount { point: "m", area: generator.pick(&AREAS) });
    }
    if !generator.one_in(3) {
        steps.push(Step::Mount { point: "m", area: "second" });
    }
    // The start takes a snapshot of an empty cache. This one is of a warm cache.
    if generator.one_in(3) {
        steps.extend([Step::User(User::CopyOut(String::new())), Step::Snapshot { settles: true }]);
    }

    // A kind that is left out cannot hide the faults that the other kinds cause.
    let kinds: Vec<(u64, Kind)> =
        KINDS.iter().map(|(weight, kind)| (weight * generator.pick(&[0, 1, 1, 1, 2]), *kind)).collect();
    for _ in 0..STEPS {
        let (_, kind) = generator.random.weighted(kinds.iter(), |(weight, _)| *weight).unwrap();
        let step = kind(&mut generator);
        let is_restore = matches!(step, Step::Restore { .. });
        steps.push(step);

        // A restore matters for the files that it rolls back, so the next step returns to one of them.
        if is_restore && let Some(path) = generator.random.pick(&written_since_snapshot(&steps)) {
            generator.recent_files = vec![path.clone()];
            steps.push(generator.use_of(path.clone()));
        }
    }
    steps
}

fn written_since_snapshot(steps: &[Step]) -> Vec<String> {
    let since = steps.iter().rev().take_while(|step| !matches!(step, Step::Snapshot { .. }));
    let written = since.filter_map(|step| match step {
        Step::User(User::Write(path, ..) | User::Append(path) | User::Move { to: path, .. }) => Some(path.clone()),
        _ => None,
    });
    written.filter(|path| FILES.contains(&split(path).1)).collect()
}

fn join(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { format!("{directory}/{name}") }
}

/// The directory and the name of a path.
pub fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

/// Whether the path lies where a further store may be mounted.
pub fn is_at_mount_point(path: &str) -> bool {
    MOUNT_POINTS.iter().any(|point| path.split('/').next() == Some(point))
}

impl Generator {
    fn one_in(&mut self, count: u64) -> bool {
        self.random.ratio(1, count)
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        self.random.pick(items).unwrap().clone()
    }

    fn file(&mut self) -> String {
        if !self.recent_files.is_empty() && !self.one_in(3) {
            return self.random.pick(&self.recent_files).unwrap().clone();
        }
        let name = self.pick(&FILES);
        self.file_named(name)
    }

    fn file_named(&mut self, name: &str) -> String {
        let path = join(self.pick(&DIRECTORIES), name);
        self.recent_files.insert(0, path.clone());
        self.recent_files.truncate(2);
        path
    }

    /// Never the root.
    fn directory(&mut self) -> String {
        match split(&self.file()) {
            ("", _) => self.pick(&DIRECTORIES[1..]).to_owned(),
            (directory, _) => directory.to_owned(),
        }
    }

    fn file_or_directory(&mut self) -> String {
        if self.one_in(4) { self.directory() } else { self.file() }
    }

    fn file_or_root(&mut self) -> String {
        if self.one_in(3) { String::new() } else { self.file() }
    }

    fn fresh(&mut self) -> Fresh {
        Fresh { is_large: self.random.ratio(self.large_percent, 100), is_private: self.one_in(4) }
    }

    fn writer(&mut self) -> Writer {
        self.pick(&[Writer::Redirect, Writer::Copy, Writer::CopyWithAttributes, Writer::MoveIn, Writer::Sed])
    }

    /// Two files. As with `mv FILE DIRECTORY`, they often have the same name.
    fn two_files(&mut self) -> (String, String) {
        let from = self.file();
        let name = if self.one_in(3) { self.pick(&FILES) } else { split(&from).1 };
        let to = self.file_named(name);
        (from, to)
    }

    fn copy(&mut self) -> User {
        let (from, to) = self.two_files();
        User::Copy { from, to }
    }

    fn rename(&mut self) -> User {
        let with_fs = self.one_in(5);
        if self.one_in(3) {
            let from = self.directory();
            let to = self.pick(&["a", "a/c", "b", "b/c", "c", "m/c", "n"]).to_owned();
            return User::Move { from, to, with_fs };
        }
        let (from, to) = self.two_files();
        User::Move { from, to, with_fs }
    }

    /// Moves a file to the same place in another store.
    fn move_across(&mut self) -> User {
        let from = self.file();
        let to = match from.split_once('/') {
            Some((_, below)) if is_at_mount_point(&from) => below.to_owned(),
            _ => format!("m/{from}"),
        };
        User::Move { from, to, with_fs: false }
    }

    /// One of the ways in which a user can part with the version of a file.
    fn use_of(&mut self, path: String) -> Step {
        Step::User(match self.random.below(6) {
            0 => User::MoveOut(path),
            1 => User::ReadThenUnlink(path),
            2 => User::Remove { path, with_fs: self.one_in(2) },
            3 => User::Write(path, self.writer(), self.fresh()),
            4 => User::Append(path),
            _ => User::Move { to: self.file_named(split(&path).1), from: path, with_fs: false },
        })
    }

    fn chmod(&mut self) -> User {
        if self.one_in(4) {
            User::Chmod(self.directory(), self.pick(&[0o700, 0o755]))
        } else {
            User::Chmod(self.file(), self.pick(&[0o600, 0o640, 0o644]))
        }
    }

    /// A relative link to another file.
    fn link<T>(&mut self, step: fn(String, String) -> T) -> T {
        let (target, path) = self.two_files();
        let to_root = "../".repeat(path.matches('/').count());
        step(path, format!("{to_root}{target}"))
    }

    fn outside_write(&mut self) -> Outsider {
        let rewrite = if self.one_in(2) { self.usual_rewrite } else { self.pick(&REWRITES) };
        Outsider::Write(self.file(), rewrite, self.fresh())
    }

    fn kill(&mut self) -> Step {
        let victim = self.pick(&[Victim::Leader, Victim::Leader, Victim::Worker, Victim::Mount]);
        Step::Kill { victim, delay_ms: self.pick(&[0, 3, 6, 10, 20, 60]) }
    }

    fn restore(&mut self) -> Step {
        let part = self.pick(&[Restored::All, Restored::All, Restored::Journals, Restored::Blocks]);
        Step::Restore { part, settles: !self.one_in(4) }
    }
}
