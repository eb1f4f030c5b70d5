//! What a service mounts: `volumes`, `volumes_from`, `tmpfs`, `configs` and `secrets`.

use std::collections::BTreeMap;
use std::path::Path;

use stormglass_kernel::settings::absolute;

use super::project::Project;
use super::resources::{bytes_at, parse_bytes};
use super::{Mount, Source, Tmpfs, keys};
use crate::deployment::configuration_passwords::texts_below;
use crate::deployment::yaml::Node;
use crate::scenario::read_bytes;

/// Options of the short syntax that have no effect.
const IDLE_OPTIONS: &str = "z Z cached delegated consistent shared slave private rshared rslave rprivate";
/// Every machine has these, so a bind mount of one needs nothing of this machine.
const DEVICES: [&str; 5] = ["/dev/full", "/dev/null", "/dev/random", "/dev/urandom", "/dev/zero"];

fn parse_mode(text: &str) -> Option<u32> {
    u32::from_str_radix(text.trim_start_matches("0o"), 8).ok().map(|mode| mode & 0o7777)
}

impl Project<'_> {
    /// By target. Of two mounts with one target, the later one counts.
    pub fn mounts(&mut self, service: &Node) -> Result<BTreeMap<String, Mount>, String> {
        let mut all = BTreeMap::new();
        for key in ["volumes", "tmpfs", "configs", "secrets"] {
            for entry in service.items_at(key) {
                let read = match key {
                    "volumes" if entry.is_map() => self.long_volume(entry),
                    "volumes" => self.short_volume(entry),
                    "tmpfs" => self.tmpfs(entry),
                    _ => self.file(key, entry),
                };
                let Some((target, mount)) = self.idle.or_refuse(read.map(Some)) else { continue };
                self.add_passwords_in(&target, &mount.source);

                let target = absolute(&target).ok().filter(|target| target != "/");
                all.insert(
                    target.ok_or_else(|| entry.error("the target of a mount is an absolute path below `/`"))?,
                    mount,
                );
            }
        }
        Ok(all)
    }

    /// The service that an entry of `volumes_from` names.
    pub fn lender(&mut self, entry: &Node) -> Result<String, String> {
        let text = entry.text()?;
        let (kind, rest) = text.strip_prefix("container:").map_or(("service", text), |rest| ("container", rest));
        let (name, mode) = rest.split_once(':').unwrap_or((rest, "rw"));

        match mode {
            "rw" => {}
            // The specification has this mode, but Compose does not pass it on to Docker.
            "ro" => self.idle.add("ro", entry),
            _ => return Err(entry.error("expected `SERVICE` or `container:NAME`, and perhaps `:ro` or `:rw`")),
        }
        self.service_of(kind, name, entry).map(String::from)
    }

    fn tmpfs(&mut self, entry: &Node) -> Result<(String, Mount), String> {
        let (target, options) = entry.text()?.split_once(':').unwrap_or((entry.text()?, ""));
        let source = Source::Memory(self.tmpfs_options(entry, options)?);
        Ok((target.into(), Mount { source, is_read_only: options.split(',').any(|option| option == "ro") }))
    }

    /// The options are those of `mount -t tmpfs`.
    fn tmpfs_options(&mut self, entry: &Node, options: &str) -> Result<Tmpfs, String> {
        let mut tmpfs = Tmpfs::default();

        for option in options.split_terminator(',') {
            let invalid = || entry.error(format_args!("`{option}` is no valid option of tmpfs"));
            match option.split_once('=').unwrap_or((option, "")) {
                ("size", size) if !size.ends_with('%') => {
                    tmpfs.size = Some(parse_bytes(size).ok_or_else(invalid)?).filter(|size| *size > 0);
                }
                ("mode", mode) => tmpfs.mode = Some(parse_mode(mode).ok_or_else(invalid)?),
                ("uid", user) => tmpfs.owner[0] = user.parse().map_err(|_| invalid())?,
                ("gid", group) => tmpfs.owner[1] = group.parse().map_err(|_| invalid())?,
                ("exec", _) => tmpfs.runs_programs = Some(true),
                ("noexec", _) => tmpfs.runs_programs = Some(false),
                ("rw" | "ro", _) => {}
                (other, _) => self.idle.add(other, entry),
            }
        }
        Ok(tmpfs)
    }

    fn long_tmpfs(&mut self, entry: &Node) -> Result<Tmpfs, String> {
        let Some(options) = entry.get("tmpfs") else { return Ok(Tmpfs::default()) };
        self.idle.check(options, &keys::MOUNT_TMPFS)?;

        // This mode is a number of YAML, so it is octal only with a leading zero.
        let mode = options.text_at("mode")?;
        let mode = mode.and_then(|mode| if mode.starts_with('0') { parse_mode(mode) } else { mode.parse().ok() });
        Ok(Tmpfs { size: bytes_at(options, "size")?, mode: mode.map(|mode| mode & 0o7777), ..Tmpfs::default() })
    }

    fn add_passwords_in(&mut self, target: &str, source: &Source) {
        let secrets = &mut self.variables.deployment.secrets;

        match source {
            // Many services may mount one large checkout.
            Source::Bind(path) if path.is_dir() && !self.searched.insert(path.clone()) => {}
            Source::Bind(path) => {
                for (name, text) in texts_below(path) {
                    secrets.add_configuration(&name, &text);

                    // A single file may have a telling name only in the container, such as `.pgpass`.
                    if *path == Path::new(&name) {
                        secrets.add_configuration(target, &text);
                    }
                }
            }
            Source::Text { content, .. } => secrets.add_configuration(target, content),
            Source::Volume { .. } | Source::Memory(_) | Source::Device(_) => {}
        }
    }

    fn short_volume(&mut self, entry: &Node) -> Result<(String, Mount), String> {
        let (source, target, options) = match Vec::from_iter(entry.text()?.split(':'))[..] {
            ["", ..] => return Err(entry.error("the source of this volume is empty; is a variable not set?")),
            [target] => (None, target, ""),
            [source, target] => (Some(source), target, ""),
            [source, target, options] => (Some(source), target, options),
            _ => return Err(entry.error("a volume is `SOURCE:TARGET`, or `SOURCE:TARGET:OPTIONS`")),
        };

        let options = Vec::from_iter(options.split_terminator(','));
        for option in options.iter().filter(|option| !["ro", "rw", "nocopy"].contains(option)) {
            let known = IDLE_OPTIONS.split(' ').find(|own| own == option);
            self.idle.add(known.unwrap_or("an unknown option of a volume"), entry);
        }

        let source = match source {
            Some(path) if path.starts_with(['.', '/', '~']) => self.bind(entry, path)?,
            name => self.volume(entry, name, !options.contains(&"nocopy"))?,
        };
        Ok((target.into(), Mount { source, is_read_only: options.contains(&"ro") }))
    }

    fn long_volume(&mut self, entry: &Node) -> Result<(String, Mount), String> {
        self.idle.check(entry, &keys::MOUNT)?;
        let mut copies_image = true;
        if let Some(options) = entry.get("volume") {
            self.idle.check(options, &keys::MOUNT_VOLUME)?;
            copies_image = options.flag_at("nocopy")? != Some(true);
        }

        let source = match entry.text_at("type")?.unwrap_or("volume") {
            "volume" => self.volume(entry, entry.text_at("source")?, copies_image)?,
            "bind" => self.bind(entry, entry.required("source")?.text()?)?,
            "tmpfs" => Source::Memory(self.long_tmpfs(entry)?),
            _ => return Err(entry.error("this `type` is not simulated; use volume, bind or tmpfs")),
        };
        let is_read_only = entry.flag_at("read_only")?.unwrap_or_default();
        Ok((entry.required("target")?.text()?.into(), Mount { source, is_read_only }))
    }

    fn volume(&mut self, entry: &Node, key: Option<&str>, copies_image: bool) -> Result<Source, String> {
        let Some(key) = key else { return Ok(Source::Volume { name: None, copies_image }) };
        let definition = self.definition("volumes", key, entry)?;
        let name = definition.text_at("name")?.map_or_else(|| format!("{}_{key}", self.name), String::from);

        if let Some(options) = definition.get("driver_opts") {
            if options.text_at("type")? == Some("tmpfs") {
                let tmpfs = self.tmpfs_options(options, options.text_at("o")?.unwrap_or_default())?;
                return Ok(Source::Memory(Tmpfs { name: Some(name), ..tmpfs }));
            }
            if options.text_at("o")?.is_some_and(|list| list.split(',').any(|option| option == "bind")) {
                return self.bind(options, options.required("device")?.text()?);
            }
            self.idle.add("driver_opts", options);
        }

        Ok(Source::Volume { name: Some(name), copies_image })
    }

    fn bind(&self, entry: &Node, written: &str) -> Result<Source, String> {
        let path = self.variables.path(entry, written);
        if let Some(device) = DEVICES.into_iter().find(|device| path == Path::new(device)) {
            return Ok(Source::Device(device.into()));
        }

        let is_special =
            path.exists() && !path.is_file() && !path.is_dir() || path.extension().is_some_and(|end| end == "sock");
        let is_of_kernel = path.parent().is_none() || ["/dev", "/proc", "/sys"].iter().any(|own| path.starts_with(own));

        if is_special || is_of_kernel {
            return Err(entry.error(
                "a container cannot mount a socket, a device, or the `/`, `/proc` or `/sys` of this machine; \
                 leave the mount or its service out with a second compose file",
            ));
        }
        Ok(Source::Bind(path))
    }

    /// The log has the output of programs in the same lossy UTF-8.
    fn add_secret_files(&mut self, name: &str, path: &Path) -> Result<(), String> {
        match std::fs::read_dir(path) {
            Ok(entries) => entries
                .flatten()
                .map(|entry| entry.path())
                .filter(|inner| !inner.is_symlink())
                .try_for_each(|inner| self.add_secret_files(name, &inner)),
            Err(_) => read_bytes(path)
                .map(|bytes| self.variables.deployment.secrets.add(name, &String::from_utf8_lossy(&bytes))),
        }
    }

    /// An entry of `configs` or of `secrets`.
    fn file(&mut self, section: &str, entry: &Node) -> Result<(String, Mount), String> {
        if entry.is_map() {
            self.idle.check(entry, &keys::FILE_MOUNT)?;
        }
        let name = entry.get("source").unwrap_or(entry).text()?;
        let definition = self.definition(section, name, entry)?;
        let mode = parse_mode(entry.text_at("mode")?.unwrap_or("444"));
        let mode = mode.ok_or_else(|| entry.error("`mode` is an octal number, such as 0440"))?;
        let owner = [entry.number_at("uid")?.unwrap_or(0), entry.number_at("gid")?.unwrap_or(0)];

        let source = if let Some(file) = definition.get("file") {
            let path = self.variables.path(file, file.text()?);
            if !path.exists() {
                return Err(file.error(format_args!("{} does not exist", path.display())));
            }
            if section == "secrets" {
                self.add_secret_files(name, &path).map_err(|why| file.error(why))?;
            }
            self.bind(file, file.text()?)?
        } else if let Some(variable) = definition.text_at("environment")? {
            let content = self
                .variables
                .get(variable)
                .ok_or_else(|| definition.error(format_args!("set the variable `{variable}`")))?;
            if section == "secrets" {
                self.variables.deployment.secrets.add(variable, &content);
            }
            Source::Text { content, mode, owner }
        } else if let Some(content) = definition.text_at("content")?.filter(|_| section == "configs") {
            Source::Text { content: content.into(), mode, owner }
        } else {
            return Err(
                definition.error(format_args!("`{name}` needs `file` or `environment`; nothing external is read"))
            );
        };

        let target = match entry.text_at("target")?.unwrap_or(name) {
            relative if section == "secrets" && !relative.starts_with('/') => format!("/run/secrets/{relative}"),
            target => format!("/{target}"),
        };
        Ok((target, Mount { source, is_read_only: true }))
    }
}
