//! What a run has deleted or replaced more often than the runs without faults.

use std::fmt;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use stormglass_lab::base::SimTime;

use super::{CalmRuns, Fields, Snapshot};

const CLAIMS: &str = "persistentvolumeclaims";

/// Each has the name that every run gives it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deleted {
    Claim(String),
    /// The volume that was bound to this claim.
    VolumeOf(String),
    Volume(String),
    Object {
        resource: String,
        name: String,
    },
    /// A value of a Secret, which a new value has replaced.
    Value {
        secret: String,
        key: String,
    },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Deletion {
    pub what: Deleted,
    /// The pod that has asked for it, if one has.
    pub author: Option<String>,
    pub at: Option<SimTime>,
    /// Whether the object was a pod that was not ready, or a Job that had failed.
    pub was_broken: bool,
}

impl Deleted {
    /// The resource with its group, and the name. A volume goes by its claim.
    fn object(&self) -> (&str, &str) {
        match self {
            Self::Claim(name) | Self::VolumeOf(name) => (CLAIMS, name),
            Self::Volume(name) => ("persistentvolumes", name),
            Self::Object { resource, name } => (resource, name),
            Self::Value { secret, .. } => ("secrets", secret),
        }
    }

    fn plural(&self) -> &str {
        self.object().0.split('.').next().unwrap_or_default()
    }

    /// As `TYPE/NAME`.
    pub fn subject(&self) -> String {
        format!("{}/{}", self.plural(), self.object().1)
    }

    /// The words of its signature.
    pub fn finding(&self) -> String {
        match self {
            Self::Claim(_) | Self::VolumeOf(_) | Self::Volume(_) => "a claim or a volume was deleted".into(),
            Self::Object { .. } => format!("{} are deleted more often than in the calm run", self.plural()),
            Self::Value { .. } => "a value of a secret was replaced".into(),
        }
    }
}

/// What was done, as it stands after "has".
impl fmt::Display for Deleted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claim(name) => write!(f, "deleted the claim `{name}`"),
            Self::VolumeOf(name) => write!(f, "deleted the volume of the claim `{name}`"),
            Self::Volume(name) => write!(f, "deleted the volume `{name}`"),
            Self::Object { .. } => write!(f, "deleted `{}`", self.subject()),
            Self::Value { key, .. } => write!(f, "replaced the value of `{}:data.{key}`", self.subject()),
        }
    }
}

impl Snapshot {
    fn fields_of(&self, deleted: &Deleted) -> Option<&Fields> {
        let (resource, name) = deleted.object();
        self.objects.get(resource)?.get(name)
    }

    fn has_object_of(&self, deleted: &Deleted) -> bool {
        self.fields_of(deleted).is_some() || matches!(deleted.object(), ("pods", name) if self.pods.contains(name))
    }

    /// Whether it has a deletion of this object within these times.
    pub fn has_deleted(&self, what: &Deleted, times: RangeInclusive<SimTime>) -> bool {
        self.deletions.iter().any(|own| own.what == *what && own.at.is_some_and(|at| times.contains(&at)))
    }

    /// The deletions that have come since an earlier snapshot of the same run.
    pub fn deletions_since(&self, earlier: &Self) -> Vec<Deletion> {
        let mut all = self.deletions.clone();
        for old in &earlier.deletions {
            if let Some(place) = all.iter().position(|own| own.what == old.what) {
                all.remove(place);
            }
        }
        all
    }
}

impl CalmRuns {
    /// The last deletion of each object that the run has deleted more often than either calm run. A known bug of one of
    /// those objects must not hide the others.
    pub fn extra_deletions<'s>(&self, run: &'s Snapshot) -> Vec<&'s Deletion> {
        let mut all: Vec<&Deletion> = Vec::new();

        for own in run.deletions.iter().filter(|own| self.is_extra(&own.what, run)) {
            match all.iter_mut().find(|earlier| earlier.what == own.what) {
                Some(earlier) if own.author.is_some() || earlier.author.is_none() => *earlier = own,
                Some(_) => {}
                None => all.push(own),
            }
        }
        all
    }

    /// Those of them whose objects both calm runs have kept. That suits runs whose clients repeat their work.
    pub fn deletions_of_kept<'s>(&self, run: &'s Snapshot) -> Vec<&'s Deletion> {
        let keeps =
            |calm: &Snapshot, what| calm.has_object_of(what) && calm.deletions.iter().all(|own| own.what != *what);

        let mut all = self.extra_deletions(run);
        all.retain(|own| self.ends.iter().all(|calm| keeps(calm, &own.what)));
        all
    }

    fn is_extra(&self, what: &Deleted, run: &Snapshot) -> bool {
        if self.is_ignored(&what.subject()) {
            return false;
        }

        match what {
            Deleted::Claim(_) | Deleted::VolumeOf(_) | Deleted::Volume(_) => self.exceeds(what, run, |_| true),
            // The garbage collector and an operator may race for one deletion, and a drain deletes pods.
            Deleted::Object { .. } => {
                self.exceeds(what, run, |_| true) && self.exceeds(what, run, |own| own.author.is_some())
            }
            // The final objects tell of any value but a drawn one, such as a password.
            Deleted::Value { key, .. } => {
                let path = format!("data.{key}");
                let [one, other] = self.ends.each_ref().map(|calm| calm.fields_of(what)?.get(&path));

                let is_drawn = one.is_some() && other.is_some() && one != other;
                is_drawn && !self.is_ignored(&format!("{}:{path}", what.subject())) && self.exceeds(what, run, |_| true)
            }
        }
    }

    fn exceeds(&self, what: &Deleted, run: &Snapshot, is_counted: fn(&Deletion) -> bool) -> bool {
        let count = |all: &[Deletion]| all.iter().filter(|own| own.what == *what && is_counted(own)).count();

        let of_run = Vec::from_iter(run.deletions.iter().filter(|own| own.what == *what && !own.was_broken).cloned());

        self.ends.iter().all(|calm| {
            // A calm run may delete an owner before its object is made. A run that deletes the owner later rightly deletes
            // the object once.
            let is_absent = !calm.has_object_of(what) && !matches!(what, Deleted::Volume(_));
            let allowed = (count(&calm.deletions) + count(&self.overtaken)).max(is_absent.into());

            count(&of_run) > allowed
        })
    }
}
