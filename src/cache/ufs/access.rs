//! How an object store is reached, from the options of its mount.
//!
//! The options are those that users of JindoFS, GooseFS and Alluxio write. Keys may stand among the secret options, where
//! they belong, or among the plain ones. A host without a scheme is spoken to in HTTPS, except on loopback.
//! The clouds get the bucket's name in the host name, and other servers in the path, unless an option says otherwise.

use super::bucket::Scheme;
use super::{UfsError, UfsResult};
use crate::base::Secret;
use crate::wire::MountOptions;

/// Region of those who need none.
const REGION: &str = "us-east-1";
/// Domains of the public clouds.
const CLOUDS: [&str; 4] = [".aliyuncs.com", ".myqcloud.com", ".amazonaws.com", ".amazonaws.com.cn"];
/// Options that hold the session token of a temporary key.
const TOKEN: [&str; 4] =
    ["fs.s3a.session.token", "aws.sessionToken", "fs.oss.securityToken", "fs.cosn.userinfo.sessionToken"];
/// Options that put the bucket's name into the path if `true`, and into the host name if `false`.
const PATH_STYLE: [&str; 2] = ["fs.s3a.path.style.access", "alluxio.underfs.s3.disable.dns.buckets"];
/// With `true`, requests are not signed.
pub const ANONYMOUS: &str = "fs.s3.anonymous";

/// How many characters of the name of a key may be wrong, and its value is still masked.
const TYPOS_MAX: usize = 4;

/// Names of options, in the order in which they are looked for.
struct Names {
    endpoint: &'static [&'static str],
    region: &'static [&'static str],
    key_id: &'static [&'static str],
    key: &'static [&'static str],
}

const OSS: Names = Names {
    endpoint: &["fs.oss.endpoint"],
    region: &["fs.oss.region"],
    key_id: &["fs.oss.accessKeyId"],
    key: &["fs.oss.accessKeySecret"],
};

const COSN: Names = Names {
    endpoint: &["fs.cosn.bucket.endpoint_suffix", "fs.cosn.endpoint"],
    region: &["fs.cosn.bucket.region"],
    key_id: &["fs.cosn.userinfo.secretId"],
    key: &["fs.cosn.userinfo.secretKey"],
};

const S3: Names = Names {
    endpoint: &["alluxio.underfs.s3.endpoint", "fs.s3a.endpoint", "fs.s3.endpoint"],
    region: &["alluxio.underfs.s3.endpoint.region", "alluxio.underfs.s3.region", "fs.s3.region"],
    key_id: &["s3a.accessKeyId", "aws.accessKeyId", "fs.s3.accessKeyId"],
    key: &["s3a.secretKey", "aws.secretKey", "fs.s3.accessKeySecret"],
};

/// Whether an option names an account or proves it, and so belongs among the secrets of a mount.
pub fn is_key(option: &str) -> bool {
    TOKEN.contains(&option)
        || [OSS, COSN, S3].iter().any(|names| names.key_id.contains(&option) || names.key.contains(&option))
}

/// Whether a name is that of a key with a few typing mistakes.
pub(super) fn resembles_key(option: &str) -> bool {
    let option = option.to_ascii_lowercase();
    let keys = [OSS, COSN, S3].into_iter().flat_map(|names| [names.key_id, names.key]).flatten();
    keys.chain(&TOKEN).any(|key| strsim::levenshtein(&option, &key.to_ascii_lowercase()) <= TYPOS_MAX)
}

/// Whether it has only the characters of an option's name. After a typing mistake, a name can hold its value.
pub(super) fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

/// Refuses options that are not written `name=value`.
///
/// # Errors
/// The position of the first such option, and the mistake. Its text is left out, because it may hold a key.
#[doc(hidden)]
pub fn check_written<'a>(written: impl IntoIterator<Item = &'a str>) -> Result<(), (usize, &'static str)> {
    for (option, number) in written.into_iter().zip(1..) {
        match option.split_once('=') {
            None => return Err((number, "has no `=`; write NAME=VALUE")),
            Some((name, _)) if !is_name(name) => return Err((number, "has no name before its `=`; write NAME=VALUE")),
            Some(_) => {}
        }
    }
    Ok(())
}

/// Options that are written `name=value`, with the keys among the secrets.
pub fn options_of<'a>(written: impl IntoIterator<Item = &'a str>) -> MountOptions {
    let mut options = MountOptions::default();
    for option in written {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        match is_key(name) {
            true => drop(options.secrets.insert(name.to_owned(), Secret::new(value))),
            false => drop(options.options.insert(name.to_owned(), value.to_owned())),
        }
    }
    options
}

/// Where to send requests, and what to sign them with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    /// Such as `https://oss-cn-beijing.aliyuncs.com`, without a path.
    pub endpoint: String,
    /// Such as `cn-beijing`.
    pub region: String,
    /// Names the account; empty for anonymous access.
    pub key_id: Secret,
    /// Proves it.
    pub key: Secret,
}

impl Access {
    /// From the options of a mount on `scheme`.
    ///
    /// # Errors
    /// [`UfsError::Unsupported`] names the option that is missing.
    pub fn of(scheme: Scheme, mount: &MountOptions) -> UfsResult<Self> {
        let names = match scheme {
            Scheme::Oss => OSS,
            Scheme::Cosn => COSN,
            Scheme::S3 => S3,
        };
        let missing = |names: &[&str]| {
            let wanted = names.first().copied().unwrap_or_default();
            UfsError::Unsupported(format!("a mount of {}:// needs the option {wanted}", scheme.as_str()))
        };
        let plain = |names: &[&str]| names.iter().find_map(|name| mount.options.get(*name)).filter(|v| !v.is_empty());
        let secret = |names: &[&str]| {
            let hidden = names.iter().find_map(|name| mount.secrets.get(*name)).cloned();
            match plain(&[ANONYMOUS]) {
                Some(value) if value == "true" => Ok(Secret::default()),
                _ => hidden.or_else(|| plain(names).map(Secret::new)).ok_or_else(|| missing(names)),
            }
        };
        let region = plain(names.region).cloned();
        let endpoint = plain(names.endpoint).cloned().or_else(|| home(scheme, region.as_deref()));
        let endpoint = endpoint.ok_or_else(|| missing(names.endpoint))?;
        let endpoint = if endpoint.contains("://") {
            endpoint
        } else if is_loopback(&endpoint) {
            format!("http://{endpoint}")
        } else {
            format!("https://{endpoint}")
        };
        Ok(Self {
            endpoint: endpoint.trim_end_matches('/').to_owned(),
            region: region.unwrap_or_else(|| REGION.to_owned()),
            key_id: secret(names.key_id)?,
            key: secret(names.key)?,
        })
    }

    /// `text` without the keys, should a server have repeated them.
    pub(crate) fn scrub(&self, text: &str) -> String {
        self.key.scrub(&self.key_id.scrub(&super::redact::urls(text)))
    }
}

/// What else a request to one bucket needs.
#[derive(Debug, Clone, Default)]
pub(super) struct Dialect {
    pub token: Option<Secret>,
    /// The bucket, if its name goes into the host name.
    pub virtual_host: Option<String>,
}

impl Dialect {
    pub fn of(access: &Access, bucket: &str, mount: &MountOptions) -> Self {
        let token = TOKEN
            .iter()
            .find_map(|name| mount.secrets.get(*name).cloned().or_else(|| mount.options.get(*name).map(Secret::new)));
        // A certificate's wildcard does not cover a name with dots.
        let by_default = is_cloud(&access.endpoint) && !bucket.contains('.');
        let in_host =
            PATH_STYLE.iter().find_map(|name| mount.options.get(*name)).map_or(by_default, |value| value == "false");
        Self { token, virtual_host: in_host.then(|| bucket.to_owned()) }
    }
}

/// Whether an endpoint without a scheme is on this machine, where nobody else can read a request.
fn is_loopback(endpoint: &str) -> bool {
    let Ok(authority) = endpoint.trim_end_matches('/').parse::<http::uri::Authority>() else { return false };
    let host = authority.host().trim_matches(['[', ']']);

    host.eq_ignore_ascii_case("localhost") || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

fn is_cloud(endpoint: &str) -> bool {
    CLOUDS.iter().any(|domain| endpoint.trim_end_matches('/').trim_end_matches(":443").ends_with(domain))
}

/// The operator's own host for a region.
fn home(scheme: Scheme, region: Option<&str>) -> Option<String> {
    match (scheme, region) {
        (Scheme::Oss, _) => None,
        (Scheme::Cosn, region) => region.map(|region| format!("cos.{region}.myqcloud.com")),
        (Scheme::S3, region) => Some(format!("s3.{}.amazonaws.com", region.unwrap_or(REGION))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(options: &[(&str, &str)], secrets: &[(&str, &str)]) -> MountOptions {
        MountOptions {
            options: options.iter().map(|(k, v)| ((*k).into(), (*v).into())).collect(),
            secrets: secrets.iter().map(|(k, v)| ((*k).into(), Secret::new(*v))).collect(),
        }
    }

    #[test]
    fn each_flavour_has_its_own_names() {
        let oss = ([("fs.oss.accessKeyId", "id"), ("fs.oss.accessKeySecret", "key")], "fs.oss.endpoint");
        let cosn = [("fs.cosn.userinfo.secretId", "id"), ("fs.cosn.userinfo.secretKey", "key")];
        let s3 = [("s3a.accessKeyId", "id"), ("s3a.secretKey", "key")];
        for (scheme, options, secrets, endpoint, region) in [
            (
                Scheme::Oss,
                vec![(oss.1, "oss-cn-beijing.aliyuncs.com")],
                &oss.0,
                "https://oss-cn-beijing.aliyuncs.com",
                REGION,
            ),
            (Scheme::Oss, vec![(oss.1, "http://store:9000/")], &oss.0, "http://store:9000", REGION),
            (
                Scheme::Cosn,
                vec![("fs.cosn.bucket.region", "ap-beijing")],
                &cosn,
                "https://cos.ap-beijing.myqcloud.com",
                "ap-beijing",
            ),
            (Scheme::S3, vec![("alluxio.underfs.s3.endpoint", "minio:9000")], &s3, "https://minio:9000", REGION),
            (Scheme::S3, vec![("fs.s3.endpoint", "localhost:9000")], &s3, "http://localhost:9000", REGION),
            (Scheme::S3, vec![("fs.s3.endpoint", "127.0.0.2/")], &s3, "http://127.0.0.2", REGION),
            (Scheme::S3, vec![("fs.s3.endpoint", "[::1]:9000")], &s3, "http://[::1]:9000", REGION),
            (Scheme::S3, vec![("fs.s3.endpoint", "127.0.0.1.example")], &s3, "https://127.0.0.1.example", REGION),
            (Scheme::S3, vec![], &s3, "https://s3.us-east-1.amazonaws.com", REGION),
        ] {
            let got = Access::of(scheme, &mount(&options, secrets)).unwrap();
            assert_eq!((&*got.endpoint, &*got.region), (endpoint, region));
            assert_eq!((got.key_id.expose(), got.key.expose()), ("id", "key"));
        }
        let plain =
            mount(&[("fs.oss.endpoint", "h"), ("fs.oss.accessKeyId", "id"), ("fs.oss.accessKeySecret", "key")], &[]);
        assert!(Access::of(Scheme::Oss, &plain).is_ok());
    }

    #[test]
    fn what_is_missing_is_named_and_no_key_is_shown() {
        let options = [("fs.oss.endpoint", "h")];
        let secrets = [("fs.oss.accessKeyId", "an-id"), ("fs.oss.accessKeySecret", "a-key")];
        for (mount, wanted) in [
            (mount(&[], &secrets), "fs.oss.endpoint"),
            (mount(&options, &secrets[..1]), "fs.oss.accessKeySecret"),
            (mount(&options, &secrets[1..]), "fs.oss.accessKeyId"),
        ] {
            let error = Access::of(Scheme::Oss, &mount).unwrap_err().to_string();
            assert!(error.contains(wanted) && !error.contains("an-id") && !error.contains("a-key"), "{error}");
        }
        let access = Access::of(Scheme::Oss, &mount(&options, &secrets)).unwrap();
        let shown = format!("{access:?} {:?} {}", mount(&options, &secrets), access.scrub("an-id and a-key are wrong"));
        assert!(!shown.contains("an-id") && !shown.contains("a-key"), "{shown}");
    }
}
