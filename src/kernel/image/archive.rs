//! Reads the archive of an OCI image, or of `docker save`. An archive that the cache knows is not read again.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::cache::Cache;
use super::compression::decompressed;
use super::layer::{LARGEST, Layer, hexadecimal};
use super::manifest::{self, texts};
use super::runtime::Wanted;
use super::tree::Tree;
use super::{Config, Image, invalid};

/// A file that is younger could be written again without a change of its time.
const SETTLED_AFTER: Duration = Duration::from_millis(50);

/// All that is needed of an archive beside its layers.
#[derive(Serialize, Deserialize)]
struct Recipe {
    /// The member `config` of the image's configuration.
    config: Value,
    /// The digest of each layer.
    layers: Vec<String>,
}

fn entry_name(key: &str) -> String {
    format!("image-{}", hexadecimal(Sha256::new_with_prefix(key)))
}

/// The image that [`read`] has got with this key, if the cache still has all of it.
pub fn cached(key: &str) -> io::Result<Option<Image>> {
    let cache = Cache::of_user()?;
    let text = cache.open(&entry_name(key)).and_then(|file| io::read_to_string(&*file).ok());
    let Some(recipe) = text.and_then(|text| serde_json::from_str::<Recipe>(&text).ok()) else { return Ok(None) };

    let layers: Option<Vec<Layer>> = recipe.layers.iter().map(|digest| Layer::cached(&cache, digest)).collect();
    layers.map(|layers| assemble(&recipe.config, &layers)).transpose()
}

/// As [`read`], with a key that changes when the file does.
pub fn read_file(path: &Path, wanted: Wanted<'_>) -> io::Result<Image> {
    let file = File::open(path)?;
    let status = file.metadata()?;

    let changed = SystemTime::UNIX_EPOCH + Duration::new(status.ctime() as u64, status.ctime_nsec() as u32);
    let has_version = status.is_file() && changed.elapsed().is_ok_and(|age| age > SETTLED_AFTER);
    let version = (status.dev(), status.ino(), status.len(), status.modified()?, changed);
    let key = has_version.then(|| format!("{version:?} {wanted:?}"));

    match key.as_deref().map(cached).transpose()?.flatten() {
        Some(image) => Ok(image),
        None => read(file, wanted, key.as_deref()),
    }
}

/// `key` names the content of the archive, for [`cached`].
pub fn read(from: impl Read, wanted: Wanted<'_>, key: Option<&str>) -> io::Result<Image> {
    let cache = Cache::of_user()?;
    let mut archive = Tree::default();
    let outer = decompressed(from).and_then(|from| Layer::unpack(from, cache.scratch()?)?.apply(&mut archive));
    outer.map_err(|error| invalid(format!("cannot read it as a tar file: {}", error.to_string().escape_debug())))?;

    let parts = manifest::parts(&archive, wanted)?;
    let mut config = manifest::json(&archive, &parts.config)?;
    for (field, own) in [("architecture", "amd64"), ("os", "linux")] {
        if let Some(other) = config[field].as_str().filter(|name| *name != own) {
            return Err(invalid(format!("the image is for {other:?}; pull it with `--platform linux/amd64`")));
        }
    }

    let mut recipe = Recipe { config: config["config"].take(), layers: Vec::new() };
    let mut layers = Vec::new();
    let mut size = 0;

    for path in &parts.layers {
        let read = Layer::of_blob(&cache, &manifest::open(&archive, path)?);
        let (digest, layer) = read.map_err(|error| invalid(format!("layer {path:?}: {error}")))?;

        size += layer.size()?;
        if size > LARGEST {
            return Err(invalid(format!("an image unpacks to at most {} GiB", LARGEST >> 30)));
        }
        recipe.layers.push(digest);
        layers.push(layer);
    }

    let image = assemble(&recipe.config, &layers)?;
    if let Some(key) = key {
        cache.write(|draft| {
            draft.file.write_all_at(&serde_json::to_vec(&recipe)?, 0)?;
            cache.keep(&draft, &entry_name(key));
            Ok(())
        })?;
    }
    Ok(image)
}

fn assemble(own: &Value, layers: &[Layer]) -> io::Result<Image> {
    let mut tree = Tree::default();
    for (layer, number) in layers.iter().zip(1..) {
        layer.apply(&mut tree).map_err(|error| invalid(format!("layer {number}: {error}")))?;
    }

    let [entrypoint, arguments, environment] = ["Entrypoint", "Cmd", "Env"].map(|key| texts(&own[key]));
    let directory = tree.resolve(own["WorkingDir"].as_str().unwrap_or_default(), true);
    let user = own["User"].as_str().unwrap_or_default();

    let image = Image::of(tree, Config::default());
    let config = Config {
        entrypoint,
        arguments,
        environment,
        directory,
        user: image.ids_of(user).map_err(invalid)?,
        names_group: user.contains(':'),
        healthcheck: own["Healthcheck"].clone(),
        stop_signal: own["StopSignal"].as_str().map(String::from),
        volumes: own["Volumes"].as_object().into_iter().flat_map(|all| all.keys().cloned()).collect(),
    };
    Ok(super::runtime::with_config(image, config))
}
