//! Tells a simulation's trace of the steps within an operation, so that a trigger can put a fault between two of them.

use crate::rt::backend::tell;
use crate::trace::Kind;
use crate::wire::FsResult;

/// A server has received a request, such as `worker commit`.
pub(super) fn request(name: &str) {
    tell(|| Kind::Harness { what: "request", text: name.into() });
}

/// Longer work has come to a stage, such as `intent`, and to a state of that, such as `journaled`.
pub(super) fn stage(name: &str, state: &str) {
    tell(|| Kind::Harness { what: "stage", text: format!("{name} {state}") });
}

/// Awaits the `proposal` of a journal entry. If the entry is a `stage` of longer work, the trace gets a line before and after.
pub(super) async fn journaling<T>(stage: Option<&str>, proposal: impl Future<Output = FsResult<T>>) -> FsResult<T> {
    let reached = |state: &str| {
        if let Some(name) = stage {
            self::stage(name, state);
        }
    };

    reached("proposed");
    let reply = proposal.await?;
    reached("journaled");
    Ok(reply)
}
