//! The under-stores of a real process: the cache's, and directories of this machine.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use stormglass_cache::forward_to_store;
use stormglass_cache::ufs::access::is_key;
use stormglass_cache::ufs::local::LocalStore;
use stormglass_cache::ufs::location::Location;
use stormglass_cache::ufs::{
    Dated, Stores, UfsEntry, UfsError, UfsFuture, UnderStore, WebOptions, WritableStore, writable,
};
use stormglass_cache::wire::{MountInfo, MountOptions, WriteType, property};

use crate::base::{Secret, lock};
use crate::private::{PrivateFiles, resolve};
use crate::{Error, Result};

/// Options, and the variables that Amazon's tools take them from.
const FROM_ENVIRONMENT: [(&str, &str); 5] = [
    ("fs.s3.accessKeyId", "AWS_ACCESS_KEY_ID"),
    ("fs.s3.accessKeySecret", "AWS_SECRET_ACCESS_KEY"),
    ("fs.s3a.session.token", "AWS_SESSION_TOKEN"),
    ("fs.s3.endpoint", "AWS_ENDPOINT_URL"),
    ("fs.s3.region", "AWS_REGION"),
];

/// Those that a mount names, without the cluster's private files.
pub struct AllStores {
    stores: Stores,
    /// The web servers of the mounts. A client names the URL that a worker reads, and must not send it elsewhere.
    origins: Mutex<BTreeSet<String>>,
}

fn origin(url: &str) -> Option<String> {
    url.parse::<Location>().ok().map(|place| place.origin())
}

impl Default for AllStores {
    fn default() -> Self {
        let stores = Stores::new(WebOptions::default()).with_local(LocalStore::guarded(Arc::new(PrivateFiles)));
        Self { stores, origins: Mutex::default() }
    }
}

impl AllStores {
    const fn of(&self, _url: &str) -> &Stores {
        &self.stores
    }
}

impl UnderStore for AllStores {
    forward_to_store!(of);

    fn read<'a>(&'a self, url: &'a str, fingerprint: &'a str, offset: u64, length: u64) -> UfsFuture<'a, Bytes> {
        if !self.knows(url) {
            return Box::pin(async {
                Err(UfsError::Refused { url: url.into(), reason: "it lies below no mount".into() })
            });
        }
        self.of(url).read(url, fingerprint, offset, length)
    }

    fn knows(&self, url: &str) -> bool {
        if writable::is(url) {
            return self.of(url).knows(url);
        }
        origin(url).is_some_and(|origin| lock(&self.origins).contains(&origin))
    }

    fn needs_mounts(&self, url: &str) -> bool {
        self.of(url).needs_mounts(url)
    }

    fn learn(&self, mounts: &[MountInfo]) -> bool {
        *lock(&self.origins) = mounts.iter().filter_map(|mount| origin(&mount.url)).collect();
        self.stores.learn(mounts)
    }
}

/// Adds what the environment says of an `s3://` mount, and has directories stored. What was given stays.
pub(crate) fn complete(mount: &mut MountInfo) {
    let MountOptions { options, secrets } = &mut mount.options;
    if writable::is(&mount.url) && !mount.read_only {
        options.entry(MountOptions::STORE_DIRECTORIES.into()).or_insert_with(|| "true".into());
    }
    let has_keys = options.keys().chain(secrets.keys()).any(|name| is_key(name));
    for (option, variable) in FROM_ENVIRONMENT.into_iter().filter(|_| mount.url.starts_with("s3://")) {
        match std::env::var(variable) {
            Ok(value) if is_key(option) && !has_keys => drop(secrets.insert(option.into(), Secret::new(value))),
            Ok(value) if !is_key(option) => drop(options.entry(option.into()).or_insert(value)),
            _ => {}
        }
    }
}

/// Refuses a local under-store that contains `path`.
pub(crate) fn require_outside(url: &str, path: &Path) -> Result {
    match writable::local_path(url) {
        Some(Ok(store)) if resolve(path).starts_with(resolve(Path::new(store))) => {
            Err(Error::Refused(format!("{} lies inside the under-store {store}; name one outside it", path.display())))
        }
        _ => Ok(()),
    }
}

/// Refuses options that would silently give weaker guarantees than their user asked for.
pub(crate) fn check_options(options: &MountOptions) -> Result {
    for (name, value) in &options.options {
        let expected = if MountOptions::WRITE_TYPE.contains(&&**name) {
            WriteType::of(value).is_none().then_some("ASYNC_THROUGH, CACHE_THROUGH, THROUGH or MUST_CACHE")
        } else if name.to_lowercase().contains("writetype") {
            return Err(Error::Refused(format!("`{name}` is no option; write {}", MountOptions::WRITE_TYPE[0])));
        } else if name.ends_with(".user.file.metadata.sync.interval") {
            let never = value.trim().strip_prefix('-').unwrap_or(value);
            property::duration(never).is_none().then_some("a time such as 30s, or -1 for never")
        } else {
            None
        };
        if let Some(expected) = expected {
            return Err(Error::Refused(format!("the option {name} cannot be `{value}`; write {expected}")));
        }
    }
    Ok(())
}

/// Refuses a mount whose options are wrong, or whose under-store cannot be listed from here.
pub(crate) async fn probe(mount: &MountInfo) -> Result {
    check_options(&mount.options)?;
    if !writable::is(&mount.url) && origin(&mount.url).is_none() {
        let known = "file://, s3://, oss://, cosn://, http:// or https://";
        return Err(Error::Refused(format!("cannot mount {}: write a URL that begins with {known}", mount.url)));
    }
    let stores = AllStores::default();
    stores.learn(std::slice::from_ref(mount));
    stores.probe(&mount.url).await.map_err(|error| {
        let hint = match &error {
            UfsError::Unsupported(why) if why.contains("needs the option") => {
                "; add --option NAME=VALUE. For s3:// set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or --option fs.s3.anonymous=true"
            }
            _ => "",
        };
        Error::Refused(format!("cannot mount {}: {error}{hint}", mount.url))
    })
}
