//! Changes a store as a leader does, for the tests of the stores themselves.

use bytes::Bytes;
use stormglass_cache::ufs::{
    Expendable, Modes, Removal, Target, Temporary, TermFolder, UfsEntry, UfsError, UfsResult, UnderStore, WritableStore,
};

pub struct Leader<'a> {
    reads: &'a dyn UnderStore,
    pub store: &'a dyn WritableStore,
    pub folder: TermFolder,
}

impl<'a> Leader<'a> {
    /// Opens the folder `name` in the store at `root`, and takes all others away.
    pub async fn of(reads: &'a dyn UnderStore, root: &str, name: &str) -> UfsResult<Self> {
        let store = reads.writable(root).ok_or_else(|| UfsError::Unsupported(format!("{root} is read-only")))?;
        let folder = TermFolder::new(root, name);

        for other in store.open_folder(&folder).await? {
            store.take_away(&folder, &other).await?;
        }
        Ok(Self { reads, store, folder })
    }

    /// The place of whatever `url` holds now.
    pub async fn target(&self, url: &str) -> UfsResult<Target> {
        match self.reads.stat(url).await {
            Ok(found) => Ok(Target::Over(Expendable::recognized(url, &found))),
            Err(UfsError::NotFound(_)) => Ok(Target::Free(url.into())),
            Err(error) => Err(error),
        }
    }

    pub async fn upload(&self, content: Bytes) -> UfsResult<Temporary> {
        let upload = Temporary::new(&format!("{}/.alluxio_ufs_persistence/test", self.folder.store()))?;
        let mut writer = self.store.create(&self.folder, &upload, content.len() as u64, None).await?;
        for start in (0..content.len()).step_by(3_000_000) {
            writer.write(content.slice(start..content.len().min(start + 3_000_000))).await?;
        }
        writer.close().await.map(|_| upload)
    }

    pub async fn put(&self, url: &str, content: Bytes) -> UfsResult<UfsEntry> {
        let place = self.target(url).await?;
        let upload = self.upload(content).await?;
        self.store.land(&self.folder, &upload, &place, &Modes::default()).await
    }

    pub async fn copy(&self, from: &str, to: &str) -> UfsResult<UfsEntry> {
        self.store.copy(&self.folder, from, &self.target(to).await?).await
    }

    pub async fn remove_version(&self, version: Expendable) -> UfsResult<Removal> {
        Ok(self.store.remove(&self.folder, &[version]).await?.remove(0))
    }

    /// Removes whatever `url` holds now.
    pub async fn remove(&self, url: &str) -> UfsResult<()> {
        match self.target(url).await? {
            Target::Over(version) => self.remove_version(version).await.map(drop),
            Target::Free(_) => Ok(()),
        }
    }

    /// Moves a file as a bucket can.
    pub async fn relocate(&self, from: &str, to: &str) -> UfsResult<()> {
        self.copy(from, to).await?;
        self.remove(from).await
    }
}
