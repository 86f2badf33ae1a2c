//! Limits on what the policies of one namespace expand to.
//!
//! Invariant: nothing that is left out for lack of budget allows a connection, and no namespace spends that of another.

use super::{Allowed, Ranges};
use crate::frontend::Protocol;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The steps that the policies of a namespace may take: comparisons of labels, and copied ports and address ranges.
const STEPS: usize = 1_000_000;
/// Further steps for each pod and namespace of the cluster, since a selector may match them all.
const STEPS_PER_OBJECT: usize = 64;
/// The steps that it may take to find the policies that refer to one pod.
const STEPS_OF_ONE_POD: usize = 10_000;
/// The most rules in one direction of a pod: one for each range of ports of each set of peers.
pub(crate) const MAX_RULES: usize = 2048;
/// The most address ranges in these rules, besides a few for each pod and namespace of the cluster.
const RANGES: usize = 20_000;
const RANGES_PER_OBJECT: usize = 4;

#[cfg(test)]
thread_local! {
    /// The steps of all budgets.
    pub(super) static SPENT: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

type Ports = Vec<(Protocol, u16, u16)>;

/// What a namespace has left. A function that takes it returns `None` if that was not enough.
#[derive(Debug, Default)]
pub(super) struct Budget {
    steps: usize,
    ranges: usize,
}

impl Budget {
    /// That of a namespace in a cluster with this many pods and namespaces.
    pub(super) fn new(objects: usize) -> Self {
        Self {
            steps: STEPS + STEPS_PER_OBJECT * objects,
            ranges: RANGES + RANGES_PER_OBJECT * objects,
        }
    }

    pub(super) fn of_one_pod() -> Self {
        Self { steps: STEPS_OF_ONE_POD, ranges: 0 }
    }

    /// Pays for steps before they are taken.
    pub(super) fn charge(&mut self, steps: usize) -> Option<()> {
        self.steps = self.steps.checked_sub(steps)?;
        #[cfg(test)]
        SPENT.set(SPENT.get() + steps);
        Some(())
    }

    /// The rules of one direction of a pod: entries with the same peers become one, and then those with the same ports.
    pub(super) fn merge(&mut self, all: Vec<Allowed>) -> Option<Vec<Allowed>> {
        self.charge(all.iter().map(|it| it.rules() + it.ranges()).sum())?;
        let mut by_peers = BTreeMap::<Option<Arc<Ranges>>, Option<Ports>>::new();
        for Allowed { peers, ports } in all {
            match (by_peers.entry(peers).or_insert_with(|| Some(Vec::new())), ports) {
                (Some(known), Some(more)) => known.extend(more),
                (known, _) => *known = None,
            }
        }
        let mut by_ports = BTreeMap::<Option<Ports>, Vec<Option<Arc<Ranges>>>>::new();
        for (peers, ports) in by_peers {
            by_ports.entry(ports.map(coalesce)).or_default().push(peers);
        }
        let merged = by_ports.into_iter().map(|(ports, all)| Allowed { peers: union(all), ports });
        let merged: Vec<Allowed> = merged.collect();
        let fits = merged.iter().map(Allowed::rules).sum::<usize>() <= MAX_RULES
            && merged.iter().map(Allowed::ranges).sum::<usize>() <= self.ranges;
        fits.then_some(merged)
    }
}

impl Allowed {
    /// How many rules of the kernel it takes.
    pub(crate) fn rules(&self) -> usize {
        self.ports.as_ref().map_or(1, Vec::len)
    }

    fn ranges(&self) -> usize {
        self.peers.as_deref().map_or(0, Ranges::count)
    }
}

/// Sorts ranges of ports, and joins those that overlap or adjoin.
fn coalesce(mut ports: Ports) -> Ports {
    ports.sort_unstable();
    ports.dedup_by(|next, before| {
        let joins = next.0 == before.0 && next.1 <= before.2.saturating_add(1);
        if joins {
            before.2 = before.2.max(next.2);
        }
        joins
    });
    ports
}

/// `None` stands for all addresses.
fn union(all: Vec<Option<Arc<Ranges>>>) -> Option<Arc<Ranges>> {
    let all: Vec<Arc<Ranges>> = all.into_iter().collect::<Option<_>>()?;
    Some(match &all[..] {
        [only] => Arc::clone(only),
        _ => Arc::new(Ranges::of(all.iter().flat_map(|ranges| ranges.bits()))),
    })
}
