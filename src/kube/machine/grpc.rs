//! One call of `grpc.health.v1.Health/Check` over HTTP/2 without TLS, as a kubelet's probe makes it.

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::rt::net::TcpStream;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const GO_AWAY: u8 = 7;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
/// The default `SETTINGS_MAX_FRAME_SIZE`.
const LONGEST: usize = 1 << 14;
/// A `HealthCheckResponse` after its prefix.
const SERVING: [u8; 7] = [0, 0, 0, 0, 2, 8, 1];

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
}

/// Whether the service is `SERVING`.
pub async fn is_serving(mut stream: TcpStream, authority: &str, service: &str) -> std::io::Result<bool> {
    // HPACK and protobuf both write a length below 127 as one byte.
    let text = |text: &str| [&[text.len().min(126) as u8], &text.as_bytes()[..text.len().min(126)]].concat();
    let fields = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", "/grpc.health.v1.Health/Check"),
        (":authority", authority),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ];
    let headers: Vec<u8> =
        fields.iter().flat_map(|(name, value)| [vec![0], text(name), text(value)].concat()).collect();
    let request = [vec![0x0a], text(service)].concat();
    let request = [vec![0, 0, 0, 0, request.len() as u8], request].concat();
    let call =
        [frame(SETTINGS, 0, 0, &[]), frame(HEADERS, END_HEADERS, 1, &headers), frame(DATA, END_STREAM, 1, &request)];
    stream.write_all(&[PREFACE, &call.concat()].concat()).await?;
    let (mut head, mut answer) = ([0; 9], Vec::new());
    loop {
        stream.read_exact(&mut head).await?;
        let mut payload = vec![0; (u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize).min(LONGEST)];
        stream.read_exact(&mut payload).await?;
        match (head[3], head[4]) {
            (SETTINGS, 0) => stream.write_all(&frame(SETTINGS, ACK, 0, &[])).await?,
            (DATA, _) => answer.append(&mut payload),
            (RESET | GO_AWAY, _) => return Ok(false),
            (HEADERS, flags) if flags & END_STREAM != 0 => return Ok(answer == SERVING),
            _ => {}
        }
    }
}
