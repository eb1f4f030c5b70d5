//! URLs of the under-stores that can be written: buckets, and directories as `file:///path`.

use super::bucket::{BucketUrl, Scheme};
use super::{UfsError, UfsResult};

const FILE: &str = "file://";

/// Whether the URL is of such an under-store.
pub fn is(url: &str) -> bool {
    Scheme::of(url).is_some() || url.starts_with(FILE)
}

/// The absolute path of a `file://` URL, without a slash at its end. It is not percent-encoded.
///
/// # Errors
/// [`UfsError::Unsupported`] if it is not absolute, or has an empty or dot part.
pub fn local_path(url: &str) -> Option<UfsResult<&str>> {
    let path = url.strip_prefix(FILE)?.trim_end_matches('/');
    let fine = path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(|part| !matches!(part, "" | "." | "..")));
    Some(if fine {
        Ok(path)
    } else {
        Err(UfsError::Unsupported(format!("`{url}` is no directory: write file:///absolute/path")))
    })
}

/// The URL of the relative path `rest` below `root`; of `root` itself, as a directory, if `rest` is empty.
pub(crate) fn below(root: &str, rest: &str, dir: bool) -> Option<String> {
    if let Some(path) = local_path(root) {
        let end = if dir && !rest.is_empty() { "/" } else { "" };
        return Some(format!("{FILE}{}/{rest}{end}", path.ok()?));
    }
    let root: BucketUrl = root.parse().ok()?;
    Some(if rest.is_empty() { root.into_dir() } else { root.child(rest, dir) }.to_string())
}

/// Refuses a URL under which the under-store cannot keep a file.
pub(crate) fn check(url: &str) -> UfsResult<()> {
    local_path(url).map_or_else(|| url.parse::<BucketUrl>().map(drop), |path| path.map(drop))
}
