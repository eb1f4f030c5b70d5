//! Masters leave the quorum and join it, under load and while leaders die.

use std::collections::BTreeSet;

use stormglass_cache::observe::Role;
use stormglass_cache::wire::FsResult;
use stormglass_cache::wire::master::{Admin, MasterAnswer, MasterRequest};
use stormglass_lab::base::lock;
use stormglass_lab::rt::time::Duration;

use super::cluster::{Cluster, SOON, small};

fn remove(c: &Cluster, n: usize) -> FsResult<MasterAnswer> {
    let request = MasterRequest::Admin(Admin::Remove { address: format!("master-{n}:19200") });
    c.ask(vec![request], SOON).remove(0).result
}

fn wait_for_voters(c: &Cluster, voters: &[usize]) {
    let wanted: BTreeSet<u64> = voters.iter().map(|n| *n as u64).collect();
    c.run_till(SOON * 2, "the quorum", |c| {
        c.leader().is_some_and(|n| c.observers[n].look_at_quorum(|quorum| quorum.committed.sets == [wanted.clone()]))
    });
}

#[test]
fn a_master_that_nobody_is_configured_with_replaces_a_removed_one() {
    for seed in 0..12 {
        let mut c = Cluster::new(seed, small());
        let leader = c.wait_for_leader(SOON);
        let (old, other) = ((leader + 1) % 3, (leader + 2) % 3);
        let acked = c.write_slowly("d", 200, Duration::from_millis(50));
        c.run_for(Duration::from_secs(1));
        assert!(remove(&c, old).unwrap_err().to_string().contains("is available"));
        assert!(remove(&c, 7).unwrap_err().to_string().contains("is not part of the quorum"));
        c.kill(old);
        c.run_for(Duration::from_secs(3));
        remove(&c, old).unwrap();
        wait_for_voters(&c, &[leader, other]);

        let new = c.add_host();
        c.start_among(new, [leader, other, new].map(|n| n as u64));
        // The leader dies at another point of the change in each seed.
        c.run_for(Duration::from_millis(1 << seed));
        c.kill(leader);
        c.start(leader);
        wait_for_voters(&c, &[leader, other, new]);

        // Only with the new master's vote is there a majority now.
        c.wait_till_equal(SOON * 3);
        let victim = c.leader().filter(|n| *n != new).unwrap_or(leader);
        c.kill(victim);
        c.wait_for_leader(SOON);
        c.start(victim);
        c.run_till(SOON * 3, "all writes", |_| lock(&acked).len() == 200);
        c.assert_all_there(&lock(&acked));
        c.check();
    }
}

#[test]
fn the_others_elect_a_leader_if_the_first_candidate_dies_before_it_sends_an_entry() {
    for seed in 0..8 {
        let mut c = Cluster::new(seed, small());
        let voters = |c: &Cluster| c.facts().iter().filter(|facts| facts.term > 0 && facts.last_log.is_none()).count();
        while voters(&c) == 0 {
            assert!(c.lab.world.world_now().elapsed() < SOON, "nobody voted");
            c.run_for(Duration::from_micros(20));
        }
        let first = c.facts().iter().position(|facts| facts.role == Role::Candidate).unwrap();
        c.kill(first);
        c.wait_for_leader(SOON);
        c.start(first);
        c.wait_till_equal(SOON);
    }
}

#[test]
fn a_master_does_not_vote_in_the_name_of_another() {
    let mut c = Cluster::new(5, small());
    let leader = c.wait_for_leader(SOON);
    c.wait_till_equal(SOON);
    let left = (leader + 1) % 3;
    for gone in [leader, (leader + 2) % 3] {
        c.kill(gone);
        c.lab.world.set_dns(&format!("master-{gone}"), &[[10, 0, 0, 1 + left as u8].into()]);
    }
    let term = c.facts()[left].term;
    c.run_for(SOON * 2);
    assert_eq!((c.leader(), c.facts()[left].term), (None, term));
}
