//! The files that a container runtime and Linux provide: `/dev`, `/proc`, `/sys`, and names in `/etc`. None depends on the real machine.

use std::fmt::Write;
use std::rc::Rc;

use super::layers::{Fixed, Node};
use crate::container::below;
use crate::image::Data;
use crate::image::tree::{EPOCH, Entry};
use crate::linux::descriptor::{Device, LIMIT, Object};
use crate::linux::process::Process;
use crate::linux::socket::NAME_SERVER;
use crate::linux::system::{MEMORY, RELEASE};
use crate::reports::Topic;

enum Made {
    Text(&'static str),
    Of(fn(&Process) -> String),
    Link(&'static str),
    Device(Device),
    Directory,
}

fn cpus(process: &Process) -> String {
    format!("0-{}\n", process.settings.cpus - 1)
}

/// These hide the image's.
const MACHINE: &[(&str, Made)] = &[
    ("/dev/fd", Made::Link("/proc/self/fd")),
    ("/dev/full", Made::Device(Device::Full)),
    ("/dev/null", Made::Device(Device::Null)),
    ("/dev/random", Made::Device(Device::Random)),
    ("/dev/shm", Made::Directory),
    ("/dev/stderr", Made::Link("/proc/self/fd/2")),
    ("/dev/stdin", Made::Link("/proc/self/fd/0")),
    ("/dev/stdout", Made::Link("/proc/self/fd/1")),
    ("/dev/stormglass/history", Made::Device(Device::Report(Topic::History))),
    ("/dev/stormglass/sdk.jsonl", Made::Device(Device::Report(Topic::Assertions))),
    ("/dev/urandom", Made::Device(Device::Random)),
    ("/dev/zero", Made::Device(Device::Zero)),
    ("/etc/hostname", Made::Of(|process| process.hostname() + "\n")),
    ("/etc/hosts", Made::Of(Process::hosts)),
    ("/etc/resolv.conf", Made::Of(Process::resolver)),
    (
        "/proc/cpuinfo",
        Made::Of(|process| (0..process.settings.cpus).map(|cpu| format!("processor\t: {cpu}\n\n")).collect()),
    ),
    ("/proc/loadavg", Made::Text("0.00 0.00 0.00 1/1 1\n")),
    (
        "/proc/meminfo",
        Made::Of(|_| {
            let (all, half) = (MEMORY >> 10, MEMORY >> 11);
            format!(
                "MemTotal: {all} kB\nMemFree: {half} kB\nMemAvailable: {half} kB\nSwapTotal: 0 kB\nSwapFree: 0 kB\n"
            )
        }),
    ),
    ("/proc/mounts", Made::Link("self/mounts")),
    (
        "/proc/stat",
        Made::Of(|process| {
            let cpus: String =
                (0..process.settings.cpus).map(|cpu| format!("cpu{cpu} 0 0 0 0 0 0 0 0 0 0\n")).collect();
            format!(
                "cpu  0 0 0 0 0 0 0 0 0 0\n{cpus}btime {}\n",
                process.clock(true).saturating_sub(process.clock(false)).as_secs()
            )
        }),
    ),
    ("/proc/sys/kernel/hostname", Made::Of(|process| process.hostname() + "\n")),
    ("/proc/sys/kernel/osrelease", Made::Of(|_| format!("{RELEASE}\n"))),
    ("/proc/sys/net/core/somaxconn", Made::Text("4096\n")),
    ("/proc/uptime", Made::Of(|process| format!("{:.2} 0.00\n", process.clock(false).as_secs_f64()))),
    ("/sys/devices/system/cpu/online", Made::Of(cpus)),
    ("/sys/devices/system/cpu/possible", Made::Of(cpus)),
    ("/sys/devices/system/cpu/present", Made::Of(cpus)),
];

/// These are there unless the image has its own.
const USUAL: &[(&str, Made)] = &[
    ("/etc/group", Made::Text("root:x:0:\n")),
    ("/etc/nsswitch.conf", Made::Text("passwd: files\ngroup: files\nhosts: files dns\n")),
    ("/etc/passwd", Made::Text("root:x:0:0:root:/root:/bin/sh\n")),
    // mimalloc would read it at each start of a linked guest.
    ("/proc/sys/vm/overcommit_memory", Made::Text("1\n")),
    ("/root", Made::Directory),
    ("/run", Made::Directory),
    ("/var/tmp", Made::Directory),
];

/// In `/proc/PID`.
const OF_PROCESS: [&str; 13] =
    ["cmdline", "comm", "cwd", "exe", "fd", "limits", "maps", "mountinfo", "mounts", "stat", "statm", "status", "task"];

impl Process {
    fn hosts(&self) -> String {
        let names = self.container.aliases.iter().cloned().chain([self.hostname()]).collect::<Vec<_>>().join(" ");
        let own = self.address().map(|address| format!("{address}\t{names}\n")).unwrap_or_default();
        format!("127.0.0.1\tlocalhost\n{own}")
    }

    fn resolver(&self) -> String {
        match self.container.search.join(" ") {
            search if search.is_empty() => format!("nameserver {}\n", NAME_SERVER.ip()),
            search => format!("search {search}\nnameserver {}\noptions ndots:5\n", NAME_SERVER.ip()),
        }
    }

    fn text(&self, path: &str, text: &str) -> Node {
        self.node_of(path, &Entry::file(Data::of(text.as_bytes()), 0o644))
    }

    fn in_table(&self, table: &[(&str, Made)], path: &str) -> Option<Node> {
        let (made, rest) = table.iter().find_map(|(own, made)| Some((made, below(path, own)?)))?;
        Some(match made {
            Made::Text(text) if rest.is_empty() => self.text(path, text),
            Made::Of(make) if rest.is_empty() => self.text(path, &make(self)),
            Made::Link(target) if rest.is_empty() => self.node_of(path, &Entry::link((*target).into())),
            Made::Device(device) if rest.is_empty() => self.fixed(path, Fixed::Device(*device), device.mode(), EPOCH),
            _ => self.node_of(path, &Entry::directory()),
        })
    }

    pub(super) fn usual(&self, path: &str) -> Option<Node> {
        self.in_table(USUAL, path).filter(|_| self.settings.image.is_some())
    }

    pub(super) fn generated(&self, path: &str) -> Option<Node> {
        if !["/dev", "/etc", "/proc", "/sys"].iter().any(|directory| path.starts_with(directory)) {
            return None;
        }
        if path == "/proc/self" {
            return Some(self.node_of(path, &Entry::link(self.pid.to_string())));
        }
        self.in_table(MACHINE, path).or_else(|| self.of_process(path, |process, rest| process.own_node(path, rest)))
    }

    /// Calls `look` with the process of a path below `/proc/PID`, and the names after that.
    fn of_process<R>(&self, path: &str, look: impl FnOnce(&Self, &[&str]) -> Option<R>) -> Option<R> {
        let names: Vec<&str> = path.strip_prefix("/proc/")?.split('/').collect();
        let pid: u32 = names[0].parse().ok()?;
        if pid == self.pid { look(self, &names[1..]) } else { look(&*self.neighbour(pid)?, &names[1..]) }
    }

    pub(super) fn generated_names(&self, path: &str) -> Vec<String> {
        // A linked guest's `/` is often its data directory.
        if path == "/" && self.settings.image.is_none() {
            return Vec::new();
        }
        let listed =
            MACHINE.iter().chain(USUAL).filter_map(|(own, _)| below(path, own)?.split('/').nth(1)).map(String::from);
        let processes = (path == "/proc").then(|| {
            let pids = self.neighbours().into_iter().map(|other: Rc<Self>| other.pid).chain([self.pid]);
            pids.map(|pid| pid.to_string()).chain(["self".into()]).collect()
        });
        let own = self.of_process(path, |process, rest| match rest {
            [] => Some(OF_PROCESS.map(String::from).into()),
            ["fd"] => Some(process.files.numbers().iter().map(ToString::to_string).collect::<Vec<_>>()),
            ["task"] => Some(process.thread_ids().iter().map(ToString::to_string).collect()),
            _ => None,
        });
        listed.chain(processes.or(own).into_iter().flatten()).collect()
    }

    fn own_node(&self, path: &str, names: &[&str]) -> Option<Node> {
        let (program, pid, [user, group]) = (self.program.borrow(), self.pid, self.user.get());
        let name: String = program.path.rsplit('/').next()?.chars().take(15).collect();
        let (parent, threads) = (self.parent_pid(), self.thread_ids().len());
        let link = |target: &str| Some(self.node_of(path, &Entry::link(target.into())));
        let mounts = ["/"].into_iter().chain(self.container.mounts.iter().map(|mount| &*mount.at));
        let text = match names {
            [] | ["fd" | "task"] => return Some(self.node_of(path, &Entry::directory())),
            ["task", thread, rest @ ..] if self.thread_ids().contains(&thread.parse().ok()?) => {
                return self.own_node(path, rest);
            }
            ["exe"] => return link(&program.path),
            ["cwd"] => return link(&self.directory.borrow()),
            ["fd", fd] => {
                let open = self.files.by_number(fd.parse().ok()?).ok()?;
                return open.path.as_deref().map_or_else(
                    || Some(self.fixed(path, Fixed::Open(open.clone()), open.object.mode(), EPOCH)),
                    link,
                );
            }
            ["cmdline"] => program.args.iter().map(|arg| format!("{arg}\0")).collect(),
            ["comm"] => format!("{name}\n"),
            ["limits"] => {
                format!("Limit Soft Limit Hard Limit Units\nMax open files            {LIMIT}  {LIMIT}  files\n")
            }
            ["maps"] => self.maps(),
            ["mounts"] => mounts.map(|at| format!("/dev/vda {at} ext4 rw 0 0\n")).collect(),
            ["mountinfo"] => {
                mounts.zip(1..).map(|(at, id)| format!("{id} 1 0:{id} / {at} rw - ext4 /dev/vda rw\n")).collect()
            }
            // Memory and CPU time are not measured: they would differ between runs.
            ["stat"] => format!(
                "{pid} ({name}) S {parent} {pid} {pid} 0 -1{} 20 0 {threads}{}\n",
                " 0".repeat(9),
                " 0".repeat(32)
            ),
            ["statm"] => "0 0 0 0 0 0 0\n".into(),
            ["status"] => format!(
                "Name:\t{name}\nState:\tS (sleeping)\nTgid:\t{pid}\nPid:\t{pid}\nPPid:\t{parent}\nTracerPid:\t0\n\
                 Uid:\t{user}\t{user}\t{user}\t{user}\nGid:\t{group}\t{group}\t{group}\t{group}\nVmRSS:\t0 kB\nThreads:\t{threads}\n"
            ),
            _ => return None,
        };
        Some(self.text(path, &text))
    }

    fn maps(&self) -> String {
        let mut text = String::new();
        for region in self.memory().regions() {
            let flag = |bit: i32, letter| if region.protection & bit == 0 { '-' } else { letter };
            let flags = String::from_iter([
                flag(libc::PROT_READ, 'r'),
                flag(libc::PROT_WRITE, 'w'),
                flag(libc::PROT_EXEC, 'x'),
            ]);
            let (start, end) = (region.range.start, region.range.end);
            let (label, offset) =
                region.label.as_ref().map_or(("", 0), |(label, base)| (label, start.wrapping_sub(*base)));
            let _ = writeln!(text, "{start:x}-{end:x} {flags}p {offset:08x} 00:00 0 {label}");
        }
        text
    }
}
