//! A stream of NATS JetStream, with one subject for each key.

use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use stormglass_lab::rt::chance;
use stormglass_lab::rt::time::sleep;

use super::{Role, Session, Status, Target};
use crate::scenario::parse_time;
use crate::workload::store::configuration::{Configuration, Login};
use crate::workload::store::promise::{Order, Promise, Trigger};
use crate::workload::wire::{Error, Result, Wire, text};

const MOST_REPLICAS: usize = 3;
/// The default of `sync_interval`.
const SYNC_INTERVAL: &str = "2m";
const NO_SUCH_MESSAGE: u64 = 10037;
const NO_SUCH_STREAM: u64 = 10059;
/// The errors for servers that are no cluster, and for an account whose streams need a limit of bytes.
const UNFIT_FOR_STREAM: [u64; 2] = [10074, 10113];

pub struct JetStream {
    wire: Wire,
    /// The name under which the cluster knows this member.
    server: Value,
    stream: String,
    /// An inbox of its own keeps late answers away from the next session.
    inbox: String,
    requests: usize,
    members: usize,
}

pub fn logins(configuration: &Configuration) -> Vec<Login> {
    // A file may have several users, such as one for the system account and one for the routes.
    let users = configuration.settings(&["user", "username"]);
    let passwords = configuration.settings(&["pass", "password"]);

    let mut logins =
        Vec::from_iter(users.iter().zip(passwords.clone()).map(|(user, password)| Login::new(user, Some(password))));

    // An entry with only one of the two shifts the pairs.
    if users.len() != passwords.len() {
        for user in &users {
            logins.extend(passwords.iter().map(|password| Login::new(user, Some(password.clone()))));
        }
    }
    logins.push(Login::new("", configuration.setting(&["auth", "token"])));
    logins
}

fn promise_of(configuration: &Configuration, members: usize) -> Promise {
    // A deposed leader still answers reads.
    let mut promise = Promise::new(if members == 1 { Order::Linearizable } else { Order::None });
    promise.is_log = true;

    let interval = configuration.setting(&["sync_interval", "sync"]).unwrap_or_else(|| SYNC_INTERVAL.into());
    let named = format!("`sync_interval: {interval}`");
    if interval.eq_ignore_ascii_case("always") {
        promise.rest_on(&named);
        return promise;
    }

    // A number without a unit is seconds. A second is added for the sync itself.
    let time = parse_time(&interval).or_else(|_| parse_time(&format!("{interval}s"))).ok();
    promise.allow(&named, Trigger::PowerLoss, time.map(|time| time + Duration::from_secs(1)));
    promise
}

fn checked(answer: Value) -> Result<Value> {
    match answer.get("error") {
        Some(error) => Err(Error::failed(error["description"].as_str().unwrap_or("an error without a description"))),
        None => Ok(answer),
    }
}

/// The key and the value in an answer to `MSG.GET`.
fn message_of(answer: Value) -> Result<Option<(String, String)>> {
    if answer["error"]["err_code"] == NO_SUCH_MESSAGE {
        return Ok(None);
    }

    let message = &checked(answer)?["message"];
    let (_, key) =
        message["subject"].as_str().and_then(|subject| subject.split_once('.')).ok_or_else(Error::malformed)?;
    let value = BASE64_STANDARD.decode(message["data"].as_str().unwrap_or_default()).map_err(|_| Error::malformed())?;
    Ok(Some((key.into(), text(&value))))
}

impl JetStream {
    pub async fn connect(target: &Target<'_>) -> Result<Self> {
        let mut wire = Wire::connect(target.endpoint).await?;
        let greeting = wire.line().await?;
        let info: Value = serde_json::from_str(greeting.trim_start_matches("INFO")).map_err(|_| Error::malformed())?;
        if info["jetstream"] != true {
            return Err(Error::Misconfigured("JetStream is not enabled".into()));
        }
        if info["tls_required"] == true {
            return Err(Error::Misconfigured("the server requires TLS, and the clients have none".into()));
        }

        let Login { user, password, .. } = target.login;
        let mut options = json!({"verbose": false, "user": user});
        options[if user.is_empty() { "auth_token" } else { "pass" }] = json!(password);

        let inbox = format!("_INBOX.{:x}.", chance::stream("inbox").bits());
        wire.send(format!("CONNECT {options}\r\nSUB {inbox}* 1\r\n").as_bytes()).await?;

        let server = info["server_name"].clone();
        let mut own = Self { wire, server, stream: target.space.into(), inbox, requests: 0, members: target.members };

        // The login may be that of an account without JetStream.
        if password.is_some()
            && let Err(Error::Failed(why)) = checked(own.request("$JS.API.INFO", String::new()).await?)
            && why.contains("not enabled")
        {
            return Err(Error::Denied(why));
        }
        Ok(own)
    }

    /// The number of a request, and its answer.
    async fn next_answer(&mut self) -> Result<(usize, Value)> {
        loop {
            let line = self.wire.line().await?;
            match Vec::from_iter(line.split_whitespace())[..] {
                ["PING"] => self.wire.send(b"PONG\r\n").await?,
                ["-ERR", "'Authorization" | "'Permissions", ..] if line.contains("Violation") => {
                    return Err(Error::Denied(line));
                }
                ["-ERR", ..] => return Err(Error::Failed(line)),
                ["MSG", subject, .., len] => {
                    let number = subject.trim_start_matches(&self.inbox).parse().map_err(|_| Error::malformed())?;
                    let body = self.wire.take(len.parse().map_err(|_| Error::malformed())?).await?;
                    return Ok((number, serde_json::from_slice(&body).map_err(|_| Error::malformed())?));
                }
                _ => {}
            }
        }
    }

    /// Sends all requests at once, and returns their answers in the same order.
    async fn request_all(&mut self, subject: &str, bodies: &[String]) -> Result<Vec<Value>> {
        let first = self.requests;
        self.requests += bodies.len();

        let mut lines = String::new();
        for (body, number) in bodies.iter().zip(first..) {
            lines += &format!("PUB {subject} {}{number} {}\r\n{body}\r\n", self.inbox, body.len());
        }
        self.wire.send(lines.as_bytes()).await?;

        // Two members may answer one request, so the answer to an earlier one can still come.
        let mut answers = vec![Value::Null; bodies.len()];
        while answers.contains(&Value::Null) {
            let (number, answer) = self.next_answer().await?;
            if let Some(place) = number.checked_sub(first).and_then(|index| answers.get_mut(index)) {
                *place = answer;
            }
        }
        Ok(answers)
    }

    async fn request(&mut self, subject: &str, body: String) -> Result<Value> {
        Ok(self.request_all(subject, &[body]).await?.remove(0))
    }

    fn subject_of(&self, operation: &str) -> String {
        format!("$JS.API.STREAM.{operation}.{}", self.stream)
    }

    async fn api(&mut self, operation: &str, body: Value) -> Result<Value> {
        self.request(&self.subject_of(operation), body.to_string()).await
    }

    async fn step_down(&mut self) -> Result {
        checked(self.request(&self.subject_of("LEADER.STEPDOWN"), String::new()).await?).map(drop)
    }

    /// Only the leader answers reads, so a replica must lead to show its copy. Returns the state of the stream.
    async fn take_the_lead(&mut self) -> Result<Value> {
        const ELECTIONS: usize = 30;

        for _ in 0..ELECTIONS {
            let mut info = checked(self.api("INFO", json!({})).await?)?;
            let mut replicas = info["cluster"]["replicas"].as_array().into_iter().flatten();

            match replicas.find(|replica| replica["name"] == self.server) {
                _ if self.members > 1 && info["cluster"]["leader"].is_null() => {}
                None => return Ok(info["state"].take()),
                Some(own) if own["current"] == true => self.step_down().await?,
                Some(_) => {}
            }
            sleep(Duration::from_secs(1)).await;
        }
        Err(Error::failed("its replica is not current, or cannot lead the stream"))
    }
}

#[async_trait(?Send)]
impl Session for JetStream {
    async fn status(&mut self) -> Result<Status> {
        let info = self.api("INFO", json!({})).await?;
        Ok(Role::Peer { is_leader: self.members == 1 || info["cluster"]["leader"] == self.server }.into())
    }

    async fn promise(&mut self, configuration: &Configuration) -> Result<Promise> {
        Ok(promise_of(configuration, self.members))
    }

    async fn prepare(&mut self) -> Result {
        let answer = self.api("INFO", json!({})).await?;

        if answer["error"]["err_code"] == NO_SUCH_STREAM {
            let stream = json!({
                "name": self.stream,
                "subjects": [format!("{}.*", self.stream)],
                "storage": "file",
                "max_msgs_per_subject": 1,
                "num_replicas": self.members.min(MOST_REPLICAS),
            });
            let created = self.api("CREATE", stream).await;
            let code = created.as_ref().ok().and_then(|answer| answer["error"]["err_code"].as_u64());
            let Err(error) = created.and_then(checked) else { return Ok(()) };

            let why = format!("the stream is missing, and cannot be created: {error}");
            let is_unfit = code.is_some_and(|code| UNFIT_FOR_STREAM.contains(&code));
            return Err(if is_unfit { Error::Misconfigured(why) } else { Error::Failed(why) });
        }
        checked(answer).map(drop)
    }

    async fn put(&mut self, key: &str, value: &str) -> Result {
        let answer = checked(self.request(&format!("{}.{key}", self.stream), value.into()).await?)?;
        if answer["seq"].is_u64() { Ok(()) } else { Err(Error::malformed()) }
    }

    async fn get(&mut self, key: &str) -> Result<Option<String>> {
        let answer = self.api("MSG.GET", json!({"last_by_subj": format!("{}.{key}", self.stream)})).await?;
        Ok(message_of(answer)?.map(|(_, value)| value))
    }

    async fn delete(&mut self, key: &str) -> Result {
        checked(self.api("PURGE", json!({"filter": format!("{}.{key}", self.stream)})).await?).map(drop)
    }

    async fn scan(&mut self, _: &[String]) -> Result<Vec<(String, String)>> {
        const PIPELINE: usize = 100;

        let last = self.take_the_lead().await?["last_seq"].as_u64().ok_or_else(Error::malformed)?;

        let mut pairs = Vec::new();
        for first in (1..=last).step_by(PIPELINE) {
            let requests =
                Vec::from_iter((first..=last).take(PIPELINE).map(|number| json!({"seq": number}).to_string()));
            for answer in self.request_all(&self.subject_of("MSG.GET"), &requests).await? {
                pairs.extend(message_of(answer)?);
            }
        }
        Ok(pairs)
    }

    async fn administer(&mut self, _: &str) -> Result {
        self.step_down().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_power_loss_may_take_one_interval() {
        for (file, seconds) in [
            ("", Some(121)),
            ("jetstream {sync_interval: 1m30s}", Some(91)),
            ("jetstream {sync: 5}", Some(6)),
            ("jetstream {sync_interval: Always}", None),
        ] {
            let promise = promise_of(&Configuration::of_texts(file, "nats-server", &[]), 1);
            let window = promise.allowances.first().map(|allowance| allowance.window.unwrap().as_secs());
            assert_eq!(window, seconds, "{file}");
        }
    }

    #[test]
    fn a_password_is_tried_with_its_own_user() {
        let file = "users: [{user: certified}, {user: app, password: word}]";
        let logins = logins(&Configuration::of_texts(file, "nats-server", &[]));

        assert!(logins.contains(&Login::new("app", Some("word".into()))));
    }
}
