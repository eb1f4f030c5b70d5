//! `--upstream DIR`: the flag, one run on real Alluxio, and the child that forks a booted cluster for many runs.
#![expect(clippy::disallowed_methods, reason = "it starts this program again, outside of any run")]

use std::ffi::OsString;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};

use serde_json::json;
use stormglass_cache_sim::outcome::progress::{Progress, Silent};
use stormglass_cache_sim::runner::upstream::{self, Installation, Judged, Manner, Order, Ran, lack, refusal};
use stormglass_cache_sim::scenario::{Scenario, load};
use stormglass_cache_sim::search::source;
use stormglass_cache_sim::search::warm::{self, Question, Reply};
use stormglass_kernel::linux::{Kernel, leave_reaper_behind, release_core};

use super::os;
use crate::driver::Input;
use crate::erased;
use crate::rt::platform;
use crate::world::engine::EngineKind;

/// The spin loops that a run cuts, as JSON.
const CUTS: &str = "STORMGLASS_CUTS";
/// Set once this program has a network namespace of its own.
const ISOLATED: &str = "STORMGLASS_ISOLATED";

#[derive(Debug, Default, clap::Args)]
pub struct Flag {
    /// Run real Alluxio 2.9 in place of the built-in cache, from an installation or a directory that
    /// examples/alluxio/assemble has made.
    #[arg(long, value_name = "DIR")]
    upstream: Option<PathBuf>,
}

fn require_platform() -> Result<(), String> {
    platform::require_linux_on_x86_64("real Alluxio (--upstream)")
}

fn open(directory: &Path) -> Result<Installation, String> {
    require_platform()?;
    Installation::open(directory, std::env::var_os("JAVA_HOME").map(PathBuf::from))
}

impl Flag {
    /// Its directory as an absolute path, if it is given.
    ///
    /// # Errors
    /// Why the directory cannot be used.
    pub fn directory(&self) -> Result<Option<String>, String> {
        self.upstream.as_deref().map(checked).transpose()
    }
}

/// The absolute path of an installation.
///
/// # Errors
/// Why the directory cannot be used.
pub fn checked(directory: &Path) -> Result<String, String> {
    open(directory)?;

    let absolute = directory.canonicalize().map_err(|error| error.to_string())?;
    Ok(absolute.display().to_string())
}

/// Whether the scenario can run on its cache; prints why not.
pub fn takes(scenario: &Scenario, engine: EngineKind) -> bool {
    let Some(directory) = &scenario.upstream else { return true };
    if os::or_error(require_platform()).is_none() {
        return false;
    }

    let refusal = refusal(scenario, engine).or_else(|| lack(scenario, &open(Path::new(directory)).ok()?, engine));
    os::or_error(refusal.map_or(Ok(()), Err)).is_some()
}

/// Whether this process is a new start of a run that has begun already.
pub fn is_restarted() -> bool {
    [CUTS, ISOLATED].into_iter().any(|name| std::env::var_os(name).is_some())
}

/// Replaces this process by a new start of itself, after the words of `through`. It returns only with an error.
fn again(through: &[&str], (name, value): (&str, &str)) -> String {
    let program = std::env::current_exe().map_or_else(|_| os::program().into(), OsString::from);
    let mut words = through.iter().map(OsString::from).chain([program]).chain(std::env::args_os().skip(1));
    let first = words.next().unwrap_or_default();
    let error = Command::new(&first).args(words).env(name, value).exec();
    format!("cannot start {}: {error}", first.display())
}

fn installation_of(scenario: &Scenario) -> Result<Installation, String> {
    open(Path::new(scenario.upstream.as_deref().unwrap_or_default()))
}

/// Runs an input of a scenario on its real Alluxio.
///
/// # Errors
/// Why it cannot run on this machine.
pub fn run(
    scenario: &Scenario,
    input: Input,
    manner: Manner<'_>,
    progress: &mut dyn Progress,
) -> Result<Judged, String> {
    if manner.engine == EngineKind::Live && std::env::var_os(ISOLATED).is_none() {
        return Err(again(&["unshare", "--user", "--map-root-user", "--net"], (ISOLATED, "1")));
    }

    let cuts = std::env::var(CUTS).ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default();
    let is_typed = manner.prompt.is_some();
    let order = Order::new(scenario, input, cuts)?;

    match upstream::run(&order, &installation_of(scenario)?, manner, progress)? {
        Ran::Judged(judged) => Ok(*judged),
        // The typed lines cannot be read again.
        Ran::NeedsCuts(cuts) if is_typed => {
            Err(format!("a thread spins without a system call; start again with {CUTS}='{}'", json!(cuts)))
        }
        Ran::NeedsCuts(cuts) => {
            os::err("a thread spins without a system call; the run starts again, and cuts that loop\n");
            Err(again(&[], (CUTS, &json!(cuts).to_string())))
        }
    }
}

/// In a child of [`warm`] this does not return.
pub fn serve_if_asked() {
    if std::env::var_os(warm::CHILD).is_none() {
        return;
    }
    leave_reaper_behind();

    // The simulation has a thread of its own, so that reading a scenario changes nothing in it.
    let mut lines = std::io::stdin().lines().map_while(Result::ok);
    let first = order_in(&lines.next().unwrap_or_default());
    let (send, requests) = channel();

    std::thread::scope(|scope| {
        scope.spawn(|| os::apart(move || serve(&first, &requests)));

        for line in lines {
            let _ = send.send(line);
        }
        std::process::exit(0)
    });
}

fn read_order(line: &str) -> Result<Order, String> {
    let question: Question = erased::from_json(line).map_err(|error| error.to_string())?;
    let scenario = load::load_for(&question.path, &source::read, Some(&question.upstream));

    let mut scenario = scenario.map_err(|error| error.to_string())?;
    scenario.spec.known = question.known.iter().cloned().collect();
    Order::new(&scenario, question.input(), question.cuts)
}

fn order_in(line: &str) -> Order {
    read_order(line).unwrap_or_else(|why| end_with(&Reply::Failed(why)))
}

fn end_with(reply: &Reply) -> ! {
    // The next run starts as soon as it has this reply, and needs a core.
    release_core();

    os::json(reply);
    std::process::exit(0)
}

/// Reads the one order of a copy. The copy ends as soon as this input does.
fn order_of_copy(input: impl Read + Send + 'static) -> Order {
    let (send, order) = channel();

    std::thread::spawn(move || {
        for line in BufReader::new(input).lines().map_while(Result::ok) {
            let _ = send.send(os::apart(|| order_in(&line)));
        }
        std::process::exit(0)
    });
    order.recv().unwrap_or_else(|_| std::process::exit(0))
}

/// Boots for the first order. Each copy replies to its own order, and the original replies only if its boot fails.
fn serve(first: &Order, requests: &Receiver<String>) {
    let share_boot = |kernel: &Kernel| {
        let order = order_of_copy(kernel.serve_copies(requests.iter(), std::io::stdout()));
        if order.boot() != first.boot() {
            end_with(&Reply::Failed("the scenario or its manifests have changed since the boot".into()));
        }
        order
    };

    let manner = Manner { share_boot: Some(&share_boot), ..Manner::default() };
    let run = || upstream::run(first, &installation_of(first.plan())?, manner, &mut Silent);

    end_with(&match catch_unwind(AssertUnwindSafe(run)) {
        Ok(Ok(Ran::Judged(judged))) => Reply::Judged(Box::new(judged.outcome), judged.feedback, judged.survey),
        Ok(Ok(Ran::NeedsCuts(cuts))) => Reply::NeedsCuts(cuts),
        Ok(Err(why)) => Reply::Failed(why),
        Err(_) => Reply::Failed("the harness has panicked; its standard error says where".into()),
    })
}
