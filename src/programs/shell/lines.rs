//! What the lines of a shell mean.

use std::path::Path;
use std::rc::Rc;

use serde_json::Value;
use stormglass_kernel::inspect::{Found, ProcessInfo};
use stormglass_kernel::settings::Capture;
use stormglass_lab::__private::{Planned, Words, masked};
use stormglass_lab::harness::value::Span;
use stormglass_lab::{Sim, erased};

use super::replay::{Activity, Effect, Visit};
use super::{END, export};
use crate::scenario::{parse_time, read_steps};
use crate::stage::{Place, kernel};

const HELP: &str = "\
COMMAND             run a command line on this host, with the programs of its image
cd DIR              set the directory of later lines
:hosts              list the hosts, and the faults in force
:host NAME          go to another host
:ls [PATH]          list a directory, also on a host without power or without `ls`
:get PATH TO        copy a file or a directory to this machine
:log [LINES]        print the last output of this host
:ps                 list the processes, and the last ones that have failed
:core ID DIR        write a process of that list to a new directory, for gdb
:kubectl ARGUMENTS  run kubectl
:wait TIME          let time pass; the scenario goes on
:fault STEP         inject a fault, as in `:fault kill: {target: db, restart_after: 2s}`
:back [TIME]        undo all since the last jump; with a time, go so far back from now
:at TIME            jump to a time of the original run, or to its `end`
:help               print this list
exit                leave; so does Ctrl-D
";
/// The default of `:log`.
const LINES: usize = 20;

/// The shell's own commands that begin with this text.
pub fn complete(begun: &str) -> Vec<String> {
    let names = HELP.lines().filter_map(|line| line.split(' ').next());
    names.filter(|name| name.starts_with(':') && name.starts_with(begun)).map(|name| format!("{name} ")).collect()
}

/// A process ID for each that runs, and `failed-1` for the latest that has failed.
fn identifiers(processes: &[ProcessInfo]) -> Vec<String> {
    let running = processes.iter().filter(|process| process.ended.is_none()).map(|process| process.pid.to_string());
    running.chain((1..).map(|number| format!("failed-{number}"))).take(processes.len()).collect()
}

impl Visit {
    /// The hosts that can run a command now, the servers first.
    pub fn hosts(&self) -> Vec<String> {
        let mut hosts = self.stage.servers();
        hosts.extend(
            self.stage.scenario.hosts().into_iter().filter(|host| !self.stage.servers().contains(host)).cloned(),
        );
        hosts.retain(|name| self.stage.place(name).is_some_and(|place| place.host == *name));
        hosts
    }

    fn place_named(&self, host: &str) -> Result<Place, String> {
        self.stage
            .place(host)
            .ok_or_else(|| format!("there is no host `{host}` at this time; there are: {}", self.hosts().join(", ")))
    }

    pub fn place(&self) -> Result<Place, String> {
        let mut place = self.place_named(&self.position.host)?;
        place.settings.directory = self.position.directory.clone().unwrap_or(place.settings.directory);
        Ok(place)
    }

    pub fn interpret(&mut self, sim: &Sim, line: &str) -> Result<Effect, String> {
        let (name, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let words = shlex::split(rest).unwrap_or_else(|| vec![rest.into()]);
        let words = Vec::from_iter(words.iter().map(String::as_str));

        let answer = match (name, &words[..]) {
            ("", _) => String::new(),
            (":help" | "help", []) => HELP.into(),
            ("cd", []) => self.enter_host(&self.position.host.clone())?,
            ("cd", [path]) if !path.contains([';', '&', '|']) => self.enter_directory(sim, path)?,
            (":host", [host]) => self.enter_host(host)?,
            (":hosts", []) => self.list_hosts(sim),
            (":ls", [] | [_]) => self.list_files(sim, words.first().unwrap_or(&"."))?,
            (":get", [from, to]) => export::copy(&*self.place()?.inspector(sim), from, Path::new(to))?,
            (":log", []) => self.last_lines(sim, LINES)?,
            (":log", [count]) if let Ok(count) = count.parse() => self.last_lines(sim, count)?,
            (":ps", []) => self.list_processes(sim)?,
            (":core", [id, to]) => self.write_core(sim, id, Path::new(to))?,
            (":fault", [_, ..]) => self.inject(sim, rest)?,
            (":kubectl", _) => {
                return Ok(Effect::Begins(Activity::Kubectl(self.stage.kubectl(sim, &Words::Text(rest.into()))?)));
            }
            (":wait", [time]) => return Ok(Effect::Begins(Activity::Wait { until: sim.now() + parse_time(time)? })),
            (":back", []) => return Ok(Effect::Jumps(self.position.at)),
            (":back", [time]) => return Ok(Effect::Jumps(sim.now().saturating_sub(parse_time(time)?))),
            (":at", ["end"]) => return Ok(Effect::Jumps(END)),
            (":at", [time]) => return parse_time(time).map(Effect::Jumps),
            _ if name.len() > 1 && name.starts_with(':') => {
                let usage = HELP
                    .lines()
                    .find(|line| line.split(' ').next() == Some(name))
                    .and_then(|line| line.split("  ").next());
                return Err(usage.map_or_else(
                    || format!("there is no command `{name}`; see `:help`"),
                    |usage| format!("write `{usage}`"),
                ));
            }
            _ => return self.start_command(sim, line),
        };
        Ok(Effect::Answer(answer))
    }

    fn start_command(&self, sim: &Sim, line: &str) -> Result<Effect, String> {
        let mut place = self.place()?;
        // A fork cannot start again for a cut, which comes after a fifth of this many seconds.
        place.settings.spin_limit = place.settings.spin_limit.max(150);
        let words = place.words(sim, &Words::Text(line.into()))?;

        let capture = Rc::new(Capture { quiet: true, raw: Some(Default::default()), ..Capture::default() });
        let client =
            place.start(sim, words, &capture).map_err(|why| format!("{why}; `:ls` and `:get` work without it"))?;
        Ok(Effect::Begins(Activity::Command(client, capture)))
    }

    fn enter_host(&mut self, host: &str) -> Result<String, String> {
        self.place_named(host)?;
        self.position.host = host.into();
        self.position.directory = None;
        Ok(String::new())
    }

    fn enter_directory(&mut self, sim: &Sim, path: &str) -> Result<String, String> {
        let inspector = self.place()?.inspector(sim);
        let resolved =
            inspector.resolve(path).ok().filter(|own| matches!(inspector.find(own), Ok(Found::Directory(_))));
        self.position.directory = Some(resolved.ok_or_else(|| format!("{path} is no directory"))?);
        Ok(String::new())
    }

    fn list_hosts(&self, sim: &Sim) -> String {
        let mut text = format!("{:<24} PROCESSES\n", "HOST");
        for place in self.hosts().iter().filter_map(|host| self.stage.place(host)) {
            // A host that no program has used yet would be added by a look at it.
            let processes =
                if sim.host_names().contains(&place.host) { place.inspector(sim).processes() } else { Vec::new() };
            text +=
                &format!("{:<24} {}\n", place.host, processes.iter().filter(|process| process.ended.is_none()).count());
        }

        for fault in sim.faults_in_force() {
            text += &format!("fault in force: {fault}\n");
        }
        text
    }

    fn list_files(&self, sim: &Sim, path: &str) -> Result<String, String> {
        let inspector = self.place()?.inspector(sim);
        let line = |name: &str, found| match found {
            Found::Directory(_) => format!("{:>12}  {name}/\n", ""),
            Found::Link(target) => format!("{:>12}  {name} -> {target}\n", ""),
            Found::File { len } => format!("{len:>12}  {name}\n"),
            Found::Other => format!("{:>12}  {name}\n", ""),
        };

        match inspector
            .resolve(path)
            .and_then(|own| inspector.find(&own))
            .map_err(|error| format!("{path}: {error}"))?
        {
            Found::Directory(names) => Ok(names
                .iter()
                .map(|name| line(name, inspector.find(&format!("{path}/{name}")).unwrap_or(Found::Other)))
                .collect()),
            other => Ok(line(path, other)),
        }
    }

    fn last_lines(&self, sim: &Sim, count: usize) -> Result<String, String> {
        let output = kernel(sim).output(&self.place()?.host);
        let lines = Vec::from_iter(output.lines());
        Ok(lines[lines.len().saturating_sub(count)..].iter().map(|line| format!("{line}\n")).collect())
    }

    fn list_processes(&self, sim: &Sim) -> Result<String, String> {
        let processes = self.place()?.inspector(sim).processes();

        let mut text = format!("{:<9} THREADS  {:<34} COMMAND\n", "ID", "STATE");
        for (process, id) in processes.iter().zip(identifiers(&processes)) {
            let state = process.ended.map_or_else(|| "runs".into(), |(at, exit)| format!("{exit} at {at:.6}"));
            let command = masked(&process.args.join(" ")).replace('\n', " ");
            text += &format!("{id:<9} {:>7}  {state:<34} {command:.100}\n", process.threads);
        }
        Ok(text)
    }

    fn write_core(&self, sim: &Sim, id: &str, to: &Path) -> Result<String, String> {
        let inspector = self.place()?.inspector(sim);
        let index = identifiers(&inspector.processes()).iter().position(|own| own == id);
        export::core(&*inspector, index.ok_or_else(|| format!("there is no process `{id}`; see `:ps`"))?, to)
    }

    fn inject(&self, sim: &Sim, written: &str) -> Result<String, String> {
        // `kill db` is short for `kill: db`.
        let written = match written.split_once(' ') {
            Some((kind, rest)) if !kind.contains([':', '{']) => format!("{kind}: {rest}"),
            _ => written.into(),
        };
        let step: Value =
            erased::from_yaml(&written, Default::default()).map_err(|error| error.without_snippet().to_string())?;

        let mut text = String::new();
        for entry in read_steps(&[step], Span::secs(3600))? {
            self.stage.scenario.validate_step(&entry.step)?;
            let step = self.stage.aim(sim, &entry.step)?;
            text += &format!("{}\n", step.line());

            let Planned::Act(act) = step else { return Err("that step is no fault".into()) };
            sim.inject_now(act, self.stage.cluster().map(stormglass_programs_kube::Cluster::carrier))?;
        }
        Ok(text)
    }
}
