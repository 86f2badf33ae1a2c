//! The instances in the order of their loads, zone by zone.
//!
//! The least loaded instances are often those of a zone that a replica must avoid. A search passes
//! over such a zone in one step, however many instances it has.

use std::collections::VecDeque;

/// The instances that can get replicas.
///
/// The queues are sorted. They are read far more often than changed, and the usual change takes an
/// entry from the front to the back.
#[derive(Clone, Debug)]
pub(crate) struct LoadOrder {
    /// The instances, by the number of their zone.
    zones: Vec<VecDeque<Entry>>,
    /// The least loaded instance of each zone, with the number of the zone.
    heads: VecDeque<(Entry, usize)>,
}

/// An instance with its load. Of two with the same load, the earlier instance sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    /// The bits of a float that is not negative, which sort as its value does.
    load: u64,
    instance: usize,
}

impl Entry {
    pub(crate) fn new(load: f64, instance: usize) -> Self {
        Self { load: load.max(0.0).to_bits(), instance }
    }

    /// The bound below which are the entries with less than this load.
    pub(crate) fn bound(load: f64) -> Self {
        Self::new(load, 0)
    }
}

impl LoadOrder {
    /// Sorts the instances of each zone. A zone may have none.
    pub(crate) fn new(mut zones: Vec<Vec<Entry>>) -> Self {
        let mut heads = Vec::new();
        for (zone, entries) in zones.iter_mut().enumerate() {
            entries.sort_unstable();
            heads.extend(entries.first().map(|head| (*head, zone)));
        }
        heads.sort_unstable();
        Self { zones: zones.into_iter().map(VecDeque::from).collect(), heads: heads.into() }
    }

    /// Changes the load of an instance, if it is in the order.
    pub(crate) fn update(&mut self, zone: usize, old: Entry, new: Entry) {
        let entries = &mut self.zones[zone];
        let Some(&head) = entries.front() else { return };
        replace(entries, old, new);
        if entries[0] != head {
            replace(&mut self.heads, (head, zone), (entries[0], zone));
        }
    }

    /// The zones that have an instance.
    pub(crate) fn zones(&self) -> impl ExactSizeIterator<Item = usize> {
        self.heads.iter().map(|(_, zone)| *zone)
    }

    pub(crate) fn has_zone(&self, zone: usize) -> bool {
        !self.zones[zone].is_empty()
    }

    pub(crate) fn instances_in(&self, zone: usize) -> impl ExactSizeIterator<Item = usize> {
        self.zones[zone].iter().map(|entry| entry.instance)
    }

    pub(crate) fn has_any_below(&self, bound: Entry) -> bool {
        self.heads.front().is_some_and(|(head, _)| *head < bound)
    }

    /// The least loaded instance below `bound` that passes a test. `test_in` gives the test for the
    /// instances of a zone, or `None` if all of them would fail.
    pub(crate) fn first<F: Fn(usize) -> bool>(
        &self,
        mut bound: Entry,
        test_in: impl Fn(usize) -> Option<F>,
    ) -> Option<usize> {
        let mut first = None;
        for &(head, zone) in &self.heads {
            if head >= bound {
                break;
            }
            let Some(passes) = test_in(zone) else { continue };
            for &entry in &self.zones[zone] {
                if entry >= bound {
                    break;
                }
                if passes(entry.instance) {
                    bound = entry;
                    first = Some(entry.instance);
                }
            }
        }
        first
    }

    /// The least loaded of the instances with the least rank, if that is less than `to_beat`.
    ///
    /// No zone may rank below `ideal`, and no instance below its zone, whose rank `rank_instance`
    /// is given. A zone or an instance without a rank is left out.
    ///
    /// The zones take turns of growing length, so a good instance early in one of them cuts short
    /// the search of the others.
    pub(crate) fn best<R: Copy + Ord>(
        &self,
        ideal: R,
        to_beat: R,
        rank_zone: impl Fn(usize) -> Option<R>,
        rank_instance: impl Fn(usize, R) -> Option<R>,
    ) -> Option<usize> {
        let mut bound = (to_beat, Entry::bound(0.0));
        let mut best = None;
        let mut turn = 0..4;
        loop {
            let mut is_done = true;
            'zones: for &(head, zone) in &self.heads {
                if (ideal, head) >= bound {
                    break;
                }
                let Some(zone_rank) = rank_zone(zone) else { continue };
                for at in turn.clone() {
                    let Some(&entry) = self.zones[zone].get(at) else { continue 'zones };
                    if (zone_rank, entry) >= bound {
                        continue 'zones;
                    }
                    if let Some(rank) = rank_instance(entry.instance, zone_rank)
                        && (rank, entry) < bound
                    {
                        bound = (rank, entry);
                        best = Some(entry.instance);
                    }
                }
                is_done = false;
            }
            if is_done {
                return best;
            }
            turn = turn.end..turn.end * 4;
        }
    }
}

/// Replaces a value, if it is there, and keeps the queue sorted.
fn replace<V: Copy + Ord>(sorted: &mut VecDeque<V>, old: V, new: V) {
    if let Ok(at) = sorted.binary_search(&old) {
        sorted.remove(at);
        sorted.insert(sorted.partition_point(|other| *other < new), new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    /// Three zones of 1,000 instances with the same load.
    fn order(zone_of: fn(usize) -> usize) -> LoadOrder {
        let mut zones = vec![Vec::new(); 3];
        for instance in 0..3000 {
            zones[zone_of(instance)].push(Entry::new(1.0, instance));
        }
        LoadOrder::new(zones)
    }

    fn counted<V>(steps: &Cell<usize>, value: V) -> V {
        steps.set(steps.get() + 1);
        value
    }

    #[test]
    fn a_search_passes_over_a_worse_zone_in_one_step() {
        let order = order(|instance| instance / 1000);
        let steps = &Cell::new(0);
        let rank_zone = |zone| counted(steps, Some(u8::from(zone != 2)));
        assert_eq!(order.best(0, 1, rank_zone, |_, rank| counted(steps, Some(rank))), Some(2000));
        assert_eq!(steps.take(), 4);
        let test_in = |zone| counted(steps, zone == 2).then_some(|_| counted(steps, true));
        assert_eq!(order.first(Entry::bound(2.0), test_in), Some(2000));
        assert_eq!(steps.take(), 4);
    }

    #[test]
    fn a_good_instance_cuts_short_the_search_of_other_zones() {
        let order = order(|instance| instance % 3);
        for good in 0..100 {
            let steps = &Cell::new(0);
            let rank = |instance, _| counted(steps, Some(u8::from(instance != good)));
            assert_eq!(order.best(0, 2, |_| Some(0), rank), Some(good));
            assert!(steps.get() <= 4 * (good + 1), "{steps:?} for {good}");
        }
    }
}
