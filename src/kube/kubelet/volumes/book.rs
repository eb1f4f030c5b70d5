//! Which volumes the node's pods want, and how far each has come.
//!
//! Upstream's desired and actual state of the world for CSI volumes. Rules: a volume that must be attached is staged only
//! after the node's status has told that it is in use and that it is attached; it is in use from when a pod wants it until
//! it is unstaged. Pure; [`manager`](super::manager) does what it says.

use std::collections::{BTreeMap, BTreeSet};

use crate::csi::driver::CsiVolume;

/// What a volume waits for before it can be staged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// The node's status must name it in `volumesInUse`.
    Report,
    /// The node's status must name it in `volumesAttached`.
    Attach,
    /// Stage it, from this device if it has one.
    Stage(Option<String>),
    /// It is staged.
    Publish,
}

/// How far the staging of a volume has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Staging {
    Not,
    /// It may be mounted though nobody heard of it, for a pod that goes ends the mounting. Upstream's "uncertain".
    Begun,
    Done,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    volume: CsiVolume,
    attach: bool,
    staging: Staging,
    /// The volume as each pod has it. The name of its PersistentVolume is in the path of that pod's mount.
    users: BTreeMap<String, CsiVolume>,
}

/// The CSI volumes of one node.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct VolumeBook {
    entries: BTreeMap<String, Entry>,
    attached: BTreeMap<String, String>,
    reported: BTreeSet<String>,
}

impl VolumeBook {
    /// A pod wants a volume.
    pub fn want(&mut self, pod: &str, volume: &CsiVolume, attach: bool) {
        let new = || Entry { volume: volume.clone(), attach, staging: Staging::Not, users: BTreeMap::new() };
        let entry = self.entries.entry(volume.unique_name()).or_insert_with(new);

        // A kubelet that finds a volume cannot ask its driver yet, so it has only assumed this.
        entry.attach = attach;
        entry.users.insert(pod.to_owned(), volume.clone());
    }

    /// A kubelet that starts has found a staged volume and the pods that it is mounted in.
    pub fn found(&mut self, volume: &CsiVolume, attach: bool, pods: BTreeSet<String>) {
        let name = volume.unique_name();
        // Its predecessor has told, or it would not be staged.
        self.reported.insert(name.clone());

        let users = pods.into_iter().map(|pod| (pod, volume.clone())).collect();
        self.entries.insert(name, Entry { volume: volume.clone(), attach, staging: Staging::Done, users });
    }

    /// What comes next for a wanted volume.
    pub fn next(&self, name: &str) -> Option<Next> {
        let entry = self.entries.get(name)?;
        Some(match () {
            () if entry.staging == Staging::Done => Next::Publish,
            () if !entry.attach => Next::Stage(None),
            () if !self.reported.contains(name) => Next::Report,
            () => self.attached.get(name).map_or(Next::Attach, |device| Next::Stage(Some(device.clone()))),
        })
    }

    /// From now on it may be staged.
    pub fn begins(&mut self, name: &str) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.staging = Staging::Begun;
        }
    }

    /// It was staged.
    pub fn staged(&mut self, name: &str) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.staging = Staging::Done;
        }
    }

    /// What the API server has of the node's `volumesAttached`: name and device.
    pub fn attached(&mut self, attached: BTreeMap<String, String>) {
        self.attached = attached;
    }

    /// What the API server has taken of the node's `volumesInUse`.
    pub fn reported(&mut self, names: &[String]) {
        self.reported = names.iter().cloned().collect();
    }

    /// Whether the API server has taken all of them.
    pub fn is_reported(&self) -> bool {
        self.entries.iter().all(|(name, entry)| !entry.attach || self.reported.contains(name))
    }

    /// `volumesInUse`, sorted.
    pub fn in_use(&self) -> Vec<String> {
        self.entries.iter().filter(|(_, entry)| entry.attach).map(|(name, _)| name.clone()).collect()
    }

    /// The CSI volumes of a pod.
    pub fn of(&self, pod: &str) -> Vec<CsiVolume> {
        self.entries.values().filter_map(|entry| entry.users.get(pod).cloned()).collect()
    }

    /// A pod is done with a volume. The volume and whether it may be staged, if the pod was the last to use it: unstage it,
    /// then [`Self::unstaged`].
    pub fn release(&mut self, pod: &str, name: &str) -> Option<(CsiVolume, bool)> {
        let entry = self.entries.get_mut(name)?;
        entry.users.remove(pod);
        entry.users.is_empty().then(|| (entry.volume.clone(), entry.staging != Staging::Not))
    }

    /// Staged volumes that no pod wants.
    pub fn unused(&self) -> Vec<CsiVolume> {
        let unused = self.entries.values().filter(|entry| entry.staging == Staging::Done && entry.users.is_empty());
        unused.map(|entry| entry.volume.clone()).collect()
    }

    /// It was unstaged. If a pod has come to want it meanwhile it must be staged anew.
    pub(crate) fn unstaged(&mut self, name: &str) {
        match self.entries.get_mut(name) {
            Some(entry) if !entry.users.is_empty() => entry.staging = Staging::Not,
            _ => {
                self.entries.remove(name);
                // From now on a status may be sent that does not name it, and its answer be lost.
                self.reported.remove(name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn volume(handle: &str) -> CsiVolume {
        CsiVolume {
            driver: "disk".into(),
            handle: handle.into(),
            pv: format!("pv-{handle}"),
            attributes: BTreeMap::new(),
            read_only: false,
        }
    }

    #[test]
    fn a_disk_is_reported_then_attached_then_staged() {
        let (mut book, disk) = (VolumeBook::default(), volume("d"));
        let name = disk.unique_name();
        assert_eq!(book.next(&name), None);
        book.want("a", &disk, true);
        assert_eq!(book.next(&name), Some(Next::Report));
        book.attached([(name.clone(), "/dev/vdb".to_owned())].into());
        assert_eq!(book.next(&name), Some(Next::Report), "attached but not told to be in use: it may be detached yet");
        book.reported(&book.in_use());
        assert_eq!(book.next(&name), Some(Next::Stage(Some("/dev/vdb".into()))));
        book.attached(BTreeMap::new());
        assert_eq!(book.next(&name), Some(Next::Attach));
        book.begins(&name);
        book.staged(&name);
        assert_eq!(book.next(&name), Some(Next::Publish));
        book.want("b", &disk, true);
        assert_eq!(book.release("a", &name), None);
        assert_eq!(book.release("b", &name), Some((disk.clone(), true)));
        assert_eq!(book.in_use(), std::slice::from_ref(&name), "in use until it is unstaged");
        book.want("c", &disk, true);
        book.unstaged(&name);
        assert_eq!(book.next(&name), Some(Next::Attach), "staged anew, once it is attached");
        assert_eq!(book.release("c", &name), Some((disk.clone(), false)));
        book.want("d", &disk, true);
        book.begins(&name);
        assert_eq!(book.release("d", &name), Some((disk, true)), "nobody waited for the end, but it may be there");
    }

    #[test]
    fn what_is_staged_for_nobody_is_unused_until_a_pod_wants_it() {
        let (mut book, disk) = (VolumeBook::default(), volume("d"));
        book.found(&disk, true, BTreeSet::new());
        assert_eq!(book.unused(), std::slice::from_ref(&disk));
        book.want("a", &disk, true);
        assert_eq!(book.unused(), []);
        assert_eq!(book.next(&disk.unique_name()), Some(Next::Publish));
        assert_eq!(book.release("a", &disk.unique_name()), Some((disk.clone(), true)));
        book.unstaged(&disk.unique_name());
        assert_eq!((book.unused(), book.in_use()), (vec![], vec![]));
        book.want("b", &disk, true);
        assert_eq!(book.next(&disk.unique_name()), Some(Next::Report), "what was told before may be withdrawn");
        assert!(!book.is_reported());
    }

    #[test]
    fn a_pod_has_a_volume_under_the_name_by_which_it_wanted_it() {
        let mut book = VolumeBook::default();
        let disk = volume("d");
        let twin = CsiVolume { pv: "pv-twin".into(), ..disk.clone() };

        // The mount table does not tell the PersistentVolume of a disk that no pod has mounted.
        book.found(&CsiVolume { pv: String::new(), ..disk.clone() }, true, BTreeSet::new());
        book.want("a", &disk, true);
        book.want("b", &twin, true);

        assert_eq!(book.of("a"), [disk]);
        assert_eq!(book.of("b"), [twin]);
    }

    #[test]
    fn a_fuse_needs_no_attaching_and_is_never_in_use() {
        let (mut book, fuse) = (VolumeBook::default(), volume("f"));
        book.want("a", &fuse, false);
        assert_eq!(book.next(&fuse.unique_name()), Some(Next::Stage(None)));
        assert_eq!(book.in_use(), [""; 0]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// In use is what some pod wants or what is still staged, against sets kept by hand.
        #[test]
        fn in_use_is_wanted_or_staged(steps in prop::collection::vec((0u8..4, 0usize..3, 0usize..2), 1..60)) {
            let mut book = VolumeBook::default();
            let mut wanted: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
            let mut held: BTreeSet<String> = BTreeSet::new();
            for (what, pod, disk) in steps {
                let (pod, disk) = (format!("p{pod}"), volume(&format!("d{disk}")));
                let name = disk.unique_name();
                let users = wanted.entry(name.clone()).or_default();
                match what {
                    0 => {
                        book.want(&pod, &disk, true);
                        users.insert(pod);
                        held.insert(name);
                    }
                    1 => {
                        let was = users.remove(&pod);
                        let last = book.release(&pod, &name).is_some();
                        prop_assert!(!was || last == users.is_empty());
                    }
                    2 => book.staged(&name),
                    _ if users.is_empty() => {
                        book.unstaged(&name);
                        held.remove(&name);
                    }
                    _ => {}
                }
                prop_assert_eq!(book.in_use(), held.iter().cloned().collect::<Vec<_>>());
            }
        }
    }
}
