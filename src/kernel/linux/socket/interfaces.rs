//! A host's network interfaces, `lo` and `eth0`, as netlink and `ioctl` list them.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::net::Ipv4Addr;
use std::task::Waker;

use super::{Address, NOT_SUPPORTED, Options, Protocol, Received};
use crate::linux::pipe::when;
use crate::linux::process::Process;
use crate::linux::wait::WaitQueue;
use crate::linux::{AGAIN, Absent, Errno, INVALID, Result};
use crate::real::{Arg, Ptr};

/// The netlink address of every socket.
const PORT: u32 = 1;
/// Of `struct ifreq`.
const REQUEST: usize = 40;

struct Interface {
    index: u32,
    name: &'static str,
    address: Ipv4Addr,
    prefix: u8,
    hardware: u16,
    flags: i32,
    mtu: u32,
}

impl Interface {
    fn mac(&self) -> Vec<u8> {
        if self.address.is_loopback() { vec![0; 6] } else { [&[2, 0], &self.address.octets()[..]].concat() }
    }

    const fn mask(&self) -> Ipv4Addr {
        Ipv4Addr::from_bits(u32::MAX << (32 - self.prefix))
    }

    fn subnet(&self) -> Ipv4Addr {
        self.address & self.mask()
    }

    /// The last address of the subnet, since a host may have the first. Nothing answers there.
    fn gateway(&self) -> Ipv4Addr {
        Ipv4Addr::from_bits((self.address | !self.mask()).to_bits() - 1)
    }

    /// The default route and the route to the subnet, as the bodies of netlink messages.
    fn routes(&self) -> [Vec<u8>; 2] {
        let head = |prefix, protocol, scope| {
            vec![libc::AF_INET as u8, prefix, 0, 0, libc::RT_TABLE_MAIN, protocol, scope, libc::RTN_UNICAST, 0, 0, 0, 0]
        };
        let device = attribute(libc::RTA_OIF, &self.index.to_ne_bytes());

        let default = [
            head(0, libc::RTPROT_BOOT, libc::RT_SCOPE_UNIVERSE),
            attribute(libc::RTA_GATEWAY, &self.gateway().octets()),
            device.clone(),
        ];
        let local = [
            head(self.prefix, libc::RTPROT_KERNEL, libc::RT_SCOPE_LINK),
            attribute(libc::RTA_DST, &self.subnet().octets()),
            attribute(libc::RTA_PREFSRC, &self.address.octets()),
            device,
        ];
        [default.concat(), local.concat()]
    }
}

impl Process {
    pub(in crate::linux) fn address(&self) -> Result<Ipv4Addr> {
        self.kernel.net(|net, _| net.address(self.owner.host).ok_or(Errno(libc::ENETDOWN)))
    }

    fn interfaces(&self) -> Result<[Interface; 2]> {
        let up = libc::IFF_UP | libc::IFF_RUNNING;
        let (address, hardware, flags) = (Ipv4Addr::LOCALHOST, libc::ARPHRD_LOOPBACK, up | libc::IFF_LOOPBACK);
        let loopback = Interface { index: 1, name: "lo", address, prefix: 8, hardware, flags, mtu: 65536 };
        let (address, hardware, flags) = (self.address()?, libc::ARPHRD_ETHER, up | libc::IFF_MULTICAST);
        let prefix = self.container.runtime.as_ref().map_or(8, |runtime| runtime.subnet_prefix);
        Ok([loopback, Interface { index: 2, name: "eth0", address, prefix, hardware, flags, mtu: 1500 }])
    }

    /// The text of `/sys/class/net/eth0/address`.
    pub(in crate::linux) fn hardware_address(&self) -> String {
        let bytes = self.interfaces().map(|[_, own]| own.mac()).unwrap_or_default();
        Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).join(":") + "\n"
    }

    /// The text of `/proc/net/route`.
    pub(super) fn route_table(&self) -> String {
        let mut text =
            "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n".to_owned();
        let Ok([_, own]) = self.interfaces() else { return text };

        let any = Ipv4Addr::UNSPECIFIED;
        for (addresses, flags) in [([any, own.gateway(), any], 3), ([own.subnet(), any, own.mask()], 1)] {
            let [destination, gateway, mask] = addresses.map(|address| u32::from_ne_bytes(address.octets()));
            text += &format!("eth0\t{destination:08X}\t{gateway:08X}\t{flags:04}\t0\t0\t0\t{mask:08X}\t0\t0\t0\n");
        }
        text
    }

    /// The `SIOCGIF*` requests.
    pub(in crate::linux) fn interface_request(&self, request: u64, at: Ptr) -> Result {
        let all = self.interfaces()?;
        let inet = |address: Ipv4Addr| super::encode_address((address, 0).into());
        let record = |own: &Interface, value: Vec<u8>| {
            let mut record = [0; REQUEST];
            record[..own.name.len()].copy_from_slice(own.name.as_bytes());
            record[16..][..value.len()].copy_from_slice(&value);
            record
        };
        if request == libc::SIOCGIFCONF {
            let [room, list] = at.read::<[Arg; 2]>()?;
            let count = if list == Arg::ZERO { all.len() } else { all.len().min(room.int() as usize / REQUEST) };
            let records: Vec<u8> = all[..count].iter().flat_map(|own| record(own, inet(own.address))).collect();
            list.ptr().given().map(|list| list.write_bytes(&records)).transpose()?;
            return at.write(records.len() as u32).map(|()| 0);
        }
        let (name, index) = (at.read::<[u8; 16]>()?, at.add(16).read::<u32>()?);
        let meant = |own: &&Interface| match request {
            libc::SIOCGIFNAME => own.index == index,
            _ => name.split(|byte| *byte == 0).next() == Some(own.name.as_bytes()),
        };
        let own = all.iter().find(meant).ok_or(Errno(libc::ENODEV))?;
        let value = match request {
            libc::SIOCGIFNAME | libc::SIOCGIFINDEX => own.index.to_ne_bytes().into(),
            libc::SIOCGIFFLAGS => own.flags.to_ne_bytes().into(),
            libc::SIOCGIFMTU => own.mtu.to_ne_bytes().into(),
            libc::SIOCGIFADDR => inet(own.address),
            libc::SIOCGIFBRDADDR => inet(Ipv4Addr::UNSPECIFIED),
            libc::SIOCGIFNETMASK => inet(own.mask()),
            libc::SIOCGIFHWADDR => [own.hardware.to_ne_bytes().into(), own.mac()].concat(),
            _ => return Err(Absent("", libc::EOPNOTSUPP)),
        };
        at.write(record(own, value)).map(|()| 0)
    }
}

/// A `NETLINK_ROUTE` socket. The interfaces never change, so it has no notifications.
#[derive(Default)]
pub struct Netlink {
    replies: RefCell<VecDeque<Vec<u8>>>,
    queue: WaitQueue,
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(4 + value.len() as u16).to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

impl Protocol for Netlink {
    fn events(&self, waker: &Waker) -> i32 {
        self.queue.add(waker);
        libc::EPOLLOUT | when(self.available() > 0, libc::EPOLLIN)
    }

    fn bind(&self, _: &Process, _: Address, _: &Options) -> Result<()> {
        Ok(())
    }

    fn connect(&self, _: &Process, _: Address, _: &Options) -> Result<()> {
        Ok(())
    }

    fn send(&self, process: &Process, request: &[u8], _: Option<Address>) -> Result {
        let [_, _, _, _, low, high, _, _, sequence @ ..] = *request.first_chunk::<12>().ok_or(INVALID)?;
        let message = |kind: u16, body: Vec<u8>| {
            let (len, flags) = (16 + body.len() as u32, libc::NLM_F_MULTI as u16);
            [&len.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &sequence, &PORT.to_ne_bytes(), &body]
                .concat()
        };
        let mut reply = Vec::new();
        for own in process.interfaces()? {
            let (index, name, address) = (own.index.to_ne_bytes(), format!("{}\0", own.name), own.address.octets());
            reply.extend(match u16::from_ne_bytes([low, high]) {
                libc::RTM_GETLINK => {
                    let head =
                        [&[0, 0], &own.hardware.to_ne_bytes()[..], &index, &own.flags.to_ne_bytes(), &[0; 4]].concat();
                    let (name, mtu) = (
                        attribute(libc::IFLA_IFNAME, name.as_bytes()),
                        attribute(libc::IFLA_MTU, &own.mtu.to_ne_bytes()),
                    );
                    message(libc::RTM_NEWLINK, [head, name, mtu, attribute(libc::IFLA_ADDRESS, &own.mac())].concat())
                }
                libc::RTM_GETADDR if request.get(16) == Some(&(libc::AF_INET6 as u8)) => Vec::new(),
                libc::RTM_GETADDR => {
                    let scope = if own.address.is_loopback() { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
                    let head = [[libc::AF_INET as u8, own.prefix, 0, scope], index].concat();
                    let [peer, local] = [libc::IFA_ADDRESS, libc::IFA_LOCAL].map(|kind| attribute(kind, &address));
                    message(
                        libc::RTM_NEWADDR,
                        [head, peer, local, attribute(libc::IFA_LABEL, name.as_bytes())].concat(),
                    )
                }
                libc::RTM_GETROUTE if own.address.is_loopback() || request.get(16) == Some(&(libc::AF_INET6 as u8)) => {
                    Vec::new()
                }
                libc::RTM_GETROUTE => own.routes().map(|route| message(libc::RTM_NEWROUTE, route)).concat(),
                _ => {
                    return Err(Absent(
                        "a netlink request for other than links, addresses and routes",
                        libc::EOPNOTSUPP,
                    ));
                }
            });
        }
        let replies = [reply, message(libc::NLMSG_DONE as u16, vec![0; 4])];
        self.replies.borrow_mut().extend(replies.into_iter().filter(|reply| !reply.is_empty()));
        self.queue.wake();
        Ok(request.len())
    }

    fn receive(&self, into: &mut [u8], peek: bool) -> Result<Received> {
        let mut replies = self.replies.borrow_mut();
        let reply = if peek { replies.front().cloned() } else { replies.pop_front() }.ok_or(AGAIN)?;
        Ok(Received::datagram(&reply, into, Some(Address::Netlink(0))))
    }

    fn available(&self) -> usize {
        self.replies.borrow().front().map_or(0, Vec::len)
    }

    fn shutdown(&self, _: bool, _: bool) -> Result<()> {
        Err(NOT_SUPPORTED)
    }

    fn address(&self, of_peer: bool) -> Result<Address> {
        Ok(Address::Netlink(if of_peer { 0 } else { PORT }))
    }
}
