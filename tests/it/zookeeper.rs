//! ZooKeeper's protocol, held against what a real server said.
//!
//! `zookeeper/3.8.0.frames` is a conversation of this test's client with ZooKeeper 3.8.0, one message a line. The client must say the
//! same again, word for word, and understand the answers; the simulated server must answer as the real one did. To record it
//! anew, start a server that listens to nobody else and run
//!
//! ```sh
//! STORMGLASS_ZOOKEEPER=127.0.0.1:2181 cargo test --test it zookeeper
//! ```

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use stormglass_cache::zookeeper::{Code, Connection, Create, Heard, Session, ZkError};
use stormglass_cache_peers::zookeeper::{CLIENT_PORT, Ensemble};
use stormglass_lab::base::{Seed, lock};
use stormglass_lab::rt::net::{self, TcpListener, TcpStream};
use stormglass_lab::rt::task::{Scope, spawn};
use stormglass_lab::rt::time::{Duration, sleep};
use stormglass_lab::rt::{Either, select2};
use stormglass_lab::world::engine::glass::Glass;
use stormglass_lab::world::lab::Lab;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const FRAMES: &str = include_str!("zookeeper/3.8.0.frames");

/// One message: whether the client said it, and its bytes after the length.
type Said = (bool, Vec<u8>);

/// What the client does. Each answer is looked at, so that one that is misread fails.
async fn talk(server: &str) -> Result<(), ZkError> {
    let mut session = Session::new(Duration::from_secs(6));
    let mut zookeeper = Connection::open(server, &mut session).await?;
    let made = zookeeper.create("/election", b"", Create::Persistent).await?;
    assert_eq!(made, "/election");
    let again = zookeeper.create("/election", b"", Create::Persistent).await;
    assert_eq!(again, Err(ZkError::Refused(Code::NodeExists)));
    let missing = zookeeper.create("/none/n-", b"", Create::EphemeralSequential).await;
    assert_eq!(missing, Err(ZkError::Refused(Code::NoNode)));
    for (data, name) in [("first:19998", "n-0000000000"), ("second:19998", "n-0000000001")] {
        let made = zookeeper.create("/election/n-", data.as_bytes(), Create::EphemeralSequential).await?;
        assert_eq!(made, format!("/election/{name}"));
        assert_eq!(zookeeper.data(&made).await?, data.as_bytes());
    }
    let mut names = zookeeper.children("/election", true).await?;
    names.sort();
    assert_eq!(names, ["n-0000000000", "n-0000000001"]);
    assert!(zookeeper.exists("/election/n-0000000001", false).await?);
    assert!(!zookeeper.exists("/election/later", true).await?);
    // Both watches fire: for the node, and for what lies below its parent.
    zookeeper.create("/election/later", b"", Create::Persistent).await?;
    assert_eq!(zookeeper.wait().await?, Heard::Changed);
    assert_eq!(zookeeper.wait().await?, Heard::Alive, "a third of the timeout later");
    zookeeper.close().await
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn recorded() -> Vec<Said> {
    let bytes =
        |hex: &str| (0..hex.len() / 2).map(|at| u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).unwrap()).collect();
    let lines = FRAMES.lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| (line.starts_with('>'), bytes(&line[2..]))).collect()
}

async fn read(stream: &mut (impl AsyncReadExt + Unpin)) -> Option<Vec<u8>> {
    let mut bytes = vec![0; stream.read_u32().await.ok()? as usize];
    stream.read_exact(&mut bytes).await.ok()?;
    Some(bytes)
}

async fn write(stream: &mut (impl AsyncWriteExt + Unpin), bytes: &[u8]) {
    stream.write_u32(bytes.len() as u32).await.unwrap();
    stream.write_all(bytes).await.unwrap();
}

/// Says what the real server said, to a client that says what it said then.
async fn replay(port: TcpListener) {
    let (mut stream, _) = port.accept().await.unwrap();
    for (client, bytes) in recorded() {
        if client {
            let said = read(&mut stream).await.map(|said| hex(&said));
            assert_eq!(said, Some(hex(&bytes)));
        } else {
            write(&mut stream, &bytes).await;
        }
    }
}

/// Programs on two hosts of a world.
fn world(server: impl Future<Output = ()> + Send + 'static, client: impl Future<Output = ()> + Send + 'static) {
    let lab = Lab::new(Seed(1), Glass::plain(Seed(1)));
    let ended = Arc::new(Mutex::new(false));
    let told = ended.clone();
    let zookeeper = lab.world.add_host("zookeeper", Ipv4Addr::new(10, 0, 0, 1));
    lab.world.start(zookeeper, "zookeeper", Box::pin(server)).unwrap();
    let host = lab.world.add_host("client", Ipv4Addr::new(10, 0, 0, 2));
    let client = async move {
        // The servers of an ensemble need a moment to find each other.
        sleep(Duration::from_secs(3)).await;
        client.await;
        *lock(&told) = true;
    };
    lab.world.start(host, "client", Box::pin(client)).unwrap();
    lab.world.run_until(lab.world.world_now() + Duration::from_secs(60));
    assert_eq!(lab.world.panics(), []);
    assert!(*lock(&ended), "the client did not end");
}

fn at(ip: impl Into<IpAddr>) -> SocketAddr {
    SocketAddr::new(ip.into(), CLIENT_PORT)
}

#[test]
fn the_client_understands_a_real_server() {
    if let Some(server) = real() {
        record(&server);
        return;
    }
    let server = async { replay(TcpListener::bind(at(Ipv4Addr::new(10, 0, 0, 1))).await.unwrap()).await };
    world(server, async { talk("zookeeper:2181").await.unwrap() });
}

#[test]
fn the_simulated_server_answers_as_a_real_one() {
    let server = async {
        Ensemble::new(vec!["zookeeper".into()]).run(0, Ipv4Addr::new(10, 0, 0, 1).into()).await.unwrap();
    };
    world(server, async {
        let mut stream = net::connect("zookeeper:2181").await.unwrap();
        for (place, (client, bytes)) in recorded().into_iter().enumerate() {
            if client {
                write(&mut stream, &bytes).await;
                continue;
            }
            let said = read(&mut stream).await.unwrap();
            assert_eq!(said.len(), bytes.len(), "line {place}: {} {}", hex(&said), hex(&bytes));
            assert_eq!(told(place, &said), told(place, &bytes), "line {place}");
        }
    });
    // The script itself, for what frames do not show: that watches fire when they should.
    let server = async {
        Ensemble::new(vec!["zookeeper".into()]).run(0, Ipv4Addr::new(10, 0, 0, 1).into()).await.unwrap();
    };
    world(server, async { talk("zookeeper:2181").await.unwrap() });
}

/// What of an answer does not hang on who gave it when: not the session's number and password, nor those of changes and their times.
fn told(place: usize, bytes: &[u8]) -> (Vec<u8>, Vec<u8>) {
    if place == 1 {
        return (bytes[..8].to_vec(), Vec::new());
    }
    let (xid, rest) = bytes.split_at(4);
    // After the number of the change come the error and the body, of which texts are told and statistics are not.
    let body = &rest[12..];
    let mut told = if body.len() >= 68 { rest[8..12].to_vec() } else { rest[8..].to_vec() };
    // Names of children come in no order.
    told.sort_unstable();
    (xid.to_vec(), told)
}

#[expect(clippy::disallowed_methods, reason = "whoever records names the server")]
fn real() -> Option<String> {
    std::env::var("STORMGLASS_ZOOKEEPER").ok()
}

/// Talks to a real server, and writes down what both say.
fn record(server: &str) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let said: Arc<Mutex<Vec<Said>>> = Arc::default();
    runtime.block_on(async {
        let port = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
        let own = port.local_addr().unwrap().to_string();
        let (server, said) = (server.to_owned(), said.clone());
        let between = spawn("recorder", async move {
            let (client, _) = port.accept().await.unwrap();
            pass(client, net::connect(&server).await.unwrap(), said).await;
        });
        talk(&own).await.unwrap();
        between.await.unwrap();
    });
    let line = |(client, bytes): &Said| format!("{} {}\n", if *client { '>' } else { '<' }, hex(bytes));
    let text: String = lock(&said).iter().map(line).collect();
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/zookeeper/3.8.0.frames");
    write_file(
        path,
        &format!(
            "# ZooKeeper 3.8.0 of Debian 12: `>` is the client's, `<` the server's; the length before each is left out.\n{text}"
        ),
    );
}

#[expect(clippy::disallowed_methods, reason = "a recording is made by hand")]
fn write_file(path: &str, text: &str) {
    std::fs::write(path, text).unwrap();
}

async fn pass(client: TcpStream, server: TcpStream, said: Arc<Mutex<Vec<Said>>>) {
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
        (client.into_split(), server.into_split());
    let scope = Scope::new();
    let asked = said.clone();
    let up = scope.spawn("up", async move {
        while let Some(bytes) = read(&mut from_client).await {
            lock(&asked).push((true, bytes.clone()));
            write(&mut to_server, &bytes).await;
        }
    });
    let down = async move {
        while let Some(bytes) = read(&mut from_server).await {
            lock(&said).push((false, bytes.clone()));
            write(&mut to_client, &bytes).await;
        }
    };
    let (Either::Left(_) | Either::Right(())) = select2(up, down).await;
}
