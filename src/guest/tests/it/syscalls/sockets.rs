//! TCP, UDP and Unix sockets, on loopback.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
use std::os::fd::AsRawFd;
use std::os::unix::net::{UnixDatagram, UnixListener, UnixStream};

use super::settle;
use crate::{MS, SEC};

const ANY_PORT: &str = "127.0.0.1:0";

fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind(ANY_PORT).unwrap();
    (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
}

pub fn set<T>(socket: &impl AsRawFd, level: i32, name: i32, value: T) -> i32 {
    // SAFETY: the length is the value's.
    unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, (&raw const value).cast(), size_of::<T>() as u32) }
}

fn get(socket: &impl AsRawFd, level: i32, name: i32) -> (i32, i32) {
    let (mut value, mut len) = (0, 4);
    // SAFETY: the length is the value's.
    (unsafe { libc::getsockopt(socket.as_raw_fd(), level, name, (&raw mut value).cast(), &mut len) }, value)
}

super::cases! {
    fn tcp_binds_and_refuses(_, seen) {
        let listener = TcpListener::bind(ANY_PORT).unwrap();
        let address = listener.local_addr().unwrap();
        seen.outcome(TcpListener::bind(address));
        seen.outcome(TcpListener::bind("192.0.2.1:0"));
        listener.set_nonblocking(true).unwrap();
        seen.outcome(listener.accept());
        seen.events(&listener);
        let mut queued = TcpStream::connect_timeout(&address, SEC).unwrap();
        seen.events(&listener);
        seen.value((queued.peer_addr().unwrap() == address, queued.local_addr().unwrap().ip()));
        drop(listener);
        seen.result(queued.read(&mut [0]));
        seen.outcome(TcpStream::connect(address));
        seen.outcome(TcpStream::connect_timeout(&address, SEC));
        seen.value(("localhost", 80).to_socket_addrs().unwrap().any(|address| address == (Ipv4Addr::LOCALHOST, 80).into()));
    }

    fn tcp_closes_in_halves(_, seen) {
        let ((mut client, mut server), mut bytes) = (pair(), [0; 4]);
        seen.events(&server);
        client.write_all(b"abc").unwrap();
        seen.events(&server);
        seen.result(client.shutdown(Shutdown::Write));
        seen.result(client.write(b"x"));
        seen.events(&server);
        seen.result(server.peek(&mut bytes[..2]));
        seen.result(server.read(&mut bytes));
        seen.result(server.read(&mut bytes));
        seen.value(bytes);
        seen.result(server.write(b"back"));
        drop(server);
        seen.events(&client);
        seen.result(client.read(&mut bytes));
    }

    fn tcp_resets(_, seen) {
        for lingers in [false, true] {
            let (mut client, server) = pair();
            if lingers {
                seen.call(set(&server, libc::SOL_SOCKET, libc::SO_LINGER, [1, 0]));
            } else {
                client.write_all(b"unread").unwrap();
                settle();
            }
            drop(server);
            seen.events(&client);
            seen.outcome(client.peer_addr());
            seen.result(client.shutdown(Shutdown::Both));
            seen.result(client.read(&mut [0]));
            seen.result(client.read(&mut [0]));
            seen.result(client.write(b"x"));
        }
        let (mut client, _) = pair();
        settle();
        seen.result(client.write(b"x"));
        settle();
        seen.value(client.take_error().unwrap().map(|error| error.kind()));
    }

    fn tcp_options_and_timeouts(_, seen) {
        let (mut client, mut server) = pair();
        seen.result(client.set_read_timeout(Some(20 * MS)));
        seen.result(client.read_timeout());
        seen.result(client.read(&mut [0]));
        let options = [(libc::SO_KEEPALIVE, 1), (libc::SO_SNDBUF, 100_000), (libc::SO_RCVBUF, 20_000)].map(|(name, value)| (libc::SOL_SOCKET, name, value));
        for (level, name, value) in options.into_iter().chain([(6, libc::TCP_NODELAY, 1), (6, libc::TCP_KEEPIDLE, 9), (6, libc::TCP_USER_TIMEOUT, 90_000)]) {
            seen.call(set(&client, level, name, value));
            seen.value(get(&client, level, name));
        }
        seen.call(set(&client, 6, libc::TCP_KEEPCNT, 0));
        for (name, largest) in [(libc::TCP_KEEPIDLE, 32_767), (libc::TCP_KEEPINTVL, 32_767), (libc::TCP_KEEPCNT, 127)] {
            seen.call(set(&client, 6, name, largest));
            seen.call(set(&client, 6, name, largest + 1));
            seen.value(get(&client, 6, name));
        }
        client.set_nonblocking(true).unwrap();
        let mut sent = 0;
        let full = std::iter::repeat_with(|| client.write(&[0; 9999]).map(|count| sent += count)).find(Result::is_err);
        seen.result(full.unwrap());
        let reads = std::thread::spawn(move || server.read_to_end(&mut Vec::new()).unwrap());
        client.set_nonblocking(false).unwrap();
        seen.result(client.write(&vec![0; 1 << 20]));
        drop(client);
        seen.value(reads.join().unwrap() - sent);
    }

    fn udp(_, seen) {
        let ([one, two, three], mut bytes) = ([(); 3].map(|()| UdpSocket::bind(ANY_PORT).unwrap()), [0; 3]);
        let address = two.local_addr().unwrap();
        seen.outcome(UdpSocket::bind(address));
        seen.result(one.send(b"x"));
        seen.outcome(one.peer_addr());
        seen.result(one.send_to(&vec![0; 65_508], address));
        seen.result(one.send_to(b"too long", address));
        seen.events(&two);
        seen.result(two.peek_from(&mut bytes).map(|(len, from)| (len, from == one.local_addr().unwrap())));
        seen.result(two.recv(&mut bytes));
        seen.value(bytes);
        seen.result(two.connect(three.local_addr().unwrap()));
        one.send_to(b"a stranger", address).unwrap();
        seen.events(&two);
        seen.result(three.send_to(b"", address));
        seen.result(two.recv(&mut bytes));
        drop(three);
        seen.result(two.send(b"x"));
        seen.events(&two);
        seen.result(two.recv(&mut bytes));
        seen.events(&two);
    }

    fn unix_streams(dir, seen) {
        let (path, mut bytes) = (dir.join("s"), [0; 4]);
        seen.outcome(UnixStream::connect(&path));
        let listener = UnixListener::bind(&path).unwrap();
        seen.outcome(UnixListener::bind(&path));
        seen.outcome(std::fs::File::open(&path));
        let mut client = UnixStream::connect(&path).unwrap();
        seen.result(client.write(b"ab"));
        let (mut server, from) = listener.accept().unwrap();
        seen.value((from.is_unnamed(), client.peer_addr().unwrap().as_pathname() == Some(&path)));
        seen.result(client.shutdown(Shutdown::Write));
        seen.events(&server);
        seen.result(server.read(&mut bytes));
        seen.result(server.read(&mut bytes));
        seen.result(server.write(b"unread"));
        drop((client, listener));
        seen.events(&server);
        seen.result(server.read(&mut bytes));
        seen.result(server.write(b"x"));
        seen.outcome(UnixStream::connect(&path));
    }

    fn unix_datagrams(dir, seen) {
        let (bound, other, mut bytes) = (UnixDatagram::bind(dir.join("s")).unwrap(), UnixDatagram::unbound().unwrap(), [0; 2]);
        seen.result(other.send(b"x"));
        seen.result(other.send_to(b"abc", dir.join("s")));
        seen.result(bound.recv_from(&mut bytes).map(|(len, from)| (len, from.is_unnamed())));
        seen.outcome(UnixStream::connect(dir.join("s")));
        let (one, _) = UnixDatagram::pair().unwrap();
        seen.result(one.send(b"x"));
    }
}
