//! How a kind of fault is written, validated and drawn.

use super::scene::Scene;
use crate::base::Stream;
use crate::harness::inject::kinds::Action;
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
    /// What it blocks, if the registry does not have it. Without this it excuses no delay.
    const BLOCKS: Option<Layer> = None;
    /// Whether it ends or undoes other faults rather than being one.
    const REMEDY: bool = false;
    /// Whether it is meant to end the leadership of a leader that it hits.
    const ENDS_LEADERSHIP: bool = false;
    /// Whether it hits what only Kubernetes has.
    const NEEDS_KUBERNETES: bool = false;
    /// How storms draw it; those without are for written scenarios.
    const DRAW: Option<Draw<Self::Fields>> = None;

    /// What it does, if the registry has it.
    fn action(_: &Self::Fields) -> Option<Box<dyn Action>> {
        None
    }

    /// What an engine must be able to do, if the registry does not have it.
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

/// Lists the kinds that have a variant; all else that there is to know of one is asked of its file.
macro_rules! registry {
    ($($(#[$doc:meta])* $variant:ident($fields:ty) = $kind:ident,)+) => {
        /// One fault.
        #[derive(Debug, Clone, PartialEq, Eq, JsonSchema)]
        #[schemars(rename_all = "snake_case", transform = registered::with_registered)]
        pub enum Fault {
            $($(#[$doc])* $variant($fields),)+
            /// A fault that is written as the harness's registry has it.
            #[schemars(skip)]
            Registered(Registered),
        }

        impl Serialize for Fault {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let name = self.name();
                let index = Self::keys().take_while(|key| *key != name).count() as u32;

                match self {
                    $(Self::$variant(fields) => serializer.serialize_newtype_variant("Fault", index, name, fields),)+
                    Self::Registered(fault) => serializer.serialize_newtype_variant("Fault", index, name, &fault.written()),
                }
            }
        }

        impl Fault {
            /// Reads what follows a key.
            fn read<'de, A: VariantAccess<'de>>(key: &str, fields: A) -> Result<Self, A::Error> {
                match (key, Entry::named(key)) {
                    (_, Some(kind)) if registered::own_key(kind).is_some() => {
                        let written: Value = fields.newtype_variant()?;
                        Self::read_either(kind, written).map_err(Error::custom)
                    }
                    $(($kind::Kind::NAME, _) => fields.newtype_variant().map(Self::$variant),)+
                    (_, Some(kind)) => Placed::read(kind, fields.newtype_variant()?).map(Self::from).map_err(Error::custom),
                    _ => Err(Error::unknown_variant(key, &KEYS)),
                }
            }

            /// The keys of the faults that have a variant.
            pub const NAMES: [&'static str; [$($kind::Kind::NAME),+].len()] = [$($kind::Kind::NAME),+];

            /// Its key in a scenario file.
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant(_) => $kind::Kind::NAME,)+
                    Self::Registered(fault) => fault.0.kind.name,
                }
            }

            /// Whether it ends or undoes other faults rather than being one.
            pub const fn is_remedy(&self) -> bool {
                match self {
                    $(Self::$variant(_) => $kind::Kind::REMEDY,)+
                    Self::Registered(_) => false,
                }
            }

            /// Whether it is meant to end the leadership of a leader that it hits.
            pub const fn ends_leadership(&self) -> bool {
                match self {
                    $(Self::$variant(_) => $kind::Kind::ENDS_LEADERSHIP,)+
                    Self::Registered(fault) => registered::ends_leadership(fault.0.kind),
                }
            }

            /// Whether it hits what only Kubernetes has.
            pub const fn needs_kubernetes(&self) -> bool {
                match self {
                    $(Self::$variant(_) => $kind::Kind::NEEDS_KUBERNETES,)+
                    Self::Registered(_) => false,
                }
            }

            /// Whom it hits; for faults of links the `from` side.
            pub fn target(&self) -> &Targets {
                match self {
                    $(Self::$variant(fields) => fields.target(),)+
                    Self::Registered(fault) => &fault.target,
                }
            }

            /// For faults of links the `to` side, and which way.
            pub(crate) fn link(&self) -> Option<(Targets, Direction)> {
                match self {
                    $(Self::$variant(fields) => fields.peers().map(|(to, direction)| (to.clone(), direction)),)+
                    Self::Registered(fault) if fault.kind.hits == Aims::Link => {
                        Some((fault.to.clone().unwrap_or_else(everyone), fault.direction))
                    }
                    Self::Registered(_) => None,
                }
            }

            /// How long it lasts, if the fault itself says so.
            pub fn lasting(&self) -> Option<Span> {
                match self {
                    $(Self::$variant(fields) => fields.lasting(),)+
                    Self::Registered(fault) => fault.lasting,
                }
            }

            /// What an engine must be able to do.
            pub fn needs(&self) -> Vec<Capability> {
                if let Some(action) = self.action() {
                    return action.needs(self.link().map_or(Direction::Both, |(_, direction)| direction));
                }
                match self {
                    $(Self::$variant(fields) => $kind::Kind::needs(fields),)+
                    Self::Registered(_) => Vec::new(),
                }
            }

            /// Whether a disk under it takes no writes. Any other fault of the registry on a disk is assumed to do that.
            pub fn refuses_writes(&self) -> bool {
                match self {
                    $(Self::$variant(fields) => $kind::Kind::refuses_writes(fields),)+
                    Self::Registered(fault) => fault.kind.hits == Aims::Disk,
                }
            }

            /// Refuses fields that make no sense.
            pub fn check(&self, check: &mut FaultCheck<'_>) {
                match self {
                    $(Self::$variant(fields) => $kind::Kind::check(fields, check),)+
                    Self::Registered(_) => {}
                }
            }

            /// What it does, if the registry has its kind.
            pub(crate) fn action(&self) -> Option<Box<dyn Action>> {
                match self {
                    $(Self::$variant(fields) => $kind::Kind::action(fields),)+
                    Self::Registered(fault) => Some(fault.action()),
                }
            }

            pub(crate) fn blocks(&self) -> Option<Layer> {
                if let Some(kind) = Entry::named(self.name()) {
                    return kind.blocks;
                }
                match self {
                    $(Self::$variant(_) => $kind::Kind::BLOCKS,)+
                    Self::Registered(fault) => fault.kind.blocks,
                }
            }

            /// The kinds that storms bring.
            pub fn in_storms() -> impl Iterator<Item = &'static str> {
                let all = [$(($kind::Kind::NAME, $kind::Kind::DRAW.is_some())),+];
                let others = registered::kinds().map(|kind| (kind.name, !kind.on_request));
                all.into_iter().chain(others).filter_map(|(name, drawn)| drawn.then_some(name))
            }

            /// One of the kind `name`, as storms bring it.
            pub fn draw(name: &str, scene: &Scene, dice: &mut Stream, lasting: Span) -> Option<Self> {
                match name {
                    $($kind::Kind::NAME => $kind::Kind::DRAW?(scene, dice, lasting).map(Self::$variant),)+
                    _ => registered::draw(name, scene, dice, lasting),
                }
            }
        }
    };
}

pub(super) use registry;
