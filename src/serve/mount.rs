//! `stormglass mount`: the cache as a directory of this machine.

use std::net::SocketAddr;
use std::path::PathBuf;

use crate::config::Source;

/// Mount the cache through FUSE, until SIGTERM, Ctrl-C or `umount`.
#[derive(Debug, clap::Args)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "there is no mount here"))]
pub struct Mount {
    /// An empty directory; it is made if it is missing.
    #[arg(value_name = "DIR")]
    point: PathBuf,
    #[command(flatten)]
    source: Source,
    /// Where files that are being written are kept [default: the temporary directory].
    #[arg(long, value_name = "DIR")]
    spool: Option<PathBuf>,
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
        Err(crate::Error::Refused("mounting needs Linux; `stormglass fs` works everywhere".into()))
    }
}

#[cfg(target_os = "linux")]
mod linux {
    use std::path::Path;
    use std::sync::Arc;

    use fuser::{Config, MountOption, Session, SessionACL};
    use rustix::mount::UnmountFlags;
    use rustix::process::{Signal, getegid, geteuid};

    use super::Mount;
    use crate::kernel::Kernel;
    use crate::process::{self, Stop};
    use crate::rt::chan::SharedLock;
    use crate::rt::time::{Duration, Instant};
    use crate::rt::{Either, select2};
    use crate::stack::client::FileSystemClient;
    use crate::stack::fuse::posix::{Owner, Posix};
    use crate::stack::fuse::{Fuse, FuseOptions};
    use crate::stack::ufs::Stores;
    use crate::status::{self, Status};
    use crate::{Error, Result, data_dir};

    /// How long the mount looks for a leader before it refuses to start.
    const FIND_LEADER: Duration = Duration::from_secs(30);

    impl Mount {
        /// # Errors
        /// Why it cannot mount, or that changes were lost at the end.
        pub async fn run(&self) -> Result {
            let config = self.source.read()?.into_client();
            config.authenticate(&process::daemon("mount", Signal::TERM)?)?;
            let spool = self.spool.clone().unwrap_or_else(std::env::temp_dir);
            data_dir::create(&spool)?;
            let spool = std::fs::canonicalize(&spool).map_err(Error::at(&spool))?;
            let point = prepare(&self.point)?;
            if spool.starts_with(&point) {
                return Err(Error::Refused("the spool cannot be inside the mount; name another --spool".into()));
            }
            let client = Arc::new(FileSystemClient::new(config.client_options()));
            let found = client.leader(Instant::now() + FIND_LEADER).await;
            found.map_err(|error| Error::Failed(format!("{error}; asked {}", client.options().masters.join(", "))))?;
            let options = FuseOptions { block_size: config.settings.block_bytes, ..FuseOptions::default() };
            let fuse = Fuse::new(client.clone(), Arc::new(Stores::new(client.options().web)), options);
            let owner = Owner { uid: geteuid().as_raw(), gid: getegid().as_raw() };
            let posix = Arc::new(Posix::new(Arc::new(fuse), owner, spool.to_string_lossy().into_owned()));
            if let Some(http) = self.http {
                let posix = posix.clone();
                status::serve(http, move || status(&posix)).await?;
            }
            let (mut stop, requests) = (Stop::listen()?, SharedLock::default());
            let session = self.session(Kernel::new(posix.clone(), requests.clone()), &point)?;
            tracing::info!(point = %point.display(), cluster = config.cluster_id(), "mounted");
            let served = select2(stop.asked(), tokio::task::spawn_blocking(|| session.run())).await;
            if let Either::Left(()) = served {
                detach(&point);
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

        fn session(&self, kernel: Kernel, point: &Path) -> Result<Session<Kernel>> {
            let mut config = Config::default();
            config.mount_options =
                vec![MountOption::FSName("stormglass".into()), MountOption::DefaultPermissions, MountOption::NoAtime];
            config.acl = if self.allow_other { SessionACL::All } else { SessionACL::Owner };
            Session::new(kernel, point, &config).map_err(|error| {
                let needs = "mounting needs /dev/fuse, and root or the package fuse3";
                Error::Refused(format!("cannot mount {}: {error}; {needs}", point.display()))
            })
        }
    }

    /// The absolute path of an empty directory. A mount whose process was killed is taken away first.
    fn prepare(point: &Path) -> Result<std::path::PathBuf> {
        if std::fs::read_dir(point).is_err_and(|error| error.raw_os_error() == Some(libc::ENOTCONN)) {
            detach(point);
        }
        data_dir::create(point)?;
        let point = std::fs::canonicalize(point).map_err(Error::at(point))?;
        match std::fs::read_dir(&point).map_err(Error::at(&point))?.next() {
            _ if super::is_mounted(&point) => Err(Error::Refused(format!("{} is mounted already", point.display()))),
            Some(_) => Err(Error::Refused(format!("{} is not empty; name an empty directory", point.display()))),
            None => Ok(point),
        }
    }

    /// Unmounts even if somebody is still in it.
    fn detach(point: &Path) {
        if rustix::mount::unmount(point, UnmountFlags::DETACH).is_err() {
            let by_helper = std::process::Command::new("fusermount3").arg("-uzq").arg(point).status();
            if !by_helper.is_ok_and(|status| status.success()) {
                tracing::warn!(point = %point.display(), "cannot unmount");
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

/// Whether a FUSE file system answers at this directory.
pub(crate) fn is_mounted(point: &std::path::Path) -> bool {
    const FUSE_MAGIC: i64 = 0x6573_5546;
    use std::os::unix::fs::MetadataExt;
    let device = |path: &std::path::Path| std::fs::metadata(path).map(|found| found.dev()).ok();
    device(point) != device(&point.join(".."))
        && rustix::fs::statfs(point).is_ok_and(|found| i128::from(found.f_type) == FUSE_MAGIC.into())
}
