//! Who sits at the prompt: lines from a terminal or a pipe, answers to standard output, mistakes to standard error.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stormglass_cache_sim::runner::prompt::{Answer, Ask, Prompt};
use stormglass_cache_sim::scenario::{Scenario, Span, Spec, Step, check, load};
use stormglass_cache_sim::search::moved::moved;

use super::container::{ContainerShell, is_shell};
use super::input::Input;
use super::line::WATCHED;
use super::{HELP, History, Line, complete};
use crate::base::SimTime;
use crate::cli::progress::stamp;
use crate::cli::{BAD_INPUT, os};
use crate::driver::counted;

/// How long `until` waits if it is not told.
const UNTIL_WITHIN: Duration = Duration::from_secs(600);

/// What can be done when nothing more can happen.
const LEFT: &str = "the run has ended: only `trace`, `history`, `save FILE` and `quit` are available";

/// The help for the commands that only `--at` has.
const JUMPS: &str = "`back` undoes all since the last jump. `back TIME` goes so far back from now. `at TIME` jumps to a time of the run.\n";

/// A session at the prompt.
pub struct Session<'a> {
    scenario: &'a Scenario,
    history: History,
    /// What the world was asked last, and has not answered yet; when.
    asked: Option<(SimTime, Ask)>,
    input: &'a mut Input,
    /// With `--at`: the time until which the scenario's own steps run.
    pub at: Option<Duration>,
    /// The time of the scenario's run that the user wants to see next.
    pub jump: Option<Duration>,
    /// The files that were written, with their texts.
    written: BTreeMap<String, String>,
    /// The file that was saved last, and its steps.
    saved: Option<(String, Vec<Step>)>,
    /// A file that somebody asked for and that is not there: why.
    unsaved: Option<(String, std::io::Error)>,
    /// Whether progress tells of faults where answers are printed: then they are not told again.
    faults_told: bool,
    end: End,
    /// The shells that are open in a container, the innermost last.
    shells: Vec<ContainerShell>,
    /// What the command that runs now has to do with them.
    exec: Option<Exec>,
}

/// A `kubectl exec` for a shell in a container.
enum Exec {
    /// If it succeeds, this shell is open.
    Opens(ContainerShell),
    /// It runs a line of the innermost shell.
    RunsLine,
}

/// Whether the run can go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    /// It can.
    Open,
    /// Its cluster did not form: the scenario itself ends like this.
    Unformed,
    /// A limit is reached.
    Reached,
}

impl<'a> Session<'a> {
    /// Nothing typed yet. `with_progress`: lines of progress are printed while the world moves.
    pub fn new(scenario: &'a Scenario, input: &'a mut Input, with_progress: bool) -> Self {
        Self {
            scenario,
            history: History::new(),
            asked: None,
            input,
            at: None,
            jump: None,
            written: BTreeMap::new(),
            saved: None,
            unsaved: None,
            faults_told: with_progress && os::out_is_terminal() && os::err_is_terminal(),
            end: End::Open,
            shells: Vec::new(),
            exec: None,
        }
    }

    /// The file whose scenario ends as this session did. If nobody saved it, it is written now, among files that go away
    /// soon, with `mark` in its name.
    pub fn reproduced_by(&mut self, mark: &str) -> String {
        if self.end == End::Unformed {
            return self.scenario.path.clone();
        }
        if let Some((path, steps)) = &self.saved
            && steps == self.history.steps()
        {
            return path.clone();
        }
        let path = os::scratch(&format!("{mark}.yaml")).to_string_lossy().into_owned();
        if let Err(why) = self.write(&path) {
            os::err(&format!("error: {why}\n"));
        }
        path
    }

    /// Ends the session: what it was to save and could not is lost.
    pub fn close(self) {
        if let Some((path, error)) = self.unsaved {
            os::lost(&path, &error);
        }
    }

    /// What a line asks of the world, if it is not answered here. The error says what is wrong with it.
    fn ask(&mut self, line: &Line) -> Result<Option<Ask>, String> {
        let step = match line {
            Line::Nothing | Line::Quit => return Ok(None),
            Line::Events(count) => return Ok(Some(Ask::Events(*count))),
            Line::Trace(count) => return Ok(Some(Ask::Trace(*count))),
            Line::Pass(span) => Step::Wait(*span),
            Line::Until(expect) => {
                let mut expect = expect.clone();
                expect.within = expect.within.or(Some(Span(UNTIL_WITHIN)));
                Step::Expect(expect)
            }
            Line::Do(step) => step.clone(),
            Line::Watch(run) => {
                let longer = run.command.text().replacen(&WATCHED.to_string(), "5m", 1);
                os::out(&format!("watching for {WATCHED}; for longer type `{longer}`\n"));
                Step::Run(run.clone())
            }
            Line::History => {
                for (i, line) in self.history.lines().iter().enumerate() {
                    os::out(&format!("{:>5}  {line}\n", i + 1));
                }
                return Ok(None);
            }
            Line::Help => {
                os::out(&format!("{HELP}\n"));
                if self.at.is_some() {
                    os::out(JUMPS);
                }
                return Ok(None);
            }
            Line::Save(_) if self.at.is_some() => {
                return Err("`save` needs a shell without --at; add your steps to the plan".into());
            }
            Line::Save(path) => return self.save(path).map(|()| None),
        };
        self.check(&step)?;
        Ok(Some(Ask::Step(step)))
    }

    /// Whether the step makes sense after those before, as a scenario's must.
    fn check(&self, step: &Step) -> Result<(), String> {
        let mut scenario = self.scenario.clone();
        if self.at.is_none() {
            scenario.spec.steps.clear();
        }
        scenario.spec.steps.extend_from_slice(self.history.steps());
        let place = format!("steps.{}.", scenario.spec.steps.len());
        scenario.spec.steps.push(step.clone());
        let mut problems = check::spec(&scenario.path, &scenario.spec);
        problems.extend(check::names(&scenario));
        match problems.iter().find(|problem| problem.place.starts_with(&place)) {
            Some(problem) => Err(format!("{}; {}", problem.message, problem.help)),
            None => Ok(()),
        }
    }

    fn save(&mut self, path: &str) -> Result<(), String> {
        let steps = self.history.steps().to_vec();
        if steps.is_empty() {
            return Err("nothing to save yet; advance time or run a command first".into());
        }
        self.write(path)?;
        self.unsaved = None;
        os::out(&format!("{path}: {}\n", counted(steps.len(), "step", "steps")));
        self.saved = Some((path.to_owned(), steps));
        Ok(())
    }

    /// Writes what was done so far as a scenario that can be run.
    fn write(&mut self, path: &str) -> Result<(), String> {
        let stem = Path::new(path).file_stem().map(|stem| stem.to_string_lossy().into_owned());
        let name = stem.ok_or_else(|| format!("{path} is not a file name; write `save FILE.yaml`"))?;
        let text = self.history.written(&self.moved(path), &name, |spec| self.scenario.text_with(spec));
        let text = crate::driver::with_version(&text.map_err(|error| error.to_string())?);
        let ours = self.written.get(path).map(String::as_str);
        match os::write_new(path.as_ref(), &text, ours) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                let whose = if ours.is_some() { "was changed since it was saved" } else { "already exists" };
                return Err(format!("{path} {whose}; choose another name"));
            }
            Err(error) => {
                let why = format!("cannot write {path}: {error}");
                self.unsaved = Some((path.to_owned(), error));
                return Err(why);
            }
        }
        self.written.insert(path.to_owned(), text);
        load(path, &os::read).map(drop).map_err(|error| format!("{path} was written, and cannot be run:\n{error}"))
    }

    /// The scenario's spec as a file at `path` must have it.
    fn moved(&self, path: &str) -> Spec {
        let (from, to) = (os::absolute(&self.scenario.path), os::absolute(path));
        let folder = |path| Path::new(path).parent().unwrap_or(Path::new("/"));
        moved(&self.scenario.spec, folder(&from), folder(&to))
    }

    /// The time that a line jumps to; none for any other line.
    fn jump_of(&self, text: &str, now: SimTime) -> Option<Result<Duration, String>> {
        let at = self.at?;
        match Vec::from_iter(text.trim_start_matches(':').split_whitespace())[..] {
            ["back"] => Some(Ok(at)),
            ["back", time] => {
                Some(stormglass_programs::parse_time(time).map(|time| now.elapsed().saturating_sub(time)))
            }
            ["at", time] => Some(super::command::moment(time)),
            _ => None,
        }
    }

    /// The next line for the prompt itself. A line of a container's shell becomes a `kubectl exec`. None at the end of the input.
    fn next_line(&mut self, now: SimTime) -> Option<String> {
        self.exec = None;

        while let Some(shell) = self.shells.last() {
            let Some(text) = self.input.line(&shell.prompt()) else {
                self.shells.pop();
                continue;
            };
            self.history.typed(&text);

            if let Some(own) = text.trim_start().strip_prefix(':') {
                return Some(own.to_owned());
            }
            match Vec::from_iter(text.split_whitespace())[..] {
                [] => {}
                ["quit"] => return Some(text),
                ["exit" | "logout"] => _ = self.shells.pop(),
                ["exit", code] => {
                    self.input.status = code.parse().unwrap_or(BAD_INPUT);
                    self.shells.pop();
                }
                [word] if is_shell(word) => self.shells.push(shell.clone()),
                ["kubectl", ..] => {
                    os::err("error: this container has no kubectl; leave it with `exit`, or write `:kubectl`\n");
                    self.input.status = BAD_INPUT;
                }
                _ => {
                    self.exec = Some(Exec::RunsLine);
                    return Some(shell.command(&text));
                }
            }
        }

        let text = self.input.line(&format!("stormglass {}> ", stamp(now)))?;
        if !text.ends_with('\t') {
            self.history.typed(&text);
        }
        self.exec = ContainerShell::opened_by(&text).map(Exec::Opens);
        Some(text)
    }

    /// Opens, updates or closes the shell that a command was for.
    fn follow_exec(&mut self, answer: &mut Answer) {
        let Answer::Screen(screen) = answer else { return };

        match self.exec.take() {
            Some(Exec::Opens(shell)) if screen.status == 0 => self.shells.push(shell),
            Some(Exec::RunsLine) => {
                let is_alive = self.shells.last_mut().is_some_and(|shell| shell.read(screen));
                if !is_alive {
                    self.shells.clear();
                }
            }
            _ => {}
        }
    }

    /// What the world was asked for is over: from now on Ctrl-C ends the program. Gives what it was, and when.
    fn over(&mut self) -> Option<(SimTime, Ask)> {
        let asked = self.asked.take()?;
        if self.input.stop.swap(true, Ordering::Relaxed) {
            // After the terminal's `^C`.
            os::out("\n");
        }
        Some(asked)
    }
}

impl Prompt for Session<'_> {
    fn next(&mut self, now: SimTime) -> Option<Ask> {
        if self.at.is_some_and(|at| now.elapsed() < at) {
            os::err(&format!("the run ends at {now:.3} s\n"));
            self.at = Some(now.elapsed());
        }

        loop {
            let text = self.next_line(now)?;
            if let Some(begun) = text.strip_suffix('\t') {
                complete(begun).iter().for_each(|line| os::out(&format!("{line}\n")));
                continue;
            }
            let ask = match Line::parse(&text) {
                _ if let Some(jump) = self.jump_of(&text, now) => match jump {
                    Ok(at) => {
                        self.jump = Some(at);
                        return None;
                    }
                    Err(why) => Err(why),
                },
                Ok(Line::Quit) => return None,
                Ok(line) => self.ask(&line),
                Err(why) => Err(why),
            };
            self.input.status = if ask.is_ok() { 0 } else { BAD_INPUT };
            match ask {
                Ok(Some(Ask::Step(_) | Ask::Events(_))) if self.end == End::Reached => os::err(&format!("{LEFT}\n")),
                Ok(Some(ask)) => {
                    self.asked = Some((now, ask.clone()));
                    self.input.stop.store(false, Ordering::Relaxed);
                    return Some(ask);
                }
                Ok(None) => {}
                Err(why) => os::err(&format!("error: {why}\n")),
            }
        }
    }

    fn answer(&mut self, now: SimTime, mut answer: Answer) {
        if let Some((_, ask)) = self.over() {
            self.history.done(&ask, &answer);
        }
        self.follow_exec(&mut answer);
        self.input.status = match &answer {
            Answer::Screen(screen) => screen.status,
            Answer::Refused(_) => BAD_INPUT,
            Answer::Expected { met: false, .. } => 1,
            _ => 0,
        };
        match answer {
            Answer::Refused(why) => os::err(&format!("error: {why}\n")),
            Answer::Fault(_) if self.faults_told => {}
            answer => {
                os::out(&stormglass_cache_sim::outcome::redact::redactor(self.scenario).text(&shown(now, &answer)))
            }
        }
    }

    fn ended(&mut self, now: SimTime, why: &str) -> bool {
        let (end, left) = match self.over() {
            None => (End::Unformed, "the run will end with this, and until then you can look at what is there"),
            Some((since, ask)) => {
                self.history.cut_short(&ask, now.since(since));
                (End::Reached, LEFT)
            }
        };
        if self.end != End::Unformed {
            self.end = end;
        }
        os::err(&format!("error: {why}\n{left}\n"));
        true
    }

    fn stop(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.input.stop)
    }
}

/// An answer as it is printed.
fn shown(now: SimTime, answer: &Answer) -> String {
    let seconds = |took: &Duration| format!("{}.{:03} s", took.as_secs(), took.subsec_millis());
    match answer {
        Answer::Passed { took, events } => format!("{} {} passed, {events} events\n", stamp(now), seconds(took)),
        Answer::Screen(screen) => {
            let end = if screen.text.is_empty() || screen.text.ends_with('\n') { "" } else { "\n" };
            let status = if screen.status == 0 { String::new() } else { format!("exit status {}\n", screen.status) };
            format!("{}{end}{status}", screen.text)
        }
        Answer::Expected { met: true, took } => format!("{} condition met after {}\n", stamp(now), seconds(took)),
        Answer::Expected { met: false, took } => format!("{} condition not met after {}\n", stamp(now), seconds(took)),
        Answer::Fault(text) => format!("{} {text}\n", stamp(now)),
        Answer::Trace(events) => events.iter().map(|event| format!("{event}\n")).collect(),
        Answer::Refused(_) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stormglass_cache_sim::outcome::Screen;

    #[test]
    fn answers_say_what_came_of_it() {
        let now = SimTime::from_millis(12_340);
        let screen = |text: &str, status| {
            Answer::Screen(Screen {
                name: "x".into(),
                command: "x".into(),
                host: "user".into(),
                at: now,
                took: Duration::ZERO,
                status,
                text: text.into(),
            })
        };
        let took = Duration::from_millis(4_070);
        for (answer, text) in [
            (Answer::Passed { took, events: 9 }, "[    12.340 s] 4.070 s passed, 9 events\n"),
            (screen("a\nb\n", 0), "a\nb\n"),
            (screen("", 0), ""),
            (screen("gone", 1), "gone\nexit status 1\n"),
            (Answer::Expected { met: true, took }, "[    12.340 s] condition met after 4.070 s\n"),
            (Answer::Expected { met: false, took }, "[    12.340 s] condition not met after 4.070 s\n"),
            (Answer::Fault("kill leader on a".into()), "[    12.340 s] kill leader on a\n"),
            (Answer::Trace(vec!["a".into(), "b".into()]), "a\nb\n"),
        ] {
            assert_eq!(shown(now, &answer), text);
        }
    }

    #[test]
    fn what_could_never_be_is_refused_before_it_is_done() {
        let scenario = load("scenarios/goosefs-leader-crash.yaml", &os::read).expect("a scenario");
        let mut input = Input::new(&["quit".into()], complete);
        let mut session = Session::new(&scenario, &mut input, false);
        for (text, part) in [
            ("fault kill: nowhere", Some("nowhere")),
            ("until leader: changed", Some("no fault happened yet")),
            ("expect output: {contains: [x]}", Some("no command was run yet")),
            ("expect live_workers: 4000", Some("4000")),
            ("kubectl get pod", Some("kubectl without Kubernetes")),
            ("until service: available", None),
            ("fault kill: leader", None),
        ] {
            let line = Line::parse(text).expect(text);
            match (session.ask(&line), part) {
                (Ok(Some(ask)), None) => session.history.done(&ask, &Answer::Fault(String::new())),
                (Err(why), Some(part)) => assert!(why.contains(part), "{text}: {why}"),
                (other, _) => panic!("{text}: {other:?}"),
            }
        }
        assert!(session.ask(&Line::parse("until leader: changed").expect("legal")).is_ok());
    }
}
