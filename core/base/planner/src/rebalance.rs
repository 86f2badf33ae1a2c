//! Improves an assignment by single moves until none is left that helps.

use crate::layout::Layout;
use crate::policy::Demand;
use crate::replica::Replica;
use crate::resources::size;
use crate::{InstanceInfo, Item, Move, Plan, Planner, Policy, Reason, Unplaced};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// Two or three rounds are usual. The limit is for a score that is not a function of its arguments.
const MAX_ROUNDS: usize = 32;

/// One return may make room for another. Longer chains of that kind are left to later plans.
const MAX_RETURN_ROUNDS: usize = 4;

/// A plan in the making.
pub(crate) struct Draft<'a, T> {
    planner: Planner<T>,
    items: &'a [Item<'a, T>],
    layout: Layout,
    /// Each slot whose item has a demand, unless it waits for an instance. The heaviest are first,
    /// since light ones fill gaps better.
    slots: Vec<(usize, Demand)>,
    /// The items that are not with all their former owners.
    returning: Vec<(usize, Demand)>,
    /// The present owner, by slot.
    before: Vec<Option<usize>>,
    /// The planned owner, by slot.
    owners: Vec<Option<usize>>,
    /// Each change of `owners`.
    steps: Vec<(usize, Reason)>,
    /// The items whose demand is unknown, because the policy panicked. They stay where they are.
    failed: BTreeMap<usize, Unplaced>,
}

impl<'a, T: 'static> Draft<'a, T> {
    pub(crate) fn new(
        policy: &Policy<T>,
        instances: &[InstanceInfo],
        items: &'a [Item<'a, T>],
    ) -> Self {
        let mut planner = Planner::new(policy, instances);
        let mut layout = Layout::new(policy.uniform_replicas());
        let mut owners = Vec::with_capacity(items.len() * policy.get_replicas());
        let mut slots = Vec::with_capacity(owners.capacity());
        let mut returning = Vec::new();
        let mut failed = BTreeMap::new();
        for (at, item) in items.iter().enumerate() {
            let first = owners.len();
            let (replicas, demand) = planner.measure(item.value, item.owners);
            layout.push(replicas);
            owners.extend(planner.known_owners(item.owners, replicas));
            let present = &owners[first..];
            match demand {
                Ok(demand) => {
                    planner.add(demand, present);
                    let waiting = planner.waiting(present, item.memory);
                    let placed = (0..replicas).filter(|replica| !waiting.contains(replica));
                    slots.extend(placed.map(|replica| (first + replica, demand)));
                    if item.memory.former.iter().any(|former| !present.contains(&Some(*former))) {
                        returning.push((at, demand));
                    }
                }
                Err(unplaced) => drop(failed.insert(at, unplaced)),
            }
        }
        if policy.has_needs() {
            let size = |demand: &Demand| size(planner.loads.resources.needs(demand.needs));
            slots.sort_by_cached_key(|(_, demand)| Reverse(size(demand).to_bits()));
        }
        slots.sort_by_key(|(_, demand)| Reverse(demand.weight));
        let before = owners.clone();
        Self { planner, items, layout, slots, returning, before, owners, steps: Vec::new(), failed }
    }

    pub(crate) fn settle(mut self) -> Plan<T> {
        self.return_to_former_owners();
        let mut unplaced = BTreeMap::new();
        let mut is_balanced = false;
        for _ in 0..MAX_ROUNDS {
            let steps = self.steps.len();
            unplaced = self.find_better_owners();
            if is_balanced && self.steps.len() == steps {
                break;
            }
            is_balanced = !self.balance();
            if self.steps.len() == steps {
                break;
            }
        }
        unplaced.append(&mut self.failed);
        self.keep_replicas_in_place();
        let moves = self.moves();
        self.planner.loads.resources.forget_needs();
        Plan { layout: self.layout, owners: self.owners, moves, unplaced, planner: self.planner }
    }

    fn return_to_former_owners(&mut self) {
        let mut returning = std::mem::take(&mut self.returning);
        // Replicas without an owner get room first.
        returning.sort_by_key(|(item, _)| !self.owners_of(*item).contains(&None));
        for _ in 0..MAX_RETURN_ROUNDS {
            let steps = self.steps.len();
            for &(at, demand) in &returning {
                let Item { value, memory, .. } = self.items[at];
                while let Some(next) =
                    self.planner.next_return(value, demand, self.owners_of(at), memory)
                {
                    let slot = self.layout.slots(at).start + next.replica;
                    self.assign(slot, demand, next.to, next.reason);
                }
            }
            if self.steps.len() == steps {
                break;
            }
        }
    }

    /// Makes the moves that are not for balance, and returns why items cannot make theirs.
    fn find_better_owners(&mut self) -> BTreeMap<usize, Unplaced> {
        let mut unplaced = BTreeMap::new();
        for (slot, demand) in self.by_urgency() {
            let (item, _) = self.layout.locate(slot);
            let was_owned = self.items[item].memory.was_owned;
            match self.replica(slot, demand).better_owner(was_owned) {
                Ok(Some((to, reason))) => self.assign(slot, demand, to, reason),
                Ok(None) => {}
                Err(why) => {
                    unplaced.insert(item, why);
                    if self.replica(slot, demand).must_leave() {
                        self.planner.evict(demand, &mut self.owners[slot]);
                        self.steps.push((slot, Reason::Unfit));
                    }
                }
            }
        }
        unplaced
    }

    /// The slots in the order in which they get free room: first those without an owner, and among
    /// them one replica of every item before the second of any; then those of draining instances.
    fn by_urgency(&self) -> Vec<(usize, Demand)> {
        let mut slots = self.slots.clone();
        slots.sort_by_cached_key(|&(slot, _)| match self.owners[slot] {
            Some(owner) if self.planner.instances[owner].draining => usize::MAX - 1,
            Some(_) => usize::MAX,
            None => {
                let (item, number) = self.layout.locate(slot);
                let later = &self.owners_of(item)[number..];
                number + later.iter().flatten().count()
            }
        });
        slots
    }

    /// Offers each replica once to less loaded instances, always from the most loaded one.
    /// Returns whether any has moved.
    fn balance(&mut self) -> bool {
        if self.planner.policy.packs || self.planner.policy.stays {
            return false;
        }
        let steps = self.steps.len();
        let mut offers = vec![Vec::new(); self.planner.instances.len()];
        // They are taken from the end. Redirecting a replica that moves anyway costs nothing.
        for is_moving in [false, true] {
            for &(slot, demand) in self.slots.iter().rev() {
                if let Some(owner) = self.owners[slot]
                    && is_moving == (self.before[slot] != Some(owner))
                {
                    offers[owner].push((slot, demand));
                }
            }
        }
        let mean_cost = self.planner.loads.mean_cost();
        let mut sources: BinaryHeap<_> = (0..offers.len()).map(|at| self.source(at)).collect();
        while let Some((.., source)) = sources.pop() {
            if !self.planner.has_excess_load(source) {
                continue;
            }
            while let Some((slot, demand)) = offers[source].pop() {
                if let Some(to) = self.replica(slot, demand).less_loaded_owner() {
                    let to = self.call_off_return(slot, demand, mean_cost).unwrap_or(to);
                    self.assign(slot, demand, to, Reason::Balance);
                    sources.push(self.source(source));
                    break;
                }
            }
        }
        self.steps.len() > steps
    }

    /// The present owner of a returning replica, if balance is served by leaving it there, and
    /// that instance stays within its share.
    fn call_off_return(&self, slot: usize, demand: Demand, mean_cost: f64) -> Option<usize> {
        let former = self.items[self.layout.locate(slot).0].memory.former;
        let is_returning = self.owners[slot].is_some_and(|owner| former.contains(&owner));
        if !is_returning {
            return None;
        }
        self.before[slot].filter(|to| {
            let replica = self.replica(slot, demand);
            let cost = self.planner.loads.cost_of_adding(*to, demand.weight);
            (replica.is_measured() || cost <= mean_cost) && replica.evens_out(*to)
        })
    }

    /// An instance after a key that sorts by load.
    fn source(&self, instance: usize) -> (u64, u64, usize) {
        let Planner { policy, loads, .. } = &self.planner;
        let peak = if policy.measures_needs() { loads.resources.peak(instance) } else { 0.0 };
        (peak.to_bits(), loads.gain_of_removing(instance, 1).to_bits(), instance)
    }

    /// An instance that would give up one replica of an item and get another keeps the one that it has.
    fn keep_replicas_in_place(&mut self) {
        for item in 0..self.items.len() {
            let owners = &mut self.owners[self.layout.slots(item)];
            let before = &self.before[self.layout.slots(item)];
            for (replica, owner) in before.iter().enumerate() {
                if owner.is_some()
                    && owners[replica] != *owner
                    && let Some(other) = owners.iter().position(|other| other == owner)
                    && owners[other] != before[other]
                {
                    owners.swap(replica, other);
                }
            }
        }
    }

    fn moves(&self) -> Vec<Move> {
        let mut owners = self.before.clone();
        let mut moves = Vec::new();
        for &(slot, reason) in &self.steps {
            let Some(to) = self.owners[slot] else { continue };
            let from = owners[slot].replace(to);
            if from != Some(to) {
                let (item, replica) = self.layout.locate(slot);
                moves.push(Move { item, replica, from, to, reason });
            }
        }
        moves
    }

    fn replica(&self, slot: usize, demand: Demand) -> Replica<'_, T> {
        let (item, number) = self.layout.locate(slot);
        let owners = self.owners_of(item);
        Replica::new(&self.planner, self.items[item].value, demand, owners, number)
    }

    fn owners_of(&self, item: usize) -> &[Option<usize>] {
        &self.owners[self.layout.slots(item)]
    }

    fn assign(&mut self, slot: usize, demand: Demand, to: usize, reason: Reason) {
        self.planner.assign(demand, &mut self.owners[slot], to);
        self.steps.push((slot, reason));
    }
}
