//! The faults that fit a site, as steps of a plan. Those steps have the same spelling in every system.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::api_line::API_SERVER;
use super::site::{Anchor, Call, Part, Party, Site, Terms};
use crate::base::{Seed, Stream};
use crate::harness::value::Span;

/// A server decides on a request within this time of its line in the trace.
const HANDLING: Duration = Duration::from_millis(1);
/// The same for a real API server, whose gateway waits 100 µs. A longer fault would also fail the caller's next
/// request, and the retry after that error would hide a mishandling of the first one.
const API_HANDLING: Duration = Duration::from_micros(150);

/// A way to break a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Harm {
    /// The call fails, and a retry succeeds.
    ErrorOnce,
    /// The call and its retries fail.
    Errors,
    /// The write finds no space.
    FullDisk,
    /// The connection breaks, although the request may be carried out.
    LostAnswer,
    /// The call or its process hangs.
    Stall,
    /// The network drops what follows.
    Cut,
    /// The process is killed right after the call.
    Kill,
    /// The sender of the request is killed.
    KillCaller,
    /// The host loses power.
    PowerLoss,
    /// The process starts again, and reads from an API server that lags.
    StaleView,
    /// A server loses its links to other servers, and keeps those to its clients.
    CutFromPeers,
    /// A dependency stops in order, and starts again.
    Restart,
    /// A dependency is killed, and its connections fall silent.
    SilentKill,
    /// A server freezes before it changes an under-store, and wakes once its successor has written the same path.
    LateChange,
}

impl Harm {
    /// All of them, in the order of a report.
    pub const ALL: [Self; 14] = [
        Self::ErrorOnce,
        Self::Errors,
        Self::FullDisk,
        Self::LostAnswer,
        Self::Stall,
        Self::LateChange,
        Self::Cut,
        Self::CutFromPeers,
        Self::Kill,
        Self::KillCaller,
        Self::Restart,
        Self::SilentKill,
        Self::PowerLoss,
        Self::StaleView,
    ];

    /// How long the fault lasts. The seed varies that, since nobody knows the timeouts of the system.
    fn draw_length(self, terms: &Terms, rng: &mut Stream) -> Duration {
        let is_long = match self {
            Self::ErrorOnce | Self::LostAnswer => return Duration::ZERO,
            // This is only a bound. The clients must first give the frozen server up, and then come back to the path.
            Self::LateChange => return terms.long.0 * 2,
            Self::Stall | Self::Cut | Self::CutFromPeers | Self::StaleView => true,
            Self::Errors | Self::FullDisk | Self::Kill | Self::KillCaller | Self::PowerLoss => rng.ratio(1, 4),
            Self::Restart | Self::SilentKill => rng.ratio(1, 2),
        };
        let longest = if is_long { terms.long.0 } else { terms.brief.0 };

        Duration::from_millis(rng.duration(longest * 3 / 4, longest).as_millis().max(1) as u64)
    }
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ErrorOnce => "error once",
            Self::Errors => "lasting error",
            Self::FullDisk => "full disk",
            Self::LostAnswer => "lost answer",
            Self::Stall => "stall",
            Self::Cut => "cut",
            Self::CutFromPeers => "cut from peers",
            Self::Kill => "kill",
            Self::KillCaller => "kill of the caller",
            Self::Restart => "restart",
            Self::SilentKill => "silent kill",
            Self::PowerLoss => "power loss",
            Self::StaleView => "stale view",
            Self::LateChange => "late change",
        })
    }
}

/// A run that is smaller than its seed's storm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Small {
    /// A short storm under a light load.
    Storm {},
    /// No fault comes, and the run tells its sites.
    Calm {},
    /// The calm run with faults at sites.
    Try(Try),
    /// One usual failure of an application's dependency.
    Failure(UsualFailure),
}

/// The system knows the steps of each name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UsualFailure {
    /// Such as `restart`.
    pub name: String,
    /// A service or a role.
    pub of: String,
}

/// One or two faults, each at a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Try {
    /// The keys of a `moment` step for each fault, in the order of their times. A cut from peers has one for each link.
    pub moments: Vec<Value>,
    /// When the checks may begin, from the start of the load.
    pub ends: Span,
    /// Whether the run tells the sites after its fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub surveys: bool,
}

impl Small {
    /// The faults of a try. Any other run has none of these.
    pub fn moments(&self) -> &[Value] {
        if let Self::Try(own) = self { &own.moments } else { &[] }
    }

    /// Up to this time of the load, the run is the calm run.
    pub fn calm_for(&self) -> Duration {
        if let Self::Try(own) = self { own.calm_for() } else { Duration::ZERO }
    }

    /// Whether the run tells its sites.
    pub const fn surveys(&self) -> bool {
        matches!(self, Self::Calm {} | Self::Try(Try { surveys: true, .. }))
    }
}

impl fmt::Display for Small {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Storm {} => f.write_str("small storm"),
            Self::Calm {} => f.write_str("fault-free run"),
            Self::Failure(UsualFailure { name, of }) => write!(f, "{name} of {of}"),
            Self::Try(own) => {
                let at_once = own.moments.chunk_by(|one, next| delay_of(one) == delay_of(next));
                f.write_str(&Vec::from_iter(at_once.map(describe)).join(", then "))
            }
        }
    }
}

/// The moments of one fault in a few words, which differ between the tries of a seed.
fn describe(moments: &[Value]) -> String {
    let first = &moments[0];
    format!(
        "{} at `{}` after {:.6} s",
        Vec::from_iter(moments.iter().map(describe_step)).join(" and "),
        first["says"].as_str().unwrap_or_default(),
        delay_of(first).as_secs_f64()
    )
}

fn describe_step(moment: &Value) -> String {
    let (kind, keys) = moment["then"].as_object().and_then(|step| step.iter().next()).unzip();
    let state = moment["crash_state"].as_u64().map(|state| format!(" with crash state {state}"));
    let keys = keys.and_then(Value::as_object).into_iter().flat_map(|keys| keys.values().filter_map(Value::as_str));

    let until = moment[Terms::UNTIL_REWRITTEN].as_str().map(|path| format!(" until {path} is rewritten"));

    let kind = kind.map_or("no fault", String::as_str);
    format!("{kind} ({}){}", Vec::from_iter(keys).join(", "), state.or(until).unwrap_or_default())
}

/// The `delay` among the keys of a moment.
fn delay_of(moment: &Value) -> Duration {
    Span::deserialize(&moment["delay"]).unwrap_or_default().0
}

impl Try {
    /// Up to this time of the load, the run is the calm run.
    pub fn calm_for(&self) -> Duration {
        self.moments.first().map(delay_of).unwrap_or_default()
    }

    /// The same try, in which its power loss leaves another state.
    #[must_use]
    pub fn with_crash_state(&self, state: u8) -> Self {
        let mut other = self.clone();
        if let Some(last) = other.moments.last_mut() {
            last["crash_state"] = state.into();
        }
        other
    }

    /// This try, and then the fault of another one. None if that fault would come first.
    pub fn followed_by(&self, second: &Self) -> Option<Self> {
        let is_later = delay_of(second.moments.first()?) > delay_of(self.moments.last()?);

        is_later.then(|| Self {
            moments: [&self.moments[..], &second.moments].concat(),
            ends: self.ends.max(second.ends),
            surveys: false,
        })
    }
}

impl Anchor {
    fn moment(&self, fault: Value) -> Value {
        let mut moment = json!({"delay": self.delay, "says": self.says, "then": fault});
        if let Some(host) = &self.on {
            moment["on"] = json!([host]);
        }
        if self.nth > 1 {
            moment["nth"] = self.nth.into();
        }
        moment
    }
}

impl Site {
    /// The faults that fit it.
    pub fn harms(&self, terms: &Terms) -> Vec<Harm> {
        Harm::ALL.into_iter().filter(|harm| self.aim(*harm, Duration::ZERO, terms).is_some()).collect()
    }

    /// The try with this fault here; none if the fault does not fit.
    pub fn try_with(&self, harm: Harm, terms: &Terms, seed: Seed) -> Option<Try> {
        let mut rng = seed.stream("length", self.id ^ harm as u64);
        let mut length = harm.draw_length(terms, &mut rng);
        if let Some(time) = self.until_next_change {
            length = length.max(Duration::from_millis((time.0 + terms.brief.0).as_millis() as u64));
        }
        let (anchor, fault) = self.aim(harm, length, terms)?;

        let mut moment = anchor.moment(fault);
        if harm == Harm::PowerLoss {
            moment["crash_state"] = 0.into();
        }
        if let Some(path) = &self.at_stake {
            moment[Terms::UNTIL_REWRITTEN] = json!(path);
        }
        if harm == Harm::StaleView {
            moment["then"]["api_lags"]["by"] = json!(Span(self.draw_lag(&mut rng)));
        }
        if let Some(resource) = self.view.as_ref().and_then(|view| view.only.as_ref()) {
            moment["then"]["api_lags"]["only"] = json!(resource);
        }

        // A step cuts one link. The last step tells whether the try had an effect, so that one has the site's own link.
        let mut moments = Vec::new();
        for other in self.other_peers.iter().filter(|_| harm == Harm::CutFromPeers) {
            let mut cut = moment.clone();
            cut["then"]["partition"]["to"] = json!(other);
            moments.push(cut);
        }
        moments.push(moment);

        // The clients go on for a moment, so that they meet the recovery.
        let ends = Duration::from_millis((self.at.0 + length + 2 * terms.brief.0).as_millis() as u64);
        Some(Try { moments, ends: Span(ends), surveys: false })
    }

    /// The line to wait for, and the step.
    fn aim(&self, harm: Harm, length: Duration, terms: &Terms) -> Option<(&Anchor, Value)> {
        let mut ends = [&self.party].into_iter().chain(&self.peer);
        let (anchor, fault) = match (self.call, self.party.part) {
            (Call::StoreChange, _) => self.on_store_change(harm, length, terms)?,
            (Call::Message, _) if ends.any(|end| end.part == Part::Dependency) => self.on_dependency(harm, length)?,
            (Call::Message, _) | (Call::Request, Part::Server) => self.on_connection(harm, length)?,
            (Call::ApiWrite | Call::ApiRead | Call::ApiEvent, _) => self.on_api(harm, length)?,
            (Call::Request, _) => self.on_service(harm, length)?,
            (_, Part::Server) => self.on_disk(harm, length)?,
            _ => return None,
        };

        let kind = fault.as_object()?.keys().next()?;
        terms.kinds.contains(kind).then_some((anchor, fault))
    }

    /// The length of a fault that begins at the anchor, and lasts for `length` after the call.
    fn beyond_call(&self, anchor: &Anchor, length: Duration) -> Span {
        Span(self.at.0.saturating_sub(anchor.delay.0) + length)
    }

    fn on_disk(&self, harm: Harm, length: Duration) -> Option<(&Anchor, Value)> {
        let target = &self.party.name;
        let calls = match self.call {
            Call::Read => "read",
            Call::Sync => "sync",
            _ => "write",
        };
        let before = || self.before.as_ref().map(|anchor| (anchor, self.beyond_call(anchor, length)));

        Some(match (harm, self.call) {
            (Harm::ErrorOnce | Harm::Errors, _) => {
                let (anchor, lasting) = before()?;
                (anchor, json!({"disk_error": {"target": target, "on": calls, "odds": "1/1", "for": lasting}}))
            }
            (Harm::FullDisk, Call::Write) => {
                let (anchor, lasting) = before()?;
                (anchor, json!({"disk_full": {"target": target, "for": lasting}}))
            }
            (Harm::Stall, Call::Write | Call::Change | Call::Sync) => {
                let (anchor, lasting) = before()?;
                (anchor, json!({"disk_stall": {"target": target, "for": lasting}}))
            }
            (Harm::Kill, _) => (self.after.as_ref()?, crash("kill", &self.party, length)?),
            // Most is acknowledged, and not yet durable, just before the end of a sync.
            (Harm::PowerLoss, Call::Sync) => (self.within.as_ref()?, crash("power_loss", &self.party, length)?),
            (Harm::PowerLoss, _) => (self.after.as_ref()?, crash("power_loss", &self.party, length)?),
            _ => return None,
        })
    }

    fn on_store_change(&self, harm: Harm, length: Duration, terms: &Terms) -> Option<(&Anchor, Value)> {
        if harm != Harm::LateChange || !terms.kinds.contains(Terms::UNTIL_REWRITTEN) {
            return None;
        }
        Some((self.before.as_ref()?, json!({"freeze": {"target": self.party.name, "for": Span(length)}})))
    }

    /// For a message, and for a request to a server under test.
    fn on_connection(&self, harm: Harm, length: Duration) -> Option<(&Anchor, Value)> {
        let Party { name, part } = &self.party;
        let lasting = Span(length);
        let peer = self.peer.as_ref();

        let fault = match harm {
            Harm::LostAnswer => json!({"reset_connections": {"from": name, "to": peer?.name}}),
            Harm::Stall if *part == Part::Server => json!({"freeze": {"target": name, "for": lasting}}),
            // Between servers, one cut link seldom matters, since each has other peers.
            Harm::Cut if *part == Part::Server && peer?.part == Part::Server && self.call == Call::Message => {
                json!({"partition": {"from": name, "for": lasting}})
            }
            Harm::Cut => json!({"partition": {"from": name, "to": peer?.name, "for": lasting}}),
            Harm::CutFromPeers if *part == Part::Server && peer?.part == Part::Server => {
                // For a request, a cut of that one link is a try of its own.
                if self.call == Call::Request && self.other_peers.is_empty() {
                    return None;
                }
                json!({"partition": {"from": name, "to": peer?.name, "for": lasting}})
            }
            Harm::Kill => crash("kill", &self.party, length)?,
            Harm::KillCaller if self.call == Call::Request => crash("kill", peer?, length)?,
            _ => return None,
        };
        Some((self.after.as_ref()?, fault))
    }

    /// For a server's call to a dependency, and for the answer to that call.
    fn on_dependency(&self, harm: Harm, length: Duration) -> Option<(&Anchor, Value)> {
        let is_answer = self.party.part == Part::Dependency;
        let peer = self.peer.as_ref()?;
        let (caller, dependency) = if is_answer { (peer, &self.party) } else { (&self.party, peer) };
        let target = &dependency.name;
        let lasting = Span(length);

        let fault = match harm {
            // After the answer has left, the call has had its effect, and the caller cannot know that.
            Harm::LostAnswer => json!({"reset_connections": {"from": target, "to": caller.name}}),
            Harm::Cut if is_answer => json!({"partition": {"from": target, "to": caller.name, "for": lasting}}),
            Harm::KillCaller if is_answer => crash("kill", caller, length)?,
            Harm::Stall if !is_answer => json!({"freeze": {"target": target, "for": lasting}}),
            Harm::Restart if !is_answer => json!({"terminate": {"target": target, "for": lasting}}),
            Harm::SilentKill => json!({"silent_kill": {"target": target, "for": lasting}}),
            _ => return None,
        };
        Some((self.after.as_ref()?, fault))
    }

    /// The age of a stale view. An operator that sees the state before one of its writes makes that write again, and a
    /// repeated deletion does the most harm.
    fn draw_lag(&self, rng: &mut Stream) -> Duration {
        /// A write has its line at its end, and the fault comes just after the site's own line.
        const INTO_WRITE: Duration = Duration::from_micros(200);

        if let Some(view) = &self.view {
            return view.age.0 + INTO_WRITE;
        }

        let wants_deletion = self.earlier_writes.iter().any(|write| write.is_deletion) && rng.ratio(2, 3);
        let writes = Vec::from_iter(self.earlier_writes.iter().filter(|write| write.is_deletion || !wants_deletion));

        match rng.pick(&writes).filter(|_| wants_deletion || rng.ratio(1, 2)) {
            Some(write) => write.age.0 + INTO_WRITE,
            None => Duration::from_millis(rng.range(1..=self.at.0.as_millis().max(1) as u64)),
        }
    }

    /// For the requests of a pod to a real API server, and for the events that it hears from there.
    fn on_api(&self, harm: Harm, length: Duration) -> Option<(&Anchor, Value)> {
        let target = &self.party.name;

        let fault = match (self.call, harm) {
            _ if self.party.part != Part::Server => return None,
            _ if self.view.is_some() && harm != Harm::StaleView => return None,
            (Call::ApiWrite, Harm::Kill) => crash("kill", &self.party, length)?,
            (Call::ApiWrite, Harm::LostAnswer) => {
                json!({"api_fails": {"target": target, "answers": "lost", "for": Span(API_HANDLING)}})
            }
            (Call::ApiWrite, Harm::Cut) => {
                json!({"partition": {"from": target, "to": API_SERVER, "for": Span(length)}})
            }
            (Call::ApiWrite, Harm::StaleView) => json!({"api_lags": {"target": target, "for": Span(length)}}),
            (Call::ApiRead, Harm::ErrorOnce) => {
                json!({"api_fails": {"target": target, "answers": "error", "for": Span(API_HANDLING)}})
            }
            (Call::ApiEvent, Harm::Stall) => json!({"watch_stall": {"target": target, "for": Span(length)}}),
            _ => return None,
        };
        Some((self.after.as_ref()?, fault))
    }

    /// For a request to an under-store or to the API server.
    fn on_service(&self, harm: Harm, length: Duration) -> Option<(&Anchor, Value)> {
        let (answers, length) = match harm {
            Harm::ErrorOnce | Harm::Errors => ("error", length),
            Harm::LostAnswer if self.party.part == Part::Mirror => ("truncated", length),
            Harm::LostAnswer => ("lost", length),
            // The service itself delays the one answer.
            Harm::Stall => ("slow", Duration::ZERO),
            Harm::Cut if self.party.part != Part::Api => return self.on_connection(harm, length),
            Harm::KillCaller => return self.on_connection(harm, length),
            _ => return None,
        };

        let anchor = self.before.as_ref()?;
        let lasting = self.beyond_call(anchor, length.max(HANDLING));
        let (kind, target) =
            if self.party.part == Part::Api { ("api_fails", "all") } else { ("store_fails", &*self.party.name) };
        Some((anchor, json!({kind: {"target": target, "answers": answers, "for": lasting}})))
    }
}

/// None for a party that no crash may hit.
fn crash(kind: &str, party: &Party, downtime: Duration) -> Option<Value> {
    (party.part == Part::Server).then(|| json!({kind: {"target": party.name, "restart_after": Span(downtime)}}))
}
