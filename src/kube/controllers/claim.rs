//! Which objects an owner manages: those that name it as their controller and that it selects.
//!
//! Follows `controller_ref_manager.go`: an orphan that is selected is adopted, as after `kubectl delete --cascade=orphan`; an object
//! that is selected no more is let go of. Rule: who adopts asks the API server first whether the owner is still there.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::json;

use super::meta::{controlled_by, controller_of, controller_ref, name, namespace, owner_key, terminating, uid};
use super::shared::absent_is_fine;
use crate::client::{ApiError, Client, Informer, InformerEvent, Patch};
use crate::kind::{ApiObject, ObjectKey};
use crate::matching::labels_match;

/// Of `objects`, all in the owner's namespace, those that it manages from now on. `fits` is what it asks of them beside `selector`.
///
/// # Errors
/// The API server did not answer, or refused.
pub async fn claim<O, K>(
    client: &Client,
    owner: &O,
    selector: &LabelSelector,
    objects: Vec<Arc<K>>,
    fits: impl Fn(&K) -> bool,
) -> Result<Vec<Arc<K>>, ApiError>
where
    O: ApiObject,
    K: ApiObject,
{
    let (mut own, mut confirmed) = (Vec::new(), false);
    let leaving = terminating(owner.meta());
    for object in objects {
        let meta = object.meta();
        let wanted = labels_match(selector, meta.labels.as_ref()) && fits(&object);
        let change = |owners| Patch::Strategic(json!({"metadata": {"uid": uid(meta), "ownerReferences": [owners]}}));
        if controlled_by(meta, owner.meta()) {
            if wanted {
                own.push(object);
            } else if !leaving {
                let gone = change(json!({"$patch": "delete", "uid": uid(owner.meta())}));
                absent_is_fine(client.patch::<K>(namespace(meta), name(meta), &gone).await)?;
            }
        } else if wanted && !leaving && controller_of(meta).is_none() && !terminating(meta) {
            confirmed = confirmed || is_there(client, owner).await?;
            if !confirmed {
                break;
            }
            match client.patch::<K>(namespace(meta), name(meta), &change(json!(controller_ref(owner)))).await {
                Ok(adopted) => own.push(adopted),
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(own)
}

/// The very owner that the cache shows, and not on its way out.
async fn is_there<O: ApiObject>(client: &Client, owner: &O) -> Result<bool, ApiError> {
    let found = client.find::<O>(namespace(owner.meta()), name(owner.meta())).await?;
    Ok(found.is_some_and(|found| uid(found.meta()) == uid(owner.meta()) && !terminating(found.meta())))
}

/// Who is to look when an object changes: its controller, the one that it had before, and all that select an orphan.
pub(crate) fn concerned<O: ApiObject, K: ApiObject>(
    event: &InformerEvent<K>,
    owners: &Informer<O>,
    selector: fn(&O) -> &LabelSelector,
) -> Vec<ObjectKey> {
    let (kind, meta) = (O::kind(&()), event.object().meta());
    let mut keys: Vec<ObjectKey> = owner_key(meta, &kind).into_iter().collect();
    if let InformerEvent::Modified(old, _) = event {
        keys.extend(owner_key(old.meta(), &kind).filter(|before| keys.first() != Some(before)));
    }
    if controller_of(meta).is_none() && !matches!(event, InformerEvent::Deleted(_)) {
        owners.with(|all| {
            let selects = |(key, owner): &(&ObjectKey, &Arc<O>)| {
                key.namespace == namespace(meta) && labels_match(selector(owner), meta.labels.as_ref())
            };
            keys.extend(all.iter().filter(selects).map(|(key, _)| key.clone()));
        });
    }
    keys
}
