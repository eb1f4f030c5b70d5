//! `stormglass schema`: the JSON Schema of scenario files, and what becomes of the fields of manifests.

use stormglass_cache_sim::scenario::schema::schema;
use stormglass_kube::kind::fields;

use super::{BAD_INPUT, os};

const EXAMPLES: &str = "\
Examples:
  stormglass schema > scenarios/schema.json
  stormglass schema executables > executables.schema.json
  stormglass schema StatefulSet
  stormglass schema all | grep refused

An editor with a YAML language server completes and checks a scenario that begins with
  # yaml-language-server: $schema=schema.json";

/// Print the JSON Schema of scenario files, or the supported fields of a manifest.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// `executables` prints the schema of scenarios for your own programs; a Kubernetes kind such as `StatefulSet`, or `all`, lists the fields
    /// that are simulated, ignored or refused.
    kind: Option<String>,
}

/// Prints it.
pub fn run(args: &Args) -> u8 {
    let text = match args.kind.as_deref() {
        None => Some(schema()),
        Some("executables") => Some(stormglass_programs::schema()),
        Some("all") => Some(fields::pages()),
        Some(kind) => fields::page(kind),
    };
    let Some(text) = text else {
        os::err("error: no field list for this kind; `stormglass schema all` shows the supported kinds\n");
        return BAD_INPUT;
    };
    os::out(&text);
    0
}
