//! The Services that the kernel has, and the changes that lead to other ones. Pure.

use super::{Endpoints, ServicePort};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::time::Duration;

/// How one of several pods is chosen. There is a chain for each value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Choice {
    pub(super) pods: u32,
    /// Session affinity: how long a client keeps its pod.
    pub(super) affinity: Option<Duration>,
    /// Whether only the connections of pods get here.
    pub(super) only_for_pods: bool,
}

impl Choice {
    /// The name of its chain.
    pub(super) fn name(self) -> String {
        let time =
            self.affinity.map(|time| format!("-for-{}", time.as_millis())).unwrap_or_default();
        let callers = if self.only_for_pods { "-for-pods" } else { "" };
        format!("one-of-{}{time}{callers}", self.pods)
    }
}

/// An element that is added (`there`) or removed. What an element refers to is added before it, and removed after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// The chain for a choice.
    Chain { choice: Choice, there: bool },
    /// The pod with a number.
    Pod { port: ServicePort, number: u32, pod: SocketAddrV4, there: bool },
    /// With session affinity: the number of the pod for each number that may be drawn.
    Draw { port: ServicePort, drawn: u32, number: u32, there: bool },
    /// The entry of a port, which leads to a chain.
    Port { port: ServicePort, choice: Choice, there: bool },
}

/// The pods of a port, in the order in which they are drawn.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Served {
    /// With their numbers. With session affinity, a pod keeps its number, because clients are remembered with it.
    pods: Vec<(u32, SocketAddrV4)>,
    affinity: Option<Duration>,
    only_for_pods: bool,
    /// The last number that was given to a pod.
    next: u32,
}

impl Served {
    /// The state with the wanted pods, which differs as little as possible.
    fn after(before: &Self, wanted: &Endpoints) -> Self {
        let keeps = wanted.affinity.is_some();
        // The former numbers mean the same only if session affinity has not been turned on or off.
        let installed = if keeps == before.affinity.is_some() { &before.pods[..] } else { &[] };
        let (order, mut next) = (arrange(installed, &wanted.pods), before.next);
        let numbers: BTreeMap<SocketAddrV4, u32> =
            installed.iter().map(|(number, pod)| (*pod, *number)).collect();
        let mut number = |drawn: u32, pod: &SocketAddrV4| match numbers.get(pod) {
            _ if !keeps => drawn,
            Some(number) => *number,
            None => {
                next = next.wrapping_add(1);
                next
            }
        };
        let pods = (0..).zip(order).map(|(drawn, pod)| (number(drawn, &pod), pod)).collect();
        Self { pods, affinity: wanted.affinity, only_for_pods: wanted.only_for_pods, next }
    }

    fn choice(&self) -> Option<Choice> {
        let pods = u32::try_from(self.pods.len()).ok().filter(|pods| *pods > 0)?;
        Some(Choice { pods, affinity: self.affinity, only_for_pods: self.only_for_pods })
    }

    /// Each number that may be drawn, with that of its pod. Without session affinity they are equal, and this is empty.
    fn draws(&self) -> BTreeSet<(u32, u32)> {
        let drawn = (0..).zip(&self.pods).map(|(drawn, (number, _))| (drawn, *number));
        drawn.filter(|_| self.affinity.is_some()).collect()
    }
}

/// The state of the kernel's table.
#[derive(Debug, Default)]
pub(super) struct Installed {
    ports: BTreeMap<ServicePort, Served>,
    /// The existing chains, each with the number of ports that lead to it.
    chains: BTreeMap<Choice, usize>,
}

impl Installed {
    /// The ports that have pods.
    pub(super) fn ports(&self) -> impl ExactSizeIterator<Item = &ServicePort> {
        self.ports.keys()
    }

    /// Replaces the endpoints of a port, and returns the changes for the kernel. A port without pods is removed.
    pub(super) fn set(&mut self, port: ServicePort, wanted: &Endpoints) -> Vec<Change> {
        let unchanged = self.ports.get(&port).is_some_and(|installed| {
            (installed.affinity, installed.only_for_pods) == (wanted.affinity, wanted.only_for_pods)
                && installed.pods.len() == wanted.pods.len()
                && installed.pods.iter().all(|(_, pod)| wanted.pods.contains(pod))
        });
        if unchanged {
            return Vec::new();
        }
        let before = self.ports.remove(&port).unwrap_or_default();
        let after = Served::after(&before, wanted);
        let (old, new) = (before.choice(), after.choice());
        let moves = old != new;

        let mut changes = Vec::new();
        if let Some(choice) = old.filter(|_| moves) {
            changes.push(Change::Port { port, choice, there: false });
            if let Some(ports) = self.chains.get_mut(&choice) {
                *ports -= 1;
            }
        }
        for (of, other, there) in [(&before, &after, false), (&after, &before, true)] {
            let others: BTreeSet<&(u32, SocketAddrV4)> = other.pods.iter().collect();
            let pods = of.pods.iter().filter(|pod| !others.contains(pod));
            changes.extend(pods.map(|(number, pod)| {
                let (number, pod) = (*number, *pod);
                Change::Pod { port, number, pod, there }
            }));
            let draws = &of.draws() - &other.draws();
            let draws = draws.into_iter();
            changes.extend(draws.map(|(drawn, number)| Change::Draw {
                port,
                drawn,
                number,
                there,
            }));
        }
        if let Some(choice) = new.filter(|_| moves) {
            let ports = self.chains.entry(choice).or_insert_with(|| {
                changes.push(Change::Chain { choice, there: true });
                0
            });
            *ports += 1;
            changes.push(Change::Port { port, choice, there: true });
        }
        if new.is_some() {
            self.ports.insert(port, after);
        }
        changes
    }

    /// Removes the chains to which no port leads any more.
    pub(super) fn prune(&mut self) -> Vec<Change> {
        let idle = self.chains.iter().filter(|(_, ports)| **ports == 0);
        let idle: Vec<Change> =
            idle.map(|(choice, _)| Change::Chain { choice: *choice, there: false }).collect();
        self.chains.retain(|_, ports| *ports > 0);
        idle
    }
}

/// The wanted pods. Each keeps its place, unless that would leave a gap.
fn arrange(
    installed: &[(u32, SocketAddrV4)],
    wanted: &BTreeSet<SocketAddrV4>,
) -> Vec<SocketAddrV4> {
    let mut pods: Vec<SocketAddrV4> = installed.iter().map(|(_, pod)| *pod).collect();
    let before: BTreeSet<SocketAddrV4> = pods.iter().copied().collect();
    let (mut new, mut at) = (wanted.difference(&before).copied(), 0);
    while let Some(pod) = pods.get_mut(at) {
        if !wanted.contains(&*pod) {
            match new.next() {
                Some(other) => *pod = other,
                None => {
                    // The last pod moves here, and is checked next.
                    pods.swap_remove(at);
                    continue;
                }
            }
        }
        at += 1;
    }
    pods.extend(new);
    pods
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    /// A model of the kernel's table. It refuses to add what exists, and to remove what does not.
    #[derive(Debug, Default)]
    struct Kernel {
        chains: BTreeSet<Choice>,
        pods: BTreeMap<(ServicePort, u32), SocketAddrV4>,
        draws: BTreeMap<(ServicePort, u32), u32>,
        ways: BTreeMap<ServicePort, Choice>,
    }

    impl Kernel {
        fn take(&mut self, change: Change) {
            let fits = match change {
                Change::Chain { choice, there: true } => self.chains.insert(choice),
                Change::Chain { choice, there: false } => {
                    self.ways.values().all(|used| *used != choice) && self.chains.remove(&choice)
                }
                Change::Pod { port, number, pod, there: true } => {
                    self.pods.insert((port, number), pod).is_none()
                }
                Change::Pod { port, number, pod, there: false } => {
                    self.pods.remove(&(port, number)) == Some(pod)
                }
                Change::Draw { port, drawn, number, there: true } => {
                    self.draws.insert((port, drawn), number).is_none()
                }
                Change::Draw { port, drawn, number, there: false } => {
                    self.draws.remove(&(port, drawn)) == Some(number)
                }
                Change::Port { port, choice, there: true } => {
                    self.chains.contains(&choice) && self.ways.insert(port, choice).is_none()
                }
                Change::Port { port, choice, there: false } => {
                    self.ways.remove(&port) == Some(choice)
                }
            };
            assert!(fits, "{change:?} in {self:?}");
        }

        /// The endpoints that clients of a port reach.
        fn behind(&self, port: ServicePort) -> Endpoints {
            let Some(choice) = self.ways.get(&port) else { return Endpoints::default() };
            let number = |drawn| match choice.affinity {
                Some(_) => self.draws[&(port, drawn)],
                None => drawn,
            };
            let pods = (0..choice.pods).map(|drawn| self.pods[&(port, number(drawn))]).collect();
            Endpoints {
                only_for_pods: choice.only_for_pods,
                ..Endpoints::new(pods, choice.affinity)
            }
        }

        /// The pod numbers that are remembered for clients.
        fn kept(&self, port: ServicePort) -> BTreeMap<SocketAddrV4, u32> {
            let keeps = self.ways.get(&port).is_some_and(|choice| choice.affinity.is_some());
            let own = self.pods.iter().filter(|((of, _), _)| keeps && *of == port);
            own.map(|((_, number), pod)| (*pod, *number)).collect()
        }
    }

    /// Reproducible pseudo-random numbers.
    struct Draw(u64);

    impl Draw {
        fn below(&mut self, end: u8) -> u8 {
            self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            u8::try_from((self.0 >> 33) % u64::from(end)).unwrap()
        }
    }

    fn port(number: u8) -> ServicePort {
        ServicePort { protocol: 6, address: Ipv4Addr::new(10, 20, 128, number), port: 80 }
    }

    fn pod(number: u8) -> SocketAddrV4 {
        SocketAddrV4::new([10, 20, 1, number].into(), 8080)
    }

    #[test]
    fn the_kernel_converges_after_arbitrary_changes() {
        for seed in 0..200 {
            let mut draw = Draw(seed);
            let (mut installed, mut kernel) = (Installed::default(), Kernel::default());
            for _ in 0..40 {
                let port = port(draw.below(3));
                let pods: BTreeSet<_> = (0..draw.below(6)).map(|_| pod(draw.below(8))).collect();
                let affinity = (draw.below(3) == 0 && !pods.is_empty())
                    .then(|| Duration::from_secs(60 + u64::from(draw.below(2))));
                let only_for_pods = draw.below(3) == 0 && !pods.is_empty();
                let wanted = Endpoints { only_for_pods, ..Endpoints::new(pods, affinity) };
                let kept = kernel.kept(port);
                installed.set(port, &wanted).into_iter().for_each(|change| kernel.take(change));
                assert_eq!(kernel.behind(port), wanted);
                assert!(installed.set(port, &wanted).is_empty(), "it is so already");
                for (pod, number) in kernel.kept(port) {
                    assert!(kept.get(&pod).is_none_or(|before| *before == number), "{pod} moved");
                }
                if draw.below(4) == 0 {
                    installed.prune().into_iter().for_each(|change| kernel.take(change));
                    let used: BTreeSet<_> = kernel.ways.values().copied().collect();
                    assert_eq!(kernel.chains, used);
                }
                // Nothing is left over.
                let count = |keeps: bool| -> u32 {
                    let ways = kernel.ways.values();
                    ways.filter(|it| !keeps || it.affinity.is_some()).map(|it| it.pods).sum()
                };
                let (pods, draws) = (kernel.pods.len(), kernel.draws.len());
                assert_eq!(
                    [pods, draws],
                    [false, true].map(|it| usize::try_from(count(it)).unwrap())
                );
            }
        }
    }

    #[test]
    fn replacing_an_endpoint_has_constant_cost() {
        let mut installed = Installed::default();
        let mut pods: BTreeSet<_> = (0..200).map(pod).collect();
        installed.set(port(1), &Endpoints::new(pods.clone(), None));
        pods.remove(&pod(7));
        pods.insert(pod(250));
        let changes = installed.set(port(1), &Endpoints::new(pods.clone(), None));
        assert_eq!(changes.len(), 2, "{changes:?}");
        pods.remove(&pod(9));
        let changes = installed.set(port(1), &Endpoints::new(pods, None));
        // The port's entry leads to another chain, and the last pod gets the free number.
        assert_eq!(changes.len(), 6, "{changes:?}");
    }
}
