//! Threads that make no system call. No other thread runs meanwhile, so a loop that waits for one would never end.
//!
//! A real timer may only look: where it interrupts must not matter. A loop whose registers and memory repeat is paused at a place that
//! follows from its cycle alone. A loop that counts never repeats. It gets a *cut*: the run starts again, and steps through that turn by
//! instruction, with pauses. Plans keep their cuts.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_lab::base::SimTime;
use stormglass_lab::base::seed::mix;

use crate::linux::Result;
use crate::linux::memory::{Memory, PAGE};
use crate::linux::process::Process;
use crate::real::register::{FLAGS, RBP, RBX, RIP, RSP};
use crate::real::{Answered, Context, Space, Start, Turn};

const TRAP_FLAG: u64 = 1 << 8;
const TICKS_PER_SECOND: u64 = 50;
/// A cycle is looked for once two ticks have found the same frame, or else after so many ticks. It is looked for again
/// each time that the ticks have doubled.
const LATEST_FIRST_PROBE: u64 = 16;
/// The longest cycle, in instructions.
const LONGEST: usize = 500;
/// A turn of so many ticks gets a cut, or one of a fifth of a higher `spin_limit`. Real work seldom takes that long.
const CUT_AFTER: u64 = 2 * TICKS_PER_SECOND;
/// A cut has so many rounds of so many instructions. The pauses between them double, and come to 8 s.
const ROUNDS: u32 = 17;
const ROUND: usize = 2000;
const FIRST_PAUSE: Duration = Duration::from_micros(64);
/// Pauses of a repeating loop stop growing after so many.
const DOUBLINGS: u32 = 14;
/// The real memory that a process may use, and the turns between two looks at it.
const MOST_MEMORY: u64 = 4 << 30;
const MEMORY_EVERY: u64 = 4096;

pub enum Stop {
    Call,
    Fault,
    Pause(Duration),
    /// The test cannot go on, because the process did this.
    Broken(String),
    /// The run fails, because the process has exceeded a limit in this way.
    Exceeds(String),
}

/// What a thread has done since its last call.
#[derive(Default)]
pub struct Spins {
    pauses: u32,
    /// Rounds of a cut; none without one.
    rounds: Option<u32>,
}

impl Spins {
    /// Whether the thread was paused in a loop, and has made no call since.
    pub const fn is_in_loop(&self) -> bool {
        self.pauses > 0 || self.rounds.is_some()
    }
}

/// A token bucket for the turns of one thread that end because it has read the clock too often.
#[derive(Default)]
pub struct Throttle {
    /// When the bucket is full again.
    full_at: SimTime,
}

impl Throttle {
    /// As in `channel.h`.
    const MOST_READINGS: u64 = 200;
    const PER_TURN: Duration = Duration::from_millis(5);
    /// Real work with so many turns in a row is not slowed down.
    const BURST: u32 = 1000;

    /// How long the thread must wait after this turn.
    pub fn pause(&mut self, turn: &Turn, now: SimTime) -> Option<Duration> {
        if turn.readings < Self::MOST_READINGS {
            return None;
        }
        self.full_at = self.full_at.max(now) + Self::PER_TURN;
        self.full_at.since(now).checked_sub(Self::PER_TURN * Self::BURST)
    }
}

struct Cpu<'a> {
    memory: &'a Memory,
    space: &'a Space,
    context: &'a mut Context,
    turn: &'a mut Turn,
}

enum Probe {
    /// The thread has reached a call or a fault.
    Stopped,
    Works,
    Repeats,
}

impl Cpu<'_> {
    fn has_stepped(&self) -> bool {
        self.turn.signal == libc::SIGTRAP as u64 && self.turn.code == libc::TRAP_TRACE as u64
    }

    /// Runs one instruction. False if that was a call or a fault.
    fn step(&mut self) -> Result<bool> {
        self.context.registers[FLAGS] |= TRAP_FLAG;
        self.space.resume(self.context, self.turn)?;
        self.context.registers[FLAGS] &= !TRAP_FLAG;
        Ok(self.has_stepped())
    }

    /// Runs until a call, a fault or that tick. True for the tick.
    fn run(&mut self, until: u64) -> Result<bool> {
        self.turn.stop_at = until;
        loop {
            self.space.resume(self.context, self.turn)?;
            // `pushf` and `popf` can carry the flag out of a step.
            self.context.registers[FLAGS] &= !TRAP_FLAG;
            if !self.has_stepped() {
                return Ok(self.turn.signal == libc::SIGVTALRM as u64);
            }
        }
    }

    /// All but memory. The header of the XSAVE area depends on real interrupts.
    fn state(&self) -> ([u64; 18], u64, Vec<u8>) {
        (
            self.context.registers,
            self.turn.readings,
            [&self.context.floats[160..416], &self.context.floats[576..]].concat(),
        )
    }

    fn probe(&mut self) -> Result<Probe> {
        let mut cycle = vec![self.state()];
        loop {
            if !self.step()? {
                return Ok(Probe::Stopped);
            }
            match self.state() {
                state if state == cycle[0] => break,
                _ if cycle.len() == LONGEST => return Ok(Probe::Works),
                state => cycle.push(state),
            }
        }
        let found = self.watch_memory(cycle.len())?;
        if !matches!(found, Probe::Repeats) || self.state() != cycle[0] {
            return Ok(if matches!(found, Probe::Stopped) { found } else { Probe::Works });
        }
        // The same place from wherever the probe began, and not always the same within a loop that takes a lock.
        let mut places: Vec<&[u64; 18]> = cycle.iter().map(|(registers, ..)| registers).collect();
        places.retain(|place| cycle.iter().filter(|(other, ..)| other == *place).count() == 1);
        places.sort();
        let place = places.get(mix(self.turn.clocks[0]) as usize % places.len().max(1));
        let Some(steps) = cycle.iter().position(|(registers, ..)| Some(&registers) == place) else {
            return Ok(Probe::Works);
        };
        for _ in 0..steps {
            if !self.step()? {
                return Ok(Probe::Stopped);
            }
        }
        Ok(Probe::Repeats)
    }

    /// Runs so many instructions with all memory write-protected, and tells whether the pages that they wrote to are as before.
    fn watch_memory(&mut self, steps: usize) -> Result<Probe> {
        let (space, mut writable) = (self.space, self.memory.regions());
        writable.retain(|region| region.protection & libc::PROT_WRITE != 0);
        let protect =
            |start, len, protection: i32| space.call(libc::SYS_mprotect, [start, len, protection as usize, 0, 0, 0]);
        let protect_all = |without: i32| {
            writable
                .iter()
                .try_for_each(|own| protect(own.range.start, own.range.len(), own.protection & !without).map(drop))
        };
        let read = |page| {
            let mut bytes = vec![0; PAGE];
            space.peek(page, &mut bytes).ok().map(|()| bytes)
        };
        protect_all(libc::PROT_WRITE)?;
        let (mut before, mut done) = (BTreeMap::new(), 0);
        while done < steps {
            if self.step()? {
                done += 1;
                continue;
            }
            let page = self.turn.address as usize / PAGE * PAGE;
            let region = writable.iter().find(|own| (own.range.start..own.range.end).contains(&page));
            let Some(region) =
                region.filter(|_| self.turn.signal == libc::SIGSEGV as u64 && !before.contains_key(&page))
            else {
                break;
            };
            before.insert(page, read(page));
            protect(page, PAGE, region.protection)?;
        }
        protect_all(0)?;
        Ok(match before.iter().all(|(page, bytes)| read(*page) == *bytes) {
            _ if done < steps => Probe::Stopped,
            true => Probe::Repeats,
            false => Probe::Works,
        })
    }
}

impl Process {
    /// Runs a thread until it needs its kernel, or must let others run. Adds the calls that its stub has answered to `answered`.
    pub(super) fn take_turn(
        &self,
        context: &mut Context,
        turn: &mut Turn,
        spins: &mut Spins,
        answered: &mut Vec<Answered>,
    ) -> Stop {
        let memory = self.memory();
        let Some(space) = &memory.space else { return Stop::Fault };

        let turns = &self.kernel.executables.turns;
        turn.start = Start {
            number: turns.get() + 1,
            instruction: context.registers[RIP],
            stack: context.registers[RSP],
            clock: turn.clocks[0],
        };
        let stop = self.run_turn(&mut Cpu { memory: &memory, space, context, turn }, spins);

        turns.set(turn.start.number);
        space.shortcuts().withdraw();
        space.shortcuts().take_answered(answered);
        stop.unwrap_or_else(|_| Stop::Broken("lost its real process; is the machine out of memory?".into()))
    }

    fn run_turn(&self, cpu: &mut Cpu<'_>, spins: &mut Spins) -> Result<Stop> {
        let reporter = &self.kernel.reporter;
        if spins.rounds.is_none() && reporter.has_cut(cut_of(cpu.turn.start)) {
            reporter.count("spin loops cut", 1);
            spins.rounds = Some(0);
        }
        let too_large = || Stop::Exceeds(format!("uses more than {} GiB of real memory", MOST_MEMORY >> 30));
        let checked = &self.kernel.executables.memory_checked;
        if cpu.turn.start.number >= checked.get() + MEMORY_EVERY {
            checked.set(cpu.turn.start.number);
            if cpu.space.resident() > MOST_MEMORY {
                return Ok(too_large());
            }
        }
        if let Some(round) = spins.rounds.filter(|round| *round < ROUNDS) {
            spins.rounds = Some(round + 1);
            for _ in 0..ROUND {
                if !cpu.step()? {
                    return Ok(stopped(cpu.turn, spins));
                }
            }
            return Ok(Stop::Pause(FIRST_PAUSE * (1 << round)));
        }
        let limit = u64::from(self.settings.spin_limit) * TICKS_PER_SECOND;
        let mut until = 1;
        let mut frames = Vec::new();
        while cpu.run(until)? {
            // A probe must end at the next call.
            cpu.space.shortcuts().withdraw();

            // Stepping is slow, and most real work is in another function at each tick.
            let frame = [RSP, RBP, RBX].map(|register| cpu.context.registers[register]);
            if until < LATEST_FIRST_PROBE && !frames.contains(&frame) {
                frames.push(frame);
                until += 1;
                continue;
            }

            // Only another thread, process or timer can end a loop.
            let has_company = self.has_rivals() || self.exe().timers.any();
            let may_cut = has_company && spins.rounds.is_none();
            let last = if may_cut { CUT_AFTER.max(limit / 5).min(limit) } else { limit };
            match cpu.probe()? {
                Probe::Stopped => break,
                Probe::Repeats => {
                    spins.pauses += 1;
                    return Ok(Stop::Pause(FIRST_PAUSE * (1 << spins.pauses.min(DOUBLINGS))));
                }
                Probe::Works if cpu.space.resident() > MOST_MEMORY => return Ok(too_large()),
                Probe::Works if until < last => until = (2 * until).min(last),
                Probe::Works => {
                    may_cut.then(|| reporter.needs_cut(cut_of(cpu.turn.start)));
                    let seconds = last / TICKS_PER_SECOND;
                    return Ok(Stop::Exceeds(format!(
                        "ran for {seconds} s of CPU time without a system call; if that is real work, raise `spin_limit`"
                    )));
                }
            }
        }
        Ok(stopped(cpu.turn, spins))
    }
}

/// The cuts that this turn can have. It shares them with some thousand turns around it.
pub(super) const fn cuts_near(turn: u64) -> std::ops::Range<u64> {
    const TURNS_PER_WINDOW: u64 = 4096;
    const CUTS_PER_WINDOW: u64 = 1 << 28;
    const WINDOWS: u64 = 1 << 20;

    let first = turn / TURNS_PER_WINDOW % WINDOWS * CUTS_PER_WINDOW;
    first..first + CUTS_PER_WINDOW
}

/// Names a turn. Under another plan the same number is another turn.
const fn cut_of(start: Start) -> u64 {
    let near = cuts_near(start.number);
    near.start
        + mix(start.number ^ mix(start.instruction ^ mix(start.stack ^ mix(start.clock)))) % (near.end - near.start)
}

fn stopped(turn: &Turn, spins: &mut Spins) -> Stop {
    *spins = Spins::default();
    match turn.signal as i32 {
        libc::SIGSYS => Stop::Call,
        0 => Stop::Pause(Duration::from_nanos(1)),
        _ => Stop::Fault,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_thread_that_keeps_reading_the_clock_is_slowed_down() {
        for (readings, turns, waited) in [(199, 5000, 0), (200, 1000, 0), (200, 3000, 10)] {
            let (mut throttle, mut now, turn) =
                (Throttle::default(), SimTime::ZERO, Turn { readings, ..Turn::default() });
            (0..turns).for_each(|_| now = now + throttle.pause(&turn, now).unwrap_or_default());
            assert_eq!(now, SimTime::from_secs(waited), "{readings} {turns}");
        }
    }
}
