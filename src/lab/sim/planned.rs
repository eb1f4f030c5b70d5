//! A step of a test's plan. [`Step`] is released and cannot grow, so newer faults are looked up by name.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::kinds::Entry;
use crate::base::Stream;
use crate::harness::fault::Step;
use crate::harness::value::Span;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub(crate) enum Planned {
    Step(Step),
    Named(Named),
}

/// A fault of the registry.
#[derive(Debug, Clone)]
pub(crate) struct Named {
    pub(super) kind: &'static Entry,
    pub(super) place: Place,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Place {
    pub target: String,
    #[serde(rename = "for")]
    pub lasting: Span,
    #[serde(flatten)]
    pub fields: Value,
}

impl Planned {
    /// None if the registry has no such kind.
    pub(super) fn draw(kind: &str, target: String, lasting: Span, rng: &mut Stream) -> Option<Self> {
        let kind = Entry::named(kind)?;
        Some(Self::Named(Named { kind, place: Place { target, lasting, fields: (kind.draw)(rng) } }))
    }

    pub const fn target(&self) -> Option<&String> {
        match self {
            Self::Step(step) => step.target(),
            Self::Named(named) => Some(&named.place.target),
        }
    }

    pub(super) const fn lasting_mut(&mut self) -> Option<&mut Span> {
        match self {
            Self::Step(step) => step.lasting_mut(),
            Self::Named(named) => Some(&mut named.place.lasting),
        }
    }

    /// The host that a fault of the lab hits, and the other end of its link.
    pub(super) const fn hosts_mut(&mut self) -> (Option<&mut String>, Option<&mut String>) {
        use Step::{Degrade, DiskStall, Freeze, Kill, Partition, PowerLoss, ResetConnections};
        match self {
            Self::Named(Named { place: Place { target, .. }, .. })
            | Self::Step(
                Kill { target, .. } | PowerLoss { target, .. } | Freeze { target, .. } | DiskStall { target, .. },
            ) => (Some(target), None),
            Self::Step(Partition { from, to, .. }) => (Some(from), to.as_mut()),
            Self::Step(Degrade { from, to, .. } | ResetConnections { from, to }) => (Some(from), Some(to)),
            Self::Step(_) => (None, None),
        }
    }
}

impl From<Planned> for Value {
    fn from(planned: Planned) -> Self {
        match planned {
            Planned::Step(step) => json!(step),
            Planned::Named(Named { kind, place }) => json!({ kind.name: place }),
        }
    }
}

impl TryFrom<Value> for Planned {
    type Error = serde_json::Error;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        let only = value.as_object().filter(|keys| keys.len() == 1).and_then(|keys| keys.iter().next());
        let Some((kind, place)) = only.and_then(|(key, place)| Some((Entry::named(key)?, place))) else {
            return Step::deserialize(value).map(Self::Step);
        };
        let place = Place::deserialize(place)?;
        (kind.check)(&place.fields)?;
        Ok(Self::Named(Named { kind, place }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Seed;

    #[test]
    fn every_kind_reads_back_and_refuses_other_keys() {
        for kind in crate::sim::kinds::drawn().chain(["kill_at_disk_call", "power_loss_at_disk_call"]) {
            let drawn = Planned::draw(kind, "db".into(), Span::secs(2), &mut Seed(1).stream(kind, 0)).unwrap();
            let mut value = json!(drawn);
            assert_eq!(json!(Planned::deserialize(&value).unwrap()), value);
            value[kind]["typo"] = json!(1);
            assert!(Planned::deserialize(&value).unwrap_err().to_string().contains("`typo`"), "{kind}");
        }
    }
}
