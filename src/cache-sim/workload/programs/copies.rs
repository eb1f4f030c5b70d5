//! Copies of whole files, cold and then warm, as the first and the second `cp` of a file from a mount.

use stormglass_cache::fuse::Errno;

use super::{User, Work};
use crate::base::Stream;

pub struct Program;

impl Work for Program {
    async fn set_up(_: &User<'_>) -> Result<(), Errno> {
        Ok(())
    }

    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        // Where nothing is mounted there is what others wrote.
        let recent = user.recent();
        let Some(path) = dice.pick(user.outside()).or_else(|| dice.pick(&recent)).cloned() else { return Ok(()) };
        user.read_all(&path).await?;
        user.read_all(&path).await
    }
}
