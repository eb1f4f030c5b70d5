//! The accounts of an image that has no `/etc/passwd` of its own. Each has a group of the same name and number.

use std::io;

use super::Image;
use super::tree::{Content, Entry};

/// The numbers of added accounts begin here. They do not depend on this machine's.
const FIRST_ID: u32 = 900;
/// Of Debian's `base-passwd`: those that servers use.
const STANDARD: [(&str, u32, &str); 8] = [
    ("root", 0, "/root"),
    ("daemon", 1, "/usr/sbin"),
    ("bin", 2, "/bin"),
    ("mail", 8, "/var/mail"),
    ("proxy", 13, "/bin"),
    ("www-data", 33, "/var/www"),
    ("irc", 39, "/run/ircd"),
    ("nobody", 65_534, "/nonexistent"),
];

#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub struct Account {
    pub name: String,
    /// The user and the group.
    pub ids: [u32; 2],
    pub home: String,
}

impl Account {
    /// From a line of `/etc/passwd`.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let [name, _, user, group, _, home, ..] = line.split(':').collect::<Vec<_>>()[..] else { return None };
        Some(Self { name: name.into(), ids: [user.parse().ok()?, group.parse().ok()?], home: home.into() })
    }
}

/// The standard accounts, those of the image, and one for a program's own user.
pub fn accounts(image: Option<&Image>, own: [u32; 2]) -> Vec<Account> {
    let mut all =
        Vec::from(STANDARD.map(|(name, id, home)| Account { name: name.into(), ids: [id; 2], home: home.into() }));
    all.extend(image.into_iter().flat_map(|image| image.accounts.iter().cloned()));

    if all.iter().all(|account| account.ids[0] != own[0]) {
        all.push(Account { name: format!("user{}", own[0]), ids: own, home: "/".into() });
    }
    all
}

pub fn password_file(accounts: &[Account]) -> String {
    accounts
        .iter()
        .map(|Account { name, ids: [user, group], home }| format!("{name}:x:{user}:{group}:{name}:{home}:/bin/sh\n"))
        .collect()
}

pub fn group_file(accounts: &[Account]) -> String {
    let own: String = accounts.iter().map(|account| format!("{}:x:{}:\n", account.name, account.ids[1])).collect();
    own + "adm:x:4:\ntty:x:5:\ndisk:x:6:\ndialout:x:20:\nsudo:x:27:\naudio:x:29:\nvideo:x:44:\nstaff:x:50:\nusers:x:100:\nnogroup:x:65534:\n"
}

impl Image {
    /// The image's own `/etc/passwd`.
    fn password_file(&self) -> Option<String> {
        self.text_at("/etc/passwd")
    }

    fn text_at(&self, path: &str) -> Option<String> {
        let Content::File(data) = &self.tree.get(&self.resolve(path))?.content else { return None };
        Some(String::from_utf8_lossy(&data.open().ok()?.bytes(0, data.len).ok()?).into())
    }

    pub(super) fn all_accounts(&self) -> Vec<Account> {
        match self.password_file() {
            Some(text) => text.lines().filter_map(Account::parse).collect(),
            None => accounts(Some(self), [0; 2]),
        }
    }

    pub(crate) fn account(&self, name: &str) -> Option<Account> {
        self.all_accounts().into_iter().find(|account| account.name == name)
    }

    /// The IDs of `USER[:GROUP]`, each a number or a name.
    pub(crate) fn ids_of(&self, text: &str) -> Result<[u32; 2], String> {
        let (user, group) = text.split_once(':').unwrap_or((text, ""));
        let all = self.all_accounts();

        let number = if user.is_empty() { Some(0) } else { user.parse().ok() };
        let known = all.iter().find(|account| account.name == user || Some(account.ids[0]) == number);
        let ids = known.map(|account| account.ids).or(number.map(|id| [id, 0]));
        let ids = ids.ok_or_else(|| format!("/etc/passwd of the image does not have {user:?}"))?;
        if group.is_empty() {
            return Ok(ids);
        }

        Ok([ids[0], self.group_named(group)?])
    }

    fn groups(&self) -> String {
        self.text_at("/etc/group").unwrap_or_else(|| group_file(&self.all_accounts()))
    }

    /// The ID of a group, which is a number or a name.
    pub(crate) fn group_named(&self, group: &str) -> Result<u32, String> {
        let groups = self.groups();
        let listed = groups.lines().find_map(|line| line.strip_prefix(group)?.strip_prefix(':')?.split(':').nth(1));
        listed.unwrap_or(group).parse().map_err(|_| format!("/etc/group of the image does not have {group:?}"))
    }

    /// The groups that list a user as a member.
    pub(crate) fn groups_of(&self, user: u32) -> Vec<u32> {
        let Some(account) = self.all_accounts().into_iter().find(|account| account.ids[0] == user) else {
            return Vec::new();
        };

        let mut found = Vec::new();
        for line in self.groups().lines() {
            if let [_, _, id, members] = Vec::from_iter(line.split(':'))[..]
                && members.split(',').any(|member| member.trim() == account.name)
            {
                found.extend(id.parse::<u32>());
            }
        }
        found
    }

    /// Adds an account and its home directory, unless the image has it.
    pub(super) fn add_account(&mut self, name: &str, home: &str) {
        if self.account(name).is_some() || self.password_file().is_some() {
            return;
        }

        let ids = [FIRST_ID + self.accounts.len() as u32; 2];
        self.accounts.push(Account { name: name.into(), ids, home: home.into() });

        // A home such as `/` or `/nonexistent` is not the account's own.
        let path = self.resolve(home);
        let tree = self.change();
        if path.matches('/').count() > 1 {
            tree.insert(&path, Entry { owner: ids, ..Entry::directory() });
        }
    }

    /// Adds a user, with a group of the same name and a home directory, unless the image has that user.
    ///
    /// # Errors
    /// If that is no name of a user, or the image has its own `/etc/passwd` without it.
    pub fn with_user(mut self, name: &str) -> io::Result<Self> {
        let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
        if !is_plain || !name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
            return Err(io::Error::other(format!("{name:?} is no user name; begin with a letter, or write a number")));
        }

        self.add_account(name, &format!("/home/{name}"));
        match self.account(name) {
            Some(_) => Ok(self),
            None => {
                Err(io::Error::other(format!("its /etc/passwd has no user `{name}`; add one there, or write a number")))
            }
        }
    }
}
