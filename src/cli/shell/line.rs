//! One line at the prompt.
//!
//! Conditions and faults are those of scenario steps, in YAML's flow form with the outer braces left out; a fault is typed as
//! reports write it, too: `kill leader`, `freeze worker/0 for 5s`. Anything that begins with none of the prompt's own words
//! is a command as a `run` step types it.

use stormglass_cache_sim::scenario::diagnostic::closest;
use stormglass_cache_sim::scenario::yaml::Document;
use stormglass_cache_sim::scenario::{CommandLine, Expect, Fault, Run, Span, Step};
use stormglass_kube::kubectl;

/// Shown by `help`.
pub const HELP: &str = "\
step [N]          advance by at least N events (default 1)
run SPAN          advance simulated time: run 30s
until CONDITION   advance until the condition holds: until leader: present, within: 60s
expect CONDITION  check the condition now: expect live_workers: 3
FAULT TARGET      inject or heal a fault: kill leader, freeze worker/0 for 5s
fault FAULT       the same in scenario syntax: fault kill: leader
trace [N]         show the last N events (default 20)
history           show the commands entered
save FILE         save the session as a scenario
help              show this help
quit              end the run
Conditions and faults are written as in a scenario's steps. Any other line is a command: kubectl get pod.
`kubectl exec -it POD bash` opens a shell in a container, until `exit`. There, `:run 30s` is `run 30s` here.
Ctrl-C interrupts the current command, Ctrl-D quits, and Tab completes.";

/// How long a watch goes on that nobody gave a time: some rounds of the controllers.
pub const WATCHED: Span = Span::secs(30);

/// Events that `trace` shows.
const TRACE: usize = 20;

/// A line that was understood.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Line {
    /// Nothing, or a comment.
    Nothing,
    /// Go on by at least so many events; one or more.
    Events(u64),
    /// Go on for so long.
    Pass(Span),
    /// Go on until it is so, at most for as long as its `within` says.
    Until(Expect),
    /// Do a step: a command, a fault, an expectation.
    Do(Step),
    /// Run a command that would never end, for half a minute.
    Watch(Run),
    /// Show the last events.
    Trace(usize),
    /// Show what was typed.
    History,
    /// Write a scenario to this file.
    Save(String),
    /// Show [`HELP`].
    Help,
    /// End the run.
    Quit,
}

impl Line {
    /// The words that a line may begin with, beside commands.
    pub const WORDS: [&str; 10] =
        ["step", "run", "until", "expect", "fault", "trace", "history", "save", "help", "quit"];

    /// Understands a line.
    ///
    /// # Errors
    /// What is wrong, and after a semicolon what to write instead.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        // As a scenario's steps have it.
        let (word, rest) = (word.strip_suffix(':').unwrap_or(word), rest.trim());
        let alone = |line: Self| match rest {
            "" => Ok(line),
            _ => Err(format!("`{word}` takes no argument; remove `{rest}`")),
        };
        match word {
            "" => Ok(Self::Nothing),
            word if word.starts_with('#') => Ok(Self::Nothing),
            "step" => count(word, rest, 1).map(Self::Events),
            "run" | "wait" => span(rest).map(Self::Pass),
            "until" => condition(word, rest).map(Self::Until),
            "expect" => condition(word, rest).map(|expect| Self::Do(Step::Expect(expect))),
            "fault" => fault(rest).map(|fault| Self::Do(Step::Fault(fault))),
            "trace" => {
                let events = count(word, rest, TRACE as u64)?;
                Ok(Self::Trace(usize::try_from(events).unwrap_or(usize::MAX)))
            }
            "history" => alone(Self::History),
            "help" | ":help" | "?" => alone(Self::Help),
            "quit" | "exit" => alone(Self::Quit),
            "save" if rest.is_empty() => Err("a file's name is missing; write `save FILE.yaml`".into()),
            "save" => Ok(Self::Save(rest.into())),
            word if Fault::keys().any(|key| key == word) => fault(text).map(|fault| Self::Do(Step::Fault(fault))),
            word => command(word, text),
        }
    }
}

fn count(word: &str, text: &str, otherwise: u64) -> Result<u64, String> {
    match text.parse() {
        _ if text.is_empty() => Ok(otherwise),
        Ok(0) | Err(_) => {
            Err(format!("`{text}` is not a positive integer; write `{word}` or `{word} {}`", otherwise.max(10)))
        }
        Ok(number) => Ok(number),
    }
}

fn span(text: &str) -> Result<Span, String> {
    match text.parse::<Span>() {
        _ if text.is_empty() => Err("a time is missing; write `run 30s`".into()),
        Ok(Span(time)) if time.is_zero() => Err("no time passes in 0s; write `run 30s`".into()),
        Ok(span) => Ok(span),
        Err(error) if text.contains(' ') => Err(format!("{error}; a command is typed without `run`")),
        Err(error) => Err(error.to_string()),
    }
}

/// A step by its key and its value in flow form, whose braces may be left out.
fn flow(text: &str) -> Result<Step, String> {
    let document = Document::whole("the line", text.to_owned());
    document.parse().map_err(|mistake| match mistake.help.as_str() {
        "" => mistake.message,
        help => format!("{}; {help}", mistake.message),
    })
}

fn braced(text: &str) -> String {
    if text.starts_with('{') { text.to_owned() } else { format!("{{{text}}}") }
}

fn condition(word: &str, text: &str) -> Result<Expect, String> {
    match flow(&format!("{{expect: {}}}", braced(text)))? {
        Step::Expect(expect) if !expect.is_empty() => Ok(expect),
        _ => Err(format!("a condition is missing; write `{word} leader: present`")),
    }
}

fn fault(text: &str) -> Result<Fault, String> {
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    let (name, rest) = text.split_at(end);
    let rest = rest.trim_start().trim_start_matches(':').trim();
    let text = match (name, rest) {
        ("", "") => {
            return Err(format!(
                "a fault is missing; write `kill leader`, or one of {}",
                Vec::from_iter(Fault::keys()).join(", ")
            ));
        }
        ("", _) => text.to_owned(),
        (_, "") => {
            return Err(format!("a target is missing; write `{name} leader`, `{name} worker/0` or a host's name"));
        }
        _ => format!("{{{name}: {}}}", whom(rest)),
    };
    match flow(&text)? {
        Step::Fault(fault) => Ok(fault),
        other => Err(format!("`{}` is not a fault; type it without `fault`", other.name())),
    }
}

/// What follows the name of a fault, in flow form: as a scenario has it, or `a b`, `a, b`, `a for 5s`.
fn whom(text: &str) -> String {
    if text.starts_with(['{', '[', '"', '\'']) {
        return text.to_owned();
    }
    if text.contains(':') {
        return braced(text);
    }
    let words: Vec<&str> = text.split([' ', ',']).filter(|word| !word.is_empty()).collect();
    match words.as_slice() {
        [whom @ .., "for", span] => format!("{{target: [{}], for: {span}}}", whom.join(", ")),
        [one] => (*one).to_owned(),
        whom => format!("[{}]", whom.join(", ")),
    }
}

fn command(word: &str, text: &str) -> Result<Line, String> {
    let line = text.parse::<CommandLine>().map_err(|why| {
        match closest(word, Line::WORDS.into_iter().chain(Fault::keys())) {
            Some(near) => format!("`{word}` is not a shell command; did you mean `{near}`?"),
            None => why,
        }
    })?;
    let mut calls = line.line().calls();
    calls.retain(|call| call.within.is_none() && call.words.as_deref().is_some_and(kubectl::is_endless));
    if calls.is_empty() {
        return Ok(Line::Do(Step::Run(Run::new(line))));
    }
    let mut bounded: Vec<char> = line.text().chars().collect();
    calls.sort_by_key(|call| std::cmp::Reverse(call.column));
    for call in calls {
        let at = call.column - 1;
        bounded.splice(at..at, format!("timeout {WATCHED} ").chars());
    }
    Ok(Line::Watch(Run::new(bounded.into_iter().collect::<String>().parse()?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use stormglass_cache_sim::scenario::{LeaderExpect, ServiceExpect};

    #[test]
    fn every_word_is_understood() {
        let leader = Expect { leader: Some(LeaderExpect::Present), ..Expect::default() };
        let served = Expect {
            service: Some(ServiceExpect::Available),
            within: Some(Span::secs(60)),
            live_workers: Some(3),
            ..Expect::default()
        };
        for (text, expected) in [
            ("", Line::Nothing),
            ("  # only a thought", Line::Nothing),
            ("step", Line::Events(1)),
            (" step   25 ", Line::Events(25)),
            ("run 1m30s", Line::Pass(Span::secs(90))),
            ("wait: 90s", Line::Pass(Span::secs(90))),
            ("until leader: present", Line::Until(leader.clone())),
            ("until {leader: present}", Line::Until(leader.clone())),
            ("until service: available, live_workers: 3, within: 60s", Line::Until(served)),
            ("expect leader: present", Line::Do(Step::Expect(leader))),
            ("trace", Line::Trace(20)),
            ("trace 5", Line::Trace(5)),
            ("history", Line::History),
            ("save my scenario.yaml", Line::Save("my scenario.yaml".into())),
            ("help", Line::Help),
            (":help", Line::Help),
            ("exit", Line::Quit),
        ] {
            assert_eq!(Line::parse(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn faults_and_commands_are_those_of_scenarios() {
        for (text, step) in [
            ("fault kill: leader", "{kill: leader}"),
            ("fault {kill: leader}", "{kill: leader}"),
            ("fault partition: {from: leader, to: masters}", "{partition: {from: leader, to: masters}}"),
            ("fault power_loss: [masters, workers]", "{power_loss: [masters, workers]}"),
            ("kill leader", "{kill: leader}"),
            ("kill: leader", "{kill: leader}"),
            ("fault kill leader", "{kill: leader}"),
            ("kill {target: leader, restart_after: 5s}", "{kill: {target: leader, restart_after: 5s}}"),
            ("heal all", "{heal: all}"),
            ("terminate worker/0 hbase-master-1", "{terminate: [worker/0, hbase-master-1]}"),
            ("disk_stall workers, leader for 1s", "{disk_stall: {target: [workers, leader], for: 1s}}"),
            ("partition from: leader, to: masters", "{partition: {from: leader, to: masters}}"),
            ("goosefs fs masterInfo", "{run: goosefs fs masterInfo}"),
        ] {
            let step: Step = Document::whole("a step", step.into()).parse().expect(step);
            assert_eq!(Line::parse(text), Ok(Line::Do(step)), "{text}");
        }
    }

    #[test]
    fn mistakes_say_what_to_write() {
        for (text, part) in [
            ("step 0", "not a positive integer"),
            ("step back", "not a positive integer"),
            ("run", "write `run 30s`"),
            ("run 0s", "write `run 30s`"),
            ("run 30", "30s"),
            ("run goosefs fs masterInfo", "typed without `run`"),
            ("until", "write `until leader: present`"),
            ("until within: 5s", "write `until leader: present`"),
            ("until leader: gone", "gone"),
            ("until laeder: present", "leader"),
            ("fault", "kill"),
            ("fault kil: leader", "kill"),
            ("fault wait: 5s", "type it without `fault`"),
            ("kill", "`kill leader`"),
            ("kil leader", "did you mean `kill`"),
            ("freeze leader for ever", "ever"),
            ("save", "save FILE.yaml"),
            ("history all", "remove `all`"),
            ("unitl leader: present", "did you mean `until`"),
            ("goosefs fs masterinfo", "goosefs fs masterInfo"),
        ] {
            let error = Line::parse(text).expect_err(text);
            assert!(error.contains(part), "{text}: {error}");
        }
    }

    #[test]
    fn a_watch_ends() {
        for (text, bounded) in [
            ("kubectl get pod -w", Some("timeout 30s kubectl get pod -w")),
            ("kubectl get pod -owide", None),
            ("timeout 5m kubectl get pod -w", None),
            (
                "kubectl get pod -w | head; kubectl get node; kubectl get dataset --watch",
                Some(
                    "timeout 30s kubectl get pod -w | head; kubectl get node; timeout 30s kubectl get dataset --watch",
                ),
            ),
        ] {
            match (Line::parse(text), bounded) {
                (Ok(Line::Watch(run)), Some(bounded)) => assert_eq!(run.command.text(), bounded),
                (Ok(Line::Do(Step::Run(run))), None) => assert_eq!(run.command.text(), text),
                (other, _) => panic!("{text}: {other:?}"),
            }
        }
    }

    #[test]
    fn help_names_every_word() {
        for word in Line::WORDS {
            assert!(HELP.lines().any(|line| line.starts_with(word)), "{word}");
        }
    }

    proptest! {
        #[test]
        fn no_line_is_too_wild(text in "(fault|until|expect|run|step|save)? ?[ a-z0-9:{}\\[\\],&*!'\"|>-]{0,30}") {
            if let Err(why) = Line::parse(&text) {
                prop_assert!(!why.is_empty());
            }
        }
    }
}
