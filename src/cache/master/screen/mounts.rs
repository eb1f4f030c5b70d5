//! The mount table: Alluxio's `UfsCommand.printMountInfo`.
//!
//! Differs: nobody asks under-stores for their space, which object stores and web servers do not tell.

use crate::base::{Secret, visible_line};
use crate::ufs::bucket::Scheme;
use crate::ufs::redact;
use crate::wire::MountInfo;

/// The screen; secrets are masked.
pub fn mounts(mounts: &[MountInfo]) -> String {
    let longest = |of: fn(&MountInfo) -> &str| mounts.iter().map(|mount| of(mount).len()).max().unwrap_or_default();
    let (urls, paths) = (longest(|mount| &mount.url), longest(|mount| &mount.path));
    let row = |mount: &MountInfo| {
        let kind = Scheme::of(&mount.url).map_or("web", Scheme::as_str);
        let plain = mount.options.options.iter().map(|(name, value)| format!("{name}={}", redact::option(name, value)));
        let secret = mount.options.secrets.keys().map(|name| format!("{name}={}", Secret::MASK));
        let properties: Vec<String> = plain.chain(secret).collect();
        let line = format!(
            "{:<urls$}  on  {:<paths$}  ({kind}, capacity=-1B, used=-1B, {}read-only, not shared, properties={{{}}})",
            mount.url,
            mount.path,
            if mount.read_only { "" } else { "not " },
            properties.join(", ")
        );
        format!("{}\n", visible_line(&line))
    };
    mounts.iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::MountOptions;

    #[test]
    fn columns_fit_and_secrets_do_not_show() {
        let options = MountOptions {
            options: [("fs.oss.endpoint".to_owned(), "store".to_owned())].into(),
            secrets: [("fs.oss.accessKeySecret".to_owned(), Secret::new("a-key"))].into(),
        };
        let mount = |path: &str, url: &str, options| MountInfo {
            path: path.into(),
            url: url.into(),
            read_only: url.starts_with("http"),
            options,
        };
        let all = [mount("/", "oss://b/", options), mount("/hbase", "https://m/h/", MountOptions::default())];
        assert_eq!(
            mounts(&all),
            "oss://b/      on  /       (oss, capacity=-1B, used=-1B, not read-only, not shared, \
             properties={fs.oss.endpoint=store, fs.oss.accessKeySecret=******})\n\
             https://m/h/  on  /hbase  (web, capacity=-1B, used=-1B, read-only, not shared, properties={})\n"
        );
        assert_eq!(mounts(&[]), "");
    }
}
