//! Bodies that come without one digest, as Amazon's SDKs send them: unsigned, or in signed chunks.
//!
//! Differs: the signatures of the chunks are not verified.

use bytes::Bytes;
use md5::{Digest, Md5};

/// The values of `x-amz-content-sha256` for such bodies.
pub const CHUNKED: &str = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD";
pub const UNSIGNED: &str = "UNSIGNED-PAYLOAD";

/// The data of an `aws-chunked` body; none if it is cut short.
pub fn join_chunks(mut body: &[u8]) -> Option<Bytes> {
    let mut data = Vec::new();
    loop {
        let head = body.split_off(..=body.iter().position(|byte| *byte == b'\n')?)?;
        let (len, _signature) = str::from_utf8(head).ok()?.split_once(';')?;
        let len = usize::from_str_radix(len, 16).ok()?;
        if len == 0 {
            return Some(data.into());
        }

        data.extend_from_slice(body.split_off(..len)?);
        body = body.strip_prefix(b"\r\n")?;
    }
}

/// The SDKs compare an ETag with this digest of what they have sent.
pub fn md5(data: &[u8]) -> String {
    Md5::digest(data).iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_are_joined_unless_the_last_one_is_missing() {
        let body = b"3;chunk-signature=a\r\na\r\n\r\n1;chunk-signature=b\r\nb\r\n0;chunk-signature=c\r\n\r\n";
        assert_eq!(join_chunks(body).unwrap(), "a\r\nb");

        for len in 0..body.len() - 2 {
            assert_eq!(join_chunks(&body[..len]), None, "{len}");
        }
    }
}
