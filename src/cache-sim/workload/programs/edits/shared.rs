//! Commands in which a second mount, or another program, uses the same files.

use std::time::Duration;

use futures_util::future::join;
use stormglass_cache::fuse::{Errno, NodeId};

use super::{DIR, Kernel, LENGTH_MAX, OWNER, State, written};
use crate::base::{Content, Stream, lock};
use crate::oracle::deadlines::SHORT;
use crate::rt::time::{Instant, sleep};
use crate::workload::user::User;

/// Bytes of one line of a log.
const LINE: usize = 40;

impl Kernel<'_> {
    /// `echo data >> name`. The kernel first tries the node that it has for the name.
    async fn append(&mut self, name: &str, cached: Option<NodeId>, data: &[u8]) -> Result<NodeId, Errno> {
        let opened = match cached {
            Some(node) => self.posix.open(node, libc::O_WRONLY | libc::O_APPEND).await.map(|()| node),
            None => Err(Errno::ESTALE),
        };
        let node = match opened {
            Err(Errno::ESTALE) => self.open(name, libc::O_WRONLY | libc::O_APPEND).await?,
            opened => opened?,
        };
        let wrote = async { self.posix.write(node, self.posix.getattr(node).await?.size, data).await };
        self.close(node, wrote.await).await.map(|()| node)
    }
}

/// Both mounts append to a log in turn, while a reader on the first one keeps it open. After an error the next log begins.
pub(super) async fn append_in_turn(first: &mut Kernel<'_>, user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
    let model = user.edits();
    let mut second = Kernel::enter(user.second_posix(), &user.at(DIR)).await?;
    let (name, mut bytes) = {
        let mut model = lock(model);
        let log = model.log.take().filter(|(name, bytes)| (bytes.len() as u64) < LENGTH_MAX && model.knows(name));
        log.unwrap_or_else(|| (format!("log{}", model.number()), Vec::new()))
    };
    let file = |bytes: &[u8]| State::File { bytes: bytes.to_vec(), mode: 0o644 };
    if bytes.is_empty() {
        lock(model).allow(&name, &[State::Absent, file(&[])]);
    }
    let reader = first.open(&name, libc::O_RDONLY).await?;
    let appended = async {
        for turn in 0..3 {
            let line = Content::of(&name, dice.bits()).bytes(0, LINE);
            bytes = written(&bytes, bytes.len(), &line);
            lock(model).allow(&name, &[file(&bytes)]);
            match turn {
                1 => second.append(&name, None, &line).await?,
                _ => first.append(&name, Some(reader), &line).await?,
            };
            lock(model).may_be.insert(name.clone(), vec![file(&bytes)]);
        }
        Ok(())
    };
    let appended: Result<(), Errno> = appended.await;
    first.posix.release(reader).await.and(appended)?;
    let seen = second.look(&name).await?;
    let mut model = lock(model);
    model.judge(&name, &[file(&bytes)], &seen, user.recorder().now());
    model.log = Some((name, bytes));
    Ok(())
}

/// The second mount renames a directory while the first one changes a file in it, and another program replaces its own file there.
pub(super) async fn rename_in_use(first: &mut Kernel<'_>, user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
    let (posix, number) = (first.posix, lock(user.edits()).number());
    let (old, new, began) = (format!("d{number}"), format!("e{number}"), Instant::now());
    let moved = format!("{new}/f");
    lock(user.edits()).nest(&moved);

    let (dir, theirs) = (posix.mkdir(first.dir, &old, 0o755, OWNER).await?.node, format!("{DIR}/{old}"));
    let mut inside = Kernel { posix, dir, nodes: vec![dir] };
    if let Some(outside) = user.another_program() {
        outside.create(&theirs, began + SHORT).await;
    }
    let bytes = Content::of(&old, dice.bits()).bytes(0, 2 * LINE);
    inside.append("f", None, &bytes[..LINE]).await?;
    let mut second = Kernel::enter(user.second_posix(), &user.at(DIR)).await?;
    second.lookup(&old).await?;
    let (node, pause) = (inside.open("f", libc::O_WRONLY).await?, dice.duration(Duration::ZERO, SHORT / 50));
    let renamed = async {
        posix.write(node, LINE as u64, &bytes[LINE..]).await?;
        let replace = async {
            sleep(pause).await;
            user.another_program().into_iter().for_each(|outside| outside.replace(&theirs));
        };
        join(second.posix.rename((second.dir, &old), (second.dir, &new)), replace).await.0
    };
    let renamed = renamed.await;
    let closed = inside.close(node, Ok(())).await;
    renamed?;
    // The file has a place, so `ENOENT` would have dropped the changes. The next look shows that.
    closed.or_else(|errno| if errno == Errno::ENOENT { Ok(()) } else { Err(errno) })?;
    second.dir = second.lookup(&new).await?;
    let seen = second.look("f").await?;
    lock(user.edits()).judge(&moved, &[State::File { bytes, mode: 0o644 }], &seen, user.recorder().now());
    if dice.ratio(1, 4) { Ok(()) } else { user.remove_all(user.at(&format!("{DIR}/{new}"))).await }
}
