//! Improves an assignment by single moves until none is left that helps.

use crate::policy::Demand;
use crate::replica::Replica;
use crate::{InstanceInfo, Item, Move, Plan, Planner, Policy, Reason, Unplaced};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// Two or three rounds are usual. The limit is for a score that is not a function of its arguments.
const MAX_ROUNDS: usize = 32;

/// One return may make room for another. Longer chains of that kind are left to later plans.
const MAX_RETURN_ROUNDS: usize = 4;

/// A plan in the making. A slot is the position of a replica among those of all items.
pub(crate) struct Draft<'a, T> {
    planner: Planner<T>,
    items: &'a [Item<'a, T>],
    replicas: usize,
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
        let replicas = policy.get_replicas();
        let mut owners = Vec::with_capacity(items.len() * replicas);
        let mut slots = Vec::with_capacity(items.len() * replicas);
        let mut returning = Vec::new();
        let mut failed = BTreeMap::new();
        for (at, item) in items.iter().enumerate() {
            let first = owners.len();
            owners.extend(planner.known_owners(item.owners));
            let present = &owners[first..];
            match planner.add(item.value, present) {
                Ok(demand) => {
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
        slots.sort_by_key(|(_, demand)| Reverse(demand.weight));
        let before = owners.clone();
        Self {
            planner,
            items,
            replicas,
            slots,
            returning,
            before,
            owners,
            steps: Vec::new(),
            failed,
        }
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
        Plan {
            replicas: self.replicas,
            owners: self.owners,
            moves,
            unplaced,
            planner: self.planner,
        }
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
                    self.assign(at * self.replicas + next.replica, demand, next.to, next.reason);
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
            let was_owned = self.items[slot / self.replicas].memory.was_owned;
            match self.replica(slot, demand).better_owner(was_owned) {
                Ok(Some((to, reason))) => self.assign(slot, demand, to, reason),
                Ok(None) => {}
                Err(why) => {
                    unplaced.insert(slot / self.replicas, why);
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
            Some(owner) if self.planner.instances[owner].draining => self.replicas,
            Some(_) => self.replicas + 1,
            None => {
                let number = slot % self.replicas;
                let later = &self.owners[slot..][..self.replicas - number];
                number + later.iter().flatten().count()
            }
        });
        slots
    }

    /// Offers each replica once to less loaded instances, always from the most loaded one.
    /// Returns whether any has moved.
    fn balance(&mut self) -> bool {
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
        while let Some((_, source)) = sources.pop() {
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
        let former = self.items[slot / self.replicas].memory.former;
        let is_returning = self.owners[slot].is_some_and(|owner| former.contains(&owner));
        self.before[slot].filter(|to| {
            is_returning
                && self.planner.loads.cost_of_adding(*to, demand.weight) <= mean_cost
                && self.replica(slot, demand).evens_out(*to)
        })
    }

    /// An instance after a key that sorts by load.
    fn source(&self, instance: usize) -> (u64, usize) {
        (self.planner.loads.gain_of_removing(instance, 1).to_bits(), instance)
    }

    /// An instance that would give up one replica of an item and get another keeps the one that it has.
    fn keep_replicas_in_place(&mut self) {
        let items = self.owners.chunks_mut(self.replicas).zip(self.before.chunks(self.replicas));
        for (owners, before) in items {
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
                let item = slot / self.replicas;
                moves.push(Move { item, replica: slot % self.replicas, from, to, reason });
            }
        }
        moves
    }

    fn replica(&self, slot: usize, demand: Demand) -> Replica<'_, T> {
        let item = slot / self.replicas;
        let owners = self.owners_of(item);
        Replica::new(&self.planner, self.items[item].value, demand, owners, slot % self.replicas)
    }

    fn owners_of(&self, item: usize) -> &[Option<usize>] {
        &self.owners[item * self.replicas..][..self.replicas]
    }

    fn assign(&mut self, slot: usize, demand: Demand, to: usize, reason: Reason) {
        self.planner.assign(demand, &mut self.owners[slot], to);
        self.steps.push((slot, reason));
    }
}
