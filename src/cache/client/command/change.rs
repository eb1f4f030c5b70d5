//! Commands that change the namespace: `mkdir`, `rm`, `mv`, `touch`, `mount`, `unmount`.
//!
//! As the real tools, and unlike a mount of the file system, none of them replaces anything that is there. Between the look and
//! the change another client may come: then its file is what `mv` replaces.

use super::admin::mount_table;
use super::session::Session;

use super::CommandError;
use super::args::Args;
use crate::fuse::FuseOptions;
use crate::ufs::access::{check_written, options_of};
use crate::ufs::writable;
use crate::wire::master::{Admin, Change};
use crate::wire::{FsError, FsResult};

/// `fs mkdir`.
pub(super) async fn mkdir(at: &mut Session) -> FsResult<()> {
    for path in at.args.operands.clone() {
        free_name(at, &path).await?;
        at.change(Change::Mkdir { path: path.clone(), recursive: true }).await?;
        if !at.hadoop() {
            at.line(&format!("Successfully created directory {path}"));
        }
    }
    Ok(())
}

/// `fs rm`.
pub(super) async fn rm(at: &mut Session) -> FsResult<()> {
    let (path, recursive) = (at.path(), at.args.has("-R") || at.args.has("-r"));
    if !recursive && at.describe(&path).await?.info.dir {
        let why = format!("{path} is a directory, to remove it, please use \"rm -R <path>\"");
        return Err(FsError::Invalid(why));
    }
    // Differs: the cache cannot forget a name whose object stays. The store has nothing of a file that was never closed.
    if at.args.has("--alluxioOnly") {
        let info = at.describe(&path).await?.info;
        if info.dir || info.ufs.is_some() {
            return Err(FsError::Invalid(format!(
                "--alluxioOnly removes only a file that is not persisted, and not {path}"
            )));
        }
    }
    at.change(Change::Delete { path: path.clone(), recursive }).await?;
    at.line(&if at.hadoop() { format!("Deleted {path}") } else { format!("{path} has been removed") });
    Ok(())
}

/// `fs mv`.
pub(super) async fn mv(at: &mut Session) -> FsResult<()> {
    let [from, to] = at.args.operands.clone().try_into().unwrap_or_default();
    free_name(at, &to).await?;
    at.change(Change::Rename { from: from.clone(), to: to.clone() }).await?;
    if !at.hadoop() {
        at.line(&format!("Renamed {from} to {to}"));
    }
    Ok(())
}

/// `fs touch`.
pub(super) async fn touch(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    let file = at.client.create(&path, FuseOptions::default().block_size, at.deadline()).await?;
    at.client.complete(file.id, 0, at.deadline()).await?;
    at.line(&format!("{path} has been created"));
    Ok(())
}

/// Refuses a mistyped `--option`, without quoting it.
pub(super) fn check(args: &Args) -> Result<(), CommandError> {
    check_written(args.values("--option"))
        .map_err(|(number, mistake)| CommandError::Option(format!("--option number {number} {mistake}")))
}

/// `fs mount`: all mounts, or a new one.
pub(super) async fn mount(at: &mut Session) -> FsResult<()> {
    let (path, url) = match at.args.operands.as_slice() {
        [] => return mount_table(at).await,
        [path, url] => (path.clone(), url.clone()),
        _ => return Err(FsError::Invalid("Command mount takes 0 or 2 arguments, not 1".into())),
    };
    let options = options_of(at.args.values("--option"));
    // A web under-store cannot be written.
    let read_only = at.args.has("--readonly") || !writable::is(&url);
    at.change(Change::Mount { path: path.clone(), url: url.clone(), read_only, options }).await?;
    at.line(&format!("Mounted {url} at {path}"));
    Ok(())
}

/// `fs updateMount`.
pub(super) async fn update_mount(at: &mut Session) -> FsResult<()> {
    let (path, options) = (at.path(), options_of(at.args.values("--option")));
    at.client.admin(Admin::UpdateMount { path: path.clone(), options }, at.deadline()).await?;
    at.line(&format!("Updated mount point options at {path}"));
    Ok(())
}

/// `fs unmount`.
pub(super) async fn unmount(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    at.change(Change::Unmount { path: path.clone() }).await?;
    at.line(&format!("Unmounted {path}"));
    Ok(())
}

/// Refuses a name that is taken.
async fn free_name(at: &Session, path: &str) -> FsResult<()> {
    if at.exists(path).await? { Err(FsError::AlreadyExists(path.into())) } else { Ok(()) }
}
