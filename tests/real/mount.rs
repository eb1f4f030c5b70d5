//! The mount, as the kernel and ordinary programs use it.

mod appends;
pub mod conservation;
mod deaths;
mod model;
mod outside;

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use stormglass_lab::base::Content;

use crate::up::{Up, stdout, stormglass, until};

fn bash(dir: &Path, script: &str) -> String {
    stdout(Command::new("bash").args(["-euc", script]).current_dir(dir).env("GIT_CONFIG_GLOBAL", "/dev/null"))
}

/// Returns once a live mount is on the directory.
fn remounted(point: &Path) {
    let device = |path: &Path| fs::metadata(path).ok().map(|found| found.dev());
    until("the new mount", || fs::read_dir(point).ok().filter(|_| device(point) != device(point.parent().unwrap())));
}

/// Each prints the same on a local disk and in the mount, and leaves the same files.
const USES: [&str; 13] = [
    "mkdir -m 2775 s; chgrp $(test $UID = 0 && echo 1234 || id -g) s; chmod g+s s; mkdir s/d; touch s/d/f; stat -c '%a %g' s/d s/d/f",
    "echo first >f; echo hi >f; echo more >>f; cat f",
    "seq 90000 >n; printf XY | dd of=n bs=1 seek=70000 conv=notrunc status=none; truncate -s 80000 n; truncate -s +9 n; cksum n",
    "touch -d 2020-01-02 t; chmod 750 t; cp -a t t2; stat -c '%a %Y %s' t2",
    "echo 1 >m1; echo 2 >m2; mv m1 m2; sed -i s/1/3/ m2; cat m2",
    "echo old >u; exec 3<u 4>>u; rm u; echo new >&4; cat <&3",
    "echo old >o; exec 3<o; echo new >o2; mv o2 o; cat o - <&3",
    "mkdir -p d/e; echo x >d/e/x; tar cf d.tar --mtime=@0 d; rm -r d; tar xf d.tar; rm d.tar; mv d moved; cat moved/e/x",
    "echo x >target; ln -s target l; readlink l; cat l; rm l",
    "mkdir full; touch full/x; rmdir full 2>&1 || mkdir full 2>&1 || true",
    "git init -q g; cd g; seq 9 >a; git add a; git -c user.name=x -c user.email=x@example.org commit -qm x; git fsck; rm -r .git",
    "python3 -c \"import sqlite3 as s; c = s.connect('db'); c.executescript('create table t(a); insert into t values(1)')
print(c.execute('select * from t').fetchall())\"",
    "exec 3>w; echo a >&3; /bin/true; echo b >&3; stat -c %s w; exec 3>&-; cat w",
];

#[test]
fn programs_see_what_they_see_on_a_local_disk() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, local, mount) = (dir.path(), dir.path().join("local"), dir.path().join("mnt"));
    fs::create_dir(&local).unwrap();
    let up = Up::start(dir, &["--mount", "mnt"]);
    for script in USES {
        assert_eq!(bash(&mount, script), bash(&local, script), "{script}");
    }
    up.stop();
    bash(dir, "diff -r -x .alluxio_ufs_persistence local stormglass-data/store");
    let up = Up::start(dir, &["--mount", "mnt"]);
    assert_eq!(bash(dir, "diff -r local mnt; stat -c '%a %Y' mnt/t"), bash(dir, "stat -c '%a %Y' local/t"));
    up.stop();
}

#[test]
fn a_write_outlives_the_leader_and_fsync_outlives_the_mount() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, content) = (dir.path(), Content::of("big", 1).bytes(0, 20 << 20));
    let up = Up::start(dir, &["--mount", "mnt"]);
    let mut file = File::create(dir.join("mnt/big")).unwrap();
    file.write_all(&content[..1 << 20]).unwrap();
    up.kill(up.leader());
    file.write_all(&content[1 << 20..]).unwrap();
    file.sync_all().unwrap();
    file.write_all(b"never synced").unwrap();
    up.kill("mount");
    drop(file);
    let read = until("the new mount", || fs::read(dir.join("mnt/big")).ok());
    assert!(read == content, "{} bytes", read.len());
    up.stop();
    assert!(fs::read(dir.join("stormglass-data/store/big")).unwrap() == content);
}

#[test]
fn two_mounts_see_what_the_other_has_closed() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, up) = (dir.path(), Up::start(dir.path(), &["--mount", "a"]));
    let mut second = stormglass(dir, &["mount", "b"]).spawn().unwrap();
    let length =
        |name: &str, length| until(name, || fs::metadata(dir.join(name)).ok().filter(|found| found.len() == length));
    let mut first = File::create(dir.join("a/log")).unwrap();
    first.write_all(b"one\n").unwrap();
    // Opened while the masters know it as empty.
    let mut late = until("the second mount", || File::options().append(true).open(dir.join("b/log")).ok());
    drop(first);
    length("b/log", 4);
    late.write_all(b"two\n").unwrap();
    drop(late);
    length("a/log", 8);
    assert_eq!(fs::read(dir.join("a/log")).unwrap(), b"one\ntwo\n");

    let reader = File::open(dir.join("a/log")).unwrap();
    bash(dir, "python3 -c 'import os; os.truncate(\"a/log\", 2)'");
    length("b/log", 2);
    bash(dir, ": >a/log");
    length("b/log", 0);
    drop(reader);
    bash(dir, &format!("kill {}", second.id()));
    assert!(second.wait().unwrap().success());
    up.stop();
}

#[test]
fn a_directory_of_other_programs_keeps_its_modes() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    bash(dir, "mkdir -m 755 store; echo true >store/run; chmod 750 store/run; echo x >store/gone");
    let up = Up::start(dir, &["--mount", "mnt", "--store", "store"]);
    bash(dir, "echo false >>mnt/run; mkdir mnt/new; echo x >mnt/new/file; rm store/gone; ! cat mnt/gone");
    up.stop();
    assert_eq!(bash(dir, "cd store; stat -c %a run new new/file; cat run"), "750\n755\n644\ntrue\nfalse\n");
    assert!(fs::read_to_string(dir.join("stormglass-data/logs/mount.log")).unwrap().contains("does not exist"));
}

#[test]
fn bytes_that_a_failed_close_dropped_are_not_read_back() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    bash(dir, "mkdir store; head -c 12M /dev/zero | tr '\\0' o >store/image");
    let up = Up::start(dir, &["--mount", "mnt", "--store", "store", "--quota", "8MB"]);
    bash(dir, "head -c 4096 /dev/zero | dd of=mnt/image bs=4096 conv=notrunc status=none && exit 1; true");
    until("the release", || up.get("mount", "/metrics").filter(|all| all.contains("\nstormglass_mount_open_files 0")));
    assert_eq!(bash(dir, "head -c 4 mnt/image"), "oooo");
    up.stop();
}

#[test]
fn an_append_after_a_failed_close_leaves_no_hole() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let up = Up::start(dir, &["--mount", "mnt", "--quota", "8MB"]);
    bash(
        dir,
        "echo first >mnt/log; dd if=/dev/zero of=mnt/log bs=1M count=12 oflag=append conv=notrunc status=none && exit 1; true",
    );
    // The `stat` renews the kernel's copy of the size, if it comes before the release.
    bash(dir, "stat mnt/log");
    until("the release", || up.get("mount", "/metrics").filter(|all| all.contains("\nstormglass_mount_open_files 0")));
    assert_eq!(bash(dir, "echo second >>mnt/log; cat mnt/log"), "first\nsecond\n");
    up.stop();
}

#[test]
fn a_local_worker_s_blocks_are_read_from_their_files_and_verified() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, content) = (dir.path(), Content::of("big", 1).bytes(0, 3 << 20));
    fs::create_dir(dir.join("store")).unwrap();
    fs::write(dir.join("store/big"), &content).unwrap();
    let up = Up::start(dir, &["--mount", "mnt", "--store", "store"]);
    let read = || bash(dir, "dd if=mnt/big iflag=nocache count=0 status=none; cmp mnt/big store/big");
    read();
    let blocks = dir.join("stormglass-data/worker-1/blocks");
    let block = until("the cached block", || fs::read_dir(&blocks).unwrap().next()).unwrap().path();
    let opens_it = "dd if=mnt/big iflag=nocache count=0 status=none; exec 3<mnt/big; head -c 1 <&3 >/dev/null";
    let open_files = || bash(dir, &format!("{opens_it}; ls -l /proc/{}/fd", up.member("mount").0));
    until("a direct read", || open_files().contains("worker-1/blocks/").then_some(()));
    let mut damaged = fs::read(&block).unwrap();
    damaged[2 << 20] ^= 1;
    fs::write(&block, damaged).unwrap();
    read();
    let refused = stormglass(dir, &["mount", "--worker-data", "stormglass-data/master-1", "other"]).output().unwrap();
    assert_eq!(refused.status.code(), Some(2), "{refused:?}");
    up.stop();
}

#[test]
fn a_name_that_renames_replace_can_always_be_opened() {
    let dir = tempfile::tempdir().unwrap();
    let up = Up::start(dir.path(), &["--mount", "mnt"]);
    let (name, next) = (dir.path().join("mnt/config"), dir.path().join("mnt/config.new"));
    fs::write(&name, [0; 100]).unwrap();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for version in 1..=40 {
                fs::write(&next, [version; 100]).unwrap();
                fs::rename(&next, &name).unwrap();
            }
        });
        while !writer.is_finished() {
            let read = fs::read(&name).unwrap();
            assert_eq!(read, [read[0]; 100]);
        }
    });
    up.stop();
}
