//! URLs of HDFS: `hdfs://host[:port]/path` and `webhdfs://host[:port]/path`.
//!
//! The port of `hdfs://` is that of the namenode's RPC, which is not spoken here: WebHDFS is asked on its usual port of the same
//! host. `webhdfs://` names the port. Paths stand as they are, as Hadoop writes them.

use std::fmt;
use std::str::FromStr;

use crate::ufs::UfsError;
use crate::ufs::location::Location;

/// `dfs.namenode.http-address` of Hadoop 2, which Tachyon's time had.
const HTTP_PORT: u16 = 50070;

/// A file or directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HdfsUrl {
    /// Scheme, host and port as written.
    origin: String,
    host: String,
    port: u16,
    /// Absolute, without a slash at its end; the root is empty.
    path: String,
}

impl HdfsUrl {
    /// Whether a URL is of this kind.
    pub fn is(url: &str) -> bool {
        url.starts_with("hdfs://") || url.starts_with("webhdfs://")
    }

    /// The path in HDFS.
    pub fn path(&self) -> &str {
        if self.path.is_empty() { "/" } else { &self.path }
    }

    /// Last part of the path; empty for the root.
    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// An entry of this directory.
    #[must_use]
    pub fn child(&self, name: &str) -> Self {
        Self { path: format!("{}/{name}", self.path), ..self.clone() }
    }

    /// Where the namenode is asked about it.
    pub(super) fn location(&self) -> Location {
        let path = format!("/webhdfs/v1{}", self.path());
        Location { secure: false, host: self.host.clone(), port: self.port, path }
    }
}

impl fmt::Display for HdfsUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.origin, self.path())
    }
}

impl FromStr for HdfsUrl {
    type Err = UfsError;

    fn from_str(url: &str) -> Result<Self, UfsError> {
        let bad = |why: &str| UfsError::Unsupported(format!("`{url}` is no place in HDFS: {why}"));
        let (scheme, rest) =
            url.split_once("://").filter(|_| Self::is(url)).ok_or_else(|| bad("write hdfs://host/path"))?;
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (host, port) = match authority.split_once(':') {
            Some((host, port)) => (host, Some(port.parse().map_err(|_| bad("the port is not a number"))?)),
            None => (authority, None),
        };
        if host.is_empty() || !host.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_')) {
            return Err(bad("the host is not a name or an IPv4 address"));
        }
        let path = path.trim_end_matches('/');
        let mut parts = path.split('/').skip(1);
        if parts.any(|part| matches!(part, "" | "." | "..") || part.contains(|c: char| c.is_control())) {
            return Err(bad("the path has an empty part, a dot part or a control character"));
        }
        let port = port.filter(|_| scheme == "webhdfs").unwrap_or(HTTP_PORT);
        Ok(Self { origin: format!("{scheme}://{authority}"), host: host.into(), port, path: path.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_read_as_hadoop_writes_them() {
        for (url, asked, shown) in [
            ("hdfs://nn:9000/a/b", "http://nn:50070/webhdfs/v1/a/b", "hdfs://nn:9000/a/b"),
            ("hdfs://nn/a/", "http://nn:50070/webhdfs/v1/a", "hdfs://nn/a"),
            ("webhdfs://nn:9870/", "http://nn:9870/webhdfs/v1/", "webhdfs://nn:9870/"),
            ("hdfs://nn", "http://nn:50070/webhdfs/v1/", "hdfs://nn/"),
            ("hdfs://nn/a%20b c", "http://nn:50070/webhdfs/v1/a%2520b%20c", "hdfs://nn/a%20b c"),
        ] {
            let place: HdfsUrl = url.parse().unwrap();
            assert_eq!((place.location().to_string().as_str(), place.to_string().as_str()), (asked, shown));
        }
        for url in ["http://nn/a", "hdfs:///a", "hdfs://nn:x/a", "hdfs://nn/a//b", "hdfs://nn/../a", "hdfs://u@nn/a"] {
            assert!(url.parse::<HdfsUrl>().is_err(), "{url}");
        }
        assert_eq!("hdfs://nn/".parse::<HdfsUrl>().unwrap().child("a").child("b").name(), "b");
    }
}
