//! How a kind of fault is written, validated and drawn.

use super::scene::Scene;
use crate::base::Stream;
use crate::oracle::fault_ledger::Layer;
use crate::scenario::check::FaultCheck;
use crate::scenario::{Direction, Span, Targets};
use crate::world::engine::Capability;

/// How storms draw a fault: whom it hits and how hard, with a time that it may last. None where the world has nothing to hit.
pub type Draw<Fields> = fn(&Scene, &mut Stream, Span) -> Option<Fields>;

/// What the fields of a fault in a scenario file say: several kinds may have the same.
pub trait Hits {
    /// Whom it hits; for faults of links the `from` side.
    fn target(&self) -> &Targets;

    /// For faults of links the `to` side, and which way.
    fn peers(&self) -> Option<(&Targets, Direction)> {
        None
    }

    /// How long it lasts, if it says so itself.
    fn lasting(&self) -> Option<Span> {
        None
    }
}

impl Hits for Targets {
    fn target(&self) -> &Targets {
        self
    }
}

/// Says which fields hold that: `hits!(Degrade: from -> to by direction, for lasting)`.
macro_rules! hits {
    ($fields:ty: $target:ident $(-> $to:ident by $direction:ident)? $(, for $lasting:ident)?) => {
        impl super::kind::Hits for $fields {
            fn target(&self) -> &$crate::scenario::Targets {
                &self.$target
            }

            $(fn peers(&self) -> Option<(&$crate::scenario::Targets, $crate::scenario::Direction)> {
                Some((&self.$to, self.$direction))
            })?

            $(fn lasting(&self) -> Option<$crate::scenario::Span> {
                self.$lasting
            })?
        }
    };
}

pub(super) use hits;

/// A kind of fault in scenario files. Each has a file of its own, named as its key.
pub(super) trait Syntax {
    /// Its fields in a scenario file.
    type Fields: Hits;

    /// Its key in a scenario file.
    const NAME: &'static str;
    /// What it blocks on its targets, for the ledger. Without this it excuses no delay.
    const BLOCKS: Option<Layer> = None;
    /// Whether it ends or undoes other faults rather than being one.
    const REMEDY: bool = false;
    /// Whether it is meant to end the leadership of a leader that it hits.
    const ENDS_LEADERSHIP: bool = false;
    /// Whether it hits what only Kubernetes has.
    const NEEDS_KUBERNETES: bool = false;
    /// How storms draw it; those without are for written scenarios.
    const DRAW: Option<Draw<Self::Fields>> = None;

    /// What an engine must be able to do. One that cannot leaves the fault out, by name.
    fn needs(_: &Self::Fields) -> Vec<Capability> {
        Vec::new()
    }

    /// Whether a disk under it takes no writes.
    fn refuses_writes(_: &Self::Fields) -> bool {
        false
    }

    /// Refuses fields that make no sense, beyond hosts that are not there.
    fn check(_: &Self::Fields, _: &mut FaultCheck<'_>) {}
}

/// Lists the kinds; all else that there is to know of one is asked of its file.
macro_rules! registry {
    ($($(#[$doc:meta])* $variant:ident($fields:ty) = $kind:ident,)+) => {
        /// One fault.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case")]
        pub enum Fault {
            $($(#[$doc])* $variant($fields),)+
        }

        impl Fault {
            /// The keys of faults in a scenario file.
            pub const NAMES: [&'static str; [$($kind::Kind::NAME),+].len()] = [$($kind::Kind::NAME),+];

            /// Its key in a scenario file.
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant(_) => $kind::Kind::NAME,)+
                }
            }

            /// Whether it ends or undoes other faults rather than being one.
            pub const fn is_remedy(&self) -> bool {
                match self {
                    $(Self::$variant(_) => $kind::Kind::REMEDY,)+
                }
            }

            /// Whether it is meant to end the leadership of a leader that it hits.
            pub const fn ends_leadership(&self) -> bool {
                match self {
                    $(Self::$variant(_) => $kind::Kind::ENDS_LEADERSHIP,)+
                }
            }

            /// Whether it hits what only Kubernetes has.
            pub const fn needs_kubernetes(&self) -> bool {
                match self {
                    $(Self::$variant(_) => $kind::Kind::NEEDS_KUBERNETES,)+
                }
            }

            /// Whom it hits; for faults of links the `from` side.
            pub fn target(&self) -> &Targets {
                match self {
                    $(Self::$variant(fields) => fields.target(),)+
                }
            }

            /// For faults of links the `to` side, and which way.
            pub fn peers(&self) -> Option<(&Targets, Direction)> {
                match self {
                    $(Self::$variant(fields) => fields.peers(),)+
                }
            }

            /// How long it lasts, if the fault itself says so.
            pub fn lasting(&self) -> Option<Span> {
                match self {
                    $(Self::$variant(fields) => fields.lasting(),)+
                }
            }

            /// What an engine must be able to do.
            pub fn needs(&self) -> Vec<Capability> {
                match self {
                    $(Self::$variant(fields) => $kind::Kind::needs(fields),)+
                }
            }

            /// Whether a disk under it takes no writes.
            pub fn refuses_writes(&self) -> bool {
                match self {
                    $(Self::$variant(fields) => $kind::Kind::refuses_writes(fields),)+
                }
            }

            /// Refuses fields that make no sense.
            pub fn check(&self, check: &mut FaultCheck<'_>) {
                match self {
                    $(Self::$variant(fields) => $kind::Kind::check(fields, check),)+
                }
            }

            pub(crate) const fn blocks(&self) -> Option<Layer> {
                match self {
                    $(Self::$variant(_) => $kind::Kind::BLOCKS,)+
                }
            }

            /// The kinds that storms bring.
            pub fn in_storms() -> impl Iterator<Item = &'static str> {
                let all = [$(($kind::Kind::NAME, $kind::Kind::DRAW.is_some())),+];
                all.into_iter().filter_map(|(name, drawn)| drawn.then_some(name))
            }

            /// One of the kind `name`, as storms bring it.
            pub fn draw(name: &str, scene: &Scene, dice: &mut Stream, lasting: Span) -> Option<Self> {
                match name {
                    $($kind::Kind::NAME => $kind::Kind::DRAW?(scene, dice, lasting).map(Self::$variant),)+
                    _ => None,
                }
            }
        }
    };
}

pub(super) use registry;
