//! A few files that are written anew all the time, longer and shorter: whoever reads by what it knew of a file reads wrong.

use stormglass_cache::fuse::Errno;

use super::{User, Work};
use crate::base::Stream;

const DIR: &str = "rewritten";
const FILES: u64 = 2;

pub struct Program;

impl Work for Program {
    async fn set_up(user: &User<'_>) -> Result<(), Errno> {
        user.mkdir_all(user.at(DIR)).await
    }

    /// Between a look and a read there may be somebody else's writing.
    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        let path = user.at(&format!("{DIR}/{}", dice.below(FILES)));
        let sizes = user.spec().file_size;
        match dice.below(3) {
            0 => match user.write(&path, dice.range(sizes.0..=sizes.1), true, dice).await {
                // The masters have started over without the directory.
                Err(Errno::ENOENT) => Self::set_up(user).await,
                written => written,
            },
            1 => user.stat(&path).await,
            _ => user.read_all(&path).await,
        }
    }
}
