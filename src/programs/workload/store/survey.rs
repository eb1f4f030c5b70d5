//! Waits until the system takes writes and all its members have the same data. It runs before the faults and after them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_lab::base::SimTime;
use stormglass_lab::rt::time::sleep;

use super::client::Client;
use super::load::Access;
use super::systems::{Role, Status};
use crate::workload::wire::{Error, Result};

/// The pause between two rounds doubles from the first of these to the second.
const PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(16)];
/// The new keys of a round. In a system with shards, they show that more than one shard takes writes.
const NEW_KEYS: usize = 8;

/// One member's data.
pub struct Scan {
    pub member: String,
    pub status: Status,
    /// In the order in which the member has given them.
    pub pairs: Vec<(String, String)>,
    pub began: SimTime,
    /// Its place in the history.
    pub number: usize,
}

/// Why the system is not as it must be without faults.
pub enum Trouble {
    NoService(Error),
    /// It acknowledges new writes, and shows none of them.
    ShowsNoNewWrite,
    Unreadable {
        member: String,
        error: Error,
    },
    Primaries(Vec<String>),
    /// The member has none of the survey's own writes, which the other has.
    Behind {
        member: String,
        other: String,
    },
    Different {
        member: String,
        other: String,
        keys: Vec<String>,
    },
}

/// The last round of a survey.
#[derive(Default)]
pub struct Survey {
    pub scans: Vec<Scan>,
    pub troubles: Vec<Trouble>,
    /// Whether some member has one of the writes of the survey itself.
    pub shows_new_write: bool,
}

impl Survey {
    /// By shard. A primary or a leader comes first.
    fn shards(&self) -> BTreeMap<&str, Vec<&Scan>> {
        let mut shards: BTreeMap<&str, Vec<&Scan>> = BTreeMap::new();
        for scan in &self.scans {
            shards.entry(&scan.status.shard).or_default().push(scan);
        }

        for scans in shards.values_mut() {
            scans.sort_by_key(|scan| !matches!(scan.status.role, Role::Primary | Role::Peer { is_leader: true }));
        }
        shards
    }

    /// The scans that together are the system's data. None if some of that data may not have been read.
    pub fn authorities(&self) -> Option<Vec<&Scan>> {
        let firsts = Vec::from_iter(self.shards().into_values().map(|scans| scans[0]));

        let casts_doubt = |trouble: &Trouble| match trouble {
            Trouble::NoService(_) | Trouble::ShowsNoNewWrite | Trouble::Primaries(_) => true,
            Trouble::Unreadable { .. } => firsts.iter().any(|scan| !scan.status.shard.is_empty()),
            Trouble::Behind { member, .. } => firsts.iter().any(|scan| scan.member == *member),
            Trouble::Different { .. } => false,
        };
        let has_all = !firsts.is_empty() && firsts.iter().all(|scan| scan.status.role != Role::Replica);
        (has_all && !self.troubles.iter().any(casts_doubt)).then_some(firsts)
    }

    pub fn disagrees_on(&self, key: &String) -> bool {
        self.troubles.iter().any(|trouble| matches!(trouble, Trouble::Different { keys, .. } if keys.contains(key)))
    }

    /// `new_keys` are the survey's own. A replica that lags may lack the latest of them.
    fn compare(&self, new_keys: &BTreeSet<String>) -> Vec<Trouble> {
        let has_new = |scan: &Scan| scan.pairs.iter().any(|(key, _)| new_keys.contains(key));
        let old_pairs = |scan: &Scan| {
            // A member that has a pair twice differs from one that has it once.
            let mut pairs = BTreeSet::new();
            for (key, value) in scan.pairs.iter().filter(|(key, _)| !new_keys.contains(key)) {
                if !pairs.insert((key.clone(), Some(value.clone()))) {
                    pairs.insert((key.clone(), None));
                }
            }
            pairs
        };

        let mut troubles = Vec::new();
        for scans in self.shards().into_values() {
            let primaries = Vec::from_iter(scans.iter().filter(|scan| scan.status.role == Role::Primary));
            if primaries.len() > 1 || scans[0].status.role == Role::Replica {
                troubles.push(Trouble::Primaries(primaries.iter().map(|scan| scan.member.clone()).collect()));
                continue;
            }

            let reference = scans.iter().find(|scan| has_new(scan)).unwrap_or(&scans[0]);
            let expected = old_pairs(reference);
            for scan in scans.iter().filter(|scan| scan.member != reference.member) {
                let member = scan.member.clone();
                let other = reference.member.clone();
                let keys = BTreeSet::from_iter((&old_pairs(scan) ^ &expected).into_iter().map(|(key, _)| key));

                if has_new(reference) && !has_new(scan) {
                    troubles.push(Trouble::Behind { member, other });
                } else if !keys.is_empty() {
                    troubles.push(Trouble::Different { member, other, keys: keys.into_iter().collect() });
                }
            }
        }
        troubles
    }
}

impl Client {
    /// Makes rounds until one has no trouble and `is_final`. Troubles may last until `deadline`, and a survey without
    /// any has the time `within` to become final.
    pub async fn survey(&mut self, deadline: SimTime, within: Duration, is_final: impl Fn(&Survey) -> bool) -> Survey {
        let workload = self.workload.clone();
        let final_by = workload.world.world_now() + within;
        let first_new = workload.keys.borrow().len();

        let mut pause = PAUSES[0];
        loop {
            let began = workload.world.world_now();
            let mut survey = Survey::default();

            match self.use_each_operation().await {
                Ok(()) => {
                    // A pause beyond the deadline would give the members more time than `within`.
                    let time_left = deadline.since(workload.world.world_now());
                    sleep(pause.min(time_left).max(PAUSES[0])).await;
                    pause = PAUSES[1].min(2 * pause);
                    self.scan_all(&mut survey).await;
                }
                Err(error) => {
                    survey.troubles.push(Trouble::NoService(error));
                    sleep(PAUSES[0]).await;
                }
            }

            let new_keys: BTreeSet<String> =
                workload.keys.borrow()[first_new..].iter().map(|key| key.name.clone()).collect();
            survey.troubles.extend(survey.compare(&new_keys));
            survey.shows_new_write =
                survey.scans.iter().flat_map(|scan| &scan.pairs).any(|(key, _)| new_keys.contains(key));

            let is_over =
                if survey.troubles.is_empty() { began >= final_by || is_final(&survey) } else { began >= deadline };
            if is_over {
                return survey;
            }
            workload.keep_foreign_values(&survey);
        }
    }

    async fn use_each_operation(&mut self) -> Result {
        self.call(async |session| session.prepare().await).await?;

        let first = self.create(None).await?;
        for _ in 1..NEW_KEYS {
            self.create(None).await?;
        }
        self.get(first).await?;
        if self.workload.can_delete() {
            self.change(first, false).await?;
        }

        let registers = Vec::from_iter(self.workload.registers.borrow().keys().copied());
        for register in registers {
            self.access(Access::Read, register).await?;
        }
        Ok(())
    }

    async fn scan_all(&mut self, survey: &mut Survey) {
        for member in self.workload.names() {
            match self.scan(&member).await {
                Ok(scan) => survey.scans.extend(scan),
                Err(Error::Unreachable(_)) if self.workload.stage.may_stay_down(&member) => {}
                Err(error) => survey.troubles.push(Trouble::Unreadable { member, error }),
            }
        }
    }

    /// Reads the settings of a member, unless they are known.
    pub async fn learn_promise(&mut self, member: &str) -> Result {
        let workload = self.workload.clone();
        if workload.members.borrow()[member].promise.is_some() {
            return Ok(());
        }

        let configuration = workload.members.borrow()[member].configuration.clone();
        let promise = self.call_on(member, async |session| session.promise(&configuration).await).await?;

        let promise = promise.overridden(&workload.settings);
        workload.members.borrow_mut().entry(member.into()).and_modify(|own| own.promise = Some(promise));
        Ok(())
    }

    /// None for a member without data.
    async fn scan(&mut self, member: &str) -> Result<Option<Scan>> {
        let workload = self.workload.clone();
        let status = self.status_of(member).await?;
        if matches!(status.role, Role::Sentinel(_)) {
            return Ok(None);
        }

        self.learn_promise(member).await?;

        let known = Vec::from_iter(workload.keys.borrow().iter().map(|key| key.name.clone()));
        let began = workload.world.world_now();
        let begun = workload.begin_operation("scan", member, false);
        let number = begun.number;

        let pairs = self.call_on(member, async |session| session.scan(&known).await).await;
        workload.kernel.reports().end_operation(begun, pairs.is_ok());
        let pairs = pairs?;

        // The scan itself can make the member evict keys.
        if status.evicted_keys > 0 {
            self.status_of(member).await?;
        }
        Ok(Some(Scan { member: member.into(), status, pairs, began, number }))
    }
}
