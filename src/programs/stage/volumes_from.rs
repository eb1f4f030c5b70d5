//! Turns `volumes_from` into mounts. It needs the images, because a container lends the `VOLUME`s of its image too.

use stormglass_kernel::runtime;

use crate::deployment::compose::{Container, Mount, Source};
use crate::images::Images;

/// The containers, each with the mounts that it takes from others.
pub fn resolved(containers: &[Container], images: &Images) -> Vec<Container> {
    let mut all = containers.to_vec();
    for index in 0..all.len() {
        borrow_mounts(&mut all, index, images);
    }
    all
}

fn borrow_mounts(all: &mut [Container], borrower: usize, images: &Images) {
    // A container's own mounts count first, and then those of the later lender.
    for lender in std::mem::take(&mut all[borrower].volumes_from).into_iter().rev() {
        let Some(index) = all.iter().position(|other| other.service == lender) else { continue };

        // It lends what it has borrowed, too.
        borrow_mounts(all, index, images);
        name_volumes(&mut all[index], images);

        for (target, mount) in all[index].mounts.clone() {
            let is_own_tmpfs = matches!(&mount.source, Source::Memory(tmpfs) if tmpfs.name.is_none());
            if !is_own_tmpfs {
                all[borrower].mounts.entry(target).or_insert(mount);
            }
        }
    }
}

/// Gives each anonymous volume a name, under which another container can mount it.
fn name_volumes(container: &mut Container, images: &Images) {
    for target in &runtime::config(&images.named[&container.image]).volumes {
        let anonymous = Mount { source: Source::Volume { name: None, copies_image: true }, is_read_only: false };
        container.mounts.entry(target.trim_end_matches('/').into()).or_insert(anonymous);
    }

    for (target, mount) in &mut container.mounts {
        if let Source::Volume { name: name @ None, .. } = &mut mount.source {
            *name = Some(format!("{}:{target}", container.host));
        }
    }
}
