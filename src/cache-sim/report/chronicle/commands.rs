//! The commands that belong in a chronicle: those that were timed, that failed or that change the cluster, and named
//! steps that list the pods or the leader.

use std::collections::BTreeMap;

use super::{Event, Weight, names};
use crate::driver::counted;
use crate::outcome::Screen;

/// The words of commands that change the cluster. `create`, `delete`, `taint` and `cordon` are absent, since their effects are events.
const CHANGES: [&str; 14] = [
    "apply",
    "backup",
    "drain",
    "elect",
    "format",
    "formatMasters",
    "label",
    "patch",
    "remove",
    "restart",
    "scale",
    "undo",
    "alluxio-start.sh",
    "tachyon-start.sh",
];

pub(super) fn event(screen: &Screen) -> Option<Event> {
    let Screen { name, command, at, status, text, .. } = screen;
    let title = if name == command { String::new() } else { format!("{name}: ") };

    if *status != 0 {
        let complaint = text.lines().rfind(|line| !line.is_empty() && !line.starts_with("command terminated"));
        let complaint = complaint.map(|line| format!(": {line}")).unwrap_or_default();
        return Some(Event::new(*at, Weight::Effect, format!("{title}`{command}` fails{complaint}")));
    }

    if let Some(seconds) = text.lines().find_map(real_seconds) {
        // With `set -x`, the log of a job names the command that it has timed.
        let timed = text.lines().find_map(|line| line.strip_prefix("+ time ")).unwrap_or(command);
        return Some(Event::new(*at, Weight::Cause, format!("{title}`{timed}` took {seconds:.2} s")));
    }

    if let Some(finding) = running_pods(text).or_else(|| leader(text)).filter(|_| name != command) {
        return Some(Event::new(*at, Weight::Detail, format!("`{command}` shows {finding}")));
    }

    let changes = command.split_whitespace().any(|word| CHANGES.contains(&word));
    changes.then(|| Event::new(*at, Weight::Cause, format!("`{command}` is run")))
}

/// The running pods in the table of `kubectl get pod`, counted by their names without the last part.
fn running_pods(text: &str) -> Option<String> {
    let mut rows = text.lines().map(|line| Vec::from_iter(line.split_whitespace()));
    rows.next().filter(|header| header.starts_with(&["NAME", "READY", "STATUS"]))?;

    let mut sets: BTreeMap<&str, usize> = BTreeMap::new();
    for row in rows {
        if let [name, _, "Running", ..] = row[..] {
            *sets.entry(name.rsplit_once('-').map_or(name, |(set, _)| set)).or_default() += 1;
        }
    }

    let total = counted(sets.values().sum::<usize>(), "running pod", "running pods");
    let counts = Vec::from_iter(sets.iter().map(|(set, count)| format!("{count} {set}")));
    Some(if counts.is_empty() { total } else { format!("{total}: {}", names(&counts)) })
}

/// The leader in the output of `fs masterInfo`.
fn leader(text: &str) -> Option<String> {
    let (_, address) = text.lines().find_map(|line| line.split_once("leader master: "))?;
    Some(format!("the leader {}", address.split(':').next()?))
}

/// The time in a line of `time`, which is `real 1m 3.94s` in BusyBox and `real 1m3.940s` in bash.
fn real_seconds(line: &str) -> Option<f64> {
    let (minutes, seconds) = line.strip_prefix("real")?.trim().strip_suffix('s')?.split_once('m')?;
    let minutes: u32 = minutes.parse().ok()?;
    let seconds: f64 = seconds.trim().parse().ok()?;

    Some(f64::from(minutes) * 60.0 + seconds)
}
