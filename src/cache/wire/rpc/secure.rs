//! Authentication and TLS for every connection of a process, once it has called [`secure`].
//!
//! The client sends a preamble in clear: magic, whether TLS follows, and its name. TLS 1.3 then pins the servers' public key. Both
//! sides sign two fresh nonces, the protocol's name and a value that ties the proof to this connection: the TLS exporter, or without
//! TLS the server's port. Only block traffic on loopback goes without TLS.

use std::io;
use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, ServerConfig, SignatureScheme};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::Protocol;
use super::keys::{Credentials, Key, Role, random};
use super::transport::Halves;
use crate::rt::net::TcpStream;

/// Bytes of the preamble: 4 of magic, 1 for TLS, and the name, padded with zeros.
pub const PREAMBLE_BYTES: usize = 64;
const MAGIC: &[u8] = b"SGA1";
const EXPORTER: &[u8] = b"EXPORTER-stormglass";
/// What precedes an Ed25519 key in DER (RFC 8410): a private one in PKCS #8, and a public one.
const PRIVATE_DER: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
const PUBLIC_DER: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";

static SECURITY: OnceLock<Security> = OnceLock::new();

pub(super) struct Security {
    credentials: Credentials,
    name: String,
    connector: TlsConnector,
    /// Only servers have one.
    acceptor: Option<TlsAcceptor>,
}

/// Makes every later connection of this process authenticate. `name` tells peers who connects; nothing relies on it.
///
/// # Errors
/// If it was called before.
pub fn secure(credentials: Credentials, name: &str) -> io::Result<()> {
    let security = Security::new(credentials, name).map_err(io::Error::other)?;
    SECURITY.set(security).map_err(|_| io::Error::other("this process has credentials already"))
}

/// The name in a connection's preamble.
pub fn sender(preamble: &[u8; PREAMBLE_BYTES]) -> Option<&str> {
    std::str::from_utf8(preamble.strip_prefix(MAGIC)?.get(1..)?).ok().map(|name| name.trim_end_matches('\0'))
}

#[expect(deprecated, reason = "the provider with post-quantum key exchange takes minutes to build")]
pub(crate) fn crypto() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

pub(super) fn installed() -> Option<&'static Security> {
    SECURITY.get()
}

fn denied(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why)
}

fn other_cluster() -> io::Error {
    denied("it has the key of another cluster")
}

impl Security {
    pub fn new(credentials: Credentials, name: &str) -> Result<Self, rustls::Error> {
        let provider = crypto();
        let versions = &[&rustls::version::TLS13];
        let public = [PUBLIC_DER, &credentials.cluster].concat();
        let pinned = Arc::new(Pinned { public: public.clone(), provider: provider.clone() });
        let client = ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(versions)?;
        let client = client.dangerous().with_custom_certificate_verifier(pinned).with_no_client_auth();
        let mut acceptor = None;
        if credentials.role() == Role::Server {
            let private = PrivatePkcs8KeyDer::from([PRIVATE_DER, &credentials.seed].concat());
            let key = CertifiedKey::new(vec![public.into()], provider.key_provider.load_private_key(private.into())?);
            let server = ServerConfig::builder_with_provider(provider).with_protocol_versions(versions)?;
            let resolver = Arc::new(AlwaysResolvesServerRawPublicKeys::new(Arc::new(key)));
            let mut server = server.with_no_client_auth().with_cert_resolver(resolver);
            server.send_tls13_tickets = 0;
            acceptor = Some(Arc::new(server).into());
        }
        Ok(Self { credentials, name: name.to_owned(), connector: Arc::new(client).into(), acceptor })
    }

    /// `PermissionDenied` if the server is not of this cluster, or refuses.
    pub async fn connect<P: Protocol>(&self, mut stream: TcpStream) -> io::Result<Halves> {
        let peer = stream.peer_addr()?;
        let tls = !(P::PLAIN_ON_LOOPBACK && peer.ip().is_loopback());
        let mut preamble = [MAGIC, &[u8::from(tls)], self.name.as_bytes()].concat();
        preamble.resize(PREAMBLE_BYTES, 0);
        stream.write_all(&preamble).await?;
        if !tls {
            self.prove::<P>(&mut stream, &peer.port().to_be_bytes()).await?;
            return Ok(Halves::plain(stream));
        }
        let connected = self.connector.connect(ServerName::from(peer.ip()), stream).await;
        let mut stream = connected
            .map_err(|error| if error.kind() == io::ErrorKind::InvalidData { other_cluster() } else { error })?;
        let binding =
            stream.get_ref().1.export_keying_material(Key::default(), EXPORTER, None).map_err(io::Error::other)?;
        self.prove::<P>(&mut stream, &binding).await?;
        Ok(Halves::tls(stream.into()))
    }

    pub async fn accept<P: Protocol>(&self, mut stream: TcpStream) -> io::Result<(Halves, Role)> {
        let mut preamble = [0; PREAMBLE_BYTES];
        stream.read_exact(&mut preamble[..MAGIC.len()]).await?;
        if !preamble.starts_with(MAGIC) {
            return Err(denied("it does not authenticate"));
        }
        stream.read_exact(&mut preamble[MAGIC.len()..]).await?;
        if preamble[MAGIC.len()] == 0 {
            if !P::PLAIN_ON_LOOPBACK || !stream.peer_addr()?.ip().is_loopback() {
                return Err(denied("it must use TLS"));
            }
            let port = stream.local_addr()?.port().to_be_bytes();
            let role = self.verify::<P>(&mut stream, &port).await?;
            return Ok((Halves::plain(stream), role));
        }
        let mut stream =
            self.acceptor.as_ref().ok_or_else(|| denied("a client's key cannot serve"))?.accept(stream).await?;
        let binding =
            stream.get_ref().1.export_keying_material(Key::default(), EXPORTER, None).map_err(io::Error::other)?;
        let role = self.verify::<P>(&mut stream, &binding).await?;
        Ok((Halves::tls(stream.into()), role))
    }

    /// The client's half of the proof.
    async fn prove<P: Protocol>(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        binding: &[u8],
    ) -> io::Result<()> {
        let own = nonce()?;
        send(stream, &own).await?;
        let (other, signature): (Key, [u8; 64]) = (take(stream).await?, take(stream).await?);
        if self.credentials.signer(&signed::<P>(b"server", [&own, &other], binding), &signature) != Some(Role::Server) {
            return Err(other_cluster());
        }
        send(stream, &self.credentials.sign(&signed::<P>(b"client", [&own, &other], binding))).await?;
        if take(stream).await? == [1] { Ok(()) } else { Err(denied("it refuses this key")) }
    }

    /// The server's half.
    async fn verify<P: Protocol>(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        binding: &[u8],
    ) -> io::Result<Role> {
        let (other, own): (Key, Key) = (take(stream).await?, nonce()?);
        send(stream, &[&own[..], &self.credentials.sign(&signed::<P>(b"server", [&other, &own], binding))].concat())
            .await?;
        let signature: [u8; 64] = take(stream).await?;
        let role = self.credentials.signer(&signed::<P>(b"client", [&other, &own], binding), &signature);
        let role = role.filter(|role| *role == Role::Server || !P::SERVERS_ONLY);
        send(stream, &[u8::from(role.is_some())]).await?;
        role.ok_or_else(|| denied("its key is not accepted here"))
    }
}

fn signed<P: Protocol>(side: &[u8; 6], nonces: [&Key; 2], binding: &[u8]) -> Vec<u8> {
    [MAGIC, side, nonces[0], nonces[1], P::NAME.as_bytes(), b"\0", binding].concat()
}

fn nonce() -> io::Result<Key> {
    random().ok_or_else(|| io::Error::other("the system gives no random bytes"))
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

async fn take<const N: usize>(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    stream.read_exact(&mut bytes).await.map(|_| bytes)
}

/// Accepts one raw public key (RFC 7250).
#[derive(Debug)]
struct Pinned {
    public: Vec<u8>,
    provider: Arc<CryptoProvider>,
}

type Verified<T> = Result<T, rustls::Error>;

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Verified<ServerCertVerified> {
        if **key == *self.public {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(CertificateError::UnknownIssuer.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Verified<HandshakeSignatureValid> {
        Err(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Verified<HandshakeSignatureValid> {
        let key = SubjectPublicKeyInfoDer::from(key.as_ref());
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests;
