//! inotify, for the changes that guests make.
//!
//! Differs: opening and listing a directory are no events, and `IN_DELETE_SELF` does not wait for the file's last close.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};
use std::task::Waker;

use stormglass_lab::world::disk::FileId;

use super::layers::Node;
use super::path::{Place, bytes_of, parent};
use crate::linux::descriptor::Object;
use crate::linux::pipe::when;
use crate::linux::process::Process;
use crate::linux::wait::WaitQueue;
use crate::linux::{INVALID, Kernel, Result, require};
use crate::real::Arg;

/// `fs.inotify.max_queued_events`.
const MOST_EVENTS: usize = 16_384;
/// Of `struct inotify_event` before the name.
const HEAD: usize = 16;

#[derive(Clone, Copy)]
struct Watch {
    number: i32,
    mask: u32,
}

#[derive(Default)]
struct Inotify {
    watches: RefCell<BTreeMap<FileId, Watch>>,
    last_number: Cell<i32>,
    events: RefCell<VecDeque<Vec<u8>>>,
    queue: WaitQueue,
}

/// All instances.
#[derive(Default)]
pub struct Watchers(RefCell<Vec<Weak<Inotify>>>);

impl Watchers {
    fn all(&self) -> Vec<Rc<Inotify>> {
        self.0.borrow_mut().retain(|instance| instance.strong_count() > 0);
        self.0.borrow().iter().filter_map(Weak::upgrade).collect()
    }

    fn report(&self, watched: FileId, mask: u32, cookie: u32, name: &str) {
        for instance in self.all() {
            instance.report(watched, mask, cookie, name);
        }
    }
}

fn encode(number: i32, mask: u32, cookie: u32, name: &str) -> Vec<u8> {
    let mut name = bytes_of(name);
    if !name.is_empty() {
        name.resize((name.len() + 1).next_multiple_of(HEAD), 0);
    }

    let mut event = [number as u32, mask, cookie, name.len() as u32].map(u32::to_ne_bytes).concat();
    event.extend(name);
    event
}

impl Inotify {
    fn push(&self, mut event: Vec<u8>) {
        let mut events = self.events.borrow_mut();
        if events.len() >= MOST_EVENTS {
            event = encode(-1, libc::IN_Q_OVERFLOW, 0, "");
        }

        if events.back() != Some(&event) {
            events.push_back(event);
        }
        self.queue.wake();
    }

    fn report(&self, watched: FileId, mask: u32, cookie: u32, name: &str) {
        let Some(watch) = self.watches.borrow().get(&watched).copied() else { return };
        let is_wanted = watch.mask & mask & libc::IN_ALL_EVENTS != 0;

        if is_wanted {
            self.push(encode(watch.number, mask, cookie, name));
        }
        if mask == libc::IN_DELETE_SELF || is_wanted && watch.mask & libc::IN_ONESHOT != 0 {
            self.remove(watched);
        }
    }

    fn remove(&self, watched: FileId) {
        if let Some(watch) = self.watches.borrow_mut().remove(&watched) {
            self.push(encode(watch.number, libc::IN_IGNORED, 0, ""));
        }
    }
}

impl Object for Rc<Inotify> {
    fn events(&self, waker: &Waker) -> i32 {
        self.queue.add(waker);
        when(!self.events.borrow().is_empty(), libc::EPOLLIN)
    }

    fn read(&self, _: &Process, into: &mut [u8]) -> Result {
        let mut events = self.events.borrow_mut();
        require(!events.is_empty(), libc::EAGAIN)?;

        let mut count = 0;
        while let Some(event) = events.pop_front_if(|event| count + event.len() <= into.len()) {
            into[count..count + event.len()].copy_from_slice(&event);
            count += event.len();
        }
        require(count > 0, libc::EINVAL).map(|()| count)
    }

    fn available(&self) -> Result {
        Ok(self.events.borrow().iter().map(Vec::len).sum())
    }
}

impl Node {
    pub(super) const fn event_flag(&self) -> u32 {
        if self.is_directory() { libc::IN_ISDIR } else { 0 }
    }
}

impl Kernel {
    /// Reports an event of a file to its own watches, and to those of its directory.
    pub(super) fn notify(&self, file: FileId, mask: u32) {
        for instance in self.watchers.all() {
            let watches = instance.watches.borrow().clone();
            for (directory, _) in watches.into_iter().filter(|(_, watch)| watch.mask & mask != 0) {
                if let Some(name) = self.page_cache().name_in(directory, file) {
                    instance.report(directory, mask, 0, &name);
                }
            }
            instance.report(file, mask, 0, "");
        }
    }

    /// `node` is the file as it was before it lost a name.
    pub(super) fn notify_unlinked(&self, node: &Node) {
        if !node.is_directory() {
            self.watchers.report(node.id, libc::IN_ATTRIB, 0, "");
        }
        if node.links <= 1 {
            self.watchers.report(node.id, libc::IN_DELETE_SELF, 0, "");
        }
    }
}

impl Process {
    /// Reports the change of a name to the watches of its directory.
    pub(super) fn notify_name(&self, path: &str, mask: u32, cookie: u32) {
        if let Ok(directory) = self.node_at(parent(path)) {
            self.kernel.watchers.report(directory.id, mask, cookie, path.rsplit('/').next().unwrap_or_default());
        }
    }

    pub(super) fn notify_moved(&self, [from, to]: [&str; 2], moved: &Node, replaced: Option<&Node>) {
        let cookie = self.files.next_inode();
        self.notify_name(from, libc::IN_MOVED_FROM | moved.event_flag(), cookie);
        self.notify_name(to, libc::IN_MOVED_TO | moved.event_flag(), cookie);
        self.kernel.watchers.report(moved.id, libc::IN_MOVE_SELF, 0, "");

        if let Some(replaced) = replaced {
            self.kernel.notify_unlinked(replaced);
        }
    }

    pub fn inotify_init(&self, flags: i32) -> Result {
        let instance = Rc::<Inotify>::default();
        self.kernel.watchers.0.borrow_mut().push(Rc::downgrade(&instance));
        self.files.add(instance, flags)
    }

    pub fn inotify_add_watch(&self, fd: Arg, place: Place, mask: u32) -> Result {
        let description = self.files.get(fd)?;
        let instance: &Rc<Inotify> = description.object_as().filter(|_| mask != 0).ok_or(INVALID)?;

        let path = self.resolve(place, mask & libc::IN_DONT_FOLLOW == 0)?;
        let node = self.node_at(&path)?;
        require(node.is_directory() || mask & libc::IN_ONLYDIR == 0, libc::ENOTDIR)?;
        if self.on_disk(&path).is_none() {
            self.ignore("`inotify_add_watch` on files from the kubelet")?;
        }

        // A file of the image would get another inode at its first change.
        let watched = self.to_change(&path).and_then(|_| self.copy_up(&path)).map_or(node.id, |copy| copy.id);
        let mut watches = instance.watches.borrow_mut();
        require(mask & libc::IN_MASK_CREATE == 0 || !watches.contains_key(&watched), libc::EEXIST)?;

        let watch = watches.entry(watched).or_insert_with(|| {
            instance.last_number.update(|last| last + 1);
            Watch { number: instance.last_number.get(), mask }
        });
        watch.mask = if mask & libc::IN_MASK_ADD == 0 { mask } else { watch.mask | mask };
        Ok(watch.number as usize)
    }

    pub fn inotify_rm_watch(&self, fd: Arg, number: i32) -> Result {
        let description = self.files.get(fd)?;
        let instance: &Rc<Inotify> = description.object_as().ok_or(INVALID)?;

        let watched = instance.watches.borrow().iter().find(|(_, watch)| watch.number == number).map(|(id, _)| *id);
        instance.remove(watched.ok_or(INVALID)?);
        Ok(0)
    }
}
