//! What `up` does about a data directory that has lost journals, and about a store that is not the one it used.

use super::*;

fn run(dir: &Path, line: &str) -> String {
    stdout(&mut stormglass(dir, &line.split(' ').collect::<Vec<_>>()))
}

#[test]
fn a_lost_majority_of_journals_is_named_with_the_way_back() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let remove = |master: &str| fs::remove_dir_all(dir.join("stormglass-data").join(master)).unwrap();
    let up = Up::start(dir, &[]);
    run(dir, "fs mkdir /kept");
    run(dir, "fs touch /kept/file");
    up.stop();

    remove("master-1");
    remove("master-2");
    let refused = stormglass(dir, &["up"]).output().unwrap();
    let said = String::from_utf8(refused.stderr).unwrap();
    assert!(refused.status.code() == Some(2) && said.contains("(master-1, master-2)"), "{said}");

    let commands: Vec<&str> = said.lines().filter(|line| line.starts_with("  ")).collect();
    stdout(Command::new("sh").args(["-ec", &commands.join("\n")]));
    let up = Up::start(dir, &[]);
    assert!(run(dir, "fs ls /kept").contains("/kept/file"));
    up.stop();

    for master in ["master-1", "master-2", "master-3"] {
        remove(master);
    }
    fails(dir, "up", 2, "up --data NEW --store STORE");
}

#[test]
fn another_directory_is_taken_for_the_store_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::create_dir_all(dir.join("store/sub")).unwrap();
    fs::write(dir.join("store/sub/old"), "from the store").unwrap();
    Up::start(dir, &["--store", "store"]).stop();

    // An earlier release has not noted its store.
    fs::remove_file(dir.join("stormglass-data/stores.json")).unwrap();
    fs::remove_dir_all(dir.join("store/.alluxio_ufs_persistence")).unwrap();
    let up = Up::start(dir, &[]);
    assert!(run(dir, "fs ls /sub").contains("/sub/old"));
    up.stop();

    stdout(
        Command::new("sh").args(["-c", "mkdir snapshot && cp -a stormglass-data/master-? snapshot"]).current_dir(dir),
    );
    fs::rename(dir.join("store"), dir.join("moved")).unwrap();
    fails(dir, "up", 2, "it is missing");
    fs::create_dir(dir.join("store")).unwrap();
    fails(dir, "up --store store", 2, "it is empty");
    fails(dir, "up --store moved --store-moved", 2, "rename or remove it first");
    assert!(files(&dir.join("store")).is_empty());

    fs::remove_dir(dir.join("store")).unwrap();
    let up = Up::start(dir, &["--store", "moved", "--store-moved"]);
    assert_eq!(run(dir, "fs cat /sub/old"), "from the store");
    run(dir, "fs touch /sub/new");
    up.stop();
    assert!(dir.join("moved/sub/new").exists());

    fs::remove_dir_all(dir.join("moved/.alluxio_ufs_persistence")).unwrap();
    fails(dir, "up", 2, "it lacks .alluxio_ufs_persistence/store-");
    Up::start(dir, &["--store-moved"]).stop();
    fs::rename(dir.join("moved"), dir.join("away")).unwrap();
    fails(dir, "up", 2, "moved is not the store");

    let restore = "mv away moved && mkdir store && rm -r stormglass-data/master-? && mv snapshot/* stormglass-data";
    stdout(Command::new("sh").args(["-c", restore]).current_dir(dir));
    fails(dir, "up", 2, "but the cluster last used");
}

#[test]
fn up_names_what_a_restore_brings_back_and_nothing_of_an_unpacked_store() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let shell = |line: &str| stdout(Command::new("sh").args(["-ec", line]).current_dir(dir));
    shell("mkdir -p store/sub && echo 1 >store/sub/weights && echo 2 >store/kept");

    let up = Up::start(dir, &["--store", "store"]);
    run(dir, "fs load /");
    up.stop();

    // The store loses a directory, and `tar` drops the nanoseconds of the other file.
    shell("rm -r store/sub && tar -cf store.tar store && rm -r store && tar -xf store.tar");
    let up = Up::start(dir, &[]);
    until("the missing file's name", || up.said().contains("/sub/weights").then_some(()));
    assert!(!run(dir, "fs checkConsistency /").contains("/kept"));
    fails(dir, "fs free /sub", 255, "the under-store lacks it");

    run(dir, "fs persist /");
    assert_eq!(fs::read_to_string(dir.join("store/sub/weights")).unwrap(), "1\n");
    assert_eq!(run(dir, "fs cat /sub/weights"), "1\n");
    assert!(run(dir, "fs checkConsistency /").contains("is consistent"));
    up.stop();
}

#[test]
fn a_twin_is_no_copy_and_a_directory_that_has_moved_can_be_unmounted() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let shell = |line: &str| stdout(Command::new("sh").args(["-ec", line]).current_dir(dir));
    shell("mkdir store old && echo 1 >store/target && echo 2 >store/twin && touch -r store/target store/twin");
    shell("echo 3 >old/file");

    let up = Up::start(dir, &["--store", "store"]);
    run(dir, &format!("fs mount /extra file://{}", dir.join("old").display()));
    run(dir, "fs load /");
    up.stop();

    shell("mv store/twin store/target && mv old new");
    let up = Up::start(dir, &["--store-moved"]);
    assert!(run(dir, "fs checkConsistency /target").contains("replaced"));
    fails(dir, "fs free /target", 255, "the under-store lacks it");

    fails(dir, "fs unmount /extra", 2, "may be in the cache alone, such as /extra/file");
    run(dir, "fs unmount -f /extra");
    run(dir, &format!("fs mount /extra file://{}", dir.join("new").display()));
    assert_eq!(run(dir, "fs cat /extra/file"), "3\n");
    up.stop();
}

#[test]
fn a_twin_in_an_unpacked_store_is_told_by_its_content() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let shell = |line: &str| stdout(Command::new("sh").args(["-ec", line]).current_dir(dir));
    shell("mkdir store && echo 1 >store/target && echo 3 >store/other");

    let up = Up::start(dir, &["--store", "store"]);
    run(dir, "fs load /");
    up.stop();

    // The journal has never known the twin.
    shell("echo 2 >twin && touch -r store/target twin && mv twin store/target");
    shell("tar cf store.tar store && mv store original && tar xf store.tar");
    let up = Up::start(dir, &["--store-moved"]);
    let report = run(dir, "fs checkConsistency /");
    assert!(report.contains("/target") && !report.contains("/other"), "{report}");
    fails(dir, "fs free /target", 255, "the under-store lacks it");
    up.stop();
}

#[test]
fn a_stored_list_of_stores_opens() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    run(dir, "serve init --masters 127.0.0.1:19998 stormglass-data");
    fs::create_dir_all(dir.join("stormglass-data/master-1/log/entries")).unwrap();
    fs::write(dir.join("stormglass-data/master-1/joined"), "").unwrap();
    fs::write(dir.join("stormglass-data/stores.json"), include_str!("stores-1.json")).unwrap();

    fails(dir, "up", 2, "/nowhere/results is not the store that stormglass-data has used for /: it is missing");
}
