//! The usual failures of an application's dependencies. `assess` tries them, and a hunt begins with them.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use stormglass_kernel::runtime::matches;
use stormglass_lab::__private::driver::UsualFailure;
use stormglass_lab::__private::{EMPTY_SNAPSHOT, Planned};
use stormglass_lab::harness::value::Span;

use crate::scenario::{RunKeys, System, TEST_RUNNER, read_steps};
use crate::{OF_FILE_SYSTEM, Scenario};

/// The failures of an assessment, each with what happens. The cheap ones come first.
pub const ASSESSED: [(&str, &str); 13] = [
    ("restart", "it has 2 s to stop in order, and then starts again"),
    ("reset", "its connections are reset"),
    ("refused", "its connections are reset, and it refuses new ones for 20 s"),
    ("silence", "nothing reaches it or comes from it for 20 s"),
    (CUT_ANSWERS, "some of its answers break off at a random byte"),
    (HTTP_429, "it answers plain HTTP with 429 for 20 s"),
    (HTTP_503, "it answers plain HTTP with 503 for 20 s"),
    ("move", "its host vanishes without a word, and its name leads to a new one"),
    (PRIMARY_CRASH, "the primary is killed; it stays down if a replica takes over within 90 s"),
    (OLDER_VOLUME, "it starts again on a snapshot of its volumes that is 10 s old"),
    (EMPTY_VOLUME, "it starts again on empty volumes"),
    ("minutes-down", "it is killed, and is down for 5 minutes"),
    (HOUR_DOWN, "it is killed, and is down for an hour"),
];
/// Those of a hunt, in their order. A restart of the JVM costs more than most failures, so the failovers come first.
const HUNTED: [&str; 20] = [
    UNSEEN_FAILOVER,
    PRIMARY_CRASH,
    "restart",
    "move",
    "minutes-down",
    "pause",
    "lost-at-message-1",
    CUT_ANSWERS,
    "lost-at-message-2",
    HTTP_503,
    HTTP_429,
    "lost-at-message-3",
    "reset",
    "refused",
    "silence",
    "lost-at-message-4",
    "lost-at-reconnect",
    OLDER_VOLUME,
    EMPTY_VOLUME,
    HOUR_DOWN,
];
const PRIMARY_CRASH: &str = "primary-crash";
const UNSEEN_FAILOVER: &str = "unseen-failover";
const OLDER_VOLUME: &str = "older-volume";
const EMPTY_VOLUME: &str = "empty-volume";
const CUT_ANSWERS: &str = "cut-answers";
const HTTP_429: &str = "http-429";
const HTTP_503: &str = "http-503";
const HOUR_DOWN: &str = "hour-down";

/// With this suffix, these failures last five minutes. In 20 s, a long suite may make no call to the dependency.
const PROLONGED: &str = "-prolonged";
const BRIEF: [&str; 5] = ["refused", "silence", CUT_ANSWERS, HTTP_429, HTTP_503];

/// A first pass of the tests opens the application's connections in this time.
const WARM_UP: &str = "3s";
/// A Sentinel learns of the replicas within ten seconds, and cannot fail over before.
const WARM_UP_OF_REPLICAS: &str = "15s";
/// A moment may come so late.
const MOMENT_WITHIN: Duration = Duration::from_secs(20);
/// The load goes on for this long after the last fault has ended.
const AFTERMATH: Duration = Duration::from_secs(1);

/// The steps of one usual failure.
pub struct Script {
    pub steps: Vec<Planned>,
    pub run_keys: RunKeys,
}

/// A service, or a role whose holder stands for the replicas too.
struct Dependency<'s> {
    name: &'s str,
    is_role: bool,
    /// What a step names.
    targets: Vec<String>,
    /// The hosts that such a step can hit.
    hosts: Vec<String>,
}

/// The longer form of a failure, if it has one.
pub fn prolonged(failure: &UsualFailure) -> Option<UsualFailure> {
    let name = format!("{}{PROLONGED}", failure.name);
    BRIEF.contains(&failure.name.as_str()).then(|| UsualFailure { name, of: failure.of.clone() })
}

/// One step for each target.
fn each(kind: &str, key: &str, targets: &[String], others: &Value) -> Vec<Value> {
    let step = |target: &String| {
        let mut keys = others.clone();
        keys[key] = json!(target);
        json!({kind: keys})
    };
    targets.iter().map(step).collect()
}

/// When the last of these steps ends at the latest.
fn end_of(steps: &[Planned]) -> Duration {
    let mut now = Duration::ZERO;
    let mut end = Duration::ZERO;

    for step in steps {
        now += if matches!(step, Planned::Moment(_)) { MOMENT_WITHIN } else { step.wait() };
        end = end.max(now + step.act().and_then(|act| act.lasting).unwrap_or_default().0);
    }
    end
}

impl Scenario {
    /// Why it has no usual failures.
    fn why_without_usual_failures(&self) -> Option<&'static str> {
        if self.dependencies.as_ref().is_none_or(BTreeSet::is_empty) {
            Some("it has no `dependencies`")
        } else if self.has_control_plane() {
            Some("it has `control_plane`")
        } else if self.all_programs().next().is_some() {
            Some("it has programs of its own, which are told the length of a run when it boots")
        } else if self.boot.is_some() {
            Some("it has `boot`")
        } else {
            None
        }
    }

    /// This scenario as `assess` runs it. The error says why it cannot be assessed.
    pub fn for_assessment(mut self) -> Result<Self, String> {
        if self.is_file_system() {
            return self.for_assessment_of_mount();
        }
        if let Some(why) = self.why_without_usual_failures() {
            return Err(why.into());
        }
        self.tests.as_mut().ok_or("it has no `tests`, whose outage is measured; see `new --tests`")?.timed = true;
        Ok(self)
    }

    /// The pods of a Deployment have one pattern, which a step takes for the first of them.
    fn hosts_of(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let services = self.deployment.services.iter().filter(|(name, _)| is_wanted(name));
        services.flat_map(|(_, hosts)| hosts.clone()).collect()
    }

    /// Whether it is a known database whose clients use no HTTP.
    fn has_other_protocol(&self, host: &String) -> bool {
        let mut databases = self.deployment.databases.iter();
        databases
            .any(|(system, hosts)| hosts.contains(host) && ![System::Etcd, System::S3, System::Http].contains(system))
    }

    /// The roles come first.
    fn usual_targets(&self) -> Vec<Dependency<'_>> {
        let mut all = Vec::new();

        for (name, role) in self.roles.iter().filter(|(name, _)| self.is_host_of_dependency(name)) {
            let mut hosts = self.hosts_of(|_| true);
            hosts.retain(|host| role.can_be_on(host));
            all.push(Dependency { name, is_role: true, targets: vec![name.clone()], hosts });
        }

        for name in self.dependencies.iter().flatten() {
            let hosts = self.hosts_of(|service| service == name);
            let has_role = all.iter().any(|other| hosts.iter().any(|host| other.hosts.contains(host)));
            let is_job = self.jobs.contains(name) || self.deployment.jobs.contains(name);
            if !has_role && !is_job {
                all.push(Dependency { name, is_role: false, targets: hosts.clone(), hosts });
            }
        }
        all
    }

    /// The names of the services and the roles on which `assess` tries a failure.
    pub fn assessed_parts(&self, failure: &str) -> Vec<String> {
        if self.is_file_system() {
            return self.parts_hit_by(failure);
        }
        self.usual_targets().iter().map(|dependency| dependency.name.into()).collect()
    }

    fn written_steps(&self, name: &str, dependency: &Dependency<'_>) -> Result<Vec<Value>, String> {
        let (name, time) = name.strip_suffix(PROLONGED).map_or((name, "20s"), |name| (name, "5m"));
        let own_services = self.own_services();
        let mut callers = self.hosts_of(|service| own_services.contains(&service));
        if callers.is_empty() {
            callers.push(TEST_RUNNER.into());
        }
        let targets = &dependency.targets;

        let wait = |time: &str| vec![json!({"wait": time})];
        let on_hosts = |kind: &str, time: &str| each(kind, "target", targets, &json!({"for": time}));
        let kill = |time: &str| each("kill", "target", targets, &json!({"restart_after": time}));
        let silence = |time: &str| each("partition", "from", targets, &json!({"for": time}));
        // A pattern names one pod, so on Kubernetes a fault of the links names no caller, and hits them all.
        let reset_ends = if self.is_on_kubernetes() { json!({}) } else { json!({"to": callers}) };
        let reset = || each("reset_connections", "from", targets, &reset_ends);
        let failing = |answers: &str, odds: &str, time: &str| {
            each("service_fails", "target", targets, &json!({"answers": answers, "odds": odds, "for": time}))
        };

        let steps = match name {
            CUT_ANSWERS | HTTP_429 | HTTP_503 | PRIMARY_CRASH if self.is_on_kubernetes() => {
                return Err("it needs a compose file".into());
            }
            "restart" => vec![on_hosts("terminate", "2s")],
            "reset" => vec![reset()],
            "refused" if self.is_on_kubernetes() => {
                let refusal = json!({"direction": "in", "how": "refused", "for": time});
                vec![each("connect_fails", "from", targets, &refusal), reset()]
            }
            "refused" => {
                let refusal = json!({"from": callers, "how": "refused", "for": time});
                vec![each("connect_fails", "to", targets, &refusal), reset()]
            }
            "silence" => vec![silence(time)],
            // The second fault lets some logins through, so that it reaches later answers too.
            CUT_ANSWERS => vec![failing("truncated", "1", "2s"), wait("5s"), failing("truncated", "1/3", time)],
            HTTP_429 | HTTP_503 if dependency.hosts.iter().all(|host| self.has_other_protocol(host)) => {
                return Err("it speaks no HTTP".into());
            }
            HTTP_429 => vec![failing("throttled", "1", time)],
            HTTP_503 => vec![failing("unavailable", "1", time)],
            "pause" => vec![on_hosts("freeze", "5s")],
            "move" if dependency.hosts.iter().any(|host| self.deployment.has_fixed_address(host)) => {
                return Err("it has a fixed or shared address".into());
            }
            // The partition swallows the ends of the connections.
            "move" if self.is_on_kubernetes() => {
                vec![silence("45s"), wait("1s"), each("delete_pod", "target", targets, &json!({}))]
            }
            "move" => vec![silence("15s"), wait("1s"), on_hosts("new_address", "2s")],
            OLDER_VOLUME => vec![on_hosts("restore_volumes", "10s"), wait("15s")],
            EMPTY_VOLUME => vec![each("restore_volumes", "target", targets, &json!({"name": EMPTY_SNAPSHOT}))],
            // After SIGTERM, PostgreSQL would serve the open connections of a pool for all that time.
            "minutes-down" => vec![kill("5m")],
            HOUR_DOWN if !self.workloads.is_empty() => return Err("an hour of `workloads` takes too long".into()),
            HOUR_DOWN => vec![kill("1h")],
            PRIMARY_CRASH | UNSEEN_FAILOVER if !dependency.is_role => return Err("it has no replica".into()),
            PRIMARY_CRASH => vec![kill("90s")],
            // The application hears nothing of the failover, and the old primary is back before the application is.
            UNSEEN_FAILOVER => {
                let all = self.hosts_of(|service| self.is_dependency(service));
                let cut = each("partition", "from", &callers, &json!({"to": all, "for": "70s"}));
                vec![cut, each("reset_connections", "from", &callers, &json!({"to": all})), kill("45s")]
            }
            // Its kernel takes the new connections and their first messages, which nobody ever answers.
            "lost-at-reconnect" => vec![on_hosts("freeze", "6s"), reset(), wait("4s"), on_hosts("silent_kill", "2s")],
            // It hangs and then vanishes, after one message of the application's recovery.
            _ => {
                let nth = name.strip_prefix("lost-at-message-").and_then(|nth| nth.parse::<u32>().ok());
                let nth = nth.ok_or("there is no such failure")?;
                let [host] = &dependency.hosts[..] else { return Err("it has several hosts".into()) };

                // The line ends with the number of the connection. A health check must not count.
                let says = format!("net data {host} c");
                let moment = json!({"says": says, "on": callers, "nth": nth, "within": Span(MOMENT_WITHIN)});

                let vanishing = [on_hosts("freeze", "2s"), wait("1s"), on_hosts("silent_kill", "2s")].concat();
                vec![reset(), vec![json!({"moment": moment})], vanishing]
            }
        };
        Ok([wait(if dependency.is_role { WARM_UP_OF_REPLICAS } else { WARM_UP }), steps.concat()].concat())
    }

    fn checked_steps(&self, written: &[Value]) -> Result<Vec<Planned>, String> {
        // Each step has its duration, so the length of the run can follow from them.
        let numbered = read_steps(written, Span::secs(24 * 3600))?;
        let steps = Vec::from_iter(numbered.into_iter().map(|entry| entry.step));

        steps.iter().try_for_each(|step| self.validate_step(step))?;
        Ok(steps)
    }

    /// The error says why this dependency, or this part of a file system, cannot have that failure.
    pub(crate) fn script_of(&self, failure: &UsualFailure) -> Result<Script, String> {
        if self.is_file_system() && OF_FILE_SYSTEM.iter().any(|(name, _)| *name == failure.name) {
            let steps = self.checked_steps(&self.steps_on_file_system(failure)?)?;
            return Ok(Script { steps, run_keys: self.run_keys() });
        }

        if let Some(why) = self.why_without_usual_failures() {
            return Err(why.into());
        }
        let all = self.usual_targets();
        let dependency = all.iter().find(|dependency| dependency.name == failure.of).ok_or("it is no dependency")?;
        let steps = self.checked_steps(&self.written_steps(&failure.name, dependency)?)?;

        let mut run_keys = RunKeys { lasting: Span(end_of(&steps) + AFTERMATH), ..self.run_keys() };
        if failure.name == PRIMARY_CRASH {
            run_keys.stay_down.insert(failure.of.clone());
        }
        Ok(Script { steps, run_keys })
    }

    /// Those that a hunt begins with. They keep to what the scenario says of its storm.
    pub(crate) fn hunted_failures(&self) -> Vec<UsualFailure> {
        // Written steps may prepare the system for any fault.
        let Some(storm) = self.storm.as_ref().filter(|storm| storm.only.is_none() && self.script.is_none()) else {
            return Vec::new();
        };

        let spared = storm.spare.as_ref().map_or(&[][..], |hosts| hosts.names());
        let mut dependencies = self.usual_targets();
        dependencies.retain(|own| !own.hosts.iter().any(|host| spared.iter().any(|pattern| matches(pattern, host))));

        let is_wanted = |kind: &str| match kind {
            "restore_volumes" => storm.with.iter().any(|name| name == kind),
            _ => storm.without.iter().all(|name| name != kind),
        };
        let is_allowed = |failure: &UsualFailure| {
            let script = self.script_of(failure);
            script.is_ok_and(|script| script.steps.iter().filter_map(Planned::act).all(|act| is_wanted(act.kind.name)))
        };

        let mut all = Vec::new();
        for name in HUNTED {
            let of_each = dependencies.iter().map(|own| UsualFailure { name: name.into(), of: own.name.into() });
            all.extend(of_each.filter(is_allowed));
        }
        all
    }
}
