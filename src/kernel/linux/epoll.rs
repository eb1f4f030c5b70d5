//! `epoll`, `poll` and `select`.
//!
//! As in Linux, a change of an object puts its entry on a list, and a wait looks only at that list. A level-triggered entry stays on it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Wake, Waker};
use std::time::Duration;

use libc::{EPOLLERR, EPOLLET, EPOLLHUP, EPOLLIN, EPOLLONESHOT};
use stormglass_lab::base::lock;

use super::copies::Copies;
use super::descriptor::{Description, LIMIT, Object};
use super::fs::{Directory, File, FixedFile};
use super::pipe::when;
use super::process::Process;
use super::wait::WaitQueue;
use super::{Errno, INVALID, Result, require};
use crate::real::{Arg, Ptr};

/// Of the packed `struct epoll_event`.
const EVENT_SIZE: usize = 12;
/// Reported whether asked for or not.
const ALWAYS: i32 = EPOLLERR | EPOLLHUP;

/// The descriptor, and the address of its description.
type Key = (i32, usize);

/// The entries to look at, oldest first.
#[derive(Default)]
struct Changed {
    keys: Mutex<VecDeque<Key>>,
    waiters: WaitQueue,
}

/// The waker of one entry.
struct Mark(Key, Arc<Changed>);

impl Wake for Mark {
    fn wake(self: Arc<Self>) {
        let mut keys = lock(&self.1.keys);
        if !keys.contains(&self.0) {
            keys.push_back(self.0);
        }
        drop(keys);
        self.1.waiters.wake();
    }
}

struct Entry {
    description: Weak<Description>,
    /// None after a one-shot entry has fired.
    interest: Cell<Option<i32>>,
    data: u64,
    waker: Waker,
}

impl Entry {
    fn events(&self) -> i32 {
        let watched = self.description.upgrade().zip(self.interest.get());
        watched.map_or(0, |(description, interest)| description.object.events(&self.waker) & (interest | ALWAYS))
    }
}

#[derive(Default)]
struct Epoll {
    entries: RefCell<BTreeMap<Key, Entry>>,
    changed: Arc<Changed>,
}

impl Epoll {
    /// Whether it watches that description, also through other instances.
    fn reaches(&self, target: &Rc<Description>) -> bool {
        let reaches = |watched: Rc<Description>| {
            Rc::ptr_eq(&watched, target) || watched.object_as().is_some_and(|inner: &Self| inner.reaches(target))
        };
        self.entries.borrow().values().filter_map(|entry| entry.description.upgrade()).any(reaches)
    }

    /// Writes at most `most` events.
    fn collect(&self, into: Ptr, most: usize) -> Result {
        let (entries, mut found) = (self.entries.borrow(), Vec::new());
        let listed = lock(&self.changed.keys).len();
        for _ in 0..listed {
            let Some(key) = (found.len() < most * EVENT_SIZE).then(|| lock(&self.changed.keys).pop_front()).flatten()
            else {
                break;
            };
            let Some((entry, events)) = entries.get(&key).map(|entry| (entry, entry.events())) else { continue };
            if events == 0 {
                continue;
            }
            found.extend(events.to_ne_bytes().into_iter().chain(entry.data.to_ne_bytes()));
            match entry.interest.get().unwrap_or_default() {
                interest if interest & EPOLLONESHOT != 0 => entry.interest.set(None),
                interest if interest & EPOLLET == 0 => entry.waker.wake_by_ref(),
                _ => {}
            }
        }
        into.write_bytes(&found).map(|()| found.len() / EVENT_SIZE)
    }
}

impl Object for Epoll {
    fn events(&self, waker: &Waker) -> i32 {
        self.changed.waiters.add(waker);
        let (keys, entries) = (lock(&self.changed.keys).clone(), self.entries.borrow());
        when(keys.iter().filter_map(|key| entries.get(key)).any(|entry| entry.events() != 0), EPOLLIN)
    }

    /// An edge that has been reported comes once more, which any program must expect.
    fn copy(&self, into: &Process, copies: &mut Copies) -> Option<Box<dyn Object>> {
        let copy = Self::default();

        for ((fd, _), original) in self.entries.borrow().iter() {
            let Some(watched) = original.description.upgrade() else { continue };
            let watched = watched.copy(into, copies)?;

            let key = (*fd, Rc::as_ptr(&watched).addr());
            let waker = Waker::from(Arc::new(Mark(key, copy.changed.clone())));
            waker.wake_by_ref();

            let interest = original.interest.clone();
            let entry = Entry { description: Rc::downgrade(&watched), interest, data: original.data, waker };
            copy.entries.borrow_mut().insert(key, entry);
        }
        Some(Box::new(copy))
    }
}

/// A timeout in milliseconds; none if it is negative.
pub fn millis(timeout: Arg) -> Option<Duration> {
    u64::try_from(timeout.int()).ok().map(Duration::from_millis)
}

impl Process {
    pub fn epoll_create(&self, flags: i32) -> Result {
        self.files.add(Epoll::default(), flags | libc::O_RDWR)
    }

    pub fn epoll_ctl(&self, epoll: Arg, operation: i32, fd: Arg, event: Ptr) -> Result {
        let (own, description) = (self.files.get(epoll)?, self.files.get(fd)?);
        require(
            description.object_as::<File>().is_none()
                && description.object_as::<FixedFile>().is_none()
                && description.object_as::<Directory>().is_none(),
            libc::EPERM,
        )?;
        let epoll: &Epoll = own.object_as().filter(|_| !Rc::ptr_eq(&own, &description)).ok_or(INVALID)?;
        require(description.object_as().is_none_or(|inner: &Epoll| !inner.reaches(&own)), libc::ELOOP)?;
        let (key, mut entries) = ((fd.int(), Rc::as_ptr(&description).addr()), epoll.entries.borrow_mut());
        let waker = match (operation, entries.get(&key)) {
            (libc::EPOLL_CTL_ADD, Some(_)) => return Err(Errno(libc::EEXIST)),
            (libc::EPOLL_CTL_ADD, None) => {
                // The entries of closed descriptors with this number.
                let closed =
                    entries.extract_if((key.0, 0)..(key.0 + 1, 0), |_, entry| entry.description.strong_count() == 0);
                closed.for_each(drop);
                Arc::new(Mark(key, epoll.changed.clone())).into()
            }
            (libc::EPOLL_CTL_MOD, Some(entry)) => entry.waker.clone(),
            (libc::EPOLL_CTL_DEL, Some(_)) => {
                lock(&epoll.changed.keys).retain(|listed| *listed != key);
                return Ok(entries.remove(&key).map_or(0, |_| 0));
            }
            (libc::EPOLL_CTL_MOD | libc::EPOLL_CTL_DEL, None) => return Err(Errno(libc::ENOENT)),
            _ => return Err(INVALID),
        };
        let [interest, low, high] = event.read::<[u32; 3]>()?;
        let (interest, data) = (Cell::new(Some(interest as i32)), u64::from(low) | u64::from(high) << 32);
        let entry = Entry { description: Rc::downgrade(&description), interest, data, waker };
        if entry.events() != 0 {
            entry.waker.wake_by_ref();
        }
        entries.insert(key, entry);
        Ok(0)
    }

    /// Whether it is an epoll instance, and a wait would have nothing to look at.
    pub(super) fn is_empty_epoll(&self, fd: i32) -> bool {
        let Ok(description) = self.files.by_number(fd) else { return false };
        description.object_as().is_some_and(|epoll: &Epoll| lock(&epoll.changed.keys).is_empty())
    }

    pub async fn epoll_wait(&self, epoll: Arg, into: Ptr, most: i32, limit: Option<Duration>) -> Result {
        let description = self.files.get(epoll)?;
        let epoll: &Epoll = description.object_as().filter(|_| most > 0).ok_or(INVALID)?;
        self.wait_for_events(limit, |waker| {
            let count = epoll.collect(into, most as usize);
            (count == Ok(0)).then(|| epoll.changed.waiters.add(waker));
            count
        })
        .await
    }

    /// `poll` and `ppoll`. Their events have the numbers of `epoll`'s.
    pub async fn poll(&self, list: Ptr, len: usize, limit: Option<Duration>) -> Result {
        require(len <= LIMIT as usize, libc::EINVAL)?;
        let mut entries = list.read_all::<[u16; 4]>(len)?;
        let count = self.wait_for_events(limit, |waker| {
            for [low, high, interest, events] in &mut entries {
                let fd = (u32::from(*low) | u32::from(*high) << 16) as i32;
                *events = match self.files.by_number(fd) {
                    Ok(description) => description.object.events(waker) & (i32::from(*interest) | ALWAYS),
                    Err(_) => when(fd >= 0, libc::POLLNVAL.into()),
                } as u16;
            }
            Ok(entries.iter().filter(|[.., events]| *events != 0).count())
        });
        let count = count.await?;
        list.write_bytes(&Vec::from_iter(entries.iter().flatten().flat_map(|half| half.to_ne_bytes()))).map(|()| count)
    }

    /// `select` and `pselect6`. `unit` is that of the timeout's fraction, in nanoseconds; the time that is left is written there.
    pub async fn select(&self, count: i32, sets: [Arg; 3], timeout: Ptr, unit: u64) -> Result {
        const EVENTS: [i32; 3] = [EPOLLIN | ALWAYS, libc::EPOLLOUT | EPOLLERR, libc::EPOLLPRI];
        require((0..=LIMIT).contains(&count), libc::EINVAL)?;
        let (words, began) = ((count as usize).div_ceil(64), self.clock(false));
        let mut wanted = Vec::new();
        for (index, set) in sets.iter().enumerate().filter(|(_, set)| **set != Arg::ZERO) {
            let bits = set.ptr().read_all::<u64>(words)?;
            for fd in (0..count as usize).filter(|fd| bits[fd / 64] >> (fd % 64) & 1 == 1) {
                wanted.push((index, fd, self.files.by_number(fd as i32)?, false));
            }
        }
        let limit = timeout.given().map(Ptr::read::<[u64; 2]>).transpose()?;
        require(limit.iter().flatten().all(|part| *part as i64 >= 0), libc::EINVAL)?;
        let limit = limit.map(|[seconds, part]| {
            Duration::from_secs(seconds).saturating_add(Duration::from_nanos(part.saturating_mul(unit)))
        });
        let ready = self.wait_for_events(limit, |waker| {
            wanted
                .iter_mut()
                .for_each(|(index, _, open, ready)| *ready = open.object.events(waker) & EVENTS[*index] != 0);
            Ok(wanted.iter().filter(|(.., ready)| *ready).count())
        });
        let (ready, left) = (ready.await, limit.unwrap_or_default().saturating_sub(self.clock(false) - began));
        timeout.give([left.as_secs(), u64::from(left.subsec_nanos()) / unit])?;
        for (index, set) in sets.iter().enumerate().filter(|(_, set)| ready.is_ok() && **set != Arg::ZERO) {
            let mut bits = vec![0; 8 * words];
            wanted
                .iter()
                .filter(|(own, .., ready)| *own == index && *ready)
                .for_each(|(_, fd, ..)| bits[fd / 8] |= 1 << (fd % 8));
            set.ptr().write_bytes(&bits)?;
        }
        ready
    }

    /// Repeats `count` until it finds events, or the time is over.
    async fn wait_for_events(&self, limit: Option<Duration>, mut count: impl FnMut(&Waker) -> Result) -> Result {
        if limit == Some(Duration::ZERO) {
            return count(Waker::noop());
        }
        let found = poll_fn(|cx| match count(cx.waker()) {
            Ok(0) => {
                self.kernel.world.waiting_for("an event of its descriptors");
                Poll::Pending
            }
            other => Poll::Ready(other),
        });
        self.within(limit, found).await?.unwrap_or(Ok(0))
    }
}
