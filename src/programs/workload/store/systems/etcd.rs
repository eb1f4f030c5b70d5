//! etcd, through version 3 of its API.

use async_trait::async_trait;
use stormglass_lab::rt::chance;

use super::grpc::{Channel, Message};
use super::{FAILOVER, Role, Session, Status, Target};
use crate::workload::store::configuration::{Configuration, Login};
use crate::workload::store::promise::{Order, Promise, Trigger};
use crate::workload::wire::{Error, Result, text};

/// The numbers of fields in etcd's `rpc.proto` and `kv.proto`. Each name begins with that of its message.
mod field {
    /// Of a put, a range, a deletion and a pair.
    pub const KEY: u64 = 1;
    pub const PUT_VALUE: u64 = 2;
    pub const PAIR_VALUE: u64 = 5;

    pub const RANGE_END: u64 = 2;
    pub const RANGE_SERIALIZABLE: u64 = 7;
    pub const RANGE_PAIRS: u64 = 2;

    pub const COMPARE_TARGET: u64 = 2;
    pub const COMPARE_KEY: u64 = 3;
    pub const COMPARE_VALUE: u64 = 7;
    pub const OPERATION_PUT: u64 = 2;
    pub const TXN_COMPARE: u64 = 1;
    pub const TXN_SUCCESS: u64 = 2;
    pub const TXN_SUCCEEDED: u64 = 2;

    pub const STATUS_HEADER: u64 = 1;
    pub const STATUS_LEADER: u64 = 4;
    pub const STATUS_IS_LEARNER: u64 = 10;
    pub const HEADER_MEMBER: u64 = 2;
    pub const HEADER_REVISION: u64 = 3;
    pub const LIST_MEMBERS: u64 = 2;
    pub const MEMBER_ID: u64 = 1;
    pub const MEMBER_IS_LEARNER: u64 = 5;
    pub const MOVE_TARGET: u64 = 1;
    pub const COMPACTION_REVISION: u64 = 1;

    pub const LOGIN_NAME: u64 = 1;
    pub const LOGIN_PASSWORD: u64 = 2;
    pub const LOGIN_TOKEN: u64 = 2;
}

/// The target of a comparison of values.
const BY_VALUE: u64 = 3;

pub struct Etcd {
    channel: Channel,
    space: String,
}

/// By the variable of Bitnami's image.
pub fn logins(configuration: &Configuration) -> Vec<Login> {
    vec![Login::new("root", configuration.variable(&["ETCD_ROOT_PASSWORD"]))]
}

fn skips_syncs(configuration: &Configuration) -> bool {
    // With a file, etcd ignores all its other flags and variables.
    let has_file = configuration.setting(&["config-file"]).or(configuration.variable(&["ETCD_CONFIG_FILE"])).is_some();
    let value = if has_file {
        configuration.of_files().setting(&["unsafe-no-fsync"])
    } else {
        configuration.setting(&["unsafe-no-fsync"]).or(configuration.variable(&["ETCD_UNSAFE_NO_FSYNC"]))
    };

    // These are the words for false of Go's flags and of YAML.
    value.is_some_and(|value| !["false", "f", "0", "no", "off"].contains(&value.to_lowercase().as_str()))
}

impl Etcd {
    pub async fn connect(target: &Target<'_>) -> Result<Self> {
        let mut own = Self { channel: Channel::connect(target.endpoint).await?, space: target.space.into() };
        let Some(password) = &target.login.password else { return Ok(own) };

        let login = Message::default().with_bytes(field::LOGIN_NAME, &target.login.user);
        match own.call("Auth/Authenticate", login.with_bytes(field::LOGIN_PASSWORD, password)).await {
            Ok(answer) => {
                let token = answer.bytes(field::LOGIN_TOKEN).try_into().map_err(|_| Error::malformed())?;
                own.channel.metadata.insert("token", token);
            }
            Err(Error::Failed(why)) if why.contains("authentication is not enabled") => {}
            Err(error) => return Err(error),
        }
        Ok(own)
    }

    async fn call(&mut self, method: &str, request: Message) -> Result<Message> {
        const DENIALS: [&str; 3] = ["authentication failed", "user name is empty", "permission denied"];

        match self.channel.call(&format!("etcdserverpb.{method}"), &request).await {
            Err(Error::Failed(why)) if DENIALS.iter().any(|denial| why.contains(denial)) => Err(Error::Denied(why)),
            answer => answer,
        }
    }

    /// The member's status, and the header of that answer.
    async fn status_and_header(&mut self) -> Result<(Message, Message)> {
        let status = self.call("Maintenance/Status", Message::default()).await?;
        let header = status.messages(field::STATUS_HEADER)?.pop().ok_or_else(Error::malformed)?;
        Ok((status, header))
    }

    fn name_of(&self, key: &str) -> String {
        format!("{}/{key}", self.space)
    }

    fn request_for(&self, key: &str) -> Message {
        Message::default().with_bytes(field::KEY, self.name_of(key))
    }
}

#[async_trait(?Send)]
impl Session for Etcd {
    async fn status(&mut self) -> Result<Status> {
        let (status, header) = self.status_and_header().await?;

        // A learner answers only this call and serializable reads.
        if status.number(field::STATUS_IS_LEARNER) == 1 {
            return Ok(Role::Replica.into());
        }
        Ok(Role::Peer { is_leader: status.number(field::STATUS_LEADER) == header.number(field::HEADER_MEMBER) }.into())
    }

    async fn promise(&mut self, configuration: &Configuration) -> Result<Promise> {
        let mut promise = Promise::new(Order::Linearizable);

        if skips_syncs(configuration) {
            promise.allow("`--unsafe-no-fsync`", Trigger::PowerLoss, None);
        } else {
            promise.rest_on("its synced log");
        }
        Ok(promise)
    }

    async fn put(&mut self, key: &str, value: &str) -> Result {
        self.call("KV/Put", self.request_for(key).with_bytes(field::PUT_VALUE, value)).await.map(drop)
    }

    async fn get(&mut self, key: &str) -> Result<Option<String>> {
        let pairs = self.call("KV/Range", self.request_for(key)).await?.messages(field::RANGE_PAIRS)?;
        Ok(pairs.first().map(|pair| text(pair.bytes(field::PAIR_VALUE))))
    }

    async fn delete(&mut self, key: &str) -> Result {
        self.call("KV/DeleteRange", self.request_for(key)).await.map(drop)
    }

    async fn compare_and_set(&mut self, key: &str, old: &str, new: &str) -> Result<bool> {
        let compare = Message::default()
            .with_number(field::COMPARE_TARGET, BY_VALUE)
            .with_bytes(field::COMPARE_KEY, self.name_of(key))
            .with_bytes(field::COMPARE_VALUE, old);
        let put = self.request_for(key).with_bytes(field::PUT_VALUE, new);
        let operation = Message::default().with_message(field::OPERATION_PUT, &put);

        let request =
            Message::default().with_message(field::TXN_COMPARE, &compare).with_message(field::TXN_SUCCESS, &operation);
        Ok(self.call("KV/Txn", request).await?.number(field::TXN_SUCCEEDED) == 1)
    }

    async fn scan(&mut self, _: &[String]) -> Result<Vec<(String, String)>> {
        // A serializable read is answered from the member's own copy.
        let range = self.request_for("").with_bytes(field::RANGE_END, self.name_of("~"));
        let answer = self.call("KV/Range", range.with_number(field::RANGE_SERIALIZABLE, 1)).await?;

        let mut pairs = Vec::new();
        for pair in answer.messages(field::RANGE_PAIRS)? {
            let name = text(pair.bytes(field::KEY));
            pairs.push((name.split_once('/').unwrap_or_default().1.into(), text(pair.bytes(field::PAIR_VALUE))));
        }
        Ok(pairs)
    }

    async fn administer(&mut self, command: &str) -> Result {
        let (status, header) = self.status_and_header().await?;
        let leader = status.number(field::STATUS_LEADER);
        let request = Message::default();

        match command {
            FAILOVER => {
                let members = self.call("Cluster/MemberList", request.clone()).await?.messages(field::LIST_MEMBERS)?;
                let voters = members.iter().filter(|member| member.number(field::MEMBER_IS_LEARNER) == 0);
                let others =
                    Vec::from_iter(voters.map(|member| member.number(field::MEMBER_ID)).filter(|id| *id != leader));

                let next = chance::stream("failover").pick(&others).ok_or_else(|| Error::failed("it has no peer"))?;
                self.call("Maintenance/MoveLeader", request.with_number(field::MOVE_TARGET, *next)).await?
            }
            "compact" => {
                let revision = header.number(field::HEADER_REVISION);
                match self.call("KV/Compact", request.with_number(field::COMPACTION_REVISION, revision)).await {
                    // Nothing was written since the last compaction.
                    Err(Error::Failed(why)) if why.contains("has been compacted") => return Ok(()),
                    answer => answer?,
                }
            }
            _ => self.call("Maintenance/Defragment", request).await?,
        };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_setting_that_etcd_obeys_allows_a_loss() {
        for (file, command, variable, expected) in [
            ("", "etcd --unsafe-no-fsync", "", true),
            ("", "etcd", "true", true),
            ("", "etcd", "False", false),
            ("", "etcd --unsafe-no-fsync=false", "true", false),
            ("name: a", "etcd --config-file /etcd.yaml --unsafe-no-fsync", "true", false),
            ("unsafe-no-fsync: true", "etcd --config-file=/etcd.yaml --unsafe-no-fsync=false", "", true),
        ] {
            let configuration = Configuration::of_texts(file, command, &[("ETCD_UNSAFE_NO_FSYNC", variable)]);
            assert_eq!(skips_syncs(&configuration), expected, "{file} {command} {variable}");
        }
    }
}
