//! The connections of built-in clients: a plain one, and one for HTTP. Each exchange has a timeout.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::{Either, select};
use http::{Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::{self, SendRequest};
use stormglass_kube::tls;
use stormglass_lab::__private::masked;
use stormglass_lab::rt::hyper_io::HyperIo;
use stormglass_lab::rt::interpose::clock_unread;
use stormglass_lab::rt::net::TcpStream;
use stormglass_lab::rt::time::{sleep, timeout};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Bytes of one answer.
pub const LONGEST_ANSWER: usize = 256 << 20;
/// Bytes of a server's own words in a message.
const WIDTH: usize = 200;
/// One read waits so long for a limit of the rate. Such limits are often counted by the minute.
const PATIENCE_WITH_LIMIT: Duration = Duration::from_secs(130);
/// One read waits so long while it gets 503. That is the answer of nginx and S3 to a high rate, but also that of an outage.
const PATIENCE_WITH_UNAVAILABLE: Duration = Duration::from_secs(5);
/// The pause before a read is repeated doubles from the first of these to the second.
const PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(2)];

/// Why a request has no result. A write that has failed may still have been applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Error {
    /// There is no connection.
    Unreachable(String),
    TimedOut,
    /// The server has refused the login.
    Denied(String),
    /// The server lacks something that the workload needs. Before the faults, that is bad input.
    Misconfigured(String),
    /// The server may have refused the request because of the client's rate.
    Busy {
        why: String,
        /// How long a read waits for such a server.
        patience: Duration,
        retry_after: Option<Duration>,
    },
    /// The server at this address has the key.
    Moved(String),
    /// Two answers of the server contradict each other.
    Inconsistent(String),
    Failed(String),
}

pub type Result<T = ()> = std::result::Result<T, Error>;

impl Error {
    pub fn failed(why: impl fmt::Display) -> Self {
        Self::Failed(why.to_string())
    }

    pub fn malformed() -> Self {
        Self::failed("the answer is not of this protocol")
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::failed(error)
    }
}

/// One short line without secrets. It is masked first, since a cut could leave a part of a secret.
pub fn brief(text: &str) -> String {
    let text = masked(text);
    text[..text.floor_char_boundary(WIDTH)].trim().replace(char::is_control, " ")
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable(why) => write!(f, "cannot connect: {why}"),
            Self::TimedOut => f.write_str("no answer in time"),
            Self::Denied(why) => write!(f, "the login is refused: {}", brief(why)),
            Self::Moved(to) => write!(f, "the key has moved to {}", brief(to)),
            Self::Misconfigured(why) | Self::Busy { why, .. } | Self::Inconsistent(why) | Self::Failed(why) => {
                f.write_str(&brief(why))
            }
        }
    }
}

/// A server's address, and how long a client waits for it.
#[derive(Clone, Copy)]
pub struct Endpoint {
    pub address: SocketAddr,
    pub timeout: Duration,
    pub has_tls: bool,
}

/// A connection, with TLS or without.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

impl Endpoint {
    pub const fn plain(address: SocketAddr, timeout: Duration) -> Self {
        Self { address, timeout, has_tls: false }
    }

    pub async fn bounded<T>(self, exchange: impl Future<Output = Result<T>>) -> Result<T> {
        timeout(self.timeout, exchange).await.unwrap_or(Err(Error::TimedOut))
    }

    pub async fn connect(self) -> Result<Box<dyn Stream>> {
        let connected = self.bounded(async { Ok(TcpStream::connect(self.address).await?) }).await;
        let stream = connected.map_err(|error| Error::Unreachable(error.to_string()))?;
        if !self.has_tls {
            return Ok(Box::new(stream));
        }

        let secured = self.bounded(async { Ok(tls::connect(self.address.ip(), stream).await?) }).await;
        Ok(Box::new(secured.map_err(|error| Error::Unreachable(format!("TLS: {error}")))?))
    }
}

pub struct Wire {
    endpoint: Endpoint,
    stream: Box<dyn Stream>,
    /// What has come, and is not parsed yet.
    pub received: BytesMut,
}

impl Wire {
    pub async fn connect(endpoint: Endpoint) -> Result<Self> {
        Ok(Self { endpoint, stream: endpoint.connect().await?, received: BytesMut::new() })
    }

    pub async fn send(&mut self, bytes: &[u8]) -> Result {
        let sending = async {
            self.stream.write_all(bytes).await?;
            Ok(self.stream.flush().await?)
        };
        self.endpoint.bounded(sending).await
    }

    /// Waits for more bytes.
    pub async fn fill(&mut self) -> Result {
        if self.received.len() > LONGEST_ANSWER {
            return Err(Error::failed("the answer is too long"));
        }

        self.received.reserve(16 << 10);
        match self.endpoint.bounded(async { Ok(self.stream.read_buf(&mut self.received).await?) }).await? {
            0 => Err(Error::failed("the server has closed the connection")),
            _ => Ok(()),
        }
    }

    pub async fn take(&mut self, len: usize) -> Result<Bytes> {
        while self.received.len() < len {
            self.fill().await?;
        }
        Ok(self.received.split_to(len).freeze())
    }

    pub async fn line(&mut self) -> Result<String> {
        loop {
            if let Some(end) = self.received.iter().position(|byte| *byte == b'\n') {
                return Ok(text(&self.take(end + 1).await?).trim_end().into());
            }
            self.fill().await?;
        }
    }
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The I/O of an HTTP connection; none once it has closed. The task that makes a request drives it.
pub struct Driver(Option<Pin<Box<dyn Future<Output = ()>>>>);

impl Driver {
    /// An error of the connection reaches each request by itself.
    pub fn new(connection: impl Future + 'static) -> Self {
        Self(Some(Box::pin(async { drop(clock_unread(connection).await) })))
    }

    pub async fn drive<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        if let Some(connection) = &mut self.0
            && let Either::Right((result, _)) = select(connection, &mut work).await
        {
            return result;
        }

        self.0 = None;
        work.await
    }
}

/// A client of HTTP/1.1, which keeps its connection if the server does.
pub struct Http {
    pub endpoint: Endpoint,
    kept: Option<(SendRequest<Full<Bytes>>, Driver)>,
}

impl Http {
    pub const fn new(endpoint: Endpoint) -> Self {
        Self { endpoint, kept: None }
    }

    async fn connection(&mut self) -> Result<(SendRequest<Full<Bytes>>, Driver)> {
        if let Some((mut sender, mut driver)) = self.kept.take()
            && timeout(self.endpoint.timeout, driver.drive(sender.ready())).await.is_ok_and(|ready| ready.is_ok())
        {
            return Ok((sender, driver));
        }

        let stream = HyperIo::new(self.endpoint.connect().await?);
        let (sender, connection) =
            http1::Builder::new().title_case_headers(true).handshake(stream).await.map_err(Error::failed)?;
        Ok((sender, Driver::new(connection)))
    }

    pub async fn request(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, String)],
        body: String,
    ) -> Result<Response<String>> {
        let mut request = Request::builder().method(method).uri(path);
        if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("host")) {
            request = request.header("host", self.endpoint.address.to_string());
        }
        if body.is_empty() && ["PUT", "POST"].contains(&method) {
            request = request.header("content-length", "0");
        }
        for (name, value) in headers {
            request = request.header(*name, value);
        }
        let request = request.body(Full::from(body)).map_err(Error::failed)?;

        let (mut sender, mut driver) = self.connection().await?;
        let exchange = async {
            let (head, body) = sender.send_request(request).await.map_err(Error::failed)?.into_parts();
            let body = Limited::new(body, LONGEST_ANSWER).collect().await.map_err(Error::failed)?;
            Ok(Response::from_parts(head, text(&body.to_bytes())))
        };
        let response = self.endpoint.bounded(driver.drive(exchange)).await?;

        self.kept = Some((sender, driver));
        Ok(response)
    }
}

/// The body of an answer, if its status is a success.
pub fn body_of(response: Response<String>) -> Result<String> {
    if response.status().is_success() {
        return Ok(response.into_body());
    }

    let status = response.status().as_u16();
    let why = format!("status {status}: {}", response.body());
    let retry_after = retry_after(&response);
    Err(match status {
        429 => Error::Busy { why, patience: PATIENCE_WITH_LIMIT, retry_after },
        403 if retry_after.is_some() => Error::Busy { why, patience: PATIENCE_WITH_LIMIT, retry_after },
        503 => Error::Busy { why, patience: PATIENCE_WITH_UNAVAILABLE, retry_after },
        401 | 403 => Error::Denied(why),
        _ => Error::Failed(why),
    })
}

/// The header `Retry-After`, which has seconds or a date.
fn retry_after(response: &Response<String>) -> Option<Duration> {
    let header = |name: &str| response.headers().get(name)?.to_str().ok();
    let value = header("retry-after")?;
    if let Ok(seconds) = value.parse::<u32>() {
        return Some(Duration::from_secs(seconds.into()));
    }

    let server_time = httpdate::parse_http_date(header("date")?).ok()?;
    httpdate::parse_http_date(value).ok()?.duration_since(server_time).ok()
}

/// Repeats a read while the server is busy. A scan that began again would meet the same limit again.
pub async fn read_patiently<T>(mut read: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let mut waited = Duration::ZERO;

    loop {
        let result = read().await;
        let Err(Error::Busy { patience, retry_after, .. }) = &result else { return result };

        let pause = waited.clamp(PAUSES[0], PAUSES[1]).max(retry_after.unwrap_or_default());
        waited += pause;
        if waited > *patience {
            return result;
        }
        sleep(pause).await;
    }
}
