//! One HTTP GET, as a kubelet's probe makes it.

use std::net::SocketAddr;

use bytes::Bytes;
use http::header::{ACCEPT, CONNECTION, HOST, LOCATION, USER_AGENT};
use http::{Request, Uri};
use http_body_util::Empty;
use hyper::client::conn::http1;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::rt::hyper_io::HyperIo;
use crate::rt::interpose::clock_unread;
use crate::rt::net::TcpStream;
use crate::rt::task::Scope;
use crate::runtime::{HttpGet, ProbeProtocol};
use crate::tls;

/// The kubelet gives up after so many requests.
const MOST_REQUESTS: usize = 10;

/// The status code of the answer. It follows redirections to the same host, and takes any other as the answer.
///
/// # Errors
/// Why there is none.
pub async fn get(get: &HttpGet) -> Result<u16, String> {
    let mut next = get.clone();

    for _ in 0..MOST_REQUESTS {
        let (status, location) = ask(&next).await?;
        let is_redirection = [301, 302, 303, 307, 308].contains(&status);

        match location.filter(|_| is_redirection).and_then(|location| redirected(&next, &location)) {
            Some(other) => next = other,
            None => return Ok(status),
        }
    }
    Err(format!("stopped after {MOST_REQUESTS} redirects"))
}

/// The request for a `Location`; none if that names another host, or TLS.
fn redirected(from: &HttpGet, location: &str) -> Option<HttpGet> {
    let location = location.split('#').next()?;

    if let Some(rest) = location.strip_prefix("http://").or_else(|| location.strip_prefix("//")) {
        let uri: Uri = format!("http://{rest}").parse().ok()?;
        let path = uri.path_and_query().map_or("/", |path| path.as_str()).into();
        let is_same_host = uri.host()?.parse() == Ok(from.ip);
        let port = uri.port_u16().unwrap_or(80);
        return is_same_host.then(|| HttpGet { port, path, protocol: ProbeProtocol::Http, ..from.clone() });
    }
    if location.split(['/', '?']).next()?.contains(':') {
        return None;
    }

    let own = from.path.split('?').next()?;
    let whole = match location.chars().next() {
        Some('/') => location.to_owned(),
        Some('?') | None => format!("{own}{location}"),
        Some(_) => format!("{}/{location}", own.rsplit_once('/')?.0),
    };
    Some(HttpGet { path: without_dots(&whole), ..from.clone() })
}

fn without_dots(target: &str) -> String {
    let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));

    let mut names = Vec::new();
    for name in path.split('/').skip(1) {
        match name {
            "." => {}
            ".." => _ = names.pop(),
            _ => names.push(name),
        }
    }
    format!("/{}{query}", names.join("/"))
}

/// The status and the `Location` of one answer.
async fn ask(get: &HttpGet) -> Result<(u16, Option<String>), String> {
    let to = SocketAddr::new(get.ip, get.port);
    let stream = TcpStream::connect(to).await.map_err(|error| format!("dial tcp {to}: connect: {error}"))?;

    match &get.protocol {
        ProbeProtocol::Http => exchange(get, stream).await,
        ProbeProtocol::Https => {
            let secured = tls::connect(get.ip, stream).await.map_err(|error| format!("tls: {error}"))?;
            exchange(get, secured).await
        }
        ProbeProtocol::Grpc { service } => {
            let serving =
                super::grpc::is_serving(stream, &to.to_string(), service).await.map_err(|error| error.to_string())?;
            serving.then_some((200, None)).ok_or_else(|| "service unhealthy".into())
        }
    }
}

async fn exchange(
    get: &HttpGet,
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Result<(u16, Option<String>), String> {
    let to = SocketAddr::new(get.ip, get.port);
    let broken = |error: hyper::Error| error.to_string();
    let (mut sender, connection) =
        http1::Builder::new().title_case_headers(true).handshake(HyperIo::new(stream)).await.map_err(broken)?;
    let scope = Scope::new();
    scope.spawn("probe-connection", async move { drop(clock_unread(connection).await) });
    let mut request = Request::get(&get.path).header(CONNECTION, "close");
    for (name, value) in [(HOST, to.to_string()), (USER_AGENT, "kube-probe/1.37".into()), (ACCEPT, "*/*".into())] {
        if !get.headers.iter().any(|(own, _)| own.eq_ignore_ascii_case(name.as_str())) {
            request = request.header(name, value);
        }
    }
    // An empty value removes one of those headers.
    for (name, value) in get.headers.iter().filter(|(_, value)| !value.is_empty()) {
        request = request.header(name, value);
    }
    let request = request.body(Empty::<Bytes>::new()).map_err(|error| error.to_string())?;
    let answer = sender.send_request(request).await.map_err(broken)?;

    let location = answer.headers().get(LOCATION).and_then(|value| value.to_str().ok());
    Ok((answer.status().as_u16(), location.map(String::from)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirection_is_followed_on_the_same_host_only() {
        let from = HttpGet {
            ip: [10, 0, 0, 7].into(),
            port: 8080,
            path: "/a/b?x=1".into(),
            headers: Vec::new(),
            protocol: ProbeProtocol::Http,
        };

        for (location, want) in [
            ("/login#top", Some((8080, "/login"))),
            ("c", Some((8080, "/a/c"))),
            ("../c/?y=/..", Some((8080, "/c/?y=/.."))),
            ("http://10.0.0.7/z", Some((80, "/z"))),
            ("http://example.test:8080/z", None),
            ("https://10.0.0.7/z", None),
        ] {
            let next = redirected(&from, location);
            assert_eq!(next.as_ref().map(|next| (next.port, next.path.as_str())), want, "{location}");
        }
    }
}
