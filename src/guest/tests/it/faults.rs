//! The lab's faults reach guests, and guests reach `rt` hosts.
#![expect(unsafe_code, reason = "std cannot map a file")]

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use stormglass_guest::{self as guest, Sim, lab, seeds};

use crate::syscalls::sockets::set;
use crate::{MS, SEC};

/// Creates a file with two durable names.
fn create_file() -> io::Result<File> {
    let file = File::options().read(true).write(true).create_new(true).open("/last")?;
    fs::hard_link("/last", "/other")?;
    File::open("/")?.sync_all()?;
    Ok(file)
}

fn write_plainly(syncs: bool) {
    let mut file = create_file().unwrap();
    file.write_all(&[7]).unwrap();
    if syncs {
        file.sync_data().unwrap();
    }
}

fn write_mapped(syncs: bool) {
    store_mapped(create_file().unwrap(), syncs).unwrap();
}

fn kept_after_power_loss(sim: &Sim, write: fn(bool), syncs: bool) {
    let read_other_name = |()| {
        fs::remove_file("/last").unwrap();
        fs::read("/other").unwrap()
    };

    guest::call_on(sim, "db", write, syncs);
    sim.power_loss("db").end();
    assert_eq!(guest::call_on(sim, "db", read_other_name, ()), [7], "the write is lost");
}

fn store_mapped(file: File, syncs: bool) -> io::Result<()> {
    file.set_len(1)?;
    file.sync_all()?;
    // SAFETY: the mapping has the file's one byte.
    unsafe {
        let at = libc::mmap(std::ptr::null_mut(), 1, libc::PROT_WRITE, libc::MAP_SHARED, file.as_raw_fd(), 0);
        at.cast::<u8>().write(7);
        assert!(!syncs || libc::msync(at, 1, libc::MS_SYNC) == 0);
    }
    Ok(())
}

/// Keeps a process on the host, so that its power loss has an effect.
fn with_host(sim: &Sim) -> &Sim {
    guest::server(sim, "db", std::thread::park);
    sim
}

#[test]
fn a_synced_write_survives() {
    seeds(0..10).run(|sim| kept_after_power_loss(with_host(sim), write_plainly, true));
}

#[test]
fn an_unsynced_write_is_lost() {
    seeds(0..20).catch_failure("the write is lost", |sim| kept_after_power_loss(with_host(sim), write_plainly, false));
}

#[test]
fn a_synced_mapping_survives() {
    seeds(0..10).run(|sim| kept_after_power_loss(with_host(sim), write_mapped, true));
}

#[test]
fn an_unsynced_mapping_is_lost() {
    seeds(0..20).catch_failure("the write is lost", |sim| kept_after_power_loss(with_host(sim), write_mapped, false));
}

#[test]
fn a_kill_flushes_nothing_and_releases_locks() {
    seeds(0..2).run(|sim| {
        guest::server(sim, "db", || {
            let mut file = io::BufWriter::new(File::create("/f")?);
            file.get_ref().lock()?;
            file.write_all(b"only in memory")?;
            std::thread::park();
            io::Result::Ok(())
        });
        sim.run_for(SEC);
        let look = |()| (fs::read("/f").unwrap(), File::open("/f").unwrap().try_lock().is_ok());
        assert_eq!(guest::call_on(sim, "db", look, ()), (vec![], false));
        sim.kill("db");
        assert_eq!(guest::call_on(sim, "db", look, ()), (vec![], true));
    });
}

#[test]
fn disk_faults_give_their_errors() {
    seeds(0..1).run(|sim| {
        let write =
            |()| fs::write("/f", "x").and_then(|()| File::open("/f")?.sync_all()).map_err(|error| error.raw_os_error());
        assert_eq!(guest::call(sim, write, ()), Ok(()));
        let full = sim.disk_full("test");
        assert_eq!(guest::call(sim, |()| fs::write("/g", "x").unwrap_err().raw_os_error(), ()), Some(libc::ENOSPC));
        full.end();
        let failing = sim.disk_sync_error("test");
        assert_eq!(guest::call(sim, write, ()), Err(Some(libc::EIO)));
        failing.end();
        sim.disk_stall("test").lasts(5 * SEC);
        assert!(guest::call(sim, write, ()).is_ok() && sim.now() > 5 * SEC);
    });
}

/// Remembers the error that ends a connection, and after how many seconds it comes.
fn wait_for_error(use_it: fn(&mut TcpStream)) {
    let mut stream = TcpStream::connect("rt:1").unwrap();
    let started = Instant::now();
    use_it(&mut stream);

    let error = stream.read(&mut [0]).unwrap_err();
    guest::remember("end", &(error.raw_os_error(), started.elapsed().as_secs()));
}

fn keeps_alive(stream: &mut TcpStream) {
    set(stream, libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1);
    for (name, value) in [(libc::TCP_KEEPIDLE, 10), (libc::TCP_KEEPINTVL, 2), (libc::TCP_KEEPCNT, 3)] {
        set(stream, 6, name, value);
    }
}

fn gives_up(stream: &mut TcpStream) {
    set(stream, 6, libc::TCP_USER_TIMEOUT, 5000);
    std::thread::sleep(2500 * MS);
    stream.write_all(b"x").unwrap();
}

/// Cuts off the peer of `main` after a second, and returns what [`wait_for_error`] has remembered.
fn after_partition(sim: &Sim, name: &str, main: fn()) -> (i32, u64) {
    guest::background(sim, name, main);
    sim.run_for(SEC);
    sim.partition(name, "rt");
    sim.run_for(20 * SEC);
    guest::recall("end").unwrap()
}

#[test]
fn keepalive_and_user_timeout_notice_a_partition() {
    seeds(0..3).run(|sim| {
        sim.host("rt", || async {
            let _listener = lab::net::TcpListener::bind("0.0.0.0:1").await;
            std::future::pending::<()>().await;
        });
        assert_eq!(after_partition(sim, "a", || wait_for_error(keeps_alive)), (libc::ETIMEDOUT, 16));
        assert_eq!(after_partition(sim, "b", || wait_for_error(gives_up)), (libc::ETIMEDOUT, 7));
    });
}

#[test]
fn a_connect_whose_refusal_is_lost_asks_again() {
    seeds(0..3).run(|sim| {
        with_host(sim).partition_one_way("db", "test").lasts(2 * SEC);
        assert_eq!(
            guest::call(sim, |()| TcpStream::connect("db:1").unwrap_err().raw_os_error(), ()),
            Some(libc::ECONNREFUSED)
        );
        assert_eq!(sim.now().as_secs(), 3);
    });
}

#[test]
fn datagrams_are_lost_and_overtake_each_other() {
    seeds(0..3).run(|sim| {
        let receive = || {
            let (socket, mut byte) = (UdpSocket::bind("[::]:9").unwrap(), [0]);
            socket.set_read_timeout(Some(5 * SEC)).unwrap();
            let received = std::iter::from_fn(|| socket.recv(&mut byte).ok().map(|_| byte[0]));
            guest::remember("received", &received.collect::<Vec<u8>>());
        };
        guest::background(sim, "b", receive);
        sim.run_for(SEC);
        sim.lossy_link("test", "b", 30);
        guest::call(
            sim,
            |()| {
                let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
                (0..100).for_each(|number| _ = socket.send_to(&[number], "10.0.0.2:9").unwrap());
            },
            (),
        );
        sim.run_for(10 * SEC);

        let got: Vec<u8> = guest::recall("received").unwrap();
        assert!((40..95).contains(&got.len()) && !got.is_sorted(), "{got:?}");
    });
}

/// The gate's machine may have no IPv6, so these are not in the table of system calls. They follow ipv6(7).
#[test]
fn ipv6_loopback_is_apart_from_ipv4_and_the_wildcard_takes_both() {
    seeds(0..1).run(|sim| {
        guest::call(
            sim,
            |()| {
                for (bound, peers) in [
                    ("[::]:1", [Some("::ffff:127.0.0.1"), Some("::1")]),
                    ("[::1]:1", [None, Some("::1")]),
                    ("0.0.0.0:1", [Some("127.0.0.1"), None]),
                ] {
                    let listener = TcpListener::bind(bound).unwrap();
                    assert_eq!(listener.local_addr().unwrap().to_string(), bound);
                    let peer = |to| TcpStream::connect(to).ok().map(|_| listener.accept().unwrap().1.ip().to_string());
                    assert_eq!([peer("127.0.0.1:1").as_deref(), peer("[::1]:1").as_deref()], peers);
                }
                assert_eq!(TcpStream::connect("[2001:db8::1]:1").unwrap_err().kind(), ErrorKind::NetworkUnreachable);
                assert!(TcpStream::connect_timeout(&"10.9.9.9:1".parse().unwrap(), Duration::from_secs(9)).is_err());
                assert!(TcpStream::connect("nobody:1").unwrap_err().to_string().contains("lookup"));
            },
            (),
        );
    });
}
