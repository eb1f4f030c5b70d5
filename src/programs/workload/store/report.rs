//! What a workload reports: its violations, the losses that a setting allows, and what it has covered.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_kernel::reports::Loss;
use stormglass_lab::__private::driver::counted;
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, Lack};
use stormglass_lab::base::SimTime;

use super::StoreWorkload;
use super::excuses::{Excuse, Past, Read};
use super::model::{Change, Damage};
use super::promise::{Allowance, Order};
use super::survey::{Scan, Survey, Trouble};
use super::systems::Role;
use crate::workload::wire::{Error, brief};

/// The keys that a finding names.
const SHOWN: usize = 3;

/// A read that has not found what it had to.
pub struct Wrong {
    pub damage: Damage,
    pub key: String,
    /// What the read has found.
    pub seen: Option<String>,
    pub missed: Vec<Change>,
    pub member: String,
    /// When the read has ended.
    pub at: SimTime,
    /// The place of the read in the history.
    pub number: usize,
}

#[derive(Default)]
pub struct Findings {
    /// Of the reads of single keys.
    pub early: Vec<Wrong>,
    /// The values that nobody wrote, in the rounds of a survey that a later round has replaced.
    pub foreign: Vec<Wrong>,
    /// The survey after the faults.
    pub last: Survey,
}

impl Wrong {
    /// An excuse for all that it has missed, or else the first change that has none.
    pub fn excuse(&self, past: &Past) -> Result<Excuse, Option<&Change>> {
        let read = Read { ended: self.at, has_found_key: self.seen.is_some() };

        let mut excuse = Err(None);
        for change in &self.missed {
            excuse = Ok(past.excuse(change, read).ok_or(Some(change))?);
        }
        excuse
    }

    fn line(&self, change: Option<&Change>) -> String {
        let Self { member, at, .. } = self;
        let key = brief(&self.key);
        let Some(change) = change else {
            let seen = self.seen.as_deref().unwrap_or_default();
            return format!("\n  {key}: `{member}` gave {} bytes at {at:.3}: {:?}", seen.len(), brief(seen));
        };

        let operation = if change.value.is_some() { "write" } else { "deletion" };
        let acknowledged = format!("`{}` acknowledged its {operation} at {:.3}", change.member, change.acknowledged);
        format!("\n  {key}: {acknowledged}, and a read missed it at {at:.3}")
    }
}

impl StoreWorkload {
    pub(super) fn past(&self) -> Past {
        let members = self.members.borrow();
        let usual = self.promise.borrow();

        // The data of an HTTP service or of a gateway to S3 is often on another host.
        let mut restores = self.reporter.restores();
        restores.retain(|restore| members.contains_key(&restore.target) || !self.system.has_leader());

        let mut promises = BTreeMap::new();
        let mut events = self.events.borrow().clone();
        for (name, member) in members.iter() {
            let promise = member.promise.as_ref().unwrap_or(&usual);
            events.extend(self.ends_of_processes(name, member, promise));
            promises.insert(name.clone(), promise.clone());
        }

        let has_peers = members.values().any(|member| matches!(member.role, Some(Role::Peer { .. })));
        let failovers = if has_peers { self.failovers_of_peers() } else { self.failovers_of_members() };

        Past {
            events,
            failovers,
            clients: self.stage.scenario.clients_of_workloads(),
            faults: self.reporter.past_faults(),
            restores,
            promises,
            has_peers,
            has_shards: self.has_shards.get(),
            replicated_until: self.set_up_at.get(),
            databases: self.databases_behind(),
            exchanges: self.exchanges.clone(),
        }
    }

    /// The keys that are wrong in a survey. None if it has not read all data.
    pub(super) fn wrong_keys(&self, survey: &Survey) -> Option<Vec<Wrong>> {
        let scans = survey.authorities()?;
        let wrong = |key: &str, seen: Option<&str>, scan: &Scan, (damage, missed)| Wrong {
            damage,
            key: key.into(),
            seen: seen.map(String::from),
            missed,
            member: scan.member.clone(),
            at: scan.began,
            number: scan.number,
        };

        let mut seen: BTreeMap<&str, Vec<(&str, &Scan)>> = BTreeMap::new();
        for scan in &scans {
            for (key, value) in &scan.pairs {
                seen.entry(key).or_default().push((value, scan));
            }
        }

        let mut all = Vec::new();
        for key in self.keys.borrow().iter() {
            let found = seen.remove(key.name.as_str()).unwrap_or_default();
            let (value, scan) = found.last().copied().unzip();
            let scan = scan.unwrap_or(scans[0]);

            // A log may still have a replaced value, but no store has one value twice.
            let distinct = BTreeSet::from_iter(found.iter().map(|(value, _)| value)).len();
            let is_doubled = found.len() > if self.promise.borrow().is_log { distinct } else { 1 };
            let damage = if is_doubled { Some((Damage::Doubled, Vec::new())) } else { key.judge(value, scan.began) };
            all.extend(damage.map(|damage| wrong(&key.name, value, scan, damage)));
        }

        let of_registers = format!("sg{}r", self.number);
        for (key, found) in seen.into_iter().filter(|(key, _)| !key.starts_with(&of_registers)) {
            all.push(wrong(key, Some(found[0].0), found[0].1, (Damage::Corrupt, Vec::new())));
        }
        Some(all)
    }

    /// A later round may find the right value, but no delay explains a value that nobody wrote.
    pub(super) fn keep_foreign_values(&self, survey: &Survey) {
        let keys = self.keys.borrow();
        let by_name = BTreeMap::from_iter(keys.iter().map(|key| (&key.name, key)));
        let foreign = &mut self.findings.borrow_mut().foreign;
        let mut known = BTreeSet::from_iter(foreign.iter().map(|wrong| wrong.key.clone()));

        for scan in &survey.scans {
            for (name, value) in &scan.pairs {
                let judged = by_name.get(name).and_then(|key| key.judge(Some(value), scan.began));
                if matches!(judged, Some((Damage::Corrupt, _))) && known.insert(name.clone()) {
                    foreign.push(Wrong {
                        damage: Damage::Corrupt,
                        key: name.clone(),
                        seen: Some(value.clone()),
                        missed: Vec::new(),
                        member: scan.member.clone(),
                        at: scan.began,
                        number: scan.number,
                    });
                }
            }
        }
    }

    /// The name of a finding is its signature, so it never changes.
    fn finding(&self, name: &str, details: &str) -> Finding {
        let mut text = format!("{} {name}{details}", self.system);

        if self.set_up_at.get() != SimTime::NEVER {
            text += &format!("\n  the guarantee: {}", self.promise.borrow());
        }
        Finding { services: self.patterns.clone(), ..Finding::new(name, text).about(&self.system.to_string()) }
    }

    /// Reports the wrong reads that nothing excuses. Returns the others.
    fn report_violations<'a>(&self, all: &[&'a Wrong], is_early: bool, past: &Past) -> Vec<(Excuse, &'a Wrong)> {
        let mut excused = Vec::new();
        let mut violations: BTreeMap<Damage, Vec<(&Wrong, Option<&Change>)>> = BTreeMap::new();
        for &wrong in all {
            match wrong.excuse(past) {
                Ok(excuse) => excused.push((excuse, wrong)),
                Err(change) => violations.entry(wrong.damage).or_default().push((wrong, change)),
            }
        }

        for (damage, group) in violations {
            let name = match damage {
                Damage::Corrupt => "returned values that nobody wrote",
                Damage::Doubled => "has keys twice",
                _ if is_early => "served stale reads",
                Damage::Lost => "lost acknowledged writes",
                Damage::Resurrected => "brought deleted keys back",
            };
            let examples: String = group.iter().take(SHOWN).map(|(wrong, change)| wrong.line(*change)).collect();
            let details = format!(": {} of {} keys{examples}", group.len(), self.keys.borrow().len());

            let (first, change) = group[0];
            let evidence = change.map(|change| change.number).into_iter().chain([first.number]).collect();
            self.kernel.reports().add_violation(self.finding(name, &details), evidence);
        }
        excused
    }

    fn report_losses(&self, excused: Vec<(Excuse, &Wrong)>) {
        // By the setting, or none for a restore: the wrong reads, and the members that held their changes.
        let mut groups: BTreeMap<Option<Allowance>, (Vec<&Wrong>, BTreeSet<String>)> = BTreeMap::new();
        for (excuse, wrong) in excused {
            let (allowance, holder) = match excuse {
                Excuse::Restore => (None, None),
                Excuse::Setting { allowance, holder } => (Some(allowance), Some(holder)),
            };
            let (group, holders) = groups.entry(allowance).or_default();
            group.push(wrong);
            holders.extend(holder);
        }

        for (allowance, (group, holders)) in groups {
            let what = format!("{} lost changes of {} of {} keys", self.system, group.len(), self.keys.borrow().len());
            let example = group[0].line(group[0].missed.last());

            let (why, counted) = match allowance {
                None => (String::new(), "keys that a restore took back"),
                Some(allowance) => (format!("; {allowance}"), "keys whose loss a setting allows"),
            };
            let loss = Loss { text: format!("{what}{why}{example}"), holders: Vec::from_iter(holders) };
            let change = group[0].missed.last().map(|change| change.number);
            self.kernel.reports().add_loss(loss, &Vec::from_iter(change.into_iter().chain([group[0].number])));
            self.reporter.count(counted, group.len() as u64);
        }
    }

    /// In a log, no value comes after one whose write began when its own was acknowledged already.
    fn check_order(&self, scan: &Scan) {
        let keys = self.keys.borrow();
        let changes = keys.iter().flat_map(|key| &key.changes);
        let by_value = BTreeMap::from_iter(changes.filter_map(|change| Some((change.value.as_deref()?, change))));

        let mut newest: Option<(&String, &Change)> = None;
        for (key, change) in scan.pairs.iter().filter_map(|(key, value)| Some((key, *by_value.get(value.as_str())?))) {
            match newest {
                Some((other_key, other)) if change.acknowledged < other.began => {
                    let details = format!("\n  `{}` has {key} after {other_key}, which was written later", scan.member);
                    let finding = self.finding("reordered acknowledged writes", &details);
                    return self.kernel.reports().add_violation(finding, vec![change.number, other.number]);
                }
                Some((_, other)) if change.began < other.began => {}
                _ => newest = Some((key, change)),
            }
        }
    }

    pub(super) fn failure_of(&self, trouble: &Trouble) -> Failure {
        let is_first_boot = self.set_up_at.get() == SimTime::NEVER;
        let because = |name: &str, error: &Error| format!("{name}: {error}");

        let (name, mut details) = match trouble {
            Trouble::NoService(error) => (because("does not serve", error), String::new()),
            Trouble::ShowsNoNewWrite => ("shows none of the writes that it acknowledges".into(), String::new()),
            Trouble::Unreadable { member, error: error @ Error::Inconsistent(_) } => {
                (because("contradicts itself", error), format!("\n  on `{member}`"))
            }
            Trouble::Unreadable { member, error } => (because("cannot be read", error), format!("\n  on `{member}`")),
            Trouble::Primaries(all) if all.is_empty() => ("has replicas without a primary".into(), String::new()),
            Trouble::Primaries(all) => ("has several primaries".into(), format!(": {}", all.join(", "))),
            Trouble::Behind { member, other } => {
                ("has a replica that stays behind".into(), format!("\n  `{member}` gets no new write of `{other}`"))
            }
            Trouble::Different { member, other, keys } => {
                let shown = brief(&keys[..keys.len().min(SHOWN)].join(", "));
                let count = counted(keys.len(), "key", "keys");
                let details = format!("\n  `{member}` and `{other}` differ in {count}, such as {shown}");
                ("has replicas that disagree".into(), details)
            }
        };

        let after = if is_first_boot { "its first boot" } else { "the faults" };
        details += &format!("\n  it had {:?} after {after}; see `within`", self.within);
        if is_first_boot && matches!(trouble, Trouble::Primaries(_) | Trouble::Behind { .. }) {
            details += "\n  if these servers share no data, give each a workload of its own";
        }
        details += &crate::runner::last_lines(&self.kernel, &self.names());

        let kind =
            if matches!(trouble, Trouble::Different { .. } | Trouble::Unreadable { error: Error::Inconsistent(_), .. })
            {
                FailureKind::Violation
            } else {
                FailureKind::Stuck
            };
        Failure::new(kind, Evidence::Finding(self.finding(&name, &details)))
    }

    /// It has the signature of a system that stays down.
    pub(super) fn failure_of_late_recovery(&self) -> Option<Failure> {
        let (stall, line) = self.recovery.get()?.late_stall()?;
        let finding = self.finding(&format!("does not serve: {}", stall.last_error), &format!("\n  {line}"));

        Some(Failure::new(FailureKind::Stuck, Evidence::Finding(finding)))
    }

    pub(super) fn report(&self) {
        let findings = self.findings.borrow();
        let promise = self.promise.borrow();
        let past = self.past();
        let last = self.wrong_keys(&findings.last);

        // A failover explains no stale read that came before it.
        let ordered_until = match promise.order {
            Order::None => SimTime::ZERO,
            Order::OfPrimary => past.failovers.iter().map(|failover| failover.earliest).min().unwrap_or(SimTime::NEVER),
            Order::ReadAfterWrite | Order::Linearizable => SimTime::NEVER,
        };
        let is_ordered = ordered_until == SimTime::NEVER;

        // A key counts once as a violation, and once as a loss. Its final read says more than an earlier one.
        let identity = |wrong: &Wrong| (wrong.key.clone(), wrong.excuse(&past).is_ok());
        let mut named = BTreeSet::from_iter(last.iter().flatten().map(identity));
        let judged = findings.early.iter().filter(|wrong| wrong.at < ordered_until || wrong.missed.is_empty());
        let healed = findings.foreign.iter().filter(|wrong| !findings.last.disagrees_on(&wrong.key));
        let early = Vec::from_iter(judged.chain(healed).filter(|wrong| named.insert(identity(wrong))));

        let mut excused = self.report_violations(&Vec::from_iter(last.iter().flatten()), false, &past);
        excused.extend(self.report_violations(&early, true, &past));
        self.report_losses(excused);

        for scan in findings.last.scans.iter().filter(|_| promise.is_log) {
            self.check_order(scan);
        }

        let subject = format!("{} on {}", self.system, self.patterns.join(", "));
        let exception = if self.databases_behind().is_empty() { "" } else { "; its databases may allow losses" };
        self.reporter.count("keys read back", if last.is_some() { self.keys.borrow().len() as u64 } else { 0 });
        self.reporter.note_covered(|covered| {
            let lack = Lack::required(format!("the data of {subject} was not read back, by a known bug"));
            covered.claim(&format!("the promise of {subject}: {promise}{exception}"), last.is_some(), lack);

            let lack = Lack::optional(format!("stale reads of {subject} during the faults; see `linearizable`"));
            covered.require(&format!("the reads of {subject} were judged"), is_ordered, lack);

            let lack = Lack::optional(format!("deletions in {subject}; describe a request for `delete`"));
            covered.require(&format!("deletions in {subject} were checked"), self.can_delete(), lack);

            if self.names().len() > 1 {
                let lack = Lack::optional(format!("whether the members of {subject} agree, by a known bug"));
                covered.claim(&format!("the members of {subject} agreed"), findings.last.troubles.is_empty(), lack);
            }
        });
    }
}
