//! The `changes` of a scenario: what a patient user does with kubectl while the faults go on.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::Settings;
use stormglass_lab::__private::Failure;
use stormglass_lab::Sim;
use stormglass_lab::rt::time::{Instant, sleep, sleep_until};
use stormglass_lab::sim::Reporter;
use stormglass_programs_kube::expected::Strictness;
use stormglass_programs_kube::{Condition, Printed, Setback, USER, User};

use super::{EndOfLoad, Workload, say};
use crate::deployment::changes::{Action, Change, InNamespace};
use crate::runner::{Duty, SLICE, Task};
use crate::stage::{Stage, kernel};

/// Each start of kubectl takes a part of a CPU second, so the pauses between its attempts grow up to the last of these.
const PAUSES: [u64; 5] = [1, 2, 4, 8, 15];
/// A condition is read often at first, and then once in so long.
const SLOWEST_POLL: Duration = Duration::from_secs(1);
const FASTEST_POLL: Duration = Duration::from_millis(100);

pub struct Changes {
    steps: Vec<Change>,
    lasting: Duration,
    user: User,
    kubectl: Box<dyn Fn(Vec<String>) -> Printed>,
    kernel: Rc<Kernel>,
    reporter: Reporter,
    /// How many steps have ended.
    done: Cell<usize>,
    /// Why the next step has not ended yet.
    obstacle: RefCell<Option<String>>,
    /// Whether it stops before each change that does not wait for the operator, and whether it has stopped now.
    pub makes_stops: Cell<bool>,
    pub has_stopped: Cell<bool>,
}

/// What has come of one attempt at a step.
enum Attempt {
    Done,
    NotYet(String),
    /// The scenario has this mistake.
    Wrong(String),
}

/// Whether an error says that an earlier attempt has made the change, although its answer was lost.
fn is_done_already(words: &[String], error: &str) -> bool {
    let has = |verb: &str| words.iter().any(|word| word == verb);
    let all_say =
        |reason: &str| error.lines().filter(|line| line.starts_with("Error")).all(|line| line.contains(reason));

    error.contains("Error from server")
        && (has("create") && all_say("(AlreadyExists)") || has("delete") && all_say("(NotFound)"))
}

/// Whether an error can come from a fault.
fn is_outage(error: &str) -> bool {
    const WORDS: [&str; 9] = [
        "connect",
        "timeout",
        "timed out",
        "eof",
        "no route",
        "unreachable",
        "(conflict)",
        "(internalerror)",
        "unable to handle",
    ];

    let error = error.to_lowercase();
    WORDS.iter().any(|word| error.contains(word))
}

/// Whether an error says that the command is wrong, whatever the state of the cluster.
fn is_mistake(error: &str) -> bool {
    const WORDS: [&str; 7] = [
        "doesn't have a resource type",
        "no matches for kind",
        "unknown command",
        "unknown flag",
        "unable to parse",
        "error: the path",
        "(BadRequest)",
    ];

    !is_outage(error) && WORDS.iter().any(|word| error.contains(word))
}

/// Whether kubectl says that it has altered nothing, as for a field that the schema lacks.
fn is_without_effect(printed: &str) -> bool {
    !printed.is_empty() && printed.lines().all(|line| line.ends_with(" (no change)") || line.ends_with(" unchanged"))
}

impl Changes {
    /// None without a real control plane.
    pub fn new(stage: &Stage, sim: &Sim) -> Option<Self> {
        let cluster = stage.cluster()?;

        Some(Self {
            steps: stage.scenario.changes().to_vec(),
            lasting: stage.scenario.lasting.0,
            user: cluster.user()?,
            kubectl: cluster.kubectl_of_user(sim),
            kernel: kernel(sim),
            reporter: sim.reporter(),
            done: Cell::new(0),
            obstacle: RefCell::default(),
            makes_stops: Cell::new(false),
            has_stopped: Cell::new(false),
        })
    }

    /// The steps that have ended, and the others.
    pub fn progress(&self) -> (&[Change], &[Change]) {
        self.steps.split_at(self.done.get())
    }

    pub fn obstacle(&self) -> Option<String> {
        self.obstacle.borrow().clone()
    }

    /// No further attempt begins.
    pub fn give_up(&self) {
        self.done.set(self.steps.len());
    }

    fn is_calm(&self) -> bool {
        self.reporter.time_of_last_fault().is_none()
    }

    async fn make_all(&self, settings: &Settings) {
        let began = Instant::now();
        let interval = self.lasting / (self.steps.iter().filter(|step| step.is_paced).count() as u32 + 1);

        while let (earlier, [step, ..]) = self.progress() {
            if step.is_paced {
                sleep_until(began + interval * (earlier.iter().filter(|own| own.is_paced).count() as u32 + 1)).await;

                self.has_stopped.set(self.makes_stops.get() && earlier.last().is_some_and(|own| !own.action.is_wait()));
                while self.has_stopped.get() {
                    sleep(SLICE).await;
                }
                say(&self.kernel, settings, &format!("{} begins", step.name)).await;
            }

            if let Err(why) = self.make(step, settings).await {
                let step_of_test = if step.is_of_test { format!("{}: ", step.name) } else { String::new() };
                let entry = step.entry;
                return self.reporter.mistake(format!("control_plane: changes, entry {entry}: {step_of_test}{why}"));
            }
            self.obstacle.take();
            self.done.update(|done| self.steps.len().min(done + 1));
        }
    }

    /// Repeats a step until it succeeds. Its error is a mistake in that step.
    async fn make(&self, step: &Change, settings: &Settings) -> Result<(), String> {
        let mut has_met_outage = false;

        for attempt in 0.. {
            let why = match self.attempt(step, &mut has_met_outage).await {
                Attempt::NotYet(why) if self.done.get() < self.steps.len() => why,
                Attempt::Wrong(why) => return Err(why),
                _ => break,
            };

            let pause = if matches!(step.action, Action::Kubectl(_) | Action::Write(..)) {
                say(&self.kernel, settings, &format!("{} has failed: {why}", step.name)).await;
                Duration::from_secs(PAUSES[attempt.min(PAUSES.len() - 1)])
            } else {
                SLOWEST_POLL.min(FASTEST_POLL * (attempt as u32 + 1))
            };
            self.obstacle.replace(Some(why));
            sleep(pause).await;
        }
        Ok(())
    }

    async fn attempt(&self, step: &Change, has_met_outage: &mut bool) -> Attempt {
        let strictness = if self.is_calm() { Strictness::Exact } else { Strictness::AfterFaults };
        let why_missing =
            async |own: &InNamespace, strictness| self.user.why_missing(&own.object, &own.namespace, strictness).await;

        let unless_gone = |is_gone: bool| if is_gone { None } else { Some("it still exists".to_owned()) };

        let obstacle = match &step.action {
            Action::Kubectl(words) => return self.run_kubectl(step, words, has_met_outage).await,
            Action::Write(how, own) => self.user.write(*how, &own.object, &own.namespace).await.map(|()| None),
            Action::Delete(own) => self.user.delete(&own.object, &own.namespace).await.map(unless_gone),
            Action::CleanUp(own) => self.user.clean_up(&own.object, &own.namespace).await.map(unless_gone),
            Action::Wait(words) => match Condition::parse(words) {
                Ok(condition) => self.user.why_unmet(&condition).await,
                Err(why) => return Attempt::Wrong(why),
            },
            Action::Assert(own) => why_missing(own, strictness).await,
            Action::Deny(own) => why_missing(own, Strictness::Exact).await.map(|why| unless_gone(why.is_some())),
            Action::Sleep(time) => {
                sleep(time.0).await;
                Ok(None)
            }
        };

        match obstacle {
            Ok(None) => Attempt::Done,
            Err(Setback { why, is_final: true }) if self.is_calm() => Attempt::Wrong(why),
            Ok(Some(why)) | Err(Setback { why, .. }) => Attempt::NotYet(why),
        }
    }

    async fn run_kubectl(&self, step: &Change, words: &[String], has_met_outage: &mut bool) -> Attempt {
        let error = match (self.kubectl)(words.to_vec()).await {
            // After a fault, an operator may not yet have taken back the same change.
            Ok(printed) if is_without_effect(&printed) && self.is_calm() && !step.is_of_test => {
                return Attempt::Wrong("it has altered nothing; check the names and the values of its fields".into());
            }
            Ok(_) => return Attempt::Done,
            Err(error) if *has_met_outage && is_done_already(words, &error) => return Attempt::Done,
            Err(error) => error,
        };
        *has_met_outage |= is_outage(&error);

        let last_line = error.lines().next_back().unwrap_or_default().into();
        if is_mistake(&error) { Attempt::Wrong(last_line) } else { Attempt::NotYet(last_line) }
    }
}

impl Workload for Changes {
    fn set_up(self: Rc<Self>, _: &Sim) -> Vec<Task> {
        Vec::new()
    }

    /// The task may outlast the faults. The run then waits for each of its steps, and not for the task.
    fn load(self: Rc<Self>, _: &Sim, _: EndOfLoad) -> Vec<Task> {
        let code = move |settings: Settings| {
            let own = self.clone();
            Box::pin(async move { own.make_all(&settings).await }) as _
        };
        vec![Task::built_in(USER, Duty::Client, Duration::MAX, Rc::new(code))]
    }

    fn final_reads(self: Rc<Self>, _: &Sim) -> Vec<Task> {
        Vec::new()
    }

    fn conclude(&self) -> Vec<Failure> {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_command_is_told_from_one_that_meets_a_fault() {
        let unknown = "error: the server doesn't have a resource type \"stors\"";
        assert!(is_mistake(unknown));
        assert!(!is_mistake(&format!("couldn't get current server API group list: i/o timeout\n{unknown}")));
        assert!(!is_mistake("Error from server (NotFound): stores \"a\" not found"));

        assert!(is_without_effect("store.example.org/a patched (no change)\n"));
        assert!(!is_without_effect("service/a unchanged\nstore.example.org/a configured\n"));
    }

    #[test]
    fn only_the_error_of_a_repeated_change_counts_as_done() {
        let exists = "Error from server (AlreadyExists): stores \"a\" already exists";
        let missing = "Error from server (NotFound): stores \"a\" not found";
        let both = format!("{exists}\nError from server (InternalError): etcdserver: request timed out");

        for (verb, error, is_done) in [
            ("create", exists, true),
            ("delete", missing, true),
            ("patch", missing, false),
            ("create", &both, false),
            ("delete", "The connection to the server was refused", false),
        ] {
            assert_eq!(is_done_already(&[verb.into()], error), is_done, "{verb}: {error}");
        }
    }
}
