//! The cgroup of a container, version 2. Runtimes such as the JVM and Go size themselves by its limits.
//!
//! Differs: the files of usage show zeros, because real memory and CPU time would differ between runs.

use super::layers::Node;
use crate::container::below;
use crate::image::tree::Entry;
use crate::linux::process::Process;

pub const ROOT: &str = "/sys/fs/cgroup";
/// The period of a CPU quota, in microseconds.
const PERIOD: u64 = 100_000;
const CONTROLLERS: [&str; 5] = ["cpuset", "cpu", "io", "memory", "pids"];
const FIXED: [(&str, &str); 15] = [
    ("cgroup.subtree_control", ""),
    ("cgroup.type", "domain\n"),
    ("cpu.stat", "usage_usec 0\nuser_usec 0\nsystem_usec 0\nnr_periods 0\nnr_throttled 0\nthrottled_usec 0\n"),
    ("cpu.weight", "100\n"),
    ("cpuset.cpus", "\n"),
    ("cpuset.mems.effective", "0\n"),
    ("io.stat", ""),
    ("memory.current", "0\n"),
    ("memory.events", "low 0\nhigh 0\nmax 0\noom 0\noom_kill 0\n"),
    ("memory.high", "max\n"),
    ("memory.low", "0\n"),
    ("memory.min", "0\n"),
    ("memory.stat", "anon 0\nfile 0\nshmem 0\ninactive_anon 0\nactive_anon 0\ninactive_file 0\nactive_file 0\n"),
    ("memory.swap.current", "0\n"),
    ("memory.swap.max", "0\n"),
];

fn limit(value: Option<u64>) -> String {
    value.map_or_else(|| "max".into(), |value| value.to_string())
}

/// The text of `/proc/cgroups`, by which a JVM tells the version.
pub fn controller_table() -> String {
    let rows = ["cpuset", "cpu", "cpuacct", "blkio", "memory", "pids"].map(|name| format!("{name}\t0\t1\t1\n"));
    format!("#subsys_name\thierarchy\tnum_cgroups\tenabled\n{}", rows.concat())
}

impl Process {
    /// Each name with its text. Only a container has them.
    fn cgroup_files(&self) -> Option<Vec<(&'static str, String)>> {
        let runtime = self.container.runtime.as_ref()?;
        let processes = self.neighbours();
        let threads: usize = processes.iter().map(|process| process.thread_ids().len()).sum();

        // Linux counts whole pages, and takes no quota below a millisecond.
        let memory = self.container.memory_limit.map(|bytes| bytes / 4096 * 4096);
        let quota = runtime.cpu_limit.map(|thousandths| (thousandths.saturating_mul(PERIOD) / 1000).max(1000));

        let mut files = Vec::from(FIXED.map(|(name, text)| (name, text.to_owned())));
        files.extend([
            ("cgroup.controllers", CONTROLLERS.join(" ") + "\n"),
            ("cgroup.procs", processes.iter().map(|process| format!("{}\n", process.pid)).collect()),
            ("cpu.max", format!("{} {PERIOD}\n", limit(quota))),
            ("cpuset.cpus.effective", format!("0-{}\n", self.settings.cpus - 1)),
            ("memory.max", limit(memory) + "\n"),
            ("pids.current", format!("{threads}\n")),
            ("pids.max", limit(runtime.process_limit) + "\n"),
        ]);
        Some(files)
    }

    /// What is at a path on the way to the cgroup, or in it.
    pub(super) fn cgroup_node(&self, path: &str) -> Option<Node> {
        self.container.runtime.as_ref()?;
        if below(path, ROOT).is_some() {
            return Some(self.node_of(path, &Entry::directory()));
        }

        let name = below(ROOT, path)?.strip_prefix('/')?;
        let (_, text) = self.cgroup_files()?.into_iter().find(|(own, _)| *own == name)?;
        Some(self.text(path, &text))
    }

    /// The names in such a directory.
    pub(super) fn cgroup_names(&self, path: &str) -> Vec<String> {
        match below(path, ROOT) {
            Some("") => self.cgroup_files().into_iter().flatten().map(|(name, _)| name.into()).collect(),
            Some(rest) => rest.split('/').nth(1).map(String::from).into_iter().collect(),
            None => Vec::new(),
        }
    }
}
