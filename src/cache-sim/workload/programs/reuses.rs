//! A few names that get new files in every way: by an overwrite, after a delete, and by a rename. Work on one of those names
//! that comes late meets a newer file.
//!
//! Each step leaves all of its names in use. Empty files all have the same bytes, so a bucket gives their versions one entity tag.

use std::time::Duration;

use stormglass_cache::fuse::Errno;

use super::{User, Work};
use crate::base::Stream;
use crate::rt::time::sleep;

/// Long enough for an upload in the background to land.
const PAUSE: Duration = Duration::from_millis(150);

pub struct Program;

impl Work for Program {
    async fn set_up(user: &User<'_>) -> Result<(), Errno> {
        user.mkdir_all(home(user)).await
    }

    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        let at = |name: &str| format!("{}/{name}", home(user));
        let (smallest, largest) = user.spec().file_size;
        let size = dice.range(smallest..=largest);

        let (file, size) = match dice.below(7) {
            0 => (at("overwritten"), size),
            1 => (remove(user, at("deleted")).await?, size),
            2 => (remove(user, at("empty")).await?, 0),
            3 => (move_away(user, at("source"), &at("target")).await?, size),
            4 => (move_away(user, at("blank"), &at("void")).await?, 0),
            5 => {
                unless_missing(user.remove_all(at("tree")).await)?;
                user.mkdir_all(at("tree")).await?;
                (at("tree/leaf"), size)
            }
            _ => {
                unless_missing(user.remove_all(at("moved")).await)?;
                user.mkdir_all(move_away(user, at("folder"), &at("moved")).await?).await?;
                (at("folder/page"), size)
            }
        };

        match user.write(&file, size, true, dice).await {
            // The masters have started over without the directory.
            Err(Errno::ENOENT) => Self::set_up(user).await?,
            written => written?,
        }
        if dice.ratio(1, 2) {
            sleep(PAUSE).await;
        }
        Ok(())
    }
}

fn home(user: &User<'_>) -> String {
    user.at(&format!("reused/{}", user.number()))
}

/// Gives the name that is free now.
async fn remove(user: &User<'_>, path: String) -> Result<String, Errno> {
    unless_missing(user.remove(&path).await).map(|()| path)
}

/// Gives the name that is free now.
async fn move_away(user: &User<'_>, from: String, to: &str) -> Result<String, Errno> {
    unless_missing(user.rename(&from, to).await).map(|()| from)
}

/// A name has no file before its first step.
fn unless_missing(result: Result<(), Errno>) -> Result<(), Errno> {
    result.or_else(|errno| if errno == Errno::ENOENT { Ok(()) } else { Err(errno) })
}
