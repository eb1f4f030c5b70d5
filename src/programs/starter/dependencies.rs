//! Tells a team's own services from the stock servers that they only use.
//!
//! Who builds or mounts code decides most. The lists of names serve a deployment whose images are all pulled, and a
//! stock server that mounts a script.

use std::collections::BTreeSet;

use stormglass_kernel::runtime::Reference;

use super::workloads::{is_proxy, system_of};
use crate::deployment::Outline;
use crate::scenario::System;

/// The last parts of the names of stock images, beside those of the databases that have a workload.
const STOCK_IMAGES: [&str; 5] = [
    // These are brokers and coordinators.
    "rabbitmq kafka cp-kafka cp-server cp-zookeeper cp-schema-registry kafka-native zookeeper redpanda pulsar nats \
     nats-streaming activemq activemq-artemis activemq-classic eclipse-mosquitto emqx nsq beanstalkd consul vault",
    // These are databases and caches.
    "mongo mongodb mongodb-community-server memcached dragonfly cassandra scylla cockroach couchdb couchbase neo4j \
     clickhouse clickhouse-server influxdb rethinkdb arangodb mssql-server azure-sql-edge dynamodb-local tidb yugabyte",
    // These search.
    "elasticsearch opensearch solr meilisearch typesense qdrant weaviate milvus chroma",
    // These stand in for services of a cloud.
    "localstack azurite fake-gcs-server elasticmq elasticmq-native",
    // These pool connections, or log users in.
    "pgbouncer pgpool proxysql maxscale keycloak openldap",
];
/// The same for the servers in which no application keeps its data.
const IMAGES_WITHOUT_DATA: [&str; 3] = [
    // These stand in for mail servers and for other services.
    "mailhog mailpit maildev mailcatcher smtp4dev wiremock",
    // These watch other servers.
    "prometheus grafana loki tempo all-in-one jaeger zipkin kibana logstash opentelemetry-collector \
     opentelemetry-collector-contrib",
    // These are consoles and clients.
    "adminer pgadmin4 phpmyadmin mongo-express redis-commander redisinsight kafka-ui kafdrop flower mc nats-box",
];

/// A team's own image seldom has the port of one of these systems, unless it is made from the stock image.
const KNOWN_BY_PORT: [System; 3] = [System::Postgres, System::Mysql, System::Redis];

fn is_listed(server: &Outline, lists: &[&str]) -> bool {
    let image = Reference::parse(&server.image).repository.rsplit('/').next().unwrap_or_default();
    lists.iter().flat_map(|names| names.split_whitespace()).any(|name| name == image)
}

fn repository(server: &Outline) -> &str {
    Reference::parse(&server.image).repository
}

/// The registry and the account of its image. An official image has none, and nor has a local one.
fn publisher(server: &Outline) -> Option<&str> {
    Some(repository(server).rsplit_once('/')?.0)
}

fn is_exporter(server: &Outline) -> bool {
    repository(server).ends_with("exporter")
}

/// Whether it is a stock server in which no application keeps its data.
pub fn holds_no_data(server: &Outline) -> bool {
    is_listed(server, &IMAGES_WITHOUT_DATA) || is_exporter(server)
}

fn is_well_known(server: &Outline) -> bool {
    if server.is_built {
        return system_of(server).is_some_and(|system| KNOWN_BY_PORT.contains(&system));
    }

    let has_known_name = is_listed(server, &STOCK_IMAGES) || is_listed(server, &IMAGES_WITHOUT_DATA);
    has_known_name || repository(server).ends_with("mssql/server") || system_of(server).is_some()
}

/// Whether the team only uses a server. `unknown` are all servers that are not well known.
fn is_stock(server: &Outline, unknown: &[&Outline]) -> bool {
    if is_well_known(server) {
        return true;
    }
    if server.has_own_code() {
        return false;
    }

    let is_related = |other: &Outline| {
        repository(other) == repository(server) || publisher(server).is_some() && publisher(other) == publisher(server)
    };
    if is_exporter(server) {
        return !unknown.iter().any(|other| (other.has_own_code() || !is_exporter(other)) && is_related(other));
    }

    // A proxy that the application calls, and that is the door to nothing, is a server like any other.
    if is_proxy(server) && server.is_used_by_own_code && !server.uses_others && server.published.is_empty() {
        return true;
    }

    // Any other proxy has the team's own configuration. But the team may well pull the application behind it.
    let own = Vec::from_iter(unknown.iter().filter(|other| other.has_own_code() && !is_proxy(other)));
    if own.is_empty() || own.iter().any(|other| is_related(other)) || is_proxy(server) {
        return false;
    }

    // The team's other repositories deliver local images, or those of a private registry. Such a service uses others.
    let is_from_docker_hub = publisher(server).is_some_and(|name| !name.contains(['.', ':']));
    is_from_docker_hub || !server.uses_others
}

/// The names of the dependencies. None if the deployment has no application, so that its servers are themselves under test.
pub fn among(all: &[Outline], has_tests: bool) -> Option<BTreeSet<String>> {
    let servers = Vec::from_iter(all.iter().filter(|server| !server.is_job));
    let unknown = Vec::from_iter(servers.iter().copied().filter(|server| !is_well_known(server)));
    let is_stock = |server: &Outline| is_stock(server, &unknown);

    // A pod with a stock sidecar is the team's own. A database's sidecar may have any image.
    let mut dependencies = BTreeSet::new();
    for server in &servers {
        let mut containers = servers.iter().filter(|other| other.name == server.name);
        let is_first = containers.next().is_some_and(|first| std::ptr::eq(*first, *server));
        if is_first && is_stock(server) {
            dependencies.insert(server.name.clone());
        }
    }

    // A proxy in front of a database makes no application, and nor does a container that only runs the database's tools.
    let images = BTreeSet::from_iter(servers.iter().filter(|server| is_stock(server)).map(|server| &server.image));
    let is_application =
        |server: &&Outline| dependencies.is_empty() || !is_proxy(server) && !images.contains(&server.image);

    let mut own = servers.iter().copied().filter(|server| !dependencies.contains(&server.name));

    // Beside databases alone, the application runs within its tests.
    (has_tests || own.any(|server| is_application(&server))).then_some(dependencies)
}

#[cfg(test)]
mod tests {
    use super::super::workloads::tests::outlines;
    use super::*;

    fn dependencies(servers: &[&str]) -> Option<String> {
        let mut all = outlines(servers);
        for server in &mut all {
            server.mounts_code = server.command.contains("mounted");
            server.uses_others = server.command.contains("depends");
            server.is_used_by_own_code = server.command.contains("called");
        }
        among(&all, false).map(|names| Vec::from_iter(names).join(" "))
    }

    #[test]
    fn stock_servers_are_dependencies_only_beside_an_application() {
        let shop =
            ["web shop:8000", "edge nginx:80", "db postgres", "bus bitnami/kafka", "docs mongo", "own built:5432"];
        assert_eq!(dependencies(&shop).as_deref(), Some("bus db docs own"));
        assert_eq!(dependencies(&["api built:4222", "job built-exporter", "db redis"]).as_deref(), Some("db"));
        assert_eq!(dependencies(&["edge nginx", "api nginx"]).as_deref(), Some(""));

        assert_eq!(dependencies(&["a postgres", "b postgres", "front haproxy", "ui adminer"]), None);
        assert_eq!(dependencies(&["a redis", "shell redis redis-cli monitor"]), None);
        assert_eq!(dependencies(&["a zookeeper", "b apache/kafka"]), None);
    }

    #[test]
    fn beside_own_code_the_images_of_other_publishers_are_dependencies() {
        let helpers = ["api nginx-built-api", "pdf gotenberg/gotenberg", "ui metabase/metabase depends", "db postgres"];
        assert_eq!(dependencies(&helpers).as_deref(), Some("db pdf ui"));
        assert_eq!(dependencies(&["api shop", "pdf gotenberg/gotenberg", "db postgres"]).as_deref(), Some("db"));

        for own in ["a acme/billing", "a acme/web", "a ghcr.io/team/billing depends", "a local depends", "a nginx"] {
            assert_eq!(
                dependencies(&["web acme/web mounted", own, "db mongo mounted"]).as_deref(),
                Some("db"),
                "{own}"
            );
        }
    }

    #[test]
    fn a_proxy_is_a_dependency_only_behind_the_application() {
        assert_eq!(dependencies(&["web shop mounted", "store nginx called"]).as_deref(), Some("store"));
        assert_eq!(dependencies(&["web shop mounted", "edge nginx called depends"]).as_deref(), Some(""));
    }

    #[test]
    fn an_exporter_is_the_teams_own_by_its_code_or_its_publisher() {
        for (web, exporter, expected) in [
            ("web acme/web", "a prom/node-exporter", "a db"),
            ("web acme/web mounted", "a other/invoice-exporter mounted", "db"),
            ("web acme/web", "a acme/invoice-exporter", "db"),
        ] {
            assert_eq!(dependencies(&[web, exporter, "db redis"]).as_deref(), Some(expected), "{exporter}");
        }
    }
}
