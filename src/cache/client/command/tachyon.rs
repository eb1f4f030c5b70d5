//! `tachyon tfs`, `format` and `loadufs`: the shell of Tachyon 0.5, where its words or texts are not those of later versions.
//!
//! After `tachyon.command.TFsShell`. `leader` came with 0.8, `createLineage` too; 0.5 shows who leads on its web page, and its
//! programs call the masters for lineage.

use super::session::Session;
use crate::fuse::{Errno, Fuse};
use crate::master::screen::date;
use crate::rt::net::connect;
use crate::rt::time::{Duration, timeout};
use crate::wire::master::{Change, Described, MasterAnswer, MasterRequest};
use crate::wire::{FsError, FsResult, MountOptions, TierUsage};

use super::data;
use super::look::percent;

/// How long `format` waits for a master that may run.
const MASTER_TIMEOUT: Duration = Duration::from_secs(5);

/// `CommonUtils.getSizeFromBytes`.
fn size(bytes: u64) -> String {
    let mut value = bytes as f64;
    let mut units = ["B", "KB", "MB", "GB", "TB", "PB"].into_iter();
    let mut unit = units.next().unwrap_or_default();
    while value > 5120.0
        && let Some(next) = units.next()
    {
        (value, unit) = (value / 1024.0, next);
    }
    format!("{value:.2} {unit}")
}

fn row(path: &str, entry: &Described) -> String {
    let whole = percent(entry.cached, entry.info.length) == 100;
    let kept = match (entry.info.dir, whole) {
        (true, _) => "",
        (false, true) => "In Memory",
        (false, false) => "Not In Memory",
    };
    format!("{:<10}{:<25}{kept:<15}{path:<5}", size(entry.info.length), date(entry.info.mtime_ms))
}

async fn list(at: &mut Session, deep: bool) -> FsResult<()> {
    for (path, entry) in at.below(&at.path(), deep).await? {
        at.line(&row(&path, &entry));
    }
    Ok(())
}

/// `tfs ls`.
pub(super) async fn ls(at: &mut Session) -> FsResult<()> {
    list(at, false).await
}

/// `tfs lsr`.
pub(super) async fn lsr(at: &mut Session) -> FsResult<()> {
    list(at, true).await
}

async fn remove(at: &mut Session, recursive: bool) -> FsResult<()> {
    let path = at.path();
    if !recursive && at.describe(&path).await?.info.dir {
        return Err(FsError::Invalid("rm: cannot remove a directory, please try rmr <path>".into()));
    }
    at.change(Change::Delete { path: path.clone(), recursive }).await?;
    at.line(&format!("{path} has been removed"));
    Ok(())
}

/// `tfs rm`.
pub(super) async fn rm(at: &mut Session) -> FsResult<()> {
    remove(at, false).await
}

/// `tfs rmr`.
pub(super) async fn rmr(at: &mut Session) -> FsResult<()> {
    remove(at, true).await
}

/// `tfs count`: the directory itself counts.
pub(super) async fn count(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    let found = at.below(&path, true).await?;
    let files = found.iter().filter(|(_, entry)| !entry.info.dir).count();
    let bytes: u64 = found.iter().map(|(_, entry)| entry.info.length).sum();
    let dirs = found.len() - files + usize::from(at.describe(&path).await?.info.dir);
    at.line(&format!("{:<25}{:<25}{:<15}", "File Count", "Folder Count", "Total Bytes"));
    at.line(&format!("{files:<25}{dirs:<25}{bytes:<15}"));
    Ok(())
}

/// `tfs du`.
pub(super) async fn du(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    let bytes: u64 = at.files(&path).await?.iter().map(|(_, entry)| entry.info.length).sum();
    at.line(&format!("{path} is {bytes} bytes"));
    Ok(())
}

/// `tfs location`: a host for each place of each block.
pub(super) async fn location(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    let (info, blocks) = at.client.blocks(&path, at.deadline()).await?;
    at.line(&format!("{path} with file id {} is on nodes: ", info.id.0));
    for place in blocks.iter().flat_map(|block| &block.locations) {
        at.line(place.0.split(':').next().unwrap_or_default());
    }
    Ok(())
}

/// `tfs leader`.
pub(super) async fn leader(at: &mut Session) -> FsResult<()> {
    let answer = at.client.call(MasterRequest::WhoLeads { seen: None }, at.deadline()).await.answer()?;
    if let MasterAnswer::Leader { address, .. } = answer {
        at.line(address.split(':').next().unwrap_or_default());
    }
    Ok(())
}

async fn bytes(at: &mut Session, what: &str, of: fn(&TierUsage) -> u64) -> FsResult<()> {
    let report = at.client.report(at.deadline()).await?;
    let sum: u64 = report.live.iter().flat_map(|worker| &worker.tiers).map(of).sum();
    at.line(&format!("{what} Bytes: {sum}"));
    Ok(())
}

/// `tfs getUsedBytes`.
pub(super) async fn used(at: &mut Session) -> FsResult<()> {
    bytes(at, "Used", |tier| tier.used).await
}

/// `tfs getCapacityBytes`.
pub(super) async fn capacity(at: &mut Session) -> FsResult<()> {
    bytes(at, "Capacity", |tier| tier.capacity).await
}

/// `tfs createLineage`: makes a file of others, one after the other, and has the masters remember it.
pub(super) async fn create_lineage(at: &mut Session) -> FsResult<()> {
    let [inputs, output] = at.args.operands.clone().try_into().unwrap_or_default();
    let inputs: Vec<String> = inputs.split(',').map(str::to_owned).collect();
    let (mut content, mut block_size) = (Vec::new(), 1);
    for input in &inputs {
        let info = at.describe(input).await?.info;
        if info.dir {
            return Err(FsError::IsADirectory(input.clone()));
        }
        block_size = info.block_size;
        content.extend(data::read(at, input, true).await?);
    }
    let failed = |errno: Errno| FsError::Io(format!("cannot write {output}: {errno}"));
    let fuse: Fuse = data::mount(at, block_size);
    let (dir, name) = output.rsplit_once('/').unwrap_or(("", &output));
    let parent = fuse.node(if dir.is_empty() { "/" } else { dir }).map_err(failed)?;
    let (_, file) = fuse.create(parent, name).await.map_err(failed)?;
    let mut offset = 0;
    for piece in content.chunks(data::PIECE as usize) {
        fuse.write(file.handle, offset, piece).await.map_err(failed)?;
        offset += piece.len() as u64;
    }
    fuse.flush(file.handle).await.map_err(failed)?;
    at.change(Change::Derive { path: output.clone(), inputs }).await?;
    at.line(&format!("Lineage {output} has been created."));
    Ok(())
}

/// `tachyon format`: leaves an empty journal.
///
/// Tachyon asks nobody, and whoever formats under running masters has lost the files: here a master that answers is reason
/// enough to refuse.
pub(super) async fn format(at: &mut Session) -> FsResult<()> {
    let options = at.client.options();
    let Some(journal) = options.journal.clone() else {
        return Err(FsError::Invalid("these masters share no journal: nothing to format".into()));
    };
    for master in &options.masters {
        if let Ok(Ok(_)) = timeout(MASTER_TIMEOUT, connect(master)).await {
            return Err(FsError::Invalid(format!("{master} runs, and would lose its files: stop all masters first")));
        }
    }
    at.line(&format!("Formatting JOURNAL_FOLDER: {}", journal.folder));
    journal.format().await.map_err(|error| FsError::Io(error.to_string()))
}

/// `tachyon loadufs`: shows what an under-store has. Tachyon walks it once; here it is a mount, and what comes later is seen too.
pub(super) async fn load_ufs(at: &mut Session) -> FsResult<()> {
    let [path, url] = at.args.operands.clone().try_into().unwrap_or_default();
    let options = MountOptions::default();
    at.change(Change::Mount { path, url, read_only: true, options }).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_those_of_0_5() {
        let all =
            [(0, "0.00 B"), (5120, "5120.00 B"), (5121, "5.00 KB"), (3_200_000, "3125.00 KB"), (1 << 33, "8.00 GB")];
        for (bytes, want) in all {
            assert_eq!(size(bytes), want);
        }
    }
}
