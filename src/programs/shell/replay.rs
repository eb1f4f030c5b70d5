//! The worker's side of a shell. It acts between two slices of time, and lets time pass by returning to the run. So in a fork the
//! scenario goes on with its faults, its clients and its checks.

use std::cell::RefCell;
use std::io::BufReader;
use std::os::fd::BorrowedFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use stormglass_kernel::Exit;
use stormglass_kernel::settings::Capture;
use stormglass_lab::Sim;
use stormglass_lab::base::{ProcessId, lock};
use stormglass_lab::session::Panic;
use stormglass_lab::sim::Client;

use super::{Channel, Position, Progress, Reply, Request};
use crate::play::Play;
use crate::stage::{Stage, kernel};
use crate::worker::Order;

/// Between two looks at a command. A look at a moment should take little of its time.
const STEP: Duration = Duration::from_millis(1);
/// Between two replies, each of which lets the user interrupt.
const SLICE: Duration = Duration::from_millis(50);
/// Simulated time after which a command is killed.
const LONGEST: Duration = Duration::from_secs(600);
/// The statuses of a shell and of timeout(1).
const INTERRUPTED: u8 = 130;
const TIMED_OUT: u8 = 124;
const KILLED: u8 = 137;
const BAD_LINE: u8 = 2;

/// A line that takes time.
pub enum Activity {
    Wait { until: Duration },
    Command(Client<Exit>, Rc<Capture>),
    Kubectl(Client<Result<String, String>>),
}

impl Activity {
    const fn process(&self) -> Option<ProcessId> {
        match self {
            Self::Wait { .. } => None,
            Self::Command(client, _) => Some(client.process()),
            Self::Kubectl(client) => Some(client.process()),
        }
    }
}

pub enum Effect {
    Answer(String),
    Begins(Activity),
    Jumps(Duration),
}

pub struct Visit {
    pub stage: Rc<Stage>,
    /// In the replay: where the next fork is to be. In a fork, its time is that of the fork.
    pub position: Position,
    channel: Channel,
    is_fork: bool,
    /// How the run has ended, and on which host.
    ending: Option<(String, Option<String>)>,
    /// With its start.
    activity: Option<(Activity, Duration)>,
    reply: Reply,
    replied_at: Duration,
}

fn message_of(panic: &Panic) -> &str {
    panic.downcast_ref::<String>().map_or("the harness has panicked", String::as_str)
}

/// Serves the shell at the other end of `socket`.
pub fn serve(play: Result<Play<'_>, String>, order: &Order, socket: BorrowedFd<'_>) {
    let Ok(socket) = socket.try_clone_to_owned() else { return };
    let mut channel = Channel(BufReader::new(socket.into()));
    let Ok(Request::Open(position)) = channel.receive() else { return };
    let mut play = match play {
        Ok(play) => play,
        Err(why) => {
            let _ = channel.send(&Reply { progress: Progress::Broken(why), ..Reply::default() });
            return;
        }
    };

    play.kernel().keep_failed_processes();
    let wait = position.at.saturating_sub(play.session.sim.now());
    let visit = Rc::new(RefCell::new(Visit {
        stage: play.stage.clone(),
        position,
        channel,
        is_fork: false,
        ending: None,
        activity: None,
        reply: Reply::default(),
        replied_at: Duration::ZERO,
    }));
    resume_after(&visit, &play.session.sim, wait);

    let failure = play.boot().and_then(|()| play.run(order, &mut |_, _| {})).err();
    let sim = &play.session.sim;
    visit.borrow_mut().note_end(sim, failure.as_ref().map(message_of));
    if !visit.borrow().is_fork {
        resume(&visit, sim);
    }

    // Time can pass after the end too.
    loop {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| sim.run_for(LONGEST))) {
            visit.borrow_mut().notice(message_of(&panic));
            resume(&visit, sim);
        }
    }
}

fn resume_after(visit: &Rc<RefCell<Visit>>, sim: &Sim, time: Duration) {
    let visit = visit.clone();
    sim.after(time, move |sim| resume(&visit, sim));
}

fn resume(visit: &Rc<RefCell<Visit>>, sim: &Sim) {
    let Some(time) = visit.borrow_mut().take_turn(sim) else { std::process::exit(0) };
    resume_after(visit, sim, time);
}

impl Visit {
    pub fn notice(&mut self, text: &str) {
        self.reply.notices += &format!("{text}\n");
    }

    fn note_end(&mut self, sim: &Sim, failure: Option<&str>) {
        let how = failure.map_or_else(|| "without a failure".into(), |message| format!("with a failure: {message}"));
        let text = format!("the run ends at {:.6} {how}\ntrace {}", sim.lab().now(), sim.lab().world.digest());
        if self.is_fork {
            self.notice(&text);
        }

        self.ending = Some((text, sim.failed_host().filter(|host| self.stage.place(host).is_some())));
    }

    /// Returns how much time is to pass before the next turn; none if this process has no more to do.
    fn take_turn(&mut self, sim: &Sim) -> Option<Duration> {
        while !self.is_fork {
            if self.ending.is_none() && sim.now() < self.position.at {
                return Some(self.position.at - sim.now());
            }
            self.fork(sim)?;
        }

        loop {
            if let Some(time) = self.follow_activity(sim) {
                return Some(time);
            }

            let is_last = matches!(self.reply.progress, Progress::Jumps(_));
            self.send_reply(sim).filter(|()| !is_last)?;
            match self.channel.receive().ok()? {
                Request::Line(line) => self.begin(sim, &line),
                Request::Interrupt => self.end_activity(sim, INTERRUPTED),
                Request::Continue | Request::Open(_) => {}
            }
        }
    }

    /// Returns at once in the fork. In the replay, it returns when the user wants the next fork.
    fn fork(&mut self, sim: &Sim) -> Option<()> {
        let why = match kernel(sim).fork() {
            Ok(None) => {
                self.arrive(sim);
                return Some(());
            }
            Ok(Some(status)) if status.success() => {
                let Request::Open(position) = self.channel.receive().ok()? else { return None };
                self.position = position;
                return Some(());
            }
            Ok(Some(status)) => status.to_string(),
            Err(error) => error.to_string(),
        };

        self.reply.progress = Progress::Broken(format!("the fork of the simulation failed: {why}"));
        self.send_reply(sim).and(None)
    }

    fn arrive(&mut self, sim: &Sim) {
        self.is_fork = true;
        self.position.at = sim.now();

        let (ending, failed_host) = self.ending.clone().unzip();
        if let Some(text) = ending {
            self.notice(&text);
        }
        if self.position.host.is_empty() {
            self.position.host = failed_host.flatten().or(self.hosts().into_iter().next()).unwrap_or_default();
        }
        self.conclude(sim, self.place().map(|_| Effect::Answer(String::new())));
    }

    fn begin(&mut self, sim: &Sim, line: &str) {
        // The lab refuses a wrong step with a panic.
        let effect = catch_unwind(AssertUnwindSafe(|| self.interpret(sim, line.trim())));
        self.conclude(sim, effect.unwrap_or_else(|panic| Err(message_of(&panic).into())));
    }

    fn conclude(&mut self, sim: &Sim, effect: Result<Effect, String>) {
        match effect {
            Ok(Effect::Answer(text)) => {
                self.reply.answer = text;
                self.reply.progress = Progress::Ended(0);
            }
            Ok(Effect::Begins(activity)) => self.activity = Some((activity, sim.now())),
            Ok(Effect::Jumps(at)) => self.reply.progress = Progress::Jumps(at),
            Err(why) => {
                self.notice(&format!("error: {why}"));
                self.reply.progress = Progress::Ended(BAD_LINE);
            }
        }
    }

    /// The time that the line needs before the next reply, if any.
    fn follow_activity(&mut self, sim: &Sim) -> Option<Duration> {
        let (activity, began) = self.activity.as_ref()?;
        let now = sim.now();
        let may_go_on = now < self.replied_at + SLICE;

        let status = match activity {
            Activity::Wait { until } if now < *until => return may_go_on.then(|| SLICE.min(*until - now)),
            Activity::Wait { .. } => 0,
            _ if now >= *began + LONGEST => {
                self.notice("error: the command has run for ten simulated minutes, and is killed");
                TIMED_OUT
            }
            _ if activity.process().is_some_and(|process| sim.lab().world.running(process)) => {
                return may_go_on.then_some(STEP);
            }
            Activity::Command(client, _) => match client.take() {
                Some(Exit::Code(code)) => code,
                Some(Exit::Signal(signal)) => 128 + signal as u8,
                _ => KILLED,
            },
            Activity::Kubectl(client) => {
                let printed = client.take().unwrap_or_else(|| Err("kubectl was killed".into()));
                self.activity = None;
                self.conclude(sim, printed.map(Effect::Answer));
                return None;
            }
        };

        if status == KILLED {
            self.notice("the command was killed, as happens when its container ends or its host loses power");
        }
        self.end_activity(sim, status);
        None
    }

    fn end_activity(&mut self, sim: &Sim, status: u8) {
        self.collect_output();
        if let Some(process) = self.activity.take().and_then(|(activity, _)| activity.process()) {
            sim.lab().world.kill(process);
        }
        self.reply.progress = Progress::Ended(status);
    }

    fn collect_output(&mut self) {
        let Some((Activity::Command(_, capture), _)) = &self.activity else { return };
        for (stream, raw) in self.reply.streams.iter_mut().zip(capture.raw.iter().flatten()) {
            *stream = BASE64_STANDARD.encode(std::mem::take(&mut *lock(raw)));
        }

        // The kernel says here why it cannot start the program.
        let refusal = capture.both.take();
        if !refusal.is_empty() {
            self.notice(&refusal);
        }
    }

    fn send_reply(&mut self, sim: &Sim) -> Option<()> {
        self.collect_output();
        self.replied_at = sim.now();
        self.reply.position = Position { at: sim.now(), ..self.position.clone() };
        self.channel.send(&std::mem::take(&mut self.reply)).ok()
    }
}
