//! The settings of the workloads that reach a database, an object store or an HTTP service over the network.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_lab::__private::may_name_credential;

use super::is_default;
use super::validate::require;

/// In a request, these stand for the key and the value of an operation.
pub(crate) const KEY: &str = "$(KEY)";
pub(crate) const VALUE: &str = "$(VALUE)";
/// These stand for what the server has answered to `write`, and to `login`.
pub(crate) const ID: &str = "$(ID)";
pub(crate) const TOKEN: &str = "$(TOKEN)";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum System {
    Redis,
    Postgres,
    Mysql,
    Etcd,
    Nats,
    S3,
    Http,
}

impl System {
    /// Its key in a scenario.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Redis => "redis",
            Self::Postgres => "postgres",
            Self::Mysql => "mysql",
            Self::Etcd => "etcd",
            Self::Nats => "nats",
            Self::S3 => "s3",
            Self::Http => "http",
        }
    }

    pub const fn usual_ports(self) -> &'static [u16] {
        match self {
            Self::Redis => &[6379, 26379],
            Self::Postgres => &[5432],
            Self::Mysql => &[3306],
            Self::Etcd => &[2379],
            Self::Nats => &[4222],
            Self::S3 => &[9000, 3900, 8333],
            Self::Http => &[80, 8080],
        }
    }

    pub const fn admin_commands(self) -> &'static [&'static str] {
        match self {
            Self::Redis => &["snapshot", "rewrite_log", "failover"],
            Self::Postgres => &["checkpoint", "vacuum", "reindex"],
            Self::Mysql => &["flush_logs", "optimize"],
            Self::Etcd => &["compact", "defragment", "failover"],
            Self::Nats => &["failover"],
            Self::S3 | Self::Http => &[],
        }
    }

    pub const fn has_leader(self) -> bool {
        !matches!(self, Self::S3 | Self::Http)
    }

    pub const fn has_compare_and_set(self) -> bool {
        matches!(self, Self::Redis | Self::Postgres | Self::Mysql | Self::Etcd)
    }
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Redis => "Redis",
            Self::Postgres => "PostgreSQL",
            Self::Mysql => "MySQL",
            Self::Etcd => "etcd",
            Self::Nats => "NATS",
            Self::S3 => "S3",
            Self::Http => "the HTTP service",
        })
    }
}

/// Writes and deletes keys over the network, and reads them back from every member.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Store {
    /// Default: the system's usual port, or else the lowest one that the server listens on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub port: Option<u16>,
    /// For `http`, `redis` and `s3`: whether that port has TLS. The clients accept any certificate, and show none.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tls: bool,
    /// The user or the access key. `$(NAME)` stands for a variable of the server. Default: the server's own.
    #[serde(default, skip_serializing_if = "is_default")]
    pub user: Option<String>,
    /// The name of the server's variable that has the password, or the path of its file that has it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub password_from: Option<String>,
    /// The database, or the bucket of S3.
    #[serde(default, alias = "bucket", skip_serializing_if = "is_default")]
    pub database: Option<String>,
    /// The region of S3.
    #[serde(default, skip_serializing_if = "is_default")]
    pub region: Option<String>,
    /// What may take an acknowledged write. Default: what the server's settings allow.
    #[serde(default, skip_serializing_if = "is_default")]
    pub promise: Option<Promised>,
    /// Whether each read must see every earlier write. Default: what the system promises.
    #[serde(default, skip_serializing_if = "is_default")]
    pub linearizable: Option<bool>,
    /// The admin commands that storms draw. Default: all that fit the deployment.
    #[serde(default, skip_serializing_if = "is_default")]
    pub admin: Option<Vec<String>>,
    /// For `http`: the request that logs in. The other requests get its cookies, and its token.
    #[serde(default, skip_serializing_if = "is_default")]
    pub login: Option<HttpRequest>,
    /// For `http`: the request that stores `$(VALUE)`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub write: Option<HttpRequest>,
    /// For `http`: the request whose answer contains the value of `$(KEY)` or of `$(ID)`, or all values.
    #[serde(default, skip_serializing_if = "is_default")]
    pub read: Option<HttpRequest>,
    /// For `http`: the request that deletes `$(KEY)` or `$(ID)`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub delete: Option<HttpRequest>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Promised {
    /// Nothing may take an acknowledged write.
    Durable,
    /// A failover may.
    Asynchronous,
    /// A power loss or a disk error may.
    Unsynced,
    /// Any restart or failover may.
    Volatile,
}

/// `$(KEY)`, `$(VALUE)`, `$(ID)` and `$(TOKEN)` are replaced in its path, its headers and its body. Any other `$(NAME)` is a
/// variable of the server.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct HttpRequest {
    /// Default: PUT to write, GET to read, and DELETE to delete. POST to log in, and to write if the server chooses the ID.
    #[serde(default, skip_serializing_if = "is_default")]
    pub method: Option<String>,
    /// The path, with its query.
    pub path: String,
    /// Without a `Content-Type`, the body's form decides that header.
    #[serde(default, skip_serializing_if = "is_default")]
    pub headers: BTreeMap<String, String>,
    /// A text; put JSON in quotes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub body: String,
    /// The field of its JSON answer that has `$(ID)` or `$(TOKEN)`, at any depth. Default: `id` or `token`, or a similar name.
    #[serde(default, skip_serializing_if = "is_default")]
    pub field: Option<String>,
}

impl HttpRequest {
    pub fn has(&self, placeholder: &str) -> bool {
        self.headers.values().chain([&self.path, &self.body]).any(|text| text.contains(placeholder))
    }

    /// Whether a field of its query, its form or its JSON has the name of a credential, and no variable as its value.
    fn has_literal_password(&self) -> bool {
        let parts = [&self.path, &self.body].into_iter().flat_map(|text| text.split(['?', '&', ',', '{', '\n']));
        let mut fields = parts.filter_map(|part| part.split_once([':', '=']));

        fields.any(|(name, value)| {
            let has_text = value.contains(char::is_alphanumeric);
            may_name_credential(name.trim_matches([' ', '"'])) && has_text && !value.contains("$(")
        })
    }

    fn validate(&self) -> Result<(), String> {
        let is_path = self.path.starts_with('/') && self.path.parse::<http::Uri>().is_ok();
        require(is_path, "`path` begins with `/`, and is percent-encoded")?;
        require(self.method.iter().all(|method| method.parse::<http::Method>().is_ok()), "`method` is one word")?;

        for (name, value) in &self.headers {
            let is_valid = name.parse::<http::HeaderName>().is_ok() && value.parse::<http::HeaderValue>().is_ok();
            require(is_valid, &format!("the header {name:?} is not valid"))?;

            let is_secret = may_name_credential(name) || ["authorization", "cookie"].contains(&&*name.to_lowercase());
            let advice = "write `$(NAME)` for a variable of the server";
            require(!is_secret || value.contains("$("), &format!("plans would keep the value of `{name}`; {advice}"))?;
        }
        Ok(())
    }
}

impl Store {
    pub fn requests(&self) -> impl Iterator<Item = &HttpRequest> {
        [&self.login, &self.write, &self.read, &self.delete].into_iter().flatten()
    }

    pub(super) fn validate(&self, system: System) -> Result<(), String> {
        require(self.port != Some(0), "`port` is 1 to 65535")?;
        require(
            !self.tls || matches!(system, System::Http | System::Redis | System::S3),
            "only `http`, `redis` and `s3` have `tls`",
        )?;
        require(self.region.is_none() || system == System::S3, "only `s3` has a `region`")?;
        require(
            self.database.is_none() || matches!(system, System::Postgres | System::Mysql | System::S3),
            "only `postgres`, `mysql` and `s3` have a `database` or a `bucket`",
        )?;

        let is_variable = |name: &String| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        require(
            self.password_from.iter().all(|source| source.starts_with('/') || is_variable(source)),
            "`password_from` is the name of a variable of the server, or an absolute path",
        )?;

        let known = system.admin_commands();
        if let Some(unknown) = self.admin.iter().flatten().find(|name| !known.contains(&name.as_str())) {
            return Err(format!("`admin` takes no `{unknown}`; it takes: [{}]", known.join(", ")));
        }
        self.validate_requests(system)
    }

    fn validate_requests(&self, system: System) -> Result<(), String> {
        let all = [("login", &self.login), ("write", &self.write), ("read", &self.read), ("delete", &self.delete)];
        for (key, request) in all {
            let Some(request) = request else { continue };

            require(system == System::Http, &format!("only `http` has `{key}`"))?;
            request.validate().map_err(|why| format!("`{key}`: {why}"))?;
            require(
                request.has(VALUE) == (key == "write"),
                "`write` needs `$(VALUE)`, and no other request may have it",
            )?;
            require(
                request.field.is_none() || ["login", "write"].contains(&key),
                "only `login` and `write` have a `field`",
            )?;
        }

        require(
            self.login.iter().all(|request| request.has("$(") && !request.has_literal_password()),
            "plans would keep the password of `login`; write `$(NAME)` for a variable of the server",
        )?;
        require(
            self.delete.iter().all(|request| request.has(KEY) || request.has(ID)),
            "`delete` needs `$(KEY)` or `$(ID)`",
        )?;
        require(
            system != System::Http || self.write.is_some() && self.read.is_some(),
            "it needs two requests, as in `{write: {path: /kv/$(KEY), body: $(VALUE)}, read: {path: /kv/$(KEY)}}`",
        )
    }
}
