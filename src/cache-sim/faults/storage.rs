//! Faults on cached blocks and under-stores.

use super::site::part;
use super::{Begun, Site, Strike};
use crate::base::Stream;
use crate::deployment::cluster::block_files;
use crate::harness::inject::Meter;
use crate::oracle::Damage;
use crate::scenario::fault::{BitRot, Overwrite, StoreFails};

pub fn store_fails(store: &StoreFails, strike: &mut Strike<'_>) -> Begun {
    let (number, how, site) = (strike.number, (store.answers, store.odds), &mut strike.site);
    let parts = strike.members.iter().filter_map(|&member| {
        let server = site.cluster.programs().server(&site.cluster.members[member].plan.name)?.clone();
        let counted = server.clone();
        let meter = Meter::new(site.lab, move |_| counted.spoiled());
        site.faults.stores.push(member, number, how);
        server.answer(Some(how));
        let end = move |site: &mut Site<'_>| {
            site.faults.stores.end(&member, number).into_iter().for_each(|now| server.answer(now))
        };
        Some(part(member, end).metered(meter))
    });
    Begun::later("answers spoiled", parts.collect())
}

pub fn overwrite(overwrite: &Overwrite, strike: &mut Strike<'_>) -> Begun {
    let (cluster, chance) = (&*strike.site.cluster, &mut *strike.chance);
    let mut replaced = 0;
    for &member in strike.members {
        if let Some(server) = cluster.programs().server(&cluster.members[member].plan.name) {
            replaced += server.overwrite(overwrite.files, chance);
        } else if let Some(directory) = &cluster.directory {
            replaced += directory.open(strike.site.lab).overwrite(overwrite.files, chance);
        }
    }
    Begun::at_once("files replaced", replaced)
}

pub fn bit_rot(rot: &BitRot, strike: &mut Strike<'_>) -> Begun {
    let (site, chance) = (&mut strike.site, &mut *strike.chance);
    let damage = strike.members.iter().flat_map(|&m| damage(site, m, rot.blocks, chance));
    let damage: Vec<Damage> = damage.collect();
    let blocks = damage.len() as u64;
    site.faults.rotten.extend(damage.iter().map(|damage| damage.block.file()));
    site.faults.damage.extend(damage);
    Begun::at_once("blocks damaged", blocks)
}

/// Flips one bit in each of up to `most` cached blocks of a member (in all of them if not given). Gives what was damaged.
fn damage(site: &Site<'_>, member: usize, most: Option<u32>, chance: &mut Stream) -> Vec<Damage> {
    let mut files = block_files(site.lab, site.cluster, member);
    chance.shuffle(&mut files);
    files.truncate(most.map_or(usize::MAX, |n| n as usize));
    let mut damaged = Vec::new();
    for file in files {
        let offset = chance.range(file.payload.start..=file.payload.end.saturating_sub(1));
        let bit = 1 << chance.below(8);
        if site.lab.disks.rot(file.disk, &file.path, offset, bit).is_ok() {
            let worker = site.cluster.members[member].plan.name.clone();
            damaged.push(Damage { worker, block: file.block, at: site.lab.now() });
        }
    }
    damaged
}
