//! All operations in turn, as [`plan`] draws them.

use stormglass_cache::fuse::Errno;

use super::{User, Work};
use crate::base::Stream;
use crate::workload::plan::{self, Step};

/// How many clients make the shared directories at their start.
const PIONEERS: u32 = 3;

pub struct Program;

impl Work for Program {
    /// Makes the shared directories; the first clients all try, so that they contend from the start.
    async fn set_up(user: &User<'_>) -> Result<(), Errno> {
        for dir in user.spec().dirs.iter().filter(|_| user.number() < PIONEERS && user.spec().mix.writes()) {
            if user.over() {
                break;
            }
            if let Err(errno) = user.mkdir_all(dir.clone()).await {
                tracing::debug!(%dir, %errno, "not made");
            }
        }
        Ok(())
    }

    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        let Some(step) = plan::next(user.spec(), dice, &user.recent(), user.outside()) else { return Ok(()) };
        tracing::debug!(client = user.number(), ?step, "begins");
        match step {
            Step::Mkdir(path) => user.mkdir(&path).await,
            Step::Write { path, size } => {
                let anew = dice.ratio(1, 2);
                let written = user.write(&path, size, anew, dice).await;
                // No client removes the root of the work: the masters have started over without it.
                if written == Err(Errno::ENOENT)
                    && path.rsplit_once('/').is_some_and(|(dir, _)| dir == user.spec().root())
                {
                    Self::set_up(user).await?;
                }
                written
            }
            Step::Rename { from, to } => user.rename(&from, &to).await,
            Step::Delete { path, tree: true } => user.remove_all(path).await,
            Step::Delete { path, tree: false } => user.remove(&path).await,
            Step::List(path) => user.list(&path).await.map(drop),
            Step::Stat(path) => user.stat(&path).await,
            Step::Read { path, at, size } => user.read(&path, at, size).await,
        }
    }
}
