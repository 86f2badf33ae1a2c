//! Finds the instance for one replica at a time.

use crate::loads::Loads;
use crate::order::Entry;
use crate::policy::Demand;
use crate::{InstanceInfo, Policy, Reason, Refusal, Unplaced};
use quorate_guard::Call;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

const SHARED_ZONE: &str = "had another replica in the same zone";

/// The loads that a [`crate::Plan`] leads to. It places further items without looking at the others.
pub struct Planner<T> {
    policy: Policy<T>,
    pub(crate) instances: Vec<InstanceInfo>,
    pub(crate) loads: Loads,
}

/// One replica of an item. The loads include it and its siblings, where they have owners.
pub(crate) struct Replica<'a, T> {
    pub(crate) item: &'a T,
    pub(crate) demand: Demand,
    pub(crate) owners: &'a [Option<usize>],
    pub(crate) owner: Option<usize>,
}

/// How well an instance suits a replica, apart from its load. Less is better.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    misses_pin: bool,
    siblings_in_zone: usize,
    group_in_zone: usize,
    missed_score: i64,
}

impl Rank {
    /// Worse than the rank of any instance.
    const UNPLACED: Self =
        Self { misses_pin: true, siblings_in_zone: usize::MAX, group_in_zone: 0, missed_score: 0 };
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
        *owners = self.known_owners(owners).collect();
        let demand = self.add(item, owners)?;
        let mut result = Ok(());
        for at in 0..owners.len() {
            let replica = Replica { item, demand, owners, owner: owners[at] };
            match self.better_owner(&replica) {
                Ok(Some((to, _))) => self.assign(demand, &mut owners[at], to),
                Ok(None) => {}
                Err(unplaced) => {
                    result = Err(unplaced);
                    if self.must_leave(&replica) {
                        self.evict(demand, &mut owners[at]);
                    }
                }
            }
        }
        result
    }

    /// Takes an item out of the loads. It must have the value and the owners that it was placed with.
    pub fn remove(&mut self, item: &T, owners: &[Option<usize>]) {
        let Ok(demand) = self.guarded(|| self.policy.demand(item)) else { return };
        for owner in self.known_owners(owners).flatten() {
            self.loads.remove(owner, demand);
        }
    }

    /// The owners of a placed item that have it only for want of a better instance, with the reasons.
    #[must_use]
    pub fn misplaced(&self, item: &T, owners: &[Option<usize>]) -> Vec<(usize, Refusal)> {
        let owners = || self.known_owners(owners).flatten();
        let pins = (self.policy.pins)(item);
        let is_pinned = |owner: usize| pins.contains(&self.instances[owner].name);
        let is_pin_met = owners().filter(|owner| is_pinned(*owner)).count() >= pins.len();
        let check = |at: usize, owner: usize| {
            let zone = self.loads.zone(owner);
            if self.instances[owner].draining {
                Err("had begun to drain".into())
            } else if !self.loads.has_room(owner, 0) {
                Err("had too little capacity".into())
            } else if !is_pin_met && !is_pinned(owner) {
                Err("stood in for a pinned instance".into())
            } else if owners().take(at).any(|other| self.loads.zone(other) == zone) {
                Err(SHARED_ZONE.into())
            } else {
                self.policy.run_filters(item, &self.instances[owner])
            }
        };
        let misplaced =
            owners().enumerate().filter_map(|(at, owner)| Some((owner, check(at, owner).err()?)));
        self.guarded(|| misplaced.collect()).unwrap_or_default()
    }

    /// One entry for each replica, without owners that do not exist.
    pub(crate) fn known_owners<'a>(
        &self,
        owners: &'a [Option<usize>],
    ) -> impl Iterator<Item = Option<usize>> + use<'a, T> {
        let instances = self.instances.len();
        (0..self.policy.get_replicas())
            .map(move |at| owners.get(at)?.filter(|owner| *owner < instances))
    }

    /// Adds an item to the loads of the owners that it has.
    pub(crate) fn add(&mut self, item: &T, owners: &[Option<usize>]) -> Result<Demand, Unplaced> {
        let demand = self.guarded(|| self.policy.demand(item))?;
        for owner in owners.iter().flatten() {
            self.loads.add(*owner, demand);
        }
        Ok(demand)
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

    /// Whether a replica breaks a strict rule where it is.
    pub(crate) fn must_leave(&self, replica: &Replica<'_, T>) -> bool {
        let Some(owner) = replica.owner else { return false };
        let is_refused = || self.policy.run_filters(replica.item, &self.instances[owner]).is_err();
        self.is_zone_taken(replica, owner)
            || (self.policy.has_strict_filters && self.guarded(is_refused).unwrap_or(false))
    }

    /// Where a replica should go for any reason but balance; `None` if it should stay.
    pub(crate) fn better_owner(
        &self,
        replica: &Replica<'_, T>,
    ) -> Result<Option<(usize, Reason)>, Unplaced> {
        self.guarded(|| {
            let reason = match replica.owner {
                None => Reason::NoOwner,
                Some(owner) if self.instances[owner].draining => Reason::Drain,
                Some(owner) if !self.can_stay(replica, owner) => Reason::Unfit,
                Some(owner) => {
                    let better = self.best(replica, self.present_rank(replica, owner));
                    return Ok(better.map(|to| (to, Reason::Preference)));
                }
            };
            let to = self.best(replica, Rank::UNPLACED).ok_or_else(|| self.explain(replica))?;
            Ok(Some((to, reason)))
        })?
    }

    /// An instance that suits a replica as well as its owner, and evens out the load by taking it.
    pub(crate) fn less_loaded_owner(&self, replica: &Replica<'_, T>) -> Option<usize> {
        let owner = replica.owner?;
        let weight = replica.demand.weight;
        let gain = if replica.demand.is_unstable {
            self.loads.gain_of_removing(owner, weight)
        } else {
            self.loads.lasting_gain_of_removing(owner, weight)
        };
        let gain = gain / self.policy.tolerated_ratio();
        let bound = Entry::bound(gain);
        if !self.loads.order().has_any_below(bound) {
            return None;
        }
        let found = self.guarded(|| {
            let present = self.present_rank(replica, owner);
            self.loads.order().first(bound, |zone| {
                let spread =
                    self.allowed_spread(replica, zone).filter(|spread| *spread <= present)?;
                Some(move |to| {
                    self.loads.cost_of_adding(to, weight) < gain
                        && self.can_take(replica, to)
                        && self.rank(replica, to, spread) <= present
                })
            })
        });
        found.ok()?
    }

    /// The least loaded of the instances with the best rank, if that is better than `to_beat`.
    fn best(&self, replica: &Replica<'_, T>, to_beat: Rank) -> Option<usize> {
        if to_beat == Rank::default() {
            return None;
        }
        self.loads.order().best(
            self.ideal_rank(replica),
            to_beat,
            |zone| self.allowed_spread(replica, zone),
            |to, spread| self.can_take(replica, to).then(|| self.rank(replica, to, spread)),
        )
    }

    /// A rank that no instance can beat, so that a search can end when it finds it.
    fn ideal_rank(&self, replica: &Replica<'_, T>) -> Rank {
        let mut ideal = Rank::UNPLACED;
        for zone in self.loads.order().zones() {
            ideal = ideal.min(self.spread(replica, zone));
            if ideal == Rank::default() {
                break;
            }
        }
        ideal
    }

    fn present_rank(&self, replica: &Replica<'_, T>, owner: usize) -> Rank {
        self.rank(replica, owner, self.spread(replica, self.loads.zone(owner)))
    }

    /// The rank of an instance, given the [`Self::spread`] of its zone.
    fn rank(&self, replica: &Replica<'_, T>, instance: usize, spread: Rank) -> Rank {
        let missed_score = self.policy.missed_score(replica.item, &self.instances[instance]);
        let pins = (self.policy.pins)(replica.item);
        let misses_pin = !pins.is_empty() && !pins.contains(&self.instances[instance].name);
        Rank { misses_pin, missed_score, ..spread }
    }

    /// The [`Self::spread`] of a zone, unless strict zones keep the replica out of it.
    fn allowed_spread(&self, replica: &Replica<'_, T>, zone: usize) -> Option<Rank> {
        let spread = self.spread(replica, zone);
        (!self.policy.has_strict_zones || spread.siblings_in_zone == 0).then_some(spread)
    }

    /// The best rank that an instance in this zone can have.
    fn spread(&self, replica: &Replica<'_, T>, zone: usize) -> Rank {
        let is_in_zone = |owner: &&usize| self.loads.zone(**owner) == zone;
        let itself = replica.owner.iter().filter(is_in_zone).count();
        let replicas = replica.owners.iter().flatten().filter(is_in_zone).count();
        let group = self.loads.zones_of(replica.demand.group).and_then(|zones| zones.get(&zone));
        Rank {
            misses_pin: false,
            siblings_in_zone: replicas - itself,
            group_in_zone: group.map_or(0, |count| count - itself),
            missed_score: 0,
        }
    }

    fn is_zone_taken(&self, replica: &Replica<'_, T>, instance: usize) -> bool {
        self.policy.has_strict_zones
            && self.spread(replica, self.loads.zone(instance)).siblings_in_zone > 0
    }

    fn can_stay(&self, replica: &Replica<'_, T>, owner: usize) -> bool {
        self.loads.has_room(owner, 0)
            && replica.owners.iter().filter(|other| **other == Some(owner)).count() == 1
            && !self.is_zone_taken(replica, owner)
            && self.policy.run_filters(replica.item, &self.instances[owner]).is_ok()
    }

    /// Whether an instance can take a replica that is allowed in its zone.
    fn can_take(&self, replica: &Replica<'_, T>, instance: usize) -> bool {
        self.loads.has_room(instance, replica.demand.weight)
            && !replica.owners.contains(&Some(instance))
            && self.policy.run_filters(replica.item, &self.instances[instance]).is_ok()
    }

    /// Counts the reasons for which no instance can take a replica.
    fn explain(&self, replica: &Replica<'_, T>) -> Unplaced {
        let mut reasons = BTreeMap::new();
        let mut draining = 0;
        let mut siblings = 0;
        let mut same_zone = 0;
        let mut full = 0;
        for (at, instance) in self.instances.iter().enumerate() {
            if instance.draining {
                draining += 1;
            } else if let Err(refusal) = self.policy.run_filters(replica.item, instance) {
                *reasons.entry(refusal).or_default() += 1;
            } else if replica.owner != Some(at) && replica.owners.contains(&Some(at)) {
                siblings += 1;
            } else if self.is_zone_taken(replica, at) {
                same_zone += 1;
            } else {
                full += 1;
            }
        }
        for (reason, count) in [
            ("had begun to drain", draining),
            ("had another replica", siblings),
            (SHARED_ZONE, same_zone),
            ("had too little capacity", full),
        ] {
            if count > 0 {
                *reasons.entry(Refusal::from(reason)).or_default() += count;
            }
        }
        Unplaced { instances: self.instances.len(), reasons }
    }

    /// A panic of the application's code concerns only one item.
    fn guarded<R>(&self, call: impl FnOnce() -> R) -> Result<R, Unplaced> {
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
