//! Changes files in place, with the calls that Linux sends for everyday commands, and compares what it reads with a model.
//!
//! Only this client touches its directory. After a call that failed, a file may be in any state that the command went through, and is
//! only read from then on.

pub(super) mod held;
mod model;
mod shared;

use stormglass_cache::fuse::posix::{Kind, Owner, Posix, SetAttr};
use stormglass_cache::fuse::{Errno, NodeId};

pub(crate) use self::model::Mismatch;
pub(in crate::workload) use self::model::Model;
use self::model::State;
use super::{User, Work};
use crate::base::{Content, Stream, lock};

const DIR: &str = "edited";
pub(in crate::workload) const OWNER: Owner = Owner { uid: 0, gid: 0 };
/// Bytes of one write. A file stays small enough for the spool in memory.
const WRITE_MAX: u64 = 5000;
const LENGTH_MAX: u64 = 100_000;

/// Whether this program wrote the file: the recorder cannot know its bytes.
pub(in crate::workload) fn owns(path: &str) -> bool {
    path.rsplit('/').skip(1).take(2).any(|dir| dir == DIR)
}

/// Whether the path is in a directory that another program writes to in the under-store.
pub(crate) fn is_shared_with_another_program(path: &str) -> bool {
    path.rsplit('/').nth(2) == Some(DIR)
}

/// The kernel's side of one command. It forgets its nodes at the end, so that the next command asks the masters.
struct Kernel<'a> {
    posix: &'a Posix,
    dir: NodeId,
    nodes: Vec<NodeId>,
}

impl Drop for Kernel<'_> {
    fn drop(&mut self) {
        self.nodes.iter().for_each(|node| self.posix.forget(*node, 1));
    }
}

impl<'a> Kernel<'a> {
    async fn enter(posix: &'a Posix, path: &str) -> Result<Self, Errno> {
        let mut kernel = Self { posix, dir: NodeId::ROOT, nodes: Vec::new() };
        for name in path.split('/').filter(|name| !name.is_empty()) {
            kernel.dir = kernel.lookup(name).await?;
        }
        Ok(kernel)
    }

    async fn lookup(&mut self, name: &str) -> Result<NodeId, Errno> {
        let node = self.posix.lookup(self.dir, name).await?.node;
        self.nodes.push(node);
        Ok(node)
    }

    /// The kernel follows a link, such as one that a restore has brought back. No link of this program has a target.
    fn follow(&self, node: NodeId) -> Result<NodeId, Errno> {
        if self.posix.readlink(node).is_ok() { Err(Errno::ENOENT) } else { Ok(node) }
    }

    /// `open` with `O_CREAT`.
    async fn open(&mut self, name: &str, flags: i32) -> Result<NodeId, Errno> {
        match self.lookup(name).await {
            Err(Errno::ENOENT) => {
                let node = self.posix.create(self.dir, name, 0o644, OWNER).await?.node;
                self.nodes.push(node);
                Ok(node)
            }
            found => self.open_found(name, found?, flags).await,
        }
    }

    /// After `ESTALE` the kernel looks the name up once more.
    async fn open_found(&mut self, name: &str, mut node: NodeId, flags: i32) -> Result<NodeId, Errno> {
        match self.posix.open(self.follow(node)?, flags).await {
            Err(Errno::ESTALE) => node = self.lookup(name).await?,
            opened => return opened.map(|()| node),
        }
        self.posix.open(self.follow(node)?, flags).await.map(|()| node)
    }

    /// `ls -l` of the names whose state is certain, three times: the later rounds are answered from a page of the directory.
    async fn list(&mut self, user: &User<'_>) -> Result<(), Errno> {
        let names = lock(user.edits()).settled.clone();
        for name in names.iter().chain(&names).chain(&names) {
            let seen = match self.posix.lookup(self.dir, name).await {
                Err(Errno::ENOENT) => None,
                found => Some(found?),
            };
            self.nodes.extend(seen.map(|stat| stat.node));
            lock(user.edits()).judge_stat(name, seen, user.recorder().now());
        }
        Ok(())
    }

    /// The last `close`. A program does not hear what `release` says; the model has to.
    async fn close<T>(&self, node: NodeId, done: Result<T, Errno>) -> Result<T, Errno> {
        let flushed = match self.posix.flush(node).await {
            // A careful program syncs again, and believes a success.
            Err(_) => self.posix.fsync(node).await,
            flushed => flushed,
        };
        self.posix.release(node).await.and(flushed).and(done)
    }

    async fn content(&self, node: NodeId) -> Result<Vec<u8>, Errno> {
        Ok(self.posix.read(node, 0, 2 * LENGTH_MAX).await?.to_vec())
    }

    async fn look(&mut self, name: &str) -> Result<State, Errno> {
        let node = match self.lookup(name).await {
            Err(Errno::ENOENT) => return Ok(State::Absent),
            found => found?,
        };
        let (node, stat) = match self.posix.getattr(node).await {
            Err(Errno::ESTALE) => {
                let node = self.lookup(name).await?;
                (node, self.posix.getattr(node).await?)
            }
            stat => (node, stat?),
        };
        if stat.kind == Kind::Link {
            return self.posix.readlink(node).map(State::Link);
        }
        self.posix.open(node, libc::O_RDONLY).await?;
        let read = self.content(node).await;
        self.posix.release(node).await?;
        Ok(State::File { bytes: read?, mode: stat.mode })
    }
}

fn written(old: &[u8], offset: usize, data: &[u8]) -> Vec<u8> {
    let mut new = old.to_vec();
    new.resize(old.len().max(offset + data.len()), 0);
    new[offset..offset + data.len()].copy_from_slice(data);
    new
}

pub struct Program;

impl Work for Program {
    async fn set_up(user: &User<'_>) -> Result<(), Errno> {
        user.mkdir_all(user.at(DIR)).await
    }

    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        let (posix, model) = (user.posix(), user.edits());
        let mut kernel = match Kernel::enter(posix, &user.at(DIR)).await {
            Err(Errno::ENOENT) => return Self::set_up(user).await,
            entered => entered?,
        };
        if user.spec().files.len() == 1 {
            shared::append_in_turn(&mut kernel, user, dice).await?;
            return if dice.ratio(1, 8) { change_key(user).await } else { Ok(()) };
        }
        let names: Vec<String> = lock(model).names().filter(|name| !held::owns(name)).cloned().collect();
        if let Some(name) = dice.pick(&names).filter(|_| dice.ratio(1, 2)) {
            let seen = kernel.look(name).await?;
            let mut model = lock(model);
            let may_be = model.may_be[name].clone();
            model.judge(name, &may_be, &seen, user.recorder().now());
            return Ok(());
        }
        match dice.below(12) {
            0 => return shared::append_in_turn(&mut kernel, user, dice).await,
            1 => return shared::rename_in_use(&mut kernel, user, dice).await,
            2 if dice.ratio(1, 4) => return change_key(user).await,
            _ => {}
        }
        let lists = dice.ratio(1, 6);
        if lists {
            kernel.list(user).await?;
        }
        let (name, old) = lock(model).take(dice);
        let new = edit(&mut kernel, user, (&name, old), dice).await?;
        lock(model).settle(name, new);
        if lists {
            // Without its nodes, the mount has only the page.
            drop(kernel);
            Kernel::enter(posix, &user.at(DIR)).await?.list(user).await?;
        }
        Ok(())
    }
}

async fn change_key(user: &User<'_>) -> Result<(), Errno> {
    let number = lock(user.edits()).number();
    user.change_key(number).await
}

/// One command. Returns what the name is after it.
async fn edit(
    kernel: &mut Kernel<'_>,
    user: &User<'_>,
    (name, old): (&str, State),
    dice: &mut Stream,
) -> Result<State, Errno> {
    let (posix, dir, model) = (kernel.posix, kernel.dir, user.edits());
    let may_become = |states: &[State]| lock(model).allow(name, states);
    let data = Content::of(name, dice.bits()).bytes(0, dice.range(1..=WRITE_MAX) as usize);
    let (bytes, mode) = match &old {
        State::File { bytes, mode } => (bytes.clone(), *mode),
        State::Absent if dice.ratio(1, 4) => {
            let target = format!("../{}", dice.below(100));
            may_become(&[State::Link(target.clone())]);
            kernel.nodes.push(posix.symlink(dir, name, &target, OWNER).await?.node);
            return Ok(State::Link(target));
        }
        State::Absent => (Vec::new(), 0o644),
        State::Link(_) => {
            may_become(&[State::Absent]);
            kernel.lookup(name).await?;
            return posix.unlink(dir, name).await.map(|()| State::Absent);
        }
    };
    let file = |bytes: &[u8]| State::File { bytes: bytes.to_vec(), mode };
    match dice.below(if old == State::Absent { 2 } else { 8 }) {
        // `echo data > name`, and `>>`. The shell closes a duplicate of the descriptor before it writes.
        command @ (0 | 1) => {
            let kept = if command == 0 || bytes.len() as u64 > LENGTH_MAX { &[][..] } else { &bytes };
            let new = written(kept, kept.len(), &data);
            may_become(&[file(kept), file(&new)]);
            let node = kernel
                .open(name, libc::O_WRONLY | if kept.is_empty() { libc::O_TRUNC } else { libc::O_APPEND })
                .await?;
            let wrote = async { posix.flush(node).await.and(posix.write(node, kept.len() as u64, &data).await) };
            kernel.close(node, wrote.await).await.map(|()| file(&new))
        }
        // A database: a write anywhere, `fsync`, and another write.
        2 => {
            let offset = dice.range(0..=(bytes.len() as u64 + 100).min(LENGTH_MAX));
            let synced = written(&bytes, offset as usize, &data);
            let new = written(&synced, 0, &data[..1]);
            may_become(&[file(&synced), file(&new)]);
            let node = kernel.open(name, libc::O_RDWR).await?;
            let wrote = async {
                posix.write(node, offset, &data).await?;
                posix.fsync(node).await?;
                lock(model).may_be.insert(name.into(), vec![file(&synced), file(&new)]);
                posix.write(node, 0, &data[..1]).await
            };
            kernel.close(node, wrote.await).await.map(|()| file(&new))
        }
        // `truncate` and `chmod` by path.
        command @ (3 | 4) => {
            let size = (command == 3).then(|| dice.range(0..=(2 * bytes.len() as u64).min(LENGTH_MAX)));
            let (mut bytes, new_mode) = (bytes, (command == 4).then(|| 0o600 | dice.below(0o200) as u16));
            bytes.resize(size.map_or(bytes.len(), |size| size as usize), 0);
            let new = State::File { bytes, mode: new_mode.unwrap_or(mode) };
            may_become(std::slice::from_ref(&new));
            let node = kernel.lookup(name).await?;
            posix
                .setattr(kernel.follow(node)?, SetAttr { size, mode: new_mode, ..SetAttr::default() })
                .await
                .map(|_| new)
        }
        // `mv name other`; as log rotation does it, right after an append.
        command @ (5 | 6) => {
            let mut old = old;
            if command == 6 && bytes.len() as u64 <= LENGTH_MAX {
                old = file(&written(&bytes, bytes.len(), &data));
                may_become(std::slice::from_ref(&old));
                let node = kernel.open(name, libc::O_WRONLY | libc::O_APPEND).await?;
                kernel.close(node, posix.write(node, bytes.len() as u64, &data).await).await?;
            }
            let other = lock(model).take_target_for(name, dice);
            may_become(&[State::Absent]);
            lock(model).allow(&other, std::slice::from_ref(&old));
            kernel.lookup(name).await?;
            let _may_be_absent = kernel.lookup(&other).await;
            posix.rename((dir, name), (dir, &other)).await?;
            lock(model).settle(other, old);
            Ok(State::Absent)
        }
        // `exec 3< name; rm name; cat <&3`.
        _ => {
            may_become(&[State::Absent]);
            let node = kernel.open(name, libc::O_RDONLY).await?;
            let read = async {
                posix.unlink(dir, name).await?;
                let seen = file(&kernel.content(node).await?);
                lock(model).judge(name, std::slice::from_ref(&old), &seen, user.recorder().now());
                Ok(State::Absent)
            };
            kernel.close(node, read.await).await
        }
    }
}
