//! The tables in `/proc/net`, which `ss`, `netstat` and `lsof` read. They list the sockets that processes hold.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;

use libc::{AF_INET, AF_INET6, SOCK_DGRAM, SOCK_STREAM};
use stormglass_lab::base::HostId;

use super::address::wildcard;
use super::tcp::Phase;
use super::{Address, Socket};
use crate::inspect::Listener;
use crate::linux::Kernel;
use crate::linux::process::Process;

pub const NET_TABLES: [&str; 7] = ["dev", "route", "tcp", "tcp6", "udp", "udp6", "unix"];

const DEVICES: &str = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo: 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0
  eth0: 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0
";

impl Socket {
    fn inet_address(&self, of_peer: bool) -> SocketAddr {
        match self.protocol.address(of_peer) {
            Ok(Address::Inet(address)) => address,
            _ => wildcard(self.domain),
        }
    }

    /// Each word of the address is in the machine's byte order.
    fn hexadecimal(&self, of_peer: bool) -> String {
        let address = self.inet_address(of_peer);
        let bytes = match address.ip() {
            IpAddr::V4(ip) if self.domain == AF_INET => ip.octets().to_vec(),
            IpAddr::V4(ip) => ip.to_ipv6_mapped().octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };

        let words: String =
            bytes.as_chunks().0.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word))).collect();
        format!("{words}:{:04X}", address.port())
    }
}

impl Kernel {
    /// One for each port of a host, in the order of the ports. Of the processes that share a socket, it is the oldest.
    pub fn listeners(&self, host: HostId) -> Vec<Listener> {
        let mut by_port = BTreeMap::new();

        // A pod on the host network has only the listeners of its own processes.
        let network = self.net(|net, _| Ok(net.network_of(host))).unwrap_or(host);
        let is_own =
            |process: &Rc<Process>| process.owner.host == network && (network == host || process.host() == host);

        for process in self.executables.living().into_iter().filter(is_own) {
            for open in process.files.descriptions() {
                let Some(socket) = open.socket().ok().filter(|socket| socket.protocol.is_listening()) else { continue };
                let address = socket.inet_address(false);

                if address.port() != 0 && !address.ip().is_loopback() {
                    by_port.entry(address.port()).or_insert_with(|| process.clone());
                }
            }
        }

        let mut listeners = Vec::new();
        for (port, process) in by_port {
            let args = process.program.borrow().args.clone();
            let settings = process.settings.clone();
            listeners.push(Listener { port, args, settings, exit: Box::new(move || process.exit.get()) });
        }
        listeners
    }
}

impl Process {
    pub(in crate::linux) fn net_table(&self, name: &str) -> Option<String> {
        Some(match name {
            "dev" => DEVICES.into(),
            "route" => self.route_table(),
            "tcp" => self.inet_table(AF_INET, SOCK_STREAM),
            "tcp6" => self.inet_table(AF_INET6, SOCK_STREAM),
            "udp" => self.inet_table(AF_INET, SOCK_DGRAM),
            "udp6" => self.inet_table(AF_INET6, SOCK_DGRAM),
            "unix" => self.unix_table(),
            _ => return None,
        })
    }

    /// Whether it holds a TCP connection that neither side has closed.
    pub(in crate::linux) fn has_connection(&self) -> bool {
        let all = self.files.descriptions();
        all.iter()
            .filter_map(|open| open.socket().ok()?.protocol.tcp_info())
            .any(|info| info.phase == Phase::Established)
    }

    /// Calls `look` with each socket of a domain on this host, its inode and its user.
    fn visit_sockets(&self, domain: i32, mut look: impl FnMut(&Socket, u32, u32)) {
        let others = self.executables_on_network();
        let mut all = BTreeMap::new();
        for process in others.iter().map(|other| &**other).chain([self]) {
            for open in process.files.descriptions() {
                all.entry(open.inode).or_insert((open, process.user()[0]));
            }
        }

        for (inode, (open, user)) in all {
            if let Some(socket) = open.socket().ok().filter(|socket| socket.domain == domain) {
                look(socket, inode, user);
            }
        }
    }

    fn inet_table(&self, domain: i32, kind: i32) -> String {
        let remote = if domain == AF_INET { "rem_address" } else { "remote_address" };
        let mut text =
            format!("  sl  local_address {remote}   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n");
        let mut row = 0;

        self.visit_sockets(domain, |socket, inode, user| {
            let protocol = &socket.protocol;
            let phase = match protocol.tcp_info().map(|info| info.phase) {
                _ if socket.kind != kind || socket.inet_address(false).port() == 0 => return,
                Some(Phase::Closed) => return,
                Some(phase) => phase,
                None if protocol.address(true).is_ok() => Phase::Established,
                None => Phase::Closed,
            };

            let _ = writeln!(
                text,
                "{row:4}: {} {} {:02X} {:08X}:{:08X} 00:00000000 00000000 {user:5}        0 {inode} 1 0000000000000000",
                socket.hexadecimal(false),
                socket.hexadecimal(true),
                phase as u8,
                protocol.unsent(),
                protocol.available()
            );
            row += 1;
        });
        text
    }

    fn unix_table(&self) -> String {
        let mut text = String::from("Num       RefCount Protocol Flags    Type St Inode Path\n");

        self.visit_sockets(libc::AF_UNIX, |socket, inode, _| {
            let flags = u32::from(socket.protocol.is_listening()) << 16;
            let state = if socket.protocol.peer().is_some() { 3 } else { 1 };
            let _ = write!(
                text,
                "0000000000000000: 00000002 00000000 {flags:08X} {:04X} {state:02X} {inode:5}",
                socket.kind
            );

            if let Ok(Address::Unix(name)) = socket.protocol.address(false)
                && !name.is_empty()
            {
                let _ = write!(text, " {}", String::from_utf8_lossy(&name).replace('\0', "@"));
            }
            text.push('\n');
        });
        text
    }
}
