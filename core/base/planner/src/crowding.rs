//! How the replicas of one group are spread over the instances of each zone.

use crate::order::LoadOrder;

/// The step of an instance that has the largest share.
const UNIT: u64 = 16;

/// What one replica of a group adds to the crowding of each instance: more on a smaller instance, so
/// that a large group is shared in proportion to capacity. It is 0 for an instance that is alone in
/// its zone, since the count of the zone says all about it.
#[derive(Clone, Debug)]
pub(crate) struct Steps(Vec<Step>);

#[derive(Clone, Copy, Debug)]
struct Step {
    size: u64,
    is_open: bool,
}

impl Steps {
    /// Takes the zone and the share of each instance.
    pub(crate) fn new(instances: &[(usize, u64)], order: &LoadOrder) -> Self {
        let largest = instances.iter().map(|(_, share)| *share).max().unwrap_or(1);
        let mut sizes = vec![0_usize; instances.len()];
        for (zone, _) in instances {
            sizes[*zone] += 1;
        }
        let step = |&(zone, share): &(usize, u64)| {
            let size = u128::from(UNIT) * u128::from(largest) / u128::from(share);
            let size = if sizes[zone] > 1 { u32::try_from(size).unwrap_or(u32::MAX) } else { 0 };
            Step { size: size.into(), is_open: false }
        };
        let mut steps: Vec<Step> = instances.iter().map(step).collect();
        for instance in order.zones().flat_map(|zone| order.instances_in(zone)) {
            steps[instance].is_open = true;
        }
        Self(steps)
    }

    #[inline]
    pub(crate) fn of(&self, instance: usize) -> u64 {
        self.0[instance].size
    }
}

/// The crowding of an instance is its step times the number of the group's replicas on it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Crowding {
    /// The crowding of each instance that has any, sorted by instance.
    instances: Vec<(usize, u64)>,
    /// The zones in which every open instance has a replica, sorted by zone.
    floors: Vec<Floor>,
}

#[derive(Clone, Copy, Debug)]
struct Floor {
    zone: usize,
    /// The least crowding of an open instance.
    least: u64,
    /// How many open instances have that crowding.
    instances: usize,
}

impl Crowding {
    #[inline]
    pub(crate) fn of(&self, instance: usize) -> u64 {
        self.position(instance).map_or(0, |at| self.instances[at].1)
    }

    /// No open instance of the zone has less.
    #[inline]
    pub(crate) fn least(&self, zone: usize) -> u64 {
        self.floor(zone).map_or(0, |at| self.floors[at].least)
    }

    /// `in_zone` is the number of the group's replicas in the instance's zone, with the new one.
    pub(crate) fn add(&mut self, at: Site<'_>, in_zone: usize) {
        let step = at.steps.0[at.instance];
        if step.size == 0 {
            return;
        }
        let before = self.of(at.instance);
        self.set(at.instance, before + step.size);
        if !step.is_open || before != self.least(at.zone) {
            return;
        }
        match self.floor(at.zone) {
            Ok(floor) if self.floors[floor].instances > 1 => self.floors[floor].instances -= 1,
            Ok(floor) => self.floors[floor] = self.find_floor(at),
            Err(floor) => {
                let mut open = at.order.instances_in(at.zone);
                if in_zone >= open.len() && open.all(|instance| self.of(instance) > 0) {
                    self.floors.insert(floor, self.find_floor(at));
                }
            }
        }
    }

    pub(crate) fn remove(&mut self, at: Site<'_>) {
        let step = at.steps.0[at.instance];
        let after = self.of(at.instance).saturating_sub(step.size);
        self.set(at.instance, after);
        let Ok(position) = self.floor(at.zone) else { return };
        let floor = &mut self.floors[position];
        if !step.is_open || after > floor.least {
            return;
        }
        if after == 0 {
            self.floors.remove(position);
        } else if after < floor.least {
            *floor = Floor { zone: at.zone, least: after, instances: 1 };
        } else {
            floor.instances += 1;
        }
    }

    fn set(&mut self, instance: usize, crowding: u64) {
        match self.position(instance) {
            Ok(at) if crowding == 0 => drop(self.instances.remove(at)),
            Ok(at) => self.instances[at].1 = crowding,
            Err(at) if crowding > 0 => self.instances.insert(at, (instance, crowding)),
            Err(_) => {}
        }
    }

    fn find_floor(&self, at: Site<'_>) -> Floor {
        let all = || at.order.instances_in(at.zone).map(|instance| self.of(instance));
        let least = all().min().unwrap_or(0);
        Floor { zone: at.zone, least, instances: all().filter(|it| *it == least).count() }
    }

    #[inline]
    fn position(&self, instance: usize) -> Result<usize, usize> {
        self.instances.binary_search_by_key(&instance, |(instance, _)| *instance)
    }

    #[inline]
    fn floor(&self, zone: usize) -> Result<usize, usize> {
        self.floors.binary_search_by_key(&zone, |floor| floor.zone)
    }
}

/// Where a replica is added or removed.
#[derive(Clone, Copy)]
pub(crate) struct Site<'a> {
    pub(crate) instance: usize,
    pub(crate) zone: usize,
    pub(crate) steps: &'a Steps,
    pub(crate) order: &'a LoadOrder,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::order::Entry;
    use quorate_seams::{Random, SeededRandom};

    #[test]
    fn the_least_crowding_is_that_of_an_open_instance() {
        let order = LoadOrder::new(vec![(0..3).map(|at| Entry::new(0.0, at)).collect()]);
        let steps = Steps::new(&[(0, 10), (0, 10), (0, 5), (0, 10)], &order);
        let random = SeededRandom::new(1);
        let mut crowding = Crowding::default();
        let mut counts = [0; 4];
        for _ in 0..4000 {
            let instance = usize::try_from(random.next_u64() % 4).unwrap();
            let site = Site { instance, zone: 0, steps: &steps, order: &order };
            if random.next_u64() % 5 < 2 {
                counts[instance] += 1;
                crowding.add(site, counts.iter().sum());
            } else if counts[instance] > 0 {
                counts[instance] -= 1;
                crowding.remove(site);
            }
            assert_eq!(crowding.of(instance), counts[instance] as u64 * steps.of(instance));
            assert_eq!(Some(crowding.least(0)), (0..3).map(|at| crowding.of(at)).min());
        }
    }
}
