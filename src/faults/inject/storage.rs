//! Faults on disks, cached blocks and under-stores.

use crate::base::Stream;
use crate::deployment::cluster::block_files;
use crate::faults::part::{Meter, Part};
use crate::faults::{Begun, Site, Strike};
use crate::oracle::Damage;
use crate::scenario::fault::{BitRot, DiskCall, DiskError, Overwrite, Pause, StoreFails};
use crate::world::disk::{self, DiskFault, Pages};

pub fn disk_full(_: &Pause, strike: &mut Strike<'_>) -> Begun {
    Begun::later("writes refused", strike.on_disks(|| DiskFault::Full { free: 0 }))
}

pub fn disk_error(disk: &DiskError, strike: &mut Strike<'_>) -> Begun {
    let fault = || {
        let odds = disk::Odds { num: disk.odds.num, den: disk.odds.den, limit: u64::MAX };
        let under = String::new();
        match disk.on {
            DiskCall::Read => DiskFault::ReadError { under, odds },
            DiskCall::Write => DiskFault::WriteError { under, odds },
            // As ext4 since Linux 4.13: the pages are marked clean, and what they held is lost.
            DiskCall::Sync => DiskFault::SyncError { under, odds, pages: Pages::Lost },
        }
    };
    Begun::later("calls failed", strike.on_disks(fault))
}

pub fn disk_stall(_: &Pause, strike: &mut Strike<'_>) -> Begun {
    Begun::later("calls stalled", strike.on_disks(|| DiskFault::Stall))
}

pub fn store_fails(store: &StoreFails, strike: &mut Strike<'_>) -> Begun {
    let (number, how, site) = (strike.number, (store.answers, store.odds), &mut strike.site);
    let parts = strike.members.iter().filter_map(|&member| {
        let server = site.cluster.programs().server(&site.cluster.members[member].plan.name)?.clone();
        let counted = server.clone();
        let meter = Meter::new(site.lab, move |_| counted.spoiled());
        site.faults.doors.spoil(&server, member, number, how);
        let end = move |site: &mut Site<'_>| {
            site.faults.doors.mend(&server, member, number);
            0
        };
        Some(Part::new(member, end).metered(meter))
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
