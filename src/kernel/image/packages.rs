//! Adds Debian packages that are installed on this machine to an image, from dpkg's database.
//!
//! No script of a package runs. Of what those scripts make, the image gets the system users, the alternatives and Python's compiled
//! files. It gets no data that a server has written on this machine.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use super::tree::Tree;
use super::users::Account;
use super::{Image, at, paths};

const DATABASE: &str = "/var/lib/dpkg";
/// No server reads these.
const LEFT_OUT: [&str; 5] =
    ["/usr/share/doc/", "/usr/share/info/", "/usr/share/lintian/", "/usr/share/locale/", "/usr/share/man/"];
/// The numbers that `adduser --system` gives out.
const SYSTEM_USERS: std::ops::Range<u32> = 100..1000;

#[derive(Default)]
struct Package<'a> {
    /// Debian's packages use these without naming them.
    is_essential: bool,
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
            if !field("Status").ends_with(" installed") || !["amd64", "all"].contains(&field("Architecture")) {
                continue;
            }

            let relations = field("Pre-Depends").split_terminator(',').chain(field("Depends").split_terminator(','));
            let package = Package {
                is_essential: field("Essential") == "yes",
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
        Ok(all)
    }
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
fn users_of(packages: &BTreeSet<&str>) -> BTreeMap<String, String> {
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
        let status = fs::read(format!("{DATABASE}/status")).map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("a list of packages needs dpkg's database ({error}); list their paths instead"),
            )
        })?;
        let status = String::from_utf8_lossy(&status);
        let packages = Installed::parse(&status).closure(&Vec::from_iter(names.into_iter().map(Into::into)))?;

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
}
