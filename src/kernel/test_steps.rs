//! The steps of a Rust test that need the kernel. A scenario file has a stage of its own for them.

use std::cell::RefCell;
use std::collections::BTreeMap;

use stormglass_lab::__private::{Act, Detail, Words};
use stormglass_lab::Sim;
use stormglass_lab::sim::mistake;

use crate::Executable;
use crate::damage::{self, Site};
use crate::linux::Kernel;
use crate::settings::Settings;

/// The executable that each server of the test runs at its next start.
#[derive(Default)]
pub struct Servers(RefCell<BTreeMap<String, Executable>>);

impl Servers {
    pub(crate) fn set(&self, host: &str, executable: Executable) {
        self.0.borrow_mut().insert(host.into(), executable);
    }

    pub(crate) fn get(&self, host: &str) -> Option<Executable> {
        self.0.borrow().get(host).cloned()
    }
}

/// Returns false for a step that the lab or a cluster must carry out.
pub(crate) fn carry_out(sim: &Sim, act: &mut Act) -> bool {
    let Ok(kernel) = Kernel::of(sim) else { return false };
    let host = act.target.clone();

    match (&act.detail, kernel.servers.get(&host)) {
        (Detail::FlipBit(_) | Detail::Truncate(_), _) => damage_file(sim, &host, act),
        (Detail::OutOfMemory {}, Some(_)) => _ = run_out_of_memory(sim, &host),
        (Detail::Run { within: Some(_), .. }, _) => {
            mistake("a test waits for `run` as for its other clients; leave out `within`")
        }
        (Detail::Run { command, may_fail, .. }, Some(server)) => start_command(sim, &host, server, command, *may_fail),
        (Detail::UpgradeImage { image }, Some(server)) => {
            let Some(upgraded) = server.upgraded_to(image) else {
                mistake(&format!("`{host}` has no image `{image}`; name one with `Executable::image_for_upgrade`"));
            };
            kernel.servers.set(&host, upgraded);
            sim.restart_as("upgrade_image", &host).lasts(act.lasting.unwrap_or_default().0);
        }
        _ => return false,
    }
    true
}

fn damage_file(sim: &Sim, host: &str, act: &mut Act) {
    if !sim.host_names().iter().any(|name| name == host) {
        mistake(&format!("there is no host `{host}` for `{}`", act.kind.name));
    }
    damage::carry_out(sim, Some(Site { host, settings: &Settings::default() }), act);
}

/// Carries out `out_of_memory` on a host whose server is an executable. Returns whether it has killed a process.
pub fn run_out_of_memory(sim: &Sim, host: &str) -> bool {
    let has_killed = Kernel::of(sim).is_ok_and(|kernel| kernel.run_out_of_memory(sim.machine(host).0));
    if has_killed {
        sim.note_out_of_memory(host);
    } else {
        sim.note_miss(format!("no server ran on `{host}`, so `out_of_memory` killed nothing"));
    }
    has_killed
}

fn start_command(sim: &Sim, host: &str, server: Executable, command: &Words, may_fail: bool) {
    if sim.power_losses(host).1 {
        return sim.note_miss(format!("`{host}` had no power"));
    }
    sim.fault("run", &[host], |_| 1).end();

    let mut settings = server.into_settings();
    settings.args = match command {
        Words::Text(text) => vec!["sh".into(), "-c".into(), text.clone()],
        Words::List(words) => words.clone(),
    };

    let process = Executable::from(settings).client(sim);
    sim.await_command(host, async move {
        let result = process.await.map_err(|why| format!("the command of `run` failed: {why}"));
        if may_fail { Ok(()) } else { result }
    });
}
