//! A shell inside any moment of a run.
//!
//! A worker replays the run up to that moment, and forks. The fork takes the user's lines, so the replay stays as it was: a jump to the
//! same or a later time only drops the fork. This side sends a [`Request`], and waits for its one [`Reply`].
#![expect(clippy::disallowed_types, reason = "it talks to a real process, and writes real files")]

mod export;
mod lines;
mod replay;

use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Child;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_lab::erased;
use stormglass_lab::harness::search::child::Surroundings;

pub use self::lines::complete;
pub(crate) use self::replay::serve;
use crate::pool::{Pool, worker_command};
use crate::worker::{Boot, Order};
use crate::workload::Choice;
use crate::{Outputs, Scenario, Verdict};

/// The time after the end of any run.
pub const END: Duration = Duration::from_secs(400 * 24 * 3600);

/// Where the shell is.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Position {
    pub at: Duration,
    /// Empty for the first server, or for the host that has failed.
    pub host: String,
    /// Without one, that of the host's program.
    directory: Option<String>,
}

#[derive(Serialize, Deserialize)]
enum Request {
    Open(Position),
    Line(String),
    /// Let the line that runs go on.
    Continue,
    Interrupt,
}

#[derive(Default, Serialize, Deserialize)]
enum Progress {
    #[default]
    Runs,
    Ended(u8),
    /// The fork has ended, because the user wants to be at this time of the replay.
    Jumps(Duration),
    /// The shell cannot go on.
    Broken(String),
}

#[derive(Default, Serialize, Deserialize)]
struct Reply {
    position: Position,
    /// What a program has written to its standard output and its standard error, in base64.
    streams: [String; 2],
    /// The answer to one of the shell's own commands.
    answer: String,
    notices: String,
    progress: Progress,
}

/// What the user is to see.
pub enum Output<'a> {
    Stdout(&'a [u8]),
    Stderr(&'a [u8]),
    Answer(&'a str),
    Notice(&'a str),
}

/// JSON lines in both directions. The two sides take turns, so a fork never inherits half of a line.
struct Channel(BufReader<UnixStream>);

impl Channel {
    fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        self.0.get_mut().write_all(format!("{}\n", json!(message)).as_bytes())
    }

    fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        Ok(erased::from_json(&line)?)
    }
}

struct Replay {
    child: Child,
    channel: Channel,
    /// Where it waits.
    at: Duration,
}

impl Drop for Replay {
    fn drop(&mut self) {
        // It ends with its input.
        let _ = self.child.wait();
    }
}

impl Replay {
    fn start(boot: &Boot, order: &Order) -> io::Result<Self> {
        let (own, other) = UnixStream::pair()?;
        let child = worker_command()?.stdout(OwnedFd::from(other)).spawn()?;

        let replay = Self { child, channel: Channel(BufReader::new(own)), at: Duration::ZERO };
        let mut input = replay.child.stdin.as_ref().ok_or(io::ErrorKind::BrokenPipe)?;
        input.write_all(format!("{}\n{}\n", json!(boot), json!(order)).as_bytes())?;
        Ok(replay)
    }
}

pub struct Shell {
    boot: Boot,
    order: Order,
    replay: Replay,
    show: fn(Output<'_>),
    pub position: Position,
}

fn lost(error: io::Error) -> String {
    format!("the simulation behind the shell has ended: {error}")
}

impl Shell {
    /// Replays a seed until `at`. The host may be empty.
    pub fn open(
        scenario: Scenario,
        seed: u64,
        (at, host): (Duration, String),
        show: fn(Output<'_>),
    ) -> Result<Self, String> {
        let pool = Pool::new(scenario, END);
        let mut order = pool.order(seed);
        // Only a plan knows the spin loops that its run cuts.
        if !pool.scenario.is_plan() || pool.scenario.seed != Some(seed) {
            let mut outcome = pool.run_to_end(order.clone(), Some(&Outputs::default()), &Surroundings::default());

            // Only the controls tell whether `run` reports this run, or one with the whole suite.
            if outcome.suspicion.is_some() && !outcome.chosen_tests.is_empty() {
                outcome = pool.carry_out(order.clone(), None, &Surroundings::default());
                if outcome.chosen_tests.is_empty() {
                    order.tests.choice = Choice::Whole;
                }
            }
            if outcome.verdict == Verdict::BadInput && outcome.trace_hash().is_empty() {
                return Err(outcome.message);
            }
            order.cuts = outcome.answer.cuts;
        }

        let boot = Boot { is_shell: true, ..pool.boot(&order, None) };
        let replay = Replay::start(&boot, &order).map_err(lost)?;
        let mut shell = Self { boot, order, replay, show, position: Position { at, host, directory: None } };
        if shell.jump(at)? == 0 { Ok(shell) } else { Err("the shell needs another --host or --at".into()) }
    }

    fn jump(&mut self, at: Duration) -> Result<u8, String> {
        if at < self.replay.at {
            self.replay = Replay::start(&self.boot, &self.order).map_err(lost)?;
        }

        let status = self.carry_out(Request::Open(Position { at, ..self.position.clone() }), &|| false)?;
        self.replay.at = self.position.at;
        Ok(status)
    }

    /// Carries out a line, and returns its exit status.
    pub fn run(&mut self, line: &str, is_interrupted: &dyn Fn() -> bool) -> Result<u8, String> {
        self.carry_out(Request::Line(line.into()), is_interrupted)
    }

    fn carry_out(&mut self, mut request: Request, is_interrupted: &dyn Fn() -> bool) -> Result<u8, String> {
        loop {
            self.replay.channel.send(&request).map_err(lost)?;
            let reply: Reply = self.replay.channel.receive().map_err(lost)?;
            self.position = reply.position;

            let [stdout, stderr] = reply.streams.map(|text| BASE64_STANDARD.decode(text).unwrap_or_default());
            for output in [
                Output::Stdout(&stdout),
                Output::Stderr(&stderr),
                Output::Answer(&reply.answer),
                Output::Notice(&reply.notices),
            ] {
                (self.show)(output);
            }

            request = match reply.progress {
                Progress::Runs if is_interrupted() => Request::Interrupt,
                Progress::Runs => Request::Continue,
                Progress::Ended(status) => return Ok(status),
                Progress::Jumps(at) => return self.jump(at),
                Progress::Broken(why) => return Err(why),
            };
        }
    }
}
