//! Writes the key `tests` for a command that the user runs in the working directory.

use std::collections::BTreeSet;
use std::path::{Component, Path};

use serde_json::{Value, json};

use super::workloads::is_proxy;
use crate::deployment::Deployment;
use crate::deployment::compose::Source;

/// These tools come in an image of their own, and an application's image seldom has them.
const IMAGES_OF_TOOLS: [(&str, &str); 6] = [
    ("go", "golang"),
    ("hurl", "orangeopensource/hurl"),
    ("k6", "grafana/k6"),
    ("newman", "postman/newman"),
    ("schemathesis", "schemathesis/schemathesis:stable"),
    ("st", "schemathesis/schemathesis:stable"),
];
/// A tool looks for its tests in these folders, if its command names none.
const TEST_FOLDERS: [&str; 7] = ["__tests__", "e2e", "features", "integration", "spec", "test", "tests"];
/// The beginnings of the names of the files that configure a test tool.
const SETTINGS: &str = "conftest.py pytest.ini pyproject.toml setup.cfg tox.ini package.json tsconfig jest.config \
                        vitest.config playwright.config babel.config .babelrc .mocharc .rspec phpunit.xml Makefile";
/// A test may import or read the sources of the application.
const SOURCE_FOLDERS: [&str; 5] = ["app", "config", "fixtures", "lib", "src"];
const SOURCE_FILES: [&str; 6] = [".cjs", ".js", ".mjs", ".py", ".rb", ".ts"];
/// Among several services of one image, such as a worker and a dashboard, the one with such a name serves the API.
const USUAL_SERVICES: [&str; 5] = ["api", "app", "backend", "server", "web"];
const NODE_PROGRAMS: [&str; 5] = ["node", "npm", "npx", "pnpm", "yarn"];
/// `go test` needs the whole module, but for these.
const NO_SOURCES: [&str; 4] = ["node_modules", "scenarios", "stormglass-failures", "target"];

/// The words of a command that needs no shell. Many images have none.
fn plain_words(command: &str) -> Option<Vec<String>> {
    let words = shlex::split(command).filter(|_| !command.contains(|c| "|&;<>()$`*?[{~#\n".contains(c)))?;
    (!words.first()?.contains('=')).then_some(words)
}

/// The entry of the working directory that has the path of this word, as in `tests/api.py::test_login` or `--config=a/b`.
fn entry_named_by(word: &str) -> Option<&str> {
    let path = word.rsplit('=').next()?.split("::").next()?;
    match Path::new(path).components().find(|part| *part != Component::CurDir)? {
        Component::Normal(name) => name.to_str(),
        _ => None,
    }
}

/// Those of the entries of the working directory that the tests need.
fn needed(words: &[String], entries: &BTreeSet<String>, is_package: impl Fn(&str) -> bool) -> BTreeSet<String> {
    let program = words.iter().find(|word| !word.contains('=')).map_or("", String::as_str);
    let named = Vec::from_iter(words.iter().filter_map(|word| entry_named_by(word)));
    let matching = |fits: &dyn Fn(&str) -> bool| BTreeSet::from_iter(entries.iter().filter(|name| fits(name)).cloned());

    if program == "go" {
        return matching(&|name| !name.starts_with('.') && !NO_SOURCES.contains(&name));
    }

    let is_named = |name: &str| named.iter().any(|pattern| stormglass_kernel::runtime::matches(pattern, name));
    let mut needed = matching(&|name| is_named(name) && !name.starts_with('.') || TEST_FOLDERS.contains(&name));

    // Without tests on this machine, the image has them, and their settings too.
    if !needed.is_empty() {
        needed.extend(matching(&|name| SETTINGS.split_whitespace().any(|start| name.starts_with(start))));
        needed.extend(matching(&|name| name == "node_modules" && NODE_PROGRAMS.contains(&program)));
        needed.extend(matching(&|name| SOURCE_FOLDERS.contains(&name) || is_package(name)));
        needed.extend(matching(&|name| SOURCE_FILES.iter().any(|ending| name.ends_with(ending))));
    }
    needed
}

/// The lines of the key. `here` is the working directory, and the scenario is one level below it.
pub fn lines(
    command: &str,
    deployment: &Deployment,
    dependencies: &BTreeSet<String>,
    here: &Path,
) -> Result<String, String> {
    let words = shlex::split(command).ok_or("the command of --tests has a quote without an end")?;
    let program = words.first().ok_or("--tests needs a command, such as 'pytest tests/api'")?;
    let mut keys: Vec<(&str, Value)> = vec![("command", plain_words(command).map_or(json!(command), |all| json!(all)))];

    // The tests most likely fit the service that the team builds, and that its users reach.
    let mut candidates = deployment.outlines();
    candidates.retain(|server| !server.is_job && !dependencies.contains(&server.name));
    candidates.sort_by_key(|server| {
        let is_built = deployment.images.get(&server.image).is_some_and(|image| image.build.is_some());
        let is_published =
            deployment.containers.iter().any(|own| own.service == server.name && !own.published.is_empty());
        let has_usual_name = USUAL_SERVICES.contains(&server.name.as_str());
        (is_proxy(server), !is_built, !is_published, server.ports.is_empty(), !has_usual_name)
    });

    let server = candidates.first().ok_or("no service keeps running, so the tests have nothing to call")?;
    let mut container = deployment.containers.iter().find(|container| container.service == server.name);
    if let Some((_, image)) = IMAGES_OF_TOOLS.iter().find(|(tool, _)| tool == program) {
        keys.push(("image", json!(image)));
        container = None;
    } else if container.is_some() {
        keys.push(("service", json!(server.name)));
    } else {
        keys.push(("image", json!(server.image)));
    }

    let mut mounts = container.iter().flat_map(|container| &container.mounts);
    if let Some((target, _)) = mounts.find(|(_, mount)| matches!(&mount.source, Source::Bind(path) if path == here)) {
        keys.push(("directory", json!(target)));
    } else {
        let entries = std::fs::read_dir(here).map_err(|error| format!("cannot read {}: {error}", here.display()))?;
        let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect();

        let is_package = |name: &str| here.join(name).join("__init__.py").exists();
        let paths = Vec::from_iter(needed(&words, &names, is_package).iter().map(|name| format!("../{name}")));
        if !paths.is_empty() {
            keys.push(("copy", json!(paths)));
        }
    }

    Ok(keys.iter().fold("tests:\n".into(), |text, (key, value)| format!("{text}  {key}: {value}\n")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copied(command: &str, entries: &str) -> String {
        let entries = entries.split(' ').map(String::from).collect();
        Vec::from_iter(needed(&shlex::split(command).unwrap(), &entries, |name| name == "shop")).join(" ")
    }

    #[test]
    fn the_tests_get_their_files_and_no_others() {
        assert_eq!(copied("pytest ./qa/api.py::test_a", ".env data qa pytest.ini node_modules"), "pytest.ini qa");
        assert_eq!(copied("pytest", "docs manage.py shop src tests"), "manage.py shop src tests");
        assert_eq!(copied("npm test", "node_modules package.json src test"), "node_modules package.json src test");
        assert_eq!(copied("hurl --test *.hurl", "a.hurl b.hurl c.txt"), "a.hurl b.hurl");
        assert_eq!(copied("go test ./e2e/...", ".git e2e go.mod internal scenarios"), "e2e go.mod internal");
        assert_eq!(copied("pytest /app/tests", "app pyproject.toml"), "");
    }

    #[test]
    fn only_a_command_without_syntax_of_the_shell_is_split() {
        assert_eq!(plain_words("pytest -k 'not slow'").unwrap(), ["pytest", "-k", "not slow"]);
        for command in ["URL=x pytest", "a && b", "hurl *.hurl", "echo $HOME"] {
            assert_eq!(plain_words(command), None, "{command}");
        }
    }
}
