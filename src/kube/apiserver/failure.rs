//! What goes wrong with an API server that runs.
//!
//! Rule: nothing that a real one cannot do. Controllers count on hearing of the write behind a conflict, so there is one.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::route::Route;
use crate::kind::{KindId, ObjectKey};
use crate::rt::time::Duration;
use crate::store::{Part, Patch, Store, Validation};

/// How long a slow request waits: of the order of etcd's own deadline.
pub(super) const SLOW: Duration = Duration::from_secs(5);
/// What the writer who was faster changes.
const TOUCHED: &str = "stormglass.dev/touched";

/// What is wrong with an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ApiFailure {
    /// `500 Internal Server Error`, and nothing is done.
    Error,
    /// A request waits five seconds, and others overtake it.
    Slow,
    /// A change is made, and the answer is `504 Timeout`.
    Lost,
    /// Somebody annotates an object just before it is updated or patched: `409 Conflict` for whoever named its version.
    Conflict,
    /// A watch gets `410 Gone` in place of an event: its client's cache is stale until it has listed again.
    Expired,
}

impl ApiFailure {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::Error, Self::Slow, Self::Lost, Self::Conflict, Self::Expired];

    /// Whether it can happen to that request.
    pub(super) fn fits(self, route: &Route, store: &Store) -> bool {
        match self {
            Self::Error | Self::Slow => true,
            Self::Lost => !route.only_reads(),
            Self::Conflict => contested(route, store).is_some(),
            // It happens to events.
            Self::Expired => false,
        }
    }
}

/// The object of a request, unless the other writer was its last: who won every time would keep a controller spinning.
fn contested<'r>(route: &'r Route, store: &Store) -> Option<(KindId, &'r ObjectKey)> {
    let (Route::Update(kind, key, ..) | Route::Patch(kind, key, ..)) = route else { return None };
    let object = store.find(*kind, key)?;
    let touched = object.meta.annotations.as_ref().and_then(|all| all.get(TOUCHED));
    (touched != Some(&object.version.to_string())).then_some((*kind, key))
}

/// Somebody else writes the object of a request first, and leaves the version that this gives it.
pub(super) fn overtake(store: &mut Store, route: &Route) {
    let Some((kind, key)) = contested(route, store) else { return };
    let patch = Patch::Merge(json!({"metadata": {"annotations": {TOUCHED: (store.revision() + 1).to_string()}}}));
    let touched = store.patch(kind, key, &patch, Part::Whole, Validation::Ignore);
    assert!(touched.is_ok(), "every object takes an annotation: {touched:?}");
}
