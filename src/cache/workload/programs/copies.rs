//! Copies of whole files, cold and then warm, as the first and the second `cp` of a file from a mount.

use super::{User, Work};
use crate::base::Stream;
use crate::stack::fuse::Errno;

pub struct Program;

impl Work for Program {
    async fn set_up(_: &User<'_>) -> Result<(), Errno> {
        Ok(())
    }

    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        // Where nothing is mounted there is what others wrote.
        let path = match dice.pick(user.outside()) {
            Some(path) => path.clone(),
            None => dice.pick(&user.recent()).cloned().ok_or(Errno::ENOENT)?,
        };
        user.read_all(&path).await?;
        user.read_all(&path).await
    }
}
