//! Follows the redirections of a service, by section 15.4 of RFC 9110.
//!
//! A redirection to the same resource, as that of a standby, changes nothing in the meaning of the answer. Any other one
//! is a detour. It may lead to the page of a new row, and just as well to a page for maintenance or for a login.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use http::{Response, Uri};
use stormglass_lab::rt::net::lookup_host;

use super::requests::Request;
use crate::workload::wire::{Endpoint, Error, Http, Result};

const MOST_REDIRECTIONS: usize = 5;
/// The port of HTTP, and that of HTTPS.
const DEFAULT_PORTS: [u16; 2] = [80, 443];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Read,
    Change,
}

pub struct Answer {
    pub response: Response<String>,
    /// The location of the first redirection that has led away from the resource.
    pub detour: Option<Location>,
}

/// The header `Location`, resolved against its request.
#[derive(Debug, PartialEq, Eq)]
pub struct Location {
    /// None if it keeps the scheme of the request.
    has_tls: Option<bool>,
    /// None for the server that has answered.
    authority: Option<String>,
    /// With its query.
    path: String,
}

fn without_query(path: &str) -> &str {
    path.split('?').next().unwrap_or_default()
}

impl Location {
    fn parse(header: &str, base_path: &str) -> Option<Self> {
        let header = header.split('#').next()?;
        let base_path = without_query(base_path);

        let has_scheme = header.split_once("://").is_some_and(|(scheme, _)| scheme.chars().all(char::is_alphabetic));
        let absolute = match header.chars().next() {
            _ if has_scheme => header.to_owned(),
            _ if header.starts_with("//") => format!("http:{header}"),
            Some('/') => header.to_owned(),
            Some('?') | None => format!("{base_path}{header}"),
            Some(_) => format!("{}/{}", base_path.rsplit_once('/')?.0, header.trim_start_matches("./")),
        };

        let uri: Uri = absolute.parse().ok()?;
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        let default_port = DEFAULT_PORTS[usize::from(uri.scheme_str() == Some("https"))];
        Some(Self {
            has_tls: has_scheme.then(|| uri.scheme_str() == Some("https")),
            authority: uri.host().map(|host| format!("{host}:{}", uri.port_u16().unwrap_or(default_port))),
            path: format!("{}{query}", uri.path()),
        })
    }

    /// Whether it is the resource of a request: on another server, below a prefix, or with another last slash.
    fn names_resource_of(&self, request_path: &str) -> bool {
        let asked = without_query(request_path).trim_end_matches('/');
        let offered = without_query(&self.path).trim_end_matches('/');
        let has_same_path = if asked.is_empty() { offered.is_empty() } else { offered.ends_with(asked) };

        has_same_path && self.path.split_once('?').unzip().1 == request_path.split_once('?').unzip().1
    }

    pub fn has_path_of(&self, request_path: &str) -> bool {
        without_query(&self.path).trim_end_matches('/') == without_query(request_path).trim_end_matches('/')
    }

    /// Its path, with `*` for each word that has a digit. The pages of two rows have the same pattern.
    pub fn pattern(&self) -> String {
        let mut pattern = String::new();

        for part in self.path.split_inclusive(|character: char| !character.is_ascii_alphanumeric()) {
            if part.contains(|character: char| character.is_ascii_digit()) {
                pattern.push('*');
                pattern += part.trim_start_matches(|character: char| character.is_ascii_alphanumeric());
            } else {
                pattern += part;
            }
        }
        pattern
    }

    /// The error of a request that has ended here without a result.
    pub fn error(&self) -> Error {
        Error::Failed(format!("the request is redirected to `{}`", self.pattern()))
    }
}

/// The connections to one member, and to the servers that it redirects to.
pub struct Connections {
    member: Endpoint,
    by_address: BTreeMap<SocketAddr, Http>,
}

impl Connections {
    pub const fn new(member: Endpoint) -> Self {
        Self { member, by_address: BTreeMap::new() }
    }

    pub async fn send(&mut self, mut request: Request, purpose: Purpose) -> Result<Answer> {
        let mut address = self.member.address;
        let mut detour = None;

        for _ in 0..=MOST_REDIRECTIONS {
            let response = self.send_to(address, &request).await?;
            let status = response.status().as_u16();
            let Some(location) = location_of(&response, &request.path) else {
                return Ok(Answer { response, detour });
            };

            let is_same_resource = location.names_resource_of(&request.path);
            let next_address = if location.has_tls == Some(true) && !self.member.has_tls {
                let advice = "give the workload `tls: true`, and the `port` of HTTPS";
                Err(Error::Misconfigured(format!("the service redirects to HTTPS; {advice}")))
            } else {
                address_of(&location, &request, address).await
            };

            // A form answers a change with 302 or 303, and a second request would make that change twice.
            if purpose == Purpose::Change && matches!(status, 302 | 303) {
                let is_other_server = next_address.as_ref().is_ok_and(|next| *next != address);
                let is_from_standby = status == 302 && request.method != "POST" && is_same_resource && is_other_server;
                if !is_from_standby {
                    return Ok(Answer { response, detour: detour.or(Some(location)) });
                }
            }

            let next_address = next_address?;
            if let Some(authority) = location.authority.as_ref().filter(|_| next_address != address) {
                request.headers.retain(|(name, _)| name != "host");
                request.headers.push(("host".into(), authority.clone()));
            }
            if status == 303 || status == 302 && !is_same_resource {
                request.method = "GET".into();
                request.body.clear();
            }

            address = next_address;
            request.path.clone_from(&location.path);
            if !is_same_resource {
                detour.get_or_insert(location);
            }
        }
        Err(Error::failed("the redirections do not end"))
    }

    async fn send_to(&mut self, address: SocketAddr, request: &Request) -> Result<Response<String>> {
        let endpoint = Endpoint { address, ..self.member };
        let http = self.by_address.entry(address).or_insert_with(|| Http::new(endpoint));

        let headers = Vec::from_iter(request.headers.iter().map(|(name, value)| (name.as_str(), value.clone())));
        http.request(&request.method, &request.path, &headers, request.body.clone()).await
    }
}

fn location_of(response: &Response<String>, request_path: &str) -> Option<Location> {
    if !matches!(response.status().as_u16(), 301..=303 | 307 | 308) {
        return None;
    }
    Location::parse(response.headers().get("location")?.to_str().ok()?, request_path)
}

/// The server of a location. `current` has sent the redirection.
async fn address_of(location: &Location, request: &Request, current: SocketAddr) -> Result<SocketAddr> {
    let Some(authority) = &location.authority else { return Ok(current) };
    let (host, port) = authority.rsplit_once(':').unwrap_or_default();

    // A server may call itself by the name in the request, or by a name that only its own host knows.
    let is_named_in_request =
        request.headers.iter().any(|(name, value)| name == "host" && value.split(':').next() == Some(host));
    if is_named_in_request || ["localhost", "127.0.0.1", "0.0.0.0"].contains(&host) {
        let port = port.parse().ok().filter(|port| !DEFAULT_PORTS.contains(port));
        return Ok(SocketAddr::new(current.ip(), port.unwrap_or(current.port())));
    }

    let found = lookup_host(authority).await.unwrap_or_default();
    let advice = "if that is its own name, give each request that `Host` header";
    let unknown = || Error::Misconfigured(format!("the service redirects to the unknown host `{host}`; {advice}"));
    found.first().copied().ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_location_is_resolved_against_its_request() {
        for (header, authority, path, is_same_resource) in [
            ("http://active/kv/k1", Some("active:80"), "/kv/k1", true),
            ("//active:81/v2/kv/k1/#top", Some("active:81"), "/v2/kv/k1/", true),
            ("http://active", Some("active:80"), "/", false),
            ("k1/", None, "/kv/k1/", true),
            ("./wait.html", None, "/kv/wait.html", false),
            ("?error", None, "/kv/k1?error", false),
            ("/login?next=http://web/kv/k1", None, "/login?next=http://web/kv/k1", false),
        ] {
            let location = Location::parse(header, "/kv/k1").unwrap();

            assert_eq!((location.authority.as_deref(), location.path.as_str()), (authority, path), "{header}");
            assert_eq!(location.names_resource_of("/kv/k1"), is_same_resource, "{header}");
        }
    }

    #[test]
    fn a_pattern_has_no_ids() {
        assert_eq!(Location::parse("/notes/17/edit?key=sg1k2", "/").unwrap().pattern(), "/notes/*/edit?key=*");
    }
}
