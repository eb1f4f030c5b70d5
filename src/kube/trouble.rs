//! The bad days of a service: whose requests go wrong, how, and how many of them.
//!
//! Rule: each trouble has chance and a count of its own, so that several overlap, end in any order, and each proves that it acted.

use std::sync::{Arc, Mutex};

use crate::base::{Stream, lock};

/// One thing that goes wrong for one client.
#[derive(Debug)]
pub struct Trouble<Whom, How> {
    /// Whose requests.
    pub whom: Whom,
    /// What becomes of them.
    pub how: How,
    /// So many of so many.
    pub odds: (u64, u64),
    /// Picks which.
    pub chance: Stream,
}

/// A trouble that has begun.
#[derive(Debug, Clone, Copy)]
pub struct TroubleId(usize);

#[derive(Debug)]
struct Entry<Whom, How> {
    trouble: Trouble<Whom, How>,
    over: bool,
    hits: u64,
}

/// All troubles of one service. Clones are the same ones.
#[derive(Debug, Clone)]
pub struct Troubles<Whom, How>(Arc<Mutex<Vec<Entry<Whom, How>>>>);

impl<Whom, How> Default for Troubles<Whom, How> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<Whom: PartialEq, How: Copy> Troubles<Whom, How> {
    /// From now on.
    pub fn begin(&self, trouble: Trouble<Whom, How>) -> TroubleId {
        let mut all = lock(&self.0);
        all.push(Entry { trouble, over: false, hits: 0 });
        TroubleId(all.len() - 1)
    }

    /// No more.
    pub fn end(&self, id: TroubleId) {
        lock(&self.0)[id.0].over = true;
    }

    /// Requests that it has spoiled.
    pub fn hits(&self, id: TroubleId) -> u64 {
        lock(&self.0)[id.0].hits
    }

    /// Requests that all those have spoiled which are `meant`.
    pub fn hits_of(&self, meant: impl Fn(&Whom, How) -> bool) -> u64 {
        lock(&self.0).iter().filter(|entry| meant(&entry.trouble.whom, entry.trouble.how)).map(|entry| entry.hits).sum()
    }

    /// What goes wrong with a request, of all that `fits` it. The youngest trouble is asked first.
    pub fn draw(&self, whom: &Whom, fits: impl Fn(How) -> bool) -> Option<How> {
        lock(&self.0).iter_mut().rev().find_map(|Entry { trouble, over, hits }| {
            let meant = !*over && trouble.whom == *whom && fits(trouble.how);
            let hit = meant && trouble.chance.ratio(trouble.odds.0, trouble.odds.1);
            *hits += u64::from(hit);
            hit.then_some(trouble.how)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Seed;

    #[test]
    fn troubles_overlap_and_each_counts_its_own() {
        let all = Troubles::default();
        let begin = |how, odds| all.begin(Trouble { whom: 'a', how, odds, chance: Seed(1).stream("test", 0) });
        let ids = [begin("slow", (1, 1)), begin("lost", (1, 1)), begin("never", (0, 1))];
        assert_eq!(all.draw(&'b', |_| true), None, "somebody else");
        assert_eq!(all.draw(&'a', |_| true), Some("lost"));
        assert_eq!(all.draw(&'a', |how| how != "lost"), Some("slow"));
        all.end(ids[1]);
        assert_eq!(all.draw(&'a', |_| true), Some("slow"));
        all.end(ids[0]);
        assert_eq!(all.draw(&'a', |_| true), None);
        assert_eq!((ids.map(|id| all.hits(id)), all.hits_of(|_, how| how != "lost")), ([2, 1, 0], 2));
    }
}
