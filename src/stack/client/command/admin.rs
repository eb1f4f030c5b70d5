//! Commands about the cluster: `masterInfo`, `fsadmin journal`, `fsadmin report`, the mount table.

use super::CommandError;
use super::args::Args;
use super::session::Session;
use crate::rt::time::{Duration, Instant, sleep};
use crate::stack::master::screen::{self, Workers};
use crate::stack::wire::master::{Admin, MasterAnswer, MasterRequest};
use crate::stack::wire::{FsError, FsResult};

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
    let Some(address) = at.args.values("-address").last().map(str::to_owned) else {
        return Err(FsError::Invalid("Missing required option: address".into()));
    };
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
