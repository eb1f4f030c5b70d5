//! Tests that need more than a compiler, so `cargo test` leaves them out. They fail where they cannot run.
//!
//! ```sh
//! cargo test --test real mount::              # needs FUSE; `.ci/run` runs it
//! cargo test --test real ext4::               # needs root, loop devices and mkfs.ext4; `.ci/nightly ext4` runs it
//! .ci/lib/servers cargo test --test real stores:: # needs MinIO and Apache; `.ci/nightly real` runs it
//! .ci/nightly upgrade                         # builds the last release, and runs `upgrade::` with it
//! ```
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "real processes, files and time")]

mod ext4;
mod mount;
mod stores;
#[path = "../it/stores/table.rs"]
mod table;
#[path = "../it/serve/up.rs"]
mod up;
mod upgrade;
