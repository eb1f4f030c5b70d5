//! `stormglass fs`: the cache's own commands, with Alluxio's words and screens.

use std::sync::Arc;
use std::time::Duration;

use stormglass_cache::client::{FileSystemClient, OperatorCommand, Printed, run_words};
use stormglass_cache::ufs::access::options_of;
use stormglass_cache::ufs::writable;
use stormglass_cache::wire::{MountInfo, MountOptions};

use crate::config::Source;
use crate::{Error, Result, known_stores, stores};

/// How long a command looks for a leader before it begins.
const FIND_LEADER: Duration = Duration::from_secs(15);

fn help() -> String {
    let own = |command: String| Some(command.strip_prefix("alluxio fs")?.trim_start().to_owned());
    let all: Vec<String> = OperatorCommand::all().filter_map(own).collect();
    format!(
        "Commands: {}\n\nExamples:\n  stormglass fs ls /\n  stormglass fs admin report\n  \
         stormglass fs mount --readonly /hbase https://archive.apache.org/dist/hbase/",
        all.join(", ")
    )
}

/// Run one of the cache's own commands on a real cluster.
#[derive(Debug, clap::Args)]
#[command(after_help = help())]
pub struct Fs {
    #[command(flatten)]
    source: Source,
    /// The command and its arguments.
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true, value_name = "COMMAND")]
    words: Vec<String>,
}

impl Fs {
    /// # Errors
    /// A mistake in the command or the configuration, or no leader.
    pub async fn run(&self) -> Result<Printed> {
        let (group, rest) = match self.words.split_first() {
            Some((first, rest)) if first == "admin" => ("fsadmin", rest),
            _ => ("fs", &self.words[..]),
        };
        let mut words: Vec<String> =
            ["alluxio", group].into_iter().map(str::to_owned).chain(rest.iter().cloned()).collect();
        OperatorCommand::parse(&words).map_err(|error| match error {
            stormglass_cache::client::CommandError::Unknown { .. } => {
                Error::Refused(format!("`{}` is no command; `stormglass fs --help` lists them", self.words[0]))
            }
            other => Error::Refused(other.to_string()),
        })?;
        let config = self.source.read()?;
        config.authenticate("fs")?;
        let mut new_mount = mount_of(&words);
        if let Some(mount) = &mut new_mount {
            stores::complete(mount);
            stores::require_outside(&mount.url, &self.source.path())?;
            stores::probe(mount).await?;
            let secrets = mount.options.secrets.iter().map(|(name, value)| (name, value.expose()));
            let all = mount.options.options.iter().map(|(name, value)| (name, &**value)).chain(secrets);
            words.extend(all.map(|(name, value)| format!("--option={name}={value}")));
        }
        if let Some((options, _)) = arguments("updateMount", &words) {
            stores::check_options(&options)?;
        }
        let client = Arc::new(FileSystemClient::new(config.client_options()));
        let found = client.leader(crate::rt::time::Instant::now() + FIND_LEADER).await;
        found.map_err(|error| Error::Failed(format!("{error}; asked {}", client.options().masters.join(", "))))?;
        if let Some((_, operands)) = arguments("unmount", &words)
            && !operands.iter().any(|word| *word == "-f")
            && let [path] = operands[..]
        {
            require_stored(&client, path.trim_end_matches('/')).await?;
        }

        let printed = run_words(&words, &client).await;
        if let Some(mount) = new_mount.filter(|_| printed.status == 0) {
            known_stores::mark_mounted(&client, &mount).await?;
        }
        Ok(printed)
    }
}

/// Refuses an unmount that would drop the only copy of a file.
async fn require_stored(client: &FileSystemClient, path: &str) -> Result {
    // The store may have lost files, or gone away, since they were last compared.
    client.try_comparison(path, true).await.map_err(|error| Error::Failed(error.to_string()))?;

    match client.cache_only(path).await {
        Ok(Some((count, first))) => Err(Error::Refused(format!(
            "{count} files below {path} may be in the cache alone, such as {first}; `fs persist` or `fs rm` them first, or \
             drop them with `fs unmount -f`"
        ))),
        Err(error) if error.retryable() => Err(Error::Failed(error.to_string())),
        // The unmount itself reports a wrong path.
        Ok(None) | Err(_) => Ok(()),
    }
}

/// The options and the other words after `fs COMMAND`.
fn arguments<'a>(command: &str, words: &'a [String]) -> Option<(MountOptions, Vec<&'a String>)> {
    let (mut words, mut options, mut operands) =
        (words.strip_prefix(&["alluxio", "fs", command].map(str::to_owned))?.iter(), Vec::new(), Vec::new());
    while let Some(word) = words.next() {
        match word.strip_prefix("--option") {
            Some("") => options.extend(words.next().map(String::as_str)),
            Some(joined) => options.push(&joined[1..]),
            None => operands.push(word),
        }
    }
    Some((options_of(options), operands))
}

/// The under-store that a well-formed `fs mount` names.
fn mount_of(words: &[String]) -> Option<MountInfo> {
    let (options, mut operands) = arguments("mount", words)?;
    let read_only = operands.extract_if(.., |word| *word == "--readonly").count() > 0;
    let [path, url] = operands[..] else { return None };
    let path = match path.trim_end_matches('/') {
        "" => "/",
        path => path,
    };
    Some(MountInfo { path: path.into(), url: url.clone(), read_only: read_only || !writable::is(url), options })
}
