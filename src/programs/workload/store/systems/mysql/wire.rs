//! A connection to MySQL or MariaDB: the login, and queries of the text protocol.

use base64::prelude::{BASE64_STANDARD, Engine};
use num_bigint::BigUint;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use stormglass_lab::rt::chance;

use crate::workload::store::configuration::Login;
use crate::workload::store::systems::{Rows, sha256, xor};
use crate::workload::wire::{Endpoint, Error, Result, Wire, text};

/// `LONG_PASSWORD`, `PROTOCOL_41`, `TRANSACTIONS`, `SECURE_CONNECTION` and `PLUGIN_AUTH`.
const CAPABILITIES: u32 = 0x1 | 0x200 | 0x2000 | 0x8000 | 0x8_0000;
const LARGEST_PACKET: u32 = 1 << 24;
const UTF8MB4: u8 = 45;
const NATIVE: &str = "mysql_native_password";
const CACHING: &str = "caching_sha2_password";
const NONCE_LEN: usize = 20;

// The first bytes of packets.
const OK: u8 = 0;
const MORE_DATA: u8 = 1;
const QUERY: u8 = 3;
const NULL: u8 = 0xfb;
const END: u8 = 0xfe;
const SWITCH_PLUGIN: u8 = 0xfe;
const ERROR: u8 = 0xff;

// The steps of `caching_sha2_password`.
const ASK_FOR_KEY: u8 = 2;
const IS_CACHED: u8 = 3;
const NEEDS_PASSWORD: u8 = 4;

/// The errors for a wrong or expired password, a host that may not connect, a missing privilege, a locked account, and a
/// connection without TLS.
const DENIALS: [u16; 12] = [1044, 1045, 1130, 1142, 1143, 1227, 1698, 1820, 1862, 3118, 3159, 4151];

pub struct Connection {
    wire: Wire,
    /// The number of the next packet of this exchange.
    sequence: u8,
    pub is_mariadb: bool,
}

/// The unread part of a packet or of a key.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, len: usize) -> Result<&'a [u8]> {
        self.0.split_off(..len).ok_or_else(Error::malformed)
    }

    fn terminated(&mut self) -> Result<String> {
        let len = self.0.iter().position(|byte| *byte == 0).ok_or_else(Error::malformed)?;
        Ok(text(&self.take(len + 1)?[..len]))
    }

    /// A length-encoded integer.
    fn number(&mut self) -> Result<usize> {
        let len = match self.take(1)?[0] {
            NULL => 0,
            0xfc => 2,
            0xfd => 3,
            0xfe => 8,
            small => return Ok(small.into()),
        };
        Ok(big_endian(self.take(len)?.iter().rev()))
    }

    /// The content of the next element of DER.
    fn element(&mut self) -> Result<Self> {
        let len = match self.take(2)?[1] {
            short @ ..0x80 => short.into(),
            long => big_endian(self.take((long & 0x7f).into())?.iter()),
        };
        self.take(len).map(Self)
    }
}

fn big_endian<'a>(bytes: impl Iterator<Item = &'a u8>) -> usize {
    bytes.fold(0, |number, byte| number << 8 | usize::from(*byte))
}

fn sha1(bytes: &[u8]) -> Vec<u8> {
    digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes).as_ref().into()
}

fn scramble(plugin: &str, password: &[u8], nonce: &[u8]) -> Result<Vec<u8>> {
    match plugin {
        _ if password.is_empty() => Ok(Vec::new()),
        NATIVE => Ok(xor(&sha1(password), &sha1(&[nonce, &sha1(&sha1(password))].concat()))),
        CACHING => Ok(xor(&sha256(password), &sha256(&[&sha256(&sha256(password)), nonce].concat()))),
        _ => Err(Error::Denied(format!("the plugin `{plugin}` is not supported"))),
    }
}

/// RSA with OAEP, by RFC 8017. Without TLS, MySQL takes the first password after its start only in this form.
fn encrypt(message: &[u8], key_as_pem: &str) -> Result<Vec<u8>> {
    let encoded: String = key_as_pem.lines().filter(|line| !line.starts_with('-')).collect();
    let der = BASE64_STANDARD.decode(encoded).map_err(|_| Error::malformed())?;

    let mut key_info = Reader(&der).element()?;
    let _algorithm = key_info.element()?;
    let mut bit_string = key_info.element()?;
    let _unused_bits = bit_string.take(1)?;
    let mut key = bit_string.element()?;
    let modulus = BigUint::from_bytes_be(key.element()?.0);
    let exponent = BigUint::from_bytes_be(key.element()?.0);

    let len = modulus.bits().div_ceil(8) as usize;
    let padding = len.checked_sub(message.len() + 2 * SHA1_OUTPUT_LEN + 2).ok_or_else(Error::malformed)?;
    let mask = |seed: &[u8]| Vec::from_iter((0_u32..).flat_map(|n| sha1(&[seed, &n.to_be_bytes()].concat())).take(len));

    let mut seed = [0; SHA1_OUTPUT_LEN];
    chance::stream("oaep").fill(&mut seed);
    let block = xor(&[&sha1(b"")[..], &vec![0; padding], &[1], message].concat(), &mask(&seed));
    let padded = [xor(&seed, &mask(&block)), block].concat();

    let encrypted = BigUint::from_bytes_be(&padded).modpow(&exponent, &modulus).to_bytes_be();
    Ok([vec![0; len - encrypted.len()], encrypted].concat())
}

/// The nonce and the plugin of a server's first packet.
fn read_greeting(packet: &[u8]) -> Result<(Vec<u8>, &'static str)> {
    let mut reader = Reader(packet);
    let _version = reader.terminated()?;
    let _thread = reader.take(4)?;
    let first_part = reader.take(8)?;
    let _flags = reader.take(19)?;
    let nonce = [first_part, reader.take(NONCE_LEN - 8)?].concat();

    Ok((nonce, if text(reader.0).contains(CACHING) { CACHING } else { NATIVE }))
}

fn column_name(definition: &[u8]) -> Result<String> {
    let mut reader = Reader(definition);

    // The catalog, the schema and two names of the table come before it.
    for _ in 0..4 {
        let len = reader.number()?;
        reader.take(len)?;
    }
    let len = reader.number()?;
    Ok(text(reader.take(len)?))
}

impl Connection {
    pub async fn open(endpoint: Endpoint, login: &Login) -> Result<Self> {
        let mut own = Self { wire: Wire::connect(endpoint).await?, sequence: 0, is_mariadb: false };
        let password = login.password.as_deref().unwrap_or_default().as_bytes();

        let greeting = own.packet().await?;
        own.is_mariadb = text(&greeting).contains("MariaDB");

        let (mut nonce, plugin) = read_greeting(&greeting)?;
        let proof = scramble(plugin, password, &nonce)?;
        let head = [&CAPABILITIES.to_le_bytes()[..], &LARGEST_PACKET.to_le_bytes(), &[UTF8MB4], &[0; 23]].concat();
        own.send(&[&head, login.user.as_bytes(), &[0, proof.len() as u8], &proof, plugin.as_bytes(), &[0]].concat())
            .await?;

        loop {
            match &own.packet().await?[..] {
                [OK, ..] => return Ok(own),
                [SWITCH_PLUGIN, rest @ ..] => {
                    let mut reader = Reader(rest);
                    let plugin = reader.terminated()?;
                    nonce = reader.0.iter().copied().take(NONCE_LEN).collect();
                    own.send(&scramble(&plugin, password, &nonce)?).await?;
                }
                [MORE_DATA, IS_CACHED] => {}
                [MORE_DATA, NEEDS_PASSWORD] => own.send(&[ASK_FOR_KEY]).await?,
                [MORE_DATA, key @ ..] => {
                    own.send(&encrypt(&xor(&[password, &[0]].concat(), &nonce), &text(key))?).await?
                }
                _ => return Err(Error::malformed()),
            }
        }
    }

    async fn send(&mut self, payload: &[u8]) -> Result {
        self.wire.send(&[&payload.len().to_le_bytes()[..3], &[self.sequence], payload].concat()).await
    }

    async fn packet(&mut self) -> Result<bytes::Bytes> {
        let head = self.wire.take(4).await?;
        self.sequence = head[3].wrapping_add(1);

        let packet = self.wire.take(big_endian(head[..3].iter().rev())).await?;
        let [ERROR, low, high, rest @ ..] = &packet[..] else { return Ok(packet) };

        // A `#` and five characters are the SQL state.
        let message = text(rest.strip_prefix(b"#").and_then(|rest| rest.get(5..)).unwrap_or(rest));
        let is_denial = DENIALS.contains(&u16::from_le_bytes([*low, *high]));
        Err(if is_denial { Error::Denied(message) } else { Error::Failed(message) })
    }

    pub(super) async fn query(&mut self, statement: &str) -> Result<Rows> {
        self.sequence = 0;
        self.send(&[&[QUERY], statement.as_bytes()].concat()).await?;

        let mut answer = Rows::default();
        if let [OK, rest @ ..] = &self.packet().await?[..] {
            answer.changed = Reader(rest).number()? as u64;
            return Ok(answer);
        }

        // The definitions of the columns come first.
        loop {
            let packet = self.packet().await?;
            if packet.first() == Some(&END) {
                break;
            }
            answer.columns.push(column_name(&packet)?);
        }

        loop {
            let packet = self.packet().await?;
            if packet.first() == Some(&END) {
                return Ok(answer);
            }

            let mut reader = Reader(&packet);
            let mut row = Vec::new();
            while !reader.0.is_empty() {
                let len = reader.number()?;
                row.push(text(reader.take(len)?));
            }
            answer.rows.push(row);
        }
    }
}
