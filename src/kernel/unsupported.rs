//! Stands in for the kernel on platforms where guests cannot run.

use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;

use stormglass_lab::Sim;
use stormglass_lab::base::{HostId, Seed};
use stormglass_lab::world::disk::FileId;
use stormglass_lab::world::engine::World;

use crate::Exit;
use crate::container::contacts::Contacts;
use crate::container::{ChildJudge, Container};
use crate::settings::Settings;

pub type MountList = ();

pub const ANTITHESIS_LIBRARY: &[u8] = &[];
pub const STOP_FAULTS_PROGRAM: &[u8] = &[];

#[derive(Default)]
pub struct Suspension(());

impl Suspension {
    pub const fn has_command(&self) -> bool {
        false
    }

    pub fn has_other_files(&self, _: &dyn crate::inspect::Inspector) -> bool {
        false
    }

    pub const fn offset_in(&self, _: &str) -> Option<u64> {
        None
    }
}

pub struct TimeStampTrap;

impl TimeStampTrap {
    pub const fn permit() -> Self {
        Self
    }
}

pub const fn claim_core() {}

pub const fn release_core() {}

pub const fn leave_reaper_behind() {}

/// No value of it exists. It has the fields that the code of all platforms uses.
pub struct Kernel {
    pub world: Rc<dyn World>,
    pub(crate) contacts: Contacts,
    pub(crate) child_judge: RefCell<Option<ChildJudge>>,
    pub(crate) servers: crate::test_steps::Servers,
    never: Infallible,
}

impl Kernel {
    pub fn follow_node_mounts(&self) {
        match self.never {}
    }

    pub fn of(_: &Sim) -> Result<Rc<Self>, String> {
        Err("guests need Linux 5.11 or later on x86-64, and a dynamically linked glibc".into())
    }

    pub fn connect_unix(&self, _: FileId) -> std::io::Result<Rc<dyn crate::agent::ByteStream>> {
        match self.never {}
    }

    pub fn renew_network(&self, _: HostId) {
        match self.never {}
    }

    pub fn run_out_of_memory(&self, _: HostId) -> bool {
        match self.never {}
    }

    pub fn output(&self, _: &str) -> String {
        match self.never {}
    }

    pub fn waits(&self, _: &str) -> Vec<crate::inspect::LongWait> {
        match self.never {}
    }

    pub fn set_container(&self, _: HostId, _: Rc<Container>) {
        match self.never {}
    }

    pub fn reports(&self) -> &crate::reports::Reports {
        match self.never {}
    }

    pub fn inspect(&self, _: HostId, _: Settings) -> Box<dyn crate::inspect::Inspector> {
        match self.never {}
    }

    pub fn agent(self: &Rc<Self>, _: Settings) -> Box<dyn crate::agent::Agent> {
        match self.never {}
    }

    pub fn listeners(&self, _: HostId) -> Vec<crate::inspect::Listener> {
        match self.never {}
    }

    pub fn ended_processes(&self, _: HostId) -> Vec<crate::inspect::EndedProcess> {
        match self.never {}
    }

    pub fn sees_a_mount(&self, _: HostId, _: &Settings) -> bool {
        match self.never {}
    }

    pub fn watch_output(&self, _: impl Fn(HostId, &str) + 'static) {
        match self.never {}
    }

    pub fn limit_real_time(&self, _: std::time::Duration) {
        match self.never {}
    }

    pub fn has_run_out_of_time(&self) -> bool {
        match self.never {}
    }

    pub fn keep_failed_processes(&self) {
        match self.never {}
    }

    pub fn reseed(&self, _: Seed) {
        match self.never {}
    }

    pub fn fork(&self) -> std::io::Result<Option<std::process::ExitStatus>> {
        match self.never {}
    }

    #[expect(clippy::disallowed_types, reason = "the input is a real pipe")]
    pub fn serve_copies(&self, _: impl Iterator<Item = String>, _: impl std::io::Write) -> std::fs::File {
        match self.never {}
    }

    pub async fn resume(self: Rc<Self>, _: Rc<Suspension>, _: Settings) -> Exit {
        match self.never {}
    }

    pub async fn execute(self: Rc<Self>, _: Settings) -> (Exit, bool) {
        match self.never {}
    }
}
