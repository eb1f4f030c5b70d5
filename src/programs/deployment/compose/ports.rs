//! The ports that a service declares. Nothing is published on the machine; only a test command sees the published ports.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::deployment::yaml::Node;

/// A longer range is a pool, as for passive FTP, and no list of servers.
const LONGEST_RANGE: usize = 16;

/// Reads `[[ADDRESS:]PUBLISHED:]FIRST[-LAST][/PROTOCOL]`. None unless the protocol is TCP.
fn range_of(text: &str) -> Option<RangeInclusive<u16>> {
    let target = text.rsplit(':').next()?.trim().trim_end_matches("/tcp");
    let (first, last) = target.split_once('-').unwrap_or((target, target));

    Some(first.parse().ok()?..=last.parse().ok()?)
}

/// An entry that names no port, such as a variable that is not set, declares none.
pub fn declared(service: &Node) -> BTreeSet<u16> {
    let entries = service.items_at("ports").iter().chain(service.items_at("expose"));
    let of_tcp = entries.filter(|entry| matches!(entry.text_at("protocol"), Ok(None | Some("tcp"))));

    let ranges = of_tcp.filter_map(|entry| range_of(entry.get("target").unwrap_or(entry).text().ok()?));
    ranges.flat_map(|range| range.take(LONGEST_RANGE)).filter(|port| *port != 0).collect()
}

/// By the port of the machine: that of the container. An entry without a fixed port of the machine is left out.
pub fn published(service: &Node) -> BTreeMap<u16, u16> {
    let mut all = BTreeMap::new();

    for entry in service.items_at("ports").iter().filter(|entry| !matches!(entry.text_at("protocol"), Ok(Some("udp"))))
    {
        let [outer, inner] = match entry.text() {
            Ok(short) => [short.rsplit(':').nth(1), Some(short)],
            Err(_) => ["published", "target"].map(|key| entry.text_at(key).ok().flatten()),
        };
        if let Some((outer, inner)) = outer.and_then(range_of).zip(inner.and_then(range_of)) {
            all.extend(outer.zip(inner));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_last_number_is_that_of_the_container() {
        for (text, range) in
            [("80", Some(80..=80)), ("[::1]:1-3:7-9/tcp", Some(7..=9)), ("53:53/udp", None), (":", None)]
        {
            assert_eq!(super::range_of(text), range);
        }
    }
}
