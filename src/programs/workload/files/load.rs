//! The changes during the faults. A call may wait for as long as it likes, since users would see that stall.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::agent::Opening;
use stormglass_kernel::settings::Settings;
use stormglass_lab::base::{Seed, Stream};
use stormglass_lab::rt::time::sleep;

use super::model::{File, Piece, Seen};
use super::{FileWorkload, RETRY_AFTER};
use crate::scenario::Operation;
use crate::workload::recovery::{Stalls, Traffic};
use crate::workload::{host_name, say};

/// The mean pause between two changes of a host.
const PAUSE: Duration = Duration::from_millis(150);
/// Bytes of a write. One in eight is long, so that it takes several requests.
const SHORT_WRITES: std::ops::RangeInclusive<u64> = 40..=20_000;
const LONG_WRITES: std::ops::RangeInclusive<u64> = 100_000..=300_000;
/// A file changes at most so often, so that many files keep an early content until the end.
const MOST_CHANGES: usize = 5;

impl FileWorkload {
    pub(super) async fn make_changes(self: Rc<Self>, index: usize, settings: Settings, seed: Seed, mut stalls: Stalls) {
        let rng = &mut seed.stream("files", self.next_number());
        let operations = self.settings.operations.clone().unwrap_or_else(|| Operation::ALL.into());

        // The first turns have each operation once, so that even a short run has all.
        for turn in 0.. {
            if !stalls.goes_on() {
                return;
            }

            let drawn = if rng.ratio(1, 3) { Some(&Operation::Create) } else { rng.pick(&operations) };
            let first_turns = Operation::ALL.iter().filter(|operation| operations.contains(operation)).nth(turn);
            let operation = *first_turns.or(drawn).unwrap_or(&Operation::Create);

            let began = self.world.world_now();
            let result = self.change(index, &settings, operation, rng).await;
            stalls.note(Traffic::Writes, began, &result);

            if let Err(error) = result {
                say(&self.kernel, &settings, &format!("an operation failed: {error}")).await;
                sleep(RETRY_AFTER).await;
            }
            sleep(rng.duration(Duration::ZERO, 2 * PAUSE)).await;
        }
    }

    /// The place of a file that is in no doubt, and that `fits`.
    pub(super) fn pick(&self, rng: &mut Stream, fits: impl Fn(&File) -> bool) -> Option<usize> {
        /// Only so many of the latest files are looked at, so that a long run stays fast.
        const LATEST: usize = 200;

        let restores = self.reporter.restores();
        let files = self.files.borrow();

        // Each change that fails in an outage leaves a file behind, and those must not crowd out the others.
        let is_usable = |file: &File| !file.changes.is_empty() && file.is_settled(&restores);
        let latest = files.iter().enumerate().rev().filter(|(_, file)| is_usable(file)).take(LATEST);

        let mut fitting = Vec::new();
        for (place, file) in latest {
            if !file.is_reserved() && fits(file) {
                fitting.push(place);
            }
        }
        rng.pick(&fitting).copied()
    }

    /// `number` is that of the removal in the history.
    fn check_before_removal(&self, place: usize, seen: Seen, number: usize) -> io::Result<()> {
        let file = &mut self.files.borrow_mut()[place];
        if seen == Seen::Absent {
            file.is_suspect = true;
            return Err(io::Error::other("it is missing"));
        }

        let mut by_name = vec![Seen::Absent; file.names.len() - 1];
        by_name.push(seen);
        self.note_foreign_bytes(place, file, &by_name, file.sure_changes(&self.reporter.restores()), number);
        Ok(())
    }

    async fn change(&self, index: usize, settings: &Settings, wanted: Operation, rng: &mut Stream) -> io::Result<()> {
        let is_own = |file: &File| {
            // A change that destroys the old bytes would hide their loss, so half of the files get none.
            let destroys = matches!(wanted, Operation::Overwrite | Operation::Remove);
            let may_lose_bytes = file.names[0].ends_with(['0', '2', '4', '6', '8']);
            let may_change = file.exists() && !file.is_suspect && file.changes.len() < MOST_CHANGES;
            file.writer == index && may_change && (may_lose_bytes || !destroys)
        };
        let (operation, place) = match self.pick(rng, is_own).filter(|_| wanted != Operation::Create) {
            Some(place) => (wanted, place),
            None => {
                let mut files = self.files.borrow_mut();
                let name = format!("{index}-{}", files.len());
                files.push(File::new(index, name));
                (Operation::Create, files.len() - 1)
            }
        };

        let _reservation = self.files.borrow_mut()[place].reserve();
        let name = self.files.borrow()[place].name().to_owned();
        let begun = self.kernel.reports().begin_operation(&host_name(&*self.world), operation.name(), &name, true);
        let lengths = if rng.ratio(1, 8) { LONG_WRITES } else { SHORT_WRITES };
        let piece = Piece { number: self.next_number(), len: rng.range(lengths) as usize };

        let result = async {
            let directory = self.open(index, settings).await?;

            // The removal of a file that is lost would fail, and a removal in doubt excuses a missing file.
            if operation == Operation::Remove {
                self.check_before_removal(place, directory.look_at(&name).await, begun.number)?;
            }

            // A restore may have come while the mount did not answer.
            if !self.files.borrow()[place].is_settled(&self.reporter.restores()) {
                return Err(io::Error::other("a restore has put its file in doubt"));
            }
            self.files.borrow_mut()[place].begin(operation, piece, self.world.world_now(), begun.number);
            let new_name = self.files.borrow()[place].name().to_owned();

            match operation {
                Operation::Create => directory.write(&name, Opening::Create, &piece.bytes()).await,
                Operation::Append => directory.write(&name, Opening::Append, &piece.bytes()).await,
                Operation::Overwrite => directory.write(&name, Opening::Truncate, &piece.bytes()).await,
                Operation::Rename => directory.rename(&name, &new_name).await,
                Operation::Remove => directory.remove(&name).await,
            }
        };
        let result = result.await;

        if let Some(change) = self.files.borrow_mut()[place].changes.last_mut().filter(|_| result.is_ok()) {
            change.acknowledged = Some(self.world.world_now());
        }
        self.kernel.reports().end_operation(begun, result.is_ok());
        result.map_err(|error| io::Error::other(format!("{} of {name}: {error}", operation.name())))
    }
}
