//! The reads during the faults. Each host reads in a task of its own, so that no failing change stops a read.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::settings::Settings;
use stormglass_lab::base::{Seed, Stream};
use stormglass_lab::rt::time::sleep;

use super::model::{Damage, File};
use super::{FileWorkload, RETRY_AFTER, bounded};
use crate::workload::recovery::{Stalls, Traffic};
use crate::workload::{host_name, say};

/// The mean pause between two reads of a host.
const PAUSE: Duration = Duration::from_millis(300);

impl FileWorkload {
    pub(super) async fn make_reads(self: Rc<Self>, index: usize, settings: Settings, seed: Seed, mut stalls: Stalls) {
        let rng = &mut seed.stream("reads", self.next_number());

        while stalls.goes_on() {
            let began = self.world.world_now();
            let result = match self.pick_for_read(index, stalls.is_stalled(), rng) {
                Some(place) => Some(self.read(index, &settings, place).await),
                // A restore may have put every file in doubt, and a stall or the load must still get its end.
                None if stalls.is_stalled() || stalls.is_load_over() => {
                    Some(self.read_directory(index, &settings).await)
                }
                None => None,
            };

            if let Some(result) = &result {
                stalls.note(Traffic::Reads, began, result);
            }
            if let Some(Err(error)) = result {
                say(&self.kernel, &settings, &format!("an operation failed: {error}")).await;
                sleep(RETRY_AFTER).await;
            }
            sleep(rng.duration(Duration::ZERO, 2 * PAUSE)).await;
        }
    }

    /// With `visible_within`, a host reads the files of all hosts. Otherwise it reads its own.
    fn pick_for_read(&self, index: usize, is_stalled: bool, rng: &mut Stream) -> Option<usize> {
        let now = self.world.world_now();
        let is_due = |file: &File| {
            let Some(acknowledged) = file.changes.last().and_then(|change| change.acknowledged) else { return false };
            match self.settings.visible_within {
                Some(time) => acknowledged + time.0 <= now,
                None => file.writer == index,
            }
        };

        // That a removed file is absent does not show that data can be read again.
        let fits = |file: &File| is_due(file) && (file.exists() || !is_stalled);

        // A long outage can make every file suspect.
        self.pick(rng, |file| fits(file) && !file.is_suspect).or_else(|| self.pick(rng, fits))
    }

    async fn read_directory(&self, index: usize, settings: &Settings) -> io::Result<()> {
        let begun = self.kernel.reports().begin_operation(&host_name(&*self.world), "read", &self.directory, false);
        let listed = bounded(async { self.open(index, settings).await?.list().await }).await;

        self.kernel.reports().end_operation(begun, listed.is_ok());
        listed.map(drop)
    }

    /// Without `visible_within`, an answer that a delay can explain is only a read that has failed.
    async fn read(&self, index: usize, settings: &Settings, place: usize) -> io::Result<()> {
        let has_promise = self.settings.visible_within.is_some();
        let names = self.files.borrow()[place].names.clone();
        let changes = self.files.borrow()[place].changes.len();

        let is_writer = self.files.borrow()[place].writer == index;
        let _reservation = is_writer.then(|| self.files.borrow_mut()[place].reserve());
        let begun =
            self.kernel.reports().begin_operation(&host_name(&*self.world), "read", &names[names.len() - 1], false);

        if has_promise {
            // A mount may also cache that a name does not exist. This one may be the next file of another host.
            let coming = format!("{}-{}", (index + 1) % self.hosts.len(), self.files.borrow().len());
            self.look_at(index, settings, &[coming]).await;
        }
        let seen = self.look_at(index, settings, &names).await;

        let mut files = self.files.borrow_mut();
        let file = &mut files[place];
        let sure = file.sure_changes(&self.reporter.restores()).min(changes);

        // Its writer or a restore may have changed the file meanwhile.
        let is_unchanged = sure == file.changes.len();
        let found = if is_unchanged { file.judge(&seen, sure) } else { None };
        let found = found.or_else(|| Some((Damage::Torn, file.name_with_foreign_bytes(&seen, sure)?)));

        if let Some(wrong) = found.filter(|(damage, _)| *damage != Damage::Unreadable) {
            file.is_suspect = true;

            if has_promise && is_unchanged {
                let wrong = self.describe(file, wrong, &seen, begun.number);
                self.findings.borrow_mut().early.push(wrong);
            } else {
                self.note_foreign_bytes(place, file, &seen, sure, begun.number);
            }
        }
        self.findings.borrow_mut().has_read_another_host |= is_unchanged && found.is_none() && !is_writer;

        let result = match found {
            Some((damage, name)) => Err(io::Error::other(format!("{} is {}", names[name], damage.word()))),
            None => Ok(()),
        };
        self.kernel.reports().end_operation(begun, result.is_ok());
        result
    }
}
