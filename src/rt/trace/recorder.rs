//! Takes every event: hashes it, keeps the last ones, and writes them out if asked.

use std::cell::OnceCell;
use std::collections::VecDeque;
use std::io::{self, Write};

use super::hash::{Digest, Rolling};
use super::{Event, Kind};
use crate::base::{HostId, SimTime};

/// Events kept in memory for the report of a failing run; turns of tasks are not among them.
pub const RING: usize = 512;

/// Hears of every event that holds a text of somebody's. It must not ask the world anything.
pub type Listener = Box<dyn FnMut(&Event)>;

/// Hears of every event that [`Awaited`] can match, with the name of its host. It must not ask the world anything.
pub type Tap = Box<dyn FnMut(&Event, Option<&str>)>;

/// Something to look out for: what a line of the trace says after its time and host. Turns of tasks are not looked at,
/// since there are too many. For the same reason, the lines of the network need a text that begins with `net `.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Awaited {
    /// A part of the line; `*` stands for anything.
    pub says: String,
    /// Where; anywhere if that is not said.
    pub hosts: Option<Vec<HostId>>,
}

impl Awaited {
    fn fits(&self, line: &str) -> bool {
        let part_after = |at: usize, part: &str| Some(at + line.get(at..)?.find(part)? + part.len());
        let has = |pattern: &str| pattern.split('*').try_fold(0, part_after).is_some();

        // The line is masked, and the pattern may spell out a value that counts as a secret.
        has(&self.says) || line.contains("${") && has(&super::secrets::masked(&self.says))
    }

    /// Whether this event is awaited.
    #[doc(hidden)]
    pub fn matches(&self, event: &Event) -> bool {
        Self::first(std::slice::from_ref(self), event, &[]).is_some()
    }

    /// The first of them that an event is. `names` are those of the hosts, as a written trace has them.
    fn first(all: &[Self], event: &Event, names: &[String]) -> Option<usize> {
        if all.is_empty() || matches!(event.kind, Kind::Poll(_) | Kind::Spawn(..) | Kind::End(_)) {
            return None;
        }
        let here = |hosts: &Vec<HostId>| event.host.is_some_and(|host| hosts.contains(&host));
        // A line is written only where one of them looks.
        let line = OnceCell::new();
        let is_of_network = matches!(event.kind, Kind::Net { .. });
        let write = || std::fmt::from_fn(|f| event.kind.say(f, &|host| name_of(host, names))).to_string();
        let fits = |one: &Self| (!is_of_network || one.says.starts_with("net ")) && one.fits(line.get_or_init(write));
        all.iter().position(|one| one.hosts.as_ref().is_none_or(here) && fits(one))
    }
}

fn name_of(host: HostId, names: &[String]) -> String {
    names.get(host.0 as usize).cloned().unwrap_or_else(|| host.to_string())
}

/// The trace of one run.
pub struct Recorder {
    hash: Rolling,
    count: u64,
    ring: VecDeque<Event>,
    /// Names of hosts, by number.
    names: Vec<String>,
    out: Option<Box<dyn Write>>,
    listener: Option<Listener>,
    tap: Option<Tap>,
    /// As `tap`, for every event.
    surveyor: Option<Tap>,
    awaited: Vec<Awaited>,
    came: Option<usize>,
    written: u64,
    failed: Option<io::Error>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self::new(None)
    }
}

impl Recorder {
    /// A new trace, also written to `out` line by line.
    pub fn new(out: Option<Box<dyn Write>>) -> Self {
        let ring = VecDeque::with_capacity(RING);
        Self {
            hash: Rolling::default(),
            count: 0,
            ring,
            names: Vec::new(),
            out,
            listener: None,
            tap: None,
            surveyor: None,
            awaited: Vec::new(),
            came: None,
            written: 0,
            failed: None,
        }
    }

    /// Calls a host by its name from now on.
    pub fn name(&mut self, host: HostId, name: &str) {
        let at = host.0 as usize;
        if self.names.len() <= at {
            self.names.resize(at + 1, String::new());
        }
        self.names[at] = name.into();
    }

    /// Tells `listener` of all texts from now on.
    pub fn listen(&mut self, listener: Listener) {
        self.listener = Some(listener);
    }

    /// With a tap, which changes nothing in the run.
    #[must_use]
    pub fn tapped(self, tap: Option<Tap>) -> Self {
        Self { tap, ..self }
    }

    /// With a tap that hears of every event.
    #[doc(hidden)]
    #[must_use]
    pub fn surveyed(self, surveyor: Option<Tap>) -> Self {
        Self { surveyor, ..self }
    }

    /// Looks out for the first of these from now on.
    pub fn look_out(&mut self, awaited: Vec<Awaited>) {
        (self.awaited, self.came) = (awaited, None);
    }

    /// Which of what was looked out for has come.
    pub const fn came(&self) -> Option<usize> {
        self.came
    }

    /// Adds one event.
    #[inline]
    pub fn record(&mut self, at: SimTime, host: Option<HostId>, mut kind: Kind) {
        super::secrets::mask_event(&mut kind);
        let event = Event { at, host, kind };
        event.feed(&mut self.hash);
        self.count += 1;
        if self.out.is_some() {
            self.write(&event);
        }
        if self.came.is_none() {
            self.came = Awaited::first(&self.awaited, &event, &self.names);
        }
        if let (Some(listener), Kind::Boot(..) | Kind::Log { .. } | Kind::Harness { .. }) =
            (&mut self.listener, &event.kind)
        {
            listener(&event);
        }
        if let Some(surveyor) = &mut self.surveyor {
            surveyor(&event, host.and_then(|host| self.names.get(host.0 as usize)).map(String::as_str));
        }
        // Turns of tasks are most of a trace and tell a reader least.
        if !matches!(event.kind, Kind::Poll(_) | Kind::Spawn(..) | Kind::End(_)) {
            if let Some(tap) = self.tap.as_mut().filter(|_| !matches!(event.kind, Kind::Net { .. })) {
                tap(&event, host.and_then(|host| self.names.get(host.0 as usize)).map(String::as_str));
            }
            if self.ring.len() == RING {
                self.ring.pop_front();
            }
            self.ring.push_back(event);
        }
    }

    #[cold]
    fn write(&mut self, event: &Event) {
        let line = format!("{}\n", event.named(|host| name_of(host, &self.names)));
        self.written += line.len() as u64;
        if let Some(Err(error)) = self.out.as_mut().map(|out| out.write_all(line.as_bytes())) {
            // Writing stops, the run goes on; the caller asks at the end.
            self.out = None;
            self.failed = Some(error);
        }
    }

    /// The hash of all events so far.
    pub fn digest(&self) -> Digest {
        self.hash.digest()
    }

    /// How many events there were.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Bytes written to the file.
    pub fn written(&self) -> u64 {
        self.written
    }

    /// The last events but for turns of tasks, oldest first.
    pub fn recent(&self) -> impl Iterator<Item = &Event> {
        self.ring.iter()
    }

    /// Ends the file.
    ///
    /// # Errors
    /// The first write that failed, or the flush.
    pub fn finish(&mut self) -> io::Result<()> {
        if let Some(error) = self.failed.take() {
            return Err(error);
        }
        self.out.take().map_or(Ok(()), |mut out| out.flush())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use super::*;
    use crate::base::{ProcessId, TaskId};

    #[test]
    fn the_ring_is_bounded_and_the_hash_sees_all() {
        let mut r = Recorder::default();
        let mut before = r.digest();
        for n in 0..RING as u64 * 2 {
            r.record(SimTime(n), None, Kind::Exit(ProcessId(n as u32), "killed"));
            assert_ne!(r.digest(), before);
            before = r.digest();
        }
        assert_eq!(r.recent().count(), RING);
        assert_eq!(r.recent().next().map(|e| e.at), Some(SimTime(RING as u64)));
        assert_eq!(r.count(), RING as u64 * 2);
    }

    #[test]
    fn a_failing_file_is_told_at_the_end() {
        struct Full;
        impl Write for Full {
            fn write(&mut self, _: &[u8]) -> io::Result<usize> {
                Err(io::ErrorKind::StorageFull.into())
            }
            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        let mut r = Recorder::new(Some(Box::new(Full)));
        r.record(SimTime(1), None, Kind::Poll(TaskId(1)));
        r.record(SimTime(2), None, Kind::Poll(TaskId(1)));
        assert_eq!(r.finish().map_err(|e| e.kind()), Err(io::ErrorKind::StorageFull));
    }

    #[test]
    fn what_is_looked_out_for_comes_once_and_where_it_should() {
        let mut r = Recorder::default();
        let sync = |file: &str| Kind::Disk { what: "sync", file: file.into(), bytes: 0 };
        let on = |says: &str, hosts| Awaited { says: says.into(), hosts };
        r.look_out(vec![
            on("kill", None),
            on("disk sync*journal*log", Some(vec![HostId(2)])),
            on("sync", Some(vec![])),
        ]);
        r.record(SimTime(1), Some(HostId(1)), sync("/journal/log"));
        r.record(SimTime(2), Some(HostId(2)), sync("/cache"));
        assert_eq!(r.came(), None);
        r.record(SimTime(3), Some(HostId(2)), sync("/journal/log"));
        r.record(SimTime(3), Some(HostId(2)), Kind::Exit(ProcessId(1), "killed"));
        assert_eq!(r.came(), Some(1));
        r.look_out(vec![]);
        assert_eq!(r.came(), None);
    }

    #[test]
    fn a_listener_hears_texts_and_nothing_else() {
        let heard: Rc<RefCell<Vec<String>>> = Rc::default();
        let mut r = Recorder::default();
        let own = heard.clone();
        r.listen(Box::new(move |event| own.borrow_mut().push(event.to_string())));
        r.record(SimTime(1), None, Kind::Poll(TaskId(1)));
        r.record(SimTime(2), None, Kind::Log { level: "INFO", target: "raft".into(), message: "leads".into() });
        r.record(SimTime(3), None, Kind::Harness { what: "step", text: "wait 1s".into() });
        assert_eq!(heard.borrow().len(), 2);
        assert!(heard.borrow()[0].contains("leads"), "{heard:?}");
    }
}
