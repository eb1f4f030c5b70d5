//! The Rust of the manual must compile. The tests of `stormglass-guest` and `stormglass-pods` use the names of the other packages.
#![cfg(test)]

use std::path::Path;
use std::time::Duration;

use stormglass::{Enumerated, Report, Test};

/// What the blocks leave to their reader.
mod users_code {
    pub use std::time::Duration;

    pub use stormglass_lab as tokio;

    pub mod shop {
        pub fn main() {}
    }
    pub use self::shop as registry;

    pub mod counter {
        pub fn serve() -> std::io::Result<()> {
            Ok(())
        }
    }

    pub fn customer() {}

    pub fn add((): ()) -> Vec<u64> {
        Vec::new()
    }

    pub fn check(_acknowledged: Vec<u64>) -> Result<(), String> {
        Ok(())
    }

    pub async fn serve() -> std::io::Result<()> {
        Ok(())
    }

    pub async fn send(number: u8) -> std::io::Result<u8> {
        Ok(number)
    }

    pub fn my_test(_: &tokio::Sim) {}
}

#[allow(
    dead_code,
    unused_imports,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "this is users' code, and never runs"
)]
mod blocks {
    /// The reader's manifest does not exist either.
    macro_rules! include_str {
        ($path:literal) => {
            $path
        };
    }

    include!(concat!(env!("OUT_DIR"), "/blocks.rs"));
}

#[test]
fn a_test_of_the_cache_has_its_documented_methods() {
    let failures = Path::new(env!("OUT_DIR")).join("failures");
    let test = || {
        let scenario = "../../examples/cache-failover/tests/failover.yaml";
        Test::new(scenario).seeds(0..1).timeout(Duration::from_secs(300)).failures(&failures)
    };

    let report: Report = test().run();
    assert!(report.findings().is_empty());
    assert_eq!(test().report().to_string(), report.to_string());

    // An enumeration takes minutes, so the tests of the main package run a small one.
    let _: fn(Test) -> Enumerated = Test::enumerate;
}

#[test]
fn the_lab_has_a_runtime_for_openraft() {
    assert!(std::any::type_name::<stormglass_lab::rt::raft::Seam>().ends_with("Seam"));
}
