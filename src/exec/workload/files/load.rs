//! The operations during the faults. A call may wait for as long as it likes, since that is the stall that users would see.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::agent::Opening;
use stormglass_kernel::settings::Settings;
use stormglass_lab::__private::Reporting;
use stormglass_lab::base::{Seed, Stream};
use stormglass_lab::rt::time::sleep;

use super::model::{Damage, File, Piece, Seen};
use super::{FileWorkload, RETRY_AFTER};
use crate::scenario::Operation;
use crate::workload::EndOfLoad;
use crate::workload::{host_name, say};

/// The mean pause between two operations of a host.
const PAUSE: Duration = Duration::from_millis(150);
/// Bytes of a write. One in eight is long, so that it takes several requests.
const SHORT_WRITES: std::ops::RangeInclusive<u64> = 40..=20_000;
const LONG_WRITES: std::ops::RangeInclusive<u64> = 100_000..=300_000;
/// A file changes at most so often, so that many files keep an early content until the end.
const MOST_CHANGES: usize = 5;

impl FileWorkload {
    pub(super) async fn make_load(self: Rc<Self>, index: usize, settings: Settings, seed: Seed, until: EndOfLoad) {
        let rng = &mut seed.stream("files", self.next_number());
        let operations = self.settings.operations.clone().unwrap_or_else(|| Operation::ALL.into());

        // The first turns have each operation once, so that even a short run has all.
        let mut is_stalled = false;
        for turn in 0.. {
            // A stall has a length only once it has ended.
            if self.world.world_now().elapsed() >= until.get() && !is_stalled {
                return;
            }

            let drawn = if rng.ratio(1, 3) { Some(&Operation::Create) } else { rng.pick(&operations) };
            let first_turns = Operation::ALL.iter().filter(|operation| operations.contains(operation)).nth(turn);
            let operation = *first_turns.or(drawn).unwrap_or(&Operation::Create);

            let mut result = self.change(index, &settings, operation, rng).await;
            is_stalled = result.is_err();
            if result.is_ok() && rng.ratio(1, 2) {
                result = self.read(index, &settings, rng).await;
            }

            if let Err(error) = result {
                say(&self.kernel, &settings, &format!("an operation failed: {error}")).await;
                sleep(RETRY_AFTER).await;
            }
            sleep(rng.duration(Duration::ZERO, 2 * PAUSE)).await;
        }
    }

    /// The place of a file that is in no doubt, and that `fits`.
    fn pick(&self, rng: &mut Stream, fits: impl Fn(&File) -> bool) -> Option<usize> {
        /// Only so many of the latest files are looked at, so that a long run stays fast.
        const LATEST: usize = 200;

        let restores = self.reporter.restores();
        let files = self.files.borrow();
        let latest = files.iter().enumerate().rev().take(LATEST);
        let fitting = Vec::from_iter(
            latest
                .filter(|(_, file)| file.is_settled(&restores) && !file.is_suspect && fits(file))
                .map(|(place, _)| place),
        );

        rng.pick(&fitting).copied()
    }

    async fn change(&self, index: usize, settings: &Settings, wanted: Operation, rng: &mut Stream) -> io::Result<()> {
        let is_own = |file: &File| {
            // A change that destroys the old bytes would hide their loss, so half of the files get none.
            let destroys = matches!(wanted, Operation::Overwrite | Operation::Remove);
            let may_lose_bytes = file.names[0].ends_with(['0', '2', '4', '6', '8']);
            file.writer == index && file.exists() && file.changes.len() < MOST_CHANGES && (may_lose_bytes || !destroys)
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

        let name = self.files.borrow()[place].name().to_owned();
        let begun = self.kernel.reports().begin_operation(&host_name(&*self.world), operation.name(), &name, true);
        let lengths = if rng.ratio(1, 8) { LONG_WRITES } else { SHORT_WRITES };
        let piece = Piece { number: self.next_number(), len: rng.range(lengths) as usize };

        let result = async {
            let directory = self.open(index, settings).await?;

            // The removal of a file that is lost would fail, and a removal in doubt excuses a missing file.
            if operation == Operation::Remove && directory.look_at(&name).await == Seen::Absent {
                self.files.borrow_mut()[place].is_suspect = true;
                return Err(io::Error::other("it is missing"));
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

    /// Reads a file of any host. Without `visible_within`, a wrong answer is only a read that has failed.
    async fn read(&self, index: usize, settings: &Settings, rng: &mut Stream) -> io::Result<()> {
        let visible_within = self.settings.visible_within.map(|time| time.0);
        let now = self.world.world_now();
        let is_due = |file: &File| {
            let acknowledged = file.changes.last().and_then(|change| change.acknowledged);
            acknowledged.is_some_and(|at| visible_within.map_or(file.writer == index, |time| at + time <= now))
        };
        if visible_within.is_some() {
            // A mount may also cache that a name does not exist. This one may be the next file of another host.
            let coming = format!("{}-{}", (index + 1) % self.hosts.len(), self.files.borrow().len());
            self.look_at(index, settings, &[coming]).await;
        }
        let Some(place) = self.pick(rng, is_due) else { return Ok(()) };

        let names = self.files.borrow()[place].names.clone();
        let changes = self.files.borrow()[place].changes.len();
        let begun =
            self.kernel.reports().begin_operation(&host_name(&*self.world), "read", &names[names.len() - 1], false);
        let seen = self.look_at(index, settings, &names).await;

        // Its writer or a restore may have changed the file meanwhile.
        let mut files = self.files.borrow_mut();
        let file = &mut files[place];
        let is_unchanged = file.changes.len() == changes && file.is_settled(&self.reporter.restores());
        let found = if is_unchanged { file.judge(&seen, changes) } else { None };
        file.is_suspect |= found.is_some_and(|(damage, _)| damage != Damage::Unreadable);

        if let Some((damage, name)) =
            found.filter(|(damage, _)| *damage != Damage::Unreadable && visible_within.is_some())
        {
            let wrong = self.describe(file, (damage, name), &seen, begun.number);
            self.findings.borrow_mut().early.push(wrong);
        }
        self.findings.borrow_mut().has_read_another_host |= is_unchanged && found.is_none() && file.writer != index;
        self.kernel.reports().end_operation(begun, found.is_none());

        found.map_or(Ok(()), |(damage, name)| Err(io::Error::other(format!("{} is {}", names[name], damage.word()))))
    }
}
