//! The paths of a plan. They start at the top of the checkout that the plan was found in, so it replays in another one.

use std::path::{Path, PathBuf};

use super::{Scenario, Text, tidy};

/// The top of the checkout that has both a scenario's folder and the working directory.
fn root_of(folder: &Path) -> Option<PathBuf> {
    let here = std::env::current_dir().ok()?;

    let repository = folder.ancestors().find(|above| above.join(".git").exists()).filter(|top| here.starts_with(top));
    let outer = [&*here, folder].into_iter().find(|outer| here.starts_with(outer) && folder.starts_with(outer));

    // All files of the machine are below `/`.
    repository.or(outer).filter(|root| root.parent().is_some()).map(Path::to_owned)
}

/// Where a checkout may be: at or above the working directory, or above the plan.
fn candidates(folder: &Path) -> Vec<PathBuf> {
    let here = std::env::current_dir().unwrap_or_default();
    here.ancestors().chain(folder.ancestors()).map(Path::to_owned).collect()
}

/// A plan of an older release has absolute paths. This is the longest end of such a path that exists in another checkout.
fn relocated(path: &Path, folder: &Path) -> Option<PathBuf> {
    let roots = candidates(folder);
    let mut ends = (1..path.components().count()).map(|skipped| PathBuf::from_iter(path.components().skip(skipped)));

    ends.find_map(|end| {
        roots.iter().filter(|root| root.parent().is_some()).map(|root| root.join(&end)).find(|own| own.exists())
    })
}

impl Scenario {
    /// The files of this machine that it takes from any place.
    fn sources_mut(&mut self) -> Vec<&mut PathBuf> {
        let of_images = self.image.iter_mut().chain(self.images.values_mut()).flat_map(|image| image.sources_mut());
        let of_compose = self.compose.iter_mut().flat_map(|compose| compose.paths_mut());
        let of_manifests = self.manifests.iter_mut().flat_map(|manifests| manifests.paths_mut());
        let of_plane = self.control_plane.iter_mut().flat_map(|plane| plane.paths_mut());
        let of_tests = self.tests.iter_mut().flat_map(|tests| &mut tests.copy);

        let programs = [&mut self.servers, &mut self.setup, &mut self.clients, &mut self.checks].into_iter().flatten();
        let texts = programs.flat_map(|program| program.files.values_mut()).chain(self.files.values_mut());
        let of_texts = texts.filter_map(Text::path_mut);

        of_images.chain(of_compose).chain(of_manifests).chain(of_plane).chain(of_tests).chain(of_texts).collect()
    }

    /// The paths below a folder that images have at the same place as this machine, without that folder.
    fn fixed_paths_below(&self, root: &Path) -> Vec<PathBuf> {
        let all = self.image.iter().chain(self.images.values()).flat_map(|image| image.fixed_paths());
        all.filter_map(|path| Some(path.strip_prefix(root).ok()?.to_owned())).collect()
    }

    /// Makes every path absolute. `folder` has the scenario's file.
    pub(super) fn resolve_paths(&mut self, folder: &Path) {
        let folder = tidy(folder);
        let recorded_root = self.root.take().map(|root| tidy(&folder.join(root)));
        let root = recorded_root.map(|recorded| self.follow_checkout(&recorded, &folder));
        let base = root.as_deref().unwrap_or(&folder);

        for image in self.image.iter_mut().chain(self.images.values_mut()) {
            image.resolve(base);
        }

        let is_plan = self.is_plan() || self.inputs.is_some();
        for path in self.sources_mut() {
            *path = base.join(&path);

            // Beyond a symbolic link, `..` may lead elsewhere.
            if tidy(path).canonicalize().ok() == path.canonicalize().ok() {
                *path = tidy(path);
            }
            if is_plan
                && !path.exists()
                && let Some(found) = relocated(path, &folder)
            {
                *path = found;
            }
        }
        self.root = root.or_else(|| root_of(&folder));
    }

    /// The top of the checkout in which a plan is replayed.
    fn follow_checkout(&mut self, recorded: &Path, folder: &Path) -> PathBuf {
        let mut needed = self.fixed_paths_below(recorded);
        needed.extend(self.sources_mut().into_iter().filter(|path| path.is_relative()).map(|path| path.clone()));

        // A checkout may lie within the recorded one, as a worktree does.
        let here = std::env::current_dir().unwrap_or_default();
        let repository = here.ancestors().find(|above| above.join(".git").exists());
        let is_here = here.starts_with(recorded) && repository.is_none_or(|top| recorded.starts_with(top));

        let others = if is_here { Vec::new() } else { candidates(folder) };
        let is_within_repository = |root: &PathBuf| repository.is_none_or(|top| !top.starts_with(root) || top == root);
        let has_all = |root: &PathBuf| needed.iter().all(|path| root.join(path).exists());

        let Some(found) = others.into_iter().filter(is_within_repository).find(has_all) else {
            self.other_checkout = (!is_here).then(|| recorded.into());
            return recorded.into();
        };

        if found != recorded {
            for image in self.image.iter_mut().chain(self.images.values_mut()) {
                image.take_from_elsewhere(recorded, &found);
            }
        }
        found
    }

    /// The same scenario, with the paths below its checkout starting there.
    pub(crate) fn with_relative_paths(&self) -> Self {
        let mut own = self.clone();
        let Some(root) = own.root.take() else { return own };

        let mut is_used = !own.fixed_paths_below(&root).is_empty();
        for path in own.sources_mut() {
            if let Ok(relative) = path.strip_prefix(&root) {
                *path = if relative.as_os_str().is_empty() { ".".into() } else { relative.into() };
                is_used = true;
            }
        }

        own.root = is_used.then_some(root);
        own
    }
}
