//! Asks every master who leads. Clients survive a wrong answer by polling, so only this shows one.

use std::time::Duration;

use stormglass_cache::wire::FsError;
use stormglass_cache::wire::master::{MasterAnswer, MasterRequest};
use stormglass_cache::wire::rpc::{Channel, MasterProtocol};

/// What is wrong, unless one master says that it leads and all others redirect to it.
pub(crate) async fn misdirected(masters: Vec<String>, timeout: Duration) -> Option<String> {
    let (mut named, mut leaders) = (None::<String>, 0);
    for master in masters {
        let channel = Channel::<MasterProtocol>::new(master.clone());
        let leader = match channel.call(MasterRequest::WhoLeads { seen: None }, timeout).await.map(|reply| reply.result)
        {
            Ok(Ok(MasterAnswer::Leader { address, .. })) => {
                leaders += 1;
                address
            }
            Ok(Err(FsError::NotLeader { hint: Some(address) })) => address,
            other => return Some(format!("{master} answers {other:?}")),
        };
        if *named.get_or_insert_with(|| leader.clone()) != leader {
            return Some(format!("{master} names {leader}, and another master {}", named.unwrap_or_default()));
        }
    }
    (leaders == 0).then(|| "no master says that it leads".into())
}
