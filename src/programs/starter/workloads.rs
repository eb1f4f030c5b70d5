//! Picks the built-in workloads for a deployment: the system of each server by its image or its port, and which servers share data.

use std::collections::BTreeSet;

use stormglass_kernel::runtime::Reference;

use crate::deployment::Outline;
use crate::scenario::System;

/// The last parts of the names of each system's images.
const IMAGES: [(System, &str); 6] = [
    (
        System::Redis,
        "redis redis-cluster redis-sentinel redis-stack redis-stack-server valkey valkey-bundle valkey-cluster valkey-sentinel keydb",
    ),
    (System::Postgres, "postgres postgresql postgresql-repmgr postgis pgvector timescaledb timescaledb-ha"),
    (System::Mysql, "mysql mysql-server mariadb mariadb-galera percona percona-server"),
    (System::Etcd, "etcd"),
    (System::Nats, "nats"),
    (System::S3, "minio rustfs"),
];
/// Parts of the names of the images that have a system's port, and none of its data.
const PROXIES: [&str; 9] =
    ["proxy", "nginx", "traefik", "envoy", "caddy", "pgbouncer", "pgpool", "maxscale", "exporter"];
/// A command with one of the first and none of the second only uses the tools of a server's image.
const CLIENT_PROGRAMS: &str = "redis-cli valkey-cli psql pg_dump pg_isready mysql mysqldump mariadb etcdctl mc";
const SERVER_PROGRAMS: &str = "redis-server valkey-server redis-sentinel valkey-sentinel pg_basebackup mysqld mariadbd etcd server docker-entrypoint.sh run.sh";
/// Words that show why a server names another one of its system, and those that show it for any other container.
const JOINS: [&str; 11] =
    ["replica", "slave", "master", "primary", "standby", "cluster", "monitor", "route", "nodes", "basebackup", "nats:"];
const JOINS_OTHERS: [&str; 4] = ["replica", "slave", "--cluster", "change master"];

pub struct Picked {
    /// Each with its hosts.
    pub workloads: Vec<(System, Vec<String>)>,
    /// What the workloads leave out.
    pub uncovered: BTreeSet<String>,
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_ascii_alphanumeric() && !"-_.".contains(character))
}

/// The command and the settings, in lower case and without comments.
fn text_of(server: &Outline) -> String {
    let settings = server.settings.lines().filter(|line| !line.trim_start().starts_with('#'));
    let text = Vec::from_iter(settings.chain([server.command.as_str()]).map(str::trim)).join("\n");

    // A variable of a pod, and a long command, go on in the next line.
    text.replace("\nvalue:", " ").replace("\\\n", " ").to_lowercase()
}

pub fn is_proxy(server: &Outline) -> bool {
    let image = Reference::parse(&server.image).repository.rsplit('/').next().unwrap_or_default();
    PROXIES.iter().any(|proxy| image.contains(proxy) || server.name.contains(proxy))
}

/// Whether a server of Redis has no port without TLS.
pub fn has_only_tls(server: &Outline) -> bool {
    let text = text_of(server);
    let settings =
        Vec::from_iter(words(&text).map(|word| word.trim_start_matches('-')).filter(|word| !word.is_empty()));
    settings.contains(&"tls-port") && settings.windows(2).any(|pair| pair == ["port", "0"])
}

pub fn system_of(server: &Outline) -> Option<System> {
    let runs = |programs: &str| {
        let mut names = server.command.split([' ', '\n', ';', '"', '\'']).filter(|word| !word.starts_with('-'));
        names.any(|word| programs.split(' ').any(|name| word == name || word.ends_with(&format!("bin/{name}"))))
    };
    let image = Reference::parse(&server.image).repository.rsplit('/').next()?;

    let is_client =
        !server.command.starts_with('-') && runs(CLIENT_PROGRAMS) && !runs(SERVER_PROGRAMS) && server.ports.is_empty();
    if server.is_job || is_client || is_proxy(server) {
        return None;
    }

    // Many other servers have port 9000, and Garage has no key or bucket until somebody makes them.
    let has_port = |system: System| match system {
        System::S3 => image == "seaweedfs" && server.ports.contains(&8333),
        _ => system.usual_ports().iter().any(|port| server.ports.contains(port)),
    };
    let by_image = IMAGES.iter().find(|(_, images)| images.split(' ').any(|known| known == image));
    by_image.or_else(|| IMAGES.iter().find(|(system, _)| has_port(*system))).map(|(system, _)| *system)
}

/// Whether the text names the server. A name may have a domain after it. A folder of that name does not count.
fn names(text: &str, server: &Outline) -> bool {
    let text = text.replace("//", " ").replace('/', "_");

    server.aliases.iter().map(|alias| alias.to_lowercase()).any(|alias| {
        words(&text).any(|word| word.strip_prefix(&alias).is_some_and(|rest| rest.is_empty() || rest.starts_with('.')))
    })
}

/// Whether a setting of one server has a word of replication, and after that word the name of the other server.
fn joins(from: &Outline, to: &Outline) -> bool {
    text_of(from).lines().any(|line| {
        let Some(mark) = JOINS.iter().filter_map(|mark| line.find(mark)).min() else { return false };
        let start_of_word = line[..mark].rfind([' ', '=']).unwrap_or(0);
        names(&line[start_of_word..], to)
    })
}

fn share_data(one: &Outline, other: &Outline, all: &[Outline]) -> bool {
    let has_any = |text: &str, marks: &[&str]| marks.iter().any(|mark| text.contains(mark));
    let joins_both = |text: String| {
        let has_client = words(&text).any(|word| CLIENT_PROGRAMS.split(' ').any(|name| name == word));
        has_client && has_any(&text, &JOINS_OTHERS) && names(&text, one) && names(&text, other)
    };

    // Redis Cluster and MinIO need not name their peers one by one.
    let is_clustered = |server| has_any(&text_of(server), &["cluster-enabled yes", "...", "--discovery"]);
    let are_alike =
        is_clustered(one) && is_clustered(other) && (one.command == other.command || !text_of(one).contains("..."));

    one.hosts == other.hosts
        || are_alike
        || joins(one, other)
        || joins(other, one)
        || all.iter().map(text_of).any(joins_both)
}

pub fn pick(all: &[Outline]) -> Picked {
    let mut groups: Vec<(System, Vec<&Outline>)> = Vec::new();
    let mut others = Vec::new();

    for server in all.iter().filter(|server| !server.is_job) {
        let has_streams = || words(&text_of(server)).any(|word| ["js", "jetstream"].contains(&word.trim_matches('-')));

        match system_of(server) {
            Some(System::Nats) if !has_streams() => others.push((server, ", which has no JetStream")),
            None => others.push((server, "")),
            Some(system) => {
                let is_related = |(own, members): &mut (System, Vec<&Outline>)| {
                    *own == system && members.iter().any(|member| share_data(member, server, all))
                };
                let mut members = Vec::from_iter(groups.extract_if(.., is_related).flat_map(|(_, members)| members));
                members.push(server);
                groups.push((system, members));
            }
        }
    }

    let mut uncovered = BTreeSet::new();
    for (server, why) in others {
        let is_sidecar = groups.iter().flat_map(|(_, members)| members).any(|member| member.name == server.name);
        let probed = if server.ports.is_empty() { "it declares no port" } else { "only its ports are probed" };
        if !is_sidecar {
            uncovered.insert(format!("the data of `{}`{why}; {probed}", server.name));
        }
    }

    let hosts = |members: Vec<&Outline>| BTreeSet::from_iter(members.iter().flat_map(|member| member.hosts.clone()));
    let workloads = groups.into_iter().map(|(system, members)| (system, Vec::from_iter(hosts(members)))).collect();
    Picked { workloads, uncovered }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Each server is `NAME IMAGE[:PORT] [COMMAND]`.
    pub fn outlines(servers: &[&str]) -> Vec<Outline> {
        let outline = |line: &&str| {
            let words = Vec::from_iter(line.split(' '));
            Outline {
                name: words[0].into(),
                hosts: vec![words[0].into()],
                aliases: [words[0].into()].into(),
                image: words[1].into(),
                ports: words[1].split(':').filter_map(|port| port.parse().ok()).collect(),
                command: words[2..].join(" "),
                settings: String::new(),
                is_job: false,
            }
        };
        servers.iter().map(outline).collect()
    }

    fn picked(servers: &[&str]) -> Vec<String> {
        let all = pick(&outlines(servers)).workloads;
        all.iter().map(|(system, hosts)| format!("{} {}", system.key(), hosts.join(" "))).collect()
    }

    #[test]
    fn servers_share_a_workload_only_if_they_share_data() {
        assert_eq!(picked(&["a postgres postgres -c wal_level=replica", "postgres postgres"]).len(), 2);
        assert_eq!(
            picked(&["cache redis", "queue redis", "app shop replica cache queue"]),
            ["redis cache", "redis queue"]
        );
        assert_eq!(picked(&["a redis --replicaof c", "b redis --replicaof c", "c valkey/valkey"]), ["redis a b c"]);
        assert_eq!(picked(&["a redis", "b redis", "init redis redis-cli --cluster create a:1 b:1"]), ["redis a b"]);
        assert_eq!(picked(&["m1 minio server http://m{1...2}", "m2 minio server http://m{1...2}"]), ["s3 m1 m2"]);
    }

    #[test]
    fn a_port_names_the_system_of_an_unknown_image() {
        assert_eq!(picked(&["db built:5432", "pool pgbouncer:5432", "php built:9000", "bus nats"]), ["postgres db"]);
    }
}
