//! Unary calls of gRPC, with messages whose fields are known by their numbers. Kubelets call CSI plugins so, and the
//! workload of etcd its servers.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};
use h2::client::SendRequest;
use http::{HeaderMap, Request};
use percent_encoding::percent_decode;

#[derive(Debug)]
pub enum Error {
    /// The server has answered with this status code and this message.
    Status(u32, String),
    Transport(String),
    Malformed,
}

type Result<T> = std::result::Result<T, Error>;

// The wire types of Protocol Buffers.
const VARINT: u64 = 0;
const BYTES: u64 = 2;
/// Before each message come a flag for compression, and the message's length.
const PREFIX_LEN: usize = 5;

/// The fields of a message, with their numbers.
#[derive(Default, Clone)]
pub struct Message {
    numbers: Vec<(u64, u64)>,
    strings: Vec<(u64, Bytes)>,
}

fn put_varint(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

fn take_varint(bytes: &mut Bytes) -> Result<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = bytes.try_get_u8().or(Err(Error::Malformed))?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err(Error::Malformed)
}

impl Message {
    pub fn with_number(mut self, field: u64, value: u64) -> Self {
        self.numbers.push((field, value));
        self
    }

    pub fn with_bytes(mut self, field: u64, value: impl AsRef<[u8]>) -> Self {
        self.strings.push((field, Bytes::copy_from_slice(value.as_ref())));
        self
    }

    pub fn with_message(self, field: u64, value: &Self) -> Self {
        self.with_bytes(field, value.encode())
    }

    /// A field of the type `map<string, string>`.
    pub(crate) fn with_map(mut self, field: u64, map: &BTreeMap<String, String>) -> Self {
        for (key, value) in map {
            self = self.with_message(field, &Self::default().with_bytes(1, key).with_bytes(2, value));
        }
        self
    }

    pub fn number(&self, field: u64) -> u64 {
        self.numbers.iter().find(|(own, _)| *own == field).map_or(0, |(_, value)| *value)
    }

    pub fn bytes(&self, field: u64) -> &[u8] {
        self.strings.iter().find(|(own, _)| *own == field).map_or(&[], |(_, value)| value)
    }

    pub fn text(&self, field: u64) -> String {
        String::from_utf8_lossy(self.bytes(field)).into()
    }

    pub fn messages(&self, field: u64) -> Result<Vec<Self>> {
        self.strings.iter().filter(|(own, _)| *own == field).map(|(_, value)| Self::decode(value.clone())).collect()
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();

        for (field, value) in &self.numbers {
            put_varint(&mut bytes, field << 3 | VARINT);
            put_varint(&mut bytes, *value);
        }
        for (field, value) in &self.strings {
            put_varint(&mut bytes, field << 3 | BYTES);
            put_varint(&mut bytes, value.len() as u64);
            bytes.extend_from_slice(value);
        }
        bytes
    }

    pub fn decode(mut bytes: Bytes) -> Result<Self> {
        let mut message = Self::default();

        while !bytes.is_empty() {
            let tag = take_varint(&mut bytes)?;
            let number = take_varint(&mut bytes)?;
            match tag & 7 {
                VARINT => message.numbers.push((tag >> 3, number)),
                BYTES if number <= bytes.len() as u64 => {
                    message.strings.push((tag >> 3, bytes.split_to(number as usize)))
                }
                _ => return Err(Error::Malformed),
            }
        }
        Ok(message)
    }
}

async fn exchange(
    sender: SendRequest<Bytes>,
    head: Request<()>,
    body: Vec<u8>,
) -> std::result::Result<(HeaderMap, Vec<u8>), h2::Error> {
    let (response, mut stream) = sender.ready().await?.send_request(head, false)?;
    stream.send_data(body.into(), true)?;
    let (head, mut incoming) = response.await?.into_parts();

    let mut answer = Vec::new();
    while let Some(part) = incoming.data().await {
        answer.extend_from_slice(&part?);
    }
    incoming.flow_control().release_capacity(answer.len())?;

    // An answer without a message has its status in its head.
    Ok((incoming.trailers().await?.unwrap_or(head.headers), answer))
}

/// Calls the method at a URL, with `metadata` as further headers. The caller drives the connection.
pub async fn call(sender: SendRequest<Bytes>, url: &str, metadata: &HeaderMap, request: &Message) -> Result<Message> {
    let head = Request::post(url).header("content-type", "application/grpc").header("te", "trailers").body(());
    let mut head = head.map_err(|why| Error::Transport(why.to_string()))?;
    head.headers_mut().extend(metadata.clone());

    let message = request.encode();
    let body = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
    let (status, answer) = exchange(sender, head, body).await.map_err(|why| Error::Transport(why.to_string()))?;

    let code = status.get("grpc-status").and_then(|code| code.to_str().ok()?.parse().ok()).ok_or(Error::Malformed)?;
    if code != 0 {
        let why = status.get("grpc-message").map_or(&[][..], |why| why.as_bytes());
        return Err(Error::Status(code, percent_decode(why).decode_utf8_lossy().into()));
    }

    if answer.len() < PREFIX_LEN {
        return Err(Error::Malformed);
    }
    Message::decode(Bytes::from(answer).slice(PREFIX_LEN..))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_has_the_bytes_of_the_guide_to_protocol_buffers() {
        let bytes = Message::default().with_number(1, 150).with_bytes(2, "testing").encode();
        assert_eq!(bytes, b"\x08\x96\x01\x12\x07testing");

        let read = Message::decode(bytes.clone().into()).unwrap();
        assert_eq!((read.number(1), read.bytes(2)), (150, &b"testing"[..]));
        assert!(Message::decode(Bytes::from(bytes).slice(..8)).is_err());
    }
}
