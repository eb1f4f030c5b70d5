//! The second program on a client's mount. It works at the same time as the first one, and keeps files open while faults come.

use std::time::Duration;

use stormglass_cache::fuse::Errno;

use super::{Program, User, edits};
use crate::base::Stream;
use crate::workload::plan::{self, Step};

/// How often it draws for a step that opens a file.
const DRAWS: u32 = 3;

/// The other programs check or measure something that needs one step at a time.
pub(in crate::workload) const fn fits(program: Program) -> bool {
    matches!(program, Program::Mix | Program::Rewrites | Program::Edits)
}

/// One step beside `program`. It adds the time in which it made no call to `idle`.
pub(in crate::workload) async fn step(
    program: Program,
    user: &User<'_>,
    idle: &mut Duration,
    rng: &mut Stream,
) -> Result<(), Errno> {
    if program == Program::Edits {
        return edits::held::step(user, idle, rng).await;
    }

    // The first program has enough steps that open no file.
    let recent = user.recent();
    let mut draws = (0..DRAWS).filter_map(|_| plan::next(user.spec(), rng, &recent, user.outside()));
    let opens_a_file = draws.find(|step| matches!(step, Step::Read { .. } | Step::Write { .. }));

    match opens_a_file {
        Some(Step::Read { path, size, .. }) => user.read_twice(&path, size, idle, rng).await,
        // It is opened before its upload.
        Some(Step::Write { path, size }) if rng.ratio(1, 2) => {
            user.write(&path, size, true, rng).await?;
            user.read_twice(&path, size, idle, rng).await
        }
        Some(Step::Write { path, size }) if program == Program::Mix => {
            user.write_file(&path, size, true, Some(idle), rng).await
        }
        _ => program.step(user, rng).await,
    }
}
