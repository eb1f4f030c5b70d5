//! The tests and the `http` workloads of a scenario, as objects of the script's library.

use std::collections::BTreeSet;

use stormglass_kernel::runtime::{self, matches};

use super::Writer;
use super::python::{dictionary, list, optional, seconds, text, texts};
use crate::images::OF_TESTS;
use crate::scenario::{HttpRequest, ID, KEY, Store, TOKEN, Tests, VALUE, Workload};
use crate::workload::{ID_FIELDS, TOKEN_FIELDS, placeholders};

fn fields_of(request: &HttpRequest, usual: &[&str]) -> String {
    match &request.field {
        Some(own) => texts([own]),
        None => texts(usual),
    }
}

impl Writer<'_> {
    /// The line that adds the container of the tests to the project.
    pub(super) fn test_runner(&mut self, tests: &Tests) -> String {
        let directory = self.directory_of_tests();
        let variables = Vec::from_iter(tests.env.iter().map(|(name, value)| (name, self.withheld.text(value))));

        format!(
            "add_test_runner(project, like={}, image={}, directory={}, env={})",
            optional(tests.service.as_deref()),
            optional(tests.image.as_deref()),
            text(&directory),
            dictionary(variables)
        )
    }

    fn directory_of_tests(&self) -> String {
        format!("/{}", runtime::config(&self.images.named[OF_TESTS]).directory.trim_matches('/'))
    }

    pub(super) fn tests(&mut self, tests: &Tests) -> Result<String, String> {
        let directory = self.directory_of_tests();
        let copies = tests.copy.iter().map(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            (self.relative(path), text(&format!("{}/{name}", directory.trim_end_matches('/'))))
        });
        let copies = dictionary(copies);

        let mut ports = Vec::new();
        let mut taken = BTreeSet::new();
        for container in &self.scenario.deployment.containers {
            for (outer, inner) in container.published.iter().filter(|(outer, _)| taken.insert(**outer)) {
                ports.push((outer.to_string(), text(&format!("{}:{inner}", self.container(&container.host)?))));
            }
        }

        let like = self.scenario.container_of_tests().map(|container| self.container(&container.host)).transpose()?;
        Ok(format!(
            "Tests(\n        {},\n        copy={copies},\n        ports={},\n        like={},\n        limit={},\n    )",
            self.command(&tests.command),
            dictionary(ports),
            optional(like.as_deref()),
            seconds(tests.time_limit())
        ))
    }

    /// The hosts that a workload tests.
    pub(super) fn hosts_of(&self, workload: &Workload) -> Vec<&str> {
        let hosts = self.scenario.deployment.containers.iter().map(|container| container.host.as_str());
        hosts.filter(|host| workload.hosts.names().iter().any(|pattern| matches(pattern, host))).collect()
    }

    pub(super) fn http(&mut self, workload: &Workload, store: &Store) -> Result<String, String> {
        let hosts = self.hosts_of(workload).into_iter().map(|host| self.container(host));
        let hosts = hosts.collect::<Result<Vec<_>, _>>()?;
        let (Some(first), Some(write), Some(read)) = (hosts.first(), &store.write, &store.read) else {
            return Err("an `http` workload has no service".into());
        };

        let port = store.port.map(|port| format!(", {port}")).unwrap_or_default();
        let tls = if store.tls { ", tls=True" } else { "" };
        let has_chosen_ids = store.requests().any(|request| request.has(ID));

        let mut arguments = vec![
            list(hosts.iter().map(|host| format!("Server({}{port}{tls})", text(host)))),
            format!("write={}", self.request(first, store, write, if has_chosen_ids { "POST" } else { "PUT" })),
            format!("read={}", self.request(first, store, read, "GET")),
        ];
        if let Some(login) = &store.login {
            let request = self.request(first, store, login, "POST");
            arguments
                .push(format!("login=lambda server: log_in({}, server, {request})", fields_of(login, &TOKEN_FIELDS)));
        }
        if has_chosen_ids {
            arguments.push(format!("find_id=lambda *answer: find_id({}, *answer)", fields_of(write, &ID_FIELDS)));
        }
        Ok(format!("Http(\n        {},\n    )", arguments.join(",\n        ")))
    }

    fn request(&mut self, host: &str, store: &Store, request: &HttpRequest, usual_method: &str) -> String {
        let mut headers = Vec::new();
        for (name, value) in &request.headers {
            headers.push((name.to_lowercase(), self.expanded(host, value)));
        }

        if let Some(source) = &store.password_from {
            let user = self.expanded(host, store.user.as_deref().unwrap_or_default());
            let password = format!("variable({}, {})", text(host), text(source));
            headers.push(("authorization".into(), format!("basic_login({user}, {password})")));
        }
        if !request.body.is_empty() && headers.iter().all(|(name, _)| name != "content-type") {
            headers.push(("content-type".into(), text(crate::workload::content_type(&request.body))));
        }

        dictionary([
            ("method", text(&request.method.as_deref().unwrap_or(usual_method).to_uppercase())),
            ("path", self.expanded(host, &request.path)),
            ("body", self.expanded(host, &request.body)),
            ("headers", dictionary(headers)),
        ])
    }

    /// The script asks the container for the variables of a text, so that it has none of their values.
    fn expanded(&mut self, host: &str, template: &str) -> String {
        let mut python = self.withheld.text(template);

        for name in BTreeSet::from_iter(placeholders(template)) {
            let placeholder = format!("$({name})");
            if ![KEY, VALUE, ID, TOKEN].contains(&placeholder.as_str()) {
                python += &format!(".replace({}, variable({}, {}))", text(&placeholder), text(host), text(name));
            }
        }
        python
    }
}
