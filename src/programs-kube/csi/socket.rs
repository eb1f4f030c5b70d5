//! One call of a plugin, on a connection of its own, as a kubelet makes it.

use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::{Either, select};
use http::HeaderMap;
use stormglass_kernel::agent::ByteStream;
use stormglass_kube::csi::driver::CsiError;
use stormglass_lab::rt::interpose::clock_unread;
use stormglass_lab::rt::time::timeout;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Plugins;
use crate::grpc::{self, Message};

/// The kubelet's `csiTimeout`.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The names of gRPC's status codes, in the order of their numbers.
const CODES: &str = "OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists PermissionDenied \
    ResourceExhausted FailedPrecondition Aborted OutOfRange Unimplemented Internal Unavailable DataLoss Unauthenticated";

pub fn refusal(code: &'static str, message: impl ToString) -> CsiError {
    CsiError::Rpc { code, message: message.to_string() }
}

pub fn malformed(_: grpc::Error) -> CsiError {
    refusal("Internal", "the plugin's answer is no message of gRPC")
}

struct Connection(Rc<dyn ByteStream>);

impl AsyncRead for Connection {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let count = ready!(self.0.poll_read(context.waker(), into.initialize_unfilled()))?;
        into.advance(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.poll_write(context.waker(), bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

async fn exchange(connection: Connection, method: &str, request: &Message) -> Result<Message, grpc::Error> {
    let (sender, connection) =
        h2::client::handshake(connection).await.map_err(|why| grpc::Error::Transport(why.to_string()))?;

    let url = format!("http://localhost/{method}");
    let metadata = HeaderMap::new();
    let call = pin!(grpc::call(sender, &url, &metadata, request));

    // An error of the connection reaches the call by itself.
    match select(pin!(clock_unread(connection)), call).await {
        Either::Left((_, call)) => call.await,
        Either::Right((answer, _)) => answer,
    }
}

impl Plugins {
    fn connect(&self, path: &str) -> io::Result<Connection> {
        let file = self.disks.find(self.host, path.trim_start_matches("unix://"))?;
        self.kernel.as_ref().ok_or(io::ErrorKind::Unsupported)?.connect_unix(file).map(Connection)
    }

    /// `path` is that of a socket on the node.
    pub(super) async fn call(&self, path: &str, method: &str, request: &Message) -> Result<Message, CsiError> {
        let connection =
            self.connect(path).map_err(|why| refusal("Unavailable", format!("dial unix {path}: {why}")))?;

        match timeout(TIMEOUT, exchange(connection, method, request)).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(grpc::Error::Status(code, why))) => {
                Err(refusal(CODES.split(' ').nth(code as usize).unwrap_or("Unknown"), why))
            }
            Ok(Err(grpc::Error::Transport(why))) => Err(refusal("Unavailable", why)),
            Ok(Err(error)) => Err(malformed(error)),
            Err(_) => Err(refusal("DeadlineExceeded", "context deadline exceeded")),
        }
    }
}
