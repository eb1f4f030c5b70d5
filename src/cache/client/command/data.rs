//! Commands for the bytes of files: `cat`, `load`, `free`, `persist`, `checkConsistency`.

use std::sync::Arc;

use super::look::percent;
use super::session::Session;
use crate::base::ByteSize;
use crate::client::hidden::HiddenEntries;
use crate::client::missing::MissingFiles;
use crate::fuse::{Errno, Fuse, FuseOptions};
use crate::path_locks::within;
use crate::rt::time::{Duration, Instant, sleep};
use crate::ufs::Stores;
use crate::wire::master::Admin;
use crate::wire::{FsError, FsResult};

/// Bytes asked for at once.
pub(super) const PIECE: u64 = 1 << 20;
/// The longest file that `cat` prints, in bytes: it is kept as a text.
const CAT_BYTES_MAX: u64 = 1 << 20;
/// How long workers may take to tell the master what they have: ten heartbeats, as Alluxio waits.
const TOLD_WITHIN: Duration = Duration::from_secs(10);
/// `alluxio.worker.block.heartbeat.interval`, and its way to the master.
const HEARTBEAT: Duration = Duration::from_millis(1100);
/// Between two looks.
const POLL: Duration = Duration::from_millis(200);

/// `fs cat`.
pub(super) async fn cat(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    let info = at.describe(&path).await?.info;
    if info.dir {
        return Err(FsError::Invalid(format!("Path \"{path}\" must be a file.")));
    }
    if info.length > CAT_BYTES_MAX {
        let (length, most) = (ByteSize(info.length), ByteSize(CAT_BYTES_MAX));
        return Err(FsError::Invalid(format!("{path} has {length}; files of up to {most} are printed")));
    }
    let bytes = read(at, &path, true).await?;
    at.screen(&String::from_utf8_lossy(&bytes));
    Ok(())
}

/// `fs load`: reads what no worker has, so that one keeps it. JindoFS's `-meta` lists the under-store again.
pub(super) async fn load(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    if at.args.values("-replica").any(|copies| copies != "1") {
        return Err(FsError::Invalid("a block is cached once: -replica takes 1".into()));
    }
    let dir = at.describe(&path).await?.info.dir;
    if dir && at.hadoop() && !at.args.has("-R") {
        return Err(FsError::Invalid(format!("{path} is a directory: load it with -R")));
    }
    if at.args.has("-meta") {
        if dir {
            let mut hidden = HiddenEntries::new(&at.client, false).await?;
            reload_tree(at, &mut hidden).await?;
        }
        if !at.args.has("-data") {
            return Ok(());
        }
    }
    for (file, entry) in at.files(&path).await? {
        if percent(entry.cached, entry.info.length) == 100 {
            at.line(&format!("{file} already in {} fully", at.flavour.name()));
            continue;
        }
        // A busy worker serves a block without keeping it, so the file is read again while that adds something.
        let mut kept = 0;
        while kept < 100 {
            read(at, &file, false).await?;
            let before = std::mem::replace(&mut kept, told(at, &file).await?);
            if kept <= before {
                break;
            }
        }
        match kept {
            100 => at.line(&format!("{file} loaded")),
            part => return Err(FsError::NoSpace(format!("the workers keep {part}% of {file}"))),
        }
    }
    if dir {
        at.line(&format!("{path} loaded"));
    }
    Ok(())
}

/// `fs loadMetadata`: lists a directory of an under-store again, as Alluxio does with `-F`. Then names the files that the
/// store lacks, and the store's entries that the cache does not show.
pub(super) async fn load_metadata(at: &mut Session) -> FsResult<()> {
    let before = at.client.await_comparison(&at.path()).await?;

    let mut hidden = HiddenEntries::new(&at.client, false).await?;
    if at.args.has("-R") {
        reload_tree(at, &mut hidden).await?;
    } else {
        hidden.reload(&at.client, &at.path()).await?;
    }

    let after = at.client.await_comparison(&at.path()).await?;
    name_dropped(at, &before, &after).await;
    for line in after.lines(usize::MAX).into_iter().chain(hidden.lines()) {
        at.line(&line);
    }
    Ok(())
}

/// Names the cached files that the store lacked `before` a reload, and that are gone `after` it.
async fn name_dropped(at: &mut Session, before: &MissingFiles, after: &MissingFiles) {
    for file in before.no_longer_missing(after) {
        let path = &file.path;
        match at.describe(path).await {
            Ok(now) if now.info.id != file.file => {
                at.line(&format!("Dropped the cached version of {path}; the under-store has another one."));
            }
            Ok(_) => {}
            Err(_) => at.line(&format!("Dropped the cached version of {path}; the under-store has none.")),
        }
    }
}

/// Lists every directory at and below the command's path again that its under-store may have.
async fn reload_tree(at: &Session, hidden: &mut HiddenEntries) -> FsResult<()> {
    let mounts = at.client.mounts(false, at.deadline()).await?;
    let lies_on_a_store = |path: &str| mounts.iter().any(|mount| within(path, &mount.path));
    let leads_to_a_store = |path: &str| mounts.iter().any(|mount| within(&mount.path, path));

    let mut directories = vec![at.path()];
    while let Some(path) = directories.pop() {
        // The leader refuses a directory that has nothing to do with a store.
        if lies_on_a_store(&path) || !leads_to_a_store(&path) {
            hidden.reload(&at.client, &path).await?;
        }

        for (child, entry) in at.below(&path, false).await? {
            if entry.info.dir && (entry.info.ufs.is_some() || leads_to_a_store(&child)) {
                directories.push(child);
            }
        }
    }
    Ok(())
}

/// `fs checkConsistency`: compares the stored files of writable mounts with their under-store.
/// With `-r` it then lists their directories again, and drops every version that the store lacks. Differs: the screen is our own.
pub(super) async fn check_consistency(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    let mut missing = at.client.missing_files(&path, true).await?;

    let mut hidden_lines = Vec::new();
    if at.args.has("-r") {
        if !at.describe(&path).await?.info.dir {
            return Err(FsError::Invalid(format!("-r repairs a directory; for the file {path}, use `fs rm`")));
        }
        let mut hidden = HiddenEntries::new(&at.client, true).await?;
        reload_tree(at, &mut hidden).await?;
        hidden_lines = hidden.lines();

        let before = std::mem::replace(&mut missing, at.client.missing_files(&path, false).await?);
        name_dropped(at, &before, &missing).await;
    }

    let lines = [missing.lines(usize::MAX), hidden_lines].concat();
    if lines.is_empty() {
        at.line(&format!("{path} is consistent with the under storage system."));
    }
    for line in &lines {
        at.line(line);
    }

    if missing.is_complete() { Ok(()) } else { Err(FsError::Unavailable(format!("{path} is not fully compared"))) }
}

/// `fs free`: the workers drop what the under-store has too. Looks again after each heartbeat, as Alluxio does: what a worker
/// had cached just before is told only then.
pub(super) async fn free(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    let end = Instant::now() + TOLD_WITHIN;
    loop {
        let mut files = at.files(&path).await?;
        files.retain(|(_, entry)| entry.cached > 0);
        if files.is_empty() {
            break;
        }
        if Instant::now() >= end {
            return Err(FsError::Invalid(format!("{path} is not freed: another user may be loading it")));
        }
        for (file, _) in &files {
            at.client.free(file, at.deadline()).await?;
        }
        sleep(HEARTBEAT).await;
    }
    at.line(&format!("{path} was successfully freed from {} space.", at.flavour.name()));
    Ok(())
}

/// `fs persist`.
pub(super) async fn persist(at: &mut Session) -> FsResult<()> {
    let mut files = Vec::new();
    for path in at.args.operands.clone() {
        // Until a file has been compared, it counts as stored.
        at.client.await_comparison(&path).await?;

        let here = at.files(&path).await?.into_iter();
        files.extend(here.filter(|(_, entry)| entry.info.completed && entry.info.ufs.is_none()));
    }
    at.line(&format!("Found {} files to persist.", files.len()));

    // A file that has lost blocks ends the command, and must not keep the others from their store.
    files.sort_by_key(|(_, entry)| entry.cached < entry.info.length);
    for (file, _) in files.iter().filter(|(_, entry)| !entry.wanted) {
        at.client.admin(Admin::Persist { path: file.clone() }, at.deadline()).await.map_err(|error| match error {
            FsError::Invalid(why) => FsError::Invalid(format!("Failed to persist file {file}: {why}")),
            other => other,
        })?;
    }

    let deadline = at.deadline();
    for (n, (file, _)) in (1..).zip(&files) {
        loop {
            let now = at.describe(file).await?;
            let why = match (now.info.ufs, now.wanted) {
                (Some(_), _) => break,
                (None, false) => "it was replaced meanwhile",
                (None, true) if Instant::now() >= deadline => "the under-store does not take it",
                (None, true) => {
                    sleep(POLL).await;
                    continue;
                }
            };
            return Err(FsError::Invalid(format!("Failed to persist file {file}: {why}")));
        }
        at.line(&format!("({n}/{}) Successfully persisted file: {file}", files.len()));
    }
    Ok(())
}

/// How much of a file the master knows to be cached, in percent, once that is all or the workers had time to tell.
async fn told(at: &Session, file: &str) -> FsResult<u64> {
    let end = Instant::now() + TOLD_WITHIN;
    loop {
        let entry = at.describe(file).await?;
        let part = percent(entry.cached, entry.info.length);
        if part == 100 || Instant::now() >= end {
            return Ok(part);
        }
        sleep(POLL).await;
    }
}

/// The file system, as a program with a mount sees it. New files have blocks of `block_size`.
pub(super) fn mount(at: &Session, block_size: u64) -> Fuse {
    let store = Arc::new(Stores::new(at.client.options().web));
    Fuse::new(at.client.clone(), store, FuseOptions { block_size, ..FuseOptions::default() })
}

/// Reads a file from end to end; gives its bytes if they are to be kept.
pub(super) async fn read(at: &Session, path: &str, keep: bool) -> FsResult<Vec<u8>> {
    let fuse = mount(at, FuseOptions::default().block_size);
    let failed = |errno: Errno| FsError::Io(format!("cannot read {path}: {errno}"));
    let open = fuse.open(fuse.node(path).map_err(failed)?, libc::O_RDONLY).await.map_err(failed)?;
    let (mut bytes, mut offset) = (Vec::new(), 0);
    while offset < open.info.length {
        let read = fuse.read(open.handle, offset, PIECE).await.map_err(failed)?;
        offset += PIECE;
        if keep {
            bytes.extend_from_slice(&read);
        }
    }
    Ok(bytes)
}
