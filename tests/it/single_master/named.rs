//! The cache deletes only what its user has named, whatever has happened to the store behind its back.
//!
//! Every file has a length of its own, which names its content.

use std::collections::BTreeSet;

use stormglass_lab::base::Stream;
use stormglass_lab::rt::fs::unix;

use super::*;

const QUOTA: u64 = 64 << 20;
/// Where the master and the other program see the local store.
const DIRECTORY: &str = "/srv/store";
const NAMES: [&str; 6] = ["/a", "/b", "/a/a", "/a/b", "/b/a", "/a/a/a"];

/// The lengths of files, by path.
type Files = BTreeMap<String, u64>;
/// What the cache shows: a length for each file, and none for a directory.
type View = BTreeMap<String, Option<u64>>;

#[derive(Debug, Clone, Copy)]
enum Kind {
    Bucket,
    Local,
}

/// A cache on an empty store, with another program beside it.
struct Bench {
    jindo: Jindo,
    local_disk: Option<DiskId>,
}

fn is_within(path: &str, top: &str) -> bool {
    path.strip_prefix(top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Bench {
    fn new(seed: u64, kind: Kind, write_type: &'static str) -> Self {
        let jindo = Jindo::sized(seed, QUOTA);
        let Change::Mount { path, options, .. } = writable(write_type) else { unreachable!("a mount") };

        let mut local_disk = None;
        let url = match kind {
            Kind::Bucket => "oss://data/own".to_owned(),
            Kind::Local => {
                let disk = jindo.lab.disks.add_disk(DiskConfig { shared: true, ..DiskConfig::default() });
                for host in [jindo.master, jindo.client] {
                    jindo.lab.disks.mount(host, DIRECTORY, disk).unwrap();
                }
                local_disk = Some(disk);
                format!("file://{DIRECTORY}")
            }
        };

        let bench = Self { jindo, local_disk };
        bench.jindo.run_for(Duration::from_secs(10));
        bench.change(Change::Mount { path, url, read_only: false, options }).unwrap();
        bench.view();
        bench
    }

    fn change(&self, change: Change) -> Result<(), FsError> {
        self.jindo
            .fuse(|fuse| async move { fuse.client().change(change, fuse.client().deadline()).await.answer().map(drop) })
    }

    fn mkdir(&self, path: &str) -> Result<(), FsError> {
        self.change(Change::Mkdir { path: path.into(), recursive: false })
    }

    fn delete(&self, path: &str, recursive: bool) -> Result<(), FsError> {
        self.change(Change::Delete { path: path.into(), recursive })
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), FsError> {
        self.change(Change::Rename { from: from.into(), to: to.into() })
    }

    /// Writes a new file through the cache.
    fn write(&self, path: &str, length: u64) -> Result<(), Errno> {
        let path = path.to_owned();
        self.jindo.fuse(move |fuse| async move {
            let (parent, name) = path.rsplit_once('/').unwrap();
            let (_, open) = fuse.create(fuse.node(if parent.is_empty() { "/" } else { parent })?, name).await?;
            fuse.write(open.handle, 0, &vec![0; length as usize]).await?;
            fuse.flush(open.handle).await?;
            fuse.release(open.handle).await
        })
    }

    fn view(&self) -> View {
        self.jindo.fuse(|fuse| async move {
            let mut view = View::new();
            let mut open = vec!["/".to_owned()];
            while let Some(directory) = open.pop() {
                for info in fuse.client().list(&directory, fuse.client().deadline()).await.unwrap() {
                    let path = format!("{}/{}", directory.trim_end_matches('/'), info.name);
                    if info.dir {
                        open.push(path.clone());
                    }
                    view.insert(path, (!info.dir).then_some(info.length));
                }
            }
            view
        })
    }

    fn stored(&self) -> Files {
        let Some(disk) = self.local_disk else {
            return self.jindo.store.with_bucket("data", |bucket| {
                let objects = bucket.iter().filter(|(key, _)| !key.ends_with('/'));
                objects.filter_map(|(key, object)| Some((key.strip_prefix("own")?.to_owned(), object.length))).collect()
            });
        };

        let files = |disk: &FileSystem| -> Files {
            disk.walk().into_iter().filter_map(|(path, bytes)| Some((path, bytes?.len() as u64))).collect()
        };
        self.jindo.lab.disks.look(disk, files).unwrap()
    }

    /// The other program removes the file or directory at `path`.
    fn remove_outside(&self, path: &str) {
        if self.local_disk.is_some() {
            let place = format!("{DIRECTORY}{path}");
            return self.jindo.fuse(|_| async move {
                if fs::remove_file(&place).await.is_err() {
                    let _may_be_absent = unix::remove_dir_all(&place).await;
                }
            });
        }

        for file in self.stored().keys().filter(|file| is_within(file, path)) {
            self.jindo.store.with_bucket("data", |bucket| bucket.remove(&format!("own{file}")));
        }
    }

    /// The other program stores a file. In a local store, it removes what is in the way.
    fn write_outside(&self, path: &str, length: u64) {
        let bytes = vec![1; length as usize];
        let Some(disk) = self.local_disk else {
            return self.jindo.store.with_bucket("data", |bucket| {
                bucket.put(&format!("own{path}"), bytes.into(), 4_000_000_000);
            });
        };

        let file_above = self.stored().into_keys().find(|file| is_within(path, file));
        self.remove_outside(file_above.as_deref().unwrap_or(path));
        self.jindo.lab.disks.put_file(disk, path, &bytes).unwrap();
    }

    /// Returns what takes the master and the worker back to this moment.
    fn snapshot(&self) -> impl Fn(&mut Self) + use<> {
        let disks =
            [self.jindo.disk, self.jindo.cache].map(|disk| (disk, self.jindo.lab.disks.snapshot(disk).unwrap()));

        move |Self { jindo, .. }| {
            jindo.lab.world.kill(jindo.worker_process.unwrap());
            jindo.restart_master(|jindo| {
                for (disk, snapshot) in &disks {
                    jindo.lab.disks.restore(*disk, snapshot).unwrap();
                }
            });
            jindo.start_worker(QUOTA);
            jindo.run_for(Duration::from_secs(15));
        }
    }

    fn load_metadata(&self) -> String {
        let (status, screen) = self.jindo.type_in("loadMetadata -R /");
        assert_eq!(status, 0, "{screen}");
        screen
    }

    /// After `fs loadMetadata`, the cache shows each file of the store, or the command has named that file or its directory.
    fn assert_shown_or_named(&self, story: &[String]) {
        let screen = self.load_metadata();
        let rows: Vec<&str> = screen.lines().filter(|line| line.contains(" behind ")).collect();
        let names = |row: &str, path: &str| {
            let named = row.rsplit(' ').next().unwrap();
            if row.starts_with("directory") { path != named && is_within(path, named) } else { path == named }
        };

        let view = self.view();
        for (path, length) in self.stored() {
            let is_shown = view.get(&path) == Some(&Some(length));
            let is_named = rows.iter().any(|row| names(row, &path));
            assert!(is_shown != is_named, "{path} is shown: {is_shown}\n{screen}\n{story:#?}");
        }
    }
}

/// One random command of the user. Returns it in words, with the stored files that it names and whether it has succeeded.
fn run_command(bench: &Bench, rng: &mut Stream, length: u64) -> (String, Files, bool) {
    let view = bench.view();
    let mut named = bench.stored();
    let is_shown = |path: &str, length: u64| view.get(path) == Some(&Some(length));

    let directories = view.iter().filter(|(_, length)| length.is_none()).map(|(path, _)| path.as_str());
    let parents: Vec<&str> = directories.chain([""]).collect();
    let name = &format!("{}/{}", rng.pick(&parents).unwrap(), rng.pick(&["a", "b"]).unwrap())[..];
    let shown = view.keys().nth(rng.below(view.len().max(1) as u64) as usize).map_or(name, String::as_str);

    let (words, is_done) = match rng.below(7) {
        0 | 1 => {
            named.clear();
            (format!("mkdir {name}"), bench.mkdir(name).is_ok())
        }
        2 | 3 => {
            named.clear();
            (format!("write {name}"), bench.write(name, length).is_ok())
        }
        4 => {
            named.retain(|path, length| path == shown && is_shown(path, *length));
            (format!("rm or rmdir {shown}"), bench.delete(shown, false).is_ok())
        }
        5 => {
            named.retain(|path, length| is_within(path, shown) && is_shown(path, *length));
            (format!("rm -R {shown}"), bench.delete(shown, true).is_ok())
        }
        _ => {
            named.retain(|path, length| path == name && name != shown && is_shown(name, *length));
            (format!("mv {shown} {name}"), bench.rename(shown, name).is_ok())
        }
    };
    (words, named, is_done)
}

fn follows_the_model(seed: u64, kind: Kind) {
    let mut bench = Bench::new(seed, kind, "CACHE_THROUGH");
    let mut rng = Seed(seed).stream("commands", 0);
    let mut restore = bench.snapshot();
    let mut story = vec![format!("{kind:?}, seed {seed}")];

    for length in 1..=60 {
        let before = bench.stored();
        let name = *rng.pick(&NAMES).unwrap();

        let mut named = Files::new();
        let mut is_done = false;
        match rng.below(20) {
            0..=4 => {
                story.push(format!("another program writes {name}"));
                bench.write_outside(name, length);
                continue;
            }
            5 => {
                story.push(format!("another program removes {name}"));
                bench.remove_outside(name);
                continue;
            }
            6 => {
                story.push("snapshot".into());
                restore = bench.snapshot();
            }
            7 => {
                story.push("restore".into());
                restore(&mut bench);
            }
            8 => {
                story.push("loadMetadata".into());
                bench.assert_shown_or_named(&story);
            }
            _ => {
                let words;
                (words, named, is_done) = run_command(&bench, &mut rng, length);
                story.push(format!("{words}: {is_done}"));
            }
        }

        let left: BTreeSet<u64> = bench.stored().into_values().collect();
        for (path, length) in before {
            let must_be_gone = is_done && named.contains_key(&path);
            assert_eq!(left.contains(&length), !must_be_gone, "{path} of {length} bytes after {story:#?}");
        }
    }
    bench.assert_shown_or_named(&story);
}

#[test]
fn a_bucket_loses_exactly_the_files_that_the_user_names() {
    for seed in 0..16 {
        follows_the_model(seed, Kind::Bucket);
    }
}

#[test]
fn a_local_store_loses_exactly_the_files_that_the_user_names() {
    for seed in 0..16 {
        follows_the_model(seed, Kind::Local);
    }
}

#[test]
fn a_restored_directory_goes_or_moves_without_the_file_in_its_place() {
    for kind in [Kind::Bucket, Kind::Local] {
        let mut bench = Bench::new(1, kind, "CACHE_THROUGH");
        bench.mkdir("/report").unwrap();
        let restore = bench.snapshot();
        bench.delete("/report", false).unwrap();
        bench.write("/report", 7).unwrap();

        for command in 0..3 {
            restore(&mut bench);
            match command {
                0 => bench.delete("/report", false).unwrap(),
                1 => bench.delete("/report", true).unwrap(),
                _ => bench.rename("/report", "/moved").unwrap(),
            }
            assert_eq!(bench.stored(), Files::from([("/report".into(), 7)]), "{kind:?}, command {command}");
        }
    }
}

#[test]
fn a_hidden_file_is_named_and_the_advice_shows_it() {
    for kind in [Kind::Bucket, Kind::Local] {
        let mut bench = Bench::new(2, kind, "CACHE_THROUGH");
        bench.mkdir("/result").unwrap();
        bench.write("/result/part", 3).unwrap();
        bench.load_metadata();
        let restore = bench.snapshot();
        bench.remove_outside("/result");
        bench.write_outside("/result", 7);
        // The directory then holds what may be the last copy of a file.
        restore(&mut bench);

        let screen = bench.load_metadata();
        assert!(screen.contains("file behind a directory /result\n"), "{kind:?}: {screen}");

        bench.rename("/result", "/old").unwrap();
        assert!(!bench.load_metadata().contains("does not show"), "{kind:?}");
        assert_eq!(bench.view().get("/result"), Some(&Some(7)), "{kind:?}");
    }
}

#[test]
fn a_table_that_is_rewritten_shows_only_its_new_parts() {
    for kind in [Kind::Bucket, Kind::Local] {
        let bench = Bench::new(8, kind, "CACHE_THROUGH");
        bench.write_outside("/table/day=1/part-1", 3);
        bench.write_outside("/table/part-1", 4);
        bench.load_metadata();

        bench.remove_outside("/table");
        bench.write_outside("/table/part-2", 5);
        assert_eq!(bench.jindo.type_in("loadMetadata /table").0, 0);
        assert_eq!(bench.view(), View::from([("/table".into(), None), ("/table/part-2".into(), Some(5))]), "{kind:?}");
    }
}

#[test]
fn a_store_is_not_mounted_a_second_time() {
    for (kind, url) in [(Kind::Bucket, "oss://data/own"), (Kind::Local, "file:///srv/store")] {
        let bench = Bench::new(9, kind, "CACHE_THROUGH");
        let Change::Mount { options, .. } = writable("CACHE_THROUGH") else { unreachable!("a mount") };
        let mount = |url: String| {
            bench.change(Change::Mount { path: "/again".into(), url, read_only: true, options: options.clone() })
        };

        for overlapping in [url.into(), format!("{url}/inner/"), url.rsplit_once('/').unwrap().0.into()] {
            assert!(matches!(mount(overlapping), Err(FsError::Invalid(why)) if why.contains("overlaps")), "{kind:?}");
        }
        assert_eq!(mount(format!("{url}-beside")), Ok(()));
    }
}

#[test]
fn a_file_of_the_cache_alone_hides_only_an_object_that_it_has_not_replaced() {
    let bench = Bench::new(3, Kind::Bucket, "MUST_CACHE");
    bench.write_outside("/known", 5);
    bench.load_metadata();

    for name in ["/unknown", "/next"] {
        bench.write(name, 3).unwrap();
    }
    bench.rename("/next", "/known").unwrap();
    bench.write_outside("/unknown", 7);

    let screen = bench.load_metadata();
    assert!(screen.contains("does not show: 1\nfile behind an unstored file /unknown\n"), "{screen}");
}

#[test]
fn a_recursive_delete_takes_all_of_a_directory_that_nobody_has_listed() {
    for kind in [Kind::Bucket, Kind::Local] {
        let bench = Bench::new(4, kind, "CACHE_THROUGH");
        bench.write_outside("/top/inner/deep/file", 5);
        bench.write_outside("/top/file", 6);
        assert_eq!(bench.jindo.type_in("loadMetadata /").0, 0);
        assert_eq!(bench.jindo.type_in("ls /top").0, 0);
        bench.write_outside("/top/later", 7);

        bench.delete("/top", true).unwrap();
        assert_eq!(bench.stored(), Files::from([("/top/later".into(), 7)]), "{kind:?}");
    }
}

#[test]
fn loading_the_root_reaches_a_mount_below_a_directory_of_the_cache() {
    let jindo = Jindo::new(5);
    jindo.run_for(Duration::from_secs(10));
    let bench = Bench { jindo, local_disk: None };

    let Change::Mount { options, .. } = writable("CACHE_THROUGH") else { unreachable!("a mount") };
    bench.mkdir("/mnt").unwrap();
    bench
        .change(Change::Mount { path: "/mnt/own".into(), url: "oss://data/own".into(), read_only: false, options })
        .unwrap();
    bench.view();

    bench.write_outside("/new", 5);
    bench.load_metadata();
    assert_eq!(bench.view().get("/mnt/own/new"), Some(&Some(5)));
}

#[test]
fn a_recursive_delete_spares_the_file_behind_one_that_was_never_stored() {
    for kind in [Kind::Bucket, Kind::Local] {
        let bench = Bench::new(6, kind, "MUST_CACHE");
        bench.mkdir("/top").unwrap();
        bench.write("/top/latest", 3).unwrap();
        bench.write_outside("/top/latest", 7);

        bench.delete("/top", true).unwrap();
        assert_eq!(bench.stored(), Files::from([("/top/latest".into(), 7)]), "{kind:?}");
    }
}

#[test]
fn a_recursive_delete_lists_a_directory_that_it_knows_in_part() {
    for kind in [Kind::Bucket, Kind::Local] {
        let bench = Bench::new(7, kind, "CACHE_THROUGH");
        for directory in ["/top", "/top/inner", "/top/inner/swapped"] {
            bench.mkdir(directory).unwrap();
        }
        bench.write("/top/inner/swapped/part", 3).unwrap();
        bench.write_outside("/top/inner/swapped", 7);
        bench.write_outside("/top/inner/new", 8);

        // The next use of `/top/inner` lists it, and then shows the new file but not the swapped one.
        assert_eq!(bench.jindo.type_in("loadMetadata /top").0, 0);
        bench.delete("/top", true).unwrap();
        assert_eq!(bench.stored(), Files::from([("/top/inner/swapped".into(), 7)]), "{kind:?}");
    }
}
