//! One directory with many entries: what is told, kept and restored of it is long.

use stormglass_cache::fuse::Errno;

use super::{User, Work};
use crate::base::Stream;

const DIR: &str = "crowd";
/// Entries at the start.
const ENTRIES: u64 = 100;

pub struct Program;

impl Work for Program {
    async fn set_up(user: &User<'_>) -> Result<(), Errno> {
        if !user.first(DIR) {
            return Ok(());
        }
        for number in 0..ENTRIES {
            if user.over() {
                break;
            }
            user.mkdir_all(user.at(&format!("{DIR}/entry-{number}"))).await?;
        }
        Ok(())
    }

    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
        let (dir, entry) = (user.at(DIR), format!("entry-{}", dice.below(2 * ENTRIES)));
        match dice.below(3) {
            0 => user.list(&dir).await.map(drop),
            1 => user.mkdir(&format!("{dir}/{entry}")).await,
            _ => user.remove(&format!("{dir}/{entry}")).await,
        }
    }
}
