//! The keys of a step beside its targets and its duration. A variant's name is the step's key, and its doc comment is
//! the step's description in the schema of scenario files.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::StepKind;
use crate::harness::value::{Odds, Span};

/// In seconds. The clock starts 52 years after 1970, and cannot show an earlier time.
const LARGEST_CLOCK_STEP: u64 = 50 * 365 * 24 * 3600;

/// What a step does.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Detail {
    /// A fault of the injector's registry, with keys that are valid for its kind.
    #[serde(skip)]
    OnHost(Value),
    /// Kill a host's processes after so many changes of its disk.
    KillAtDiskCall {
        /// How many calls change the disk before the crash.
        calls: u64,
        /// The calls that count. Default: all that change the disk.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        only: Option<DiskCall>,
    },
    /// Cut a host's power after so many changes of its disk.
    PowerLossAtDiskCall {
        /// How many calls change the disk before the crash.
        calls: u64,
        /// The calls that count. Default: all that change the disk.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        only: Option<DiskCall>,
    },
    /// Step a host's wall clock for good. It does not step back when the faults end.
    ClockStep {
        /// The size of the step; negative for a step back.
        seconds: i64,
    },
    /// Slow a host's programs down, so that queues fill and processes overtake each other.
    SlowCpu {
        /// The mean time that is added to each system call.
        per_call: Span,
    },
    /// Stop a server with SIGTERM, and start it from another image after `for`.
    UpgradeImage {
        /// The name of that image.
        image: String,
    },
    /// Stop a server with SIGTERM, and start it at another address after `for`.
    NewAddress {},
    /// Kill a server without closing its connections, and start it after `for`. Its disks lose nothing.
    SilentKill {},
    /// Make a server's answers to other hosts fail, as a proxy in front of it can.
    ServiceFails {
        /// What its clients get.
        answers: ServiceAnswer,
        /// The probability that a request, or a write of the server, is affected. Default: 1.
        #[serde(default = "always")]
        odds: Odds,
    },
    /// Take a crash-consistent snapshot of the target's volumes.
    SnapshotVolumes {
        /// A later snapshot with the same name replaces it.
        name: String,
    },
    /// Roll the target's volumes back: to the snapshot `name`, or after `for` to a snapshot that is taken now.
    RestoreVolumes {
        /// The name of an earlier snapshot. `empty` names the volumes before their first use.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
    },
    /// Flip one bit of a file, on the disk and in the page cache.
    FlipBit(Damage),
    /// Cut a file off at an offset.
    Truncate(Damage),
    /// Start a command on a host. The next step does not wait for it.
    Run {
        /// A list of words, or a text for `sh -c`.
        command: Words,
        /// Whether the run can pass although the command fails.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        may_fail: bool,
        /// The time in which it must end once no fault is in force. Default: 2m.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        within: Option<Span>,
    },
    /// Send an operator's command through a built-in workload. The next step does not wait for it.
    Admin {
        /// Its name, such as `failover` or `compact`.
        command: String,
        /// Whether the run can pass although the command fails.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        may_fail: bool,
    },
    /// Start kubectl. The next step does not wait for it.
    Kubectl {
        /// Its arguments.
        command: Words,
        /// Whether the run can pass although kubectl fails.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        may_fail: bool,
    },
    /// Delete a pod, with its grace period.
    DeletePod {},
    /// Kill a pod's main container, or the largest process of a server or a service, as Linux does at a memory limit.
    OutOfMemory {},
    /// Restart the pods of a set, such as statefulset/db.
    RollingUpdate {},
    /// Drain a node, or the node of a pod.
    Drain {},
    /// Taint a node, or the node of a pod.
    Taint {
        /// What the taint does to pods that do not tolerate it.
        #[serde(default, skip_serializing_if = "TaintEffect::evicts")]
        effect: TaintEffect,
    },
    /// Make the API server answer kubelets, controllers or pods badly.
    ApiFails {
        /// What becomes of a request.
        answers: ApiAnswer,
        /// The probability that a request is affected. Default: 1.
        #[serde(default = "always")]
        odds: Odds,
    },
    /// Restart a pod's main container, and connect it to an API server whose cache shows the past.
    ApiLags {
        /// The age of that cache when the fault begins.
        by: Span,
        /// Only the cache of this resource lags, such as `statefulsets`. Default: all resources.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        only: Option<String>,
    },
    /// Hold the events of a pod's watches. A watch that has missed one expires when the fault ends.
    WatchStall {},
    /// Fail the cloud's calls that attach disks to a node and detach them.
    AttachFails {
        /// What becomes of a call.
        answers: AttachAnswer,
        /// The probability that a call is affected. Default: 1.
        #[serde(default = "always")]
        odds: Odds,
    },
}

const fn always() -> Odds {
    Odds::ALWAYS
}

/// A kind of call that changes a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DiskCall {
    /// A sync of a file or a directory has ended.
    Sync,
}

impl DiskCall {
    /// What the trace says of the calls of this kind, or of all calls.
    pub const fn in_trace(only: Option<Self>) -> &'static str {
        match only {
            Some(Self::Sync) => "disk sync ",
            None => "disk ",
        }
    }
}

/// The place of damage to a file. The seed draws what is left out.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Damage {
    /// The path of the file; `*` stands for any text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The byte, modulo the length of the file. So -1 is the last byte.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<i64>,
    /// For `flip_bit`: the bit of that byte, from 0 to 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bit: Option<u8>,
}

/// A command line.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "`command` is a text, or a list of words; put numbers in quotes")]
pub enum Words {
    /// As a shell takes it.
    Text(String),
    /// Each is one argument.
    List(Vec<String>),
}

/// What a taint does to pods that do not tolerate it.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TaintEffect {
    /// New pods are not scheduled on the node.
    #[serde(alias = "NoSchedule")]
    NoSchedule,
    /// Running pods are evicted too.
    #[default]
    #[serde(alias = "NoExecute")]
    NoExecute,
}

impl TaintEffect {
    const fn evicts(&self) -> bool {
        matches!(self, Self::NoExecute)
    }
}

/// What the clients of a failing service get.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ServiceAnswer {
    /// The status 429, for a request of HTTP/1 without TLS. The server never sees that request.
    Throttled,
    /// The same with the status 503.
    Unavailable,
    /// The connection ends at a random byte of the answer, in any protocol.
    Truncated,
}

impl ServiceAnswer {
    pub(crate) const fn status(self) -> Option<&'static str> {
        match self {
            Self::Throttled => Some("429 Too Many Requests"),
            Self::Unavailable => Some("503 Service Unavailable"),
            Self::Truncated => None,
        }
    }
}

/// What becomes of a request to the API server.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ApiAnswer {
    /// It fails, and nothing is done.
    Error,
    /// It waits five seconds.
    Slow,
    /// The change is made, and the answer is a timeout.
    Lost,
    /// Somebody changes the object just before.
    Conflict,
    /// A watch ends with `410 Gone`.
    Expired,
}

/// What becomes of a call that attaches or detaches a disk.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AttachAnswer {
    /// It is refused.
    Error,
    /// It takes a minute longer.
    Slow,
    /// It is done, and the answer is a timeout.
    Lost,
}

impl Detail {
    /// The kind of any variant but [`Self::OnHost`].
    pub(crate) fn kind(&self) -> &'static StepKind {
        let written = json!(self);
        StepKind::of(written.as_object().and_then(|keys| keys.keys().next()).map_or("", String::as_str))
    }

    /// Why its keys make no sense.
    pub(super) fn problem(&self) -> Option<&'static str> {
        let is_empty = |words: &Words| match words {
            Words::Text(text) => text.trim().is_empty(),
            Words::List(list) => list.is_empty(),
        };

        match self {
            Self::FlipBit(Damage { bit: Some(8..), .. }) => Some("`bit` is 0 to 7"),
            Self::Truncate(Damage { bit: Some(_), .. }) => Some("only `flip_bit` has `bit`"),
            Self::ClockStep { seconds: 0 } => Some("with `seconds` of 0 it does nothing"),
            Self::ClockStep { seconds } if seconds.unsigned_abs() > LARGEST_CLOCK_STEP => {
                Some("a step of a clock has at most 50 years")
            }
            Self::SlowCpu { per_call } if per_call.0.is_zero() || per_call.0.as_secs() > 0 => {
                Some("`per_call` is more than 0, and less than 1s")
            }
            Self::Run { command, .. } | Self::Kubectl { command, .. } if is_empty(command) => {
                Some("`command` is empty")
            }
            Self::ApiFails { odds, .. } | Self::AttachFails { odds, .. } | Self::ServiceFails { odds, .. }
                if odds.num == 0 =>
            {
                Some("with `odds` of 0 it does nothing")
            }
            _ => None,
        }
    }
}
