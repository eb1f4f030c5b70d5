//! Writes the key `tests` for a command that the user runs in the working directory.

use std::collections::BTreeSet;
use std::path::{Component, Path};

use serde_json::{Value, json};

use super::test_command::TestCommand;
use super::workloads::is_proxy;
use crate::deployment::compose::Source;
use crate::deployment::{Deployment, Outline};

/// These tools come in an image of their own, and an application's image seldom has them.
const IMAGES_OF_TOOLS: [(&str, &str); 6] = [
    ("go", "golang"),
    ("hurl", "ghcr.io/orange-opensource/hurl"),
    ("k6", "grafana/k6"),
    ("newman", "postman/newman"),
    ("schemathesis", "schemathesis/schemathesis:stable"),
    ("st", "schemathesis/schemathesis:stable"),
];
/// Where no service has the team's code, a tool runs in the official image of its language.
const IMAGES_OF_LANGUAGES: [(&str, &str); 5] = [
    ("eclipse-temurin", "java"),
    ("gradle", "gradle gradlew"),
    ("maven", "mvn mvnw"),
    ("node", "node npm npx"),
    ("python", "pytest python python3"),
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
const SCRIPT_RUNNERS: [&str; 3] = ["npm", "pnpm", "yarn"];
/// These tools compile the tests, so they need the whole project. That is all but these entries and the hidden ones.
const BUILD_TOOLS: [&str; 7] = ["cargo", "dotnet", "go", "gradle", "gradlew", "mvn", "mvnw"];
const NO_SOURCES: [&str; 5] = ["failures", "node_modules", "scenarios", "stormglass-failures", "target"];
/// The wrapper of Maven reads this hidden folder.
const MAVEN_SETTINGS: &str = ".mvn";

fn is_setting(name: &str) -> bool {
    SETTINGS.split_whitespace().any(|start| name.starts_with(start))
}

fn is_of_project(name: &str) -> bool {
    !name.starts_with('.') && !NO_SOURCES.contains(&name)
}

fn build_tool(command: &TestCommand) -> Option<&str> {
    let mut names = command.programs().into_iter().filter_map(|program| program.rsplit('/').next());
    names.find(|name| BUILD_TOOLS.contains(name))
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
fn needed(command: &TestCommand, entries: &BTreeSet<String>, is_package: impl Fn(&str) -> bool) -> BTreeSet<String> {
    let runs_node = command.programs().iter().any(|program| NODE_PROGRAMS.contains(program));
    let named = Vec::from_iter(command.words.iter().filter_map(|word| entry_named_by(word)));
    let matching = |fits: &dyn Fn(&str) -> bool| BTreeSet::from_iter(entries.iter().filter(|name| fits(name)).cloned());

    if build_tool(command).is_some() {
        return matching(&|name| name == MAVEN_SETTINGS || is_of_project(name));
    }

    // A script of `package.json` may use any file of the project.
    if command.programs().iter().any(|program| SCRIPT_RUNNERS.contains(program)) && entries.contains("package.json") {
        return matching(&|name| name == "node_modules" || is_setting(name) || is_of_project(name));
    }

    let is_named = |name: &str| named.iter().any(|pattern| stormglass_kernel::runtime::matches(pattern, name));
    let mut needed = matching(&|name| is_named(name) && !name.starts_with('.') || TEST_FOLDERS.contains(&name));

    // Without tests on this machine, the image has them, and their settings too.
    if !needed.is_empty() {
        needed.extend(matching(&is_setting));
        needed.extend(matching(&|name| name == "node_modules" && runs_node));
        needed.extend(matching(&|name| SOURCE_FOLDERS.contains(&name) || is_package(name)));
        needed.extend(matching(&|name| SOURCE_FILES.iter().any(|ending| name.ends_with(ending))));
    }
    needed
}

/// The tests most likely fit the service that has the team's code, and that its users reach.
fn likely_server<'a>(servers: &'a [Outline], dependencies: &BTreeSet<String>) -> Option<&'a Outline> {
    let candidates = servers.iter().filter(|server| !server.is_job && !dependencies.contains(&server.name));
    candidates.min_by_key(|server| {
        let has_usual_name = USUAL_SERVICES.contains(&server.name.as_str());
        (
            is_proxy(server),
            !server.has_own_code(),
            server.published.is_empty(),
            server.ports.is_empty(),
            !has_usual_name,
        )
    })
}

/// The lines of the key. `here` is the working directory, and the scenario is one level below it.
pub fn lines(
    command: &TestCommand,
    deployment: &mut Deployment,
    servers: &[Outline],
    dependencies: &BTreeSet<String>,
    here: &Path,
) -> Result<String, String> {
    if let Some(tool) = build_tool(command) {
        deployment.warnings.insert(format!(
            "`{tool}` compiles the tests in each boot, without the internet; so their image needs the tool and all libraries; \
             for the JVM, see docs/how-to/dependencies.md"
        ));
    }

    let mut keys = vec![("command", command.written.clone())];
    if !command.env.is_empty() {
        keys.push(("env", json!(command.env)));
    }

    match &command.service {
        Some(service) if deployment.containers.iter().all(|container| container.service != *service) => {
            return Err(format!("--tests names the service `{service}`, which no compose file has without a profile"));
        }
        // The command has found its files in that container before.
        Some(service) => {
            keys.push(("service", json!(service)));
            keys.extend(command.directory.as_ref().map(|directory| ("directory", json!(directory))));
        }
        None => keys.extend(guessed_place(command, deployment, likely_server(servers, dependencies), here)?),
    }
    Ok(keys.iter().fold("tests:\n".into(), |text, (key, value)| format!("{text}  {key}: {value}\n")))
}

fn image_of_language(command: &TestCommand) -> Result<&'static str, String> {
    let programs = Vec::from_iter(command.programs().into_iter().filter_map(|program| program.rsplit('/').next()));
    let found = IMAGES_OF_LANGUAGES.iter().find(|(_, tools)| tools.split(' ').any(|tool| programs.contains(&tool)));

    let why = "no service has your code, so the tests have no image; add one to the compose file, and name it with \
               `docker compose run SERVICE` in --tests";
    found.map(|(image, _)| *image).ok_or_else(|| why.into())
}

/// The keys that say where the command runs, and with which files.
fn guessed_place(
    command: &TestCommand,
    deployment: &Deployment,
    server: Option<&Outline>,
    here: &Path,
) -> Result<Vec<(&'static str, Value)>, String> {
    let mut keys = Vec::new();

    let name = server.map(|server| &server.name);
    let mut container = deployment.containers.iter().find(|container| Some(&container.service) == name);
    if let Some((_, image)) = IMAGES_OF_TOOLS.iter().find(|(tool, _)| command.programs().contains(tool)) {
        keys.push(("image", json!(image)));
        container = None;
    } else if container.is_some() {
        keys.push(("service", json!(name)));
    } else if let Some(server) = server {
        keys.push(("image", json!(server.image)));
    } else {
        keys.push(("image", json!(image_of_language(command)?)));
    }

    let mut mounts = container.iter().flat_map(|container| &container.mounts);
    if let Some((target, _)) = mounts.find(|(_, mount)| matches!(&mount.source, Source::Bind(path) if path == here)) {
        keys.push(("directory", json!(target)));
    } else {
        let entries = std::fs::read_dir(here).map_err(|error| format!("cannot read {}: {error}", here.display()))?;
        let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect();

        let is_package = |name: &str| here.join(name).join("__init__.py").exists();
        let paths = Vec::from_iter(needed(command, &names, is_package).iter().map(|name| format!("../{name}")));
        if !paths.is_empty() {
            keys.push(("copy", json!(paths)));
        }
    }
    Ok(keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copied(command: &str, entries: &str) -> String {
        let entries = entries.split(' ').map(String::from).collect();
        Vec::from_iter(needed(&TestCommand::parse(command).unwrap(), &entries, |name| name == "shop")).join(" ")
    }

    #[test]
    fn the_tests_get_their_files_and_no_others() {
        assert_eq!(copied("pytest ./qa/api.py::test_a", ".env data qa pytest.ini node_modules"), "pytest.ini qa");
        assert_eq!(copied("pytest", "docs manage.py shop src tests"), "manage.py shop src tests");
        assert_eq!(copied("npm test", "bin failures node_modules package.json"), "bin node_modules package.json");
        assert_eq!(copied("hurl --test *.hurl", "a.hurl b.hurl c.txt"), "a.hurl b.hurl");
        assert_eq!(copied("go test ./e2e/...", ".git e2e go.mod internal scenarios"), "e2e go.mod internal");
        assert_eq!(copied("./mvnw verify", ".env .mvn mvnw pom.xml src target"), ".mvn mvnw pom.xml src");
        assert_eq!(copied("pytest /app/tests", "app pyproject.toml"), "");
    }
}
