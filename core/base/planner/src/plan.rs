//! The function [`plan`], with what it takes and returns.

use crate::layout::Layout;
use crate::rebalance::Draft;
use crate::unstable::Memory;
use crate::{InstanceInfo, Planner, Policy, Unplaced};
use std::collections::BTreeMap;

/// Decides where each replica of each item belongs, with few moves from where they are.
/// Items and instances are identified by their positions in these slices.
#[must_use]
pub fn plan<T: 'static>(
    policy: &Policy<T>,
    instances: &[InstanceInfo],
    items: &[Item<'_, T>],
) -> Plan<T> {
    Draft::new(policy, instances, items).settle()
}

/// An item with its present owners.
#[derive(Debug)]
pub struct Item<'a, T> {
    pub(crate) value: &'a T,
    pub(crate) owners: &'a [Option<usize>],
    pub(crate) memory: Memory<'a>,
}

impl<'a, T> Item<'a, T> {
    /// An item that has no owner.
    #[must_use]
    pub fn new(value: &'a T) -> Self {
        Self { value, owners: &[], memory: Memory::default() }
    }

    /// Gives the position of each replica's instance. Replicas beyond those of the policy are ignored.
    #[must_use]
    pub fn owned_by(self, owners: &'a [Option<usize>]) -> Self {
        Self { owners, ..self }
    }

    /// Adds what is known of its former owners.
    #[doc(hidden)]
    #[must_use]
    pub fn remembering(self, memory: Memory<'a>) -> Self {
        Self { memory, ..self }
    }
}

/// Where every replica belongs.
#[derive(Debug)]
pub struct Plan<T> {
    pub(crate) layout: Layout,
    /// The replicas of the first item, then those of the second, and so on.
    pub(crate) owners: Vec<Option<usize>>,
    pub(crate) moves: Vec<Move>,
    pub(crate) unplaced: BTreeMap<usize, Unplaced>,
    pub(crate) planner: Planner<T>,
}

impl<T> Plan<T> {
    /// The instance of each replica of an item, once all moves are done.
    ///
    /// # Panics
    /// There is no such item.
    #[must_use]
    pub fn owners(&self, item: usize) -> &[Option<usize>] {
        &self.owners[self.layout.slots(item)]
    }

    /// At most one move for each replica, in the order in which they were decided. A later move may
    /// need the room that an earlier one makes. A replica that a strict rule leaves without an
    /// owner has no move.
    #[must_use]
    pub fn moves(&self) -> &[Move] {
        &self.moves
    }

    /// Why a replica of an item has no owner, or stays with one that it should leave.
    #[must_use]
    pub fn unplaced(&self, item: usize) -> Option<&Unplaced> {
        self.unplaced.get(&item)
    }

    /// The planned loads, on which further items can be placed.
    #[must_use]
    pub fn into_planner(self) -> Planner<T> {
        self.planner
    }
}

/// A replica gets a new owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Move {
    /// The position of the item.
    pub item: usize,
    /// The number of the replica, from 0.
    pub replica: usize,
    /// The position of its present owner.
    pub from: Option<usize>,
    /// The position of its new owner.
    pub to: usize,
    /// Why it moves.
    pub reason: Reason,
}

/// Why a replica moves; the most urgent reason sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Reason {
    /// It is new, or its owner is gone.
    NoOwner,
    /// Its owner is draining.
    Drain,
    /// Its owner is over its capacity, offers too little of a resource, or no longer passes a filter.
    Unfit,
    /// Another instance spreads it better, has a higher score, or had it before.
    Preference,
    /// Another instance has less load.
    Balance,
}
