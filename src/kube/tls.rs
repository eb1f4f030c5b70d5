//! TLS within a simulation. Its randomness and its clock come from the world, so every byte of a handshake repeats.
//!
//! Rule: nothing outside of a simulation may use it. Its keys follow from the seed, and its client trusts every server.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use ring::agreement::{self, EphemeralPrivateKey, UnparsedPublicKey};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{
    ActiveKeyExchange, CryptoProvider, GetRandomFailed, SecureRandom, SharedSecret, SupportedKxGroup,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, DigitallySignedStruct, Error, NamedGroup, PeerMisbehaved, ServerConfig, SignatureScheme};
use tokio_rustls::client::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::rt::chance;
use crate::rt::net::TcpStream;
use crate::rt::time::wall;

/// The bytes of a private key of X25519 or P-256.
pub const KEY_BYTES: usize = 32;

/// A source of randomness for ring that gives exactly these bytes.
#[expect(deprecated, reason = "ring has no other way to make a key from given bytes")]
pub fn fixed_random(bytes: &[u8]) -> impl ring::rand::SecureRandom {
    ring::test::rand::FixedSliceRandom { bytes }
}

/// The randomness and the clock of the calling host.
#[derive(Debug)]
struct Simulated;

impl SecureRandom for Simulated {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        chance::stream("tls").fill(bytes);
        Ok(())
    }
}

impl TimeProvider for Simulated {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(wall()))
    }
}

#[derive(Debug)]
struct Group(NamedGroup, &'static agreement::Algorithm);

static X25519: Group = Group(NamedGroup::X25519, &agreement::X25519);
static P256: Group = Group(NamedGroup::secp256r1, &agreement::ECDH_P256);

struct Exchange {
    group: NamedGroup,
    private: EphemeralPrivateKey,
    public: agreement::PublicKey,
}

impl SupportedKxGroup for Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let mut bytes = [0; KEY_BYTES];
        Simulated.fill(&mut bytes)?;

        let private = EphemeralPrivateKey::generate(self.1, &fixed_random(&bytes)).map_err(|_| GetRandomFailed)?;
        let public = private.compute_public_key().map_err(|_| GetRandomFailed)?;
        Ok(Box::new(Exchange { group: self.0, private, public }))
    }

    fn name(&self) -> NamedGroup {
        self.0
    }
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let peer = UnparsedPublicKey::new(self.private.algorithm(), peer);
        let secret = agreement::agree_ephemeral(self.private, &peer, |secret| SharedSecret::from(secret));

        secret.map_err(|_| PeerMisbehaved::InvalidKeyShare.into())
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_ref()
    }

    fn group(&self) -> NamedGroup {
        self.group
    }
}

/// It accepts every certificate, as the probes of a kubelet do.
#[derive(Debug)]
struct Trusting;

impl ServerCertVerifier for Trusting {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

#[expect(deprecated, reason = "the provider with post-quantum key exchange takes minutes to build")]
fn provider() -> Arc<CryptoProvider> {
    let usual = rustls::crypto::ring::default_provider();
    Arc::new(CryptoProvider { kx_groups: vec![&X25519, &P256], secure_random: &Simulated, ..usual })
}

/// Begins TLS on a connection to this address.
///
/// # Errors
/// Why the handshake has failed.
pub async fn connect(address: IpAddr, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
    let builder = ClientConfig::builder_with_details(provider(), Arc::new(Simulated));
    let builder = builder.with_safe_default_protocol_versions().map_err(io::Error::other)?;

    let mut config = builder.dangerous().with_custom_certificate_verifier(Arc::new(Trusting)).with_no_client_auth();
    config.resumption = Resumption::disabled();
    TlsConnector::from(Arc::new(config)).connect(address.into(), stream).await
}

/// The server's side, for HTTP/1.1. The key must sign without randomness.
///
/// # Errors
/// If rustls has no version of TLS for these algorithms.
pub fn acceptor(key: CertifiedKey) -> Result<TlsAcceptor, Error> {
    let builder = ServerConfig::builder_with_details(provider(), Arc::new(Simulated));
    let builder = builder.with_safe_default_protocol_versions()?.with_no_client_auth();

    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config).into())
}
