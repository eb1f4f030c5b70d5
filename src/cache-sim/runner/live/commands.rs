//! Runs the command of a step against real processes.

use std::pin::Pin;
use std::sync::Mutex;

use stormglass_cache::client::OperatorCommand;

use super::Live;
use crate::base::lock;
use crate::deployment::cluster::{JOURNAL_PORT, MASTER_PORT, WORKER_PORT};
use crate::outcome::Screen;
use crate::runner::Runner;
use crate::runner::shell::other as other_command;
use crate::scenario::{Role, Run, Step};
use crate::shell::{self, Output, Stream, TIMED_OUT};
use crate::workload::Operator;

/// Runs commands with the addresses that the scenario knows, and prints those.
struct Shell {
    operator: Operator,
    /// Each simulated address, and the real one.
    addresses: Vec<(String, String)>,
}

impl shell::Runner for Shell {
    fn run<'a>(&'a self, words: Vec<String>, output: Output<'a>) -> Pin<Box<dyn Future<Output = u8> + Send + 'a>> {
        Box::pin(async move {
            if !OperatorCommand::PROGRAMS.contains(&words[0].as_str()) {
                return other_command(&words, output);
            }
            let real = |word: String| self.addresses.iter().fold(word, |word, (known, real)| word.replace(known, real));
            let printed = self.operator.run(&words.into_iter().map(real).collect::<Vec<_>>()).await;
            output(
                Stream::Out,
                &self.addresses.iter().fold(printed.text, |text, (known, real)| text.replace(real, known)),
            );
            printed.status
        })
    }
}

impl Runner<'_, Live<'_>> {
    pub(super) fn command(&mut self, run: &Run) {
        let known = [(Role::Master, MASTER_PORT, 0), (Role::Master, JOURNAL_PORT, 2), (Role::Worker, WORKER_PORT, 0)];
        let (cluster, processes) = (&self.cluster, &self.system.processes);
        let addresses = known.into_iter().flat_map(|(role, port, more)| {
            cluster.of(role).map(move |index| {
                (
                    format!("{}:{port}", cluster.members[index].plan.name),
                    format!("127.0.0.1:{}", processes.ports[index] + more),
                )
            })
        });
        let shell = Shell {
            operator: Operator::new(processes.client.clone(), self.system.load.recorder().clone()),
            addresses: addresses.collect(),
        };
        let (at, text, command) = (self.now(), Mutex::new(String::new()), run.command.to_string());
        let (print, variables) = (|_, piece: &str| lock(&text).push_str(piece), self.variables.clone());
        let status = self
            .during(Step::COMMAND_BOUND, shell::run(run.command.line(), &shell, &variables, &print))
            .unwrap_or(TIMED_OUT);
        let (name, took, text) =
            (run.name.clone().unwrap_or_else(|| command.clone()), self.now().since(at), lock(&text).clone());
        self.show_screen(Screen { name, command, host: "localhost".into(), at, took, status, text });
    }
}
