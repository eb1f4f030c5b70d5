//! One tree from the files of a project: interpolated, in the long syntax, and merged.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::variables::{Values, Variables};
use crate::deployment::yaml::{self, Content, Node};

/// A longer chain of `include` or `extends` is taken for a cycle.
const DEEPEST: usize = 16;
/// The lists that a later file replaces. It extends all others.
const REPLACED: [&str; 3] = ["command", "entrypoint", "test"];
const SECTIONS: [&str; 5] = ["services", "networks", "volumes", "configs", "secrets"];

/// The files of a project, or of one that it includes.
pub struct Files {
    pub paths: Vec<PathBuf>,
    pub base: PathBuf,
    /// If there is none, `.env` is read where it exists.
    pub env_files: Vec<PathBuf>,
}

pub fn folder_of(file: &Path) -> PathBuf {
    file.parent().unwrap_or(file).into()
}

impl Variables {
    /// A path that a node names.
    pub fn path(&self, node: &Node, written: &str) -> PathBuf {
        let path = match written.strip_prefix('~').zip(self.environment.get("HOME")) {
            Some((rest, home)) => PathBuf::from(format!("{home}/{rest}")),
            None => node.file.base.join(written),
        };
        crate::scenario::tidy(&path)
    }

    fn paths_at(&self, node: &Node, key: &str) -> Result<Vec<PathBuf>, String> {
        Ok(node.texts_at(key)?.iter().map(|path| self.path(node, path)).collect())
    }

    /// The variables that are known already win.
    pub fn read_env_files(&mut self, files: &Files) -> Result<(), String> {
        let default = Some(files.base.join(".env")).filter(|path| files.env_files.is_empty() && path.is_file());

        let mut values = Values::new();
        for path in files.env_files.iter().chain(&default) {
            self.read_file(path, false, &mut values, &Values::new())?;
        }
        values.append(&mut self.from_files);
        self.from_files = values;
        Ok(())
    }
}

pub struct Reader<'a> {
    pub variables: &'a mut Variables,
    /// The variables that Compose itself sets.
    pub own: Values,
}

impl Reader<'_> {
    pub fn project(&mut self, files: &Files, depth: usize) -> Result<Node, String> {
        let mut all = Vec::new();
        for path in &files.paths {
            for mut root in self.documents(path, &files.base)? {
                let written = root.clone();
                for service in root.get_mut("services").into_iter().flat_map(Node::children_mut) {
                    *service = self.extended(service, &written, 0)?;
                }
                for entry in written.items_at("include") {
                    root = self.include(root, entry, depth)?;
                }
                all.push(root);
            }
        }

        let mut root =
            all.into_iter().reduce(|base, later| merge(base, later, "")).ok_or("the compose file is empty")?;
        remove_resets(&mut root);
        Ok(root)
    }

    fn documents(&mut self, path: &Path, base: &Path) -> Result<Vec<Node>, String> {
        let mut roots = Vec::new();
        for yaml::Document { mut root, text, repeated_keys } in yaml::read(path, base)? {
            if !repeated_keys.is_empty() {
                return Err(repeated_keys.join("\n"));
            }

            self.variables.deployment.add_to_digest(&text);
            root.entries()?;
            self.interpolate(&mut root)?;

            for service in root.get_mut("services").into_iter().flat_map(Node::children_mut) {
                to_long_syntax(service)?;
            }
            roots.push(root);
        }
        Ok(roots)
    }

    fn interpolate(&mut self, node: &mut Node) -> Result<(), String> {
        if let Content::Text { text, .. } = &node.content
            && text.contains('$')
        {
            let text = self.variables.interpolate(text, &self.own).map_err(|why| node.error(why))?;
            node.content = Content::Text { text, is_plain: false };
        }
        node.children_mut().into_iter().try_for_each(|child| self.interpolate(child))
    }

    /// A service of `root`, over the one that it extends.
    fn extended(&mut self, service: &Node, root: &Node, depth: usize) -> Result<Node, String> {
        let Some(extends) = service.get("extends") else { return Ok(service.clone()) };
        if depth > DEEPEST {
            return Err(extends.error("`extends` leads back to this service"));
        }

        let other = match self.variables.paths_at(extends, "file")?.first() {
            Some(path) => self.documents(path, &folder_of(path)).map_err(|why| extends.error(why))?.pop(),
            None => None,
        };
        let root = other.as_ref().unwrap_or(root);

        let name = extends.get("service").unwrap_or(extends).text()?;
        let base = root.get("services").and_then(|all| all.get(name));
        let base = base.ok_or_else(|| extends.error("`extends` names a service that does not exist"))?;
        Ok(service.with(merge(self.extended(base, root, depth + 1)?, service.clone(), "").content))
    }

    fn include(&mut self, root: Node, entry: &Node, depth: usize) -> Result<Node, String> {
        if depth > DEEPEST {
            return Err(entry.error("`include` leads back to this file"));
        }
        let paths = match entry.text() {
            Ok(path) => vec![self.variables.path(entry, path)],
            Err(_) => self.variables.paths_at(entry, "path")?,
        };
        let Some(first) = paths.first().filter(|_| paths.iter().all(|path| path.is_file())) else {
            return Err(entry.error("`include` needs a file of this machine"));
        };

        let base = self.variables.paths_at(entry, "project_directory")?.pop().unwrap_or_else(|| folder_of(first));
        let files = Files { paths, base, env_files: self.variables.paths_at(entry, "env_file")? };
        let outer = self.variables.from_files.clone();
        self.variables.read_env_files(&files)?;
        let included = self.project(&files, depth + 1)?;
        self.variables.from_files = outer;

        let sections = SECTIONS.iter().filter_map(|key| Some(((*key).to_owned(), included.get(key)?.clone())));
        Ok(merge(root.with(Content::Map(sections.collect())), root, ""))
    }
}

/// Gives each key that has two forms one, so that files can be merged.
fn to_long_syntax(service: &mut Node) -> Result<(), String> {
    for key in ["environment", "depends_on", "networks"] {
        let Some(node) = service.get_mut(key) else { continue };
        let Content::List(items) = &node.content else { continue };

        let mut entries = BTreeMap::new();
        for item in items {
            match item.text()?.split_once('=') {
                Some((name, value)) => entries.insert(name.to_owned(), item.with_text(value)),
                None => entries.insert(item.text()?.to_owned(), item.with(Content::Null)),
            };
        }
        node.content = Content::Map(entries);
    }

    for key in ["env_file", "tmpfs", "dns_search", "dns_opt"] {
        if let Some(node) = service.get_mut(key).filter(|node| node.text().is_ok()) {
            node.content = Content::List(vec![node.clone()]);
        }
    }

    if let Some(hosts) = service.get_mut("extra_hosts").filter(|hosts| hosts.is_map()) {
        let mut lines = Vec::new();
        for (name, node) in hosts.entries()? {
            lines.extend(hosts.texts_at(name)?.iter().map(|address| node.with_text(&format!("{name}={address}"))));
        }
        hosts.content = Content::List(lines);
    }
    Ok(())
}

/// `key` is the key of both nodes.
fn merge(mut base: Node, later: Node, key: &str) -> Node {
    if matches!(later.tag.as_deref(), Some("override" | "reset")) || base.tag.as_deref() == Some("reset") {
        return later;
    }

    match (&mut base.content, later.content) {
        (Content::Map(entries), Content::Map(more)) if key == "environment" => entries.extend(more),
        (Content::Map(entries), Content::Map(more)) => {
            for (key, value) in more {
                let value = if let Some(old) = entries.remove(&key) { merge(old, value, &key) } else { value };
                entries.insert(key, value);
            }
        }
        (Content::List(items), Content::List(more)) if !REPLACED.contains(&key) => items.extend(more),
        (_, Content::Null) if !REPLACED.contains(&key) => {}
        (_, content) => return Node { content, ..later },
    }
    base
}

fn remove_resets(node: &mut Node) {
    if let Content::Map(entries) = &mut node.content {
        entries.retain(|_, value| value.tag.as_deref() != Some("reset"));
    }
    for child in node.children_mut() {
        remove_resets(child);
    }
}
