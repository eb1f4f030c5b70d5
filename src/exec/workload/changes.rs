//! The `changes` of a scenario: what a patient user does with kubectl while the faults go on.

use std::rc::Rc;
use std::time::Duration;

use stormglass_cluster::USER;
use stormglass_kernel::settings::Settings;
use stormglass_lab::__private::{Failure, Reporting};
use stormglass_lab::Sim;
use stormglass_lab::rt::time::{Instant, sleep, sleep_until};
use stormglass_lab::sim::mistake;

use super::{EndOfLoad, Workload, say};
use crate::runner::{Duty, Task};
use crate::scenario::control_plane::split;
use crate::stage::{Stage, kernel};

/// Each start of kubectl takes a part of a CPU second, so the pauses between its attempts grow up to the last of these.
const PAUSES: [u64; 5] = [1, 2, 4, 8, 15];

pub struct Changes(pub Rc<Stage>);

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

/// Repeats a command until it succeeds. Its error is a mistake in that command.
async fn make(
    words: &[String],
    kubectl: impl AsyncFn(Vec<String>) -> Result<String, String>,
    say: impl AsyncFn(&str),
    is_calm: impl Fn() -> bool,
) -> Result<(), String> {
    let mut has_met_outage = false;

    for attempt in 0.. {
        let error = match kubectl(words.to_vec()).await {
            // After a fault, an operator may not yet have taken back the same change.
            Ok(printed) if is_without_effect(&printed) && is_calm() => {
                return Err("it has altered nothing; check the names and the values of its fields".into());
            }
            Ok(_) => break,
            Err(error) if has_met_outage && is_done_already(words, &error) => break,
            Err(error) => error,
        };

        let last_line = error.lines().next_back().unwrap_or_default();
        if is_mistake(&error) {
            return Err(last_line.into());
        }
        has_met_outage |= is_outage(&error);
        say(last_line).await;
        sleep(Duration::from_secs(PAUSES[attempt.min(PAUSES.len() - 1)])).await;
    }
    Ok(())
}

impl Workload for Changes {
    fn set_up(self: Rc<Self>, _: &Sim) -> Vec<Task> {
        Vec::new()
    }

    fn load(self: Rc<Self>, sim: &Sim, _: EndOfLoad) -> Vec<Task> {
        let stage = &self.0;
        let Some(cluster) = stage.cluster() else { return Vec::new() };

        let changes = Vec::from_iter(
            stage.scenario.changes().iter().map(|change| split(change).unwrap_or_else(|why| mistake(&why))),
        );
        let interval = stage.scenario.lasting.0 / (changes.len() as u32 + 1);
        let context = Rc::new((changes, cluster.kubectl_of_user(sim), kernel(sim), sim.reporter()));

        let code = move |settings: Settings| {
            let context = context.clone();
            Box::pin(async move {
                let (changes, kubectl, kernel, reporter) = &*context;
                let began = Instant::now();

                for (words, number) in changes.iter().zip(1..) {
                    sleep_until(began + interval * number).await;
                    // No report has the words of a command.
                    say(kernel, &settings, &format!("change {number} begins")).await;

                    let tell =
                        async |why: &str| say(kernel, &settings, &format!("change {number} has failed: {why}")).await;
                    let is_calm = || reporter.time_of_last_fault().is_none();

                    if let Err(why) = make(words, async |words| kubectl(words).await, tell, is_calm).await {
                        return reporter.mistake(format!("control_plane: changes, entry {number}: {why}"));
                    }
                }
            }) as _
        };
        vec![Task::built_in(USER, Duty::Client, stage.ready_within(), Rc::new(code))]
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
