//! The under-stores of a real process.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use stormglass_cache::ufs::{Expendable, Modes, Removal, Target, UfsError, UnderStore};
use stormglass_cache::wire::{Attributes, MountInfo, MountOptions, UfsRef};
use stormglass_cache_serve::stores::AllStores;

use crate::stores::table::Leader;

const UPLOADS: &str = ".alluxio_ufs_persistence";

fn run<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

/// A directory `store` that is mounted, with its marker.
struct Directory {
    top: tempfile::TempDir,
    stores: AllStores,
}

impl Directory {
    fn new() -> Self {
        let directory = Self { top: tempfile::tempdir().unwrap(), stores: AllStores::default() };
        directory.write(&format!("{UPLOADS}/marker"), "");

        let mut options = MountOptions::default();
        options.options.insert(MountOptions::STORE_MARKER.into(), "marker".into());
        directory.stores.learn(&[MountInfo { path: "/".into(), url: directory.url(""), read_only: false, options }]);
        directory
    }

    fn at(&self, name: &str) -> PathBuf {
        self.top.path().join("store").join(name)
    }

    fn url(&self, name: &str) -> String {
        format!("file://{}", self.at(name).display())
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.at(name).parent().unwrap()).unwrap();
        fs::write(self.at(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.at(name)).unwrap()
    }

    fn leader(&self, name: &str) -> Leader<'_> {
        run(Leader::of(&self.stores, &self.url(""), name)).unwrap()
    }

    fn version(&self, name: &str) -> Expendable {
        Expendable::recognized(&self.url(name), &run(self.stores.stat(&self.url(name))).unwrap())
    }
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o7777
}

fn with_mode(mode: u16) -> Attributes {
    Attributes { mode: Some(mode), ..Attributes::default() }
}

#[test]
fn nothing_outside_the_mounts_is_changed_or_fetched() {
    let store = Directory::new();
    store.write("v2", "other");
    store.write("../outside/file", "kept");
    symlink("../outside", store.at("linked")).unwrap();
    let leader = store.leader("term");

    let outside = format!("file://{}/outside/file", store.top.path().display());
    let beyond = run(store.stores.stat(&store.url("linked/file"))).unwrap();
    let unmounted = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    for refused in [
        run(leader.remove(&store.url("linked/file"))),
        run(leader.copy(&store.url("v2"), &store.url("linked/file"))).map(drop),
        run(store.stores.read(&store.url("linked/file"), &beyond.fingerprint, 0, 1)).map(drop),
        run(store.stores.read(&outside, "", 0, 1)).map(drop),
        run(store.stores.read(&format!("http://{}/file", unmounted.local_addr().unwrap()), "", 0, 1)).map(drop),
    ] {
        assert!(matches!(refused, Err(UfsError::Refused { .. })), "{refused:?}");
    }

    run(leader.store.prune(&leader.folder, &store.url("linked/"))).unwrap();
    run(leader.remove(&store.url("linked"))).unwrap();
    assert_eq!(store.read("../outside/file"), "kept");
    assert!(!store.at("linked").exists());
}

#[test]
fn what_no_listing_shows_is_named_and_survives_pruning() {
    let store = Directory::new();
    for top in ["empty", "latin"] {
        fs::create_dir_all(store.at(top).join("inner")).unwrap();
    }
    let unlisted = store.at("latin/inner").join(OsStr::from_bytes(b"caf\xe9"));
    fs::write(&unlisted, "kept").unwrap();
    assert_eq!(run(store.stores.list_unusable(&store.url("latin/inner/"))).unwrap()[0].name, "caf\\xe9");

    let leader = store.leader("term");
    for top in ["empty/", "latin/"] {
        run(leader.store.prune(&leader.folder, &store.url(top))).unwrap();
    }
    assert!(unlisted.exists() && !store.at("empty").exists());
}

#[test]
fn the_kernel_refuses_every_change_of_a_deposed_leader() {
    let store = Directory::new();
    for name in ["file", "other", "dir/inner"] {
        store.write(name, name);
    }
    fs::create_dir(store.at("empty")).unwrap();
    let Leader { store: deposed, folder, .. } = store.leader("first");
    let upload = run(store.leader("first-upload").upload("late".into())).unwrap();
    store.leader("second");

    let file = store.version("file");
    let over = Target::Over(file.clone());
    let modes = Modes::default();
    let directory = UfsRef { url: store.url("dir/"), fingerprint: String::new() };
    for late in [
        run(deposed.remove(&folder, &[file])).map(drop),
        run(deposed.land(&folder, &upload, &over, &modes)).map(drop),
        run(deposed.rename(&folder, &store.url("other"), &over, &modes)).map(drop),
        run(deposed.rename(&folder, &store.url("other"), &Target::Free(store.url("new")), &modes)).map(drop),
        run(deposed.copy(&folder, &store.url("other"), &Target::Free(store.url("new")))).map(drop),
        run(deposed.rename_directory(&folder, &store.url("dir/"), &store.url("new/"), &modes)),
        run(deposed.make_dir(&folder, &store.url("new/"), &modes)),
        run(deposed.remove_directories(&folder, &[store.url("empty/")])),
        run(deposed.set_attributes(&folder, &directory, &with_mode(0o777))).map(drop),
    ] {
        assert!(matches!(late, Err(UfsError::Unavailable { .. })), "{late:?}");
    }

    assert_eq!(["file", "other", "dir/inner"].map(|name| store.read(name)), ["file", "other", "dir/inner"]);
    assert!(store.at("empty").exists() && !store.at("new").exists() && mode(&store.at("dir")) != 0o777);
}

#[test]
fn the_next_leader_keeps_a_file_that_a_dead_one_had_no_right_to_destroy() {
    let store = Directory::new();
    store.leader("dead");
    store.write("expendable", "expendable");
    let found = fs::metadata(store.at("expendable")).unwrap();
    let identity = format!("{:x}-{:x}.{:x}-{:x}", found.ino(), found.mtime(), found.mtime_nsec(), found.len());
    fs::rename(store.at("expendable"), store.at(&format!("{UPLOADS}/dead/1+{identity}"))).unwrap();
    store.write(&format!("{UPLOADS}/dead/2+{identity}"), "unseen");

    store.leader("next");
    let mut names: Vec<String> = run(store.stores.list(&store.url(""))).unwrap().into_iter().map(|e| e.name).collect();
    names.retain(|name| name != UPLOADS);

    assert!(matches!(&names[..], [only] if only.starts_with("rescued.conflict-")), "{names:?}");
    assert_eq!(store.read(&names[0]), "unseen");
    assert!(!store.at(&format!("{UPLOADS}/dead")).exists());
}

#[test]
fn a_rewrite_with_the_old_length_and_time_is_another_version() {
    let store = Directory::new();
    store.write("file", "old");
    let old = run(store.stores.stat(&store.url("file"))).unwrap();
    let modified = fs::metadata(store.at("file")).unwrap().modified().unwrap();

    // The kernel's clock for files advances in ticks.
    while run(store.stores.stat(&store.url("file"))).unwrap().fingerprint == old.fingerprint {
        store.write("file", "new");
        fs::File::options().write(true).open(store.at("file")).unwrap().set_modified(modified).unwrap();
    }

    let read = run(store.stores.read(&store.url("file"), &old.fingerprint, 0, 3));
    let removal = run(store.leader("term").remove_version(Expendable::recognized(&store.url("file"), &old)));
    assert!(matches!((read, removal), (Err(UfsError::Changed(_)), Ok(Removal::Spared(_)))));
}

#[test]
fn all_hard_links_of_a_file_can_be_removed() {
    let store = Directory::new();
    store.write("one", "shared");
    fs::hard_link(store.at("one"), store.at("two")).unwrap();

    let leader = store.leader("term");
    for version in ["one", "two"].map(|name| store.version(name)) {
        assert_eq!(run(leader.remove_version(version)), Ok(Removal::Gone));
    }
}

#[test]
fn a_store_without_its_marker_is_neither_read_nor_changed() {
    let store = Directory::new();
    let leader = store.leader("term");
    fs::rename(store.at(""), store.top.path().join("disk")).unwrap();
    fs::create_dir(store.at("")).unwrap();

    for away in [
        run(store.stores.list(&store.url(""))).map(drop),
        run(store.stores.stat(&store.url("file"))).map(drop),
        run(leader.upload("new".into())).map(drop),
        run(Leader::of(&store.stores, &store.url(""), "next")).map(drop),
    ] {
        assert!(matches!(away, Err(UfsError::Unavailable { .. })), "{away:?}");
    }
    assert_eq!(fs::read_dir(store.at("")).unwrap().count(), 0);
}

#[test]
fn modes_and_links_are_stored_and_listed_as_they_are() {
    let store = Directory::new();
    let leader = store.leader("term");
    let land = |name: &str, modes: &Modes| {
        let upload = run(leader.upload("secret".into())).unwrap();
        run(leader.store.land(&leader.folder, &upload, &Target::Free(store.url(name)), modes)).unwrap()
    };

    let token = land("private/token", &Modes { own: with_mode(0o600), above: vec![with_mode(0o700)] });
    land("program", &Modes { own: with_mode(0o4755), above: Vec::new() });
    assert_eq!(["private", "private/token", "program"].map(|name| mode(&store.at(name))), [0o700, 0o600, 0o755]);
    assert_eq!(token.attributes, with_mode(0o600));

    // A renamed file keeps its own mode, and a link stays a link.
    fs::set_permissions(store.at("program"), fs::Permissions::from_mode(0o644)).unwrap();
    symlink("../program", store.at("private/link")).unwrap();
    for (from, to) in [("private/token", "program"), ("private/link", "link")] {
        let place = run(leader.target(&store.url(to))).unwrap();
        run(leader.store.rename(&leader.folder, &store.url(from), &place, &Modes::default())).unwrap();
    }
    assert_eq!(mode(&store.at("program")), 0o600);
    assert_eq!(run(store.stores.stat(&store.url("link"))).unwrap().attributes.link.as_deref(), Some("../program"));
    assert_eq!(fs::read_dir(store.at("private")).unwrap().count(), 0);

    assert_eq!(
        ["private", "private/", "free"].map(|name| run(store.stores.admit(&store.url(name))).is_ok()),
        [false, true, true]
    );
}

#[test]
fn a_write_that_could_never_be_uploaded_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let url = |name: &str| format!("file://{}", dir.path().join(name).display());
    let stores = AllStores::default();
    stores.learn(&[MountInfo { path: "/".into(), url: url(""), read_only: false, options: MountOptions::default() }]);
    let admits = |name: &str| run(stores.admit(&url(name))).is_ok();
    fs::write(dir.path().join("file"), "").unwrap();

    let too_long = format!("{}f", "directory/".repeat(409));
    assert_eq!(["file", "new/dir/file"].map(admits), [true; 2]);
    assert_eq!(["file/", "file/below", "file/far/below", &too_long].map(admits), [false; 4]);

    // Uploads pass through a directory of this name.
    fs::write(dir.path().join(".alluxio_ufs_persistence"), "").unwrap();
    assert!(!admits("file"));
}
