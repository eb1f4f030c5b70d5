//! The final reads, and what the workload reports. Each host reads the files of the next one, whose writes are in no cache of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::reports::Loss;
use stormglass_kernel::settings::Settings;
use stormglass_lab::__private::driver::counted;
use stormglass_lab::__private::{Finding, Lack};
use stormglass_lab::rt::time::sleep;

use super::model::{Damage, File, Seen};
use super::{FileWorkload, RETRY_AFTER, bounded};
use crate::scenario::Durable;
use crate::workload::host_name;

/// Without `visible_within`, a mount has this long to show the last changes.
const SETTLES_WITHIN: Duration = Duration::from_secs(10);
/// The files that a finding names.
const SHOWN: usize = 3;

/// A file that is not as it must be.
pub struct Wrong {
    damage: Damage,
    text: String,
    /// The numbers of its last sure change and of the read, in the history.
    evidence: Vec<usize>,
}

#[derive(Default)]
pub struct Findings {
    /// Of the reads during the faults.
    pub early: Vec<Wrong>,
    /// By the place of a file: the first read that has found bytes which nobody wrote to it.
    foreign: BTreeMap<usize, Wrong>,
    pub has_read_another_host: bool,
    /// Whether a host has left files unread.
    has_given_up: bool,
    /// By the place of a file that was read back: what is wrong with it, and whether a restore explains that.
    last: BTreeMap<usize, Option<(Wrong, bool)>>,
}

impl FileWorkload {
    /// Each name has its own time limit. A read that hangs says nothing about the file's other names.
    pub(super) async fn look_at(&self, index: usize, settings: &Settings, names: &[String]) -> Vec<Seen> {
        let directory = match bounded(self.open(index, settings)).await {
            Ok(directory) => directory,
            Err(error) => return vec![Seen::Error(error.to_string()); names.len()],
        };

        let mut seen = Vec::new();
        for name in names {
            let looked = bounded(async { Ok(directory.look_at(name).await) }).await;
            seen.push(looked.unwrap_or_else(|error| Seen::Error(error.to_string())));
        }
        seen
    }

    pub(super) fn describe(&self, file: &File, (damage, name): (Damage, usize), seen: &[Seen], read: usize) -> Wrong {
        let sure = file.sure_changes(&self.reporter.restores());

        // The report names the change that must hold. A loss that a restore explains has none.
        let is_violation = seen.len() == file.names.len() && file.judge(seen, sure).is_some();
        let shown = if is_violation { sure } else { file.sure_changes(&[]) };

        let found = match &seen[name] {
            Seen::Absent => "no such file".into(),
            Seen::Bytes(bytes) if damage == Damage::Resurrected || shown == 0 => format!("{} bytes", bytes.len()),
            Seen::Bytes(bytes) => format!("{} bytes for {}", bytes.len(), file.len_after(shown)),
            Seen::Error(error) => error.clone(),
        };
        let mut text = format!(
            "{}: `{}` found {found} at {:.3}",
            self.path_of(&file.names[name]),
            host_name(&*self.world),
            self.world.world_now()
        );

        if damage == Damage::Torn && file.name_with_foreign_bytes(seen, sure) == Some(name) {
            text += ", and nobody wrote some of them to that file";
        }

        let last = file.first_lost(&seen[name], shown);
        if let Some((change, at)) = last.and_then(|change| Some((change, change.acknowledged?))) {
            text += &format!("; its `{}` was acknowledged at {at:.3}", change.operation.name());
        }
        Wrong { damage, text, evidence: last.map(|change| change.number).into_iter().chain([read]).collect() }
    }

    /// Keeps a read that has found bytes which nobody wrote, whatever later reads find. `read` is its number in
    /// the history.
    pub(super) fn note_foreign_bytes(&self, place: usize, file: &File, seen: &[Seen], sure: usize, read: usize) {
        if let Some(name) = file.name_with_foreign_bytes(seen, sure) {
            let wrong = self.describe(file, (Damage::Torn, name), seen, read);
            self.findings.borrow_mut().foreign.entry(place).or_insert(wrong);
        }
    }

    pub(super) async fn read_back(self: Rc<Self>, index: usize, settings: Settings) {
        let began = self.world.world_now();
        if let Some(time) = self.settings.visible_within {
            sleep(time.0).await;
        }

        // It shows in the history that the system takes writes again.
        let probe = format!("probe-{}", self.next_number());
        let begun = self.kernel.reports().begin_operation(&host_name(&*self.world), "create", &probe, true);
        let written = self.write_probe(index, &settings, &probe).await;
        self.kernel.reports().end_operation(begun, written.is_ok());

        let is_wanted = |file: &File| (file.writer + 1) % self.hosts.len() == index && !file.changes.is_empty();
        let mut left =
            Vec::from_iter((0..self.files.borrow().len()).filter(|place| is_wanted(&self.files.borrow()[*place])));

        while !left.is_empty() {
            let listed = bounded(async { self.open(index, &settings).await?.list().await })
                .await
                .map_err(|error| error.to_string());

            let mut again = Vec::new();
            for place in left {
                let wrong = self.verify(index, &settings, place, &listed).await;
                let waited = self.world.world_now().since(began);

                // A server that recovers fails reads for a while. A wrong answer may only wait for a cache to expire.
                let damage = wrong.as_ref().filter(|(_, is_excused)| !is_excused).map(|(wrong, _)| wrong.damage);
                let may_heal = match damage {
                    Some(Damage::Unreadable) => waited < self.within,
                    _ => wrong.is_some() && self.settings.visible_within.is_none() && waited < SETTLES_WITHIN,
                };
                self.findings.borrow_mut().last.insert(place, wrong);

                if may_heal {
                    again.push(place);
                } else if damage == Some(Damage::Unreadable) {
                    // The run has failed, and each further read may take its whole time.
                    self.findings.borrow_mut().has_given_up = true;
                    return;
                }
            }

            left = again;
            sleep(RETRY_AFTER).await;
        }
    }

    /// What is wrong with a file, and whether a restore explains that.
    async fn verify(
        &self,
        index: usize,
        settings: &Settings,
        place: usize,
        listed: &Result<BTreeSet<String>, String>,
    ) -> Option<(Wrong, bool)> {
        let names = self.files.borrow()[place].names.clone();
        let begun =
            self.kernel.reports().begin_operation(&host_name(&*self.world), "read", &names[names.len() - 1], false);
        let number = begun.number;

        let mut seen = self.look_at(index, settings, &names).await;
        self.kernel.reports().end_operation(begun, !seen.iter().any(|one| matches!(one, Seen::Error(_))));

        let files = self.files.borrow();
        let file = &files[place];
        let restores = self.reporter.restores();

        let sure = file.sure_changes(&restores);
        if let Some(found) = file.judge(&seen, sure) {
            self.note_foreign_bytes(place, file, &seen, sure, number);
            return Some((self.describe(file, found, &seen, number), false));
        }
        if let Some(found) = file.judge(&seen, file.sure_changes(&[])) {
            return Some((self.describe(file, found, &seen, number), true));
        }
        if !file.is_settled(&restores) {
            return None;
        }

        let found = match listed {
            Err(error) => {
                seen[0] = Seen::Error(format!("that its directory cannot be listed: {error}"));
                (Damage::Unreadable, 0)
            }
            Ok(listed) => {
                let name =
                    (0..names.len()).find(|name| listed.contains(&names[*name]) == (seen[*name] == Seen::Absent))?;
                let is_listed = listed.contains(&names[name]);

                seen[name] =
                    Seen::Error(format!("that its directory {} it", if is_listed { "lists" } else { "lacks" }));
                (if is_listed { Damage::Resurrected } else { Damage::Unlisted }, name)
            }
        };
        Some((self.describe(file, found, &seen, number), false))
    }

    /// A file that is torn in the end has its finding already.
    fn report_foreign_bytes(&self, findings: &Findings) {
        let mut reads = Vec::new();
        for (place, wrong) in &findings.foreign {
            if !matches!(findings.last.get(place), Some(Some((Wrong { damage: Damage::Torn, .. }, false)))) {
                reads.push(wrong);
            }
        }
        let Some(first) = reads.first() else { return };

        let name = "reads returned bytes that nobody wrote";
        let text = format!("{name}, in {}{}", counted(reads.len(), "file", "files"), examples(&reads));
        self.kernel.reports().add_violation(Finding::new(name, text), first.evidence.clone());
    }

    pub(super) fn report(&self) {
        let findings = self.findings.borrow();
        let last = |is_excused| {
            findings.last.values().flatten().filter(move |(_, own)| *own == is_excused).map(|(wrong, _)| wrong)
        };
        let of_all = format!("of {}", counted(findings.last.len(), "file", "files"));
        let has_acknowledged = findings.last.keys().any(|place| self.files.borrow()[*place].sure_changes(&[]) > 0);

        let promise = if self.settings.durable == Durable::Fsync { "fsync" } else { "close" };
        let restored = self
            .reporter
            .restores()
            .last()
            .map(|restore| format!("\n  {}, so only writes after that snapshot may be lost", restore.describe()));

        for (damage, wrong) in by_damage(last(false)) {
            let name = format!("files are {} after their {promise}", damage.word());
            let text = format!(
                "{name}: {} {of_all}{}{}",
                wrong.len(),
                examples(&wrong),
                restored.as_deref().unwrap_or_default()
            );
            self.kernel.reports().add_violation(Finding::new(name, text), wrong[0].evidence.clone());
        }
        for (damage, wrong) in by_damage(findings.early.iter()) {
            let name = format!("a file was {} for longer than visible_within", damage.word());
            let text = format!("{name}, in {}{}", counted(wrong.len(), "read", "reads"), examples(&wrong));
            self.kernel.reports().add_violation(Finding::new(name, text), wrong[0].evidence.clone());
        }
        self.report_foreign_bytes(&findings);
        for (damage, wrong) in by_damage(last(true)) {
            let text = format!("{} {of_all} are {}{}", wrong.len(), damage.word(), examples(&wrong[..1]));
            self.kernel.reports().add_loss(Loss::of_restore(text), &wrong[0].evidence);
            self.reporter.count("files that a restore took back", wrong.len() as u64);
        }

        self.reporter.count("files read back", findings.last.len() as u64);
        self.reporter.note_covered(|covered| {
            let lack = Lack::required(
                "no change of a file was acknowledged, so nothing was read back; see the workload's lines in the log",
            );
            covered.claim(&format!("files were durable at `{promise}`"), has_acknowledged, lack);

            let lack =
                Lack::required("the final reads stopped at an unreadable file; take that bug off the list, or fix it");
            covered.require("every file was read back", !findings.has_given_up, lack);

            let is_checked = self.settings.visible_within.is_some() && findings.has_read_another_host;
            let lack = Lack::optional(
                "how soon other mounts see a change; that needs `visible_within`, two hosts, and time for their reads",
            );
            covered.claim("other mounts saw changes within `visible_within`", is_checked, lack);
        });
    }
}

fn by_damage<'a>(all: impl Iterator<Item = &'a Wrong>) -> BTreeMap<Damage, Vec<&'a Wrong>> {
    let mut groups: BTreeMap<Damage, Vec<&Wrong>> = BTreeMap::new();
    for wrong in all {
        groups.entry(wrong.damage).or_default().push(wrong);
    }
    groups
}

fn examples(wrong: &[&Wrong]) -> String {
    wrong.iter().take(SHOWN).map(|one| format!("\n  {}", one.text)).collect()
}
