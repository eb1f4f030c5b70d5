//! Standard output and standard error: each line goes to the log of its host.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use stormglass_lab::__private::masked;
use stormglass_lab::base::{HostId, lock};
use stormglass_lab::trace::Kind;

use super::copies::Copies;
use super::descriptor::{Description, Object};
use super::process::Process;
use super::{Errno, Kernel, Result};
use crate::ending::plain;
use crate::settings::Tail;

/// A longer line is logged in parts.
pub(super) const LONGEST_LINE: usize = 64 << 10;

#[derive(Clone, Copy)]
pub enum Output {
    Standard,
    Error,
}

impl Object for Output {
    fn copy(&self, _: &Process, _: &mut Copies) -> Option<Box<dyn Object>> {
        Some(Box::new(*self))
    }

    fn read(&self, _: &Process, _: &mut [u8]) -> Result {
        Err(Errno(libc::EBADF))
    }

    fn write(&self, process: &Process, bytes: &[u8]) -> Result {
        if let Some(raw) = process.settings.capture.as_ref().and_then(|capture| capture.raw.as_ref()) {
            lock(&raw[*self as usize]).extend_from_slice(bytes);
            return Ok(bytes.len());
        }

        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let mut line = process.lines.0[*self as usize].borrow_mut();
            line.extend_from_slice(piece);
            let complete = piece.ends_with(b"\n") || line.len() >= LONGEST_LINE;
            drop(line);
            if complete {
                process.flush_line(*self);
            }
        }
        Ok(bytes.len())
    }

    fn mode(&self) -> u32 {
        libc::S_IFIFO | 0o600
    }
}

/// The output of another program in the container. A health check writes to `/proc/1/fd/1` to reach the log.
pub struct ForeignOutput {
    output: Output,
    owner: Weak<Process>,
}

impl Object for ForeignOutput {
    fn write(&self, _: &Process, bytes: &[u8]) -> Result {
        let owner = self.owner.upgrade().filter(|owner| !owner.has_ended()).ok_or(Errno(libc::EPIPE))?;
        self.output.write(&owner, bytes)
    }

    fn mode(&self) -> u32 {
        self.output.mode()
    }
}

/// The unfinished line of each output, and that of a standard error which goes elsewhere.
#[derive(Default)]
pub struct Lines([RefCell<Vec<u8>>; 2], RefCell<Vec<u8>>);

/// What each host has printed.
#[derive(Default)]
pub struct Transcripts(RefCell<BTreeMap<HostId, Tail>>);

impl Transcripts {
    pub fn of(&self, is_host: impl Fn(HostId) -> bool) -> String {
        self.0.borrow().iter().filter(|(host, _)| is_host(**host)).map(|(_, tail)| tail.text()).collect()
    }
}

/// It gets each line that a host logs.
pub type Watcher = Box<dyn Fn(HostId, &str)>;

impl Kernel {
    /// Calls `watcher` with each line that a program logs, within that program's task.
    pub fn watch_output(&self, watcher: impl Fn(HostId, &str) + 'static) {
        self.output_watchers.borrow_mut().push(Box::new(watcher));
    }
}

impl Process {
    /// None unless the description is an output of a program that was started apart from this one.
    pub(super) fn foreign_output(&self, description: &Rc<Description>) -> Option<ForeignOutput> {
        let output = *description.object_as::<Output>()?;
        let has_it = |other: &Rc<Self>| other.files.descriptions().iter().any(|own| Rc::ptr_eq(own, description));
        let owner = self.neighbours().into_iter().find(has_it)?;

        (!Rc::ptr_eq(&owner.settings, &self.settings)).then(|| ForeignOutput { output, owner: Rc::downgrade(&owner) })
    }

    fn flush_line(&self, output: Output) {
        let line = self.lines.0[output as usize].take();
        if line.is_empty() {
            return;
        }
        let raw = String::from_utf8_lossy(&line);
        // What is shown is masked before anything shortens it. What decides the verdict is not masked.
        let line = if self.settings.image.is_some() { masked(&raw) } else { (*raw).into() };
        if let Some(capture) = &self.settings.capture {
            [&capture.streams[output as usize], &capture.both].into_iter().for_each(|tail| tail.push(&line));

            let now = self.kernel.world.world_now();
            let text = plain(&raw);
            capture.recent.push(now, &text);
            if matches!(output, Output::Error) {
                capture.recent.note_error_line(now, &text);
            }
            if self.is_child() {
                self.own_words.push(now, &text);
            }
            self.note_dead_thread(&text);

            if capture.quiet {
                return;
            }
        }
        self.kernel.output.0.borrow_mut().entry(self.host()).or_default().push(&line);
        let message = plain(line.trim_end_matches(['\n', '\r']));
        for watcher in self.kernel.output_watchers.borrow().iter() {
            watcher(self.host(), &message);
        }

        // Loggers put the level among the first words.
        let is_level = |level: &&str| {
            message.split([' ', '[', ']']).filter(|word| !word.is_empty()).take(3).any(|word| word == *level)
        };
        let level = ["ERROR", "WARN", "DEBUG", "TRACE"].into_iter().find(is_level).unwrap_or("INFO");
        let target = ["stdout", "stderr"][output as usize].into();
        self.record(Kind::Log { level, target, message });
    }

    /// Takes bytes of a standard error that goes to a file or a pipe. A panic is a crash wherever it is printed.
    pub(super) fn note_redirected_error(&self, bytes: &[u8]) {
        let Some(capture) = &self.settings.capture else { return };

        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let mut line = self.lines.1.borrow_mut();
            line.extend_from_slice(piece);
            if !piece.ends_with(b"\n") && line.len() < LONGEST_LINE {
                continue;
            }

            let text = plain(&String::from_utf8_lossy(&std::mem::take(&mut *line)));
            for words in [&capture.recent, &self.own_words] {
                words.push_unlogged(self.kernel.world.world_now(), &text);
            }
            self.note_dead_thread(&text);
        }
    }

    pub fn flush_lines(&self) {
        [Output::Standard, Output::Error].into_iter().for_each(|output| self.flush_line(output));
    }
}
