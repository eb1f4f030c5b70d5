//! The certificates and the keys of a control plane. They follow from the seed, and open nothing outside of its run.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyUsagePurpose,
};
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};
use rustls::sign::{CertifiedKey, Signer};
use rustls::{SignatureAlgorithm, SignatureScheme};
use serde_json::json;
use stormglass_kube::tls::{self, KEY_BYTES, fixed_random};
use stormglass_lab::base::Stream;
use tokio_rustls::TlsAcceptor;

use crate::network::API;
use crate::plane::API_SERVER;

/// It belongs to `system:masters`.
pub const ADMIN_TOKEN: &str = "stormglass-admin";

/// It belongs to `system:node:NAME`, so a pod that mounts `kubelet.conf` has the rights of its node.
pub fn node_token(name: &str) -> String {
    format!("stormglass-{name}")
}

/// All names of the Service `kubernetes`.
const SERVICE_NAMES: [&str; 4] =
    ["kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local"];

pub struct Pki {
    /// In PEM, as are the next four.
    pub authority: String,
    pub certificate: String,
    pub key: String,
    /// It signs the tokens of service accounts.
    pub account_key: String,
    pub account_public_key: String,
    pub acceptor: TlsAcceptor,
}

/// A key of P-256 whose signatures depend only on the message.
#[derive(Debug, Clone)]
struct Key {
    pair: Arc<EcdsaKeyPair>,
    pkcs8: Vec<u8>,
}

type Failure = Box<dyn std::error::Error>;

impl Key {
    fn draw(chance: &mut Stream) -> Result<Self, Failure> {
        let mut bytes = [0; KEY_BYTES];
        chance.fill(&mut bytes);

        let algorithm = &ECDSA_P256_SHA256_ASN1_SIGNING;
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(algorithm, &fixed_random(&bytes)).map_err(|why| why.to_string())?;
        let pair = EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &fixed_random(&bytes));
        Ok(Self { pair: Arc::new(pair.map_err(|why| why.to_string())?), pkcs8: pkcs8.as_ref().into() })
    }

    /// ring derives the nonce from these bytes, the key and the message.
    fn signature(&self, message: &[u8]) -> Option<Vec<u8>> {
        Some(self.pair.sign(&fixed_random(&[0; KEY_BYTES]), message).ok()?.as_ref().into())
    }

    fn pem(&self) -> String {
        pem("PRIVATE KEY", &self.pkcs8)
    }
}

impl rcgen::PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        self.pair.public_key().as_ref()
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

impl rcgen::SigningKey for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.signature(message).ok_or(rcgen::Error::RemoteKeyError)
    }
}

impl rustls::sign::SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as _)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        self.signature(message).ok_or(rustls::Error::FailedToGetRandomBytes)
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP256_SHA256
    }
}

fn pem(label: &str, der: &[u8]) -> String {
    const BYTES_PER_LINE: usize = 48;

    let lines: String = der.chunks(BYTES_PER_LINE).map(|part| BASE64_STANDARD.encode(part) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// The certificate is valid from 1975 to 4096, so no step of a clock ends it.
fn parameters(number: u8, common_name: &str, names: Vec<String>) -> Result<CertificateParams, Failure> {
    let mut parameters = CertificateParams::new(names)?;
    parameters.serial_number = Some(u64::from(number).into());
    parameters.key_identifier_method = KeyIdMethod::PreSpecified(vec![number; 20]);
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    Ok(parameters)
}

impl Pki {
    pub fn new(chance: &mut Stream) -> Self {
        Self::draw(chance).unwrap_or_else(|why| unreachable!("the certificates have fixed parameters: {why}"))
    }

    fn draw(chance: &mut Stream) -> Result<Self, Failure> {
        let authority_key = Key::draw(chance)?;
        let mut authority = parameters(1, "kubernetes", Vec::new())?;
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
        let root = authority.self_signed(&authority_key)?;

        let mut names = Vec::from(SERVICE_NAMES.map(String::from));
        names.extend([API_SERVER.into(), API.to_string(), "127.0.0.1".into()]);

        let key = Key::draw(chance)?;
        let mut server = parameters(2, "kube-apiserver", names)?;
        server.use_authority_key_identifier_extension = true;
        server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let certificate = server.signed_by(&key, &Issuer::new(authority, authority_key))?;

        let account_key = Key::draw(chance)?;
        Ok(Self {
            authority: pem("CERTIFICATE", root.der()),
            certificate: pem("CERTIFICATE", certificate.der()),
            key: key.pem(),
            account_key: account_key.pem(),
            account_public_key: pem("PUBLIC KEY", &rcgen::PublicKeyData::subject_public_key_info(&account_key)),
            acceptor: tls::acceptor(CertifiedKey::new(vec![certificate.der().clone()], Arc::new(key)))?,
        })
    }

    /// The administrator's, for this port of the API server's host.
    pub fn kubeconfig(&self, port: u16) -> String {
        self.kubeconfig_with(port, ADMIN_TOKEN)
    }

    pub fn kubeconfig_with(&self, port: u16, token: &str) -> String {
        let cluster = json!({
            "server": format!("https://{API_SERVER}:{port}"),
            "certificate-authority-data": BASE64_STANDARD.encode(&self.authority),
        });
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "stormglass",
            "clusters": [{"name": "stormglass", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "stormglass", "context": {"cluster": "stormglass", "user": "admin"}}],
        });
        config.to_string()
    }
}

#[cfg(test)]
mod tests {
    use stormglass_lab::base::Seed;

    use super::*;

    #[test]
    fn the_certificates_follow_from_the_seed_alone() {
        let certificate = |seed| Pki::new(&mut Seed(seed).stream("pki", 0)).certificate;

        assert_eq!(certificate(1), certificate(1));
        assert_ne!(certificate(1), certificate(2));
    }
}
