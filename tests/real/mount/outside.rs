//! A local store that other programs change, link into, or take away, while everyday programs use the mount.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::bash;
use crate::up::{Up, stormglass, until};

/// A cluster with its mount on `mnt`, over the directory `store`.
struct Mounted {
    up: Up,
    top: TempDir,
}

fn start(dir: &Path) -> Up {
    Up::start(dir, &["--store", "store", "--mount", "mnt"])
}

impl Mounted {
    /// The script fills the store first.
    fn after(script: &str) -> Self {
        let top = tempfile::tempdir().unwrap();
        bash(top.path(), &format!("umask 022; mkdir store; {script}"));
        Self { up: start(top.path()), top }
    }

    fn run(&self, script: &str) -> String {
        let program = env!("CARGO_BIN_EXE_stormglass");
        bash(self.top.path(), &format!("umask 022; fs() {{ '{program}' fs \"$@\" >/dev/null; }}; {script}"))
    }

    fn await_success(&self, script: &str) {
        let mut command = Command::new("bash");
        command.args(["-c", script]).current_dir(self.top.path());
        until(script, || command.status().unwrap().success().then_some(()));
    }

    /// Waits for all uploads, and runs the script on the stopped cluster.
    fn finish(self, script: &str) -> String {
        self.up.stop();
        bash(self.top.path(), script)
    }
}

#[test]
fn a_link_may_lead_anywhere() {
    let cache = Mounted::after("mkdir store/d; echo one >store/d/v1; ln -s $PWD/mnt/d/v1 store/d/latest");
    assert_eq!(cache.run("ls mnt/d; cat mnt/d/latest"), "latest\nv1\none\n");

    cache.run("ln -sfn $PWD/mnt/d/v2 mnt/d/latest; ln -s /proc/self/mounts mnt/mtab; ln -s $PWD/mnt/d mnt/gone");
    cache.run("rm mnt/gone; ln -s ../stormglass-data/server.json mnt/key");

    let read = stormglass(cache.top.path(), &["fs", "cat", "/key"]).output().unwrap();
    assert!(!read.status.success() && !String::from_utf8_lossy(&read.stdout).contains("server-"));
    assert_eq!(
        cache.finish("ls store; readlink store/mtab; basename $(readlink store/d/latest)"),
        "d\nkey\nmtab\n/proc/self/mounts\nv2\n"
    );
}

#[test]
fn a_program_that_only_writes_destroys_no_unseen_version() {
    let cache = Mounted::after("for name in emptied touched patched; do echo old >store/$name; done");
    cache.run("ls -l mnt; for file in store/*; do echo unseen >new; mv new $file; done");

    cache.run("truncate -s 0 mnt/emptied; touch mnt/touched; rm mnt/touched");
    cache.run("if echo x | dd of=mnt/patched conv=notrunc 2>/dev/null; then exit 1; fi");
    assert_eq!(cache.finish("cat store/emptied.conflict-* store/touched store/patched"), "unseen\n".repeat(3));
}

#[test]
fn a_new_leader_takes_no_lookalike_for_its_file() {
    let cache = Mounted::after("echo old >store/file; touch -d 2020-01-01 store/file");
    cache.run("cat mnt/file; fs free /file");
    cache.await_success("! grep -rqx old stormglass-data/worker-*");
    cache.run("echo new >new; touch -d 2020-01-01 new; mv new store/file");

    cache.up.kill(cache.up.leader());
    cache.run("fs loadMetadata /");
    cache.await_success("test $(cat mnt/file) = new");
    cache.up.stop();
}

#[test]
fn a_copied_store_keeps_its_files_and_is_accepted_once() {
    let cache = Mounted::after("mkdir store/d; echo a >store/d/a; echo b >store/d/b");
    cache.run("ls -lR mnt; cat mnt/d/a");

    let Mounted { up, top } = cache;
    up.stop();
    bash(top.path(), "mv store old; cp -a old store");
    let cache = Mounted { up: start(top.path()), top };

    assert_eq!(cache.run("cp -r mnt/d copy; cat copy/*"), "a\nb\n");
    cache.await_success(
        "m=$(echo store/.alluxio_ufs_persistence/store-*); test \"$(stat -c %y $m)\" = \"$(stat -c %z $m)\"",
    );
    cache.up.stop();
}

#[test]
fn an_edit_waits_in_the_cache_while_the_store_is_away() {
    let cache = Mounted::after("echo one >store/log; echo old >store/state");
    cache.run("cat mnt/log mnt/state; mv store disk; mkdir store");

    cache.run("echo two >>mnt/log; echo new >mnt/state; rmdir store; mv disk store");
    assert_eq!(cache.finish("cat store/*"), "one\ntwo\nnew\n");
}

#[test]
fn a_mode_that_the_cache_has_not_seen_only_narrows() {
    let cache = Mounted::after("for name in edited linked private; do echo one >store/$name; done");
    cache.run("cat mnt/edited; ls -l mnt; chmod 600 store/edited store/private; ln store/linked backup");

    cache.run("sed -i s/one/secret/ mnt/edited; chmod 600 mnt/linked; chmod u+x mnt/private");
    assert_eq!(cache.finish("stat -c %a store/{edited,linked,private}; cat store/edited"), "600\n600\n700\nsecret\n");
}

#[test]
fn a_file_whose_mode_has_changed_in_the_store_is_copied() {
    let cache = Mounted::after("mkdir store/d; echo one >store/d/a; echo two >store/d/b");
    cache.run("ls -lR mnt; chmod -R go-r store/d");

    assert_eq!(cache.run("cp -r mnt/d copy; cat copy/a copy/b; stat -c %a mnt/d/a"), "one\ntwo\n600\n");
    cache.up.stop();
}

#[test]
fn an_access_control_list_gives_nobody_more_after_an_edit() {
    let cache = Mounted::after(
        "mkdir store/plain; echo one >store/plain/shared; chmod 600 store/plain/shared
        setfacl -m u:1234:rw store/plain/shared; setfacl -d -m u:5000:r store",
    );
    cache.run("echo two >>mnt/plain/shared; umask 027; echo new >mnt/plain/new; echo new >mnt/inheriting");

    assert_eq!(
        cache.finish(
            "stat -c %a store/plain/{shared,new}; getfacl -cn store/plain/* store/inheriting | grep user:[0-9]"
        ),
        "600\n640\nuser:5000:r--\n"
    );
}

#[test]
fn a_change_of_one_hard_link_leaves_the_other_the_same_version() {
    let cache = Mounted::after("for d in moved closed; do mkdir store/$d; echo x >store/$d/a; ln store/$d/{a,b}; done");
    cache.run("ls -lR mnt; mv mnt/moved/{a,c}; chmod -R go-r mnt/closed; rm -r mnt/moved mnt/closed");

    assert_eq!(cache.finish("ls store"), "");
}

#[test]
fn a_bind_mount_of_a_part_of_the_store_is_refused() {
    // Only root may make one.
    let script =
        "mkdir store/sub data; test $UID != 0 && rmdir data && ln -s store/sub data || mount --bind store/sub data";
    let cache = Mounted::after(script);

    let url = format!("file://{}/data", cache.top.path().display());
    let refusal = stormglass(cache.top.path(), &["fs", "mount", "/data", &url]).output().unwrap();
    if fs::symlink_metadata(cache.top.path().join("data")).unwrap().is_dir() {
        cache.run("umount data");
    }
    assert!(String::from_utf8_lossy(&refusal.stdout).contains("overlaps"), "{refusal:?}");
    cache.up.stop();
}
