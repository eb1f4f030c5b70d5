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
const PROXIES: [&str; 8] = ["proxy", "nginx", "traefik", "envoy", "caddy", "pgbouncer", "pgpool", "maxscale"];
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

pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_ascii_alphanumeric() && !"-_.".contains(character))
}

/// The command and the settings, in lower case and without comments.
pub fn text_of(server: &Outline) -> String {
    let settings = server.settings.lines().filter(|line| !line.trim_start().starts_with('#'));
    let text = Vec::from_iter(settings.chain([server.command.as_str()]).map(str::trim)).join("\n");

    // A variable of a pod, and a long command, go on in the next line.
    text.replace("\nvalue:", " ").replace("\\\n", " ").to_lowercase()
}

pub fn is_proxy(server: &Outline) -> bool {
    let image = Reference::parse(&server.image).repository.rsplit('/').next().unwrap_or_default();
    // Compose names a built image after its project, which says nothing about the service.
    let has_word = |word: &str| server.name.contains(word) || !server.is_built && image.contains(word);

    PROXIES.into_iter().any(has_word) || has_word("exporter") && !server.has_own_code()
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

    // A server that publishes only other ports is there for those.
    let ports = if server.published.is_empty() { &server.ports } else { &server.published };

    // Many other servers have port 9000, and Garage has no key or bucket until somebody makes them.
    let has_port = |system: System| match system {
        System::S3 => image == "seaweedfs" && server.ports.contains(&8333),
        _ => system.usual_ports().iter().any(|port| ports.contains(port)),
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

/// A server with its text. Each pair of servers is compared, so that text is made only once.
struct Member<'a> {
    server: &'a Outline,
    text: String,
}

fn has_any(text: &str, marks: &[&str]) -> bool {
    marks.iter().any(|mark| text.contains(mark))
}

/// Whether a setting of one server has a word of replication, and after that word the name of the other server.
fn joins(from: &Member<'_>, to: &Member<'_>) -> bool {
    from.text.lines().any(|line| {
        let Some(mark) = JOINS.iter().filter_map(|mark| line.find(mark)).min() else { return false };
        let start_of_word = line[..mark].rfind([' ', '=']).unwrap_or(0);
        names(&line[start_of_word..], to.server)
    })
}

/// For each container that sets up replication with a client program: the hosts of the servers that it names.
fn joined_by_clients(all: &[Outline]) -> Vec<BTreeSet<&Vec<String>>> {
    let mut joined = Vec::new();

    for text in all.iter().map(text_of) {
        let has_client = words(&text).any(|word| CLIENT_PROGRAMS.split(' ').any(|name| name == word));
        if has_client && has_any(&text, &JOINS_OTHERS) {
            joined.push(all.iter().filter(|server| names(&text, server)).map(|server| &server.hosts).collect());
        }
    }
    joined
}

fn share_data(one: &Member<'_>, other: &Member<'_>, joined: &[BTreeSet<&Vec<String>>]) -> bool {
    // Redis Cluster and MinIO need not name their peers one by one.
    let is_clustered = |member: &Member<'_>| has_any(&member.text, &["cluster-enabled yes", "...", "--discovery"]);
    let has_same_command = one.server.command == other.server.command;
    let are_alike = is_clustered(one) && is_clustered(other) && (has_same_command || !one.text.contains("..."));

    one.server.hosts == other.server.hosts
        || are_alike
        || joins(one, other)
        || joins(other, one)
        || joined.iter().any(|hosts| hosts.contains(&one.server.hosts) && hosts.contains(&other.server.hosts))
}

pub fn pick(all: &[Outline]) -> Picked {
    let joined = joined_by_clients(all);
    let mut groups: Vec<(System, Vec<Member<'_>>)> = Vec::new();
    let mut others = Vec::new();

    for server in all.iter().filter(|server| !server.is_job) {
        let new = Member { server, text: text_of(server) };
        let has_streams = || words(&new.text).any(|word| ["js", "jetstream"].contains(&word.trim_matches('-')));

        match system_of(server) {
            Some(System::Nats) if !has_streams() => others.push((server, ", which has no JetStream")),
            None => others.push((server, "")),
            Some(system) => {
                let is_related = |(own, members): &mut (System, Vec<Member<'_>>)| {
                    *own == system && members.iter().any(|member| share_data(member, &new, &joined))
                };
                let mut members = Vec::from_iter(groups.extract_if(.., is_related).flat_map(|(_, members)| members));
                members.push(new);
                groups.push((system, members));
            }
        }
    }

    let mut uncovered = BTreeSet::new();
    for (server, why) in others {
        let is_sidecar = groups.iter().flat_map(|(_, members)| members).any(|member| member.server.name == server.name);
        let probed = if server.ports.is_empty() { "it declares no port" } else { "only its ports are probed" };
        if !is_sidecar {
            uncovered.insert(format!("the data of `{}`{why}; {probed}", server.name));
        }
    }

    let hosts = |members: Vec<Member<'_>>| BTreeSet::from_iter(members.iter().flat_map(|own| own.server.hosts.clone()));
    let workloads = groups.into_iter().map(|(system, members)| (system, Vec::from_iter(hosts(members)))).collect();
    Picked { workloads, uncovered }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Each server is `NAME IMAGE[:PORT] [COMMAND]`. The team builds the images that have `built` in their names.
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
                is_built: words[1].contains("built"),
                ..Outline::default()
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
        assert_eq!(picked(&["db nginx-built-db:5432"]), ["postgres db"]);

        let mut frontend = outlines(&["frontend built:3000:3306"]).remove(0);
        frontend.published.insert(3000);
        assert!(system_of(&frontend).is_none());
    }
}
