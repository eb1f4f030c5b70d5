//! What was missing, and when: the fault budget as a person reads it.
//!
//! Without a majority of masters nothing is served, and rightly. Where somebody on the way from what runs to a row could not do
//! its part, a row may be old.

use crate::base::SimTime;
use crate::oracle::{Core, RunRecord};
use crate::outcome::Table;

/// From when to when, and what.
type Span = (SimTime, Option<SimTime>, String);

/// The table, if anything was missing.
pub fn table(record: &RunRecord) -> Option<Table> {
    let mut spans = masters(record);
    spans.extend(rows(record));
    spans.sort_by_key(|(from, ..)| *from);
    let until = |until: Option<SimTime>| until.map_or_else(|| "the end".into(), |at| format!("{at:.3} s"));
    let row = |(from, end, what): Span| vec![format!("{from:.3} s"), until(end), what];
    let rows: Vec<Vec<String>> = spans.into_iter().map(row).collect();
    let columns = ["FROM", "UNTIL", "WHAT"].map(str::to_owned).to_vec();
    (!rows.is_empty()).then(|| Table { title: "what was missing".into(), columns, rows })
}

fn masters(record: &RunRecord) -> Vec<Span> {
    let Core::Beyond(outages) = &record.core else { return Vec::new() };
    outages.iter().map(|outage| (outage.from, outage.until, outage.why.clone())).collect()
}

/// Times in which whoever writes the rows could not know better, each with its reason.
fn rows(record: &RunRecord) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for seen in record.cluster.iter().flat_map(|cluster| &cluster.rows) {
        let open = spans.last_mut().filter(|(_, until, _)| until.is_none());
        match (open, &seen.blind) {
            (Some((_, _, why)), Some(blind)) if why == blind => continue,
            (Some((_, until, _)), _) => *until = Some(seen.at),
            (None, _) => {}
        }
        spans.extend(seen.blind.iter().map(|why| (seen.at, None, why.clone())));
    }
    spans
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::cluster::RowSeen;
    use crate::oracle::{ClusterRecord, Outage};

    #[test]
    fn times_and_reasons_are_told_in_order() {
        let at = SimTime::from_secs;
        let seen =
            |secs, blind: Option<&str>| RowSeen { at: at(secs), blind: blind.map(Into::into), ..RowSeen::default() };
        let looks = [(1, None), (3, Some("a")), (4, Some("a")), (6, Some("b")), (9, None), (12, Some("a"))];
        let rows = looks.map(|(secs, blind)| seen(secs, blind)).into();
        let outage = Outage { from: at(5), until: Some(at(8)), why: "1 of 3".into(), quorum: false };
        let cluster = Some(ClusterRecord { rows, ..ClusterRecord::default() });
        let record = RunRecord { core: Core::Beyond(vec![outage]), cluster, ..RunRecord::default() };
        let table = table(&record).expect("a table");
        let told: Vec<String> = table.rows.iter().map(|row| row.join(" ")).collect();
        assert_eq!(told, ["3.000 s 6.000 s a", "5.000 s 8.000 s 1 of 3", "6.000 s 9.000 s b", "12.000 s the end a"]);
        assert!(super::table(&RunRecord::default()).is_none());
    }
}
