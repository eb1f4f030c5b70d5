//! Changes at the end of a large file, whose versions share their blocks.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use stormglass_lab::base::Content;

use super::bash;
use crate::up::{Up, stdout, stormglass, until};

/// One whole block and a part of another.
const LENGTH: usize = 20 << 20;

/// A mount at `a` whose file `log` came from the store and is cached, and the file's content.
fn cached(dir: &Path) -> (Up, Vec<u8>) {
    let content = Content::of("log", 1).bytes(0, LENGTH).to_vec();
    fs::create_dir(dir.join("store")).unwrap();
    fs::write(dir.join("store/log"), &content).unwrap();
    let up = Up::start(dir, &["--mount", "a", "--store", "store"]);
    bash(dir, "cmp a/log store/log");
    let listing = || String::from_utf8(stormglass(dir, &["fs", "ls", "/log"]).output().unwrap().stdout).unwrap();
    until("the blocks", || listing().contains("100%").then_some(()));
    (up, content)
}

fn blocks(dir: &Path) -> Vec<PathBuf> {
    bash(dir, "find stormglass-data -path '*/blocks/*' -type f -size +1000k | sort")
        .lines()
        .map(|path| dir.join(path))
        .collect()
}

fn append(path: &Path, content: &mut Vec<u8>, line: &str) {
    let mut file = File::options().append(true).open(path).unwrap();
    file.write_all(line.as_bytes()).unwrap();
    content.extend(line.bytes());
}

#[test]
fn appends_write_no_large_block_again() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, (up, mut content)) = (dir.path(), cached(dir.path()));
    let before = blocks(dir);
    for line in 0..20 {
        append(&dir.join("a/log"), &mut content, &format!("line {line}\n"));
    }
    assert_eq!((before.len(), blocks(dir)), (2, before));
    up.kill("worker-1");
    bash(dir, "dd if=a/log iflag=nocache count=0 status=none");
    assert!(fs::read(dir.join("a/log")).unwrap() == content);
    up.stop();
    assert!(fs::read(dir.join("store/log")).unwrap() == content);
}

#[test]
fn a_shared_block_that_is_damaged_is_uploaded_from_the_older_object() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, (up, mut content)) = (dir.path(), cached(dir.path()));
    File::options().write(true).open(&blocks(dir)[0]).unwrap().write_all_at(b"damage", 100_000).unwrap();
    append(&dir.join("a/log"), &mut content, "line\n");
    up.stop();
    assert!(fs::read(dir.join("store/log")).unwrap() == content);
}

/// Runs a command between a write and its `close`. It is a process of its own and starts the shell first, because a fork closes its copy
/// of an open file, which publishes that.
const WRITE_AROUND: &str = "
import os, subprocess, sys
shell = subprocess.Popen(['bash', '-c', 'read -r _; ' + sys.argv[1]], stdin=subprocess.PIPE)
file = os.open('a/log', os.O_WRONLY | os.O_APPEND)
os.write(file, b'line\\n')
shell.communicate()
assert shell.returncode == 0
os.close(file)
";

#[test]
fn the_last_close_wins_whatever_happens_after_its_write() {
    for meanwhile in [
        "echo other >b/log",
        "rm b/log",
        "echo other >>b/log",
        "\"$PROGRAM\" fs free /log",
        "rm $(find stormglass-data -path '*/blocks/*' -type f | head -n 1); kill -9 $WORKER",
    ] {
        let dir = tempfile::tempdir().unwrap();
        let (dir, (up, mut content)) = (dir.path(), cached(dir.path()));
        let mut second = stormglass(dir, &["mount", "b"]);
        let program = second.get_program().to_owned();
        let mut second = second.spawn().unwrap();
        until("the second mount", || fs::metadata(dir.join("b/log")).ok());
        let mut writer = Command::new("python3");
        writer.args(["-c", WRITE_AROUND, meanwhile]).current_dir(dir);
        stdout(writer.env("PROGRAM", program).env("WORKER", up.member("worker-1").0.to_string()));
        content.extend(b"line\n");
        bash(dir, &format!("kill {}", second.id()));
        assert!(second.wait().unwrap().success());
        up.stop();
        assert!(fs::read(dir.join("store/log")).unwrap() == content, "{meanwhile}");
    }
}
