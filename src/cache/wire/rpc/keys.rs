//! A cluster's keys: Ed25519, one pair for masters and workers and one for clients.
//!
//! The clients' key derives from the servers', so a server knows both. A client knows its own and the servers' public key: it can
//! neither pose as a server nor ask for what only servers may.

use std::fmt;

use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};

pub(super) type Key = [u8; 32];

/// What a peer has proved to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// A master, a worker or an operator.
    Server,
    /// A mount, or another user of files.
    Client,
}

/// The key of one role in one cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    role: Role,
    pub(super) seed: Key,
    /// The servers' public key.
    pub(super) cluster: Key,
}

impl Credentials {
    /// The servers' credentials of a new cluster; none if the system has no randomness to give.
    pub fn generate() -> Option<Self> {
        random().map(Self::of_servers)
    }

    fn of_servers(seed: Key) -> Self {
        Self { role: Role::Server, seed, cluster: public(&seed) }
    }

    /// The clients' credentials of the same cluster.
    #[must_use]
    pub fn for_clients(&self) -> Self {
        let derived = || key(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.seed), b"stormglass client").as_ref());
        let seed = if self.role == Role::Client { self.seed } else { derived() };
        Self { role: Role::Client, seed, cluster: self.cluster }
    }

    /// Whose they are.
    pub fn role(&self) -> Role {
        self.role
    }

    /// Names the cluster; no secret.
    pub fn cluster_id(&self) -> String {
        hex(&self.cluster[..8])
    }

    /// As a text to keep secret, which [`Self::parse`] reads.
    pub fn expose(&self) -> String {
        let role = if self.role == Role::Server { "server" } else { "client" };
        format!("{role}-{}-{}", hex(&self.cluster), hex(&self.seed))
    }

    /// None if the text is not one that [`Self::expose`] wrote.
    pub fn parse(text: &str) -> Option<Self> {
        let [role, cluster, seed] = text.split('-').collect::<Vec<_>>()[..] else { return None };
        let (cluster, seed) = (unhex(cluster)?, unhex(seed)?);
        match role {
            "server" => Some(Self::of_servers(seed)).filter(|own| own.cluster == cluster),
            "client" => Some(Self { role: Role::Client, seed, cluster }),
            _ => None,
        }
    }

    pub(super) fn sign(&self, message: &[u8]) -> Vec<u8> {
        pair(&self.seed).sign(message).as_ref().to_vec()
    }

    /// Who signed it. A client can tell only the servers' signature.
    pub(super) fn signer(&self, message: &[u8], signature: &[u8]) -> Option<Role> {
        let by = |key: &Key| UnparsedPublicKey::new(&ED25519, key).verify(message, signature).is_ok();
        if by(&self.cluster) {
            return Some(Role::Server);
        }
        (self.role == Role::Server && by(&public(&self.for_clients().seed))).then_some(Role::Client)
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of cluster {}", self.role, self.cluster_id())
    }
}

/// From the operating system, not from a seed: nobody may be able to repeat it.
pub(super) fn random() -> Option<Key> {
    let mut bytes = Key::default();
    SystemRandom::new().fill(&mut bytes).ok().map(|()| bytes)
}

fn pair(seed: &Key) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(seed).unwrap_or_else(|_| unreachable!("any 32 bytes are a seed"))
}

fn public(seed: &Key) -> Key {
    key(pair(seed).public_key().as_ref())
}

fn key(bytes: &[u8]) -> Key {
    bytes.try_into().unwrap_or_else(|_| unreachable!("public keys and SHA-256 have 32 bytes"))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unhex(text: &str) -> Option<Key> {
    let byte = |at: usize| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
    (0..text.len()).step_by(2).map(byte).collect::<Option<Vec<u8>>>()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_tells_the_role_within_one_cluster_only() {
        let (server, stranger) = (Credentials::of_servers([1; 32]), Credentials::of_servers([2; 32]));
        let client = server.for_clients();
        let table = [
            (&server, &server, Some(Role::Server)),
            (&client, &server, Some(Role::Client)),
            (&server, &client, Some(Role::Server)),
            (&client, &client, None),
            (&stranger, &server, None),
            (&stranger.for_clients(), &server, None),
        ];
        for (signer, verifier, role) in table {
            assert_eq!(verifier.signer(b"text", &signer.sign(b"text")), role, "{signer:?} to {verifier:?}");
            assert_eq!(verifier.signer(b"other", &signer.sign(b"text")), None);
            assert_eq!(Credentials::parse(&signer.expose()).as_ref(), Some(signer));
        }
        assert_eq!(Credentials::parse(&client.expose().replace("client", "server")), None);
    }
}
