//! Reads pieces of the under-store's files, and nothing else: its waits are the read outage.

use stormglass_cache::fuse::Errno;

use super::{User, Work};
use crate::base::Stream;

pub struct Program;

impl Work for Program {
    async fn set_up(_: &User<'_>) -> Result<(), Errno> {
        Ok(())
    }

    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        let (path, sizes) = (dice.pick(user.outside()).ok_or(Errno::ENOENT)?, user.spec().read_size);
        user.read(path, dice.bits(), dice.range(sizes.0..=sizes.1)).await
    }
}
