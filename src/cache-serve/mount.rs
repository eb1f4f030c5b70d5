//! `stormglass mount`: the cache as a directory of this machine.

use std::net::SocketAddr;
use std::path::PathBuf;

use crate::config::Source;

/// Mount the cache through FUSE, until SIGTERM, Ctrl-C or `umount`.
#[derive(Debug, clap::Args)]
pub struct Mount {
    /// An empty directory; it is made if it is missing.
    #[arg(value_name = "DIR")]
    point: PathBuf,
    #[command(flatten)]
    source: Source,
    /// Where files that are being written are kept [default: the temporary directory].
    #[arg(long, value_name = "DIR")]
    spool: Option<PathBuf>,
    /// The --data directory of a worker on this machine, whose blocks are then read from their files; may be repeated.
    #[arg(long, value_name = "DIR")]
    worker_data: Vec<PathBuf>,
    /// The host in the --address of those workers.
    #[arg(long, value_name = "HOST", default_value = "127.0.0.1", requires = "worker_data")]
    worker_host: String,
    /// Let other users in, as far as modes and owners permit.
    #[arg(long)]
    allow_other: bool,
    /// Serve /health and /metrics at this address.
    #[arg(long, value_name = "IP:PORT")]
    http: Option<SocketAddr>,
}

#[cfg(not(target_os = "linux"))]
impl Mount {
    /// # Errors
    /// Always.
    pub async fn run(&self) -> crate::Result {
        Err(crate::Error::Refused("a mount needs Linux".into()))
    }
}

#[cfg(target_os = "linux")]
mod linux {
    use std::sync::Arc;

    use rustix::process::{Signal, getegid, geteuid};

    use super::Mount;
    use crate::kernel::Kernel;
    use crate::mount_point::MountPoint;
    use crate::private::resolve;
    use crate::process::{self, Stop};
    use crate::rt::chan::SharedLock;
    use crate::rt::time::{Duration, Instant};
    use crate::rt::{Either, select2};
    use crate::status::{self, Status};
    use crate::{Error, Result, data_dir};
    use stormglass_cache::client::FileSystemClient;
    use stormglass_cache::fuse::posix::{Owner, Posix};
    use stormglass_cache::fuse::{Fuse, FuseOptions};
    use stormglass_cache::ufs::Stores;

    /// How long the mount looks for a leader before it refuses to start.
    const FIND_LEADER: Duration = Duration::from_secs(30);

    impl Mount {
        /// # Errors
        /// Why it cannot mount, or that changes were lost at the end.
        pub async fn run(&self) -> Result {
            let config = self.source.read()?.into_client();
            config.authenticate(&process::daemon("mount", Signal::TERM)?)?;
            let point = MountPoint::new(&self.point);
            point.require_free()?;
            let spool = resolve(&self.spool.clone().unwrap_or_else(std::env::temp_dir));
            if spool.starts_with(point.path()) {
                return Err(Error::Refused("the spool cannot be inside the mount; name another --spool".into()));
            }
            let blocks = self.worker_data.iter().map(|data| data_dir::blocks_of_worker(data, &config.cluster_id()));
            let blocks = blocks.collect::<Result<Vec<_>>>()?;
            data_dir::create(&spool)?;
            let client = Arc::new(FileSystemClient::new(config.client_options()));
            let found = client.leader(Instant::now() + FIND_LEADER).await;
            found.map_err(|error| Error::Failed(format!("{error}; asked {}", client.options().masters.join(", "))))?;
            let local_host = (!blocks.is_empty()).then(|| self.worker_host.clone());
            let options = FuseOptions { block_size: config.settings.block_bytes, local_host, ..FuseOptions::default() };
            let fuse = Fuse::new(client.clone(), Arc::new(Stores::new(client.options().web)), options)
                .with_local_workers(self.worker_host.clone(), blocks);
            let owner = Owner { uid: geteuid().as_raw(), gid: getegid().as_raw() };
            let posix = Arc::new(Posix::new(Arc::new(fuse), owner, spool.to_string_lossy().into_owned()));
            if let Some(http) = self.http {
                let posix = posix.clone();
                status::serve(http, move || status(&posix)).await?;
            }
            let (mut stop, requests) = (Stop::listen()?, SharedLock::default());
            let session = point.mount(Kernel::new(posix.clone(), requests.clone()), self.allow_other)?;
            tracing::info!(point = %point.path().display(), cluster = config.cluster_id(), "mounted");
            let served = select2(stop.asked(), tokio::task::spawn_blocking(|| session.run())).await;
            // `up` may start this process again, and uncovers the directory when it ends itself.
            if std::env::var_os(process::NAME).is_none() {
                if let Either::Left(()) = served {
                    point.detach();
                }
                point.detach_dead();
            }
            let finish = async {
                let _no_more = requests.exclusive().await;
                posix
                    .sync_all()
                    .await
                    .map_err(|errno| Error::Failed(format!("changes of open files were lost: {errno}")))
            };
            match (select2(finish, stop.asked()).await, served) {
                (Either::Right(()), _) => Err(Error::Failed("stopped before open files were published".into())),
                (_, Either::Right(Ok(Err(error)))) => Err(Error::Failed(format!("the FUSE session failed: {error}"))),
                (Either::Left(finished), _) => finished.inspect(|()| tracing::info!("unmounted")),
            }
        }
    }

    fn status(posix: &Posix) -> Status {
        let (mut status, bytes, (nodes, open)) = (Status::default(), posix.fuse().counters(), posix.nodes());
        status.metric("mount_nodes", "Inodes that the kernel knows.", nodes);
        status.metric("mount_open_files", "Files that are open.", open);
        status.metric("mount_cached_bytes_total", "Bytes read from a worker's cache.", bytes.cached);
        status.metric(
            "mount_missed_bytes_total",
            "Bytes read from an under-store.",
            bytes.read_through + bytes.under_store,
        );
        status.metric("mount_written_bytes_total", "Bytes written to workers.", bytes.written);
        status
    }
}

/// Unmounts what ended processes have left on this directory.
pub(crate) fn uncover(point: &std::path::Path) {
    #[cfg(target_os = "linux")]
    crate::mount_point::MountPoint::new(point).detach_dead();
    #[cfg(not(target_os = "linux"))]
    let _ = point;
}

/// Whether a FUSE file system answers at this directory.
pub(crate) fn is_mounted(point: &std::path::Path) -> bool {
    const FUSE_MAGIC: i64 = 0x6573_5546;
    use std::os::unix::fs::MetadataExt;
    let device = |path: &std::path::Path| std::fs::metadata(path).map(|found| found.dev()).ok();
    device(point) != device(&point.join(".."))
        && rustix::fs::statfs(point).is_ok_and(|found| i128::from(found.f_type) == FUSE_MAGIC.into())
}
