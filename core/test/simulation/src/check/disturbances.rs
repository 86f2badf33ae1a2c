//! Which hosts could reach each other, and since when. Only of these can an orderly stop expect anything.

use crate::Fault;
use quorate_seams::Host;
use std::collections::BTreeMap;
use std::time::Duration;

/// What a fault affects while it lasts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Disturbance {
    Network,
    Overload,
    Link(Host, Host),
    Host(Host, Fault),
}

#[derive(Default)]
pub(crate) struct Disturbances {
    /// When the latest one began, or a process ended without an orderly stop.
    latest: Option<Duration>,
    /// When each has last ended; `Duration::MAX` while it lasts.
    ends: BTreeMap<Disturbance, Duration>,
}

impl Disturbances {
    pub(crate) fn set(&mut self, disturbance: Disturbance, lasts: bool, now: Duration) {
        if lasts {
            self.strike(now);
        }
        self.ends.insert(disturbance, if lasts { Duration::MAX } else { now });
    }

    /// Records a fault that takes no time, such as a crash.
    pub(crate) fn strike(&mut self, now: Duration) {
        self.latest = Some(now);
    }

    pub(super) fn any_began_since(&self, since: Duration) -> bool {
        self.latest >= Some(since)
    }

    pub(crate) fn lasts(&self, disturbance: Disturbance) -> bool {
        self.ends.get(&disturbance) == Some(&Duration::MAX)
    }

    /// Those of the hosts that have been undisturbed and connected to each other since then. Of the two ends of a cut
    /// link, the one with more cut links is left out.
    pub(super) fn connected(&self, mut hosts: Vec<Host>, since: Duration) -> Vec<Host> {
        let mut links = Vec::new();
        for (disturbance, _) in self.ends.iter().filter(|(_, end)| **end >= since) {
            match *disturbance {
                Disturbance::Network | Disturbance::Overload => hosts.clear(),
                Disturbance::Link(from, to) => links.push([from, to]),
                Disturbance::Host(host, _) => hosts.retain(|it| *it != host),
            }
        }
        loop {
            links.retain(|ends| ends.iter().all(|end| hosts.contains(end)));
            let cuts = |host: &&Host| links.iter().filter(|ends| ends.contains(host)).count();
            let Some(&worst) = links.iter().flatten().max_by_key(cuts) else { return hosts };
            hosts.retain(|it| *it != worst);
        }
    }
}
