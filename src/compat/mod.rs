//! The library's released paths, types and encodings. Only `lib.rs` imports this module.
//!
//! A released exhaustive type cannot get a field or a variant. So the cache has types of its own, which may grow, and this module converts
//! between the two. A released path that needs no conversion is a re-export.
//!
//! | modules | job |
//! |---|---|
//! | `cli`, `hunt`, `oracle`, `report`, `sim` | the released paths, and their functions that take released types |
//! | `fault`, `step`, `scenario`, `violation`, `judgement`, `outcome`, `progress`, `prompt`, `shell`, `story` | the released types |
//! | `marked_findings` | how a later finding travels in a released violation, and in JSON |
//! | `plan_keys` | how the later keys of a plan travel in a released spec |
//! | `methods` | released methods of the cache's own types |
//! | `check`, `fault_kind` | released code that the program has no use for |

#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod hunt;
pub mod oracle;
pub mod report;
pub mod sim;

mod check;
mod fault;
mod fault_kind;
mod judgement;
mod marked_findings;
mod methods;
mod outcome;
mod plan_keys;
mod progress;
mod prompt;
mod scenario;
mod shell;
mod step;
mod story;
mod violation;

fn convert_all<From, To: std::convert::From<From>>(all: Vec<From>) -> Vec<To> {
    all.into_iter().map(To::from).collect()
}

/// Gives a released type the file format and the schema of the type that it converts to.
macro_rules! same_format {
    ($released:ty, $own:ty) => {
        impl serde::Serialize for $released {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serde::Serialize::serialize(&<$own>::from(self.clone()), serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $released {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                <$own as serde::Deserialize>::deserialize(deserializer).map(Self::from)
            }
        }

        impl schemars::JsonSchema for $released {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                <$own as schemars::JsonSchema>::schema_name()
            }

            fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                <$own as schemars::JsonSchema>::json_schema(generator)
            }
        }
    };
}

use same_format;
