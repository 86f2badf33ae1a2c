//! Places one item at a time, and keeps the loads.

use crate::loads::Loads;
use crate::order::Entry;
use crate::policy::Demand;
use crate::replica::{Replica, SHARED_ZONE};
use crate::unstable::{Amounts, Memory, too_little};
use crate::{InstanceInfo, Policy, Refusal, Unplaced};
use quorate_metrics::guard::Call;
use std::fmt;
use std::time::Duration;

/// The loads that a [`crate::Plan`] leads to. It places further items without looking at the others.
pub struct Planner<T> {
    pub(crate) policy: Policy<T>,
    pub(crate) instances: Vec<InstanceInfo>,
    pub(crate) loads: Loads,
}

impl<T: 'static> Planner<T> {
    /// Instances that carry nothing yet.
    #[must_use]
    pub fn new(policy: &Policy<T>, instances: &[InstanceInfo]) -> Self {
        Self { policy: policy.clone(), instances: instances.to_vec(), loads: Loads::new(instances) }
    }

    /// Adds an item to the loads. `owners` has the position of each replica's instance. Replicas
    /// without an owner get one, and the others move if they have a reason other than balance.
    ///
    /// # Errors
    /// Why a replica has no owner, or cannot leave one that it should. The others are placed.
    pub fn place(&mut self, item: &T, owners: &mut Vec<Option<usize>>) -> Result<(), Unplaced> {
        self.place_remembering(item, owners, Memory::default())
    }

    /// As [`Planner::place`], for an item with former owners.
    #[doc(hidden)]
    pub fn place_remembering(
        &mut self,
        item: &T,
        owners: &mut Vec<Option<usize>>,
        memory: Memory<'_>,
    ) -> Result<(), Unplaced> {
        self.loads.resources.forget_needs();
        let (replicas, demand) = self.measure(item, owners);
        *owners = self.known_owners(owners, replicas).collect();
        let demand = demand?;
        self.add(demand, owners);
        let waiting = self.waiting(owners, memory);
        while let Some(next) = self.next_return(item, demand, owners, memory) {
            self.assign(demand, &mut owners[next.replica], next.to);
        }
        let mut result = Ok(());
        for at in (0..owners.len()).filter(|at| !waiting.contains(at)) {
            let replica = Replica::new(self, item, demand, owners, at);
            match replica.better_owner(memory.was_owned) {
                Ok(Some((to, _))) => self.assign(demand, &mut owners[at], to),
                Ok(None) => {}
                Err(unplaced) => {
                    result = Err(unplaced);
                    if replica.must_leave() {
                        self.evict(demand, &mut owners[at]);
                    }
                }
            }
        }
        result
    }

    /// Adds an item to the loads of the owners that it has, without looking for better ones.
    #[doc(hidden)]
    pub fn count(&mut self, item: &T, owners: &[Option<usize>]) {
        self.loads.resources.forget_needs();
        let (replicas, Ok(demand)) = self.measure(item, owners) else { return };
        let owners: Vec<_> = self.known_owners(owners, replicas).collect();
        self.add(demand, &owners);
    }

    /// Takes an item out of the loads. It must have the value and the owners that it was placed with.
    pub fn remove(&mut self, item: &T, owners: &[Option<usize>]) {
        self.loads.resources.forget_needs();
        let (replicas, Ok(demand)) = self.measure(item, owners) else { return };
        for owner in self.known_owners(owners, replicas).flatten() {
            self.loads.remove(owner, demand);
        }
    }

    /// Replaces the [`InstanceInfo::held_by_others`] of an instance, for the items that are placed next.
    #[doc(hidden)]
    pub fn set_held_by_others(&mut self, instance: usize, held: Amounts) {
        self.loads.resources.set_held_by_others(instance, &held);
        self.instances[instance].held_by_others = held;
    }

    /// The owners of a placed item that have it only for want of a better instance, with the reasons.
    #[must_use]
    pub fn misplaced(&self, item: &T, owners: &[Option<usize>]) -> Vec<(usize, Refusal)> {
        self.guarded(|| self.find_misplaced(item, owners)).unwrap_or_default()
    }

    fn find_misplaced(&self, item: &T, owners: &[Option<usize>]) -> Vec<(usize, Refusal)> {
        let replicas = self.policy.planned_replicas(item);
        let needs = self.policy.needs_of(item);
        let owners = || self.known_owners(owners, replicas).flatten();
        let pins = (self.policy.pins)(item);
        let is_pinned = |owner: usize| pins.contains(&self.instances[owner].name);
        let is_pin_met = owners().filter(|owner| is_pinned(*owner)).count() >= pins.len();
        let check = |at: usize, owner: usize| {
            let zone = self.loads.zone(owner);
            if self.instances[owner].draining {
                Err("had begun to drain".into())
            } else if !self.loads.has_room(owner, 0) {
                Err("had too little capacity".into())
            } else if let Some(resource) = self.loads.resources.overdrawn(owner, &needs) {
                Err(too_little(resource))
            } else if !is_pin_met && !is_pinned(owner) {
                Err("stood in for a pinned instance".into())
            } else if owners().take(at).any(|other| self.loads.zone(other) == zone) {
                Err(SHARED_ZONE.into())
            } else {
                self.policy.run_filters(item, &self.instances[owner])
            }
        };
        owners()
            .enumerate()
            .filter_map(|(at, owner)| Some((owner, check(at, owner).err()?)))
            .collect()
    }

    /// One entry for each replica, without owners that do not exist.
    pub(crate) fn known_owners<'a>(
        &self,
        owners: &'a [Option<usize>],
        replicas: usize,
    ) -> impl Iterator<Item = Option<usize>> + use<'a, T> {
        let instances = self.instances.len();
        (0..replicas).map(move |at| owners.get(at)?.filter(|owner| *owner < instances))
    }

    /// The number of an item's replicas, and what each demands. If the policy panics, the item keeps
    /// the replicas that it has.
    pub(crate) fn measure(
        &mut self,
        item: &T,
        owners: &[Option<usize>],
    ) -> (usize, Result<Demand, Unplaced>) {
        let policy = &self.policy;
        let measure =
            || (policy.planned_replicas(item), policy.demand(item), policy.needs_of(item));
        match self.guarded(measure) {
            Ok((replicas, demand, needs)) => {
                let needs = self.loads.resources.register(&needs, &self.instances);
                (replicas, Ok(Demand { needs, ..demand }))
            }
            Err(unplaced) => (policy.uniform_replicas().unwrap_or(owners.len()), Err(unplaced)),
        }
    }

    /// Adds an item to the loads of the owners that it has.
    pub(crate) fn add(&mut self, demand: Demand, owners: &[Option<usize>]) {
        for owner in owners.iter().flatten() {
            self.loads.add(*owner, demand);
        }
    }

    pub(crate) fn assign(&mut self, demand: Demand, owner: &mut Option<usize>, to: usize) {
        if let Some(from) = owner.replace(to) {
            self.loads.remove(from, demand);
        }
        self.loads.add(to, demand);
    }

    pub(crate) fn evict(&mut self, demand: Demand, owner: &mut Option<usize>) {
        if let Some(from) = owner.take() {
            self.loads.remove(from, demand);
        }
    }

    /// Whether an instance has so much load that a replica might leave for balance.
    pub(crate) fn has_excess_load(&self, instance: usize) -> bool {
        let gain = self.loads.gain_of_removing(instance, 1) / self.policy.tolerated_ratio();
        self.policy.measures_needs() || self.loads.order().has_any_below(Entry::bound(gain))
    }

    /// A panic of the application's code concerns only one item.
    pub(crate) fn guarded<R>(&self, call: impl FnOnce() -> R) -> Result<R, Unplaced> {
        if !self.policy.calls_application() {
            return Ok(call());
        }
        let guard = Call::new("placement", "policy", "plan").stuck_after(Duration::MAX);
        guard.run(call).map_err(|panic| Unplaced::after_panic(self.instances.len(), &panic))
    }
}

impl<T> fmt::Debug for Planner<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Planner").field("loads", &self.loads).finish_non_exhaustive()
    }
}
