//! HTTPS, with the certificate authorities of the machine. `SSL_CERT_FILE` and `SSL_CERT_DIR` name others.

use std::io;
use std::sync::{Arc, LazyLock};

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::http::HttpError;
use super::location::Location;
use crate::rt::net::TcpStream;
use crate::wire::rpc::crypto;

static CONFIG: LazyLock<Result<Arc<ClientConfig>, rustls::Error>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let builder = ClientConfig::builder_with_provider(crypto());
    Ok(Arc::new(builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth()))
});

pub(super) async fn connect(stream: TcpStream, to: &Location) -> Result<TlsStream<TcpStream>, HttpError> {
    let refused = |why: &dyn std::fmt::Display| HttpError::Tls(format!("{}: {why}", to.origin()));
    let config = CONFIG.as_ref().map_err(|error| refused(error))?.clone();
    let name = ServerName::try_from(to.host.clone()).map_err(|error| refused(&error))?;
    TlsConnector::from(config).connect(name, stream).await.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => refused(&error),
        _ => HttpError::Connect(to.authority(), error),
    })
}
