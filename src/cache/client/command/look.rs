//! Commands that look: `ls`, `du`, `count`, `stat`.
//!
//! Differs: owners and permissions are not kept, so all is root's, as in Fluid's containers; `stat` shows those of Alluxio's
//! fields that are kept.

use super::session::Session;
use crate::master::screen::{Flavour, date, day, size};
use crate::wire::master::Described;
use crate::wire::{BlockInfo, FsResult};

/// Owner and group of everything.
const OWNER: &str = "root";

/// Alluxio's word for whether the under-store has it.
fn persistence(entry: &Described) -> &'static str {
    match (&entry.info.ufs, entry.wanted) {
        (Some(_), _) => "PERSISTED",
        (None, true) => "TO_BE_PERSISTED",
        (None, false) => "NOT_PERSISTED",
    }
}

/// Part of a file that workers have, in percent.
pub(super) fn percent(cached: u64, length: u64) -> u64 {
    (u128::from(cached) * 100).checked_div(length.into()).unwrap_or(100) as u64
}

fn mode(entry: &Described) -> &'static str {
    if entry.info.dir { "drwxr-xr-x" } else { "-rw-r--r--" }
}

/// `fs ls`.
pub(super) async fn ls(at: &mut Session) -> FsResult<()> {
    let (deep, readable) = (at.args.has("-R"), at.args.has("-h"));
    for path in at.args.operands.clone() {
        let found = match at.args.has("-d") {
            true => vec![(path.clone(), at.describe(&path).await?)],
            false => at.below(&path, deep).await?,
        };
        if at.hadoop() && !deep && !found.is_empty() {
            at.line(&format!("Found {} items", found.len()));
        }
        for (path, entry) in found {
            at.line(&if at.hadoop() { hadoop_row(&path, &entry) } else { row(&path, &entry, readable) });
        }
    }
    Ok(())
}

/// `LsCommand.LS_FORMAT`: size is the number of entries of a directory.
fn row(path: &str, entry: &Described, readable: bool) -> String {
    let (length, state) = match entry.info.dir {
        true => (entry.children.to_string(), "DIR".to_owned()),
        false => {
            let length = if readable { size(entry.info.length) } else { entry.info.length.to_string() };
            (length, format!("{}%", percent(entry.cached, entry.info.length)))
        }
    };
    let (mode, kept, changed) = (mode(entry), persistence(entry), date(entry.info.mtime_ms));
    format!("{mode:<12}{OWNER:<15}{OWNER:<15}{length:>15}{kept:>16}{changed:>24}{state:>5} {path:<5}")
}

/// `Ls.lineFormat` of Hadoop's shell.
fn hadoop_row(path: &str, entry: &Described) -> String {
    let copies = if entry.info.dir { "-" } else { "1" };
    let changed = day(entry.info.mtime_ms);
    format!("{} {copies:>3} {OWNER} {OWNER} {:>10} {} {path}", mode(entry), entry.info.length, &changed[..16])
}

/// `fs du`.
pub(super) async fn du(at: &mut Session) -> FsResult<()> {
    let (path, summary) = (at.path(), at.args.has("-s"));
    if at.hadoop() {
        let tops =
            if summary { vec![path] } else { at.below(&path, false).await?.into_iter().map(|(p, _)| p).collect() };
        for top in tops {
            let bytes: u64 = at.files(&top).await?.iter().map(|(_, entry)| entry.info.length).sum();
            at.line(&format!("{bytes}  {bytes}  {top}"));
        }
        return Ok(());
    }
    let readable = at.args.has("-h");
    let shown = |bytes: u64| if readable { size(bytes) } else { bytes.to_string() };
    let row = |length: u64, cached: u64, path: &str| {
        let part = if length == 0 { 0 } else { percent(cached, length) };
        format!("{:<13} {:<16} {path}", shown(length), format!("{} ({part}%)", shown(cached)))
    };
    let files = at.files(&path).await?;
    at.line(&format!("{:<13} {:<16} Path", "File Size", format!("In {}", at.flavour.name())));
    if summary {
        let sum = |of: fn(&Described) -> u64| files.iter().map(|(_, entry)| of(entry)).sum();
        at.line(&row(sum(|entry| entry.info.length), sum(|entry| entry.cached), &path));
        return Ok(());
    }
    for (path, entry) in &files {
        at.line(&row(entry.info.length, entry.cached, path));
    }
    Ok(())
}

/// `fs count`.
pub(super) async fn count(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    let found = at.below(&path, true).await?;
    let files = found.iter().filter(|(_, entry)| !entry.info.dir).count();
    let bytes: u64 = found.iter().map(|(_, entry)| entry.info.length).sum();
    let (dirs, bytes) = (found.len() - files, if at.args.has("-h") { size(bytes) } else { bytes.to_string() });
    if at.hadoop() {
        // Hadoop counts the directory itself.
        let itself = usize::from(at.describe(&path).await?.info.dir);
        at.line(&format!("{:>12} {files:>12} {bytes:>18} {path}", dirs + itself));
        return Ok(());
    }
    at.line(&format!("{:<25}{:<25}{:<15}", "File Count", "Folder Count", "Folder Size"));
    at.line(&format!("{files:<25}{dirs:<25}{bytes:<15}"));
    Ok(())
}

/// `fs stat`.
pub(super) async fn stat(at: &mut Session) -> FsResult<()> {
    let path = at.path();
    let entry = at.describe(&path).await?;
    if at.hadoop() {
        at.line(&day(entry.info.mtime_ms));
        return Ok(());
    }
    let blocks = match entry.info.dir {
        true => Vec::new(),
        false => at.client.blocks(&path, at.deadline()).await?.1,
    };
    if let Some(format) = at.args.values("-f").last().map(str::to_owned) {
        at.line(&formatted(&format, &entry, blocks.len()));
        return Ok(());
    }
    at.line(&format!("{path} is a {} path.", if entry.info.dir { "directory" } else { "file" }));
    at.line(&fields(at.flavour, &path, &entry, &blocks));
    match (entry.info.dir, blocks.is_empty()) {
        (true, _) => {}
        (false, true) => at.line("This file does not contain any blocks."),
        (false, false) => at.line("Containing the following blocks: "),
    }
    for BlockInfo { id, length, locations } in blocks {
        let places: Vec<&str> = locations.iter().map(|place| place.0.as_str()).collect();
        at.line(&format!("BlockInfo{{id={}, length={length}, locations=[{}]}}", id.0, places.join(", ")));
    }
    Ok(())
}

/// `FileInfo.toString`.
fn fields(flavour: Flavour, path: &str, entry: &Described, blocks: &[BlockInfo]) -> String {
    let info = &entry.info;
    let ufs = info.ufs.as_ref();
    let blocks: Vec<String> = blocks.iter().map(|block| block.id.0.to_string()).collect();
    format!(
        "FileInfo{{fileId={}, name={}, path={path}, ufsPath={}, length={}, blockSizeBytes={}, completed={}, folder={}, \
         persisted={}, blockIds=[{}], lastModificationTimesMs={}, owner={OWNER}, group={OWNER}, mode={}, \
         persistenceState={}, in{}Percentage={}, ufsFingerprint={}}}",
        info.id.0,
        info.name,
        ufs.map_or("", |ufs| &ufs.url),
        if info.dir { entry.children } else { info.length },
        info.block_size,
        info.completed,
        info.dir,
        ufs.is_some(),
        blocks.join(", "),
        info.mtime_ms,
        if info.dir { 0o755 } else { 0o644 },
        persistence(entry),
        flavour.name(),
        percent(entry.cached, info.length),
        ufs.map_or("", |ufs| &ufs.fingerprint),
    )
}

/// `stat -f`: `%N`, `%z`, `%b`, `%u`, `%g`, `%y`, `%Y`; anything else stays as it is.
fn formatted(format: &str, entry: &Described, blocks: usize) -> String {
    let info = &entry.info;
    let of_file = |text: String| if info.dir { "NA".to_owned() } else { text };
    let fields = [
        ("%N", info.name.clone()),
        ("%z", of_file(info.length.to_string())),
        ("%b", of_file(blocks.to_string())),
        ("%u", OWNER.to_owned()),
        ("%g", OWNER.to_owned()),
        ("%y", day(info.mtime_ms)),
        ("%Y", info.mtime_ms.to_string()),
    ];
    let (mut text, mut rest) = (String::new(), format);
    while let Some(at) = rest.find('%') {
        text.push_str(&rest[..at]);
        rest = &rest[at..];
        let field = fields.iter().find_map(|(name, value)| Some((value.as_str(), rest.strip_prefix(name)?)));
        let (shown, after) = field.unwrap_or(("%", &rest[1..]));
        text.push_str(shown);
        rest = after;
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{FileInfo, InodeId, UfsRef};

    fn entry(dir: bool, ufs: bool) -> Described {
        let info = FileInfo {
            id: InodeId(7),
            name: "f".into(),
            dir,
            length: if dir { 0 } else { 6000 },
            block_size: 4096,
            completed: true,
            version: 3,
            mtime_ms: 1_698_778_158_932,
            ufs: ufs.then(|| UfsRef { url: "oss://b/f".into(), fingerprint: "\"1\"".into() }),
        };
        Described { info, children: 3, cached: 4096, wanted: !ufs && !dir }
    }

    #[test]
    fn rows_are_those_of_the_real_tools() {
        let owners = "root           root           ";
        let when = " 10-31-2023 18:49:18:932";
        let file = format!("-rw-r--r--  {owners}           6000       PERSISTED{when}  68% /d/f ");
        assert_eq!(row("/d/f", &entry(false, true), false), file);
        let wanted = format!("-rw-r--r--  {owners}         5.86KB TO_BE_PERSISTED{when}  68% /dir/f");
        assert_eq!(row("/dir/f", &entry(false, false), true), wanted);
        let dir = format!("drwxr-xr-x  {owners}              3   NOT_PERSISTED{when}  DIR /d   ");
        assert_eq!(row("/d", &entry(true, false), true), dir);
        assert_eq!(hadoop_row("/d", &entry(true, false)), "drwxr-xr-x   - root root          0 2023-10-31 18:49 /d");
        assert_eq!(hadoop_row("/f", &entry(false, true)), "-rw-r--r--   1 root root       6000 2023-10-31 18:49 /f");
    }

    #[test]
    fn a_format_is_filled_in() {
        let file = entry(false, true);
        assert_eq!(formatted("%N:%z %b%%q %y%", &file, 2), "f:6000 2%%q 2023-10-31 18:49:18%");
        assert_eq!(formatted("%z é %u%g", &entry(true, false), 0), "NA é rootroot");
        assert_eq!([(0, 0), (1, 3), (u64::MAX, u64::MAX)].map(|(cached, all)| percent(cached, all)), [100, 33, 100]);
    }
}
