//! What the processes of a service may do and use: their user, their capabilities and their limits.

use std::collections::BTreeMap;

use stormglass_kernel::container::{Capabilities, Identity};
use stormglass_kernel::settings::TCP_SYSCTLS;

use super::project::Project;
use super::{Limits, keys};
use crate::deployment::yaml::Node;

/// The names in `ulimits`, in the order of their numbers on Linux.
const RESOURCES: &str =
    "cpu fsize data stack core rss nproc nofile memlock as locks sigpending msgqueue nice rtprio rttime";
/// The default of `cpu_period`, in microseconds.
const CPU_PERIOD: f64 = 100_000.0;

/// Docker's units are powers of 1024, however they are spelled.
pub fn parse_bytes(text: &str) -> Option<u64> {
    let text = text.to_lowercase();
    let text = text.trim_end_matches('b').trim_end_matches('i');
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));

    let power = ["", "k", "m", "g", "t", "p"].iter().position(|own| *own == unit)?;
    Some((number.trim().parse::<f64>().ok()? * (1_u64 << (10 * power)) as f64) as u64)
}

/// Zero and negative sizes stand for no limit.
pub fn bytes_at(node: &Node, key: &str) -> Result<Option<u64>, String> {
    let Some(value) = node.get(key) else { return Ok(None) };
    let bytes =
        parse_bytes(value.text()?).ok_or_else(|| value.error(format_args!("`{key}` is a size, such as 512m")))?;
    Ok(Some(bytes).filter(|bytes| *bytes > 0))
}

/// Zero and negative numbers stand for no limit.
fn amount_at(node: &Node, key: &str) -> Result<Option<f64>, String> {
    let Some(value) = node.get(key) else { return Ok(None) };
    let amount: f64 = value.text()?.parse().map_err(|_| value.error(format_args!("`{key}` is a number")))?;
    Ok(Some(amount).filter(|amount| *amount > 0.0))
}

/// An entry of `ulimits`. As on Linux, -1 is the largest number.
fn soft_and_hard(entry: &Node) -> Result<[u64; 2], String> {
    let read = |key: &str| {
        let node = if entry.is_map() { entry.required(key)? } else { entry };
        node.text()?.parse().map(i64::cast_unsigned).map_err(|_| node.error("a limit is a whole number"))
    };
    Ok([read("soft")?, read("hard")?])
}

impl Project<'_> {
    /// What a service sets in `/proc/sys`, by the path below that directory.
    pub fn sysctls(&mut self, service: &Node) -> Result<BTreeMap<String, String>, String> {
        let mut written = Vec::new();
        if service.get("sysctls").is_some_and(Node::is_map) {
            for (name, value) in service.entries_at("sysctls")? {
                written.push((name, if value.is_null() { "" } else { value.text()? }, value));
            }
        } else {
            for entry in service.items_at("sysctls") {
                written.extend(entry.text()?.split_once('=').map(|(name, value)| (name, value, entry)));
            }
        }

        let mut all = BTreeMap::new();
        if let Some(domain) = service.text_at("domainname")? {
            all.insert("kernel/domainname".into(), domain.into());
        }
        for (name, value, node) in written {
            let path = name.replace('.', "/");
            if !TCP_SYSCTLS.contains(&path.as_str()) {
                self.idle.add("sysctls", node);
            }
            all.insert(path, value.into());
        }
        Ok(all)
    }

    pub fn identity(&mut self, service: &Node) -> Result<Identity, String> {
        let capabilities = Capabilities::adjusted(&service.texts_at("cap_add")?, &service.texts_at("cap_drop")?);
        let capabilities =
            capabilities.map_err(|name| service.error(format_args!("Linux has no capability `{name}`")))?;

        let mut identity = Identity {
            user: service.text_at("user")?.filter(|user| !user.is_empty()).map(String::from),
            added_groups: service.texts_at("group_add")?.into_iter().map(String::from).collect(),
            capabilities: if service.flag_at("privileged")? == Some(true) { Capabilities::ALL } else { capabilities },
            ..Identity::default()
        };

        for option in service.items_at("security_opt") {
            match option.text()?.strip_prefix("no-new-privileges") {
                Some(value) => identity.has_no_new_privileges = !value.ends_with("false"),
                None => self.idle.add("security_opt", option),
            }
        }
        Ok(identity)
    }

    pub fn limits(&mut self, service: &Node) -> Result<Limits, String> {
        let period = amount_at(service, "cpu_period")?.unwrap_or(CPU_PERIOD);
        let mut cpus = amount_at(service, "cpus")?.or(amount_at(service, "cpu_quota")?.map(|quota| quota / period));
        let mut memory = bytes_at(service, "mem_limit")?;
        let mut processes = amount_at(service, "pids_limit")?;

        if let Some(resources) = service.get("deploy").and_then(|deploy| deploy.get("resources")) {
            self.idle.check(resources, &keys::RESOURCES)?;
            if let Some(limits) = resources.get("limits") {
                self.idle.check(limits, &keys::LIMITS)?;
                cpus = amount_at(limits, "cpus")?.or(cpus);
                memory = bytes_at(limits, "memory")?.or(memory);
                processes = amount_at(limits, "pids")?.or(processes);
            }
        }

        let mut limits = Limits {
            memory,
            cpu: cpus.map(|cpus| (cpus * 1000.0).round() as u64),
            processes: processes.map(|count| count as u64),
            shared_memory: bytes_at(service, "shm_size")?,
            ..Limits::default()
        };
        for (name, entry) in service.entries_at("ulimits")? {
            let number = RESOURCES.split(' ').zip(0..).find(|(own, _)| *own == name);
            let (_, number) = number.ok_or_else(|| entry.error(format_args!("Linux has no limit `{name}`")))?;
            limits.of_processes.insert(number, soft_and_hard(entry)?);
        }
        Ok(limits)
    }
}
