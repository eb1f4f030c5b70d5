//! A connection to PostgreSQL: the login, and simple queries.

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::message::backend::{ErrorResponseBody, Message};
use postgres_protocol::message::frontend;
use ring::pbkdf2;
use stormglass_lab::rt::chance;

use super::{Rows, hmac_sha256, sha256, xor};
use crate::workload::store::configuration::Login;
use crate::workload::wire::{Endpoint, Error, Result, Wire, text};

pub struct Connection(Wire);

fn error_of(body: &ErrorResponseBody) -> Error {
    let field = |kind: u8| {
        let found = body.fields().find(|field| Ok(field.type_() == kind)).ok().flatten();
        found.map(|field| text(field.value_bytes())).unwrap_or_default()
    };

    // These codes are a wrong login, a database or a schema that does not exist, and a missing privilege.
    let is_denial = ["28", "3D", "3F", "42501"].iter().any(|class| field(b'C').starts_with(class));
    if is_denial { Error::Denied(field(b'M')) } else { Error::Failed(field(b'M')) }
}

/// The client's last message of SCRAM-SHA-256, by RFC 5802. The crate's own client would draw its nonce outside of `rt`.
fn scram_proof(password: &str, client_first: &str, server_first: &str) -> Option<String> {
    let field = |name: &str| server_first.split(',').find_map(|field| field.strip_prefix(name));
    let salt = BASE64_STANDARD.decode(field("s=")?).ok()?;

    let mut salted = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, field("i=")?.parse().ok()?, &salt, password.as_bytes(), &mut salted);

    let key = hmac_sha256(&salted, "Client Key");
    let without_proof = format!("c=biws,r={}", field("r=")?);
    let signature = hmac_sha256(&sha256(&key), &format!("{client_first},{server_first},{without_proof}"));
    Some(format!("{without_proof},p={}", BASE64_STANDARD.encode(xor(&key, &signature))))
}

impl Connection {
    pub async fn open(endpoint: Endpoint, login: &Login) -> Result<Self> {
        let mut own = Self(Wire::connect(endpoint).await?);
        let password = login.password.as_deref().unwrap_or_default();
        let database = login.database.as_deref().unwrap_or(&login.user);
        let client_first = format!("n=,r={:x}", chance::stream("scram").bits());

        let mut next = BytesMut::new();
        frontend::startup_message([("user", login.user.as_str()), ("database", database)], &mut next)?;
        loop {
            own.0.send(&next.split()).await?;

            match own.message().await? {
                Message::ReadyForQuery(_) => return Ok(own),
                Message::AuthenticationCleartextPassword => frontend::password_message(password.as_bytes(), &mut next)?,
                Message::AuthenticationMd5Password(body) => {
                    let hash = md5_hash(login.user.as_bytes(), password.as_bytes(), body.salt());
                    frontend::password_message(hash.as_bytes(), &mut next)?;
                }
                Message::AuthenticationSasl(_) => {
                    frontend::sasl_initial_response(
                        "SCRAM-SHA-256",
                        format!("n,,{client_first}").as_bytes(),
                        &mut next,
                    )?;
                }
                Message::AuthenticationSaslContinue(body) => {
                    let proof =
                        scram_proof(password, &client_first, &text(body.data())).ok_or_else(Error::malformed)?;
                    frontend::sasl_response(proof.as_bytes(), &mut next)?;
                }
                _ => {}
            }
        }
    }

    async fn message(&mut self) -> Result<Message> {
        loop {
            // The parser reserves the whole length, which is huge in the text of another protocol.
            if self.0.received.get(1).is_some_and(|highest_byte| *highest_byte != 0) {
                return Err(Error::malformed());
            }

            match Message::parse(&mut self.0.received)? {
                Some(Message::ErrorResponse(body)) => return Err(error_of(&body)),
                Some(message) => return Ok(message),
                None => self.0.fill().await?,
            }
        }
    }

    pub async fn query(&mut self, statement: &str) -> Result<Rows> {
        let mut request = BytesMut::new();
        frontend::query(statement, &mut request)?;
        self.0.send(&request).await?;

        let mut answer = Rows::default();
        loop {
            match self.message().await? {
                Message::ReadyForQuery(_) => return Ok(answer),
                Message::DataRow(row) => {
                    let values = row.ranges().map(|range| Ok(text(&row.buffer()[range.unwrap_or_default()])));
                    answer.rows.push(values.collect()?);
                }
                Message::CommandComplete(body) => {
                    answer.changed = body.tag()?.rsplit(' ').next().and_then(|count| count.parse().ok()).unwrap_or(0);
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_proof_is_that_of_rfc_7677() {
        let server_first = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let proof = super::scram_proof("pencil", "n=user,r=rOprNGfwEbeRWgbNEkqO", server_first).unwrap();

        assert!(proof.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="), "{proof}");
    }
}
