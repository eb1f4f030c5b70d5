//! Decoders for other packages. A generic decoder would be compiled again in each package that calls it, with all the types of its fields.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use serde_json::Value;

use super::client;
use super::fluid::api::{AlluxioRuntime, Dataset, GooseFsRuntime, JindoRuntime};
use super::kind::{ApiObject, Misfit, strict};

/// The documents of a manifest file, as kubectl reads them.
///
/// # Errors
/// The text is no YAML.
#[inline(never)]
pub fn documents(text: &str) -> Result<Vec<Value>, serde_saphyr::Error> {
    // As in YAML 1.1, `defaultMode: 0755` is octal. Public charts repeat keys, and kubectl takes the later value.
    let options = serde_saphyr::options! {
        legacy_octal_numbers: true,
        duplicate_keys: serde_saphyr::DuplicateKeyPolicy::LastWins,
    };
    serde_saphyr::from_multiple_with_options(text, options)
}

/// A kind whose decoders are compiled in this package.
pub trait Compiled: ApiObject {
    /// As [`client::decoded`].
    fn from_json(json: &[u8]) -> Option<Arc<Self>>;

    /// As [`strict::decode`].
    ///
    /// # Errors
    /// The first value that does not fit.
    fn from_manifest(value: &Value) -> Result<(Self, Vec<String>), Misfit>;
}

macro_rules! compiled {
    ($($kind:ty),+) => {$(
        // rustc would inline such small functions into other packages, and compile the decoders there.
        impl Compiled for $kind {
            #[inline(never)]
            fn from_json(json: &[u8]) -> Option<Arc<Self>> {
                client::decoded(json).ok()
            }

            #[inline(never)]
            fn from_manifest(value: &Value) -> Result<(Self, Vec<String>), Misfit> {
                strict::decode(value)
            }
        }
    )+};
}

compiled!(Node, PersistentVolume, PersistentVolumeClaim, Pod, AlluxioRuntime, Dataset, GooseFsRuntime, JindoRuntime);
