//! The secrets of a scenario's own programs. Reports mask them, and a plan refers to a file that has one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Serialize;
use stormglass_lab::harness::search::files::is_private;

use super::{Scenario, Text};
use crate::deployment::Secrets;

/// A file whose text must stay out of plans. A worker gets the text, as that of any other file.
#[derive(Clone, PartialEq, Serialize)]
#[serde(transparent)]
pub(crate) struct SecretFile {
    pub text: String,
    #[serde(skip)]
    path: PathBuf,
}

impl Text {
    /// The text that was read from `path`, for the file `target` of a host.
    pub(super) fn of_file(path: &Path, target: &str, text: String) -> Self {
        let mut found = Secrets::default();
        found.add_configuration(target, &text);
        found.add_configuration(&path.to_string_lossy(), &text);

        if is_private(path) || found.all().next().is_some() {
            Self::Secret(SecretFile { text, path: path.into() })
        } else {
            Self::Inline(text)
        }
    }

    /// The file that it names.
    pub(super) const fn path_mut(&mut self) -> Option<&mut PathBuf> {
        if let Self::From { from } = self { Some(from) } else { None }
    }
}

impl Scenario {
    /// The keys `files` of the scenario, of its programs and of its images.
    pub(super) fn files_mut(&mut self) -> Vec<&mut BTreeMap<String, Text>> {
        let programs = [&mut self.servers, &mut self.setup, &mut self.clients, &mut self.checks].into_iter().flatten();
        let images = self.image.iter_mut().chain(self.images.values_mut());

        let of_programs = programs.map(|program| &mut program.files);
        of_programs.chain(images.map(|image| &mut image.files)).chain([&mut self.files]).collect()
    }

    /// The same scenario, with the path of each secret file in place of its text.
    pub(super) fn without_secret_files(&self) -> Self {
        let mut own = self.clone();

        for text in own.files_mut().into_iter().flat_map(BTreeMap::values_mut) {
            if let Text::Secret(file) = text {
                *text = Text::From { from: file.path.clone() };
            }
        }
        own
    }

    /// A program may print its variables, its command and its files.
    pub(super) fn mask_secrets_of_programs(&mut self) {
        let mut secrets = std::mem::take(&mut self.deployment.secrets);
        add_settings(&mut secrets, &self.env, &self.files);

        for program in self.all_programs() {
            secrets.add_command(&program.command);
            add_settings(&mut secrets, &program.env, &program.files);
        }
        for image in self.image.iter().chain(self.images.values()) {
            add_settings(&mut secrets, &image.env, &image.files);
        }

        for host in self.hosts() {
            secrets.spare_name(host);
        }
        self.deployment.secrets = secrets;
    }
}

fn add_settings(secrets: &mut Secrets, variables: &BTreeMap<String, String>, files: &BTreeMap<String, Text>) {
    for (name, value) in variables {
        secrets.add_if_credential(name, value);
    }

    for (target, file) in files {
        secrets.add_configuration(target, file.text());
        let Text::Secret(SecretFile { text, path }) = file else { continue };
        secrets.add_configuration(&path.to_string_lossy(), text);

        // Nothing in the text of a bare token tells what it is.
        if let [token] = Vec::from_iter(text.split_whitespace())[..] {
            secrets.add("PASSWORD", token);
        }
    }
}
