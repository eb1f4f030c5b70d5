//! The requests of a scenario, and what the server's answers fill into them.

use std::collections::VecDeque;

use base64::prelude::{BASE64_STANDARD, Engine};
use http::Response;
use serde_json::Value;

use super::Target;
use crate::scenario::{HttpRequest, ID, TOKEN};
use crate::workload::wire::{Error, Result};

pub const ID_FIELDS: [&str; 5] = ["id", "_id", "uuid", "Id", "ID"];
pub const TOKEN_FIELDS: [&str; 6] = ["access_token", "accessToken", "token", "access", "jwt", "auth_token"];

#[derive(Clone, Default)]
pub struct Request {
    pub method: String,
    pub path: String,
    pub headers: Vec<(String, String)>,
    pub body: String,
    field: Option<String>,
}

/// What a login has given.
#[derive(Clone)]
pub struct Credentials {
    /// Each is `NAME=VALUE`.
    pub cookies: Vec<String>,
    pub token: Option<String>,
}

/// Whether `$(ID)` stands for what the server chooses. A variable of that name comes first.
pub fn has_chosen_ids(target: &Target<'_>) -> bool {
    target.settings.requests().any(|request| request.has(ID)) && target.configuration.variable(&["ID"]).is_none()
}

pub fn content_type(body: &str) -> &'static str {
    if body.trim_start().starts_with(['{', '[']) {
        "application/json"
    } else if body.contains('=') {
        "application/x-www-form-urlencoded"
    } else {
        "text/plain"
    }
}

/// The shallowest field of a JSON document that has one of these names. An answer of one word is itself that field.
fn field_in(body: &str, names: &[&str]) -> Option<String> {
    let text_of = |value: &Value| match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    };

    let Ok(document) = serde_json::from_str::<Value>(body) else {
        let word = body.trim();
        let is_word = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        return if is_word { Some(word.into()) } else { None };
    };

    let mut queue = VecDeque::from([&document]);
    while let Some(value) = queue.pop_front() {
        if let Some(found) = names.iter().find_map(|name| text_of(value.get(name)?)) {
            return Some(found);
        }
        queue.extend(value.as_object().into_iter().flat_map(|fields| fields.values()));
        queue.extend(value.as_array().into_iter().flatten());
    }
    text_of(&document)
}

impl Request {
    /// The variables of the server are filled in.
    pub fn new(target: &Target<'_>, request: Option<&HttpRequest>, usual_method: &str) -> Result<Self> {
        let Some(request) = request else { return Ok(Self::default()) };

        let mut later = Vec::from_iter(has_chosen_ids(target).then_some(ID));
        later.extend(target.settings.login.as_ref().map(|_| TOKEN));
        let expand = |text: &str| target.configuration.expand_but(text, &later).map_err(Error::Denied);

        let mut headers = Vec::new();
        for (name, value) in &request.headers {
            headers.push((name.to_lowercase(), expand(value)?));
        }
        if let Some(password) = &target.login.password {
            let login = BASE64_STANDARD.encode(format!("{}:{password}", target.login.user));
            headers.push(("authorization".into(), format!("Basic {login}")));
        }

        let body = expand(&request.body)?;
        if !body.is_empty() && headers.iter().all(|(name, _)| name != "content-type") {
            headers.push(("content-type".into(), content_type(&body).into()));
        }

        let method = request.method.as_deref().unwrap_or(usual_method).to_uppercase();
        Ok(Self { method, path: expand(&request.path)?, headers, body, field: request.field.clone() })
    }

    pub fn has(&self, placeholder: &str) -> bool {
        let values = self.headers.iter().map(|(_, value)| value);
        values.chain([&self.path, &self.body]).any(|text| text.contains(placeholder))
    }

    #[must_use]
    pub fn with(mut self, placeholder: &str, value: &str) -> Self {
        let values = self.headers.iter_mut().map(|(_, value)| value);
        for text in values.chain([&mut self.path, &mut self.body]) {
            *text = text.replace(placeholder, value);
        }
        self
    }

    /// Without `$(TOKEN)` in the request, the token is that of a bearer.
    #[must_use]
    pub fn logged_in(mut self, Credentials { cookies, token }: &Credentials) -> Self {
        if !cookies.is_empty() {
            self.headers.push(("cookie".into(), cookies.join("; ")));
        }

        let Some(token) = token else { return self };
        if !self.has(TOKEN) && self.headers.iter().all(|(name, _)| name != "authorization") {
            self.headers.push(("authorization".into(), format!("Bearer {token}")));
        }
        self.with(TOKEN, token)
    }

    fn field_of(&self, response: &Response<String>, usual_names: &[&str]) -> Option<String> {
        match &self.field {
            Some(name) => field_in(response.body(), &[name]),
            None => field_in(response.body(), usual_names),
        }
    }

    /// The ID in the answer to this write: a field, or else the end of its `Location`.
    pub fn id_in(&self, response: &Response<String>) -> Result<String> {
        let location = response.headers().get("location").and_then(|value| value.to_str().ok());
        let of_location = location.and_then(|url| url.split('?').next()?.trim_end_matches('/').rsplit('/').next());

        // A word such as `Created` beside a location is no ID.
        let is_json = response.body().trim_start().starts_with(['{', '[']);
        let of_body = self.field_of(response, &ID_FIELDS).filter(|_| is_json || of_location.is_none());
        of_body.or(of_location.map(String::from)).ok_or_else(|| {
            Error::Misconfigured("the answer to `write` has no `$(ID)`; name its `field` in that request".into())
        })
    }

    /// What the answer to this login gives.
    pub fn credentials_in(&self, response: &Response<String>) -> Result<Credentials> {
        let headers = response.headers().get_all("set-cookie").iter().filter_map(|value| value.to_str().ok());
        let cookies = Vec::from_iter(headers.filter_map(|cookie| cookie.split(';').next()).map(String::from));

        let is_json = response.body().trim_start().starts_with('{');
        let token = self.field_of(response, &TOKEN_FIELDS).filter(|_| is_json || cookies.is_empty());
        if token.is_none() && cookies.is_empty() {
            let why =
                "the answer to `login` has no cookie and no token; check that request, or name the token's `field`";
            return Err(Error::Misconfigured(why.into()));
        }
        Ok(Credentials { cookies, token })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_the_shallowest_field_or_the_end_of_the_location() {
        let id = |body: &str, location: Option<&str>| {
            let mut response = Response::new(body.to_owned());
            response.headers_mut().extend(location.map(|url| (http::header::LOCATION, url.parse().unwrap())));
            Request::default().id_in(&response).ok()
        };

        assert_eq!(id(r#"{"author": {"id": 1}, "id": 7}"#, None).as_deref(), Some("7"));
        assert_eq!(id(r#"{"data": [{"_id": "a1"}]}"#, Some("/notes/2")).as_deref(), Some("a1"));
        assert_eq!(id("Created", Some("http://shop/notes/12/?new=1")).as_deref(), Some("12"));
        assert_eq!(id("42\n", None).as_deref(), Some("42"));
        assert_eq!(id(r#"{"saved": true}"#, None), None);
    }
}
