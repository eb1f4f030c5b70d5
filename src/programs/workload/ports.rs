//! Probes the ports that a deployment declares. What has answered before the faults must answer as well after them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, Lack};
use stormglass_lab::Sim;
use stormglass_lab::base::{HostId, SimTime};
use stormglass_lab::rt::time::sleep;
use stormglass_lab::sim::Reporter;
use stormglass_lab::world::engine::World;

use super::wire::{Endpoint, Error, Http, Wire};
use super::{OBSERVER, RETRY_WITHIN, UNBOUNDED, Workload, address_of};
use crate::runner::{Duty, Task};
use crate::stage::Stage;

const TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// A container without a health check is ready before it listens, so the first probe waits so long for each port.
const FIRST_ANSWER_WITHIN: Duration = Duration::from_secs(30);
const MOST_REDIRECTIONS: usize = 5;
/// A server that fails this soon after a probe may have failed on it.
const FAILS_WITHIN: Duration = Duration::from_secs(2);

/// What makes the usual server of a port answer. A request of HTTP would only fill its log with errors.
const GREETINGS: [(&[u16], &[u8]); 5] = [
    (&[6379, 26379], b"PING\r\n"),
    // It asks PostgreSQL whether it has TLS.
    (&[5432], &[0, 0, 0, 8, 4, 210, 22, 47]),
    (&[2181], b"srvr"),
    (&[11211], b"version\r\n"),
    // These servers speak first.
    (&[22, 25, 3306, 4222, 6222], b""),
];
/// How the errors of Redis, PostgreSQL, ZooKeeper and memcached begin.
const REFUSALS: [&[u8]; 4] = [b"-", b"E", b"This ZooKeeper instance is not", b"SERVER_ERROR"];
/// The ports between the members of ZooKeeper, Redis Cluster and Erlang. They only get a connection.
const PEER_PORTS: [u16; 5] = [2888, 3888, 4369, 16379, 25672];

/// Each is better than those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Answer {
    Closed,
    Silent,
    /// It has answered a greeting with an error, such as `-LOADING` of Redis.
    Refusal,
    /// It has sent something that is not HTTP, or has closed the connection.
    Reaction,
    ServerError,
    ClientError,
    BlankPage,
    Page,
}

impl Answer {
    /// An application that has answered 404, and now serves a blank page, has most likely lost its code.
    fn is_as_good_as(self, earlier: Self) -> bool {
        self >= earlier && (self, earlier) != (Self::BlankPage, Self::ClientError)
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Closed => "takes no connection",
            Self::Silent => "takes a connection and stays silent",
            Self::Refusal => "answers its greeting with an error",
            Self::Reaction => "answers without valid HTTP",
            Self::ServerError => "answers with a server error",
            Self::ClientError => "answers with a client error",
            Self::BlankPage => "serves a blank page",
            Self::Page => "serves a page",
        })
    }
}

/// A port, and the image or the container that its servers share. Only the leader among them may answer, and another may lead later.
type Group = (u16, String);
/// By group: the answer of each host.
type Answers = BTreeMap<Group, Vec<(Answer, String)>>;

struct Port {
    group: Group,
    name: String,
    host: HostId,
}

/// A probe that has reached its server, or is on its way.
struct Visit {
    host: String,
    port: u16,
    began: SimTime,
    /// Never, while the probe waits for its answer.
    ended: SimTime,
}

pub struct Ports {
    stage: Rc<Stage>,
    world: Rc<dyn World>,
    reporter: Reporter,
    before: RefCell<Answers>,
    after: RefCell<Answers>,
    visits: RefCell<Vec<Visit>>,
}

async fn probe_page(endpoint: Endpoint) -> Answer {
    // A user reaches a published port under this name, and many servers refuse any other.
    let authority = format!("localhost:{}", endpoint.address.port());
    let headers = [("host", authority.clone()), ("accept", "*/*".into())];
    let mut path = "/".to_owned();

    for _ in 0..MOST_REDIRECTIONS {
        let response = match Http::new(endpoint).request("GET", &path, &headers, String::new()).await {
            Ok(response) => response,
            Err(Error::Unreachable(_)) => return Answer::Closed,
            Err(Error::TimedOut) => return Answer::Silent,
            Err(_) => return Answer::Reaction,
        };

        let location = response.headers().get("location").and_then(|value| value.to_str().ok()).unwrap_or_default();
        let next = location.trim_start_matches(&format!("http://{authority}")).trim_start_matches("http://localhost");
        match response.status().as_u16() {
            500.. => return Answer::ServerError,
            400.. => return Answer::ClientError,
            300.. if next.starts_with('/') => path = next.into(),
            ..300 if response.body().trim_matches(|c: char| c.is_whitespace() || c == '\0').is_empty() => {
                return Answer::BlankPage;
            }
            _ => return Answer::Page,
        }
    }

    // A browser shows an error for redirections that go round in a circle.
    Answer::ServerError
}

/// Whether a port is taken for one of HTTP.
pub fn speaks_http(port: u16) -> bool {
    !PEER_PORTS.contains(&port) && GREETINGS.iter().all(|(ports, _)| !ports.contains(&port))
}

async fn probe(endpoint: Endpoint) -> Answer {
    let port = endpoint.address.port();
    let greeting = GREETINGS.iter().find(|(ports, _)| ports.contains(&port));
    if speaks_http(port) {
        return probe_page(endpoint).await;
    }

    let Ok(mut wire) = Wire::connect(endpoint).await else { return Answer::Closed };
    match greeting {
        Some((_, greeting)) if wire.send(greeting).await.is_ok() && wire.fill().await.is_ok() => {
            if REFUSALS.iter().any(|start| wire.received.starts_with(start)) {
                Answer::Refusal
            } else {
                Answer::Reaction
            }
        }
        _ => Answer::Silent,
    }
}

/// What the probe of a port sends, for the reader of a report.
fn request_of(port: u16) -> &'static str {
    match GREETINGS.iter().find(|(ports, _)| ports.contains(&port)) {
        Some((_, greeting)) if !greeting.is_empty() => "the greeting of that port's usual protocol",
        None if !PEER_PORTS.contains(&port) => "`GET /`",
        _ => "a connection without data",
    }
}

/// A host of a group that answers worse than one did before, with that earlier answer. The group may have grown or shrunk.
fn worse<'a>(before: &[(Answer, String)], after: &'a [(Answer, String)]) -> Option<(&'a (Answer, String), Answer)> {
    before.iter().find_map(|(level, _)| {
        let reaching = |all: &[(Answer, String)]| all.iter().filter(|(answer, _)| answer.is_as_good_as(*level)).count();
        let has_fewer_good = reaching(after) < reaching(before);
        let has_more_bad = after.len() - reaching(after) > before.len() - reaching(before);

        let culprit =
            after.iter().filter(|(answer, _)| !answer.is_as_good_as(*level)).min_by_key(|own| before.contains(own))?;
        (has_fewer_good && has_more_bad).then_some((culprit, *level))
    })
}

impl Ports {
    pub fn new(stage: &Rc<Stage>, sim: &Sim) -> Self {
        Self {
            stage: stage.clone(),
            world: sim.lab().world.clone(),
            reporter: sim.reporter(),
            before: RefCell::default(),
            after: RefCell::default(),
            visits: RefCell::default(),
        }
    }

    fn declared(&self, sim: &Sim) -> Vec<Port> {
        let hosts = sim.host_names();

        let mut ports = Vec::new();
        for (name, kind, port) in self.stage.declared_ports() {
            if hosts.contains(&name)
                && !self.stage.may_stay_down(&name)
                && !self.stage.scenario.skip_ports.contains(&port)
            {
                ports.push(Port { group: (port, kind), host: sim.machine(&name).0, name });
            }
        }
        ports
    }

    async fn visit(&self, declared: &Port) -> Answer {
        let Some(address) = address_of(&*self.world, declared.host) else { return Answer::Closed };
        let (port, _) = declared.group;

        // The run may fail before the answer comes.
        let began = self.world.world_now();
        self.visits.borrow_mut().push(Visit { host: declared.name.clone(), port, began, ended: SimTime::NEVER });
        let answer = probe(Endpoint::plain(SocketAddr::new(address, port), TIMEOUT)).await;

        let mut visits = self.visits.borrow_mut();
        visits.retain(|visit| visit.host != declared.name || visit.port != port || visit.ended != SimTime::NEVER);
        if answer != Answer::Closed {
            visits.push(Visit { host: declared.name.clone(), port, began, ended: self.world.world_now() });
        }
        answer
    }

    async fn probe_all(&self, ports: &[Port]) -> Answers {
        let probes = ports.iter().map(|port| self.visit(port));

        let mut answers = Answers::new();
        for (port, answer) in ports.iter().zip(join_all(probes).await) {
            answers.entry(port.group.clone()).or_default().push((answer, port.name.clone()));
        }
        answers
    }

    /// Whether one of the team's own services has opened none of its ports yet. It may still migrate its database.
    fn has_starting_service(&self) -> bool {
        let before = self.before.borrow();
        let answers = Vec::from_iter(before.values().flatten());
        let is_closed = |host: &str| answers.iter().all(|(answer, other)| other != host || *answer == Answer::Closed);

        answers.iter().any(|(_, host)| is_closed(host) && !self.stage.scenario.is_host_of_dependency(host))
    }

    /// A task that probes until `take` is content with the answers, or until the time is over.
    fn task(
        self: Rc<Self>,
        sim: &Sim,
        within: Duration,
        take: impl Fn(&Self, Answers) -> bool + Clone + 'static,
    ) -> Vec<Task> {
        let ports: Rc<[Port]> = self.declared(sim).into();
        if ports.is_empty() {
            return Vec::new();
        }

        let deadline = sim.lab().now() + within;
        let work = move |own: Rc<Self>, ports: Rc<[Port]>| {
            let take = take.clone();
            async move {
                while !take(&own, own.probe_all(&ports).await) && own.world.world_now() < deadline {
                    sleep(RETRY_AFTER).await;
                }
            }
        };
        vec![Task::built_in(
            OBSERVER,
            Duty::Workload,
            UNBOUNDED,
            Rc::new(move |_| Box::pin(work(self.clone(), ports.clone()))),
        )]
    }

    fn failures(&self) -> Vec<Failure> {
        let mut failures = Vec::new();

        for (group @ (port, kind), after) in self.after.borrow().iter() {
            let found = self.before.borrow().get(group).and_then(|before| worse(before, after));
            let Some(((answer, host), earlier)) = found else { continue };

            let text = format!(
                "{answer} on port {port} after the faults\n  before the faults: it {earlier}\n  \
                 it had {:?} without a fault; see `ready_within` and `skip_ports`",
                self.stage.ready_within()
            );
            let finding = Finding::new(answer.to_string(), text).about(&format!("{kind} {port}"));
            failures.push(Failure::on(host, FailureKind::Stuck, Evidence::Finding(finding)));
        }
        failures
    }
}

impl Workload for Ports {
    fn set_up(self: Rc<Self>, sim: &Sim) -> Vec<Task> {
        let usual_end = sim.lab().now() + FIRST_ANSWER_WITHIN;
        let scenario = &self.stage.scenario;
        let longest = if scenario.is_application() { self.stage.ready_within() } else { Duration::ZERO };

        self.task(sim, longest.max(FIRST_ANSWER_WITHIN), move |own, answers| {
            let is_up = |(answer, _): &(Answer, String)| !matches!(answer, Answer::Closed | Answer::ServerError);
            own.before.replace(answers);

            let is_over = own.world.world_now() >= usual_end && !own.has_starting_service();
            is_over || own.before.borrow().values().flatten().all(is_up)
        })
    }

    fn final_reads(self: Rc<Self>, sim: &Sim) -> Vec<Task> {
        let within = self.stage.ready_within();
        self.task(sim, within, |own, answers| {
            own.after.replace(answers);
            own.failures().is_empty()
        })
    }

    fn can_retry(&self) -> bool {
        true
    }

    fn retry(self: Rc<Self>, sim: &Sim, is_served: Rc<Cell<bool>>) -> Vec<Task> {
        self.task(sim, RETRY_WITHIN, move |own, answers| {
            own.after.replace(answers);
            is_served.set(own.failures().is_empty());
            is_served.get()
        })
    }

    fn part_in_crash(&self, message: &str, at: SimTime) -> Option<String> {
        // A message begins with its host, or with a container of that host.
        let host = message.strip_prefix('`')?.split(['`', '/']).next()?;
        let faults = self.reporter.past_faults();

        let mut ports = BTreeSet::new();
        for visit in self.visits.borrow().iter().filter(|visit| visit.host == host && visit.began <= at) {
            let is_soon = at <= visit.ended || at.since(visit.ended) <= FAILS_WITHIN;
            let has_fault_between = faults.iter().any(|fault| visit.began < fault.from && fault.from < at);
            if is_soon && !has_fault_between {
                ports.insert(visit.port);
            }
        }
        if ports.is_empty() {
            return None;
        }

        let requests = Vec::from_iter(ports.iter().map(|port| format!("{} to port {port}", request_of(*port))));
        let skipped = Vec::from_iter(self.stage.scenario.skip_ports.iter().copied().chain(ports));
        Some(format!(
            "the probe of the declared ports had just sent {}\n  \
             if the server need not survive that, add `skip_ports: {skipped:?}` to the scenario",
            requests.join(", and ")
        ))
    }

    fn conclude(&self) -> Vec<Failure> {
        let mut open = Vec::new();
        for ((port, kind), answers) in self.before.borrow().iter() {
            match answers.iter().map(|(answer, _)| *answer).max() {
                Some(best @ (Answer::Closed | Answer::ServerError)) => {
                    let lack = Lack::optional(format!("port {port} of {kind}, which {best} even before the faults"));
                    self.reporter.note_covered(|covered| {
                        covered.require(&format!("port {port} of {kind} answered"), false, lack)
                    });
                }
                _ => open.push(format!("{port} of {kind}")),
            }
        }

        let failures = self.failures();
        if !open.is_empty() {
            let claim = format!("ports that answered again: {}", open.join(", "));
            let lack = Lack::optional("a port that does not answer again, by a known bug");
            self.reporter.note_covered(|covered| covered.claim(&claim, failures.is_empty(), lack));
        }
        failures
    }
}

#[cfg(test)]
mod tests {
    use super::Answer::{BlankPage, Closed, Page, ServerError};
    use super::*;

    #[test]
    fn a_page_may_move_to_another_replica_but_not_vanish() {
        let named = |answers: &[Answer]| Vec::from_iter(answers.iter().copied().zip(["a", "b", "c"].map(String::from)));

        for (before, after, culprit) in [
            (&[Page, ServerError][..], &[ServerError, Page][..], None),
            (&[Page, Page], &[Page], None),
            (&[Page, Closed], &[Page, Closed, Closed], None),
            (&[Page, Page], &[Page, BlankPage], Some("b")),
            (&[Closed, Page], &[Closed, Closed], Some("b")),
            (&[Page, ServerError], &[Page, Closed], Some("b")),
        ] {
            assert_eq!(worse(&named(before), &named(after)).map(|((_, host), _)| host.as_str()), culprit);
        }
    }
}
