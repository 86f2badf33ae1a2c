//! Finds the instance for one replica.

mod fill;

use crate::group::Group;
use crate::order::Entry;
use crate::policy::Demand;
use crate::resources::Need;
use crate::unstable::too_little;
use crate::{Planner, Reason, Refusal, Unplaced};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const SHARED_ZONE: &str = "had another replica in the same zone";

/// One replica of an item. The loads include it and its siblings, where they have owners.
pub(crate) struct Replica<'a, T> {
    planner: &'a Planner<T>,
    item: &'a T,
    demand: Demand,
    needs: &'a [Need],
    pins: &'a [String],
    group: Option<&'a Group>,
    owners: &'a [Option<usize>],
    owner: Option<usize>,
}

/// How well an instance suits a replica, apart from its load. Less is better.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    misses_pin: bool,
    siblings_in_zone: usize,
    group_in_zone: usize,
    missed_score: i64,
    /// The [`crate::crowding::Crowding`] of the instance by the rest of the group.
    crowding: u64,
}

impl Rank {
    /// Worse than the rank of any instance.
    const UNPLACED: Self = Self {
        misses_pin: true,
        siblings_in_zone: usize::MAX,
        group_in_zone: 0,
        missed_score: 0,
        crowding: 0,
    };

    fn without_group(self) -> Self {
        Self { group_in_zone: 0, crowding: 0, ..self }
    }
}

impl<'a, T: 'static> Replica<'a, T> {
    /// The replica whose owner is `owners[number]`.
    pub(crate) fn new(
        planner: &'a Planner<T>,
        item: &'a T,
        demand: Demand,
        owners: &'a [Option<usize>],
        number: usize,
    ) -> Self {
        let pins = (planner.policy.pins)(item);
        let group = planner.loads.group(demand.group);
        let needs = planner.loads.resources.needs(demand.needs);
        Self { planner, item, demand, needs, pins, group, owners, owner: owners[number] }
    }

    /// Whether the replica breaks a strict rule where it is.
    pub(crate) fn must_leave(&self) -> bool {
        let Some(owner) = self.owner else { return false };
        let is_refused = || self.run_filters(owner).is_err();
        self.is_zone_taken(self.planner.loads.zone(owner))
            || (self.planner.policy.has_strict_filters
                && self.planner.guarded(is_refused).unwrap_or(false))
    }

    /// Where the replica should go for any reason but balance; `None` if it should stay.
    pub(crate) fn better_owner(
        &self,
        was_owned: bool,
    ) -> Result<Option<(usize, Reason)>, Unplaced> {
        self.planner.guarded(|| {
            let reason = match self.owner {
                None => Reason::NoOwner,
                Some(owner) if self.planner.instances[owner].draining => Reason::Drain,
                Some(owner) if !self.can_stay(owner) => Reason::Unfit,
                Some(owner) => {
                    let better = self.best(self.rank_to_beat(owner));
                    return Ok(better.map(|to| (to, Reason::Preference)));
                }
            };
            let to = self.best(Rank::UNPLACED).ok_or_else(|| self.explain())?;
            Ok(Some((if was_owned { self.last_as_idle(to) } else { to }, reason)))
        })?
    }

    /// Why the replica would go back to a former owner; `None` if it cannot, or is better off where
    /// it is. Its group does not count, since the other items of that may be about to return, too.
    pub(crate) fn reason_to_return(&self, to: usize) -> Option<Reason> {
        let reason = self.planner.guarded(|| {
            let rank = self.rank_as_destination(to)?.without_group();
            match self.owner {
                None => Some(Reason::NoOwner),
                Some(owner) if self.planner.instances[owner].draining => Some(Reason::Drain),
                Some(owner) if !self.can_stay(owner) => Some(Reason::Unfit),
                Some(_) if self.planner.policy.stays => None,
                Some(owner) => {
                    (rank <= self.present_rank(owner).without_group()).then_some(Reason::Preference)
                }
            }
        });
        reason.ok()?
    }

    /// Whether [`Self::less_loaded_owner`] might have chosen this instance.
    pub(crate) fn evens_out(&self, to: usize) -> bool {
        let Some(owner) = self.owner else { return false };
        let suits =
            || self.rank_as_destination(to).is_some_and(|it| it <= self.present_rank(owner));
        let cost = if self.is_measured() {
            self.planner.loads.resources.cost_of_adding(to, self.needs)
        } else {
            self.planner.loads.cost_of_adding(to, self.demand.weight)
        };
        cost < self.gain_of_leaving(owner) && self.planner.guarded(suits).unwrap_or(false)
    }

    /// An instance that suits the replica as well as its owner, and evens out the load by taking it.
    pub(crate) fn less_loaded_owner(&self) -> Option<usize> {
        let owner = self.owner?;
        if self.is_measured() {
            return self.emptier_owner(owner);
        }
        let weight = self.demand.weight;
        let gain = self.gain_of_leaving(owner);
        let bound = Entry::bound(gain);
        if !self.planner.loads.order().has_any_below(bound) {
            return None;
        }
        let found = self.planner.guarded(|| {
            let present = self.present_rank(owner);
            self.planner.loads.order().first(bound, |zone| {
                let spread = self.allowed_spread(zone).filter(|spread| *spread <= present)?;
                Some(move |to| {
                    // For a weight of 1, the bound has checked the cost.
                    (weight == 1 || self.planner.loads.cost_of_adding(to, weight) < gain)
                        && self.can_take(to)
                        && self.rank(to, spread) <= present
                })
            })
        });
        found.ok()?
    }

    /// A move for balance must cost less than this.
    #[inline]
    fn gain_of_leaving(&self, owner: usize) -> f64 {
        let gain = if self.is_measured() {
            self.planner.loads.resources.gain_of_removing(
                owner,
                self.needs,
                !self.demand.is_unstable,
            )
        } else if self.demand.is_unstable {
            self.planner.loads.gain_of_removing(owner, self.demand.weight)
        } else {
            self.planner.loads.lasting_gain_of_removing(owner, self.demand.weight)
        };
        gain / self.planner.policy.tolerated_ratio()
    }

    /// The last instance that is as good as `best`, if that one is idle. Instances are listed by
    /// age, and a rollout does not stop again one that it has just started.
    fn last_as_idle(&self, best: usize) -> usize {
        let loads = &self.planner.loads;
        if !loads.is_idle(best) {
            return best;
        }
        let cost =
            |instance| (self.fill(instance), loads.cost_of_adding(instance, self.demand.weight));
        let rank = self.rank_as_destination(best);
        let is_as_good = |other: &usize| {
            cost(*other) <= cost(best) && rank.is_some() && self.rank_as_destination(*other) == rank
        };
        (best + 1..self.planner.instances.len()).rfind(is_as_good).unwrap_or(best)
    }

    /// `None` if the instance cannot take the replica.
    fn rank_as_destination(&self, to: usize) -> Option<Rank> {
        let spread = self.allowed_spread(self.planner.loads.zone(to))?;
        (!self.planner.instances[to].draining && self.can_take(to)).then(|| self.rank(to, spread))
    }

    /// The least loaded of the instances with the best rank, if that is better than `to_beat`.
    fn best(&self, to_beat: Rank) -> Option<usize> {
        let floor = self.floor();
        if to_beat <= floor {
            return None;
        }
        if self.planner.policy.packs || self.is_measured() {
            return self.best_by_fill(to_beat);
        }
        self.planner.loads.order().best(
            self.ideal_rank(floor),
            to_beat,
            |zone| self.allowed_spread(zone),
            |to, spread| self.can_take(to).then(|| self.rank(to, spread)),
        )
    }

    /// A rank that no instance can beat, found without a look at the other zones.
    fn floor(&self) -> Rank {
        let Some(group) = self.group else { return Rank::default() };
        let elsewhere = Rank { group_in_zone: group.least(), ..Rank::default() };
        self.owner
            .map_or(elsewhere, |owner| elsewhere.min(self.spread(self.planner.loads.zone(owner))))
    }

    /// The best [`Self::spread`] of any zone. A search can end at an instance with this rank.
    fn ideal_rank(&self, floor: Rank) -> Rank {
        let mut ideal = Rank::UNPLACED;
        for zone in self.planner.loads.order().zones() {
            ideal = ideal.min(self.spread(zone));
            if ideal == floor {
                break;
            }
        }
        ideal
    }

    /// Another instance needs a better rank than this to take the replica from an owner that suits it.
    #[inline]
    fn rank_to_beat(&self, owner: usize) -> Rank {
        if self.planner.policy.stays {
            return Rank { misses_pin: self.misses_pin(owner), ..Rank::default() };
        }
        self.present_rank(owner)
    }

    #[inline]
    fn misses_pin(&self, instance: usize) -> bool {
        !self.pins.is_empty() && !self.pins.contains(&self.planner.instances[instance].name)
    }

    fn present_rank(&self, owner: usize) -> Rank {
        let rank = self.rank(owner, self.spread(self.planner.loads.zone(owner)));
        let itself = self.planner.loads.crowding_step(owner);
        Rank { crowding: rank.crowding.saturating_sub(itself), ..rank }
    }

    /// The rank of an instance, given the [`Self::spread`] of its zone.
    #[inline]
    fn rank(&self, instance: usize, spread: Rank) -> Rank {
        let crowding = self.group.map_or(0, |group| group.crowding.of(instance));
        let misses_pin = self.misses_pin(instance);
        let instance = &self.planner.instances[instance];
        let missed_score = self.planner.policy.missed_score(self.item, instance);
        Rank { misses_pin, missed_score, crowding, ..spread }
    }

    /// The [`Self::spread`] of a zone, unless strict zones keep the replica out of it.
    fn allowed_spread(&self, zone: usize) -> Option<Rank> {
        (!self.is_zone_taken(zone)).then(|| self.spread(zone))
    }

    /// The best rank that an instance in this zone can have.
    fn spread(&self, zone: usize) -> Rank {
        let is_in_zone = |owner: &&usize| self.planner.loads.zone(**owner) == zone;
        let itself = self.owner.iter().filter(is_in_zone).count();
        let replicas = self.owners.iter().flatten().filter(is_in_zone).count();
        Rank {
            misses_pin: false,
            siblings_in_zone: replicas - itself,
            group_in_zone: self.group.map_or(0, |group| group.count(zone).saturating_sub(itself)),
            missed_score: 0,
            crowding: self.group.map_or(0, |group| group.crowding.least(zone)),
        }
    }

    fn is_zone_taken(&self, zone: usize) -> bool {
        self.planner.policy.has_strict_zones && self.spread(zone).siblings_in_zone > 0
    }

    fn can_stay(&self, owner: usize) -> bool {
        self.planner.loads.has_room(owner, 0)
            && !self.planner.loads.resources.is_overdrawn(owner, self.needs)
            && self.owners.iter().filter(|other| **other == Some(owner)).count() == 1
            && !self.is_zone_taken(self.planner.loads.zone(owner))
            && self.run_filters(owner).is_ok()
    }

    /// Whether an instance can take the replica, provided that its zone is not taken.
    #[inline]
    fn can_take(&self, instance: usize) -> bool {
        self.planner.loads.has_room(instance, self.demand.weight)
            && self.planner.loads.resources.lacking(instance, self.needs).is_none()
            && !self.owners.contains(&Some(instance))
            && self.run_filters(instance).is_ok()
    }

    #[inline]
    fn run_filters(&self, instance: usize) -> Result<(), Refusal> {
        self.planner.policy.run_filters(self.item, &self.planner.instances[instance])
    }

    /// The owners of the other replicas that are not draining and pass the filters.
    fn count_fit_siblings(&self) -> usize {
        let mut siblings: BTreeSet<_> = self.owners.iter().flatten().copied().collect();
        siblings.retain(|&at| {
            self.owner != Some(at)
                && !self.planner.instances[at].draining
                && self.run_filters(at).is_ok()
        });
        siblings.len()
    }

    /// The resource that an instance lacks, unless it has a sibling or a strict zone keeps the replica out.
    fn shortage(&self, instance: usize) -> Option<Refusal> {
        let resource = self.planner.loads.resources.lacking(instance, self.needs)?;
        let has_sibling = self.owner != Some(instance) && self.owners.contains(&Some(instance));
        let is_kept_out = has_sibling || self.is_zone_taken(self.planner.loads.zone(instance));
        (!is_kept_out).then(|| too_little(resource))
    }

    /// Counts the reasons for which no instance can take the replica.
    fn explain(&self) -> Unplaced {
        let Planner { policy, instances, loads } = self.planner;
        let mut reasons = BTreeMap::new();
        let mut draining = instances.len();
        let mut same_zone = 0;
        let mut full = 0;
        for zone in loads.order().zones() {
            let open = loads.order().instances_in(zone);
            draining -= open.len();
            let count = if self.is_zone_taken(zone) { &mut same_zone } else { &mut full };
            *count += open.len();
            if policy.has_filters() || !self.needs.is_empty() {
                let refusal = |at| self.run_filters(at).err().or_else(|| self.shortage(at));
                for refusal in open.filter_map(refusal) {
                    *reasons.entry(refusal).or_default() += 1;
                    *count -= 1;
                }
            }
        }
        // The siblings were counted with their zones, but have a reason of their own.
        let siblings = self.count_fit_siblings();
        let count = if policy.has_strict_zones { &mut same_zone } else { &mut full };
        *count = count.saturating_sub(siblings);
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
        Unplaced { instances: instances.len(), reasons }
    }
}
