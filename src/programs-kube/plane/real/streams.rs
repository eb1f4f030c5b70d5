//! The protocols of `exec`, as far as a command without input needs them: `v4.channel.k8s.io` over SPDY/3.1 or a
//! WebSocket.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::upgrade::{OnUpgrade, Upgraded};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use serde_json::json;
use stormglass_lab::rt::time::timeout;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};

const PROTOCOL: &str = "v4.channel.k8s.io";
/// The most bytes of output in one frame.
const FRAME: usize = 32 << 10;
/// The client closes the connection once it has read everything.
const LINGER: Duration = Duration::from_secs(30);

/// The streams of output that a client has asked for.
#[derive(Clone, Copy)]
pub struct Wanted {
    pub stdout: bool,
    pub stderr: bool,
}

pub struct Output {
    pub stdout: String,
    pub stderr: String,
    /// The exit code, or why the command did not run.
    pub code: Result<i64, String>,
}

impl Output {
    /// What the stream of errors carries.
    fn status(&self) -> String {
        let status = match &self.code {
            Ok(0) => json!({"metadata": {}, "status": "Success"}),
            Ok(code) => json!({
                "metadata": {},
                "status": "Failure",
                "reason": "NonZeroExitCode",
                "message": format!("command terminated with non-zero exit code: exit code {code}"),
                "details": {"causes": [{"reason": "ExitCode", "message": code.to_string()}]},
            }),
            Err(why) => json!({"metadata": {}, "status": "Failure", "reason": "InternalError", "message": why}),
        };
        status.to_string()
    }
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// A close with unread bytes would reset the connection, and could take the output away.
async fn linger(mut stream: impl AsyncRead + Unpin) {
    let _client_may_stay = timeout(LINGER, stream.read_to_end(&mut Vec::new())).await;
}

/// client-go opens its streams in a fixed order: errors, output, standard error. So their compressed headers need not
/// be read.
pub async fn exec_over_spdy(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    wanted: Wanted,
    command: impl Future<Output = Output>,
) -> io::Result<()> {
    const SYN_STREAM: u32 = 0x8003_0001;
    const SYN_REPLY: u32 = 0x8003_0002;
    const FIN: u32 = 1 << 24;
    const ZLIB_HEADER: [u8; 2] = [0x78, 0x01];
    /// A stored block of deflate with a count of no headers, and the empty block that flushes it.
    const NO_HEADERS: [u8; 14] = [0, 4, 0, 0xfb, 0xff, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

    let frame = |head: u32, flags: u32, payload: &[u8]| {
        [&head.to_be_bytes(), &(flags | payload.len() as u32).to_be_bytes(), payload].concat()
    };
    let head = format!(
        "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\nX-Stream-Protocol-Version: {PROTOCOL}\r\n\r\n"
    );
    send(&mut stream, head.as_bytes()).await?;

    let mut ids = Vec::new();
    while ids.len() < 1 + usize::from(wanted.stdout) + usize::from(wanted.stderr) {
        let head = stream.read_u32().await?;
        let mut payload = vec![0; (stream.read_u32().await? % FIN) as usize];
        stream.read_exact(&mut payload).await?;

        if let Some(id) = payload.first_chunk().filter(|_| head == SYN_STREAM) {
            let start = if ids.is_empty() { &ZLIB_HEADER[..] } else { &[] };
            send(&mut stream, &frame(SYN_REPLY, 0, &[id, start, &NO_HEADERS].concat())).await?;
            ids.push(u32::from_be_bytes(*id));
        }
    }

    let output = command.await;
    let texts = [Some(output.status()), wanted.stdout.then_some(output.stdout), wanted.stderr.then_some(output.stderr)];
    for (id, text) in ids.into_iter().zip(texts.into_iter().flatten()).collect::<Vec<_>>().into_iter().rev() {
        for part in text.as_bytes().chunks(FRAME) {
            send(&mut stream, &frame(id, 0, part)).await?;
        }
        send(&mut stream, &frame(id, FIN, &[])).await?;
    }

    linger(stream).await;
    Ok(())
}

/// Each message begins with the number of its channel. `protocols` are those that the client offers.
pub async fn exec_over_websocket(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    key: &str,
    protocols: &str,
    wanted: Wanted,
    command: impl Future<Output = Output>,
) -> io::Result<()> {
    /// From RFC 6455.
    const GUID: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    const BINARY: u8 = 0x82;
    const NORMAL_CLOSE: [u8; 4] = [0x88, 2, 0x03, 0xe8];

    // Version 5 adds only the end of the input.
    let offered = protocols.split(',').map(str::trim);
    let Some(protocol) = offered.into_iter().find(|own| [PROTOCOL, "v5.channel.k8s.io"].contains(own)) else {
        return send(&mut stream, b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n").await;
    };

    let accept = BASE64_STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, format!("{key}{GUID}").as_bytes()));
    let head = format!(
        "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Accept: {accept}\r\nSec-WebSocket-Protocol: {protocol}\r\n\r\n"
    );
    send(&mut stream, head.as_bytes()).await?;

    let output = command.await;
    let status = output.status();
    for (channel, text) in
        [(1, wanted.stdout.then_some(output.stdout)), (2, wanted.stderr.then_some(output.stderr)), (3, Some(status))]
    {
        for part in text.unwrap_or_default().as_bytes().chunks(FRAME) {
            let length = part.len() + 1;
            let head = if length < 126 {
                vec![BINARY, length as u8]
            } else {
                [[BINARY, 126], (length as u16).to_be_bytes()].concat()
            };
            send(&mut stream, &[&head[..], &[channel], part].concat()).await?;
        }
    }

    send(&mut stream, &NORMAL_CLOSE).await?;
    stream.shutdown().await?;
    linger(stream).await;
    Ok(())
}

/// Joins two connections that have switched their protocol.
pub async fn tunnel(client: OnUpgrade, server: OnUpgrade) -> io::Result<()> {
    let mut client = Switched(client.await.map_err(io::Error::other)?);
    let mut server = Switched(server.await.map_err(io::Error::other)?);

    tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
}

/// A connection of hyper, as tokio reads and writes it.
struct Switched(Upgraded);

impl AsyncRead for Switched {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut own = hyper::rt::ReadBuf::new(buffer.initialize_unfilled());
        ready!(hyper::rt::Read::poll_read(Pin::new(&mut self.0), cx, own.unfilled()))?;

        let count = own.filled().len();
        buffer.advance(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Switched {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        hyper::rt::Write::poll_write(Pin::new(&mut self.0), cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        hyper::rt::Write::poll_flush(Pin::new(&mut self.0), cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        hyper::rt::Write::poll_shutdown(Pin::new(&mut self.0), cx)
    }
}
