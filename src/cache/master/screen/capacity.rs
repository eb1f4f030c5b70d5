//! `fsadmin report capacity`: Alluxio's `CapacityCommand`.

use super::{by_tier, size, space, sum, tier_name};
use crate::wire::master::{ClusterReport, WorkerSummary};
use crate::wire::{Medium, TierUsage};

/// Which workers a report is about.
#[derive(Debug, Clone, Copy)]
pub enum Workers<'a> {
    /// All.
    All,
    /// Those that heartbeat.
    Live,
    /// Those that stopped to.
    Lost,
    /// Those on these hosts.
    Named(&'a [&'a str]),
}

/// The screen.
pub fn capacity(report: &ClusterReport, which: Workers<'_>) -> String {
    let all = || report.live.iter().chain(&report.lost);
    let (range, mut workers): (_, Vec<&WorkerSummary>) = match which {
        Workers::All => ("all", all().collect()),
        Workers::Live => ("live", report.live.iter().collect()),
        Workers::Lost => ("lost", report.lost.iter().collect()),
        Workers::Named(names) => ("specified", all().filter(|worker| names.contains(&host(worker))).collect()),
    };
    if workers.is_empty() {
        return "No workers found.\n".into();
    }
    workers.sort_by_key(|worker| worker.silent_s);
    let tiers = by_tier(workers.iter().copied(), |tier| tier.capacity);
    let used = by_tier(workers.iter().copied(), |tier| tier.used);
    let mut lines = vec![format!("Capacity information for {range} workers: ")];
    lines.extend(space("Total", &tiers));
    lines.extend(space("Used", &used));
    if let Some(part) = percent(sum(&used), sum(&tiers)) {
        lines.extend([format!("    Used Percentage: {part}%"), format!("    Free Percentage: {}%", 100 - part)]);
    }
    let media: Vec<Medium> = tiers.into_keys().collect();
    lines.extend(table(&workers, &media));
    lines.join("\n") + "\n"
}

/// Two lines for each worker; a column for the sum only if there are several tiers.
fn table(workers: &[&WorkerSummary], media: &[Medium]) -> Vec<String> {
    let longest = workers.iter().map(|worker| host(worker).len()).max().unwrap_or_default();
    let width = if longest >= 16 { longest + 5 } else { 16 };
    let line = |name: &str, heard: &str, storage: &str, total: String, each: Vec<String>| {
        let start = format!("{name:<width$} {heard:<16} {storage:<13} ");
        match each.len() {
            1 => start + &total,
            _ => format!("{start}{total:<16} {}", each.iter().map(|part| format!("{part:<14}")).collect::<String>()),
        }
    };
    let names = || media.iter().map(|medium| tier_name(*medium).to_owned()).collect::<Vec<_>>();
    let title = if let [only] = media { tier_name(*only) } else { "Total" };
    let mut lines = vec![String::new(), line("Worker Name", "Last Heartbeat", "Storage", title.into(), names())];
    for worker in workers {
        let sum = |bytes: fn(&TierUsage) -> u64| worker.tiers.iter().map(bytes).fold(0, u64::saturating_add);
        let each = |bytes: fn(&TierUsage) -> u64| {
            let of = |medium: &Medium| worker.tiers.iter().find(|tier| tier.medium == *medium).map(bytes);
            media.iter().map(|medium| of(medium).map_or("-".to_owned(), size)).collect()
        };
        let (capacity, used) = (sum(|tier| tier.capacity), sum(|tier| tier.used));
        let part = percent(used, capacity).map(|part| format!(" ({part}%)")).unwrap_or_default();
        let heard = worker.silent_s.to_string();
        lines.push(line(host(worker), &heard, "capacity", size(capacity), each(|tier| tier.capacity)));
        lines.push(line("", "", "used", size(used) + &part, each(|tier| tier.used)));
    }
    lines
}

fn host(worker: &WorkerSummary) -> &str {
    worker.address.0.rsplit_once(':').map_or(&worker.address.0, |(host, _)| host)
}

fn percent(part: u64, whole: u64) -> Option<u64> {
    (u128::from(part) * 100).checked_div(whole.into()).map(|percent| percent as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{WorkerAddress, WorkerId};

    fn worker(name: &str, silent_s: u64, tiers: &[(Medium, u64, u64)]) -> WorkerSummary {
        let tiers = tiers.iter().map(|(medium, capacity, used)| TierUsage {
            medium: *medium,
            capacity: *capacity,
            used: *used,
        });
        WorkerSummary {
            id: WorkerId(1),
            address: WorkerAddress(format!("{name}:29999")),
            silent_s,
            tiers: tiers.collect(),
        }
    }

    fn report(live: Vec<WorkerSummary>, lost: Vec<WorkerSummary>) -> ClusterReport {
        ClusterReport {
            master: "m0:26000".into(),
            web_port: 0,
            rpc_port: 26000,
            version: "1".into(),
            started_ms: 0,
            uptime_ms: 0,
            safe_mode: false,
            journal: vec![],
            masters: vec![],
            live,
            lost,
        }
    }

    #[test]
    fn one_tier_has_no_column_for_the_sum() {
        let live = vec![worker("w1", 1, &[(Medium::Hdd, 8192, 0)]), worker("w0", 0, &[(Medium::Hdd, 8192, 4096)])];
        let facts = report(live, vec![]);
        let want = "Capacity information for live workers: \n    Total Capacity: 16.00KB\n        Tier: HDD  Size: 16.00KB\n    \
            Used Capacity: 4096B\n        Tier: HDD  Size: 4096B\n    Used Percentage: 25%\n    Free Percentage: 75%\n\n\
            Worker Name      Last Heartbeat   Storage       HDD\n\
            w0               0                capacity      8.00KB\n\
            \x20                                 used          4096B (50%)\n\
            w1               1                capacity      8.00KB\n\
            \x20                                 used          0B (0%)\n";
        assert_eq!(capacity(&facts, Workers::Live), want);
        assert_eq!(capacity(&facts, Workers::Lost), "No workers found.\n");
        assert!(
            capacity(&facts, Workers::Named(&["w1"])).contains("for specified workers: \n    Total Capacity: 8.00KB\n")
        );
    }

    #[test]
    fn a_tier_that_a_worker_lacks_is_a_dash() {
        let live = vec![worker("hbase-worker-0.ns", 0, &[(Medium::Mem, 4096, 4096), (Medium::Ssd, 4096, 0)])];
        let text = capacity(&report(live, vec![worker("w1", 400, &[(Medium::Mem, 0, 0)])]), Workers::All);
        let table: Vec<&str> = text.lines().skip_while(|line| !line.is_empty()).collect();
        let want = [
            "",
            "Worker Name            Last Heartbeat   Storage       Total            MEM           SSD           ",
            "hbase-worker-0.ns      0                capacity      8.00KB           4096B         4096B         ",
            "                                        used          4096B (50%)      4096B         0B            ",
            "w1                     400              capacity      0B               0B            -             ",
            "                                        used          0B               0B            -             ",
        ];
        assert_eq!(table, want);
    }
}
