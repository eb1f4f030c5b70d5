//! The command line's I/O: terminals, signals and output files.
//!
//! Nothing here is reached from within a run's world. What somebody asked for and does not get is told once, and kept in mind
//! for the exit code: see [`lost`].

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the command line is outside of the world")]

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufWriter, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, LazyLock, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};
use stormglass_cache_sim::report::Paint;
use stormglass_cache_sim::search::children;
pub use stormglass_cache_sim::search::program;
pub use stormglass_cache_sim::search::source::read;

use crate::base::{lock, visible};
use crate::harness::search::child;
pub use crate::harness::search::child::{Surroundings, cores};
pub use crate::harness::search::files::{absolute, exists, remove, scratch};

/// Names of what could not be written, or not as a whole.
static LOST: Mutex<Vec<String>> = Mutex::new(Vec::new());
/// Nobody reads standard output any more.
static UNREAD: AtomicBool = AtomicBool::new(false);

/// Notes that something could not be written, and says so once for each `place`. A reader that went away had enough, as of
/// any tool before `head`: that is no error.
pub fn lost(place: &str, error: &io::Error) {
    match error.kind() {
        io::ErrorKind::Interrupted => {}
        io::ErrorKind::BrokenPipe => UNREAD.store(true, Ordering::Relaxed),
        _ if lock(&LOST).iter().any(|known| known == place) => {}
        _ => {
            lock(&LOST).push(place.into());
            err(&format!("error: cannot write to {place}: {error}\n"));
        }
    }
}

/// Whether any output that was asked for could not be written. Prints what child processes said of theirs.
pub fn anything_lost() -> bool {
    let by_children = children::take_unwritten();
    by_children.iter().for_each(|said| err(said));
    !lock(&LOST).is_empty() || !by_children.is_empty()
}

/// Writes to standard output. Whatever a terminal would obey is shown instead.
pub fn out(text: &str) {
    painted(&visible(text));
}

/// Writes to standard output what has our own colours in it; texts of others in it are [`visible`] already.
pub fn painted(text: &str) {
    out_bytes(text.as_bytes());
}

/// Writes to standard output what a user's own command has printed, unchanged.
pub fn out_bytes(bytes: &[u8]) {
    let mut to = io::stdout().lock();
    if let Err(error) = to.write_all(bytes).and_then(|()| to.flush()) {
        lost("standard output", &error);
    }
}

/// Writes to standard error, as [`out`]. Who cannot hear cannot be told so either.
pub fn err(text: &str) {
    err_painted(&visible(text));
}

/// The value, or none after printing the error.
pub fn or_error<T>(result: Result<T, String>) -> Option<T> {
    result.inspect_err(|why| err(&format!("error: {why}\n"))).ok()
}

/// Writes to standard error, as [`painted`].
pub fn err_painted(text: &str) {
    let mut to = io::stderr().lock();
    let _ = to.write_all(text.as_bytes()).and_then(|()| to.flush());
}

/// The arguments of this process.
pub(super) fn arguments() -> impl Iterator<Item = String> {
    std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned())
}

fn no_colour() -> bool {
    std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
}

/// Colours for standard output.
pub fn out_paint() -> Paint {
    Paint::new(out_is_terminal() && !no_colour())
}

/// Colours for standard error.
pub fn err_paint() -> Paint {
    Paint::new(err_is_terminal() && !no_colour())
}

/// Whether a person watches standard error.
pub fn err_is_terminal() -> bool {
    io::stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

/// The width of the terminal on standard output; 100 if it has none.
pub(crate) fn out_columns() -> usize {
    terminal_size::terminal_size_of(io::stdout()).map_or(100, |(width, _)| width.0.into())
}

/// Whether a person reads standard output.
pub fn out_is_terminal() -> bool {
    io::stdout().is_terminal()
}

/// Whether a person types standard input.
pub fn in_is_terminal() -> bool {
    io::stdin().is_terminal()
}

/// The next line of standard input, without its end; none after the last.
///
/// # Errors
/// As std's.
pub fn line() -> io::Result<Option<String>> {
    let mut text = String::new();
    let read = io::stdin().lock().read_line(&mut text)?;
    text.truncate(text.trim_end_matches(['\n', '\r']).len());
    Ok((read > 0).then_some(text))
}

/// Lets Ctrl-C set a flag. Where it is set already, Ctrl-C ends the program as it always does.
///
/// # Errors
/// As the system's.
pub fn interrupt_sets(flag: &Arc<AtomicBool>) -> io::Result<()> {
    signal_hook::flag::register_conditional_default(SIGINT, Arc::clone(flag))?;
    signal_hook::flag::register(SIGINT, Arc::clone(flag)).map(drop)
}

/// The file in which lines typed at the prompt are kept, as the XDG base directories have it; none where there is no home
/// that can be written to.
pub fn history_file() -> Option<PathBuf> {
    let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".local/state"));
    let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let folder = state.or_else(home)?.join("stormglass");
    fs::create_dir_all(&folder).ok()?;
    let path = folder.join("history");
    OpenOptions::new().append(true).create(true).open(&path).ok()?;
    Some(path)
}

/// Does `work` on a thread of its own, and waits for it.
pub fn apart<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    // A simulation needs as much stack as on the main thread.
    let thread = std::thread::Builder::new().stack_size(64 << 20);
    std::thread::scope(|scope| match thread.spawn_scoped(scope, work) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
        Err(error) => resume_unwind(Box::new(error)),
    })
}

/// A new file to write to. What it does not take is [`lost`].
///
/// # Errors
/// As std's.
pub fn create(path: &Path) -> io::Result<Box<dyn Write>> {
    let file = BufWriter::with_capacity(1 << 20, File::create(path)?);
    Ok(Box::new(Wanted { file, place: path.display().to_string() }))
}

/// A file that somebody waits for.
struct Wanted {
    file: BufWriter<File>,
    place: String,
}

impl Wanted {
    fn note<T>(&self, result: io::Result<T>) -> io::Result<T> {
        result.inspect_err(|error| lost(&self.place, error))
    }
}

impl Write for Wanted {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes);
        self.note(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        let flushed = self.file.flush();
        self.note(flushed)
    }
}

impl Drop for Wanted {
    fn drop(&mut self) {
        let _ = self.flush();
    }
}

/// Writes a new file: it is there with all of the text, or not at all. Another text that is there gives way only if it is
/// `ours` to the letter. Only its owner may read it, because it may hold credentials.
///
/// # Errors
/// As std's; `AlreadyExists` if it is somebody else's.
pub fn write_new(path: &Path, text: &str, ours: Option<&str>) -> io::Result<()> {
    let whole = |path: &Path| {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).inspect_err(|_| remove(path))
    };
    match fs::read(path) {
        Ok(there) if there == text.as_bytes() => return Ok(()),
        Ok(there) if ours.is_some_and(|ours| there == ours.as_bytes()) => {}
        _ => return whole(path),
    }
    let beside = path.with_extension(format!("{}.part", std::process::id()));
    whole(&beside)?;
    fs::rename(&beside, path).inspect_err(|_| remove(&beside))
}

/// All files below `dir` whose name ends with `.yaml` or `.yml`, sorted.
///
/// # Errors
/// As std's, for `dir` itself; what cannot be read below it is left out.
pub fn yaml_files(dir: &str) -> io::Result<Vec<String>> {
    let mut found = Vec::new();
    let mut open = vec![PathBuf::from(dir)];
    let mut first = true;
    while let Some(dir) = open.pop() {
        let entries = match fs::read_dir(&dir) {
            Ok(entries) => entries,
            Err(error) if first => return Err(error),
            Err(_) => continue,
        };
        first = false;
        for entry in entries.flatten() {
            let (path, Ok(kind)) = (entry.path(), entry.file_type()) else { continue };
            if kind.is_dir() {
                open.push(path);
            } else if path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml") {
                found.push(path.to_string_lossy().into_owned());
            }
        }
    }
    found.sort();
    Ok(found)
}

/// The YAML files in the working directory itself, sorted.
pub fn yaml_files_here() -> Vec<String> {
    let entries = fs::read_dir(".").into_iter().flatten().flatten().filter(|entry| entry.path().is_file());

    let mut names = Vec::from_iter(entries.map(|entry| entry.file_name().to_string_lossy().into_owned()));
    names.retain(|name| name.ends_with(".yaml") || name.ends_with(".yml"));
    names.sort();
    names
}

/// The time of this machine, for whoever waits in front of it.
pub fn now() -> Instant {
    Instant::now()
}

/// Whether SIGTERM ends the process at once. A command that polls [`interrupts`] ends by itself.
static ENDS_AT_SIGTERM: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| Arc::new(true.into()));

/// Linux drops each signal that process 1 of a container has no handler for, so `docker stop` would wait in vain.
pub fn obey_sigterm_as_process_1() {
    if std::process::id() == 1 {
        let _ = signal_hook::flag::register_conditional_shutdown(SIGTERM, 128 + SIGTERM, Arc::clone(&ENDS_AT_SIGTERM));
    }
}

/// Whether somebody pressed Ctrl-C since, or asked the process to end, as a CI job does whose time is up. Ctrl-C then ends it; more of the
/// others do not, for `timeout` sends two at once.
pub fn interrupts() -> impl Fn() -> bool {
    ENDS_AT_SIGTERM.store(false, Ordering::SeqCst);

    let flag = Arc::default();
    let _ = interrupt_sets(&flag);
    let _ = signal_hook::flag::register(SIGTERM, Arc::clone(&flag));
    move || flag.load(Ordering::Relaxed)
}

/// Prints a value as one line of JSON.
pub fn json(value: &impl serde::Serialize) {
    match serde_json::to_string(value) {
        // JSON escapes the older control characters only; these can stand in its strings alone.
        Ok(mut text) => {
            let newer = |c: char| matches!(c, '\x7f'..='\u{9f}');
            while let Some(c) = text.chars().find(|c| newer(*c)) {
                text = text.replace(c, &format!("\\u{:04x}", u32::from(c)));
            }
            painted(&format!("{text}\n"));
        }
        Err(error) => err(&format!("error: this cannot be written as JSON: {error}\n")),
    }
}

/// Does `work` for every item on `jobs` threads, until nobody reads the output any more.
pub fn each<T: Send, R: Send>(
    items: impl IntoIterator<Item = T, IntoIter: Send>,
    jobs: usize,
    work: impl Fn(T) -> R + Sync,
    done: impl FnMut(R),
) {
    child::each(items.into_iter().take_while(|_| !is_unread()), jobs, work, done);
}

/// Whether nobody reads standard output any more.
pub fn is_unread() -> bool {
    UNREAD.load(Ordering::Relaxed)
}

/// Calls a function again and again beside this thread until dropped; then once more.
pub struct Every {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Every {
    /// Begins; `call` is told whether this is the last call.
    pub fn new(pause: Duration, mut call: impl FnMut(bool) + Send + 'static) -> Self {
        let (stop, stopped): (Sender<()>, Receiver<()>) = channel();
        let thread = std::thread::spawn(move || {
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                call(false);
            }
            call(true);
        });
        Self { stop: Some(stop), thread: Some(thread) }
    }
}

impl Drop for Every {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
