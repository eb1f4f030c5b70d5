//! The numbers of a shop's orders, on three replicas. Nothing here knows of the simulator.
//!
//! The first replica that runs is the leader. It acknowledges an order once two replicas have stored it, and it lists
//! the orders of at least two replicas. A request and its answer are one line each.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_macros,
    clippy::disallowed_types,
    reason = "an ordinary program"
)]

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

const REPLICAS: [&str; 3] = ["orders-0", "orders-1", "orders-2"];
const MAJORITY: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(1);

static IS_LEADER: AtomicBool = AtomicBool::new(false);

fn ask(replica: &str, request: &str) -> io::Result<String> {
    let mut addresses = format!("{replica}.orders.default.svc.cluster.local:7000").to_socket_addrs()?;
    let address = addresses.next().ok_or(io::ErrorKind::NotFound)?;

    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(4 * TIMEOUT))?;
    writeln!(stream, "{request}")?;

    // A replica that cannot answer closes the connection.
    BufReader::new(stream).lines().next().ok_or(io::ErrorKind::UnexpectedEof)?
}

fn ask_leader(request: &str) -> Option<String> {
    REPLICAS.iter().find_map(|replica| ask(replica, request).ok())
}

/// Returns whether the order was acknowledged.
pub fn place(order: u32) -> bool {
    ask_leader(&format!("place {order}")).is_some()
}

/// The numbers of all orders, in ascending order. None if no leader answers.
pub fn list() -> Option<Vec<u32>> {
    let answer = ask_leader("list")?;
    let orders = BTreeSet::from_iter(answer.split(' ').filter_map(|word| word.parse().ok()));
    Some(orders.into_iter().collect())
}

fn ask_majority(request: &str) -> io::Result<String> {
    let answers = Vec::from_iter(REPLICAS.iter().filter_map(|replica| ask(replica, request).ok()));
    if answers.len() < MAJORITY {
        return Err(io::Error::other("no majority answers"));
    }
    Ok(answers.join(" "))
}

fn store(order: u32) -> io::Result<()> {
    File::create(order.to_string())?.sync_all()?;
    File::open(".")?.sync_all()
}

fn stored_orders() -> io::Result<String> {
    let mut names = Vec::new();
    for entry in fs::read_dir(".")? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    Ok(names.join(" "))
}

fn answer(mut stream: TcpStream) -> io::Result<()> {
    let mut request = String::new();
    BufReader::new(&stream).read_line(&mut request)?;

    let is_leader = IS_LEADER.load(Ordering::Relaxed);
    let answer = match Vec::from_iter(request.split_whitespace())[..] {
        ["ping"] => String::new(),
        ["store", order] => {
            store(order.parse().map_err(io::Error::other)?)?;
            String::new()
        }
        ["read"] => stored_orders()?,
        ["place", order] if is_leader => ask_majority(&format!("store {order}"))?,
        ["list"] if is_leader => ask_majority("read")?,
        _ => return Ok(()),
    };
    writeln!(stream, "{answer}")
}

fn follow_earlier_replicas(own_name: &str) {
    loop {
        let mut earlier = REPLICAS.iter().take_while(|replica| **replica != own_name);
        let is_leader = earlier.all(|replica| ask(replica, "ping").is_err());

        IS_LEADER.store(is_leader, Ordering::Relaxed);
        if is_leader {
            println!("{own_name} is the leader");
        }
        thread::sleep(TIMEOUT);
    }
}

/// Serves on port 7000, with a file for each order in the working directory.
///
/// # Errors
/// If `HOSTNAME` is not set, or the port cannot be opened.
pub fn main() -> io::Result<()> {
    let own_name = std::env::var("HOSTNAME").map_err(io::Error::other)?;
    let listener = TcpListener::bind("0.0.0.0:7000")?;
    thread::spawn(move || follow_earlier_replicas(&own_name));

    for stream in listener.incoming().flatten() {
        thread::spawn(move || answer(stream));
    }
    Ok(())
}
