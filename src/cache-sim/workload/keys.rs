//! An operator who changes the key of a bucket under load: makes a new one, runs `fs updateMount`, and revokes the one before.

use std::sync::{Arc, Mutex};

use stormglass_cache::client::FileSystemClient;
use stormglass_cache::ufs::bucket::Scheme;
use stormglass_cache::wire::master::Admin;
use stormglass_cache::wire::{FsResult, MountOptions};

use crate::base::{Secret, lock};
use crate::oracle::deadlines::SHORT;
use crate::rt::time::Instant;
use stormglass_cache_peers::s3::S3Server;

pub(crate) struct Keys {
    server: Arc<S3Server>,
    scheme: Scheme,
    point: String,
    /// The key to revoke next. The scenario's own stays, because other mounts may use it.
    last: Mutex<Option<String>>,
}

impl Keys {
    pub fn new(server: Arc<S3Server>, scheme: Scheme, point: String) -> Self {
        Self { server, scheme, point, last: Mutex::default() }
    }

    pub(super) async fn change(&self, client: &FileSystemClient, number: u64) -> FsResult<()> {
        let names = match self.scheme {
            Scheme::Oss => ["fs.oss.accessKeyId", "fs.oss.accessKeySecret"],
            Scheme::Cosn => ["fs.cosn.userinfo.secretId", "fs.cosn.userinfo.secretKey"],
            Scheme::S3 => ["fs.s3.accessKeyId", "fs.s3.accessKeySecret"],
        };
        let (id, secret) = (format!("made-up-id-{number}"), Secret::new(format!("made-up-key-{number}")));
        self.server.set_key(&id, Some(secret.clone()));
        let secrets = [(names[0].into(), Secret::new(&id)), (names[1].into(), secret)].into();
        let (options, began) = (MountOptions { secrets, ..MountOptions::default() }, Instant::now());
        client.admin(Admin::UpdateMount { path: self.point.clone(), options }, client.deadline()).await?;
        // An attempt that timed out can arrive after the next change, so its key is never revoked.
        let revoked = std::mem::replace(&mut *lock(&self.last), (began.elapsed() < SHORT).then_some(id));
        revoked.into_iter().for_each(|id| self.server.set_key(&id, None));
        Ok(())
    }
}
