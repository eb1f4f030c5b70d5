//! What the runner needs of a system under test: the simulated cache, or real processes.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::{End, Runner};
use crate::base::SimTime;
use crate::deployment::cluster::Member;
use crate::scenario::{Fault, Moment, Run};
use crate::trace::Kind;
use crate::workload::Recorder;
use crate::world::lab::Lab;

/// A system keeps the runner's `cluster` up to date: which members run, and what the masters report.
pub(crate) trait System: Sized {
    /// A client that asks for changes.
    type Probe;

    fn now(&self) -> SimTime;
    /// What its clients saw.
    fn recorder(&self) -> &Recorder;
    /// None if its processes are real.
    fn lab(&self) -> Option<&Lab> {
        None
    }
    /// Adds a line to its trace, if it has one.
    fn trace(&self, what: &'static str, text: String) {
        self.lab().inspect(|lab| lab.world.record(None, Kind::Harness { what, text }));
    }

    /// Whether progress and the page show a member. One that the system never runs would look down.
    fn shows(&self, _member: &Member) -> bool {
        true
    }

    /// Starts the cluster, and waits until it serves.
    fn boot(runner: &mut Runner<'_, Self>) -> Result<(), End>;
    /// Starts the clients, and runs the steps.
    fn under_load(runner: &mut Runner<'_, Self>) -> Result<(), End>;
    /// Ends the faults, waits for the recovery, and collects the final state.
    fn heal_and_recover(runner: &mut Runner<'_, Self>) -> Result<(), End>;
    /// Lets time pass, and calls [`Runner::follow_leader`] and [`Runner::follow_service`] meanwhile.
    fn advance(runner: &mut Runner<'_, Self>, until: SimTime) -> Result<(), End>;

    /// Injects the fault of a step.
    fn strike(runner: &mut Runner<'_, Self>, fault: &Fault);
    fn await_moment(runner: &mut Runner<'_, Self>, moment: &Moment) -> Result<(), End>;
    /// Runs a command, and calls [`Runner::show_screen`].
    fn command(runner: &mut Runner<'_, Self>, run: &Run) -> Result<(), End>;
    /// None if no host can run it.
    fn probe(runner: &Runner<'_, Self>) -> Option<Self::Probe>;
    fn end_probe(&self, probe: Self::Probe);

    /// Called before a fault that follows a `wait`. It may take a short time.
    fn lead_up_to_fault(_: &mut Runner<'_, Self>) -> Result<(), End> {
        Ok(())
    }
    /// Called between the slices of time in which a command runs.
    fn while_typing(_: &mut Runner<'_, Self>) {}
    /// A phase has ended.
    fn left_phase(_: &mut Runner<'_, Self>) {}
    /// A step has begun to wait for a moment.
    fn seeks_moment(&self) {}
    /// From now on, time passes only while this flag is not set.
    fn stop_with(&mut self, _stop: Arc<AtomicBool>) {}
    /// A command of a storm's plan has failed, or one of its moments has not come.
    fn missed_step(&mut self) {}
}
