//! A worker: it reads a [`Boot`] and then [`Order`]s from standard input, and answers each order with an [`Outcome`]. All are JSON lines.
//!
//! It ends as soon as its input does, so it cannot outlive the program that started it. Its executables end with it.
#![expect(clippy::disallowed_types, reason = "it writes the real trace file")]

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, channel};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use stormglass_lab::erased;
use stormglass_lab::harness::search::files;
use stormglass_lab::trace::perfetto::perfetto;

use crate::play::Play;
use crate::{Outcome, Outputs, Scenario, Verdict};

pub const WORKER: &str = "STORMGLASS_WORKER";
const STACK: usize = 64 << 20;

#[derive(Serialize, Deserialize)]
pub struct Boot {
    pub scenario: Scenario,
    /// Any seed of that boot.
    pub seed: u64,
    pub cuts: Vec<u64>,
    /// With these it does one run, without a fork.
    pub alone: Option<Outputs>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Order {
    pub seed: u64,
    pub steps: Option<Vec<Value>>,
    pub cuts: Vec<u64>,
}

/// In a worker this does not return. Call it first in `main`.
pub fn serve_if_asked() {
    if std::env::var_os(WORKER).is_none() {
        return;
    }
    let (send, lines) = channel();
    let simulation = std::thread::Builder::new().stack_size(STACK).spawn(move || {
        let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| serve(&lines)));
        std::process::exit(0)
    });
    if simulation.is_ok() {
        std::io::stdin().lines().map_while(Result::ok).for_each(|line| drop(send.send(line)));
    }
    std::process::exit(0)
}

fn answer(outcome: &Outcome) -> Option<()> {
    let mut out = std::io::stdout();
    writeln!(out, "{}", serde_json::json!(outcome)).and_then(|()| out.flush()).ok()
}

fn create(path: &PathBuf) -> Result<Box<dyn Write>, String> {
    let file = File::create(path).map_err(|error| format!("cannot write the trace to {}: {error}", path.display()))?;
    Ok(Box::new(BufWriter::new(file)))
}

fn serve(lines: &Receiver<String>) -> Option<()> {
    let Boot { scenario, seed, cuts, alone } = erased::from_json(&lines.recv().ok()?).ok()?;
    let mut orders = lines.iter().map_while(|line| erased::from_json::<Order>(&line).ok()).peekable();
    let (first, outputs) = (orders.peek()?.seed, alone.clone().unwrap_or_default());
    let trace = || {
        outputs
            .trace
            .as_ref()
            .map(create)
            .transpose()
            .map(|trace| if outputs.perfetto { trace.map(perfetto) } else { trace })
    };
    let mut play = match scenario.build_image().and_then(|image| Ok((image, trace()?))) {
        Ok((image, trace)) => Play::new(&scenario, image, seed, trace, outputs.report.is_some()),
        Err(why) => return answer(&Outcome::without_run(first, Verdict::BadInput, why)),
    };
    play.session.cut(&cuts);
    let mut failure = play.boot().err();
    let alone = alone.is_some() || failure.is_some();
    for Order { seed, steps, cuts } in orders {
        let lost = |why: String| {
            Outcome::without_run(seed, Verdict::Crash, format!("the fork of the simulation failed: {why}"))
        };
        match (!alone).then(|| play.kernel().fork()) {
            Some(Ok(Some(status))) if status.success() => continue,
            Some(Ok(Some(status))) => return answer(&lost(status.to_string())),
            Some(Err(error)) => return answer(&lost(error.to_string())),
            Some(Ok(None)) | None => {}
        }
        play.session.cut(&cuts);
        let failure = failure.take().or_else(|| play.run(seed, steps.as_deref()).err());
        let mut outcome = play.conclude(seed, failure.as_ref());
        if let Some(path) = &outputs.report {
            let page = play.session.page(
                &outcome.answer,
                (&scenario.name, seed),
                &outcome.verdict.to_string(),
                &outputs.again,
            );
            if let Err(error) = files::write(path, &page) {
                outcome =
                    Outcome::without_run(seed, Verdict::BadInput, format!("cannot write {}: {error}", path.display()));
            }
        }
        answer(&outcome);
        // Its destructors complete a trace file, and collect its stubs.
        drop(play);
        return Some(());
    }
    None
}
