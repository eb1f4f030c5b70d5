//! One run as a page: a lane for each host, with what it was, what hit it, what clients asked of it and what it said, beginning at the
//! moment that matters.
//!
//! One file without a network, opened from disk. Its data are JSON, from which the script makes texts and never markup.

mod film;

use serde::Serialize;

pub use film::Film;
use film::{Scenes, micros};

use crate::base::visible;
use crate::oracle::history::Asker;
use crate::sim::outcome::Outcome;

const PAGE: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

/// Moves on network and disks that a page holds, those nearest to the moment.
const MOVES: usize = 100_000;
/// Losses that are listed.
const LOSSES: usize = 10;
/// What a page shows first where no operations prove a violation: this long before the moment that matters, and after it.
const OPENS: (u64, u64) = (6_000_000, 3_000_000);
/// The shortest time between such operations that is shown for itself.
const CLOSE: u64 = 100_000;

#[derive(Serialize)]
struct Run<'a> {
    scenario: &'a str,
    seed: String,
    verdict: String,
    as_declared: bool,
    trace: String,
    again: String,
    ended: u64,
    /// When a promise was broken, or else the first fault.
    moment: Option<u64>,
    opens: (u64, u64),
    violations: Vec<Broken>,
    #[serde(flatten)]
    scenes: Scenes,
}

#[derive(Serialize)]
struct Broken {
    at: Option<u64>,
    name: &'static str,
    text: String,
}

/// Whether a text is such a page, of whatever version.
pub fn is_page(text: &str) -> bool {
    text.starts_with("<!doctype html>") && text.contains("<title>stormglass</title>")
}

/// The page of a run that was filmed; `program` is how this program is called.
pub fn page(film: Film, outcome: &Outcome, program: &str) -> String {
    let mut scenes = film.cut(outcome.ended);
    let violations = || outcome.violations.iter();
    let proofs: Vec<String> =
        violations().flat_map(|found| found.operations()).map(|op| Asker(op.client, op.op).to_string()).collect();
    scenes.operations.iter_mut().for_each(|operation| operation.proof = proofs.contains(&operation.asker));
    let broken = violations()
        .find_map(|found| found.shown_at())
        .or(outcome.coverage.losses.first().map(|loss| loss.at))
        .map(micros);
    let moment = broken.or(scenes.faults.first().map(|fault| fault.at));
    let ended = micros(outcome.ended);
    keep_nearest(&mut scenes, moment.unwrap_or(0));
    let opens = opens(&scenes, moment.unwrap_or(0));
    let run = Run {
        scenario: &outcome.scenario,
        seed: outcome.seed.to_string(),
        verdict: outcome.verdict.to_string(),
        as_declared: outcome.as_declared(),
        trace: outcome.trace_hash.to_string(),
        again: outcome.reproduce(program),
        ended,
        moment,
        opens,
        violations: violations()
            .map(|found| Broken {
                at: found.shown_at().map(micros),
                name: found.name(),
                text: visible(&found.to_string()).into_owned(),
            })
            .chain(outcome.coverage.losses.iter().take(LOSSES).map(|loss| Broken {
                at: Some(micros(loss.at)),
                name: "DataLoss",
                text: visible(&format!("DataLoss: {loss}")).into_owned(),
            }))
            .collect(),
        scenes,
    };
    // Within a script `<` could end it; in JSON it stands in texts only.
    let data = serde_json::to_string(&run).unwrap_or_default().replace('<', "\\u003c");
    let part = |page: &str, mark: &str, text: &str| {
        let (before, after) = page.split_once(mark).unwrap_or((page, ""));
        [before, text, after].concat()
    };
    let page = part(PAGE, "/*STYLE*/", STYLE);
    let page = part(&page, "/*SCRIPT*/", SCRIPT);
    part(&page, "/*RUN*/", &data)
}

/// What a page shows first: the operations that prove a violation, with as much time around them, if they are near each other.
fn opens(scenes: &Scenes, moment: u64) -> (u64, u64) {
    let first = scenes.operations.iter().filter(|one| one.proof).map(|one| one.from).min();
    let near = first.map(|first| moment.saturating_sub(first).max(CLOSE)).filter(|span| *span < OPENS.0);
    let (before, after) = near.map_or(OPENS, |span| (span * 2, span));
    (moment.saturating_sub(before), moment + after)
}

/// Leaves out moves far from the moment where there are too many.
fn keep_nearest(scenes: &mut Scenes, moment: u64) {
    let surplus = scenes.moves.len().saturating_sub(MOVES);
    let at = scenes.moves.partition_point(|one| one.0 < moment);
    let first = at.saturating_sub(MOVES / 2).min(surplus);
    scenes.moves.drain(..first);
    scenes.moves.truncate(MOVES);
    scenes.left_out += surplus;
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::sim::outcome::tests::sample;

    /// The data of a page.
    fn data(page: &str) -> serde_json::Value {
        let (_, data) = page.split_once("id=\"run\">").expect("data");
        serde_json::from_str(data.split_once("</script>").expect("an end").0).expect("JSON")
    }

    #[test]
    fn texts_stay_texts_and_operations_have_their_ends() {
        let film = Film::default();
        let mut trace = film.trace();
        let hostile = "</script><script>alert(1)</script>";
        for line in [
            format!("1.000000000 fuse op client 0 operation 1 begins: stat /{hostile} ends: x"),
            "1.500000000 fuse net data master-0 c7 12B 00000000000000aa".into(),
            "1.600000000 master-0 disk sync /a journal 40B".into(),
            "2.000000000 fuse op client 0 operation 1 ends: NotFound (index 3, term 1)".into(),
            "no line of a trace".into(),
        ] {
            writeln!(trace, "{line}").unwrap();
        }
        let page = page(film, &sample(), "stormglass");
        assert_eq!(page.matches("</script>").count(), 2, "the page's own");
        let data = data(&page);
        assert_eq!(data["operations"][0]["call"], format!("stat /{hostile} ends: x"));
        assert_eq!(
            (data["operations"][0]["until"].as_u64(), data["moves"][1][5].as_u64()),
            (Some(2_000_000), Some(40))
        );
        assert_eq!(data["hosts"], serde_json::json!(["fuse", "master-0"]));
        assert_eq!(data["words"][1], "sync /a journal");
    }

    #[test]
    fn what_is_far_from_the_moment_is_left_out_and_counted() {
        for (moment, first) in [(0, 0), (60_000, 10_000), (u64::MAX, 20_000)] {
            let moves = (0..MOVES as u64 + 20_000).map(|at| (at, 0, 1, 0, 0, 0)).collect();
            let mut scenes = Scenes { moves, ..Scenes::default() };
            keep_nearest(&mut scenes, moment);
            assert_eq!((scenes.moves.len(), scenes.moves[0].0, scenes.left_out), (MOVES, first, 20_000));
        }
    }
}
