//! Object stores against the S3 server, both inside a world.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use stormglass_cache::ufs::{Expendable, Stores, UfsError, UnderStore, WebOptions};
use stormglass_cache::wire::{MountInfo, MountOptions};
use stormglass_cache_peers::s3::{Bucket, S3Faults, S3Server};
use stormglass_cache_peers::web::Ratio;
use stormglass_lab::base::{Content, HostId, Secret, Seed, lock};
use stormglass_lab::rt::interpose;
use stormglass_lab::world::engine::Clock;
use stormglass_lab::world::engine::glass::Glass;
use stormglass_lab::world::lab::Lab;

use crate::stores::table::Leader;

const ID: &str = "AN-ACCESS-KEY-ID";
const KEY: &str = "a-secret-access-key";

struct Bench {
    lab: Lab,
    server: Arc<S3Server>,
    client: HostId,
}

fn bench(seed: u64) -> Bench {
    let lab = Lab::new(Seed(seed), Glass::plain(Seed(seed)));
    let store = lab.world.add_host("store", [10, 0, 0, 9].into());
    let client = lab.world.add_host("client", [10, 0, 0, 1].into());
    let mut bucket = Bucket::default();
    for (key, length) in
        [("d/CHANGES.md", 112_000), ("d/a b+%c", 3_000_017), ("d/empty", 0), ("d/sub/deep", 5), ("x", 1)]
    {
        bucket.seed("data", key, length, 1_618_864_380);
    }
    let buckets = BTreeMap::from([("data".to_owned(), bucket)]);
    let server = S3Server::new(buckets, BTreeMap::from([(ID.to_owned(), Secret::new(KEY))]));
    let program = server.clone().run(vec![SocketAddr::from(([10, 0, 0, 9], 80))]);
    lab.world.start(store, "s3", Box::pin(async move { program.await.unwrap() })).unwrap();
    Bench { lab, server, client }
}

/// A mount of the bucket's directory with this key.
fn mount(key: &str) -> MountInfo {
    let secrets = [("fs.oss.accessKeyId", ID), ("fs.oss.accessKeySecret", key)];
    let options = MountOptions {
        options: BTreeMap::from([("fs.oss.endpoint".to_owned(), "http://store".to_owned())]),
        secrets: secrets.map(|(name, value)| (name.to_owned(), Secret::new(value))).into(),
    };
    MountInfo { path: "/".into(), url: "oss://data/d".into(), read_only: false, options }
}

impl Bench {
    /// Runs a client program to its end and gives its result.
    fn client<T, F, Fut>(&self, key: &str, f: F) -> T
    where
        T: Send + 'static,
        F: FnOnce(Stores) -> Fut + Send + 'static,
        Fut: Future<Output = T> + Send,
    {
        let result = Arc::new(Mutex::new(None));
        let (out, mount) = (result.clone(), mount(key));
        let program = async move {
            let store = Stores::new(WebOptions::default());
            store.learn(&[mount]);
            let got = f(store).await;
            *lock(&out) = Some(got);
        };
        self.lab.world.start(self.client, "client", Box::pin(program)).unwrap();
        let end = self.lab.world.world_now() + Duration::from_secs(600);
        self.lab.world.run_until(end);
        assert!(self.lab.world.panics().is_empty(), "{:?}", self.lab.world.panics());
        lock(&result).take().expect("the client came to an end")
    }
}

#[test]
fn a_bucket_lists_and_reads_as_a_file_tree() {
    let bench = bench(1);
    interpose::begin(Seed(1));
    let entries = bench.client(KEY, |store: Stores| async move {
        let entries = store.list("oss://data/d").await.unwrap();
        assert_eq!(store.list("oss://data/d/").await.as_ref(), Ok(&entries));
        assert_eq!(store.list("oss://data/d/sub/").await.unwrap().len(), 1);
        let file = entries[0].clone();
        assert_eq!(store.stat("oss://data/d/CHANGES.md").await, Ok(file));
        let big = entries[1].clone();
        for (offset, length) in [(0, 1), (65_535, 3), (0, 3_000_017), (2_999_000, 1_017), (3_000_017, 0)] {
            let bytes = store.read("oss://data/d/a b+%c", &big.fingerprint, offset, length).await.unwrap();
            let content = Content::of("/data/d/a b+%c", 1);
            assert_eq!((bytes.len() as u64, content.first_difference(offset, &bytes)), (length, None));
        }
        let nothing = store.stat("oss://data/d/nothing").await;
        assert!(matches!(nothing, Err(UfsError::NotFound(_))), "{nothing:?}");
        let outside = store.stat("oss://data/x").await;
        assert!(matches!(outside, Err(UfsError::Refused { .. })), "{outside:?}");
        entries
    });
    let escapes = interpose::end();
    let rows: Vec<_> = entries.iter().map(|e| (e.name.as_str(), e.dir, e.length)).collect();
    let want = [("CHANGES.md", false, 112_000), ("a b+%c", false, 3_000_017), ("empty", false, 0), ("sub", true, 0)];
    assert_eq!(rows, want);
    assert!(entries.iter().all(|e| e.dir == e.fingerprint.is_empty()));
    assert_eq!(escapes.1, 0, "nobody asked the operating system for the time");
}

#[test]
fn a_wrong_key_is_refused_and_shown_to_nobody() {
    let bench = bench(2);
    let error =
        bench.client("another-key", |store: Stores| async move { store.list("oss://data/d").await.unwrap_err() });
    let said = format!("{error} {error:?}");
    assert!(matches!(error, UfsError::Refused { .. }) && said.contains("SignatureDoesNotMatch"), "{said}");
    assert!(!said.contains("another-key") && !said.contains(ID), "{said}");
    assert_eq!(bench.server.counters().refused, 1, "and is not tried again");
}

#[test]
fn a_clock_far_off_is_refused_once_and_corrected() {
    for seconds in [1_000, -1_000, 86_400] {
        let bench = bench(3);
        bench.lab.world.set_clock(bench.client, Clock { offset_ns: seconds * 1_000_000_000, ..Clock::default() });

        bench.client(KEY, |store: Stores| async move {
            let missing = store.stat("oss://data/d/missing").await;
            assert!(matches!(missing, Err(UfsError::NotFound { .. })), "{missing:?}");
            store.list("oss://data/d").await.unwrap();
        });
        assert_eq!(bench.server.counters().refused, 1, "{seconds} s");
    }
}

#[test]
fn a_wrong_key_is_still_refused_with_a_clock_far_off() {
    let bench = bench(3);
    bench.lab.world.set_clock(bench.client, Clock { offset_ns: 1000 * 1_000_000_000, ..Clock::default() });

    let error =
        bench.client("another-key", |store: Stores| async move { store.list("oss://data/d").await.unwrap_err() });
    assert!(error.to_string().contains("SignatureDoesNotMatch"), "{error}");
    assert_eq!(bench.server.counters().refused, 2);
}

#[test]
fn what_is_written_is_read_back_and_renamed_and_removed() {
    let bench = bench(4);
    let big = Content::of("/written", 1).bytes(0, 20_000_000);
    let written = Bytes::from(big);
    let sent = written.clone();
    bench.client(KEY, move |store: Stores| async move {
        let leader = leader(&store).await;
        for (name, bytes) in [("small", sent.slice(..1000)), ("big", sent.clone()), ("none", Bytes::new())] {
            let url = format!("oss://data/d/new/{name}");
            let entry = leader.put(&url, bytes.clone()).await.unwrap();
            assert_eq!((entry.name.as_str(), entry.length), (name, bytes.len() as u64));
            assert_eq!(store.read(&url, &entry.fingerprint, 0, entry.length).await, Ok(bytes));
        }
        leader.relocate("oss://data/d/new/big", "oss://data/d/CHANGES.md").await.unwrap();
        assert_eq!(store.stat("oss://data/d/CHANGES.md").await.unwrap().length, 20_000_000);
        let names =
            |entries: Vec<stormglass_cache::ufs::UfsEntry>| entries.into_iter().map(|e| e.name).collect::<Vec<_>>();
        assert_eq!(names(store.list("oss://data/d/new/").await.unwrap()), ["none", "small"]);
        for name in ["new/none", "new/small", "sub/deep"] {
            leader.remove(&format!("oss://data/d/{name}")).await.unwrap();
        }
        assert_eq!(names(store.list("oss://data/d").await.unwrap()), ["CHANGES.md", "a b+%c", "empty"]);
    });
    bench.server.with_bucket("data", |bucket| {
        let object = bucket.get("d/CHANGES.md").unwrap();
        assert_eq!(object.bytes.range(0, object.length), written);
        assert_eq!(bucket.uploads(), 0);
        assert!(bucket.get("x").is_some(), "what lies beside the mount is untouched");
    });
}

/// Names of which something on the way may make another: by trimming, merging, decoding, or as a part of a URL.
const ODD_NAMES: [&str; 24] = [
    "a",
    " a",
    "a ",
    "  a  ",
    "a\u{a0}",
    "\u{3000}a",
    "a%2Fb",
    "a%20",
    "%",
    "a+b",
    "a b",
    "a?b",
    "a#b",
    "a&prefix=b",
    "a=b",
    "caf\u{e9}",
    "cafe\u{301}",
    "...",
    ".a",
    "a\\b",
    "\"<&>'",
    "~",
    "\u{202e}a",
    "日本",
];

async fn leader(store: &Stores) -> Leader<'_> {
    Leader::of(store, "oss://data/d", "term").await.unwrap()
}

async fn put(store: &Stores, url: &str, text: &str) -> Result<(), UfsError> {
    leader(store).await.put(url, Bytes::copy_from_slice(text.as_bytes())).await.map(drop)
}

/// Each file below `dir` holds its own name.
async fn holds_each(store: &Stores, dir: &str, names: &[String]) {
    let listed = store.list(dir).await.unwrap();
    let mut found: Vec<&str> = listed.iter().map(|entry| entry.name.as_str()).collect();
    let mut wanted: Vec<&str> = names.iter().map(String::as_str).collect();
    found.sort_unstable();
    wanted.sort_unstable();
    assert_eq!(found, wanted, "{dir}");
    for entry in listed {
        let url = format!("{dir}{}", entry.name);
        assert_eq!(store.stat(&url).await, Ok(entry.clone()), "{url:?}");
        let bytes = store.read(&url, &entry.fingerprint, 0, entry.length).await;
        assert_eq!(bytes.as_deref(), Ok(entry.name.as_bytes()), "{url:?}");
    }
}

#[test]
fn no_name_is_taken_for_another() {
    let bench = bench(8);
    bench.client(KEY, |store: Stores| async move {
        let long = "n".repeat(1024 - "d/odd/".len());
        let mut names: Vec<String> = ODD_NAMES.iter().map(|name| (*name).to_owned()).chain([long]).collect();
        for name in &names {
            put(&store, &format!("oss://data/d/odd/{name}"), name).await.unwrap();
        }
        holds_each(&store, "oss://data/d/odd/", &names).await;
        let leader = leader(&store).await;
        for name in &names {
            leader.relocate(&format!("oss://data/d/odd/{name}"), &format!("oss://data/d/ o /{name}")).await.unwrap();
        }
        holds_each(&store, "oss://data/d/ o /", &names).await;
        // The one that looks most like its neighbours goes alone.
        names.retain(|name| name != "a ");
        leader.remove("oss://data/d/ o /a ").await.unwrap();
        holds_each(&store, "oss://data/d/ o /", &names).await;
    });
}

#[test]
fn what_a_bucket_cannot_hold_is_refused_before_anything_is_overwritten() {
    let bench = bench(9);
    let objects = |bench: &Bench| {
        bench.server.with_bucket("data", |bucket| {
            bucket.iter().map(|(key, object)| (key.to_owned(), object.etag.clone())).collect::<BTreeMap<_, _>>()
        })
    };
    let before = objects(&bench);
    bench.client(KEY, |store: Stores| async move {
        for name in
            ["/CHANGES.md", "sub//deep", "./CHANGES.md", "sub/../CHANGES.md", "..", "CHANGES.md\n", &"n".repeat(1023)]
        {
            let url = format!("oss://data/d/{name}");
            let refused = [
                put(&store, &url, "lost").await,
                leader(&store).await.relocate("oss://data/d/empty", &url).await,
                leader(&store).await.remove(&url).await,
            ];
            assert!(refused.iter().all(|done| matches!(done, Err(UfsError::Unsupported(_)))), "{url:?}: {refused:?}");
        }
    });
    assert_eq!(objects(&bench), before);
}

#[test]
fn objects_that_are_no_files_are_named_and_outlast_their_directory() {
    let bench = bench(10);
    bench.server.with_bucket("data", |bucket| {
        for key in ["d/sub/", "d/sub//deep", "d/sub/../x", "d/sub/a\tb", "d/sub/ "] {
            bucket.seed("data", key, 7, 0);
        }
    });
    let (names, unusable) = bench.client(KEY, |store: Stores| async move {
        let listed = store.list("oss://data/d/sub/").await.unwrap();
        let unusable = store.list_unusable("oss://data/d/sub/").await.unwrap();
        let leader = leader(&store).await;
        leader.store.prune(&leader.folder, "oss://data/d/sub/").await.unwrap();

        let names: Vec<_> = listed.into_iter().map(|entry| entry.name).collect();
        (names, unusable.into_iter().map(|entry| entry.name).collect::<BTreeSet<_>>())
    });
    assert_eq!(names, [" ", "deep"]);
    assert_eq!(Vec::from_iter(unusable), ["../", "/", "a\tb"]);
    bench.server.with_bucket("data", |bucket| {
        let left: Vec<_> = bucket.iter().filter_map(|(key, _)| key.strip_prefix("d/sub/")).collect();
        assert_eq!(left, [" ", "../x", "/deep", "a\tb", "deep"]);
    });
}

#[test]
fn a_long_listing_comes_in_pages() {
    let bench = bench(5);
    bench.server.with_bucket("data", |bucket| {
        (0..2500).for_each(|n| bucket.seed("data", &format!("d/many/{n:05}"), 1, 0));
    });
    let got = bench.client(KEY, |store: Stores| async move { store.list("oss://data/d/many").await.unwrap() });
    assert_eq!(got.len(), 2500);
    assert!(got.is_sorted_by_key(|entry| entry.name.clone()));
    assert_eq!(bench.server.counters().listings, 3);
}

#[test]
fn faults_are_survived_and_counted() {
    let bench = bench(6);
    let odds = Ratio { num: 1, den: 8 };
    bench.server.set_faults(S3Faults { errors: odds, throttle: odds, truncate: odds, ..S3Faults::default() });
    bench.client(KEY, |store: Stores| async move {
        let entry = store.stat("oss://data/d/a b+%c").await.unwrap();
        for piece in 0..30 {
            let bytes = store.read("oss://data/d/a b+%c", &entry.fingerprint, piece * 100_000, 100_000).await.unwrap();
            assert_eq!(Content::of("/data/d/a b+%c", 1).first_difference(piece * 100_000, &bytes), None);
        }
    });
    let counters = bench.server.counters();
    assert!(counters.errors > 0 && counters.throttled > 0 && counters.truncated > 0, "{counters:?}");

    bench.server.set_faults(S3Faults { stale_listing: true, ..S3Faults::default() });
    let (stale, lost) = bench.client(KEY, |store: Stores| async move {
        leader(&store).await.remove("oss://data/d/empty").await.unwrap();
        let stale = store.list("oss://data/d").await.unwrap();
        (stale, store.stat("oss://data/d/empty").await)
    });
    assert_eq!((stale.len(), bench.server.counters().stale), (4, 1));
    assert!(matches!(lost, Err(UfsError::NotFound(_))));

    bench.server.set_faults(S3Faults { lose_answer: Ratio { num: 1, den: 4 }, ..S3Faults::default() });
    bench.server.with_bucket("data", |bucket| (0..16).for_each(|n| bucket.seed("data", &format!("d/old-{n}"), 1, 0)));
    bench.client(KEY, |store: Stores| async move {
        for n in 0..16 {
            leader(&store).await.remove(&format!("oss://data/d/old-{n}")).await.unwrap();
        }
    });
    assert!(bench.server.counters().lost_answers > 0);
}

#[test]
fn a_file_that_is_replaced_is_another_version() {
    let bench = bench(7);
    let entry = bench.client(KEY, |store: Stores| async move { store.stat("oss://data/d/CHANGES.md").await.unwrap() });
    bench.server.with_bucket("data", |bucket| bucket.seed("data", "d/CHANGES.md", 112_000, 1_618_864_380));
    let read = bench.client(KEY, move |store: Stores| async move {
        store.read("oss://data/d/CHANGES.md", &entry.fingerprint, 0, 100).await
    });
    assert!(matches!(read, Err(UfsError::Changed(_))), "{read:?}");
}

#[test]
fn a_delete_spares_an_object_that_is_replaced_while_it_is_under_way() {
    let url = "oss://data/d/sub/deep";
    let bench = bench(12);
    let server = bench.server.clone();
    let delay = Duration::from_secs(2);

    bench.client(KEY, move |store: Stores| async move {
        let version = Expendable::recognized(url, &store.stat(url).await.unwrap());
        server.set_faults(S3Faults { delay, ..S3Faults::default() });

        // After the object was asked for, and before the delete arrives.
        let replace = async {
            stormglass_lab::rt::time::sleep(delay * 3 / 2).await;
            server.with_bucket("data", |bucket| _ = bucket.put("d/sub/deep", "newer".into(), 1_618_864_999));
        };
        futures_util::future::join(leader(&store).await.remove_version(version), replace).await.0.unwrap();
    });
    assert!(bench.server.with_bucket("data", |bucket| bucket.get("d/sub/deep").is_some()));
}

#[test]
fn a_mount_whose_url_is_no_bucket_is_learnt_once() {
    bench(13).client(KEY, |store: Stores| async move {
        let mounts = [mount(KEY), MountInfo { url: "oss://data/a//b".into(), ..mount(KEY) }];
        store.learn(&mounts);
        assert!(!store.learn(&mounts));
    });
}
