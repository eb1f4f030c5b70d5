//! Visits the pages of an application that has no other workload: `/`, what that links to, and its health checks.
//!
//! A page that has worked before the faults must work after them. Only GET is sent, so no data is checked.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use http::Response;
use serde_json::Value;
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, Lack};
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::rt::time::sleep;
use stormglass_lab::sim::Reporter;
use stormglass_lab::world::engine::World;

use super::ports::speaks_http;
use super::wire::{Endpoint, Error, Http, Result, brief};
use super::{EndOfLoad, OBSERVER, RETRY_WITHIN, UNBOUNDED, Workload, address_of};
use crate::runner::{Duty, Task};
use crate::stage::Stage;

const TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(1);
/// Of one port, so many pages are visited.
const MOST_PAGES: usize = 8;
/// A link with one of these words may change something, although it is fetched with GET.
const ACTIONS: [&str; 9] = ["logout", "log-out", "signout", "delete", "remove", "reset", "clear", "shutdown", "quit"];
/// Such a file needs no dependency.
const STATIC_FILES: [&str; 9] = [".css", ".js", ".ico", ".png", ".jpg", ".svg", ".woff2", ".map", ".webmanifest"];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Page {
    service: String,
    port: u16,
    path: String,
}

/// The replicas of the team's services: each with its service, its name and its host.
type Replicas = Rc<[(String, String, HostId)]>;

pub struct Pages {
    stage: Rc<Stage>,
    world: Rc<dyn World>,
    reporter: Reporter,
    /// Every replica has served these before the faults.
    working: RefCell<Vec<Page>>,
    /// Each with the host that does not serve it after the faults, and that host's answer.
    broken: RefCell<Vec<(Page, String, Error)>>,
}

fn texts_in(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::String(text) => found.push(text.clone()),
        Value::Array(items) => items.iter().for_each(|item| texts_in(item, found)),
        Value::Object(fields) => fields.values().for_each(|field| texts_in(field, found)),
        _ => {}
    }
}

/// The path of a URL on this port of the container itself.
fn local_path(url: &str, port: u16) -> Option<&str> {
    let rest = url.strip_prefix("http://").unwrap_or(url);
    let (authority, path) = rest.split_at(rest.find('/')?);
    let (host, named_port) = authority.split_once(':').unwrap_or((authority, "80"));

    (["localhost", "127.0.0.1", "0.0.0.0"].contains(&host) && named_port.parse() == Ok(port)).then_some(path)
}

/// The paths that the page `/` of this port links to, in HTML or in JSON.
fn links_in(body: &str, port: u16) -> Vec<String> {
    let mut targets = Vec::new();
    if let Ok(document) = serde_json::from_str(body) {
        texts_in(&document, &mut targets);
    }

    for rest in body.split("href=").skip(1) {
        let target = rest.trim_start_matches(['"', '\'']).split(['"', '\'', '>', ' ', '#']).next().unwrap_or_default();
        let is_relative = !target.starts_with('/') && !target.contains(':');
        let slash = if is_relative { "/" } else { "" };
        targets.push(format!("{slash}{}", target.trim_start_matches("./")).replace("&amp;", "&"));
    }

    let mut paths = Vec::new();
    for target in &targets {
        let path = local_path(target, port).unwrap_or(target);
        let is_path = path.starts_with('/') && !path.starts_with("//") && path.parse::<http::Uri>().is_ok();
        let is_action = ACTIONS.iter().any(|word| path.to_lowercase().contains(word));
        let is_file = STATIC_FILES.iter().any(|end| path.split('?').next().unwrap_or(path).ends_with(end));

        if is_path && !is_action && !is_file {
            paths.push(path.to_owned());
        }
    }
    paths
}

impl Pages {
    pub fn new(stage: &Rc<Stage>, sim: &Sim) -> Self {
        Self {
            stage: stage.clone(),
            world: sim.lab().world.clone(),
            reporter: sim.reporter(),
            working: RefCell::default(),
            broken: RefCell::default(),
        }
    }

    fn replicas(&self, sim: &Sim) -> Replicas {
        let existing = sim.host_names();

        let mut all = Vec::new();
        for service in self.stage.scenario.own_services() {
            for host in self.stage.hosts_of_service(service) {
                if existing.contains(&host) && !self.stage.may_stay_down(&host) {
                    all.push((service.to_owned(), host.clone(), sim.machine(&host).0));
                }
            }
        }
        all.into()
    }

    async fn get(&self, host: HostId, port: u16, path: &str) -> Result<Response<String>> {
        let ip = address_of(&*self.world, host).ok_or_else(|| Error::Unreachable("it has no address".into()))?;
        let headers = [("host", format!("localhost:{port}")), ("accept", "*/*".into())];

        let mut http = Http::new(Endpoint::plain(SocketAddr::new(ip, port), TIMEOUT));
        let response = http.request("GET", path, &headers, String::new()).await?;
        if response.status().is_server_error() {
            return Err(Error::Failed(format!("status {}", response.status().as_u16())));
        }
        Ok(response)
    }

    /// A replica that does not serve the page, with its answer.
    async fn visit(&self, page: &Page, replicas: &Replicas) -> Option<(Page, String, Error)> {
        for (_, name, host) in replicas.iter().filter(|(service, ..)| *service == page.service) {
            if let Err(error) = self.get(*host, page.port, &page.path).await {
                return Some((page.clone(), name.clone(), error));
            }
        }
        None
    }

    /// The paths that the health check of a compose service asks for. A kubelet sends its probes often enough by itself.
    fn health_paths(&self, service: &str, port: u16) -> Vec<String> {
        let containers = self.stage.scenario.deployment.containers.iter().filter(|own| own.service == service);
        let parts = containers.flat_map(|container| container.healthcheck.test.iter().flatten());
        let words = parts.flat_map(|part| part.split([' ', '"', '\'', '(', ')', ';', '`']));

        words.filter_map(|word| local_path(word, port)).map(String::from).collect()
    }

    async fn discover(self: Rc<Self>, replicas: Replicas) {
        let mut ports = BTreeSet::new();
        for (name, _, port) in self.stage.declared_ports() {
            let is_wanted = speaks_http(port) && !self.stage.scenario.skip_ports.contains(&port);
            let replica = replicas.iter().find(|(_, own, _)| *own == name).filter(|_| is_wanted);
            ports.extend(replica.map(|(service, ..)| (service, port)));
        }

        for (service, port) in ports {
            let Some((.., host)) = replicas.iter().find(|(own, ..)| own == service) else { continue };
            let Ok(front) = self.get(*host, port, "/").await else { continue };

            let mut paths = vec!["/".to_owned()];
            paths.extend(self.health_paths(service, port));
            let location = front.headers().get("location").and_then(|value| value.to_str().ok());
            paths.extend(links_in(&format!("href={} ", location.unwrap_or_default()), port));
            paths.extend(links_in(front.body(), port));

            let mut seen = BTreeSet::new();
            paths.retain(|path| seen.insert(path.clone()));
            for path in paths.into_iter().take(MOST_PAGES) {
                let page = Page { service: service.clone(), port, path };
                if self.visit(&page, &replicas).await.is_none() && self.visit(&page, &replicas).await.is_none() {
                    self.working.borrow_mut().push(page);
                }
            }
        }
    }

    async fn keep_visiting(self: Rc<Self>, replicas: Replicas, until: EndOfLoad) {
        let pages = self.working.borrow().clone();

        for page in pages.iter().cycle().take_while(|_| self.world.world_now().elapsed() < until.get()) {
            sleep(PAUSE / pages.len() as u32).await;
            let _may_fail_during_faults = self.visit(page, &replicas).await;
        }
    }

    /// Visits the pages until each has worked, or until the time is over.
    async fn await_pages(self: Rc<Self>, replicas: Replicas, within: Duration) {
        let deadline = self.world.world_now() + within;
        let mut pages = self.working.borrow().clone();

        loop {
            let mut broken = Vec::new();
            for page in &pages {
                broken.extend(self.visit(page, &replicas).await);
            }

            pages = broken.iter().map(|(page, ..)| page.clone()).collect();
            self.broken.replace(broken);
            if pages.is_empty() || self.world.world_now() >= deadline {
                return;
            }
            sleep(2 * PAUSE).await;
        }
    }

    fn task<F: Future<Output = ()> + 'static>(
        self: Rc<Self>,
        sim: &Sim,
        work: impl Fn(Rc<Self>, Replicas) -> F + 'static,
    ) -> Vec<Task> {
        let replicas = self.replicas(sim);
        let start = Rc::new(move |_| Box::pin(work(self.clone(), replicas.clone())) as _);
        vec![Task::built_in(OBSERVER, Duty::Workload, UNBOUNDED, start)]
    }
}

impl Workload for Pages {
    fn set_up(self: Rc<Self>, sim: &Sim) -> Vec<Task> {
        self.task(sim, Self::discover)
    }

    fn load(self: Rc<Self>, sim: &Sim, until: EndOfLoad) -> Vec<Task> {
        self.task(sim, move |own, replicas| own.keep_visiting(replicas, until.clone()))
    }

    fn final_reads(self: Rc<Self>, sim: &Sim) -> Vec<Task> {
        let within = self.stage.ready_within();
        self.task(sim, move |own, replicas| own.await_pages(replicas, within))
    }

    fn can_retry(&self) -> bool {
        true
    }

    fn retry(self: Rc<Self>, sim: &Sim, is_served: Rc<Cell<bool>>) -> Vec<Task> {
        self.task(sim, move |own, replicas| {
            let is_served = is_served.clone();
            async move {
                own.clone().await_pages(replicas, RETRY_WITHIN).await;
                is_served.set(own.broken.borrow().is_empty());
            }
        })
    }

    fn conclude(&self) -> Vec<Failure> {
        let broken = self.broken.borrow();
        let count = self.working.borrow().len();
        if count > 0 {
            let lack = Lack::optional("a page that does not work again, by a known bug");
            let claim = format!("pages that worked again: {count}");
            self.reporter.note_covered(|covered| covered.claim(&claim, broken.is_empty(), lack));
        }

        let Some((Page { service, port, path }, host, error)) = broken.first() else { return Vec::new() };
        let text = format!(
            "does not serve `GET {}` on port {port} after the faults: {error}\n  \
             it served that page before the faults, and had {:?} without a fault; see `ready_within`",
            brief(path),
            self.stage.ready_within()
        );
        let finding = Finding::new("does not serve a page", text).about(service);
        vec![Failure::on(host, FailureKind::Stuck, Evidence::Finding(finding))]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_harmless_links_to_the_same_server_are_followed() {
        let page = r#"<link href="/site.css?v=1"><a href="/orders?a=1&amp;b=2#top"><a href='cart'><a href=/about>
            <a href="http://localhost:8000/help"><a href="http://localhost:9000/x"><a href="https://example.com/">
            <a href="//example.com/y"><a href="mailto:a@example.com"><a href="/orders/1/Delete"><a href="/logout">"#;
        assert_eq!(links_in(page, 8000), ["/orders?a=1&b=2", "/cart", "/about", "/help"]);

        let index = r#"{"name": "shop", "links": [{"users": "http://localhost/users/"}, "/items", "/not a path"]}"#;
        assert_eq!(links_in(index, 80), ["/users/", "/items"]);
    }
}
