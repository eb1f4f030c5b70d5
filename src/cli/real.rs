//! `stormglass up`, `serve`, `mount` and `fs`: the cache as real processes.

use stormglass_cache::ufs::redact::Redactor;
use stormglass_cache::ufs::writable;
use stormglass_cache::wire::MountInfo;
use stormglass_cache_serve::config::Init;
pub use stormglass_cache_serve::fs::Fs;
pub use stormglass_cache_serve::mount::Mount;
use stormglass_cache_serve::servers::{ServeMaster, ServeWorker};
use stormglass_cache_serve::up::Plan;
use stormglass_cache_serve::{Result, process};
use stormglass_cache_sim::assess::Manifests;
use stormglass_cache_sim::deployment::cluster::quota;

use super::{BAD_INPUT, os, scenario};

const UP: &str = "\
Starts three masters and a worker on loopback, and starts again any that dies. Ctrl-C unmounts, waits for uploads, and stops them.

Examples:
  stormglass up --mount ./mnt
  stormglass up --mount ./mnt --store ~/datasets
  AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=... \\
    stormglass up --mount ./mnt --store s3://bucket/path
  stormglass up --mount ./mnt dataset.yaml runtime.yaml";

const SERVE: &str = "\
Examples:
  stormglass serve init --masters a:19998,b:19998,c:19998 conf
  stormglass serve master --config conf/server.json --id 1 --data master --listen 0.0.0.0
  stormglass serve worker --config conf/server.json --address d:29998 --data worker --listen 0.0.0.0";

pub const MOUNT: &str = "\
Examples:
  stormglass mount ./mnt
  stormglass mount --config conf/client.json --allow-other /mnt/cache";

/// Run a real cache cluster on this machine.
#[derive(Debug, clap::Args)]
#[command(after_help = UP)]
#[group(skip)]
pub struct Up {
    /// A Dataset and its runtime, with the Secrets that they name, which give the mounts, the replicas and the quota.
    #[arg(value_name = "MANIFEST", conflicts_with = "store")]
    manifests: Vec<String>,
    #[command(flatten)]
    options: stormglass_cache_serve::up::Up,
}

/// Run one server of a real cache cluster on several machines.
#[derive(Debug, clap::Args)]
#[command(after_help = SERVE)]
pub struct Serve {
    #[command(subcommand)]
    role: Role,
}

#[derive(Debug, clap::Subcommand)]
enum Role {
    Init(Init),
    Master(ServeMaster),
    Worker(ServeWorker),
}

/// Masks the credentials of the command line and of URLs in a message.
fn redacted(message: &str) -> String {
    let mut redactor = Redactor::default();
    for word in os::arguments() {
        let (name, value) = word.trim_start_matches("--option=").split_once('=').unwrap_or_default();
        redactor.add_option(name, value);
    }
    message.split(' ').filter(|word| word.contains("://")).for_each(|url| redactor.add_text(url));
    redactor.text(message)
}

fn exit_code(ended: Result<u8>) -> u8 {
    ended.unwrap_or_else(|error| {
        os::err(&redacted(&format!("error: {error}\n")));
        error.code()
    })
}

fn until_it_ends(program: impl Future<Output = Result>) -> u8 {
    exit_code(process::run(program).map(|()| 0))
}

/// `up`; gives the exit code.
pub fn up(args: &Up) -> u8 {
    let Some(plan) = plan(&args.manifests) else { return BAD_INPUT };
    until_it_ends(args.options.run(plan, &|line| os::out(&format!("{line}\n"))))
}

/// `serve`; gives the exit code.
pub fn serve(args: &Serve) -> u8 {
    match &args.role {
        Role::Init(init) => exit_code(init.run().map(|text| os::out(&text)).map(|()| 0)),
        Role::Master(master) => until_it_ends(master.run()),
        Role::Worker(worker) => until_it_ends(worker.run()),
    }
}

/// `mount`; gives the exit code.
pub fn mount(args: &Mount) -> u8 {
    until_it_ends(args.run())
}

/// `fs`; gives the exit code.
pub fn fs(args: &Fs) -> u8 {
    exit_code(process::run(args.run()).inspect(|printed| os::out(&printed.text)).map(|printed| printed.status))
}

/// What the manifests ask for; none after printing their mistakes.
fn plan(paths: &[String]) -> Option<Plan> {
    if paths.is_empty() {
        return Some(Plan::default());
    }
    let first =
        Manifests::read(paths, &os::read).and_then(|manifests| manifests.first()).inspect_err(scenario::print).ok()?;
    let dataset = &first.dataset.spec;
    let only_read = !dataset.access_modes.is_empty() && dataset.access_modes.iter().all(|mode| mode == "ReadOnlyMany");
    let mounts = dataset.mounts.iter().map(|mount| {
        let url = match mount.mount_point.split_once("://") {
            Some(("local", path)) => format!("file:///{}", path.trim_start_matches('/')),
            Some(("pvc", _)) => return Err(format!("{} needs Kubernetes; write local:///path", mount.mount_point)),
            _ => mount.mount_point.clone(),
        };
        let read_only = only_read || mount.read_only || !writable::is(&url);
        Ok(MountInfo { path: mount.path(), url, read_only, options: first.options_of(mount) })
    });
    let mounts = os::or_error(mounts.collect())?;
    os::out("Of the runtime, only replicas, the sum of the quotas and the write type count here.\n");
    let count = |replicas: u32| u16::try_from(replicas.max(1)).unwrap_or(u16::MAX);
    let quota = Some(quota(&first)).filter(|bytes| *bytes > 0).unwrap_or(Plan::default().quota);
    Some(Plan { masters: Some(count(first.runtime.masters())), workers: count(first.runtime.workers()), quota, mounts })
}
