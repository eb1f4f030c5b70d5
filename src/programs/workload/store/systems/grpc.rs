//! A connection for unary calls of gRPC.

use bytes::Bytes;
use h2::client::{Builder, SendRequest};
use http::HeaderMap;
use stormglass_programs_kube::grpc;
pub use stormglass_programs_kube::grpc::Message;

use crate::workload::wire::{Driver, Endpoint, Error, LONGEST_ANSWER, Result};

impl From<grpc::Error> for Error {
    fn from(error: grpc::Error) -> Self {
        match error {
            grpc::Error::Status(_, why) | grpc::Error::Transport(why) => Self::Failed(why),
            grpc::Error::Malformed => Self::malformed(),
        }
    }
}

pub struct Channel {
    endpoint: Endpoint,
    sender: SendRequest<Bytes>,
    driver: Driver,
    /// Each call has these headers.
    pub metadata: HeaderMap,
}

impl Channel {
    pub async fn connect(endpoint: Endpoint) -> Result<Self> {
        let window = LONGEST_ANSWER as u32;
        let stream = endpoint.connect().await?;
        let handshake =
            Builder::new().initial_window_size(window).initial_connection_window_size(window).handshake(stream);

        let (sender, connection) = handshake.await.map_err(Error::failed)?;
        Ok(Self { endpoint, sender, driver: Driver::new(connection), metadata: HeaderMap::new() })
    }

    pub async fn call(&mut self, method: &str, request: &Message) -> Result<Message> {
        let url = format!("http://{}/{method}", self.endpoint.address);
        let call = async { Ok(grpc::call(self.sender.clone(), &url, &self.metadata, request).await?) };

        self.endpoint.bounded(self.driver.drive(call)).await
    }
}
