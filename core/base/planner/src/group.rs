//! How the replicas of one group are spread over the zones.

use crate::crowding::Crowding;
use crate::order::LoadOrder;
use std::collections::BTreeMap;

/// The replicas of a group. A zone is open if it has an instance in the [`LoadOrder`].
#[derive(Clone, Debug)]
pub(crate) struct Group {
    /// The number of replicas in each zone that has any.
    counts: BTreeMap<usize, usize>,
    /// The least number in an open zone.
    least: usize,
    /// How many open zones have that number.
    zones_with_least: usize,
    pub(crate) crowding: Crowding,
}

impl Group {
    pub(crate) fn new(order: &LoadOrder) -> Self {
        Self {
            counts: BTreeMap::new(),
            least: 0,
            zones_with_least: order.zones().len(),
            crowding: Crowding::default(),
        }
    }

    /// Returns the new number of replicas in the zone.
    pub(crate) fn add(&mut self, zone: usize, order: &LoadOrder) -> usize {
        let count = self.counts.entry(zone).or_default();
        let had_least = *count == self.least && order.has_zone(zone);
        *count += 1;
        let count = *count;
        if had_least && self.zones_with_least > 1 {
            self.zones_with_least -= 1;
        } else if had_least {
            self.least += 1;
            self.zones_with_least =
                order.zones().filter(|zone| self.count(*zone) == self.least).count();
        }
        count
    }

    pub(crate) fn remove(&mut self, zone: usize, order: &LoadOrder) {
        let Some(count) = self.counts.remove(&zone).map(|count| count - 1) else { return };
        if count > 0 {
            self.counts.insert(zone, count);
        }
        if !order.has_zone(zone) {
            return;
        }
        if count < self.least {
            self.least = count;
            self.zones_with_least = 1;
        } else if count == self.least {
            self.zones_with_least += 1;
        }
    }

    pub(crate) fn count(&self, zone: usize) -> usize {
        self.counts.get(&zone).copied().unwrap_or(0)
    }

    /// The least number of replicas in an open zone.
    pub(crate) fn least(&self) -> usize {
        self.least
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::order::Entry;
    use quorate_seams::{Random, SeededRandom};

    #[test]
    fn the_least_count_is_that_of_an_open_zone() {
        let open = (0..3).map(|instance| vec![Entry::new(0.0, instance)]);
        let order = LoadOrder::new(open.chain([Vec::new()]).collect());
        let random = SeededRandom::new(1);
        let mut group = Group::new(&order);
        for _ in 0..2000 {
            let zone = usize::try_from(random.next_u64() % 4).unwrap();
            if random.next_u64().is_multiple_of(2) {
                group.add(zone, &order);
            } else {
                group.remove(zone, &order);
            }
            assert_eq!(Some(group.least()), (0..3).map(|zone| group.count(zone)).min());
        }
    }
}
