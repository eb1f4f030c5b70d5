//! `stormglass up`: a whole cluster on this machine. Each member is a process, and is started again when it dies.

use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use crate::child::Child;
use crate::config::{Address, CLIENT_FILE, Config, DATA, PORTS, SERVER_FILE, Settings};
use crate::private::{self, is_beside_members, resolve};
use crate::process::Stop;
use crate::rt::time::{Duration, Instant, sleep};
use crate::rt::{Either, select2};
use crate::stack::client::FileSystemClient;
use crate::stack::ufs::access::options_of;
use crate::stack::ufs::http::HttpClient;
use crate::stack::ufs::writable;
use crate::stack::wire::master::{Admin, Change};
use crate::stack::wire::{FsError, MountInfo};
use crate::{Error, Result, data_dir, mount, status, stores};

/// The default under-store, in the data directory.
const STORE: &str = "store";
const POLL: Duration = Duration::from_millis(100);
const RESTART_AFTER: Duration = Duration::from_secs(1);
/// How long the end waits for the next file to be uploaded, and for the mount to publish its files.
const STALLED: Duration = Duration::from_secs(600);
/// How long a server may take to end.
const GRACE: Duration = Duration::from_secs(30);
/// Room in a cluster's ports: masters, workers and the mount.
const MEMBERS_MAX: u16 = 32;

/// The options of `up`.
#[derive(Debug, clap::Args)]
pub struct Up {
    /// Also mount the cache at this directory.
    #[arg(long, value_name = "DIR")]
    mount: Option<PathBuf>,
    /// The under-store: a directory, or a URL such as s3://bucket/path [default: `store` in the data directory].
    #[arg(long, value_name = "DIR|URL")]
    store: Option<String>,
    /// An option of the under-store, such as fs.s3.endpoint=http://127.0.0.1:9000.
    #[arg(long, value_name = "NAME=VALUE", requires = "store")]
    option: Vec<String>,
    /// Directory for the configuration, journals, blocks and logs.
    #[arg(long, value_name = "DIR", default_value = DATA)]
    data: PathBuf,
    /// Space for blocks on each worker [default: the manifest's, or 10GB].
    #[arg(long, value_name = "SIZE", value_parser = crate::servers::size)]
    quota: Option<u64>,
    /// Let other users into the mount, as far as modes and owners permit.
    #[arg(long, requires = "mount")]
    allow_other: bool,
}

/// The cluster that is wanted.
pub struct Plan {
    /// How many masters; none for three, or as many as the data directory has.
    pub masters: Option<u16>,
    /// How many workers.
    pub workers: u16,
    /// Bytes on each.
    pub quota: u64,
    /// Under-stores; none for those of the command line.
    pub mounts: Vec<MountInfo>,
}

impl Default for Plan {
    fn default() -> Self {
        Self { masters: None, workers: 1, quota: 10 << 30, mounts: Vec::new() }
    }
}

struct Member {
    name: String,
    args: Vec<String>,
    /// Its RPC port; HTTP is on the next.
    port: u16,
    /// Its process, or when to start one.
    child: std::result::Result<Child, Instant>,
}

struct Cluster<'a> {
    logs: PathBuf,
    members: Vec<Member>,
    say: &'a dyn Fn(&str),
    /// False if the stores are not this cluster's, so that the end waits for no upload.
    can_upload: bool,
    /// The directory of the mount, once that was started.
    point: Option<PathBuf>,
}

impl Drop for Cluster<'_> {
    fn drop(&mut self) {
        self.members.clear();
        self.point.iter().for_each(|point| mount::uncover(point));
    }
}

fn failed(error: FsError) -> Error {
    Error::Failed(error.to_string())
}

/// The first port of a range that is free now. They lie below those that the kernel gives to outgoing connections.
fn free_ports() -> Result<u16> {
    let free = |first: &u16| {
        (*first..first + MEMBERS_MAX * PORTS).all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok())
    };
    // Clusters that start at one moment look in different places.
    let all = (20_000..30_000).step_by(100).cycle().skip(std::process::id() as usize % 100).take(100);
    all.into_iter().find(free).ok_or_else(|| Error::Refused("no free ports from 20000 to 30000".into()))
}

impl Up {
    /// Runs until SIGTERM or Ctrl-C. `say` prints a line.
    ///
    /// # Errors
    /// Why the cluster cannot start, or a member cannot go on.
    pub async fn run(&self, mut plan: Plan, say: &dyn Fn(&str)) -> Result {
        let mut stop = Stop::listen()?;
        let data = std::path::absolute(&self.data).map_err(Error::at(&self.data))?;
        plan.mounts.extend(self.store.as_deref().map(|store| self.root_mount(store)).transpose()?);
        for mount in &mut plan.mounts {
            stores::complete(mount);
            self.require_apart(&mount.url, &data)?;
            stores::probe(mount).await?;
        }
        let _lock = data_dir::lock(&data)?;
        // Each worker of an earlier start may hold the only copy of a file.
        while data.join(format!("worker-{}", plan.workers + 1)).exists() {
            plan.workers += 1;
        }
        let config = self.configure(&data, &plan)?;
        config.authenticate("up")?;
        private::belong_to(&data);
        let client = FileSystemClient::new(config.client_options());
        let mut cluster = Cluster {
            logs: data.join("logs"),
            members: self.servers(&data, &config, &plan),
            say,
            can_upload: true,
            point: None,
        };
        data_dir::create(&cluster.logs)?;
        let served = select2(stop.asked(), self.serve(&mut cluster, &client, (&data, plan))).await;
        let stopped = match select2(stop.asked(), cluster.stop()).await {
            Either::Left(()) => Err(Error::Failed("stopped at once; the next start goes on with the uploads".into())),
            Either::Right(stopped) => stopped,
        };
        if let Either::Right(Err(error)) = served { Err(error) } else { stopped }
    }

    fn root_mount(&self, store: &str) -> Result<MountInfo> {
        let url = if store.contains("://") {
            store.to_owned()
        } else {
            format!("file://{}", std::fs::canonicalize(store).map_err(Error::at(Path::new(store)))?.display())
        };
        if let Some(option) = self.option.iter().position(|option| !option.contains('=')) {
            return Err(Error::Refused(format!("--option number {} has no `=`; write NAME=VALUE", option + 1)));
        }
        Ok(MountInfo {
            path: "/".into(),
            read_only: !writable::is(&url),
            url,
            options: options_of(self.option.iter().map(String::as_str)),
        })
    }

    /// A store that holds the data directory would serve its keys, and one that holds the mount would list itself.
    fn require_apart(&self, url: &str, data: &Path) -> Result {
        let Some(Ok(store)) = writable::local_path(url) else { return Ok(()) };
        self.mount.as_deref().into_iter().chain([data]).try_for_each(|path| stores::require_outside(url, path))?;
        let (real, data) = (resolve(Path::new(store)), resolve(data));
        if real.starts_with(&data) && !is_beside_members(&real, &data) {
            return Err(Error::Refused(format!(
                "the under-store {store} lies inside the data directory; name one outside it"
            )));
        }
        Ok(())
    }

    fn configure(&self, data: &Path, plan: &Plan) -> Result<Config> {
        if plan.masters.unwrap_or(3).saturating_add(plan.workers) >= MEMBERS_MAX {
            return Err(Error::Refused(format!(
                "`up` runs fewer than {MEMBERS_MAX} masters and workers; lower `replicas`"
            )));
        }
        if !data.join(SERVER_FILE).exists() {
            data_dir::require_only(data, &[])?;
            let first = free_ports()?;
            let masters = (0..plan.masters.unwrap_or(3)).map(|n| Address::local(first + n * PORTS));
            return Config::create(data, masters.collect(), Settings::default());
        }
        let config = Config::read(&data.join(SERVER_FILE))?;
        let (has, shown) = (config.masters.len(), data.display());
        if config.masters.iter().any(|master| *master != Address::local(master.port)) {
            return Err(Error::Refused(format!("{shown} is of a cluster on several machines; use `stormglass serve`")));
        }
        match plan.masters.filter(|wanted| usize::from(*wanted) != has) {
            Some(wanted) => Err(Error::Refused(format!(
                "{shown} has {has} masters, and the manifest {wanted}; name another --data"
            ))),
            None => Ok(config),
        }
    }

    fn servers(&self, data: &Path, config: &Config, plan: &Plan) -> Vec<Member> {
        let member = |role: &str, n: u16, port, own: &[String]| {
            let (name, file) = (format!("{role}-{n}"), |name: &str| data.join(name).display().to_string());
            let args = [
                &["serve".into(), role.into(), "--config".into(), file(SERVER_FILE), "--data".into(), file(&name)],
                own,
            ]
            .concat();
            Member { name, args, port, child: Err(Instant::now()) }
        };
        let masters = (1..).zip(&config.masters).map(|(n, at)| member("master", n, at.port, &[format!("--id={n}")]));
        let last = config.masters.iter().map(|master| master.port).max().unwrap_or_default();
        let workers = (1..=plan.workers).map(|n| {
            let (port, quota) = (last + n * PORTS, self.quota.unwrap_or(plan.quota));
            member("worker", n, port, &[format!("--address={}", Address::local(port)), format!("--quota={quota}")])
        });
        masters.chain(workers).collect()
    }

    async fn serve(&self, cluster: &mut Cluster<'_>, client: &FileSystemClient, (data, plan): (&Path, Plan)) -> Result {
        let mounted = cluster.until(client.mounts(false, client.deadline())).await?.map_err(failed)?;
        mounted
            .iter()
            .try_for_each(|mount| self.require_own(mount, data))
            .inspect_err(|_| cluster.can_upload = false)?;
        let formed = async {
            self.mount_stores(client, data, &mounted, plan.mounts).await?;
            while client.workers(client.deadline()).await.map_err(failed)?.len() < plan.workers.into() {
                sleep(POLL).await;
            }
            client.mounts(false, client.deadline()).await.map_err(failed)
        };
        let mounts = cluster.until(formed).await??;
        mounts.iter().for_each(|mount| (cluster.say)(&format!("{} is stored in {}", mount.path, mount.url)));
        if let Some(point) = &self.mount {
            if mount::is_mounted(point) {
                return Err(Error::Refused(format!("{} is mounted already", point.display())));
            }
            let port = cluster.members.iter().map(|member| member.port).max().unwrap_or_default() + PORTS;
            let path = |option: &str, name: &str| format!("--{option}={}", data.join(name).display());
            let mut args = vec![
                "mount".into(),
                path("config", CLIENT_FILE),
                path("spool", "spool"),
                format!("--http=127.0.0.1:{}", port + 1),
            ];
            let workers = cluster.members.iter().filter(|member| member.name.starts_with("worker-"));
            args.extend(workers.map(|worker| path("worker-data", &worker.name)));
            args.extend(
                self.allow_other
                    .then(|| "--allow-other".into())
                    .into_iter()
                    .chain(["--".into(), point.display().to_string()]),
            );
            cluster.point = Some(point.clone());
            cluster.members.push(Member { name: "mount".into(), args, port, child: Err(Instant::now()) });
            let mounted = async {
                while !mount::is_mounted(point) {
                    sleep(POLL / 5).await;
                }
            };
            cluster.until(mounted).await?;
        }
        let at = self.mount.as_ref().map(|point| format!(" at {}", point.display())).unwrap_or_default();
        (cluster.say)(&format!(
            "ready{at}. Logs are in {}. Ctrl-C stops the cluster.",
            self.data.join("logs").display()
        ));
        cluster.until(std::future::pending()).await
    }

    /// The journal has the absolute path of a store, also of one in the data directory. A copy must not change the original's.
    fn require_own(&self, mount: &MountInfo, data: &Path) -> Result {
        let Some(Ok(store)) = writable::local_path(&mount.url) else { return Ok(()) };
        let (store, own) = (Path::new(store), resolve(data).join(STORE));
        if store == own {
            return data_dir::create(store);
        }
        let moved = !store.exists() && store.ends_with(STORE) && own.is_dir();
        let Some(original) =
            private::other_copy(store).or_else(|| store.parent().filter(|_| moved).map(Path::to_owned))
        else {
            return Ok(());
        };
        let files = self.data.join(store.file_name().unwrap_or_default());
        let (data, original) = (self.data.display(), original.display());
        Err(Error::Refused(format!(
            "{data} was copied or moved from {original}, and still stores {} in {}; put it back there, or serve its stored files \
             with `up --data NEW --store {}`",
            mount.path,
            store.display(),
            files.display()
        )))
    }

    /// Mounts what is not mounted yet. What is, gets the options and keys that were given now.
    async fn mount_stores(
        &self,
        client: &FileSystemClient,
        data: &Path,
        mounted: &[MountInfo],
        mut wanted: Vec<MountInfo>,
    ) -> Result {
        if wanted.is_empty() && mounted.is_empty() {
            data_dir::create(&data.join(STORE))?;
            wanted.push(self.root_mount(&data.join(STORE).to_string_lossy())?);
            stores::complete(&mut wanted[0]);
        }
        for MountInfo { path, url, read_only, options } in wanted {
            let done = match mounted.iter().find(|mount| mount.path == path) {
                Some(there)
                    if (there.url.trim_end_matches('/'), there.read_only) != (url.trim_end_matches('/'), read_only) =>
                {
                    let (data, there) = (self.data.display(), &there.url);
                    return Err(Error::Refused(format!(
                        "in {data}, {path} is already mounted from {there}; name another --data"
                    )));
                }
                Some(_) => client.admin(Admin::UpdateMount { path, options }, client.deadline()).await,
                None => client
                    .change(Change::Mount { path, url, read_only, options }, client.deadline())
                    .await
                    .answer()
                    .map(drop),
            };
            done.map_err(failed)?;
        }
        Ok(())
    }
}

impl Cluster<'_> {
    /// Keeps the members running until `done` is.
    async fn until<T>(&mut self, done: impl Future<Output = T>) -> Result<T> {
        let mut done = std::pin::pin!(done);
        loop {
            self.supervise()?;
            if let Either::Left(done) = select2(&mut done, sleep(POLL)).await {
                return Ok(done);
            }
        }
    }

    fn supervise(&mut self) -> Result {
        for member in &mut self.members {
            let Member { name, args, port, child } = member;
            match child.as_mut().map(|child| (child.ended(), child)) {
                Ok((Some(status), child)) if status.code() == Some(Error::REFUSED.into()) => {
                    return Err(Error::Refused(format!("{name}: {}", child.last_words())));
                }
                Ok((Some(status), _)) => {
                    (self.say)(&format!("{name} ended with {status}, and is started again"));
                    *child = Err(Instant::now() + RESTART_AFTER);
                }
                Err(due) if *due <= Instant::now() => {
                    let log = self.logs.join(format!("{name}.log"));
                    let started = Child::start(name, args, &log).map_err(|error| {
                        Error::Refused(format!("cannot start {name} with the log {}: {error}", log.display()))
                    })?;
                    let rpc = if name == "mount" { String::new() } else { Address::local(*port).to_string() };
                    (self.say)(&format!(
                        "{name:<9} pid {:<7} {rpc:<15}  http://127.0.0.1:{}/metrics",
                        started.id(),
                        *port + 1
                    ));
                    *child = Ok(started);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The mount first, then the uploads, then workers and masters.
    async fn stop(&mut self) -> Result {
        let mut all = Ok(());
        if let Some(Member { child: Ok(mut mount), .. }) = self.members.pop_if(|member| member.name == "mount")
            && mount.ended().is_none()
            && !mount.stop(STALLED).await
        {
            all = Err(Error::Failed(format!(
                "the mount did not end well; see {}",
                self.logs.join("mount.log").display()
            )));
        }
        self.point.take().iter().for_each(|point| mount::uncover(point));
        let known = if self.can_upload { self.unpersisted().await } else { Some(0) };
        if known.is_none() {
            (self.say)("no master tells whether every file is in the under-store. Keep the data directory.");
        }
        let (mut left, mut since, mut told) = (known.unwrap_or(0), Instant::now(), false);
        while left > 0 && since.elapsed() < STALLED {
            if !std::mem::replace(&mut told, true) {
                (self.say)(&format!("waiting for files to reach the under-store: {left}. Ctrl-C stops at once."));
            }
            sleep(POLL).await;
            let before = left;
            left = self.unpersisted().await.unwrap_or(left);
            since = if left < before { Instant::now() } else { since };
        }
        if left > 0 {
            all = Err(Error::Failed(format!(
                "files that are only in the cache: {left}. Keep the data directory; the next start uploads them."
            )));
        }
        while let Some(member) = self.members.pop() {
            if let Ok(child) = member.child {
                child.stop(GRACE).await;
            }
        }
        all
    }

    /// The most that a master knows of: a standby may lag.
    async fn unpersisted(&self) -> Option<u64> {
        sleep(POLL * 2).await;
        let (http, mut most) = (HttpClient::new(false), None);
        for member in self.members.iter().filter(|member| member.name.starts_with("master")) {
            let address = (Ipv4Addr::LOCALHOST, member.port + 1).into();
            most = most.max(status::metric(&http, address, "master_unpersisted_files").await);
        }
        most
    }
}
