//! Turns the failure of a compose file into a Python script that shows it on real Docker, without this program.
//!
//! | module | job |
//! |---|---|
//! | `symptom` | what the script looks for |
//! | `workloads`, `faults` | what it runs, and what it injects |
//! | `library` | the functions that it takes from `library.py` |
//! | `python` | literals, and the texts that have a secret |

mod faults;
mod library;
mod python;
mod symptom;
mod workloads;

use std::collections::BTreeMap;
use std::io::{self, BufWriter};
use std::path::Path;
use std::time::Duration;

use stormglass_kernel::{Image, runtime};
use stormglass_lab::__private::{Words, keep_secret, masked};
use stormglass_lab::base::visible_line;

use self::faults::Fault;
use self::python::{Withheld, list, seconds, text, texts};
use self::symptom::Symptom;
use crate::images::{Images, sources_of};
use crate::scenario::{System, TEST_RUNNER};
use crate::workload::Suspicion;
use crate::{Outcome, Scenario};

/// The second line of each script, by which the command knows a file that it may replace.
const TITLE: &str = "\"\"\"Shows a failure of a compose file on real Docker. Stormglass has found it in a simulation.";
const USAGE: &str = "
It starts the services in a project of its own, with new volumes, no published port, and copies of writable bind mounts.
It removes that project at its end. It needs Python 3.10, Linux and a Docker daemon of root with Compose 2.
It runs `nsenter`, `iptables` and `ss` in the networks of its containers, and reads their reports, as root or by `sudo -n`.

Exit codes: 1 if the failure showed, 0 if it did not, and 2 if the script cannot tell.
\"\"\"";

/// Real time differs from run to run, so the faults come several times.
const ATTEMPTS: u32 = 3;
const ATTEMPTS_WITH_STAND_IN: u32 = 10;
const LONGEST_HEADLINE: usize = 200;
/// A crash may come at the end of a recovery.
const WATCH_FOR_CRASH: Duration = Duration::from_secs(30);

/// A script, with the images that Docker does not have.
pub struct DockerScript {
    pub text: String,
    /// For the user: what stands in for a fault, and what the script needs in its environment.
    pub notes: Vec<String>,
    archives: Vec<Archive>,
}

struct Archive {
    /// It starts at the folder of the script.
    path: String,
    image: Image,
}

struct Writer<'s> {
    scenario: &'s Scenario,
    images: Images,
    withheld: Withheld,
    has_new_address: bool,
}

/// The parts of the script that use the services.
#[derive(Default)]
struct Clients {
    /// The lines that make each client, and that check it before the faults.
    lines: Vec<String>,
    /// The functions that run in a loop during the faults.
    loads: Vec<String>,
    /// The functions that return a problem.
    checks: Vec<String>,
    /// The names of the `http` workloads.
    of_http: Vec<String>,
    within: Duration,
}

impl Clients {
    fn add_check(&mut self, check: String, within: Duration) {
        self.lines.push(format!("require({check}, {})", seconds(within)));
        self.checks.push(check);
        self.within = self.within.max(within);
    }
}

impl DockerScript {
    /// Refuses a scenario that no script can have, whatever its failure.
    pub fn check(scenario: &Scenario) -> Result<(), String> {
        let is_in_service = |host: &String| scenario.deployment.containers.iter().any(|own| own.host == *host);

        if scenario.compose_options().is_none() {
            Err("only the failure of a compose file becomes a script for Docker".into())
        } else if !scenario.servers.is_empty() || !scenario.setup.iter().all(|own| own.hosts.iter().all(is_in_service))
        {
            Err("a script runs no program outside of the services; add the `servers` and `setup` to the compose file"
                .into())
        } else if scenario.boot.is_some() {
            Err("a script injects no fault into the first boot".into())
        } else {
            Ok(())
        }
    }

    /// `outcome` is the failure of a plan. `stem` is the name of the script without its ending.
    pub fn new(scenario: &Scenario, outcome: &Outcome, stem: &str) -> Result<Self, String> {
        Self::check(scenario)?;
        keep_secret(scenario.deployment.secrets.all());

        let mut headline = masked(&outcome.headline(&scenario.name)).into_owned();
        headline.truncate(headline.floor_char_boundary(LONGEST_HEADLINE));
        if !outcome.booted {
            return Err(format!("{headline}\n  that is before the first fault, so `docker compose up` shows it"));
        }
        let symptom = Symptom::of(outcome).ok_or_else(|| {
            let known = "crashes, services and tests that do not recover, and lost or doubled writes of `http`";
            format!("{headline}\n  a script cannot check for that; it checks for {known}")
        })?;

        let images = Images::build(scenario)?;
        let mut writer = Writer { scenario, images, withheld: Withheld::default(), has_new_address: false };
        let is_of_data = [Symptom::LostWrites, Symptom::DoubledWrites].contains(&symptom);
        let faults = writer.faults(outcome.answer.planned(), is_of_data)?;

        let (project, archives) = writer.project(stem)?;
        let mut clients = writer.clients(outcome)?;
        let attempt = writer.attempt(&symptom, outcome, &faults, &mut clients)?;
        let notes = writer.notes(&faults);

        let mut lines = Vec::new();
        for (variable, shown) in writer.withheld.variables() {
            lines.push(format!("{} = secret({}, {})", variable.to_lowercase(), text(&variable), text(&shown)));
        }
        if library::excerpt_for(&[&clients.lines[..], &attempt].concat().join("\n")).functions.contains("def as_root") {
            lines.push("as_root(\"true\")".into());
        }
        lines.extend(project);
        lines.extend(clients.lines);

        let has_stand_in = faults.iter().any(|fault| !fault.stand_ins.is_empty());
        let attempts = if has_stand_in { ATTEMPTS_WITH_STAND_IN } else { ATTEMPTS };
        let mut options = format!("attempts={attempts}");
        if scenario.tests.is_some() && symptom == Symptom::NoRecovery {
            options += ", control=lambda: run_control(prepare)";
        }

        let text = assemble(&headline, &notes, &lines, &attempt, &options);
        Ok(Self { text, notes, archives })
    }

    /// Whether a file is such a script.
    pub fn is_at(path: &Path) -> bool {
        std::fs::read_to_string(path).is_ok_and(|text| text.lines().nth(1) == Some(TITLE))
    }

    /// Writes the archives of its images into the folder of the script, and returns their paths in that folder.
    #[expect(clippy::disallowed_types, reason = "an archive is a file of the real machine")]
    pub fn write_images(&self, folder: &Path) -> io::Result<Vec<&str>> {
        let mut written = Vec::new();
        for Archive { path: name, image } in &self.archives {
            let path = folder.join(name);
            std::fs::create_dir_all(path.parent().unwrap_or(folder))?;
            runtime::export(image, BufWriter::new(std::fs::File::create(path)?))?;
            written.push(name.as_str());
        }
        Ok(written)
    }
}

fn assemble(headline: &str, notes: &[String], prepare: &[String], attempt: &[String], options: &str) -> String {
    let mut own = String::from("def prepare() -> Callable[[], str | None]:\n");
    for line in prepare {
        own += &format!("    {line}\n");
    }

    own += "\n    def attempt() -> str | None:\n";
    for line in attempt {
        own += &format!("        {line}\n");
    }
    own += "\n    return attempt";

    let mut comments = String::new();
    for line in [headline].into_iter().chain(notes.iter().map(String::as_str)) {
        comments += &format!("# {}\n", visible_line(line));
    }

    let end = format!("sys.exit(main(prepare, {options}))");
    let library::Excerpt { imports, constants, functions } = library::excerpt_for(&format!("{own}\n{end}"));
    format!(
        "#!/usr/bin/env python3\n{TITLE}\n{USAGE}\n\n{imports}\n\n\n{comments}{own}\n\n\n\
         # The rest is the same for each failure.\n{constants}\n\n\n{functions}\n\n\n{end}\n"
    )
}

impl Writer<'_> {
    /// The name that Compose gives the container of a host, without that of the project.
    fn container(&self, host: &str) -> Result<String, String> {
        if host == TEST_RUNNER {
            return Ok(format!("{TEST_RUNNER}-1"));
        }

        let all = &self.scenario.deployment.containers;
        let own =
            all.iter().find(|container| container.host == host).ok_or_else(|| format!("`{host}` is no service"))?;
        let earlier = all.iter().take_while(|other| other.host != host).filter(|other| other.service == own.service);
        Ok(format!("{}-{}", own.service, earlier.count() + 1))
    }

    fn containers_of(&self, services: &[&str]) -> Result<Vec<String>, String> {
        let containers = self.scenario.deployment.containers.iter().filter(|own| services.contains(&&*own.service));
        containers.map(|container| self.container(&container.host)).collect()
    }

    /// Whether it is the client of a workload, for which the script itself stands.
    fn is_client(&self, host: &str) -> bool {
        host != TEST_RUNNER && self.scenario.clients_of_workloads().iter().any(|client| client == host)
    }

    /// The first host that the client of a workload calls.
    fn served_host(&self, client: &str) -> Result<&str, String> {
        let mut workloads = (1..).zip(&self.scenario.workloads);
        let own =
            workloads.find(|(number, _)| self.scenario.clients_of_workload(*number).iter().any(|own| own == client));
        let served = own.and_then(|(_, workload)| self.hosts_of(workload).first().copied());
        served.ok_or_else(|| format!("`{client}` calls no service"))
    }

    fn relative(&self, path: &Path) -> String {
        let within = self.scenario.root.as_ref().and_then(|root| path.strip_prefix(root).ok());
        within.unwrap_or(path).to_string_lossy().into()
    }

    fn command(&mut self, command: &Words) -> String {
        match command {
            Words::Text(line) => list([text("/bin/sh"), text("-c"), self.withheld.text(line)]),
            Words::List(words) => list(Vec::from_iter(words.iter().map(|word| self.withheld.text(word)))),
        }
    }

    /// The lines that start the services, and the images that the scenario makes from other sources than Docker.
    fn project(&mut self, stem: &str) -> Result<(Vec<String>, Vec<Archive>), String> {
        let scenario = self.scenario;
        let options = scenario.compose_options().ok_or("it has no compose file")?;

        let mut arguments = vec![texts(options.files.iter().map(|path| self.relative(path)))];
        arguments.extend(options.profiles.iter().map(|profile| text(&format!("--profile={profile}"))));
        arguments.extend(options.env_file.iter().map(|path| text(&format!("--env-file={}", self.relative(path)))));
        if !scenario.deployment.variables.is_empty() {
            arguments.push(format!("variables={}", texts(&scenario.deployment.variables)));
        }

        let mut lines = vec![format!("project = read_project({})", arguments.join(", "))];
        let mut users: BTreeMap<&String, Vec<&str>> = BTreeMap::new();
        for container in &scenario.deployment.containers {
            users.entry(&container.image).or_default().push(&container.service);
        }

        if let Some(tests) = &scenario.tests {
            lines.push(self.test_runner(tests));
            if let Some(image) = tests.image.as_ref().or(scenario.container_of_tests().map(|own| &own.image)) {
                users.entry(image).or_default().push(TEST_RUNNER);
            }
        }

        let mut archives = Vec::new();
        for (name, mut services) in users.into_iter().filter(|(name, _)| sources_of(scenario, name).is_some()) {
            let path = format!("{stem}-images/{}.tar", archives.len() + 1);
            services.dedup();
            lines.push(format!("load_image(project, {}, {})", text(&path), texts(services)));
            archives.push(Archive { path, image: self.images.named[name].clone() });
        }

        if self.has_new_address {
            lines.push("fix_subnets(project)".into());
        }

        let jobs = self.containers_of(&Vec::from_iter(scenario.jobs.iter().map(String::as_str)))?;
        let jobs = if jobs.is_empty() { String::new() } else { format!(", jobs={}", texts(jobs)) };
        lines.push(format!("ready = start(project, within={}{jobs})", seconds(scenario.time_to_be_ready())));
        Ok((lines, archives))
    }

    fn clients(&mut self, outcome: &Outcome) -> Result<Clients, String> {
        let scenario = self.scenario;
        let mut clients = Clients::default();

        for program in &scenario.setup {
            for (number, host) in (1..).zip(&program.hosts) {
                let filled =
                    |word: &String| word.replace("$(HOSTNAME)", host).replace("$(NUMBER)", &format!("{number}"));
                let mut words = Vec::from_iter(program.command.iter().map(filled));

                let variables = Vec::from_iter(scenario.env.iter().chain(&program.env));
                if !variables.is_empty() {
                    let assignments = variables.iter().map(|(name, value)| format!("{name}={}", filled(value)));
                    words.splice(..0, ["env".into()].into_iter().chain(assignments));
                }
                let command = self.command(&Words::List(words));
                clients.lines.push(format!("run_in({}, {command})", text(&self.container(host)?)));
            }
        }

        if let Some(tests) = &scenario.tests {
            clients.lines.push(format!("tests = {}", self.tests(tests)?));
            let failed = outcome.suspicion.iter().flat_map(Suspicion::late_tests);
            let own_hosts = self.containers_of(&scenario.own_services())?;
            clients.lines.push(format!("tests.learn(needed={}, own_hosts={})", texts(failed), texts(own_hosts)));

            clients.loads.push("tests.use".into());
            clients.checks.push("tests.problem".into());
            clients.within = tests.time_limit();
        }

        for workload in &scenario.workloads {
            let Some((System::Http, store)) = workload.store() else { continue };
            let name = format!("client_{}", clients.of_http.len() + 1);

            clients.lines.push(format!("{name} = {}", self.http(workload, store)?));
            clients.loads.extend([format!("{name}.use"), format!("{name}.use")]);
            clients.add_check(format!("{name}.problem"), workload.time_limit());
            clients.of_http.push(name);
        }
        Ok(clients)
    }

    /// The lines that inject the faults once, and that return the failure if it shows.
    fn attempt(
        &self,
        symptom: &Symptom,
        outcome: &Outcome,
        faults: &[Fault],
        clients: &mut Clients,
    ) -> Result<Vec<String>, String> {
        let mut lines = Vec::new();
        let ready_within = self.scenario.time_to_be_ready();
        let of_each_http = |function: &str, clients: &Clients| {
            let calls = clients.of_http.iter().map(|name| format!("{function}({name}, {})", seconds(clients.within)));
            Vec::from_iter(calls).join(" or ")
        };

        let result = match symptom {
            Symptom::LostWrites => of_each_http("lost_writes", clients),
            Symptom::DoubledWrites => of_each_http("doubled_writes", clients),
            Symptom::Crash { host, codes, words } => {
                lines.push(format!("crash = Crash({}, {codes:?}, {})", text(&self.container(host)?), text(words)));
                clients.loads.push("crash.watch".into());
                format!("crash.problem({})", seconds(WATCH_FOR_CRASH))
            }
            Symptom::Port { host, port, path, worst_status } => {
                let server = format!("Server({}, {port})", text(&self.container(host)?));
                let check = match path {
                    Some(path) => format!("page_problem({server}, {}, {worst_status})", text(path)),
                    None => format!("port_problem({server})"),
                };

                clients.lines.push(format!("probe = lambda: {check}"));
                clients.loads.push("probe".into());
                clients.add_check("probe".into(), ready_within);
                self.stays_broken(outcome, &["probe".into()], ready_within)?
            }
            Symptom::NoRecovery => self.stays_broken(outcome, &clients.checks, clients.within)?,
            Symptom::NotReady => self.stays_broken(outcome, &["ready".into()], ready_within)?,
        };

        lines.push("faults = [".into());
        for Fault { at, step, call, .. } in faults {
            lines.push(format!("    ({}, {}, lambda: {call}),", seconds(*at), text(step)));
        }
        lines.push("]".into());
        lines.push(format!("under_load({}, faults)", list(clients.loads.clone())));
        lines.push(format!("return {result}"));
        Ok(lines)
    }

    fn stays_broken(&self, outcome: &Outcome, checks: &[String], within: Duration) -> Result<String, String> {
        let cured = self.containers_of(outcome.cured_by.as_deref().as_slice())?;
        Ok(format!("stays_broken({}, within={}, cured_by={})", list(checks.to_vec()), seconds(within), texts(cured)))
    }

    fn notes(&self, faults: &[Fault]) -> Vec<String> {
        let scenario = self.scenario;
        let mut notes = Vec::new();

        for Fault { step, stand_ins, .. } in faults {
            notes.extend(stand_ins.iter().map(|stand_in| format!("`{step}` is not exact on Docker: {stand_in}")));
        }

        let has_other_workload = scenario.workloads.iter().any(|own| !matches!(own.store(), Some((System::Http, _))));
        if has_other_workload || !scenario.clients.is_empty() || !scenario.checks.is_empty() {
            notes.push("the script runs only `setup`, `tests` and `http`, and not the scenario's other clients".into());
        }

        for (variable, shown) in self.withheld.variables() {
            notes.push(format!("set {variable} to this text, with its secret filled in: {shown}"));
        }
        notes
    }
}
