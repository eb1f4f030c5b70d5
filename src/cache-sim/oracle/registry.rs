//! The list of oracles. A new one is a file beside this one and a line in [`REGISTRY`].

use super::coverage::Reason;
use super::evidence::{Run, Window};
use super::history::Call;
use super::judge::{Finding, Oracle};
use super::observer::Observer;
use super::record::RunRecord;
use super::tally::{Tally, alone};
use super::violation::Violation;
use super::{
    agreement, api_objects, bytes, client_errors, converge, copies, corruption, durability, evicted, identity,
    incarnations, leadership, linearizable, liveness, meta, once, programs, restore, rows, secrets, shared_store,
    store_keeps, stored,
};

#[rustfmt::skip]
pub(super) const REGISTRY: &[Entry] = &[
    oracle("S1", "metadata operations are linearizable", linearizable::check).required().per_incarnation().with(linearizability),
    oracle("S2", "acknowledged writes are durable", durability::check).per_incarnation().needs_scan().with(durable),
    oracle("S3", "nothing is resurrected or applied twice", once::check).per_incarnation().needs_scan(),
    oracle("S4", "at most one leader per term", leadership::check).required().per_incarnation(),
    oracle("S5", "logs and states agree", agreement::check).per_incarnation(),
    oracle("S6", "restored state is a prefix of the log", restore::check).with(|of| restore::tally(of.run)),
    oracle("S7", "reads return one valid version", bytes::check).per_incarnation().with(|of| of.each(bytes::tally)),
    oracle("S9", "the last copy is never evicted", evicted::check).needs_scan().with(evictions),
    oracle("S10", "corruption is never served", corruption::check),
    oracle("S11", "one process per pod, one writer per disk", identity::check).with(|of| identity::tally(of.run)),
    oracle("S12", "status fields are accurate in time", rows::check).with(|of| rows::tally(of.run)),
    oracle("S13", "secrets are not exposed", secrets::check),
    oracle("S14", "workload invariants hold", programs::check).needs_scan().with(|of| workloads(of).and(shared_store::reads(of.run))),
    oracle("S15", "under-store files are visible", stored::check).needs_scan().with(|of| stored::tally(of.run).and(shared_store::visible(of.run))),
    observer::<api_objects::ApiObjects>("S16", "API objects keep their invariants"),
    oracle("S17", "the under-store keeps its data", |_| Finding::default()).with(|of| store_keeps::tally(of.run).and(shared_store::kept(of.run))),
    oracle("L1", "a leader is elected in time", liveness::leader).with(|of| liveness::tally_leader(of.run)),
    oracle("L2", "every operation completes", liveness::completion).with(|of| liveness::tally_completion(of.run)),
    oracle("L3", "the cluster converges", |record| alone(record, converges)).with(|of| converges(of.run)),
    oracle("L4", "no unexplained process exit", |record| alone(record, liveness::tally_exits)).with(|of| liveness::tally_exits(of.run)),
    oracle("L5", "no deadlock", liveness::deadlock),
    oracle("L6", "resources return to their baseline", converge::resources),
    oracle("M1", "the same seed gives the same trace", meta::determinism),
    oracle("M2", "every fault has an effect", meta::effects).with(|of| meta::tally_effects(of.run)),
    oracle("M3", "`expect` steps are met", meta::expectations).with(|of| meta::tally_expectations(of.run)),
];

/// The oracles, in the order of reports.
pub const ORACLES: &[Oracle] = &{
    let mut all = [const { Oracle { ..REGISTRY[0].oracle } }; REGISTRY.len()];
    let mut index = 0;
    while index < all.len() {
        all[index] = Oracle { ..REGISTRY[index].oracle };
        index += 1;
    }
    all
};

pub(super) struct Entry {
    pub oracle: Oracle,
    /// Without the final scan it counts a skip.
    pub needs_scan: bool,
    tally: Option<fn(&Context<'_>) -> Tally>,
    pub observer: Option<fn() -> Box<dyn Observer>>,
}

/// What an oracle may use.
pub(super) struct Context<'a> {
    pub run: Run<'a>,
    pub incarnations: &'a [(Window, RunRecord)],
    /// The violations of the oracles before it.
    pub found: &'a [Violation],
}

impl Context<'_> {
    /// Checks each cluster incarnation alone.
    fn each(&self, oracle: impl Fn(Run<'_>) -> Tally) -> Tally {
        let tallies = self.incarnations.iter().map(|(span, record)| oracle(Run { record, span: *span, ..self.run }));
        tallies.fold(Tally::default(), Tally::and)
    }
}

const fn oracle(id: &'static str, promise: &'static str, check: fn(&RunRecord) -> Finding) -> Entry {
    let oracle = Oracle { id, promise, must_check: false, of_one_cache: false, check };
    Entry { oracle, needs_scan: false, tally: None, observer: None }
}

/// An oracle that checks while the run goes on.
const fn observer<O: Observer + Default + 'static>(id: &'static str, promise: &'static str) -> Entry {
    Entry { observer: Some(|| Box::new(O::default())), ..oracle(id, promise, |_| Finding::default()) }
}

impl Entry {
    /// A run that gives it nothing to check is vacuous.
    const fn required(mut self) -> Self {
        self.oracle.must_check = true;
        self
    }

    const fn per_incarnation(mut self) -> Self {
        self.oracle.of_one_cache = true;
        self
    }

    const fn needs_scan(self) -> Self {
        Self { needs_scan: true, ..self }
    }

    /// The check for a run that has a ledger and other evidence, in place of the one for a bare record.
    const fn with(self, tally: fn(&Context<'_>) -> Tally) -> Self {
        Self { tally: Some(tally), ..self }
    }

    pub fn tally(&self, of: &Context<'_>) -> Tally {
        if let Some((_, finding)) = of.run.evidence.observed.iter().find(|(id, _)| *id == self.oracle.id) {
            return finding.clone().into();
        }
        match self.tally {
            Some(tally) => tally(of),
            None if self.oracle.of_one_cache => of.each(|run| (self.oracle.check)(run.record).into()),
            None => (self.oracle.check)(of.run.record).into(),
        }
    }
}

fn linearizability(of: &Context<'_>) -> Tally {
    let mut tally = of.each(linearizable::tally);
    let of_metadata = of.run.history.iter().filter(|op| !matches!(op.call, Call::Read { .. }));
    let straddling = of_metadata.filter(|op| incarnations::is_ambiguous(op, of.run)).count();
    tally.skip_many(Reason::NoReference, straddling);
    tally.operations.of += straddling as u64;
    tally
}

fn workloads(of: &Context<'_>) -> Tally {
    let mut tally = client_errors::tally(of.run).and(programs::check(of.run.record).into());
    for wrong in &of.run.evidence.claims {
        tally.check(wrong.clone().map(|seen| Violation::SuccessWithoutEffect { seen }));
    }
    tally
}

fn durable(of: &Context<'_>) -> Tally {
    let mut tally = of.each(|run| durability::names(run.record).into()).and(copies::tally(of.run));
    for broken in &of.run.evidence.promises {
        tally.check(broken.clone().map(|seen| Violation::NotDurable { seen }));
    }
    tally
}

fn evictions(of: &Context<'_>) -> Tally {
    let lost = |file: &str| {
        of.found.iter().any(|found| matches!(found, Violation::LostAckedBytes { path, .. } if path == file))
    };
    evicted::among(of.run.record, lost).into()
}

/// The cluster, and on Kubernetes every object.
fn converges(run: Run<'_>) -> Tally {
    liveness::tally_recovery(run).and(converge::tally(run))
}
