//! The steps of a user: real programs in the mount, and `stormglass fs`.
//!
//! Before a command, the user looks at the mount. The command may destroy only what was shown at the names that it removes or replaces.
//! A move destroys nothing at its source. Any command may fail. A step is left out if the mount lacks its file.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use super::rules::Rule;
use super::sequence::Sequence;
use super::steps::{Fresh, MOUNT_POINTS, User, Writer, is_at_mount_point, split};
use super::store::walk;
use super::versions::Id;

/// A version in the mount, and the mode that it has there.
type Shown = (Id, u32);

impl Sequence {
    pub fn user_step(&mut self, step: &User) {
        self.await_mount();

        let _is_left_out = match step {
            User::Write(path, writer, fresh) => self.write(path, *writer, *fresh),
            User::Append(path) => self.append(path),
            User::Read(path) => self.file(path).and_then(|path| self.read(path)).map(drop),
            User::ReadStart(path) => self.entry(path).map(|_| {
                self.command(&format!("find mnt/{path} -type f -exec head -c 10 {{}} + >/dev/null"));
            }),
            User::Copy { from, to } => self.copy(from, to),
            User::CopyOut(path) => self.copy_out(path),
            User::Move { from, to, with_fs } => self.rename(from, to, *with_fs),
            User::MoveOut(path) => self.entry(path).map(|_| {
                self.versions.forget_directories(path);
                self.take_out(|out| format!("mv mnt/{path} {out}"));
            }),
            User::ReadThenUnlink(path) => self.file(path).map(|_| {
                self.take_out(|out| format!("cat mnt/{path} >{out} && rm mnt/{path}"));
            }),
            User::Remove { path, with_fs } => self.remove(path, *with_fs),
            User::Chmod(path, mode) => self.chmod(path, *mode),
            User::Link { path, target } => self.link(path, target),
            User::Mkdir { path, is_private } => self.mkdir(path, *is_private),
        };
    }

    /// Returns whether it has succeeded.
    fn command(&mut self, script: &str) -> bool {
        let is_ok = self.shell(script).is_ok;
        self.outcome.commands += 1;
        self.outcome.refused += usize::from(!is_ok);
        is_ok
    }

    pub fn entry(&self, path: &str) -> Option<fs::Metadata> {
        fs::symlink_metadata(self.mounted(path)).ok()
    }

    /// The regular file of the mount that a path leads to.
    fn file(&self, path: &str) -> Option<String> {
        let real = self.mounted(path).canonicalize().ok().filter(|real| real.is_file())?;
        Some(real.strip_prefix(self.mounted("")).ok()?.to_str()?.to_owned())
    }

    /// The name that a program writes if it opens this path.
    fn destination(&self, path: &str) -> Option<String> {
        match self.entry(path) {
            Some(_) => self.file(path),
            None => self.entry(split(path).0).map(|_| path.to_owned()),
        }
    }

    /// What the mount shows at and below a path. Returns `None` if the mount does not tell.
    pub fn shown(&mut self, top: &str) -> Option<Vec<Shown>> {
        let mut shown = Vec::new();
        for (path, metadata) in walk(&self.mounted(top)).ok()? {
            if metadata.is_file() {
                let ids = self.shown_at(&path, metadata.len());
                shown.extend(ids.into_iter().map(|id| (id, metadata.mode() & 0o777)));
            }
        }
        Some(shown)
    }

    fn release(&mut self, shown: &[Shown]) {
        shown.iter().for_each(|(id, _)| self.versions.release(*id));
    }

    fn put_behind_link(&mut self, shown: &[Shown]) {
        shown.iter().for_each(|(id, _)| self.versions.all[*id].is_behind_link = true);
    }

    /// Writes a version into `new`, and returns its path.
    fn prepare(&mut self, id: Id, mode: u32) -> String {
        let name = format!("new/v{id}");
        fs::write(self.sandbox.join(&name), &self.versions.all[id].bytes).unwrap();
        fs::set_permissions(self.sandbox.join(&name), Permissions::from_mode(mode)).unwrap();
        name
    }

    /// The mount has acknowledged a write of this version.
    fn acknowledge(&mut self, id: Id, path: &str) {
        self.versions.owed.insert(id);
        self.versions.all[id].mode = self.entry(path).map_or(0o777, |found| found.mode() & 0o777);
    }

    fn write(&mut self, path: &str, writer: Writer, fresh: Fresh) -> Option<()> {
        self.make_parent(path);
        let target = match writer {
            Writer::MoveIn => self.entry(split(path).0).map(|_| path.to_owned())?,
            Writer::Sed => self.file(path).filter(|real| real == path)?,
            _ => self.destination(path)?,
        };
        let replaced = self.shown(&target)?;
        self.release(&replaced);

        let id = self.versions.create(fresh.is_large);
        let new = self.prepare(id, if fresh.is_private { 0o600 } else { 0o644 });
        let is_ok = match writer {
            Writer::Redirect if fresh.is_private => self.command(&format!("umask 077; cat {new} >mnt/{path}")),
            Writer::Redirect => self.command(&format!("cat {new} >mnt/{path}")),
            Writer::Copy => self.command(&format!("cp {new} mnt/{path}")),
            Writer::CopyWithAttributes => self.command(&format!("touch -d 2020-01-01 {new}; cp -p {new} mnt/{path}")),
            Writer::MoveIn => self.command(&format!("mv {new} mnt/{path}")),
            Writer::Sed => self.sed(path, &new),
        };

        if is_ok && self.entry(&target).is_some_and(|found| found.len() > 0) {
            self.acknowledge(id, &target);
        } else if is_ok && !matches!(writer, Writer::Sed) {
            self.versions.owed.insert(id);
        } else {
            self.accept_partial_files(&self.mounted(split(&target).0));
        }
        Some(())
    }

    /// Replaces all lines of a file. The version that `sed` has read was shown too.
    fn sed(&mut self, path: &str, new: &str) -> bool {
        let is_ok = self.command(&format!("sed -i -n -e 'w new/read' -e '$r {new}' mnt/{path}"));
        if is_ok {
            let read = fs::read(self.sandbox.join("new/read")).unwrap();
            if let Some(id) = self.check_one_version(&read, &format!("mnt/{path}")) {
                self.versions.release(id);
            }
        }
        is_ok
    }

    fn append(&mut self, path: &str) -> Option<()> {
        let target = self.file(path)?;
        let extended = self.shown(&target)?;
        self.release(&extended);

        let suffix = self.versions.create(false);
        self.versions.all[suffix].is_suffix = true;
        let new = self.prepare(suffix, 0o644);
        if !self.command(&format!("cat {new} >>mnt/{path}")) {
            self.accept_partial_files(&self.mounted(&target));
            return Some(());
        }

        let id = self.read(&target)?;
        let bytes = self.versions.all[id].bytes.clone();
        match bytes.strip_suffix(&self.versions.all[suffix].bytes[..]) {
            Some(base) => {
                if let Some(base) = self.versions.identify(base) {
                    self.versions.release(base);
                }
                self.acknowledge(id, &target);
            }
            None if self.may_change_by_itself => {}
            None => self.violate(Rule::Conservation, &format!("mnt/{target} lacks the appended v{suffix}")),
        }
        Some(())
    }

    /// Notes a copy or move, and returns what the mount shows at its source.
    fn transfer(&mut self, from: &str, to: &str) -> Option<Vec<Shown>> {
        let sources = self.shown(from)?;
        let mut replaced = self.shown(to)?;

        // The target may show the very version that is on its way.
        let is_source = |id: &Id| sources.iter().any(|(source, _)| source == id);
        replaced.retain(|(id, _)| !is_source(id) || self.versions.all[*id].may_be_stale());
        self.release(&replaced);
        if self.entry(from)?.is_symlink() {
            self.put_behind_link(&replaced);
        }

        // Between two stores, `mv` gives its copy the mode that it has seen.
        for (id, mode) in &sources {
            self.versions.all[*id].mode |= mode;
        }
        Some(sources)
    }

    fn copy(&mut self, from: &str, to: &str) -> Option<()> {
        let source = self.file(from)?;
        self.make_parent(to);
        let target = self.destination(to).filter(|target| *target != source)?;
        let sources = self.transfer(&source, &target)?;

        let is_ok = self.command(&format!("cp mnt/{from} mnt/{to}"));
        let copied = if is_ok { self.read(&target) } else { None };
        self.versions.owed.extend(copied);
        if !is_ok {
            self.accept_partial_files(&self.mounted(&target));
        }

        let mode = self.entry(&target).map_or(0o777, |found| found.mode() & 0o777);
        for id in sources.into_iter().map(|(id, _)| id).chain(copied) {
            self.versions.all[id].is_copied = true;
            self.versions.all[id].mode |= mode;
        }
        Some(())
    }

    fn rename(&mut self, from: &str, to: &str, with_fs: bool) -> Option<()> {
        self.entry(from).filter(|_| !std::path::Path::new(to).starts_with(from))?;
        self.make_parent(to);
        let sources = self.transfer(from, to)?;
        self.versions.forget_directories(from);
        self.versions.forget_directories(to);

        if with_fs {
            self.fs(&format!("mv /{from} /{to}"));
        } else if !self.command(&format!("mv -T mnt/{from} mnt/{to}")) {
            sources.iter().for_each(|(id, _)| self.versions.all[*id].is_copied = true);
            self.accept_partial_files(&self.mounted(to));
        }
        Some(())
    }

    /// Runs a program that reads from the mount into a new name in `out`. Returns whether it has succeeded.
    fn take_out(&mut self, script: impl Fn(&str) -> String) -> bool {
        let name = format!("out/{}", self.outcome.log.len());
        let is_ok = self.command(&script(&name));

        let out = self.sandbox.join(&name);
        if !is_ok {
            self.accept_partial_files(&out);
        }
        for (path, _) in walk(&out).unwrap().into_iter().filter(|(_, found)| found.is_file()) {
            self.check_one_version(&fs::read(path).unwrap(), &name);
        }
        is_ok
    }

    fn copy_out(&mut self, path: &str) -> Option<()> {
        self.entry(path)?;
        let shown = self.shown(path)?;
        let must_succeed = self.outage.is_none() && !shown.iter().any(|(id, _)| self.versions.all[*id].may_be_stale());
        if !self.take_out(|out| format!("cp -r mnt/{path} {out}")) && must_succeed {
            self.violate(Rule::Readable, &format!("mnt/{path} cannot be copied"));
        }
        Some(())
    }

    fn remove(&mut self, path: &str, with_fs: bool) -> Option<()> {
        let is_directory = self.entry(path)?.is_dir();
        let removed = self.shown(path)?;
        self.release(&removed);
        self.versions.forget_directories(path);

        let flag = if is_directory { "-R " } else { "" };
        if with_fs {
            self.fs(&format!("rm {flag}/{path}"));
        } else {
            self.command(&format!("rm {flag}mnt/{path}"));
        }
        Some(())
    }

    fn chmod(&mut self, path: &str, mode: u32) -> Option<()> {
        if self.entry(path)?.is_dir() {
            self.versions.directory_modes.remove(path);
            if self.command(&format!("chmod {mode:o} mnt/{path}")) && !is_at_mount_point(path) {
                self.versions.directory_modes.insert(path.to_owned(), mode);
            }
            return Some(());
        }

        let target = self.file(path)?;
        let shown = self.shown(&target)?;
        let is_ok = self.command(&format!("chmod {mode:o} mnt/{path}"));
        for (id, _) in &shown {
            if is_ok && shown.len() == 1 {
                self.versions.set_mode(*id, mode);
            } else {
                self.versions.all[*id].mode |= mode;
            }
        }
        Some(())
    }

    fn link(&mut self, path: &str, target: &str) -> Option<()> {
        self.entry(split(path).0)?;
        let replaced = self.shown(path)?;
        self.release(&replaced);
        self.put_behind_link(&replaced);
        self.command(&format!("ln -sf {target} mnt/{path}"));
        Some(())
    }

    fn make_parent(&mut self, path: &str) {
        let (parent, _) = split(path);
        if !parent.is_empty() && !MOUNT_POINTS.contains(&parent) {
            self.mkdir(parent, false);
        }
    }

    fn mkdir(&mut self, path: &str, is_private: bool) -> Option<()> {
        self.make_parent(path);
        self.entry(split(path).0).filter(|_| self.entry(path).is_none())?;
        self.versions.forget_directories(path);

        // A directory that another program has made keeps the mode of that program.
        let is_new = self.outage.is_none()
            && !is_at_mount_point(path)
            && self.store.directory().is_some_and(|root| !root.join("main").join(path).exists());
        let umask = if is_private { 0o077 } else { 0o022 };
        if self.command(&format!("umask {umask:03o}; mkdir mnt/{path}")) && is_new {
            self.versions.directory_modes.insert(path.to_owned(), 0o777 & !umask);
        }
        Some(())
    }
}
