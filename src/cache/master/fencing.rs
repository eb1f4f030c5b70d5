//! Fences earlier leaders before this one changes an under-store.
//!
//! A leader makes its own folder, lists the others, confirms that it still leads, and only then takes the others away. So a deposed
//! leader never removes the folder of its successor, and every leader that has passed the confirmation has a folder in the listing
//! of the next one. No order of the terms is needed, which a restored journal would not have.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::persist::step;
use super::service::Service;
use super::state::{CONTESTED_MAX, Command, Part};
use super::term::Term;
use crate::base::lock;
use crate::rt::{chan, chance};
use crate::ufs::{Expendable, Mounted, TermFolder, WritableStore, writable};
use crate::wire::{FsError, FsResult, UfsRef};

/// How many contested objects go into one journal entry. A key has up to 1,024 bytes.
const CONTESTED_PER_ENTRY: usize = 200;

/// The calls that change under-stores. Only [`Service::open_store`] gives them out.
pub(super) struct Changes(Arc<Mounted>);

impl Changes {
    pub const fn new(stores: Arc<Mounted>) -> Self {
        Self(stores)
    }
}

/// An under-store that this leader may change.
pub(super) struct OpenStore<'a> {
    pub store: &'a dyn WritableStore,
    pub folder: TermFolder,
}

/// The folders of one term, by the URL of their store. A store that hangs holds up only its own lock.
#[derive(Default)]
pub(super) struct Folders(Mutex<BTreeMap<String, Arc<chan::Mutex<Option<TermFolder>>>>>);

impl Service {
    /// The under-store that holds `url`, with all earlier leaders fenced.
    pub(super) async fn open_store(&self, term: &Term, url: &str) -> FsResult<OpenStore<'_>> {
        let root = self.replica.read(|state, _| state.writable_store_of(url).map(str::to_owned));
        let root = root.ok_or_else(|| FsError::Invalid(format!("{url} lies in no writable under-store")))?;

        let own = lock(&term.folders.0).entry(root.clone()).or_default().clone();
        let mut own = own.lock().await;
        let folder = match own.take().filter(|folder| !folder.is_spoiled()) {
            Some(folder) => folder,
            None => Box::pin(self.claim(term, &root)).await?,
        };

        *own = Some(folder.clone());
        Ok(OpenStore { store: &*self.changes.0, folder })
    }

    /// An earlier leader began to destroy these versions. Only a bucket cannot refuse its late requests by their sender.
    pub(super) async fn contest(&self, term: &Term, open: &OpenStore<'_>, versions: &[Expendable]) -> FsResult<()> {
        if versions.is_empty() || writable::local_path(open.folder.store()).is_some() {
            return Ok(());
        }
        for version in versions {
            open.folder.contest(version);
        }

        if self.mirror(term).await? {
            let remembered = &versions[..versions.len().min(CONTESTED_MAX)];
            for part in remembered.chunks(CONTESTED_PER_ENTRY) {
                let objects = part
                    .iter()
                    .map(|version| UfsRef { url: version.url().into(), fingerprint: version.fingerprint().into() });
                self.journal(term, Command::Part(Part::Contest(objects.collect()))).await?;
            }
        }
        Ok(())
    }

    async fn claim(&self, term: &Term, root: &str) -> FsResult<TermFolder> {
        // Another cluster may write to the same store. A name is never used twice, or a fenced change could get through after all.
        let cluster = self.replica.read(|state, _| state.cluster().unwrap_or_default());
        let prefix = format!("{cluster:x}-term-");
        let folder = TermFolder::new(root, &format!("{prefix}{:016x}", chance::stream("folder").bits()));
        if writable::local_path(root).is_none() {
            for object in self.replica.read(|state, _| state.contested()) {
                folder.contest(&Expendable::shown(&object));
            }
            return Ok(folder);
        }

        self.tell_store_of_mounts();
        let others = step(0, self.changes.0.open_folder(&folder)).await?;
        self.confirm(term).await?;

        for other in others.iter().filter(|other| other.starts_with(&prefix)) {
            step(0, self.changes.0.take_away(&folder, other)).await?;
        }
        Ok(folder)
    }
}
