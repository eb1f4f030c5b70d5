//! Faults inside work of several steps: at a stage of journaled work, or in the recovery from another fault.
//! The disk calls and requests of an operation need no window, because the enumeration tries each of them.
//!
//! Such a window is open for milliseconds. A storm picks a few windows, and aims several faults at those who work in each.

use std::time::Duration;

use serde_json::{Value, json};
use stormglass_cache::wire::WriteType;

use self::Needs::{Blocks, Changes, Election, LaggingFollower, Reads, Restart, Uploads};
use self::Party::{Client, Follower, Leader, Masters, UnderStore, Worker};
use super::{Scene, step_of};
use crate::base::Stream;
use crate::scenario::fault::StoreFailure;
use crate::scenario::fault::scene::direction;
use crate::scenario::features::{written_mount, written_store};
use crate::scenario::world::StoreKind;
use crate::scenario::{Moment, Scenario, Span, Step, Target, Targets};

/// Longer than an election, or than a kubelet's first back-offs.
const WITHIN: Span = Span::secs(40);

/// Who takes part in the work.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Party {
    Client,
    Worker,
    Leader,
    /// One master by its name, which mostly follows.
    Follower,
    Masters,
    UnderStore,
}

/// What opens a window.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Needs {
    Changes,
    Blocks,
    Reads,
    /// Files that are written to an under-store.
    Uploads,
    Election,
    /// A master that was away for long.
    LaggingFollower,
    /// This party is killed in the middle of a write, and starts again.
    Restart(Party),
}

struct Window {
    needs: Needs,
    /// One of these lines begins the work; without any, it is always under way.
    after: &'static [&'static str],
    /// One of these is counted.
    says: &'static [&'static str],
    /// The highest count.
    steps: u64,
    parties: &'static [Party],
}

const WINDOWS: &[Window] = &[
    Window {
        needs: Blocks,
        after: &[],
        says: &["stage block", "op * begins: complete"],
        steps: 3,
        parties: &[Client, Worker, Leader],
    },
    Window {
        needs: Blocks,
        after: &["op * begins: complete"],
        says: &["op * ends"],
        steps: 3,
        parties: &[Worker, Worker, Masters],
    },
    Window {
        needs: Uploads,
        after: &["stage intent"],
        says: &["stage "],
        steps: 7,
        parties: &[Client, Leader, Leader, UnderStore],
    },
    Window {
        needs: Uploads,
        after: &[],
        says: &["stage upload", "stage persisted", "stage through"],
        steps: 4,
        parties: &[Worker, Leader, UnderStore],
    },
    Window {
        needs: Changes,
        after: &[],
        says: &[
            "stage segment",
            "stage segment",
            "disk write *.snapshot",
            "disk rename *.snapshot",
            "disk remove *.journal",
        ],
        steps: 1,
        parties: &[Follower, Masters],
    },
    Window {
        needs: Reads,
        after: &[],
        says: &["op * begins: read", "op * begins: complete"],
        steps: 2,
        parties: &[Worker],
    },
    Window {
        needs: Election,
        after: &[],
        says: &["request peer vote", "stage term", "request master register"],
        steps: 2,
        parties: &[Worker, Leader, Follower, Masters],
    },
    Window {
        needs: LaggingFollower,
        after: &["request peer snapshot-begin"],
        says: &["request peer snapshot", "disk "],
        steps: 12,
        parties: &[Leader, Follower, Follower],
    },
    Window {
        needs: Restart(Worker),
        after: &["boot p*worker"],
        says: &["request master", "op * ends"],
        steps: 4,
        parties: &[Worker, Worker, Leader],
    },
    Window {
        needs: Restart(Masters),
        after: &["boot p*master"],
        says: &["disk ", "op * ends", "stage segment"],
        steps: 6,
        parties: &[Follower, Masters],
    },
];

/// The hosts that play the parties in one storm, so that the faults repeat on them.
struct Cast<'a> {
    scenario: &'a Scenario,
    scene: &'a Scene,
    worker: Targets,
    follower: Targets,
    masters: Targets,
    /// Where the clients' files are uploaded to.
    upload_store: Option<&'a crate::scenario::UnderStore>,
}

/// The steps with their times before `end`.
pub(super) fn draw(scenario: &Scenario, scene: &Scene, end: Duration, rng: &mut Stream) -> Vec<(Duration, Step)> {
    let Some(cast) = Cast::draw(scenario, scene, rng) else { return Vec::new() };

    let mut windows: Vec<&Window> = WINDOWS.iter().filter(|window| cast.can_open(window.needs)).collect();
    rng.shuffle(&mut windows);
    // A kubelet doubles its back-off with each crash, and nothing happens meanwhile.
    windows.truncate(rng.range(if scene.on_kubernetes() { 1..=3 } else { 2..=5 }) as usize);

    let mut steps = Vec::new();
    for window in windows {
        let takes_long = matches!(window.needs, Election | LaggingFollower | Restart(Masters));
        for _ in 0..if takes_long { 1 } else { rng.range(1..=4) } {
            let at = rng.duration(end / 6, end * 7 / 8);
            steps.extend(cast.open(window.needs, at, rng));
            steps.extend(cast.aim(window, rng).map(|step| (at, step)));
        }
    }
    steps
}

impl<'a> Cast<'a> {
    fn draw(scenario: &'a Scenario, scene: &'a Scene, rng: &mut Stream) -> Option<Self> {
        let mut masters = scene.shuffled_masters(rng);
        let follower = masters.first()?.clone().into();
        masters.sort();

        let uploads = written_mount(scenario)
            .is_some_and(|mount| scenario.options_of(mount).write_type() != WriteType::MustCache);
        let upload_store = written_store(scenario).filter(|_| uploads);

        Some(Self { scenario, scene, worker: scene.worker(rng)?, follower, masters: Targets(masters), upload_store })
    }

    fn can_open(&self, needs: Needs) -> bool {
        let workload = &self.scenario.spec.workload;
        match needs {
            Reads => workload.has_clients(),
            Election => self.scene.has_standbys(),
            _ if !workload.writes() => false,
            Changes | Blocks | Restart(_) => true,
            Uploads => self.upload_store.is_some(),
            LaggingFollower => self.scene.has_standbys() && !self.scene.shares_journal(),
        }
    }

    fn hosts(&self, party: Party) -> Targets {
        match party {
            Client => Target::Fuses.into(),
            Worker => self.worker.clone(),
            Leader => Target::Leader.into(),
            Follower => self.follower.clone(),
            Masters => self.masters.clone(),
            UnderStore => Target::UnderStores.into(),
        }
    }

    /// Masters that share a journal send requests to it, in place of disk calls and votes.
    fn line(&self, says: &'static str) -> &'static str {
        let is_of_raft = says.starts_with("disk ") || says == "stage segment" || says.starts_with("request peer");
        if is_of_raft && self.scene.shares_journal() { "request store P" } else { says }
    }

    /// The fault whose recovery opens a window at about `at`.
    fn open(&self, needs: Needs, at: Duration, rng: &mut Stream) -> Option<(Duration, Step)> {
        let kill = |party, down: Span| json!({"kill": {"target": self.hosts(party), "restart_after": down}});
        match needs {
            Election => Some((at, step_of(kill(Leader, brief(rng))))),
            LaggingFollower => {
                let away = Span::millis(rng.duration(at / 2, at).as_millis().max(1) as u64);
                let cut = json!({"partition": {"from": self.follower, "to": "masters", "for": away}});
                let fault = if self.scene.on_kubernetes() { cut } else { kill(Follower, away) };
                Some((at.saturating_sub(away.0), step_of(fault)))
            }
            Restart(party) => {
                let says = if party == Worker {
                    *rng.pick(&["disk write */tmp/", "disk rename */blocks/"])?
                } else {
                    self.line("disk write *.journal")
                };
                let on = says.starts_with("disk").then(|| self.hosts(party));
                Some((
                    at,
                    step_of(
                        json!({"moment": {"says": says, "on": on, "within": WITHIN, "then": kill(party, brief(rng))}}),
                    ),
                ))
            }
            _ => None,
        }
    }

    fn aim(&self, window: &Window, rng: &mut Stream) -> Option<Step> {
        let says = self.line(rng.pick(window.says)?);
        let after = rng.pick(window.after).map(|line| (*line).to_owned());
        // A snapshot has few requests, and many disk calls.
        let most = if says.starts_with("request peer") || says == "stage segment" { 2 } else { window.steps };
        let nth = Some(rng.range(1..=most) as u32).filter(|nth| *nth > 1);
        let on = (says == "disk ").then(|| self.follower.clone());

        let hits_journal = window.needs == Changes && self.scene.shares_journal() && rng.ratio(1, 2);
        let fault = match *rng.pick(window.parties)? {
            party if party == UnderStore || hits_journal => self.store_fault(rng)?,
            Worker if window.needs == Reads && rng.ratio(1, 2) => {
                json!({"disk_error": {"target": self.worker, "on": "read", "for": Span::secs(rng.range(1..=15))}})
            }
            party => self.host_fault(party, rng),
        };

        let then = step_of(fault).fault().cloned().map(Box::new);
        Some(Step::Moment(Moment { nth, after, ..Moment::new(says.into(), on, WITHIN, then) }))
    }

    fn host_fault(&self, party: Party, rng: &mut Stream) -> Value {
        let target = self.hosts(party);
        // Some outlast the timeout of a request, so that its retry races with it.
        let lasting = if rng.ratio(1, 3) { Span::secs(rng.range(5..=25)) } else { brief(rng) };
        let has_disk = party == Worker || party != Client && !self.scene.shares_journal();

        match rng.below(12) {
            0 | 1 => json!({"reset_connections": {"from": target}}),
            2 => json!({"partition": {"from": target, "direction": direction(rng), "for": lasting}}),
            3 => json!({"hold": {"from": target, "direction": direction(rng), "for": lasting}}),
            4 => json!({"freeze": {"target": target, "for": lasting}}),
            5 if has_disk => {
                json!({"disk_error": {"target": target, "on": rng.pick(&["write", "sync"]), "for": brief(rng)}})
            }
            6..10 if has_disk => json!({"power_loss": {"target": target, "restart_after": brief(rng)}}),
            5..9 => json!({"reset_connections": {"from": target}}),
            _ => json!({"kill": {"target": target, "restart_after": brief(rng)}}),
        }
    }

    /// The five tries of a request take up to 750 ms. Most of these faults outlast them, and end in time for the next request.
    fn store_fault(&self, rng: &mut Stream) -> Option<Value> {
        let millis = if rng.ratio(3, 4) { 750..=1_100 } else { 1_100..=15_000 };
        let lasting = Span::millis(rng.range(millis));

        let (target, kind) = match self.upload_store {
            Some(store) if store.is_directory() => {
                return Some(
                    json!({"disk_error": {"target": store.host(), "on": rng.pick(&["write", "sync"]), "for": lasting}}),
                );
            }
            Some(store) => (Target::Host(store.host().into()).into(), store.kind()),
            None => self.scene.store(rng)?,
        };

        let failures: &[StoreFailure] = match kind {
            StoreKind::Hdfs => &[StoreFailure::Error, StoreFailure::Lost, StoreFailure::Torn, StoreFailure::Slow],
            StoreKind::Bucket => &[StoreFailure::Error, StoreFailure::Error, StoreFailure::Lost, StoreFailure::Slow],
            StoreKind::Mirror => &[StoreFailure::Error],
        };
        Some(json!({"store_fails": {"target": target, "answers": rng.pick(failures), "for": lasting}}))
    }
}

/// From 32 ms to 2 s.
fn brief(rng: &mut Stream) -> Span {
    Span::millis(1 << rng.range(5..=11))
}
