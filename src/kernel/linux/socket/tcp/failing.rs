//! What `service_fails` does to the connections that a server has accepted.
//!
//! The client gets the last bytes and a FIN. The server hears nothing more until the client closes.

use stormglass_lab::base::HostId;
use stormglass_lab::io::ReadBuf;
use stormglass_lab::rt::backend::SocketKey;

use super::Tcp;
use crate::linux::Result;
use crate::linux::socket::Received;

fn is_http_request(bytes: &[u8]) -> bool {
    let line = bytes.split(|byte| *byte == b'\r').next().unwrap_or_default();
    line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0")
}

impl Tcp {
    /// The client, if its connection passes the proxy. That of a health check on the server's own host does not.
    fn exposed_client(&self, key: SocketKey) -> Option<HostId> {
        if !self.is_accepted || !self.kernel.reporter.failing_services().has(self.owner.host) {
            return None;
        }
        self.kernel.net(|net, _| Ok(net.remote_network(key))).ok()?
    }

    fn cut_off(&self, key: SocketKey, last_bytes: &[u8]) {
        self.is_cut_off.set(true);

        // If the connection is full or dead, it ends without these bytes.
        let _ = self.poll(|net, cx, context| net.poll_write(cx, key, context, last_bytes));
        let _ = self.kernel.net(|net, cx| Ok(net.shutdown(cx, key)?));
    }

    /// Returns whether the connection has ended within these bytes of the server.
    pub(super) fn truncates(&self, key: SocketKey, bytes: &[u8]) -> bool {
        let Some(client) = self.exposed_client(key).filter(|_| !bytes.is_empty()) else { return false };
        let kept = self.kernel.reporter.failing_services().kept_of_answer(self.owner.host, client, bytes.len());
        kept.inspect(|kept| self.cut_off(key, &bytes[..*kept])).is_some()
    }

    /// Returns whether these bytes of the client have got an error of HTTP.
    pub(super) fn refuses(&self, key: SocketKey, bytes: &[u8]) -> bool {
        let Some(client) = self.exposed_client(key).filter(|_| is_http_request(bytes)) else { return false };
        let Some(status) = self.kernel.reporter.failing_services().status_of_request(self.owner.host, client) else {
            return false;
        };

        let answer = format!("HTTP/1.1 {status}\r\nRetry-After: 1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        self.cut_off(key, answer.as_bytes());
        true
    }

    /// Drops what the client still sends, so that no reset overtakes the last bytes. It succeeds at the end of the stream.
    pub(super) fn discard(&self, key: SocketKey) -> Result<Received> {
        let mut bytes = [0; 4096];
        loop {
            let mut buffer = ReadBuf::new(&mut bytes);
            self.poll(|net, cx, context| net.poll_read(cx, key, context, &mut buffer))?;
            if buffer.filled().is_empty() {
                return Ok(Received::bytes(0));
            }
        }
    }
}
