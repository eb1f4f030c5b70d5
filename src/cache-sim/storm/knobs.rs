//! Knobs of the cache and the world, within what is legal: above all those that make rare things common.
//!
//! What the file sets stays as it is. Most knobs are turned in one of two storms, each by itself.

use serde_json::json;
use stormglass_kube::quantity::Quantity;
use stormglass_planted::thresholds::Threshold;

use super::chance;
use crate::base::{Seed, Stream};
use crate::scenario::params::Schedule;
use crate::scenario::params::{
    ClientParameters, MasterParameters, Parameters, RaftParameters, WorkerParameters, ZooKeeperParameters,
};
use crate::scenario::program::Program;
use crate::scenario::workload::{Mix, SizeRange, Workload};
use crate::scenario::{LowThreshold, Span, SpanRange, Spec, check};

/// One knob: its place, and what turns it if the file has not.
type Knob = (&'static str, fn(&mut Spec, &mut Stream));

const KNOBS: &[Knob] = &[
    ("raft.timing", timing),
    ("raft.snapshots", snapshots),
    ("raft.segments", |spec, dice| {
        let own = &mut spec.parameters.raft.segment_size;
        turn(own, RaftParameters::default().segment_size, dice, &[4, 4, 16, 256].map(kibi));
    }),
    ("zookeeper.sessions", |spec, dice| {
        if spec.tachyon.is_some() {
            let own = &mut spec.parameters.zookeeper.session_timeout;
            turn(own, ZooKeeperParameters::default().session_timeout, dice, &[4, 6, 10].map(Span::secs));
        }
    }),
    ("master.blocks", |spec, dice| {
        let own = &mut spec.parameters.master.block_size;
        turn(own, MasterParameters::default().block_size, dice, &[4, 64, 1024].map(kibi));
    }),
    ("master.lost_workers", |spec, dice| {
        let own = &mut spec.parameters.master.worker_timeout;
        turn(own, MasterParameters::default().worker_timeout, dice, &[10, 10, 30, 60].map(Span::secs));
    }),
    ("worker.heartbeat", |spec, dice| {
        let own = &mut spec.parameters.worker.heartbeat;
        turn(own, WorkerParameters::default().heartbeat, dice, &[3, 8].map(Span::secs));
    }),
    ("client.attributes", |spec, dice| {
        let own = &mut spec.parameters.client.attribute_cache;
        turn(own, ClientParameters::default().attribute_cache, dice, &[1, 10].map(Span::secs));
    }),
    ("client.retries", |spec, dice| {
        // Few faults outlast two minutes of retries, so clients would seldom see an error.
        let usual = ClientParameters::default().retry_budget;
        turn(&mut spec.parameters.client.retry_budget, usual, dice, &[Span::secs(10), Span::secs(30)]);
    }),
    ("schedule", |spec, dice| {
        if dice.ratio(1, 8) {
            spec.parameters.schedule = Schedule::Fifo;
        }
    }),
    ("clock", |spec, dice| {
        // Nodes of Kubernetes have NTP, and Fluid compares the times of two of them to see whether a master lost its mounts.
        let offsets = if spec.kubernetes.is_some() { [0, 50, 500] } else { [0, 500, 60_000] };
        let (own, before) = (&mut spec.parameters.clock, Parameters::default().clock);
        turn(&mut own.offset, before.offset, dice, &offsets.map(Span::millis));
        turn(&mut own.drift_ppm, before.drift_ppm, dice, &[0, 500, 10_000]);
    }),
    ("fluid.fuse_recovery", |spec, dice| {
        if let Some(kubernetes) = &mut spec.kubernetes {
            turn(&mut kubernetes.fuse_recovery, false, dice, &[true]);
        }
    }),
    ("disk", |spec, dice| {
        let range = |min, max| SpanRange { min: Span::millis(min), max: Span::millis(max) };
        turn(&mut spec.parameters.disk.sync, Parameters::default().disk.sync, dice, &[range(2, 30), range(10, 200)]);
    }),
    ("thresholds", |spec, dice| {
        let own = &mut spec.parameters.low_thresholds;
        if own.is_empty() {
            *own = Threshold::ALL.iter().filter(|_| dice.ratio(1, 2)).copied().map(LowThreshold).collect();
        }
    }),
    ("load.lasting", lasting),
    ("load.clients", |spec, dice| {
        let own = &mut spec.workload.clients;
        let pause = SpanRange { min: Span::millis(20), max: Span::millis(700) };
        turn(&mut spec.workload.think_time, Workload::default().think_time, dice, &[pause]);
        turn(own, Workload::default().clients, dice, &[1, 2, 5, 8]);
    }),
    ("load.programs", |spec, dice| {
        // Without clients there may be no mounts either.
        let load = &mut spec.workload;
        if load.has_clients() && load.programs.is_empty() {
            let drawn = |program: &Program| match program {
                Program::Mix | Program::Jobs => false,
                Program::Reads | Program::Writes => dice.ratio(1, 12),
                Program::Edits => dice.ratio(1, 2),
                Program::Reuses => dice.ratio(1, 5),
                _ => dice.ratio(1, 3),
            };
            load.programs = Program::ALL.into_iter().filter(drawn).collect();
        }
    }),
    ("load.jobs", |spec, _| {
        // Of the caches only Tachyon has them.
        if spec.tachyon.is_some() && spec.workload.has_clients() && !spec.workload.programs.contains(&Program::Jobs) {
            spec.workload.programs.push(Program::Jobs);
        }
    }),
    ("load.paths", |spec, dice| turn(&mut spec.workload.paths, Workload::default().paths, dice, &[3, 6, 30, 80])),
    ("load.mix", mix),
    ("load.sizes", |spec, dice| {
        let files = SizeRange { min: Quantity::bytes(0), max: kibi(*dice.pick(&[1, 300]).unwrap_or(&1)) };
        turn(&mut spec.workload.file_size, Workload::default().file_size, dice, &[files]);
    }),
];

/// These are turned in three of four storms. With their defaults, a storm is too short for much to happen to the journal, or to lose a worker.
const OFTEN: [&str; 3] = ["raft.snapshots", "raft.segments", "master.lost_workers"];

/// A file of a varied store has so many blocks at most.
const STORED_BLOCKS: u64 = 24;

/// A file that clients write has so many blocks at most.
const BLOCKS: u64 = 8;

/// Turns the knobs of a storm.
pub fn draw(spec: &mut Spec, seed: Seed) {
    let written_block_size = spec.parameters.master.block_size.get();
    for (place, turn) in KNOBS {
        let mut dice = chance(seed, place, 0);
        if dice.ratio(1, 2) || OFTEN.contains(place) && dice.ratio(1, 2) {
            unless_written(spec, |spec| turn(spec, &mut dice));
        }
    }
    // A drawn mix may delete every file that it writes.
    let must_keep_files = spec.storm.as_ref().is_some_and(|storm| storm.coverage.runs > 0)
        && spec.workload.clients > 0
        && spec.workload.mix.create > 0;
    if must_keep_files && !spec.workload.programs.contains(&Program::Rewrites) {
        unless_written(spec, |spec| spec.workload.programs.push(Program::Rewrites));
    }
    // `copies` reads stored files of a megabyte. In the smallest blocks, that can make one storm take a minute.
    if spec.workload.programs.contains(&Program::Copies) && spec.parameters.master.block_size == kibi(4) {
        unless_written(spec, |spec| spec.parameters.master.block_size = kibi(64));
    }
    // Files of a hundred tiny blocks take half of a hunt's time, and find no more than files of a few.
    let most = spec.parameters.master.block_size.get() * BLOCKS;
    let sizes = &spec.workload.file_size;
    if sizes.max.get() > most && sizes.min.get() <= most {
        unless_written(spec, |spec| spec.workload.file_size.max = Quantity::bytes(most));
    }
    if spec.parameters.master.block_size.get() != written_block_size {
        shorten_stored_files(spec);
    }
}

/// Reading a megabyte in tiny blocks, cold and warm, would take most of a storm's time.
fn shorten_stored_files(spec: &mut Spec) {
    let most = spec.parameters.master.block_size.get() * STORED_BLOCKS;
    if !spec.storm.as_ref().is_some_and(|storm| storm.vary.stored_files) {
        return;
    }

    for file in spec.under_stores.iter_mut().flat_map(|store| &mut store.files) {
        if file.size.get() > most {
            // Its last block stays a partial one.
            file.size = Quantity::bytes(most / 2 + file.size.get() % (most / 2));
        }
    }
}

/// Makes a change, unless it replaces a value that the user wrote, or does not fit one.
pub(super) fn unless_written(spec: &mut Spec, change: impl FnOnce(&mut Spec)) {
    let knobs =
        |spec: &Spec| json!({"parameters": spec.parameters, "workload": spec.workload, "kubernetes": spec.kubernetes});
    let mut changed = spec.clone();
    change(&mut changed);
    let (before, after) = (knobs(spec), knobs(&changed));
    let mut written = spec.storm.iter().flat_map(|storm| &storm.vary.written);
    if written.all(|own| before.pointer(own) == after.pointer(own)) && check::parameters(&changed.parameters).is_empty()
    {
        *spec = changed;
    }
}

fn kibi(count: u64) -> Quantity {
    Quantity::bytes(count << 10)
}

/// One of `others`, if the file left it at `usual`.
fn turn<T: PartialEq + Clone>(own: &mut T, usual: T, dice: &mut Stream, others: &[T]) {
    if let (true, Some(other)) = (*own == usual, dice.pick(others)) {
        own.clone_from(other);
    }
}

/// Elections within seconds: more of them in the same time.
fn timing(spec: &mut Spec, dice: &mut Stream) {
    let (own, usual) = (&mut spec.parameters.raft, RaftParameters::default());
    if (own.heartbeat, own.election_timeout) == (usual.heartbeat, usual.election_timeout) {
        let beat = 200 << dice.below(4);
        own.heartbeat = Span::millis(beat);
        own.election_timeout = SpanRange { min: Span::millis(beat * 3), max: Span::millis(beat * 6) };
    }
}

/// Snapshots all the time, and little kept behind them, so that followers need them.
fn snapshots(spec: &mut Spec, dice: &mut Stream) {
    let (own, usual) = (&mut spec.parameters.raft, RaftParameters::default());
    turn(&mut own.snapshot_every, usual.snapshot_every, dice, &[20, 60]);
    turn(&mut own.keep_entries, usual.keep_entries, dice, &[0, 5]);
}

/// Nothing that comes later hides what a crash took: much is made, at new places, and stays.
fn lasting(spec: &mut Spec, dice: &mut Stream) {
    let (own, usual) = (&mut spec.workload, Workload::default());
    if dice.ratio(1, 2) && (&own.mix, own.paths, own.think_time) == (&usual.mix, usual.paths, usual.think_time) {
        own.mix = Mix { mkdir: 3, create: 8, rename: 0, delete: 0, list: 0, stat: 0, read: 2 };
        own.paths = 1_000;
        own.think_time = SpanRange { min: Span::millis(50), max: Span::millis(400) };
    }
}

/// Some kinds of operation are left out.
fn mix(spec: &mut Spec, dice: &mut Stream) {
    if spec.workload.mix != Mix::default() {
        return;
    }
    let mut weight = |usual: u32| usual * dice.below(3) as u32;
    let usual = Mix::default();
    let mix = Mix {
        mkdir: weight(usual.mkdir),
        // Without files there is little to do for anybody.
        create: usual.create + weight(usual.create),
        rename: weight(usual.rename),
        delete: weight(usual.delete),
        list: weight(usual.list),
        stat: weight(usual.stat),
        read: weight(usual.read),
    };
    spec.workload.mix = mix;
}
