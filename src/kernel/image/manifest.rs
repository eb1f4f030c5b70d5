//! Picks an image in an archive: by the `manifest.json` of `docker save`, or by the index of an OCI layout.

use std::io;

use serde_json::Value;

use super::runtime::{Reference, Wanted};
use super::tree::{Content, Tree};
use super::{Opened, invalid};

const LARGEST_JSON: u64 = 16 << 20;
/// Indexes within indexes.
const DEEPEST: usize = 4;

/// The paths of an image's configuration and of its layers, within the archive.
pub struct Parts {
    pub config: String,
    pub layers: Vec<String>,
}

pub fn open(archive: &Tree, path: &str) -> io::Result<Opened> {
    match archive.get(&archive.resolve(path, true)).map(|entry| &entry.content) {
        Some(Content::File(data)) => data.open(),
        _ => Err(invalid(format!("{path:?} is missing; make the archive with `docker save`, or as an OCI archive"))),
    }
}

pub fn json(archive: &Tree, path: &str) -> io::Result<Value> {
    serde_json::from_slice(&open(archive, path)?.bytes(0, LARGEST_JSON)?)
        .map_err(|error| invalid(format!("{path}: {error}")))
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub fn texts(value: &Value) -> Vec<String> {
    list(value).iter().filter_map(Value::as_str).map(String::from).collect()
}

fn blob(digest: &str) -> String {
    format!("/blobs/{}", digest.replace(':', "/"))
}

fn blob_of(descriptor: &Value) -> String {
    blob(descriptor["digest"].as_str().unwrap_or_default())
}

/// The names of an entry of `manifest.json` or of an index.
fn names(image: &Value) -> impl Iterator<Item = &str> {
    let keys = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];
    list(&image["RepoTags"]).iter().chain(keys.map(|key| &image["annotations"][key])).filter_map(Value::as_str)
}

/// Whether an entry of an index is an image for this machine, and no attestation or other artifact.
fn is_runnable(descriptor: &Value) -> bool {
    let platform = &descriptor["platform"];
    let is_own = platform["architecture"] == "amd64" && (platform["os"] == "linux" || platform["os"].is_null());

    (platform.is_null() || is_own) && descriptor["annotations"]["vnd.docker.reference.type"].is_null()
}

fn pick<'v>(mut images: Vec<&'v Value>, wanted: Wanted<'_>) -> io::Result<&'v Value> {
    let count = images.len();

    // The CPU that programs see runs the plain variant for sure.
    let is_plain = |image: &&Value| image["platform"]["variant"].as_str().is_none_or(|variant| variant == "v1");
    if images.iter().any(is_plain) {
        images.retain(is_plain);
    }

    let (Wanted::Named(name) | Wanted::Vouched(name)) = wanted else {
        let several = || invalid(format!("it has {count} images for linux/amd64; save exactly one"));
        return images.first().copied().filter(|_| images.len() == 1).ok_or_else(several);
    };
    let reference = Reference::parse(name);

    if let Some(digest) = reference.digest {
        // `docker save` gives no tag to an image that is named by its digest.
        let is_pinned = |image: &Value| {
            image["Config"].as_str().is_some_and(|path| path.contains(digest.trim_start_matches("sha256:")))
                || names(image).any(|own| Reference::parse(own).digest == Some(digest))
        };
        let is_vouched = matches!(wanted, Wanted::Vouched(_));
        let fits = |image: &Value| {
            let has_tag =
                reference.tag.is_some() && names(image).any(|own| Reference::parse(own).is_same_tag(&reference));
            names(image).next().is_none() || is_vouched && (count == 1 || has_tag)
        };

        let candidates = Vec::from_iter(images.iter().copied().filter(|image| fits(image)));
        let only_candidate = candidates.first().copied().filter(|_| candidates.len() == 1);
        return images.into_iter().find(|image| is_pinned(image)).or(only_candidate).ok_or_else(|| {
            invalid(format!("no image in it has the digest of `{name}`; run `docker save {name}`, or give that whole name its own entry in `images`"))
        });
    }

    // In an OCI layout, a name may be only a tag.
    let has_name = |image: &&Value| names(image).any(|own| Reference::parse(own).is_same_tag(&reference));
    let has_tag = |image: &&Value| names(image).any(|own| own == reference.tag.unwrap_or("latest"));
    match images[..] {
        [image] => Ok(image),
        _ => (images.iter().copied().find(has_name).or_else(|| images.iter().copied().find(has_tag)))
            .ok_or_else(|| invalid(format!("it has {count} images for linux/amd64, and none is `{name}`"))),
    }
}

/// Goes from an index or a manifest to the image for this machine.
fn follow(archive: &Tree, path: &str, mut wanted: Wanted<'_>) -> io::Result<Parts> {
    let mut manifest = json(archive, path)?;

    for _ in 0..=DEEPEST {
        if manifest["manifests"].is_null() {
            let layers = list(&manifest["layers"]).iter().map(blob_of).collect();
            return Ok(Parts { config: blob_of(&manifest["config"]), layers });
        }

        let picked = pick(list(&manifest["manifests"]).iter().filter(|own| is_runnable(own)).collect(), wanted)?;
        if names(picked).next().is_some() {
            wanted = Wanted::Only;
        }
        manifest = json(archive, &blob_of(picked))?;
    }
    Err(invalid("its indexes name no image"))
}

pub fn parts(archive: &Tree, wanted: Wanted<'_>) -> io::Result<Parts> {
    // A digest names the image's manifest, or an index with one for each platform.
    if let Wanted::Named(name) | Wanted::Vouched(name) = wanted
        && let Some(path) = Reference::parse(name).digest.map(blob)
        && json(archive, &path).is_ok_and(|pinned| pinned["manifests"].is_array() || pinned["layers"].is_array())
    {
        return follow(archive, &path, Wanted::Only);
    }
    if archive.get("/manifest.json").is_none() {
        return follow(archive, "index.json", wanted);
    }

    let manifest = json(archive, "manifest.json")?;
    let image = pick(list(&manifest).iter().collect(), wanted)?;
    Ok(Parts { config: image["Config"].as_str().unwrap_or_default().into(), layers: texts(&image["Layers"]) })
}
