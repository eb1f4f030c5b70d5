//! `create`, `apply` and `patch`: what files say is made, with upstream's messages.
//!
//! `apply` keeps the manifest in an annotation, so that the next one takes away what is no longer named. Differs: it says nothing of
//! objects that were made without.

use ::http::Method;
use serde_json::{Value, json};

use super::args::{File, Patch};
use super::change::{all_done, usage};
use super::target::{name_of, title};
use super::{Files, Kubectl, KubectlError, Print};
use crate::client::ApiError;
use crate::erased;
use crate::kind::KindId;
use crate::store::strategic;

impl Kubectl {
    /// Refuses files that name another namespace than the command does.
    pub(super) fn same_namespace(&self, file: &File, asked: &str, files: Files<'_>) -> Result<(), KubectlError> {
        for (_, kind, object) in self.manifests(&file.filename, files)? {
            let own = self.own_namespace(&object, asked);
            if own != asked && self.kinds.get(kind).namespaced {
                return Err(usage(format!(
                    "the namespace from the provided object \"{own}\" does not match the namespace \"{asked}\". You must pass '--namespace={own}' to perform this operation."
                )));
            }
        }
        Ok(())
    }

    /// `kubectl patch`.
    pub(super) async fn patch_object(
        &self,
        patch: &Patch,
        namespace: &str,
        print: Print<'_>,
    ) -> Result<(), KubectlError> {
        let body: Value = erased::from_yaml(&patch.patch, Default::default())
            .map_err(|error| usage(format!("unable to parse the patch: {}", error.without_snippet())))?;
        let media = match patch.format.as_str() {
            "json" => "application/json-patch+json",
            "merge" => "application/merge-patch+json",
            _ => "application/strategic-merge-patch+json",
        };
        for (kind, name) in self.named(&patch.words)? {
            let path = self.path(kind, namespace, &name);
            let before = self.send(Method::GET, path.clone(), None).await?;
            let same = self.patch(path, media, &body).await? == before;
            print(&format!(
                "{} patched{}\n",
                title(self.kinds.get(kind), &name),
                if same { " (no change)" } else { "" }
            ));
        }
        Ok(())
    }

    pub(super) async fn create(
        &self,
        file: &File,
        namespace: &str,
        files: Files<'_>,
        print: Print<'_>,
    ) -> Result<(), KubectlError> {
        let mut failed = Vec::new();
        for (source, kind, object) in self.manifests(&file.filename, files)? {
            let entry = self.kinds.get(kind);
            let path = entry.path(self.scope(kind, self.own_namespace(&object, namespace)));
            match self.send(Method::POST, path, Some(&unversioned(object))).await {
                Ok(made) => print(&format!("{} created\n", title(entry, name_of(&made)))),
                Err(error) => failed.push(refused("creating", source, error)?),
            }
        }
        all_done(failed)
    }

    pub(super) async fn apply(
        &self,
        file: &File,
        namespace: &str,
        files: Files<'_>,
        print: Print<'_>,
    ) -> Result<(), KubectlError> {
        let mut failed = Vec::new();
        for (source, kind, object) in self.manifests(&file.filename, files)? {
            match self.apply_one(kind, &object, namespace).await {
                Ok(done) => print(&format!("{} {done}\n", title(self.kinds.get(kind), name_of(&object)))),
                Err((doing, error)) => failed.push(refused(doing, source, error)?),
            }
        }
        all_done(failed)
    }

    /// What became of the object; or what was being done when it failed.
    async fn apply_one(
        &self,
        kind: KindId,
        object: &Value,
        namespace: &str,
    ) -> Result<&'static str, (&'static str, ApiError)> {
        let entry = self.kinds.get(kind);
        let namespace = self.own_namespace(object, namespace).to_owned();
        let path = self.path(kind, &namespace, name_of(object));
        let object = with_last_applied(object.clone(), self.scope(kind, &namespace));
        match self.send(Method::GET, path.clone(), None).await {
            Ok(live) => {
                let strategic = "application/strategic-merge-patch+json";
                let media = if entry.custom { "application/merge-patch+json" } else { strategic };
                let patch = strategic::applied(&last_applied(&live), &object, !entry.custom);
                let next = self.patch(path, media, &patch).await.map_err(|error| ("applying", error))?;
                let version = |object: &Value| object.pointer("/metadata/resourceVersion").cloned();
                Ok(if version(&live) == version(&next) { "unchanged" } else { "configured" })
            }
            Err(error) if error.is_not_found() => {
                let made =
                    self.send(Method::POST, entry.path(self.scope(kind, &namespace)), Some(&unversioned(object))).await;
                made.map(|_| "created").map_err(|error| ("creating", error))
            }
            Err(error) => Err(("retrieving", error)),
        }
    }
}

/// An exported object can be created again.
fn unversioned(mut object: Value) -> Value {
    object.get_mut("metadata").and_then(Value::as_object_mut).map(|meta| meta.remove("resourceVersion"));
    object
}

/// What the server said of one object of a file. As upstream, the others are gone through all the same; without a server
/// there is nothing to go on with.
fn refused(doing: &str, source: &str, error: ApiError) -> Result<ApiError, ApiError> {
    let ApiError::Status(mut status) = error else { return Err(error) };
    status.message = format!("error when {doing} \"{source}\": {}", status.message);
    Ok(ApiError::Status(status))
}

/// The annotation in which `apply` keeps what it applied.
pub(super) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// A manifest that carries itself in the annotation.
fn with_last_applied(mut object: Value, namespace: &str) -> Value {
    if !namespace.is_empty() {
        object["metadata"]["namespace"] = namespace.into();
    }
    let annotations = &mut object["metadata"]["annotations"];
    if !annotations.is_object() {
        *annotations = json!({});
    }
    annotations.as_object_mut().map(|annotations| annotations.remove(LAST_APPLIED));
    let text = format!("{object}\n");
    object["metadata"]["annotations"][LAST_APPLIED] = text.into();
    object
}

/// What the annotation of an object holds; nothing if it was never applied.
fn last_applied(live: &Value) -> Value {
    let text = live["metadata"]["annotations"][LAST_APPLIED].as_str();
    text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}
