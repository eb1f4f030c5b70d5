//! The table of under-store behaviours against the simulated servers.

pub mod table;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_cache::ufs::{Stores, UnderStore, WebOptions};
use stormglass_cache_peers::s3::S3Server;
use stormglass_cache_peers::web::{WebServer, WebTree};
use stormglass_lab::base::{Secret, Seed, lock};
use stormglass_lab::rt::backend::BoxFuture;
use stormglass_lab::world::engine::glass::Glass;
use stormglass_lab::world::lab::Lab;

use self::table::{Failed, mount};

const SERVER: [u8; 4] = [10, 0, 0, 9];
const OSS: &str = "oss-cn-beijing.aliyuncs.com";
const KEYS: [(&str, &str); 2] = [("fs.s3.accessKeyId", "id"), ("fs.s3.accessKeySecret", "key")];

fn stores() -> Stores {
    Stores::new(WebOptions { plain_https: true, ..WebOptions::default() })
}

fn ports() -> Vec<SocketAddr> {
    vec![(SERVER, 80).into(), (SERVER, 443).into()]
}

/// Runs a table beside a server, and requires all of its rows.
fn holds(server: BoxFuture, table: impl Future<Output = Failed> + Send + 'static) {
    let lab = Lab::new(Seed(1), Glass::plain(Seed(1)));
    lab.world.start(lab.world.add_host("store", SERVER.into()), "server", server).unwrap();
    for name in [OSS.to_owned(), format!("plain.{OSS}"), "plain.store".to_owned()] {
        lab.world.set_dns(&name, &[SERVER.into()]);
    }
    let result = Arc::new(Mutex::new(None));
    let out = result.clone();
    let client = Box::pin(async move {
        let failed = table.await;
        *lock(&out) = Some(failed.0);
    });
    lab.world.start(lab.world.add_host("client", [10, 0, 0, 1].into()), "client", client).unwrap();
    lab.world.run_until(lab.world.world_now() + Duration::from_secs(600));
    assert_eq!(lock(&result).take().expect("the table came to an end"), [""; 0]);
}

fn buckets() -> (Arc<S3Server>, BoxFuture) {
    let keys = [("id", "key"), ("temporary", "key")].map(|(id, key)| (id.to_owned(), Secret::new(key)));
    let server = S3Server::new(BTreeMap::new(), keys.into());
    server.set_session_token("temporary", Secret::new("token"));
    for name in ["plain", "versioned", "public"] {
        server.with_bucket(name, |bucket| bucket.seed(name, "docs/readme", 5, 0));
    }
    server.with_bucket("versioned", |bucket| bucket.enable_versioning());
    server.with_bucket("public", |bucket| bucket.make_public());
    let run = server.clone().run(ports());
    (server, Box::pin(async move { run.await.unwrap() }))
}

#[test]
fn buckets_with_and_without_versioning_keep_the_table() {
    for root in ["s3://plain/work", "s3://versioned/work"] {
        holds(buckets().1, async move {
            let store = stores();
            store.learn(&[mount(root, &[("fs.s3.endpoint", "store")], &KEYS)]);
            table::writable(&store, root).await
        });
    }
}

#[test]
fn buckets_are_reached_in_every_way() {
    let endpoint = ("fs.s3.endpoint", "store");
    let anonymous = [endpoint, ("fs.s3.anonymous", "true")];
    let temporary = [("fs.s3.accessKeyId", "temporary"), KEYS[1], ("fs.s3a.session.token", "token")];
    let oss = [("fs.oss.accessKeyId", "id"), ("fs.oss.accessKeySecret", "key")];
    let good = [
        ("OSS, by virtual host", mount("oss://plain/docs", &[("fs.oss.endpoint", OSS)], &oss)),
        ("virtual host", mount("s3://plain/docs", &[endpoint, ("fs.s3a.path.style.access", "false")], &KEYS)),
        ("anonymous", mount("s3://public/docs", &anonymous, &[])),
        ("session token", mount("s3://plain/docs", &[endpoint], &temporary)),
    ];
    let bad = [
        ("anonymous, private bucket", mount("s3://plain/docs", &anonymous, &[])),
        ("no session token", mount("s3://plain/docs", &[endpoint], &temporary[..2])),
        ("wrong key", mount("s3://plain/docs", &[endpoint], &[KEYS[0], ("fs.s3.accessKeySecret", "other")])),
    ];
    holds(buckets().1, async move { table::access(stores, &good, &bad).await });
}

#[test]
fn a_web_server_keeps_the_table() {
    let server = WebServer::new(WebTree::listing("/pub", table::WEB_FILES));
    server.forbid(&format!("/pub/{}", table::FORBIDDEN));
    let run = server.clone().run(ports());
    holds(Box::pin(async move { run.await.unwrap() }), async move {
        let touch = || server.with_tree(|tree| _ = tree.put("/pub/fresh", 500));
        table::web(&stores(), "https://store/pub", touch).await
    });
}
