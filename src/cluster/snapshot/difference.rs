//! How the end of a run differs from the ends of two runs without faults.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_kernel::runtime::matches;

use super::{Fields, HIDDEN, Snapshot};

/// The most lines of a diff, and the most characters of a value in it.
const MOST_LINES: usize = 12;
const WIDTH: usize = 80;

/// The ends of two runs without faults. What differs between them is not compared.
pub struct CalmRuns {
    pub ends: [Snapshot; 2],
    /// Patterns of `TYPE/NAME`, and of `TYPE/NAME:FIELD`, that are not compared either.
    pub ignored: Vec<String>,
}

pub struct Difference {
    /// The first resource that differs.
    pub resource: String,
    /// `-` marks what the calm runs have, and `+` what this run has.
    pub diff: String,
}

/// Each has the name that every run gives it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deleted {
    Claim(String),
    /// The volume that was bound to this claim.
    VolumeOf(String),
    Volume(String),
}

impl Deleted {
    /// As `TYPE/NAME`. A volume goes by its claim.
    pub fn subject(&self) -> String {
        match self {
            Self::Claim(name) | Self::VolumeOf(name) => format!("persistentvolumeclaims/{name}"),
            Self::Volume(name) => format!("persistentvolumes/{name}"),
        }
    }
}

impl fmt::Display for Deleted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claim(name) => write!(f, "the claim `{name}`"),
            Self::VolumeOf(name) => write!(f, "the volume of the claim `{name}`"),
            Self::Volume(name) => write!(f, "the volume `{name}`"),
        }
    }
}

type Objects = BTreeMap<String, Fields>;

impl Snapshot {
    /// Whether it ends without the claim that this deletion is about.
    fn lacks_claim_of(&self, deleted: &Deleted) -> bool {
        let (Deleted::Claim(name) | Deleted::VolumeOf(name)) = deleted else { return false };
        self.objects.get("persistentvolumeclaims").is_none_or(|claims| !claims.contains_key(name))
    }
}

impl CalmRuns {
    /// Whether the scenario's own programs have made the same writes in all three runs.
    pub fn has_same_writes(&self, run: &Snapshot) -> bool {
        self.ends.iter().all(|calm| calm.writes_of_clients == run.writes_of_clients)
    }

    /// The first claim or volume that the run has deleted more often than either calm run.
    pub fn extra_deletion<'s>(&self, run: &'s Snapshot) -> Option<&'s Deleted> {
        let count = |end: &Snapshot, deleted: &Deleted| end.deletions.iter().filter(|own| *own == deleted).count();

        // A calm run may delete the owner of a claim before that claim is made. A run that deletes the owner later
        // rightly deletes the claim once.
        let allowed =
            |calm: &Snapshot, deleted: &Deleted| count(calm, deleted).max(calm.lacks_claim_of(deleted).into());
        let is_extra = |deleted: &&Deleted| self.ends.iter().all(|calm| allowed(calm, deleted) < count(run, deleted));

        run.deletions.iter().filter(|deleted| !self.is_ignored(&deleted.subject())).find(is_extra)
    }

    pub fn difference(&self, run: &Snapshot) -> Option<Difference> {
        let none = Objects::new();
        let all = [&self.ends[0], &self.ends[1], run];

        let mut first = None;
        let mut lines = Vec::new();
        for resource in BTreeSet::from_iter(all.iter().flat_map(|end| end.objects.keys())) {
            lines.extend(self.lines_of(resource, all.map(|end| end.objects.get(resource).unwrap_or(&none))));
            if !lines.is_empty() {
                first.get_or_insert(resource);
            }
        }

        if lines.len() > MOST_LINES {
            let more = lines.split_off(MOST_LINES).len();
            lines.push(format!("and {more} more lines"));
        }
        Some(Difference { resource: first?.clone(), diff: lines.join("\n  ") })
    }

    fn is_ignored(&self, subject: &str) -> bool {
        self.ignored.iter().any(|pattern| matches(pattern, subject))
    }

    /// The lines for the objects of one resource.
    fn lines_of(&self, resource: &str, [calm, other, run]: [&Objects; 3]) -> Vec<String> {
        let kind = resource.split('.').next().unwrap_or(resource);
        let is_compared = |name: &&String| !self.is_ignored(&format!("{kind}/{name}"));
        let is_certain = |name: &&String| calm.contains_key(*name) && other.contains_key(*name);

        let mut lines = Vec::new();
        for name in calm.keys().filter(is_compared).filter(is_certain) {
            let subject = format!("{kind}/{name}");
            match run.get(name) {
                Some(own) => lines.extend(self.lines_of_object(&subject, [&calm[name], &other[name], own])),
                None => lines.push(format!("- {subject}")),
            }
        }

        // Where the calm runs have objects of different names, such as random ones, only the number of those counts.
        let [of_calm, of_other, of_run] = [calm, other, run]
            .map(|all| Vec::from_iter(all.keys().filter(is_compared).filter(|name| !is_certain(name))));
        if of_run.len() > of_calm.len().max(of_other.len()) {
            lines.extend(of_run.iter().map(|name| format!("+ {kind}/{name}")));
        } else if of_run.len() < of_calm.len().min(of_other.len()) {
            lines.extend(of_calm.iter().map(|name| format!("- {kind}/{name}")));
        }
        lines
    }

    fn lines_of_object(&self, subject: &str, [calm, other, run]: [&Fields; 3]) -> Vec<String> {
        let mut lines = Vec::new();

        for path in BTreeSet::from_iter(calm.keys().chain(run.keys())) {
            // A field with a random value must still be there.
            let is_missing = other.contains_key(path) && !run.contains_key(path);
            let differs = is_missing || calm.get(path) == other.get(path) && calm.get(path) != run.get(path);
            if !differs || self.is_ignored(&format!("{subject}:{path}")) {
                continue;
            }

            for (sign, fields) in [('-', calm), ('+', run)] {
                lines.extend(fields.get(path).map(|value| format!("{sign} {subject}:{path}: {}", shown(value))));
            }
        }
        lines
    }
}

fn shown(value: &str) -> String {
    if value.starts_with(HIDDEN) {
        return HIDDEN.into();
    }

    // A secret must be masked before it is cut.
    let whole = stormglass_lab::__private::masked(value).escape_debug().to_string().replace("\\\"", "\"");
    if whole.len() > WIDTH { format!("{}...", &whole[..whole.floor_char_boundary(WIDTH)]) } else { whole }
}
