//! Brings replicas back to their former owners, and keeps places free for those that are awaited.
//!
//! A return only sets where planning begins. Every other rule is applied afterwards, and overrides it.

use crate::policy::Demand;
use crate::replica::Replica;
use crate::{Planner, Reason};

/// What is known of an item's former owners.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Memory<'a> {
    /// The positions of the instances that should have a replica again. None of them is draining.
    pub former: &'a [usize],
    /// How many replicas stay without an owner, or with a draining one, for an instance to return.
    pub awaited: usize,
    /// Whether the item has had an owner. It then prefers the last of several idle instances.
    pub was_owned: bool,
}

/// A replica goes back to a former owner.
pub(crate) struct Return {
    pub(crate) replica: usize,
    pub(crate) to: usize,
    pub(crate) reason: Reason,
}

impl<T: 'static> Planner<T> {
    /// The numbers of the replicas that wait for an instance.
    pub(crate) fn waiting(&self, owners: &[Option<usize>], memory: Memory<'_>) -> Vec<usize> {
        let vacant = (0..owners.len()).filter(|at| owners[*at].is_none());
        let draining = (0..owners.len())
            .filter(|at| owners[*at].is_some_and(|owner| self.instances[owner].draining));
        vacant.chain(draining).take(memory.awaited).collect()
    }

    /// A return that is possible with the present loads.
    pub(crate) fn next_return(
        &self,
        item: &T,
        demand: Demand,
        owners: &[Option<usize>],
        memory: Memory<'_>,
    ) -> Option<Return> {
        let mut missing = memory.former.iter().filter(|former| !owners.contains(&Some(**former)));
        missing.find_map(|&to| {
            let waiting = self.waiting(owners, memory);
            let is_free = |at: &usize| {
                !waiting.contains(at) && owners[*at].is_none_or(|it| !memory.former.contains(&it))
            };
            let mut free: Vec<usize> = (0..owners.len()).filter(is_free).collect();
            // Replacing a replica in the same zone keeps the item's zones as they are.
            free.sort_by_key(|at| match owners[*at] {
                Some(owner) if self.loads.zone(owner) == self.loads.zone(to) => 0,
                None => 1,
                Some(owner) if self.instances[owner].draining => 2,
                Some(_) => 3,
            });
            free.into_iter().find_map(|replica| {
                let reason =
                    Replica::new(self, item, demand, owners, replica).reason_to_return(to)?;
                Some(Return { replica, to, reason })
            })
        })
    }
}
