//! The mount dies, or a program that waits for it.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{bash, remounted};
use crate::up::{Up, stormglass, until};

/// How many mounts are stacked on the directory.
fn layers(point: &Path) -> usize {
    let point = format!(" {} ", point.to_str().unwrap().replace(' ', "\\040"));
    fs::read_to_string("/proc/self/mounts").unwrap().matches(&point).count()
}

#[test]
fn a_write_during_a_restart_fails_or_reaches_the_store() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, point) = (dir.path(), dir.path().join("m nt"));
    let up = Up::start(dir, &["--mount", "m nt"]);
    let mut closed = Vec::new();
    for (round, signal) in [Signal::SIGKILL, Signal::SIGTERM, Signal::SIGKILL].into_iter().enumerate() {
        if round == 0 {
            up.signal(up.leader(), Signal::SIGKILL);
        }
        up.signal("mount", signal);
        until("the mount's end", || fs::read_dir(&point).err());
        let name = format!("file-{round}");
        // Without root the directory is bare for some milliseconds, in which a write ends `up`.
        if bash(dir, "id -u") != "0\n" {
            remounted(&point);
        }
        until("a write", || (0..200).find_map(|_| fs::write(point.join(&name), "x").ok()));
        assert!((1..=2).contains(&layers(&point)));
        closed.push(name);
    }
    up.stop();
    assert_eq!((layers(&point), fs::read_dir(&point).unwrap().count()), (0, 0));
    assert!(closed.iter().all(|name| fs::read(dir.join("stormglass-data/store").join(name)).unwrap() == b"x"));
}

#[test]
fn a_mount_replaces_a_dead_one_and_leaves_neither_behind() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, point) = (dir.path(), dir.path().join("mnt"));
    let up = Up::start(dir, &[]);
    bash(dir, &format!("{} fs mkdir /there", env!("CARGO_BIN_EXE_stormglass")));
    for end in ["kill -9 $0", "kill $0", "kill -9 $0", "umount mnt || fusermount3 -u mnt"] {
        let mut mount = stormglass(dir, &["mount", "mnt"]).spawn().unwrap();
        until("the mount", || fs::read_dir(point.join("there")).ok().map(drop));
        bash(dir, &end.replace("$0", &mount.id().to_string()));
        let killed = !mount.wait().unwrap().success();
        assert_eq!((killed, layers(&point)), (end.contains("-9"), usize::from(killed)), "{end}");
    }
    up.stop();
}

/// A Python program that has run `first`, and waits for [`proceed`] to run `then`.
fn prepared(dir: &Path, first: &str, then: &str) -> Child {
    let program = format!("import os, signal\n{first}\nos.write(1, b'1'); os.read(0, 1); os.write(1, b'2')\n{then}");
    let mut command = Command::new("python3");
    command.args(["-c", &program]).current_dir(dir).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    child
}

/// Returns once the program sleeps in its next call.
fn proceed(program: &mut Child) {
    program.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
    program.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    let stat = format!("/proc/{}/stat", program.id());
    // Once the mount has declined an interrupt, the kernel waits for it killably, which shows as `D`.
    until("the call", || fs::read_to_string(&stat).ok().filter(|line| line.contains(") S ") || line.contains(") D ")));
}

#[test]
fn only_a_fatal_signal_ends_a_blocked_call() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let up = Up::start(dir, &["--mount", "mnt"]);
    bash(dir, "mkdir mnt/{a,b,c,d}");
    let write = |name| format!("f = os.open('mnt/{name}', os.O_CREAT | os.O_WRONLY); os.write(f, b'written')");
    let mut programs = [
        (Signal::SIGUSR1, "signal.signal(signal.SIGUSR1, lambda *_: 0)", "os.mkdir('mnt/a/made')"),
        (Signal::SIGKILL, "", "os.listdir('mnt/b')"),
        (Signal::SIGTERM, &write("c/synced"), "os.fsync(f)"),
        // The kernel closes the file for it.
        (Signal::SIGKILL, &write("d/closed"), "signal.pause()"),
    ]
    .map(|(signal, first, then)| (signal, prepared(dir, first, then)));
    let masters = |signal| ["master-1", "master-2", "master-3"].map(|name| up.signal(name, signal));
    masters(Signal::SIGSTOP);
    for (signal, program) in &mut programs {
        proceed(program);
        kill(Pid::from_raw(program.id().try_into().unwrap()), *signal).unwrap();
    }
    let [(_, mut survivor), killed @ ..] = programs;
    for (signal, mut program) in killed {
        assert_eq!(program.wait().unwrap().signal(), Some(signal as i32));
    }
    // Had the others waited for the end of their retries, this older call would have failed by now.
    assert!(survivor.try_wait().unwrap().is_none());
    masters(Signal::SIGCONT);
    assert!(survivor.wait().unwrap().success());
    until("the releases", || up.get("mount", "/metrics").filter(|all| all.contains("\nstormglass_mount_open_files 0")));
    assert_eq!(bash(dir, "cat mnt/c/synced mnt/d/closed"), "writtenwritten");
    up.stop();
}
