//! Nodes, sessions and watches, as data.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What ZooKeeper answers when it refuses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Code {
    NoNode = -101,
    NoChildrenForEphemerals = -108,
    NodeExists = -110,
    NotEmpty = -111,
    SessionExpired = -112,
    Unimplemented = -6,
}

/// What happened to a node that was watched, by ZooKeeper's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    Created = 1,
    Deleted = 2,
    ChildrenChanged = 4,
}

/// One node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Node {
    pub(super) data: Vec<u8>,
    /// The session that it goes with; 0 for one that stays.
    pub(super) owner: i64,
    /// The changes that made it, and its children last.
    pub(super) made: i64,
    pub(super) children_changed: i64,
    /// Children made so far: the next one's number.
    pub(super) next: u32,
}

#[derive(Debug, Clone)]
struct Session {
    timeout: Duration,
    silent: Duration,
}

/// Somebody who watches: a connection.
pub(super) type Watcher = u64;

/// The state of the ensemble.
#[derive(Debug, Default)]
pub(super) struct Tree {
    nodes: BTreeMap<String, Node>,
    sessions: BTreeMap<i64, Session>,
    /// Counts changes.
    pub(super) zxid: i64,
    nodes_watched: BTreeMap<String, BTreeSet<Watcher>>,
    children_watched: BTreeMap<String, BTreeSet<Watcher>>,
    fired: Vec<(Watcher, Event, String)>,
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

impl Tree {
    /// Begins a session.
    pub(super) fn begin(&mut self, timeout: Duration) -> i64 {
        self.zxid += 1;
        // Never 0, and no other number of this tree.
        let id = (0x5797_1000_0000_0000 + self.zxid) & i64::MAX;
        self.sessions.insert(id, Session { timeout, silent: Duration::ZERO });
        id
    }

    /// Something came from a session. Gives its timeout, or none if it is over.
    pub(super) fn hear(&mut self, id: i64) -> Option<Duration> {
        let session = self.sessions.get_mut(&id)?;
        session.silent = Duration::ZERO;
        Some(session.timeout)
    }

    /// Another server counts from now on: all begin anew.
    pub(super) fn count_anew(&mut self) {
        self.sessions.values_mut().for_each(|session| session.silent = Duration::ZERO);
    }

    /// So much time has gone by. Gives how many sessions have expired.
    pub(super) fn age(&mut self, by: Duration) -> usize {
        self.sessions.values_mut().for_each(|session| session.silent += by);
        let late = |(id, session): (&i64, &Session)| (session.silent >= session.timeout).then_some(*id);
        let expired: Vec<i64> = self.sessions.iter().filter_map(late).collect();
        expired.iter().for_each(|id| self.end(*id));
        expired.len()
    }

    /// Ends a session, and what goes with it.
    pub(super) fn end(&mut self, id: i64) {
        self.sessions.remove(&id);
        let own = self.nodes.iter().filter(|(_, node)| node.owner == id).map(|(path, _)| path.clone());
        for path in own.collect::<Vec<_>>() {
            self.remove(&path);
        }
    }

    pub(super) fn create(&mut self, path: &str, data: Vec<u8>, owner: i64, sequential: bool) -> Result<String, Code> {
        let above = parent(path);
        let number = match self.nodes.get(above) {
            Some(above) if above.owner != 0 => return Err(Code::NoChildrenForEphemerals),
            Some(above) => above.next,
            None if above.is_empty() => 0,
            None => return Err(Code::NoNode),
        };
        let path = if sequential { format!("{path}{number:010}") } else { path.to_owned() };
        if self.nodes.contains_key(&path) {
            return Err(Code::NodeExists);
        }
        self.zxid += 1;
        self.nodes.insert(path.clone(), Node { data, owner, made: self.zxid, ..Node::default() });
        if let Some(above) = self.nodes.get_mut(above) {
            above.next += 1;
        }
        self.changed(&path, Event::Created);
        Ok(path)
    }

    pub(super) fn delete(&mut self, path: &str) -> Result<(), Code> {
        if !self.nodes.contains_key(path) {
            return Err(Code::NoNode);
        }
        if self.children(path).next().is_some() {
            return Err(Code::NotEmpty);
        }
        self.remove(path);
        Ok(())
    }

    fn remove(&mut self, path: &str) {
        if self.nodes.remove(path).is_some() {
            self.zxid += 1;
            self.changed(path, Event::Deleted);
        }
    }

    fn changed(&mut self, path: &str, event: Event) {
        let above = parent(path).to_owned();
        if let Some(above) = self.nodes.get_mut(&above) {
            above.children_changed = self.zxid;
        }
        for watcher in self.nodes_watched.remove(path).into_iter().flatten() {
            self.fired.push((watcher, event, path.to_owned()));
        }
        for watcher in self.children_watched.remove(&above).into_iter().flatten() {
            self.fired.push((watcher, Event::ChildrenChanged, above.clone()));
        }
    }

    pub(super) fn get(&self, path: &str) -> Result<&Node, Code> {
        self.nodes.get(path).ok_or(Code::NoNode)
    }

    pub(super) fn children<'a>(&'a self, path: &'a str) -> impl Iterator<Item = &'a str> {
        let path = path.trim_end_matches('/');
        let below = self.nodes.range(format!("{path}/")..format!("{path}0"));
        below.map(move |(child, _)| &child[path.len() + 1..]).filter(|name| !name.contains('/'))
    }

    /// Tells `watcher` once, when the node, or with `children` what lies below it, changes.
    pub(super) fn watch(&mut self, path: &str, children: bool, watcher: Watcher) {
        let all = if children { &mut self.children_watched } else { &mut self.nodes_watched };
        all.entry(path.to_owned()).or_default().insert(watcher);
    }

    /// Nobody listens there any more.
    pub(super) fn forget(&mut self, watcher: Watcher) {
        for all in [&mut self.nodes_watched, &mut self.children_watched] {
            all.retain(|_, watchers| {
                watchers.remove(&watcher);
                !watchers.is_empty()
            });
        }
    }

    /// What is to be told since the last call.
    pub(super) fn take_fired(&mut self) -> Vec<(Watcher, Event, String)> {
        std::mem::take(&mut self.fired)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn what_is_ephemeral_goes_with_its_session_and_is_told_once() {
        let mut tree = Tree::default();
        let (old, new) = (tree.begin(4 * SECOND), tree.begin(9 * SECOND));
        tree.create("/e", vec![], 0, false).unwrap();
        let first = tree.create("/e/n-", b"a".to_vec(), old, true).unwrap();
        let second = tree.create("/e/n-", b"b".to_vec(), new, true).unwrap();
        assert_eq!((first.as_str(), second.as_str()), ("/e/n-0000000000", "/e/n-0000000001"));
        tree.watch(&first, false, 7);
        tree.watch("/e", true, 8);
        assert_eq!((tree.age(3 * SECOND), tree.take_fired()), (0, vec![]));
        tree.hear(new);
        assert_eq!(tree.age(SECOND), 1);
        let fired = tree.take_fired();
        assert_eq!(fired, [(7, Event::Deleted, first), (8, Event::ChildrenChanged, "/e".to_owned())]);
        assert_eq!((tree.hear(old), tree.hear(new)), (None, Some(9 * SECOND)));
        tree.end(new);
        assert_eq!((tree.take_fired(), tree.children("/e").count()), (vec![], 0), "a watch fires once");
        assert_eq!(tree.create("/e/n-", vec![], 0, true).unwrap(), "/e/n-0000000002", "a number is given once");
    }

    #[test]
    fn refusals() {
        let mut tree = Tree::default();
        let session = tree.begin(SECOND);
        assert_eq!(tree.create("/a/b", vec![], 0, false), Err(Code::NoNode));
        tree.create("/a", vec![], 0, false).unwrap();
        tree.create("/a/b", vec![], session, false).unwrap();
        assert_eq!(tree.create("/a", vec![], 0, false), Err(Code::NodeExists));
        assert_eq!(tree.create("/a/b/c", vec![], 0, false), Err(Code::NoChildrenForEphemerals));
        assert_eq!((tree.delete("/a"), tree.delete("/x")), (Err(Code::NotEmpty), Err(Code::NoNode)));
        assert_eq!((tree.delete("/a/b"), tree.delete("/a")), (Ok(()), Ok(())));
    }
}
