//! Adds Debian packages that are installed on this machine to an image, from dpkg's database.
//!
//! No script of a package runs. Of what those scripts make, the image gets the system users, the alternatives and Python's compiled
//! files. It gets no data that a server has written on this machine.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use super::tree::Tree;
use super::users::Account;
use super::{Image, at, paths};

const DATABASE: &str = "/var/lib/dpkg";
/// No server reads these.
const LEFT_OUT: [&str; 5] =
    ["/usr/share/doc/", "/usr/share/info/", "/usr/share/lintian/", "/usr/share/locale/", "/usr/share/man/"];
/// The numbers that `adduser --system` gives out.
const SYSTEM_USERS: std::ops::Range<u32> = 100..1000;
/// A package in one of these states has all its files. It stays in the last two for seconds after any installation.
const COMPLETE: [&str; 3] = ["installed", "triggers-awaited", "triggers-pending"];
const UNFINISHED: [&str; 3] = ["half-installed", "unpacked", "half-configured"];
/// How often the database is read again while dpkg works on a package of the image, and the pause before each time.
const WAITS: u32 = 120;
const PAUSE: Duration = Duration::from_secs(1);
/// dpkg counts as working if it has changed its journal within this time.
const WORKS_WITHIN: Duration = Duration::from_secs(30);

#[derive(Default)]
struct Package<'a> {
    /// Debian's packages use these without naming them.
    is_essential: bool,
    is_unfinished: bool,
    /// Each dependency, as its alternatives.
    needs: Vec<Vec<&'a str>>,
    provides: Vec<&'a str>,
}

/// The installed packages, by name.
struct Installed<'a>(BTreeMap<&'a str, Package<'a>>);

/// The name in a relation such as `python3:any (>= 3.9)`.
fn name_in(relation: &str) -> &str {
    relation.trim().split([' ', ':', '(']).next().unwrap_or_default()
}

impl<'a> Installed<'a> {
    fn parse(status: &'a str) -> Self {
        let mut all = BTreeMap::new();

        for paragraph in status.split("\n\n") {
            let fields: BTreeMap<&str, &str> = paragraph.lines().filter_map(|line| line.split_once(": ")).collect();
            let field = |name| fields.get(name).copied().unwrap_or_default();
            if !["amd64", "all"].contains(&field("Architecture")) {
                continue;
            }

            let state = field("Status").rsplit(' ').next().unwrap_or_default();
            if !COMPLETE.contains(&state) && !UNFINISHED.contains(&state) {
                all.remove(field("Package"));
                continue;
            }

            let relations = field("Pre-Depends").split_terminator(',').chain(field("Depends").split_terminator(','));
            let package = Package {
                is_essential: field("Essential") == "yes",
                is_unfinished: UNFINISHED.contains(&state),
                needs: relations.map(|relation| relation.split('|').map(name_in).collect()).collect(),
                provides: field("Provides").split_terminator(',').map(name_in).collect(),
            };
            all.insert(field("Package"), package);
        }
        Self(all)
    }

    /// The package of this name, or one that provides it.
    fn find(&self, name: &str) -> Option<&'a str> {
        let provider = || self.0.iter().find(|(_, package)| package.provides.contains(&name));
        self.0.get_key_value(name).or_else(provider).map(|(name, _)| *name)
    }

    /// These packages, the essential ones, and all that they depend on.
    fn closure(&self, names: &[String]) -> io::Result<BTreeSet<&'a str>> {
        let missing: Vec<&str> = names.iter().map(String::as_str).filter(|name| self.find(name).is_none()).collect();
        if !missing.is_empty() {
            let why = format!("a package is not on this machine; `apt-get install {}`", missing.join(" "));
            return Err(io::Error::new(ErrorKind::NotFound, why));
        }

        let mut left: Vec<&str> = names.iter().filter_map(|name| self.find(name)).collect();
        left.extend(self.0.iter().filter(|(_, package)| package.is_essential).map(|(name, _)| *name));

        let mut all = BTreeSet::new();
        while let Some(name) = left.pop() {
            if all.insert(name) {
                for alternatives in &self.0[name].needs {
                    left.extend(alternatives.iter().find_map(|one| self.find(one)));
                }
            }
        }

        match all.iter().find(|name| self.0[*name].is_unfinished) {
            Some(name) => {
                let why =
                    format!("dpkg has not finished the package {name}; wait for it, or run `dpkg --configure -a`");
                Err(io::Error::new(ErrorKind::ResourceBusy, why))
            }
            None => Ok(all),
        }
    }
}

/// The states of all packages. Those in dpkg's journal come last, since they are newer.
fn read_status() -> io::Result<String> {
    let mut status = fs::read(format!("{DATABASE}/status")).map_err(|error| {
        let why = format!("a list of packages needs dpkg's database ({error}); list their paths instead");
        io::Error::new(error.kind(), why)
    })?;

    let is_record = |path: &&std::path::PathBuf| path.extension().is_none();
    for record in paths::children(&Path::new(DATABASE).join("updates")).unwrap_or_default().iter().filter(is_record) {
        status.extend(b"\n\n");
        status.extend(fs::read(record).unwrap_or_default());
    }
    Ok(String::from_utf8_lossy(&status).into())
}

/// The closure of these packages, once no installation is changing it.
fn settled_closure(names: &[String]) -> io::Result<BTreeSet<String>> {
    let closure = || Ok(Installed::parse(&read_status()?).closure(names)?.into_iter().map(String::from).collect());
    let is_dpkg_working = || {
        let changed = fs::metadata(format!("{DATABASE}/updates")).and_then(|status| status.modified());
        changed.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < WORKS_WITHIN))
    };

    for _ in 0..WAITS {
        match closure() {
            Err::<_, io::Error>(error) if error.kind() == ErrorKind::ResourceBusy && is_dpkg_working() => {
                std::thread::sleep(PAUSE)
            }
            other => return other,
        }
    }
    closure()
}

/// A package's list of files, or one of its scripts.
fn info(package: &str, kind: &str) -> io::Result<String> {
    let path = format!("{DATABASE}/info/{package}.{kind}");
    let bytes = fs::read(&path).or_else(|_| fs::read(format!("{DATABASE}/info/{package}:amd64.{kind}")));
    Ok(String::from_utf8_lossy(&bytes.map_err(at(Path::new(&path)))?).into())
}

fn add_files(tree: &mut Tree, package: &str) -> io::Result<()> {
    let listed = info(package, "list")?;
    let mut caches = BTreeSet::new();

    for path in listed.lines().filter(|path| !LEFT_OUT.iter().any(|prefix| path.starts_with(prefix))) {
        paths::add_alone(tree, Path::new(path))?;
        // ldconfig points a library's link at the newest version beside it, which may be of no package.
        if path.contains(".so.")
            && let Ok(library) = fs::canonicalize(path)
        {
            paths::add_alone(tree, &library)?;
        }
        if path.ends_with(".py") {
            caches.insert(Path::new(path).with_file_name("__pycache__"));
        }
    }

    caches.iter().filter(|cache| cache.is_dir()).try_for_each(|cache| paths::add(tree, cache))
}

/// Adds links such as `/usr/bin/awk` and `/usr/bin/java`. Each leads to the best of its choices that the image has.
fn add_alternatives(tree: &mut Tree) -> io::Result<()> {
    for file in paths::children(&Path::new(DATABASE).join("alternatives")).unwrap_or_default() {
        // The mode, the link, and the name and link of each follower. Then each choice: its target, its priority, and its followers'.
        let text = fs::read_to_string(&file).map_err(at(&file))?;
        let Some((head, choices)) = text.split_once("\n\n") else { continue };
        let links: Vec<&str> = head.lines().skip(1).step_by(2).collect();
        let choices: Vec<&str> = choices.lines().collect();

        let has = |tree: &Tree, path: &str| !path.is_empty() && tree.get(&tree.resolve(path, true)).is_some();
        let present = choices.chunks_exact(links.len().max(1) + 1).filter(|choice| has(tree, choice[0]));
        let Some(best) = present.max_by_key(|choice| choice[1].parse::<i64>().ok()) else { continue };

        for (link, target) in links.iter().zip(best[..1].iter().chain(&best[2..])) {
            if has(tree, target) {
                tree.insert(&tree.resolve(link, false), super::Entry::link((*target).into()));
            }
        }
    }
    Ok(())
}

/// The system users of this machine that the packages' scripts have added, by name.
fn users_of(packages: &BTreeSet<String>) -> BTreeMap<String, String> {
    let machine = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let system: Vec<Account> =
        machine.lines().filter_map(Account::parse).filter(|user| SYSTEM_USERS.contains(&user.ids[0])).collect();

    let mut homes = BTreeMap::new();
    for package in packages {
        let scripts = ["preinst", "postinst"].map(|kind| info(package, kind).unwrap_or_default()).concat();
        if !["adduser", "useradd", "sysuser"].iter().any(|command| scripts.contains(command)) {
            continue;
        }

        let words: BTreeSet<&str> = scripts.split(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c)).collect();
        for user in system.iter().filter(|user| words.contains(user.name.as_str())) {
            homes.insert(user.name.clone(), user.home.clone());
        }
    }
    homes
}

impl Image {
    /// Adds Debian packages that are installed on this machine: their files and system users, their dependencies, and the essential
    /// packages, such as the shell.
    ///
    /// # Errors
    /// `NotFound` if a package is not installed, or the machine has no dpkg; or as [`Self::from_directory`].
    pub fn with_packages(mut self, names: impl IntoIterator<Item: Into<String>>) -> io::Result<Self> {
        let packages = settled_closure(&Vec::from_iter(names.into_iter().map(Into::into)))?;

        let tree = self.change();
        for package in &packages {
            add_files(tree, package)?;
        }
        add_alternatives(tree)?;

        for (name, home) in users_of(&packages) {
            self.add_account(&name, &home);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_brings_its_installed_dependencies_and_the_essential_ones() {
        let entry = |name: &str, rest: &str| {
            format!("Package: {name}\nStatus: install ok installed\nArchitecture: all\n{rest}\n\n")
        };
        let status = [
            entry("db", "Pre-Depends: libc (>= 2)\nDepends: gone | awk:any, db\nRecommends: extra"),
            entry("libc", "Description: x\n Depends: extra"),
            entry("mawk", "Provides: awk (= 1)"),
            entry("dash", "Essential: yes"),
            entry("extra", "Section: misc"),
            "Package: gone\nStatus: deinstall ok config-files\nArchitecture: all\n".into(),
        ]
        .concat();
        let installed = Installed::parse(&status);

        assert_eq!(Vec::from_iter(installed.closure(&["db".into()]).unwrap()), ["dash", "db", "libc", "mawk"]);
        let error = installed.closure(&["gone".into(), "db".into(), "other".into()]).unwrap_err();
        assert!(error.to_string().contains("`apt-get install gone other`"), "{error}");
    }

    #[test]
    fn a_package_with_pending_triggers_is_complete_and_a_half_installed_one_is_refused() {
        let with_state = |state: &str| {
            let libc = "Package: libc\nArchitecture: all\nEssential: yes\nStatus: install ok";
            let status = format!("{libc} installed\n\n{libc} {state}\n");
            Installed::parse(&status).closure(&[]).map(|all| all.len()).map_err(|error| error.kind())
        };

        assert_eq!(with_state("triggers-pending"), Ok(1));
        assert_eq!(with_state("unpacked"), Err(ErrorKind::ResourceBusy));
        assert_eq!(with_state("not-installed"), Ok(0));
    }
}
