//! Writes new files into a directory of its own, and nothing else: its waits are the write outage.

use stormglass_cache::fuse::Errno;

use super::{User, Work};
use crate::base::Stream;

pub struct Program;

fn directory(user: &User<'_>) -> String {
    user.at(&format!("writer-{}", user.number()))
}

impl Work for Program {
    async fn set_up(user: &User<'_>) -> Result<(), Errno> {
        user.mkdir_all(directory(user)).await
    }

    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        let (path, sizes) = (format!("{}/{:08x}", directory(user), dice.bits() >> 32), user.spec().file_size);
        let written = user.write(&path, dice.range(sizes.0..=sizes.1), false, dice).await;
        // The masters have started over without the directory.
        if written == Err(Errno::ENOENT) {
            Self::set_up(user).await?;
        }
        written
    }
}
