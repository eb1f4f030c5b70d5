//! Any HTTP service, by the requests that the scenario describes.

mod pages;
mod redirections;
mod requests;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use async_trait::async_trait;
use http::Response;

use self::pages::{PageStyle, Row};
use self::redirections::{Answer, Connections, Location, Purpose};
use self::requests::{Credentials, Request, has_chosen_ids};
pub use self::requests::{ID_FIELDS, TOKEN_FIELDS, content_type};
use super::{Session, Target};
use crate::scenario::{ID, KEY, VALUE};
use crate::workload::store::configuration::Configuration;
use crate::workload::store::model::value_within;
use crate::workload::store::promise::{Order, Promise};
use crate::workload::wire::{Error, Result, body_of, read_patiently};

/// A shorter cookie has a setting, such as a language, and a mask would hide common words.
const SHORTEST_TOKEN: usize = 12;

pub struct Service {
    connections: Connections,
    login: Option<Request>,
    write: Request,
    read: Request,
    delete: Request,
    reads_by_key: bool,
    has_chosen_ids: bool,
    keep_password: Rc<dyn Fn(&str)>,
    style: Rc<AnswerStyle>,
}

/// What the clients have learned about a service's answers. All sessions share it, so a restart does not change it.
#[derive(Default)]
pub struct AnswerStyle {
    pages: PageStyle,
    /// By the pattern of its location: what a redirection after a write, or after a deletion, is known to mean.
    after_write: RefCell<BTreeMap<String, Meaning>>,
    after_deletion: RefCell<BTreeMap<String, Meaning>>,
    last_written_key: RefCell<Option<String>>,
    /// A login can take much CPU time, so it is repeated only when the service asks for that.
    credentials: RefCell<Option<Credentials>>,
    /// By key: the ID of its latest row.
    ids: RefCell<BTreeMap<String, String>>,
}

#[derive(Clone)]
enum Meaning {
    /// A read has shown a change that got this redirection.
    Acknowledgement,
    /// The change of this key was the first to get it. Reads may be stale, so that change can still show.
    Unknown { first_key: String },
}

/// The page of an absent key is empty.
fn page_in(response: Response<String>) -> Result<String> {
    if matches!(response.status().as_u16(), 404 | 410) { Ok(String::new()) } else { body_of(response) }
}

impl Service {
    pub fn new(target: &Target<'_>) -> Result<Self> {
        let settings = target.settings;
        let has_chosen_ids = has_chosen_ids(target);
        let login = settings.login.as_ref().map(|login| Request::new(target, Some(login), "POST"));
        let read = Request::new(target, settings.read.as_ref(), "GET")?;

        Ok(Self {
            connections: Connections::new(target.endpoint),
            login: login.transpose()?,
            write: Request::new(target, settings.write.as_ref(), if has_chosen_ids { "POST" } else { "PUT" })?,
            delete: Request::new(target, settings.delete.as_ref(), "DELETE")?,
            reads_by_key: read.has(KEY) || read.has(ID),
            read,
            has_chosen_ids,
            keep_password: target.keep_password.clone(),
            style: target.answer_style.clone(),
        })
    }

    fn value_of(&self, page: &str, key: &str) -> Option<String> {
        // A server gives the ID of a lost row to another one, so the value of another key shows only that loss.
        if self.read.has(ID) || !self.reads_by_key {
            return value_within(page, key);
        }
        self.style.pages.value_of(page, key)
    }

    /// None if the request needs an ID, and the key has none.
    fn for_key(&self, request: &Request, key: &str) -> Option<Request> {
        let request = request.clone().with(KEY, key);
        if !request.has(ID) {
            return Some(request);
        }
        Some(request.with(ID, self.style.ids.borrow().get(key)?))
    }

    async fn log_in(&mut self, login: Request) -> Result<Credentials> {
        let Answer { response, .. } = self.connections.send(login.clone(), Purpose::Change).await?;
        if !response.status().is_success() && !response.status().is_redirection() {
            return Err(body_of(response).err().unwrap_or_else(Error::malformed));
        }

        let credentials = login.credentials_in(&response)?;
        let of_cookies = credentials.cookies.iter().filter_map(|cookie| Some(cookie.split_once('=')?.1));
        for secret in of_cookies.chain(credentials.token.as_deref()).filter(|value| value.len() >= SHORTEST_TOKEN) {
            (self.keep_password)(secret);
        }

        self.style.credentials.replace(Some(credentials.clone()));
        Ok(credentials)
    }

    /// A session may end at any time. A request that is refused for that has changed nothing, so it is sent again.
    async fn send(&mut self, request: Request, purpose: Purpose) -> Result<Answer> {
        let Some(login) = self.login.clone() else { return self.connections.send(request, purpose).await };

        let known = self.style.credentials.borrow().clone();
        if let Some(credentials) = known {
            let answer = self.connections.send(request.clone().logged_in(&credentials), purpose).await?;
            let is_sent_to_login = answer.detour.as_ref().is_some_and(|detour| detour.has_path_of(&login.path));
            if !is_sent_to_login && !matches!(answer.response.status().as_u16(), 401 | 403) {
                return Ok(answer);
            }
        }

        let credentials = self.log_in(login).await?;
        self.connections.send(request.logged_in(&credentials), purpose).await
    }

    async fn send_read(&mut self, key: &str) -> Result<(String, Option<Location>)> {
        let Some(request) = self.for_key(&self.read, key) else { return Ok((String::new(), None)) };

        let Answer { response, detour } = self.send(request, Purpose::Read).await?;
        Ok((page_in(response)?, detour))
    }

    async fn page_of(&mut self, key: &str) -> Result<String> {
        let (page, detour) = self.send_read(key).await?;
        let Some(detour) = detour.filter(|_| value_within(&page, key).is_none()) else { return Ok(page) };

        // The detour may be the service's answer to an absent key, or to every request while it is in maintenance. So the
        // read is repeated between two reads that show that the service is at work.
        if self.shows_last_write().await? {
            let (page, _) = self.send_read(key).await?;
            if self.shows_last_write().await? {
                let has_data = !self.reads_by_key || value_within(&page, key).is_some();
                return Ok(if has_data { page } else { String::new() });
            }
        }
        Err(detour.error())
    }

    async fn shows_last_write(&mut self) -> Result<bool> {
        let Some(key) = self.style.last_written_key.borrow().clone() else { return Ok(false) };
        let (page, _) = self.send_read(&key).await?;
        Ok(value_within(&page, &key).is_some())
    }

    /// Writes a value, or deletes the key.
    async fn change(&mut self, key: &str, value: Option<&str>) -> Result {
        let request = self.for_key(if value.is_some() { &self.write } else { &self.delete }, key);
        let request = request.ok_or_else(|| Error::failed("the server has given the key's ID to another key"))?;
        let Answer { response, detour } =
            self.send(request.with(VALUE, value.unwrap_or_default()), Purpose::Change).await?;

        let is_accepted = response.status().is_success() || response.status().is_redirection();
        if self.has_chosen_ids && value.is_some() && is_accepted {
            let id = self.write.id_in(&response)?;
            let mut ids = self.style.ids.borrow_mut();
            ids.retain(|_, earlier| *earlier != id);
            ids.insert(key.into(), id);
        }

        let Some(detour) = detour else { return body_of(response).map(drop) };
        if !response.status().is_redirection() {
            body_of(response)?;
        }
        self.judge_detour(&detour, key, value.is_some()).await
    }

    /// A redirection acknowledges a change only if a read has shown a change that got a redirection of the same pattern.
    async fn judge_detour(&mut self, detour: &Location, key: &str, is_write: bool) -> Result {
        let style = self.style.clone();
        let meanings = if is_write { &style.after_write } else { &style.after_deletion };

        let unknown = Meaning::Unknown { first_key: key.into() };
        let meaning = meanings.borrow_mut().entry(detour.pattern()).or_insert(unknown).clone();
        let Meaning::Unknown { first_key } = meaning else { return Ok(()) };

        if self.is_present(key).await? == is_write || self.is_present(&first_key).await? == is_write {
            meanings.borrow_mut().insert(detour.pattern(), Meaning::Acknowledgement);
            return Ok(());
        }
        Err(detour.error())
    }

    async fn is_present(&mut self, key: &str) -> Result<bool> {
        Ok(value_within(&self.page_of(key).await?, key).is_some())
    }
}

#[async_trait(?Send)]
impl Session for Service {
    async fn promise(&mut self, _: &Configuration) -> Result<Promise> {
        let mut promise = Promise::new(Order::None);
        promise.rest_on("the default of `promise`");
        Ok(promise)
    }

    async fn put(&mut self, key: &str, value: &str) -> Result {
        self.change(key, Some(value)).await?;
        self.style.last_written_key.replace(Some(key.into()));
        Ok(())
    }

    async fn get(&mut self, key: &str) -> Result<Option<String>> {
        let page = self.page_of(key).await?;
        Ok(self.value_of(&page, key))
    }

    async fn delete(&mut self, key: &str) -> Result {
        self.change(key, None).await
    }

    async fn scan(&mut self, known: &[String]) -> Result<Vec<(String, String)>> {
        let mut rows = Vec::new();
        let mut page = String::new();

        for (index, key) in known.iter().enumerate() {
            // A request without the key lists all values.
            if index == 0 || self.reads_by_key {
                page = read_patiently(async || self.page_of(key).await).await?;
            }
            if let Some(value) = self.value_of(&page, key) {
                rows.push(Row { key: key.clone(), mentions: page.matches(&value).count(), value });
            }
        }
        Ok(self.style.pages.pairs_of(rows))
    }
}
