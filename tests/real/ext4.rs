//! The simulated `ext4` against the real one, on a loop device. A copy of the device's file is what a power loss would leave.
//!
//! The real state must be among the simulated ones, or the simulator would hide bugs. The simulator's worst state must have the same
//! names, or it would report losses that ext4 does not have. Its data must mostly be the same too: ext4 writes some pages early.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate};
use stormglass_lab::__private::{Allocation, PageCache};
use stormglass_lab::base::{HostId, Seed, SimTime, Stream};
use stormglass_lab::rt::backend::{Files, OpenFlags};
use stormglass_lab::world::disk::{DiskConfig, Disks, FileSystem};

const HOST: HostId = HostId(0);
const FILES: [&str; 4] = ["/a", "/b", "/d/a", "/d/b"];
const PAGE: u64 = 4096;
const SECTOR: usize = 512;
const PROGRAMS: u64 = 300;
/// Longer than a tick of the kernel's clock, so that each write changes its file's time.
const PAUSE: Duration = Duration::from_millis(11);

#[derive(Debug, Clone, Copy)]
enum Call {
    Append(usize),
    Overwrite,
    /// One sector at this offset, with `O_DIRECT`.
    Direct(u64),
    /// With `O_TRUNC`.
    Rewrite(usize),
    Truncate(u64),
    /// `fallocate` of the first page.
    Allocate,
    /// Of the first page.
    Punch,
    Rename(&'static str),
    Link(&'static str),
    Remove,
    MakeDirectory,
    Fsync,
    Fdatasync,
    SyncDirectory,
}

fn draw(rng: &mut Stream) -> (&'static str, Call) {
    let other = *rng.pick(&FILES).unwrap();
    let len = *rng.pick(&[30, 100, 600]).unwrap();
    let calls = [
        Call::Append(len),
        Call::Append(len),
        Call::Overwrite,
        Call::Rewrite(len),
        Call::Truncate(*rng.pick(&[0, 20, 5000]).unwrap()),
        Call::Rename(other),
        Call::Rename(other),
        Call::Link(other),
        *rng.pick(&[Call::Allocate, Call::Punch]).unwrap(),
        Call::Remove,
        Call::Fsync,
        Call::Fdatasync,
        Call::SyncDirectory,
    ];
    (*rng.pick(&FILES).unwrap(), *rng.pick(&calls).unwrap())
}

#[repr(align(4096))]
struct Aligned([u8; SECTOR]);

fn on_real(root: &Path, name: &str, call: Call, byte: u8) -> io::Result<()> {
    let path = root.join(&name[1..]);
    let open = || File::options().write(true).open(&path);

    match call {
        Call::Append(len) => File::options().append(true).create(true).open(&path)?.write_all_at(&vec![byte; len], 0),
        Call::Overwrite => open()?.write_all_at(&[byte; 10], 0),
        Call::Direct(offset) => {
            let file = File::options().write(true).custom_flags(libc::O_DIRECT).open(&path)?;
            file.write_all_at(&Aligned([byte; SECTOR]).0, offset)
        }
        Call::Rewrite(len) => fs::write(&path, vec![byte; len]),
        Call::Truncate(len) => open()?.set_len(len),
        Call::Allocate => Ok(fallocate(open()?, FallocateFlags::empty(), 0, PAGE)?),
        Call::Punch => Ok(fallocate(open()?, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, 0, PAGE)?),
        Call::Rename(to) => fs::rename(&path, root.join(&to[1..])),
        Call::Link(to) => fs::hard_link(&path, root.join(&to[1..])),
        Call::Remove => fs::remove_file(&path),
        Call::MakeDirectory => fs::create_dir(&path),
        Call::Fsync => open()?.sync_all(),
        Call::Fdatasync => open()?.sync_data(),
        Call::SyncDirectory => File::open(root)?.sync_all(),
    }
}

fn on_simulated(disks: &Disks, path: &str, call: Call, byte: u8) -> io::Result<()> {
    match call {
        Call::Rename(to) => return disks.rename(HOST, path, to).result,
        Call::Link(to) => return disks.hard_link(HOST, path, to).result,
        Call::Remove => return disks.remove_file(HOST, path).result,
        Call::MakeDirectory => return disks.create_dir(HOST, path).result,
        Call::SyncDirectory => return disks.sync_end(disks.sync_dir_begin(HOST, "/").result?),
        _ => {}
    }

    let append = matches!(call, Call::Append(_));
    let truncate = matches!(call, Call::Rewrite(_));
    let file = disks
        .open(
            HOST,
            path,
            OpenFlags { write: true, append, truncate, create: append || truncate, ..OpenFlags::default() },
        )
        .result?;
    match call {
        Call::Append(len) | Call::Rewrite(len) => _ = disks.write_at(file, 0, &vec![byte; len]).result?,
        Call::Overwrite => _ = disks.write_at(file, 0, &[byte; 10]).result?,
        Call::Direct(offset) => {
            disks.write_at(file, offset, &[byte; SECTOR]).result?;
            PageCache(disks).note_direct_write(disks.id_of(file)?, offset as usize..offset as usize + SECTOR)?;
        }
        Call::Truncate(len) => disks.set_len(file, len).result?,
        Call::Allocate | Call::Punch => {
            let zeroes = matches!(call, Call::Punch);
            PageCache(disks).allocate(file, 0, PAGE, Allocation { reserves: !zeroes, zeroes, grows: !zeroes }).result?;
        }
        _ => disks.sync_end(disks.sync_begin(file, matches!(call, Call::Fdatasync)).result?)?,
    }

    disks.close(file);
    Ok(())
}

/// The files, each as runs of equal bytes: the byte, and how many.
type State = BTreeMap<&'static str, Vec<(u8, usize)>>;

fn state(read: impl Fn(&str) -> Option<Vec<u8>>) -> State {
    let runs = |bytes: Vec<u8>| bytes.chunk_by(u8::eq).map(|run| (run[0], run.len())).collect();
    FILES.into_iter().filter_map(|name| Some((name, runs(read(name)?)))).collect()
}

fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?} has failed; this test needs root and loop devices");
}

struct Mounted(PathBuf);

impl Mounted {
    /// Only syncs commit the journal, however slow this machine is.
    fn new(device: &Path) -> Self {
        let at = device.with_extension("mount");
        fs::create_dir(&at).unwrap();
        run(Command::new("mount").args(["-t", "ext4", "-o", "loop,commit=600"]).args([device, &at]));
        Self(at)
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        run(Command::new("umount").arg(&self.0));
    }
}

/// Runs the calls on both. Returns what the real device holds, and the simulated file system.
fn run_both(calls: &[(&'static str, Call)]) -> (State, FileSystem) {
    let folder = tempfile::tempdir().unwrap();
    let device = folder.path().join("device");
    File::create(&device).unwrap().set_len(16 << 20).unwrap();
    run(Command::new("mkfs.ext4").args(["-q", "-b", "4096", "-I", "256", "-E", "lazy_itable_init=0"]).arg(&device));
    let real = Mounted::new(&device);

    let disks = Disks::new(Seed(0), || SimTime::ZERO, || None);
    disks.behave_as_ext4();
    let disk = disks.add_disk(DiskConfig::default());
    disks.mount(HOST, "/", disk).unwrap();

    for (&(path, call), byte) in calls.iter().zip(1..) {
        let errno = |result: io::Result<()>| result.map_err(|error| error.raw_os_error());
        assert_eq!(
            errno(on_simulated(&disks, path, call, byte)),
            errno(on_real(&real.0, path, call, byte)),
            "{calls:?}"
        );
        std::thread::sleep(PAUSE);
    }

    let copy = folder.path().join("copy");
    run(Command::new("cp").args([&device, &copy]));
    let recovered = Mounted::new(&copy);
    (state(|name| fs::read(recovered.0.join(&name[1..])).ok()), disks.file_system(disk).unwrap())
}

/// What each sequence has beside its drawn calls.
#[derive(Clone, Copy)]
enum Extra {
    Nothing,
    DirectWrite,
    /// A truncation into the data, and a later commit.
    Shortening,
}

/// Fails unless the model allows each real state. Returns how many of those states are the model's worst ones.
fn compare(programs: u64, extra: Extra) -> u32 {
    let mut wrong = Vec::new();
    let mut equal = 0;

    for seed in 0..programs {
        let mut rng = Seed(seed).stream("calls", 0);
        let mut calls = vec![
            ("/d", Call::MakeDirectory),
            ("/a", Call::Append(100)),
            ("/a", Call::Fsync),
            ("/b", Call::Append(100)),
        ];
        calls.extend((0..3 + seed % 8).map(|_| draw(&mut rng)));
        match extra {
            Extra::Nothing => {}
            Extra::DirectWrite => {
                let write = (*rng.pick(&["/a", "/b"]).unwrap(), Call::Direct(*rng.pick(&[0, PAGE]).unwrap()));
                calls.insert(rng.range(4..=calls.len() as u64) as usize, write);
            }
            Extra::Shortening => {
                calls.insert(rng.range(4..=calls.len() as u64) as usize, ("/b", Call::Truncate(20)));
                calls.push(("/d", Call::SyncDirectory));
            }
        }

        let (real, simulated) = run_both(&calls);
        let mut states = simulated
            .crash_states(100_000)
            .map(|fs| state(|name| fs.contents(name).ok().map(<[u8]>::to_vec)))
            .peekable();
        let worst = states.peek().unwrap().clone();
        equal += u32::from(worst == real);

        if !worst.keys().eq(real.keys()) || !states.any(|state| state == real) {
            wrong.push(format!("seed {seed}: {calls:?}\n  real:  {real:?}\n  worst: {worst:?}"));
        }
    }

    assert!(wrong.is_empty(), "{} programs differ:\n{}", wrong.len(), wrong.join("\n"));
    equal
}

#[test]
#[expect(clippy::disallowed_macros, reason = "the manual quotes the count")]
fn a_power_loss_leaves_what_it_leaves_on_real_ext4() {
    let equal = compare(PROGRAMS, Extra::Nothing);

    println!("{equal} of {PROGRAMS} real states are the worst simulated ones");
    assert!(
        u64::from(equal) * 10 >= PROGRAMS * 9,
        "only {equal} of {PROGRAMS} real states are the worst simulated ones"
    );
}

/// The real device keeps a direct write, which the model's worst state loses. So only the set of states is compared.
#[test]
fn the_model_allows_what_real_ext4_keeps_of_a_direct_write() {
    compare(PROGRAMS / 3, Extra::DirectWrite);
}

/// A commit writes the new length of a file, and none of its pages that lack a block.
#[test]
fn the_model_allows_what_real_ext4_keeps_of_a_shortened_file() {
    compare(PROGRAMS / 3, Extra::Shortening);
}
