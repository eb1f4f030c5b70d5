//! Each key of a test acts, or gets a warning. No key is dropped in silence.

use super::Reader;
use crate::deployment::yaml::Node;

/// The keys of one kind of mapping, with spaces between them. Any other key is left out, and later steps may miss it.
pub struct Keys {
    /// The reader uses these, or has a warning of its own for them.
    acting: &'static str,
    /// No step relies on these.
    idle: &'static str,
}

const fn keys(acting: &'static str, idle: &'static str) -> Keys {
    Keys { acting, idle }
}

/// With these values, a key asks for what is done anyway.
const DEFAULTS: [(&str, &str); 2] = [("compiler", "jp"), ("deletionPropagationPolicy", "Background")];

pub mod chainsaw {
    use super::{Keys, keys};

    pub const DOCUMENT: Keys = keys("apiVersion kind metadata spec", "");
    pub const TEST: Keys = keys(
        "bindings description namespace scenarios skip steps template",
        "catch concurrent delayBeforeCleanup failFast forceTerminationGracePeriod namespaceTemplateCompiler \
         skipDelete timeouts",
    );
    pub const SCENARIO: Keys = keys("bindings name", "");
    pub const STEP: Keys =
        keys("bindings cleanup description finally name template try use", "catch skipDelete timeouts");
    pub const USE: Keys = keys("template with", "");
    pub const WITH: Keys = keys("bindings", "");
    pub const STEP_TEMPLATE: Keys = keys("bindings cleanup finally try", "catch");
    pub const BINDING: Keys = keys("name value", "");
    /// The keys beside an operation.
    pub const OPTIONS: Keys = keys("continueOnError description", "timeout");
    pub const WRITE: Keys = keys("bindings dryRun expect file resource subresource template", "outputs timeout");
    pub const DELETE: Keys = keys("bindings expect file ref template", "timeout");
    pub const ASSERTION: Keys = keys("bindings file resource template", "timeout");
    pub const WAIT: Keys = keys("apiVersion for kind name namespace selector", "format timeout");
    pub const SLEEP: Keys = keys("duration", "");
    pub const COMMAND: Keys =
        keys("args bindings check content entrypoint env", "outputs skipCommandOutput skipLogOutput timeout workDir");
}

pub mod kuttl {
    use super::{Keys, keys};

    pub const STEP: Keys =
        keys("apiVersion apply assert commands delete error kind metadata", "index kubeconfigLoading timeout unitTest");
    pub const ASSERTION: Keys =
        keys("apiVersion assertAll assertAny commands kind metadata", "collectors resourceRefs timeout");
    pub const COMMAND: Keys = keys("background command ignoreFailure namespaced script", "skipLogOutput timeout");
    pub const FILE: Keys = keys("file shouldFail", "");
}

/// Both tools name the objects to delete in this way.
pub const REFERENCE: Keys = keys("apiVersion kind labels name namespace", "");

impl Reader<'_> {
    /// Warns of each key of a mapping that does not act. Fails if the node is no mapping.
    pub(super) fn check_keys(&mut self, mapping: &Node, keys: &Keys) -> Result<(), String> {
        for (key, value) in mapping.entries()? {
            self.check_key(key, value, keys);
        }

        for binding in mapping.items_at("bindings") {
            self.check_keys(binding, &chainsaw::BINDING)?;
        }
        Ok(())
    }

    pub(super) fn check_key(&mut self, key: &str, value: &Node, keys: &Keys) {
        let is_among = |all: &str| all.split_whitespace().any(|own| own == key);
        let is_default = value.text().is_ok_and(|text| DEFAULTS.contains(&(key, text)));

        if is_among(keys.idle) {
            self.idle.add(&value.file.path, key, value.line);
        } else if !is_among(keys.acting) && !is_default {
            self.leave_out(value, format_args!("the key `{key}`"));
        }
    }
}
