//! Seeded file operations on a mount and on a plain directory, while the cluster's processes are killed. Every result must be the
//! same, and so must the two trees and the drained store at the end.
//!
//! `MODEL_SEEDS=A..B` runs other seeds.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;
use stormglass_lab::base::{Content, Seed, Stream};

use crate::up::{Up, until};

const STEPS: usize = 600;
const STEPS_PER_KILL: usize = 150;
const HANDLES: u64 = 3;

/// Bytes to write, by their seed and length.
#[derive(Debug, Clone, Copy)]
struct Data(u64, u64);

#[derive(Debug)]
enum Op {
    Write(String, Data),
    Append(String, Data),
    Read(String),
    Stat(String),
    List(String),
    Chmod(String, u32),
    Mkdir(String),
    Rmdir(String),
    Unlink(String),
    Rename(String, String),
    Open(u64, String),
    WriteAt(u64, u64, Data),
    /// A write that begins so many bytes before the end.
    WriteNearEnd(u64, u64, Data),
    ReadAll(u64),
    Truncate(u64, u64),
    Sync(u64),
    Close(u64),
}

impl Data {
    /// Most are small; some leave the spool's memory, and a few span two chunks.
    fn draw(random: &mut Stream) -> Self {
        let most = *random.pick(&[10, 10, 5_000, 5_000, 400_000, 1_300_000]).unwrap();
        Self(random.bits(), random.range(1..=most))
    }

    fn bytes(self) -> Vec<u8> {
        Content::of("model", self.0).bytes(0, self.1 as usize).to_vec()
    }
}

impl Op {
    /// Few names, so that operations meet each other.
    fn draw(random: &mut Stream) -> Self {
        let dir = |random: &mut Stream| (*random.pick(&["a", "b", "c", "a/d", "b/d"]).unwrap()).to_owned();
        let file = |random: &mut Stream| {
            let parent = if random.ratio(1, 3) { ".".into() } else { dir(random) };
            format!("{parent}/{}", random.pick(&["x", "y"]).unwrap())
        };
        let any = |random: &mut Stream| if random.ratio(1, 4) { dir(random) } else { file(random) };
        let handle = random.below(HANDLES);
        match random.below(31) {
            0..=3 => Self::Write(file(random), Data::draw(random)),
            4..=6 => Self::Append(file(random), Data::draw(random)),
            7 | 8 => Self::Read(any(random)),
            9 => Self::Stat(any(random)),
            10 => Self::List(dir(random)),
            11 => Self::Chmod(any(random), *random.pick(&[0o700, 0o750, 0o777]).unwrap()),
            12 | 13 => Self::Mkdir(dir(random)),
            14 => Self::Rmdir(any(random)),
            15 => Self::Unlink(any(random)),
            16 | 17 => Self::Rename(file(random), any(random)),
            18 => Self::Rename(dir(random), dir(random)),
            19 | 20 => Self::Open(handle, file(random)),
            21 | 22 => Self::WriteAt(handle, random.below(500_000), Data::draw(random)),
            23 | 24 => Self::ReadAll(handle),
            25 => Self::Truncate(handle, random.below(3) * 200_000),
            26 => Self::Sync(handle),
            27 | 28 => Self::WriteNearEnd(handle, random.below(3) * random.below(100), Data::draw(random)),
            29 => Self::Truncate(handle, 1_000_000 + random.below(1_000_000)),
            _ => Self::Close(handle),
        }
    }
}

/// A directory, and the files that are open in it.
struct Side {
    root: PathBuf,
    handles: BTreeMap<u64, File>,
}

fn digest(bytes: &[u8]) -> String {
    format!("{} bytes, hash {:x}", bytes.len(), BuildHasherDefault::<DefaultHasher>::default().hash_one(bytes))
}

impl Side {
    /// What the program learns.
    fn apply(&mut self, op: &Op) -> io::Result<String> {
        let path = |name: &str| self.root.join(name);
        let handle = |number| self.handles.get(number).ok_or(io::ErrorKind::NotFound);
        match op {
            Op::Write(name, data) => fs::write(path(name), data.bytes())?,
            Op::Append(name, data) => {
                io::Write::write_all(&mut File::options().append(true).create(true).open(path(name))?, &data.bytes())?;
            }
            Op::Read(name) => return Ok(digest(&fs::read(path(name))?)),
            Op::Stat(name) => {
                let found = fs::metadata(path(name))?;
                return Ok(format!("{:o} {:?}", found.mode(), found.is_file().then_some(found.len())));
            }
            Op::List(name) => {
                let names = fs::read_dir(path(name))?.map(|entry| Ok(entry?.file_name()));
                return Ok(format!("{:?}", names.collect::<io::Result<std::collections::BTreeSet<_>>>()?));
            }
            Op::Chmod(name, mode) => fs::set_permissions(path(name), Permissions::from_mode(*mode))?,
            Op::Mkdir(name) => fs::create_dir(path(name))?,
            Op::Rmdir(name) => fs::remove_dir(path(name))?,
            Op::Unlink(name) => fs::remove_file(path(name))?,
            Op::Rename(from, to) => fs::rename(path(from), path(to))?,
            Op::Open(number, name) => {
                let file = File::options().read(true).write(true).open(path(name))?;
                self.handles.insert(*number, file);
            }
            Op::WriteAt(number, offset, data) => handle(number)?.write_all_at(&data.bytes(), *offset)?,
            Op::WriteNearEnd(number, back, data) => {
                let offset = handle(number)?.metadata()?.len().saturating_sub(*back);
                handle(number)?.write_all_at(&data.bytes(), offset)?;
            }
            Op::ReadAll(number) => {
                let mut bytes = vec![0; handle(number)?.metadata()?.len() as usize];
                handle(number)?.read_exact_at(&mut bytes, 0)?;
                return Ok(digest(&bytes));
            }
            Op::Truncate(number, length) => handle(number)?.set_len(*length)?,
            Op::Sync(number) => handle(number)?.sync_all()?,
            Op::Close(number) => drop(self.handles.remove(number)),
        }
        Ok(String::new())
    }
}

/// Every path with its content, and with its mode if `modes`.
fn tree(root: &Path, modes: bool) -> BTreeMap<PathBuf, String> {
    let (mut open, mut all) = (vec![root.to_owned()], BTreeMap::new());
    while let Some(dir) = open.pop() {
        for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            let found = fs::metadata(&path).unwrap();
            let content = if found.is_dir() { "directory".into() } else { digest(&fs::read(&path).unwrap()) };
            let mode = if modes { format!(", {:o}", found.mode()) } else { String::new() };
            all.insert(path.strip_prefix(root).unwrap().to_owned(), content + &mode);
            open.extend(found.is_dir().then_some(path));
        }
    }
    all.retain(|path, _| !path.starts_with(".alluxio_ufs_persistence"));
    all
}

fn run(seed: u64) {
    let dir = tempfile::tempdir().unwrap();
    let (dir, mut random) = (dir.path(), Seed(seed).stream("model", 0));
    super::bash(
        dir,
        "mkdir -p plain/a; echo stored >plain/a/x; seq 199999 >plain/y; chmod -R u=rwX,go=rX plain; cp -a plain store",
    );
    let up = Up::start(dir, &["--mount", "mnt", "--store", "store"]);
    let [mut plain, mut mount] = ["plain", "mnt"].map(|name| Side { root: dir.join(name), handles: BTreeMap::new() });
    let mut victims = ["leader", "worker-1", "mount", "master-2"];
    random.shuffle(&mut victims);
    let mut history = String::new();
    for step in 0..STEPS {
        if step % STEPS_PER_KILL == STEPS_PER_KILL / 2 {
            let victim = victims[step / STEPS_PER_KILL % victims.len()];
            history += &format!("kill {victim}\n");
            if victim == "mount" {
                mount.handles.values().for_each(|file| file.sync_all().unwrap());
                up.kill(victim);
                [&mut plain, &mut mount].into_iter().for_each(|side| side.handles.clear());
                super::remounted(&mount.root);
            } else {
                // The operations go on at once.
                let name = if victim == "leader" { up.leader() } else { victim };
                until(name, || up.get(name, "/health"));
                up.signal(name, Signal::SIGKILL);
            }
        }
        let op = Op::draw(&mut random);
        let [expected, found] = [&mut plain, &mut mount].map(|side| side.apply(&op).map_err(|error| error.to_string()));
        history += &format!("{op:?}: {expected:?}\n");
        assert_eq!(found, expected, "seed {seed}, after:\n{history}");
    }
    mount.handles.clear();
    assert_eq!(tree(&mount.root, true), tree(&plain.root, true), "seed {seed}, the mount after:\n{history}");
    up.stop();
    assert_eq!(tree(&dir.join("store"), false), tree(&plain.root, false), "seed {seed}, the store after:\n{history}");
}

#[test]
fn a_mount_and_its_store_follow_a_plain_directory() {
    let seeds = std::env::var("MODEL_SEEDS").unwrap_or_else(|_| "0..2".into());
    let (first, end) = seeds.split_once("..").expect("MODEL_SEEDS=A..B");
    (first.parse().unwrap()..end.parse().unwrap()).for_each(run);
}
