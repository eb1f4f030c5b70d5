//! Child processes: each run has its own, so that panics, leaks and statics stay with it.

use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::base::lock;

/// Bytes of memory for an unattended run: a runaway must not take the whole machine.
pub const MEMORY_LIMIT: u64 = 6 << 30;

/// How many runs at a time.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// How a child process ended.
pub struct Ended {
    /// Its standard output.
    pub out: Vec<u8>,
    /// Its standard error.
    pub err: String,
    /// Its status, or why it was killed.
    pub status: Result<ExitStatus, Killed>,
}

/// Why a child was killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Killed {
    /// It ran for longer than it may.
    Time,
    /// It took more memory than it may.
    Memory,
}

/// Between two looks at a child's memory, in looks at whether it has ended.
const MEMORY_EVERY: u32 = 50;

/// Where and how a child runs, besides its arguments.
#[derive(Debug, Default, Clone)]
pub struct Surroundings {
    /// Its working directory; this process's if not given.
    pub dir: Option<PathBuf>,
    /// Variables added to its environment.
    pub env: Vec<(String, String)>,
    /// Bytes of memory that it may take; no bound if not given.
    pub memory: Option<u64>,
}

/// The command that starts this program again with other arguments.
pub(crate) fn command(args: &[String], around: &Surroundings) -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    // Ctrl-C is for this process; it ends its children, or lets them end.
    command.process_group(0);
    command.args(args);
    command.envs(around.env.iter().map(|(key, value)| (key, value)));
    if let Some(dir) = &around.dir {
        command.current_dir(dir);
    }
    Ok(command)
}

/// Runs this program again with other arguments, for at most `limit`.
///
/// # Errors
/// When it cannot be started.
pub fn run(args: &[String], around: &Surroundings, limit: Duration) -> io::Result<Ended> {
    let mut command = command(args, around)?;
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let out = collect(child.stdout.take());
    let err = collect(child.stderr.take());
    let begun = Instant::now();
    let mut looks = 0u32;
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break Ok(status);
        }
        looks = looks.wrapping_add(1);
        let due = looks.is_multiple_of(MEMORY_EVERY);
        let too_large = || around.memory.is_some_and(|most| due && memory(child.id()) > most);
        let late = (begun.elapsed() > limit).then_some(Killed::Time);
        if let Some(why) = late.or_else(|| too_large().then_some(Killed::Memory)) {
            let _ = child.kill();
            let _ = child.wait();
            break Err(why);
        }
        // A short run is not kept waiting.
        std::thread::sleep((begun.elapsed() / 16).min(Duration::from_millis(5)));
    };
    let joined = |reader: JoinHandle<Vec<u8>>| reader.join().unwrap_or_default();
    Ok(Ended { out: joined(out), err: String::from_utf8_lossy(&joined(err)).into_owned(), status })
}

/// Kills a process that takes more than `most` bytes of memory, for as long as `wait` waits for it.
#[expect(unsafe_code, reason = "std kills only a child of this process")]
pub(crate) fn limit_memory<R>(process: Option<u32>, most: u64, wait: impl FnOnce() -> R) -> R {
    let Some(process) = process else { return wait() };
    let (waiting, end_of_wait) = channel::<()>();

    std::thread::scope(|scope| {
        scope.spawn(move || {
            while end_of_wait.recv_timeout(Duration::from_millis(250)) == Err(RecvTimeoutError::Timeout) {
                if memory(process) > most {
                    // SAFETY: it takes numbers.
                    unsafe { libc::kill(process.cast_signed(), libc::SIGKILL) };
                }
            }
        });

        let output = wait();
        drop(waiting);
        output
    })
}

/// Bytes of memory that a process has in use; 0 if nobody knows.
#[cfg(not(target_os = "macos"))]
fn memory(process: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kibi = resident.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
    kibi.unwrap_or_default() << 10
}

#[cfg(target_os = "macos")]
#[expect(unsafe_code, reason = "proc_pidinfo has no safe wrapper in std")]
fn memory(process: u32) -> u64 {
    let size = size_of::<libc::proc_taskinfo>() as libc::c_int;

    // SAFETY: the structure has only numbers, and the call writes at most `size` bytes of it. A failed call leaves it zero.
    unsafe {
        let mut task: libc::proc_taskinfo = std::mem::zeroed();
        libc::proc_pidinfo(process.cast_signed(), libc::PROC_PIDTASKINFO, 0, (&raw mut task).cast(), size);
        task.pti_resident_size
    }
}

/// Processor time of all children that have ended, and of theirs; none where the system does not tell.
#[expect(unsafe_code, reason = "getrusage(2) has no safe wrapper in std")]
pub fn children_time() -> Duration {
    // SAFETY: the structure has only numbers, and outlives the call. A failed call leaves it zero.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage);
        usage
    };

    let duration = |time: libc::timeval| Duration::new(time.tv_sec as u64, time.tv_usec as u32 * 1000);
    duration(usage.ru_utime) + duration(usage.ru_stime)
}

/// Reads a pipe to its end beside this thread, so that a full pipe blocks nobody.
fn collect(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<Vec<u8>> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            let _ = pipe.read_to_end(&mut bytes);
        }
        bytes
    })
}

/// Does `work` for every item on `jobs` threads and hands each result to `done` as it comes.
pub fn each<T: Send, R: Send>(
    items: impl IntoIterator<Item = T, IntoIter: Send>,
    jobs: usize,
    work: impl Fn(T) -> R + Sync,
    mut done: impl FnMut(R),
) {
    let queue = std::sync::Mutex::new(items.into_iter());
    let (send, results) = channel();
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            let (send, queue, work) = (send.clone(), &queue, &work);
            scope.spawn(move || {
                loop {
                    let next = lock(queue).next();
                    let Some(item) = next else { break };
                    if send.send(work(item)).is_err() {
                        break;
                    }
                }
            });
        }
        drop(send);
        results.iter().for_each(&mut done);
    });
}
