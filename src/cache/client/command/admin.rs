//! Commands about the cluster: `masterInfo`, `fsadmin journal`, `fsadmin backup`, `fsadmin report`, the mount table.

use super::CommandError;
use super::args::Args;
use super::session::Session;
use crate::master::backup;
use crate::master::screen::{self, Workers};
use crate::rt::fs;
use crate::rt::time::{Duration, Instant, sleep, wall};
use crate::wire::master::{Admin, MasterAnswer, MasterRequest};
use crate::wire::{FsError, FsResult};

/// Refuses values that could never do.
pub(super) fn check(args: &Args) -> Result<(), CommandError> {
    let Some(value) = args.values("-domain").last() else { return Ok(()) };
    let why = match value {
        "MASTER" => return Ok(()),
        "JOB_MASTER" => "this cluster has no job masters",
        _ => "write MASTER",
    };
    Err(CommandError::Value { flag: "-domain", value: value.to_owned(), why })
}

/// `fs masterInfo`: an answer even if nobody leads. All masters are those of the client's own configuration, as in Alluxio.
pub(super) async fn master_info(at: &mut Session) -> FsResult<()> {
    let answer = at.client.call(MasterRequest::WhoLeads { seen: None }, at.deadline()).await.answer();
    let leader = match &answer {
        Ok(MasterAnswer::Leader { address, .. }) => Some(address.as_str()),
        _ => None,
    };
    let configured = &at.client.options().masters;
    let text = screen::master_info(at.flavour, leader, (!configured.is_empty()).then_some(configured));
    at.screen(&text);
    Ok(())
}

/// `fsadmin journal quorum info`.
pub(super) async fn quorum_info(at: &mut Session) -> FsResult<()> {
    let info = at.client.quorum_info(at.deadline()).await?;
    at.screen(&screen::quorum_info(&info));
    Ok(())
}

/// `fsadmin journal quorum elect`: ends when the new leader answers.
pub(super) async fn elect(at: &mut Session) -> FsResult<()> {
    let address = required(at, "-address")?;
    at.line(&format!("Initiating transfer of leadership to {address}"));
    let deadline = at.deadline();
    at.client.admin(Admin::Elect { address: address.clone() }, deadline).await?;
    while at.client.quorum_info(deadline).await?.leader.as_ref() != Some(&address) {
        if Instant::now() >= deadline {
            return Err(FsError::Invalid(format!("Failed to elect {address} as the new leader")));
        }
        sleep(Duration::from_millis(200)).await;
    }
    at.line(&format!("Successfully elected {address} as the new leader"));
    Ok(())
}

/// `fsadmin journal quorum remove`.
pub(super) async fn remove(at: &mut Session) -> FsResult<()> {
    let (address, domain) = (required(at, "-address")?, required(at, "-domain")?);
    at.client.admin(Admin::Remove { address: address.clone() }, at.deadline()).await?;
    at.line(&format!("Removed server at: {address} from quorum: {domain}"));
    Ok(())
}

fn required(at: &Session, option: &str) -> FsResult<String> {
    let missing = || FsError::Invalid(format!("Missing required option: {}", &option[1..]));
    at.args.values(option).last().map(str::to_owned).ok_or_else(missing)
}

/// `fsadmin backup`.
///
/// Differs: the file is written where the command runs, not on the leader or in the root under-store.
pub(super) async fn backup(at: &mut Session) -> FsResult<()> {
    let dir = at.args.operands.first().map_or("/alluxio_backups", |dir| dir.trim_end_matches('/')).to_owned();
    if dir.contains("://") {
        return Err(FsError::Invalid("a backup cannot go to an under-store; name a local directory".into()));
    }
    let content = at.client.backup(at.deadline()).await?;
    let state = backup::open(&content).ok_or_else(|| FsError::Io("the backup arrived damaged".into()))?;
    let name = format!("{}-backup-{}.gz", at.flavour.program(), wall().as_millis());
    let real = (at.locate)(&format!("{dir}/{name}")).map_err(FsError::Io)?;
    let saved = async {
        // A power loss must not take the directories with the file.
        fs::create_dir_all_synced(&real[..real.rfind('/').unwrap_or(0).max(1)]).await?;
        backup::save(&real, &content).await
    };
    saved.await.map_err(|error| FsError::Io(format!("{dir}/{name}: {error}")))?;
    at.line(&format!("Backup URI         : file://{dir}/{name}"));
    at.line(&format!("Backup Entry Count : {}", state.inode_count() + state.block_count()));
    Ok(())
}

/// `fsadmin journal checkpoint`.
pub(super) async fn checkpoint(at: &mut Session) -> FsResult<()> {
    at.client.admin(Admin::Checkpoint, at.deadline()).await?;
    let leader = at.client.leader(at.deadline()).await?.address;
    at.line(&format!("Successfully took a checkpoint on master {}", leader.split(':').next().unwrap_or_default()));
    Ok(())
}

/// `fsadmin report summary`, `jindo fs -report`.
pub(super) async fn report(at: &mut Session) -> FsResult<()> {
    let report = at.client.report(at.deadline()).await?;
    at.screen(&screen::report(at.flavour, &report));
    Ok(())
}

/// `fsadmin report capacity`.
pub(super) async fn capacity(at: &mut Session) -> FsResult<()> {
    let report = at.client.report(at.deadline()).await?;
    let named = at.args.values("-workers").last().map(|names| names.split(',').collect::<Vec<_>>());
    let which = match (at.args.has("-live"), at.args.has("-lost"), &named) {
        (true, ..) => Workers::Live,
        (_, true, _) => Workers::Lost,
        (.., Some(names)) => Workers::Named(names),
        _ => Workers::All,
    };
    let text = screen::capacity(&report, which);
    at.screen(&text);
    Ok(())
}

/// `fsadmin report ufs`.
pub(super) async fn ufs(at: &mut Session) -> FsResult<()> {
    at.line(&format!("{} under storage system information:", at.flavour.name()));
    mount_table(at).await
}

/// `fs mount` without arguments.
pub(super) async fn mount_table(at: &mut Session) -> FsResult<()> {
    let mounts = at.client.mounts(false, at.deadline()).await?;
    at.screen(&screen::mounts(&mounts));
    Ok(())
}
