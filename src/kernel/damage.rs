//! The steps `flip_bit` and `truncate`: a disk that damages what it has stored.

use std::io;

use stormglass_lab::__private::{Act, Damage, Detail, masked};
use stormglass_lab::Sim;
use stormglass_lab::base::Stream;
use stormglass_lab::trace::Kind as Event;

use crate::container::Source;
use crate::inspect::Inspector;
use crate::linux::Kernel;
use crate::runtime::matches;
use crate::settings::Settings;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    FlipBit,
    Truncate,
}

/// Where a step looks for its file: on this host, as a program with these settings sees it.
pub struct Site<'a> {
    pub host: &'a str,
    pub settings: &'a Settings,
}

/// Without a pattern: the data on its volumes, or else any data on its disks.
fn candidates(settings: &Settings, inspector: &dyn Inspector, pattern: Option<&str>) -> Vec<String> {
    let fits = |(path, is_data): &(String, bool)| pattern.map_or(*is_data, |pattern| matches(pattern, path));
    let mut files = Vec::from_iter(inspector.files_on_disks().into_iter().filter(fits).map(|(path, _)| path));

    let is_on_volume = |path: &String| {
        let mount = settings.container.as_ref().and_then(|container| container.mount_of(path));
        mount.is_some_and(|(mount, _)| matches!(mount.source, Source::Disk(_)))
    };
    if pattern.is_none() && files.iter().any(is_on_volume) {
        files.retain(is_on_volume);
    }
    files
}

/// Damages a file, and completes the step with what was drawn. Returns that in words.
fn strike(
    inspector: &dyn Inspector,
    kind: Kind,
    path: &str,
    step: &mut Damage,
    rng: &mut Stream,
) -> io::Result<String> {
    let content = inspector.read(path)?;
    // Many logs are allocated ahead, and nobody reads their zeros.
    let used = content.iter().rposition(|byte| *byte != 0).map_or(content.len(), |last| last + 1) as u64;
    // Half of the damage is near the end, where recovery code takes it for a torn write.
    let span = if rng.ratio(1, 2) { used } else { used.min(256) };
    let drawn = used - 1 - rng.below(span);
    let offset = step.offset.get_or_insert(drawn as i64).rem_euclid(content.len() as i64) as u64;

    if masked(path) == path {
        step.file = Some(path.into());
    }
    if kind == Kind::Truncate {
        inspector.truncate(path, offset)?;
        return Ok(format!("{path} is cut from {} to {offset} bytes", content.len()));
    }

    let bit = *step.bit.get_or_insert(rng.below(8) as u8);
    inspector.flip(path, offset, 1 << bit)?;
    Ok(format!("{path} has bit {bit} of byte {offset} flipped"))
}

/// Carries out one of the two steps, and returns whether it has damaged a file. A target without a site has no files.
pub fn carry_out(sim: &Sim, site: Option<Site<'_>>, act: &mut Act) -> bool {
    let name = act.kind.name;
    let target = &act.target;
    let (kind, step) = match &mut act.detail {
        Detail::FlipBit(step) => (Kind::FlipBit, step),
        Detail::Truncate(step) => (Kind::Truncate, step),
        _ => return false,
    };
    let rng = &mut sim.chance(&format!("{name} {target} {:?}", sim.now()));

    let done = site.and_then(|Site { host, settings }| {
        let host = sim.machine(host).0;
        let inspector = Kernel::of(sim).ok()?.inspect(host, settings.clone());
        let files = candidates(settings, &*inspector, step.file.as_deref());
        let text = strike(&*inspector, kind, rng.pick(&files)?, step, rng).ok()?;
        Some((host, text))
    });
    let effects = done.is_some().into();
    sim.fault(name, &[target], move |_| effects).end();

    let Some((host, message)) = done else {
        if let Some(pattern) = &step.file {
            sim.note_miss(format!("`{name}` found no file {pattern} with content on the disks of `{target}`"));
        }
        return false;
    };
    sim.reporter().count("files damaged", 1);
    sim.lab().world.record(Some(host), Event::Log { level: "WARN", target: "damage".into(), message });
    true
}
