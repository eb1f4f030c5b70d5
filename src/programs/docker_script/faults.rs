//! The steps of a plan as calls of the script's library, each with what stands in for it on Docker.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use stormglass_lab::__private::steps::{OnDisk, OnProcess};
use stormglass_lab::__private::{Act, Detail, Planned, Targets, masked};
use stormglass_lab::harness::link::{Burst, Direction, Latency};
use stormglass_lab::harness::value::{Odds, Span};

use super::Writer;
use super::python::{optional, seconds, text};

/// The load is under way when the first fault comes.
const EARLIEST: Duration = Duration::from_secs(1);
/// A fault right after a command must not overtake that command.
const TIME_TO_START_COMMAND: Duration = Duration::from_millis(500);
/// So long, answers are lost before a reset that must hit a request.
const LOST_ANSWERS: &str = "0.5";
const NO_STAND_IN: &str = "Docker has nothing that stands in for that step";

pub struct Fault {
    pub at: Duration,
    /// The step, as the plan has it.
    pub step: String,
    pub call: String,
    /// How Docker's fault differs from the simulator's.
    pub stand_ins: Vec<String>,
}

/// A call of the library, and what it stands in for unless it is exact.
struct Injection {
    call: String,
    stand_in: Option<&'static str>,
}

const fn exact(call: String) -> Injection {
    Injection { call, stand_in: None }
}

const fn inexact(call: String, stand_in: &'static str) -> Injection {
    Injection { call, stand_in: Some(stand_in) }
}

fn key<T: for<'de> Deserialize<'de>>(keys: &Value, name: &str) -> Option<T> {
    T::deserialize(keys.get(name)?).ok()
}

const fn typical(latency: Latency) -> Duration {
    match latency {
        Latency::Const(span) => span.0,
        Latency::Uniform(range) => range.max.0,
        Latency::Exponential(delay) => delay.min.0.saturating_add(delay.mean.0),
        Latency::Lognormal(delay) => delay.median.0,
        Latency::Pareto(delay) => delay.min.0,
    }
}

fn share(odds: Odds) -> f64 {
    odds.num as f64 / odds.den as f64
}

impl<'s> Writer<'s> {
    /// `needs_request` says that the failure is one of data, for which a fault must hit a request in flight.
    pub(super) fn faults(&mut self, steps: &[Planned], needs_request: bool) -> Result<Vec<Fault>, String> {
        let mut faults: Vec<Fault> = Vec::new();
        let mut now = Duration::ZERO;
        let mut follows_moment = false;

        for step in steps {
            let (act, at, is_at_moment) = match step {
                Planned::Act(act) => (act, now, std::mem::take(&mut follows_moment)),
                Planned::Moment(moment) => {
                    follows_moment |= moment.is_waited_for();
                    let Some(act) = &moment.then else { continue };
                    (&**act, now + moment.delay.map_or(Duration::ZERO, Span::get), true)
                }
                Planned::Wait(_) | Planned::NextStorm => {
                    now += step.wait();
                    continue;
                }
            };

            let label = masked(&Planned::Act(act.clone()).label()).into_owned();
            let lasting = act.lasting.map_or(self.scenario.lasting.0.saturating_sub(at), Span::get);
            let Injection { call, stand_in } = self
                .injection(act, lasting, is_at_moment || needs_request)
                .map_err(|why| format!("the failure needs `{label}`, and {why}"))?;

            let of_moment = "it came at an exact message, disk call or log line; here it comes at a fixed time";
            let stand_ins = is_at_moment.then_some(of_moment).into_iter().chain(stand_in).map(String::from);
            faults.push(Fault { at, step: label, call, stand_ins: stand_ins.collect() });

            if act.is_command() {
                now += TIME_TO_START_COMMAND;
            }
        }

        faults.sort_by_key(|fault| fault.at);
        let shift = EARLIEST.saturating_sub(faults.first().map_or(EARLIEST, |fault| fault.at));
        for fault in &mut faults {
            fault.at += shift;
        }
        Ok(faults)
    }

    fn injection(&mut self, act: &Act, lasting: Duration, hits_request: bool) -> Result<Injection, String> {
        const NO_POWER_LOSS: &str = "a kill that closes no connection stands in, and unsynced data is not lost";
        const NO_DISK_CALL: &str = "a kill at a fixed time stands in for the one at a disk call";
        const SILENT_WHILE_DOWN: &str = "a stopped container answers nothing, where the simulator refuses connections";

        let keys = if let Detail::OnHost(keys) = &act.detail { keys } else { &Value::Null };
        if act.kind.targets == Targets::Link {
            return self.on_link(act, keys, lasting, hits_request);
        }

        let host = text(&self.container(&act.target)?);
        let network_owner = self.network_owner(&act.target);
        let resolver = text(&self.container(network_owner)?);
        let time = seconds(lasting);
        let cuts_power = act.kind.properties.process == OnProcess::CutsPower;
        let fails_writes =
            matches!(act.kind.properties.disk, OnDisk::FailsCalls | OnDisk::Fills | OnDisk::MakesReadOnly);

        Ok(match (act.kind.name, &act.detail) {
            ("kill", _) => inexact(format!("kill({host}, {time})"), SILENT_WHILE_DOWN),
            ("kill_at_disk_call", _) => inexact(format!("kill({host}, {time})"), NO_DISK_CALL),
            (name, _) if (cuts_power || name == "silent_kill") && network_owner != act.target => inexact(
                format!("kill({host}, {time})"),
                "a kill stands in, since the container uses the network of another",
            ),
            ("silent_kill", _) => inexact(format!("kill_silently({host}, {time})"), SILENT_WHILE_DOWN),
            _ if cuts_power => inexact(format!("kill_silently({host}, {time})"), NO_POWER_LOSS),
            ("terminate", _) => {
                let grace = key::<Span>(keys, "grace").map(Span::get);
                let downtime = seconds(grace.unwrap_or_default() + lasting);
                let call = format!("terminate({host}, {}, {downtime})", seconds(grace.unwrap_or(lasting)));
                inexact(call, SILENT_WHILE_DOWN)
            }
            ("new_address", _) => {
                self.has_new_address = true;
                inexact(format!("move({host}, {time})"), SILENT_WHILE_DOWN)
            }
            ("out_of_memory", _) => exact(format!("kill_largest_process({host})")),
            ("freeze", _) => exact(format!("freeze({host}, {time})")),
            ("disk_stall", _) => inexact(format!("freeze({host}, {time})"), "a pause of the whole container stands in"),
            ("slow_cpu", _) => inexact(
                format!("in_turns({time}, lambda: freeze({host}, 0.2))"),
                "short pauses of the container stand in",
            ),
            _ if fails_writes => inexact(
                format!("refuse_writes({host}, {time})"),
                "immutable files in its volumes and bind mounts stand in, so only a write to those fails, with EPERM",
            ),
            ("dns", _) => match key::<String>(keys, "answers").as_deref() {
                Some("silent") => exact(format!("break_dns({resolver}, {time}, \"DROP\")")),
                Some("unknown") => inexact(
                    format!("break_dns({resolver}, {time}, \"REJECT\")"),
                    "a name server that refuses stands in",
                ),
                _ => inexact(format!("break_dns({resolver}, {time}, \"DROP\")"), "a silent name server stands in"),
            },
            (_, Detail::Run { command, may_fail, .. }) => {
                let option = if *may_fail { ", may_fail=True" } else { "" };
                exact(format!("run_in({host}, {}{option})", self.command(command)))
            }
            (name, _) if name.starts_with("clock_") => return Err("containers share the clock of their machine".into()),
            _ => return Err(NO_STAND_IN.into()),
        })
    }

    fn network_owner<'h>(&self, host: &'h str) -> &'h str
    where
        's: 'h,
    {
        let container = self.scenario.deployment.containers.iter().find(|container| container.host == host);
        container.and_then(|container| container.network.owner.as_deref()).unwrap_or(host)
    }

    /// The rules of a link go into the network of a container, since the script's own client has no network of its own.
    fn on_link(&self, act: &Act, keys: &Value, lasting: Duration, hits_request: bool) -> Result<Injection, String> {
        let is_from_client = self.is_client(&act.target);
        let (own, other) = match &act.to {
            Some(to) if is_from_client => (to.as_str(), Some(act.target.as_str())),
            None if is_from_client => (self.served_host(&act.target)?, Some(act.target.as_str())),
            to => (act.target.as_str(), to.as_deref()),
        };

        let peer = match other {
            Some(client) if self.is_client(client) => "CLIENT".into(),
            other => optional(other.map(|host| self.container(host)).transpose()?.as_deref()),
        };
        let link = format!("{}, {peer}", text(&self.container(self.network_owner(own))?));

        let way = match (act.direction, is_from_client) {
            (Direction::Both, _) => "both",
            (Direction::Out, false) | (Direction::In, true) => "out",
            (Direction::In, false) | (Direction::Out, true) => "in",
        };
        let way = if way == "both" { String::new() } else { format!(", way=\"{way}\"") };
        let cut = |time: Duration, rule: &str| {
            let rule = if rule.is_empty() { String::new() } else { format!(", rule={}", text(rule)) };
            format!("partition({link}, {}{way}{rule})", seconds(time))
        };
        let lossy = |share: f64| cut(lasting, &format!("-m statistic --mode random --probability {share:.3} -j DROP"));

        Ok(match act.kind.name {
            "partition" => exact(cut(lasting, "")),
            "hold" => inexact(cut(lasting, ""), "a partition stands in, after which TCP sends the data again"),
            "connect_fails" if keys["how"] == "refused" => {
                exact(cut(lasting, "-p tcp --syn -j REJECT --reject-with tcp-reset"))
            }
            "connect_fails" => exact(cut(lasting, "-p tcp --syn -j DROP")),
            "reset_connections" if hits_request => inexact(
                format!("reset_connections({link}, lose_answers_for={LOST_ANSWERS})"),
                "answers are lost for half a second before the reset, so that it hits a request",
            ),
            "reset_connections" => exact(format!("reset_connections({link})")),
            "degrade" => {
                match (key::<Latency>(keys, "latency"), key::<Burst>(keys, "burst"), key::<Odds>(keys, "loss")) {
                    (Some(latency), ..) => inexact(
                        format!("in_turns({}, lambda: {})", seconds(lasting), cut(typical(latency), "")),
                        "one partition after another stands in, each as long as the latency",
                    ),
                    (None, Some(Burst { enter, exit }), _) => inexact(
                        lossy(share(enter) / (share(enter) + share(exit))),
                        "single losses at the same rate stand in for the bursts",
                    ),
                    (None, None, loss) => exact(lossy(loss.map_or(0.0, share))),
                }
            }
            _ => return Err(NO_STAND_IN.into()),
        })
    }
}
