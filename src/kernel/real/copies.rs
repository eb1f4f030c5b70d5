//! A booted simulator that only makes copies of itself, which run side by side. [`Resident`] is the other side.
//!
//! [`Resident`]: stormglass_lab::__private::driver::Resident
#![expect(clippy::disallowed_types, reason = "the boundary to the machine")]

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::mem::ManuallyDrop;
use std::os::fd::AsRawFd;
use std::os::unix::process::ExitStatusExt;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};

use stormglass_lab::__private::driver::CopyRequest;
use stormglass_lab::base::lock;

use super::branch::{adopt_orphans, fork_child, reap_next};
use super::cores::{claim_core, release_core};

/// The output of each copy that runs, by its process ID.
type Outputs = Arc<Mutex<BTreeMap<i32, File>>>;

/// Which process returns from a request.
enum Side {
    Original,
    /// With its input.
    Copy(File),
}

/// Says that this process is ready, and makes a copy for each request. It returns only in the copies, each with its own
/// input and standard output. `branch` gives a copy stubs of its own.
pub fn serve_copies(
    requests: impl Iterator<Item = String>,
    mut replies: impl Write,
    branch: impl Fn() -> io::Result<()>,
) -> File {
    let outputs = Outputs::default();
    // A copy must not close this channel: the reaper may have held its lock at the fork.
    let reaper = ManuallyDrop::new(start_reaper(outputs.clone()));

    // If nobody reads a reply, the requests end too.
    let mut reply = |line: &str| _ = writeln!(replies, "{line}");
    release_core();
    reply(CopyRequest::READY);

    // A copy that has failed may have left a stub in the middle of an order, so no other copy follows it.
    let mut refusal = None;
    for request in requests {
        if refusal.is_none() {
            match copy(&request, &outputs, &reaper, &branch) {
                Ok(Side::Copy(input)) => return input,
                Ok(Side::Original) => {}
                Err(error) => refusal = Some(error.to_string()),
            }
        }
        reply(refusal.as_deref().unwrap_or(CopyRequest::DONE));
    }
    std::process::exit(0)
}

/// Starts the thread that reaps the copies and their stubs. A message tells it that there is a new child.
fn start_reaper(outputs: Outputs) -> io::Result<Sender<()>> {
    adopt_orphans();
    let (announce, new_children) = channel();
    let (confirm, has_started) = channel();

    std::thread::Builder::new().spawn(move || {
        let _ = confirm.send(());

        for () in new_children {
            while let Some((child, status)) = reap_next() {
                if let Some(mut output) = lock(&outputs).remove(&child) {
                    // The copy may have ended within a line, which its reader then cannot take for an answer.
                    let _ = writeln!(output, "{}{}", CopyRequest::ENDED, status.into_raw());
                }
            }
        }
    })?;

    // A thread holds locks of std while it starts, and a fork must not inherit them.
    let _ = has_started.recv();
    Ok(announce)
}

fn copy(
    request: &str,
    outputs: &Outputs,
    reaper: &io::Result<Sender<()>>,
    branch: impl Fn() -> io::Result<()>,
) -> io::Result<Side> {
    let reaper = reaper.as_ref().map_err(|error| io::Error::other(error.to_string()))?;
    let request: CopyRequest = serde_json::from_str(request)?;
    let input = File::open(request.questions)?;
    let output = File::options().write(true).open(request.answers)?;
    let (mut from_copy, mut to_original) = io::pipe()?;

    // The reaper must not see the end of the copy before it knows its output.
    let mut known = lock(outputs);
    let Some(child) = fork_child()? else {
        known.clear();
        // SAFETY: both descriptors are open, and nothing is buffered for standard output.
        unsafe { libc::dup2(output.as_raw_fd(), libc::STDOUT_FILENO) };
        claim_core();

        if let Err(error) = branch() {
            let _ = write!(to_original, "{error}");
            std::process::exit(1);
        }
        let _ = write!(to_original, "{}", CopyRequest::DONE);
        return Ok(Side::Copy(input));
    };
    known.insert(child, output);
    drop(known);
    let _ = reaper.send(());

    // The stubs of this process serve one copy at a time.
    drop(to_original);
    let mut result = String::new();
    from_copy.read_to_string(&mut result)?;

    match result.as_str() {
        CopyRequest::DONE => Ok(Side::Original),
        "" => Err(io::Error::other("the copy was killed")),
        _ => Err(io::Error::other(result)),
    }
}
