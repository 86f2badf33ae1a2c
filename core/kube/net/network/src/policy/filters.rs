//! The policies in the form that the kernel's rules take. Pure.

use super::{Allowed, PolicyTable, Ranges};
use quorate_pod_network::{ClusterCidrs, Exception, PolicyFilters};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// Pods by what they are allowed.
type Groups = BTreeMap<Vec<Allowed>, BTreeSet<Ipv4Addr>>;

impl From<&Allowed> for Exception {
    fn from(Allowed { peers, ports }: &Allowed) -> Self {
        Self {
            peers: peers.as_ref().map(|peers| peers.iter().collect()),
            ports: ports.as_ref().map(|ports| {
                ports
                    .iter()
                    .map(|(protocol, first, last)| (protocol.number(), *first, *last))
                    .collect()
            }),
        }
    }
}

impl PolicyTable {
    /// What the machine with these addresses has to check of the connections that its kernel forwards.
    ///
    /// A pod keeps its address on the way to another machine, where the endpoint's own rules judge it. So only the
    /// `ipBlock`s of such endpoints matter here, and these do not change as pods come and go.
    pub(crate) fn filters(
        &self,
        machine: &BTreeSet<Ipv4Addr>,
        cidrs: &ClusterCidrs,
    ) -> PolicyFilters {
        let pods = Ranges::of(cidrs.pods().iter().map(|it| (it.first().into(), it.last().into())));
        let any_pod = Allowed { peers: Some(Arc::new(pods.clone())), ports: None };
        let from_outside = |allowed: &Allowed| {
            let peers = allowed.peers.as_ref().map(|peers| Arc::new(peers.without(&pods)));
            let has_any = peers.as_ref().is_none_or(|peers| peers.count() > 0);
            has_any.then(|| Allowed { peers, ports: allowed.ports.clone() })
        };
        let from_machine = |allowed: &Allowed| {
            let mut own = machine.iter().filter(|it| !it.is_loopback());
            let admits =
                allowed.peers.as_ref().is_none_or(|peers| own.any(|it| peers.contains(*it)));
            admits.then(|| Allowed { peers: None, ports: allowed.ports.clone() })
        };

        let to_endpoints = |allowed: &Allowed| Allowed {
            peers: allowed.peers.as_ref().map(|peers| Arc::new(self.nodes.leading_to(peers))),
            ports: allowed.ports.clone(),
        };

        // Pods share their policies, so each is converted once.
        let mut shared = BTreeMap::new();
        for (pod, policy) in self.addresses.keys().filter_map(|it| Some((*it, self.at(*it)?))) {
            let key = (std::ptr::from_ref(policy), self.is_elsewhere(machine, pod));
            shared.entry(key).or_insert((policy, Vec::new())).1.push(pod);
        }
        let [mut egress, mut ingress, mut own] = <[Groups; 3]>::default();
        for ((_, is_elsewhere), (policy, pods)) in shared {
            let add =
                |groups: &mut Groups, allowed| groups.entry(allowed).or_default().extend(&pods);
            // If the machine's addresses could not be read, any pod may be here.
            if let Some(all) =
                policy.egress.as_ref().filter(|_| !is_elsewhere || machine.is_empty())
            {
                add(&mut egress, all.iter().map(to_endpoints).collect());
            }
            let Some(all) = &policy.ingress else { continue };
            if is_elsewhere {
                add(
                    &mut ingress,
                    all.iter().filter_map(from_outside).chain([any_pod.clone()]).collect(),
                );
                add(&mut own, all.iter().filter_map(from_machine).collect());
            } else {
                add(&mut ingress, all.clone());
            }
        }

        let (mut filters, endpoints) = (PolicyFilters::default(), self.unknown_endpoints(machine));
        for (filter, groups, unknown, meanwhile) in [
            (&mut filters.egress, egress, &self.unknown, None),
            (&mut filters.ingress, ingress, &endpoints, Some(&any_pod)),
            (&mut filters.ingress_from_machine, own, &endpoints, None),
        ] {
            for (allowed, pods) in groups {
                filter
                    .groups
                    .push((Vec::from_iter(pods), allowed.iter().map(Into::into).collect()));
            }
            filter.unknown =
                (unknown.iter().collect(), meanwhile.into_iter().map(Into::into).collect());
        }
        filters
    }

    /// Ranges of clients, such that the verdict on a connection to these endpoints changes only at their ends.
    pub(crate) fn client_ranges(
        &self,
        machine: &BTreeSet<Ipv4Addr>,
        endpoints: &[Ipv4Addr],
    ) -> Vec<(u32, u32)> {
        let ingress = endpoints.iter().filter_map(|it| self.at(*it)?.ingress.as_ref()).flatten();
        let peers: BTreeMap<_, _> =
            ingress.filter_map(|it| it.peers.as_ref()).map(|it| (Arc::as_ptr(it), it)).collect();
        let pods = self.addresses.keys().chain(endpoints);
        let single = pods.chain(machine).map(|it| (it.to_bits(), it.to_bits()));
        peers
            .into_values()
            .flat_map(|it| it.bits())
            .chain(self.unknown.bits())
            .chain(single)
            .collect()
    }
}
