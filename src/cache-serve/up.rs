//! `stormglass up`: a whole cluster on this machine. Each member is a process, and is started again when it dies.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use stormglass_cache::client::FileSystemClient;
use stormglass_cache::master::CONFLICT_MARK;
use stormglass_cache::ufs::access::{check_written, options_of};
use stormglass_cache::ufs::writable;
use stormglass_cache::wire::master::{Admin, Change};
use stormglass_cache::wire::{FsError, MountInfo};

use crate::base::visible_line;
use crate::config::{Address, CLIENT_FILE, Config, DATA, PORTS, SERVER_FILE, Settings};
use crate::known_stores::{KnownStores, directory_of};
use crate::private::{self, is_beside_members, resolve};
use crate::process::Stop;
use crate::rt::time::{Duration, Instant, sleep, timeout};
use crate::rt::{Either, select2};
use crate::supervisor::{Cluster, Member, POLL, of_masters};
use crate::{Error, Result, data_dir, journals, mount, stores};

/// The default under-store, in the data directory.
const STORE: &str = "store";
/// How often a running cluster is asked for new mounts and conflicts.
const WATCH: Duration = Duration::from_secs(2);
/// How many missing files are named at once.
const NAMED_MAX: usize = 20;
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
    /// Accept a store directory that is not the one used before: another one at the same path, or the one that --store names now.
    #[arg(long)]
    store_moved: bool,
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

        // Before any member starts: a leader goes on with its uploads at once.
        journals::require_majority(&data, config.masters.len())?;
        let mut known = KnownStores::read(&data)?;
        self.require_known_stores(&mut known, &data, &plan.mounts)?;

        let client = FileSystemClient::new(config.client_options());
        let mut cluster = Cluster {
            logs: data.join("logs"),
            members: self.servers(&data, &config, &plan),
            say,
            can_upload: true,
            has_served: false,
            point: None,
        };
        data_dir::create(&cluster.logs)?;
        let served = select2(stop.asked(), self.serve(&mut cluster, &client, (&data, plan), &mut known)).await;
        // `fs unmount` may have run just now.
        if matches!(served, Either::Left(()))
            && cluster.has_served
            && let Ok(mounts) = client.mounts(false, Instant::now() + WATCH).await
        {
            follow_or_warn(&mut known, &mounts, say);
            name_cache_only(&client, &self.data, say).await;
        }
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
        check_written(self.option.iter().map(String::as_str))
            .map_err(|(number, mistake)| Error::Refused(format!("--option number {number} {mistake}")))?;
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

    async fn serve(
        &self,
        cluster: &mut Cluster<'_>,
        client: &FileSystemClient,
        (data, plan): (&Path, Plan),
        known: &mut KnownStores,
    ) -> Result {
        let mounted = cluster.until(client.mounts(false, client.deadline())).await?.map_err(failed)?;
        for mount in &mounted {
            let Some(store) = directory_of(mount) else { continue };
            let is_own = match self.new_place(&mount.path, store, &plan.mounts) {
                Ok(Some(_)) => Ok(()),
                Ok(None) => {
                    self.require_own(&mount.path, store, data).and(self.require_checked(known, &mount.path, store))
                }
                Err(error) => Err(error),
            };
            is_own.inspect_err(|_| cluster.can_upload = false)?;
        }
        let formed = async {
            self.mount_stores(client, data, &mounted, plan.mounts).await?;
            let mounts = client.mounts(false, client.deadline()).await.map_err(failed)?;
            known.follow(&mounts)?;
            known.announce_markers(client, &mounts, client.deadline()).await?;

            while client.workers(client.deadline()).await.map_err(failed)?.len() < plan.workers.into() {
                sleep(POLL).await;
            }

            let claimed = |number| data_dir::claimed_ms(&data.join(format!("worker-{number}"))).unwrap_or(u64::MAX);
            let since_ms = (1..=plan.workers).map(claimed).max().unwrap_or(u64::MAX);
            client.admin(Admin::AllWorkersPresent { since_ms }, client.deadline()).await.map_err(failed)?;
            Result::Ok(mounts)
        };
        let mounts = cluster.until(formed).await??;
        cluster.has_served = true;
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

        let masters = cluster.masters();
        cluster.until(watch(client, known, &masters, cluster.say)).await
    }

    /// Refuses a directory that is not the store that the cluster has used, unless `--store-moved` accepts it.
    fn require_known_stores(&self, known: &mut KnownStores, data: &Path, wanted: &[MountInfo]) -> Result {
        for (point, store) in known.all() {
            if self.new_place(&point, &store.directory, wanted)?.is_some() {
                continue;
            }
            self.require_own(&point, &store.directory, data)?;

            let Some(difference) = store.difference() else { continue };
            if self.store_moved {
                known.forget(&point);
                continue;
            }
            return Err(Error::Refused(format!(
                "{} is not the store that {} has used for {point}: {difference}. Is its disk mounted? If the store was moved \
                 or replaced on purpose, add --store-moved. Name a new path with --store, or change it with `fs unmount -f` and `fs mount` then",
                store.directory.display(),
                self.data.display()
            )));
        }
        Ok(())
    }

    /// Refuses another directory than the one that was checked. Journals that were restored can name a path that the store has left.
    fn require_checked(&self, known: &KnownStores, point: &str, store: &Path) -> Result {
        let Some(checked) = known.directory_at(point).filter(|checked| *checked != store && !self.store_moved) else {
            return Ok(());
        };
        Err(Error::Refused(format!(
            "the journals in {} store {point} in {}, but the cluster last used {}; name the right one with --store, and add --store-moved",
            self.data.display(),
            store.display(),
            checked.display()
        )))
    }

    /// The mount that `--store-moved` puts in the place of the directory `old` at `point`, if its path differs.
    fn new_place<'m>(&self, point: &str, old: &Path, wanted: &'m [MountInfo]) -> Result<Option<&'m MountInfo>> {
        let Some(mount) = wanted.iter().find(|mount| self.store_moved && mount.path == point) else { return Ok(None) };
        let Some(new) = directory_of(mount).filter(|new| *new != old) else { return Ok(None) };

        // The masters upload to the old path until the move is in their journal.
        if old.exists() && resolve(old) != resolve(new) {
            return Err(Error::Refused(format!(
                "{} still exists, and could get uploads that belong in {}; rename or remove it first",
                old.display(),
                new.display()
            )));
        }
        Ok(Some(mount))
    }

    /// The journal has the absolute path of a store, also of one in the data directory. A copy must not change the original's.
    fn require_own(&self, point: &str, store: &Path, data: &Path) -> Result {
        let own = resolve(data).join(STORE);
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
            "{data} was copied or moved from {original}, and still stores {point} in {}; put it back there, or serve its stored files \
             with `up --data NEW --store {}`",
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

        let mut mounted = mounted.to_vec();
        for mount in &mut mounted {
            let Some(old) = directory_of(mount) else { continue };
            if let Some(new) = self.new_place(&mount.path, old, &wanted)? {
                let request = Admin::MoveStore { path: mount.path.clone(), url: new.url.clone() };
                client.admin(request, client.deadline()).await.map_err(failed)?;
                mount.url.clone_from(&new.url);
            }
        }

        for MountInfo { path, url, read_only, options } in wanted {
            let done = match mounted.iter().find(|mount| mount.path == path) {
                Some(there)
                    if (there.url.trim_end_matches('/'), there.read_only) != (url.trim_end_matches('/'), read_only) =>
                {
                    let (data, there) = (self.data.display(), &there.url);
                    return Err(Error::Refused(format!(
                        "in {data}, {path} is already mounted from {there}; name another --data, or add --store-moved if a directory was moved"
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

/// Follows the mounts of a running cluster, and reports its conflicts and missing files. It never ends.
async fn watch(client: &FileSystemClient, known: &mut KnownStores, masters: &[SocketAddr], say: &dyn Fn(&str)) {
    let mut reported = 0;
    let mut reported_missing = 0;
    loop {
        let missing = of_masters(masters, "master_missing_files").await.into_iter().sum();
        if missing <= reported_missing || name_missing_files(client, say).await {
            reported_missing = missing;
        }

        let conflicts = of_masters(masters, "master_conflicts_total").await.into_iter().sum();
        if conflicts > reported {
            say(&format!(
                "conflicts in the under-store: {}. Both contents are kept, one as NAME{CONFLICT_MARK}TAG; the masters' logs name them.",
                conflicts - reported
            ));
        }
        reported = conflicts;

        sleep(WATCH).await;
        if let Ok(mounts) = client.mounts(false, Instant::now() + WATCH).await {
            follow_or_warn(known, &mounts, say);
        }
    }
}

/// Returns whether the leader has answered.
async fn name_missing_files(client: &FileSystemClient, say: &dyn Fn(&str)) -> bool {
    let Ok(missing) = client.missing_files("/", false).await else { return false };

    for line in missing.lines(NAMED_MAX) {
        say(&visible_line(&line));
    }
    true
}

/// Says what the stores will lack after all uploads, so that nobody takes the data directory for a mere cache.
async fn name_cache_only(client: &FileSystemClient, data: &Path, say: &dyn Fn(&str)) {
    if let Ok(Ok(Some((count, first)))) = timeout(WATCH, client.cache_only("/")).await {
        let data = data.display();
        say(&visible_line(&format!(
            "files and links that may be in {data} alone, and in no store: {count}, such as {first}"
        )));
    }
}

/// A full disk must not stop a cluster that runs.
fn follow_or_warn(known: &mut KnownStores, mounts: &[MountInfo], say: &dyn Fn(&str)) {
    if let Err(error) = known.follow(mounts) {
        say(&format!("cannot note the stores: {error}"));
    }
}
