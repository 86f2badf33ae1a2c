//! Computes the group of each pod once for all pods that share it, within a budget.
//!
//! Every slice repeats the ports and labels of its service, and each pod can need a slice of its own.

use super::desired::{self, Backend};
use super::slice::Group;
use quorate_kinds::{IntOrString, Service};
use quorate_resources::{Object, Typed};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most bytes of ports and labels that the slices of one service repeat.
pub(super) const MAX_REPEATED_BYTES: usize = 8 << 20;

/// The bytes that a slice with these ports repeats.
pub(super) fn repeated(service: &Object, ports: &Value) -> usize {
    let labels = service.metadata.labels.iter().map(|(key, value)| key.len() + value.len() + 6);
    labels.sum::<usize>() + ports.to_string().len()
}

/// What decides a pod's group: whether it has an IPv6 address, and its ports that the service names.
type Key = (bool, Vec<((String, String), i32)>);

/// The groups of one service.
pub(super) struct Groups<'s> {
    service: &'s Typed<Service>,
    /// The names of the target ports.
    named: BTreeSet<&'s str>,
    known: BTreeMap<Key, Arc<Group>>,
    bytes: usize,
}

impl<'s> Groups<'s> {
    pub(super) fn new(service: &'s Typed<Service>) -> Self {
        let named = desired::ports(service).iter().filter_map(|port| match &port.target_port {
            Some(IntOrString::String(name)) => Some(name.as_str()),
            _ => None,
        });
        Self { service, named: named.collect(), known: BTreeMap::new(), bytes: 0 }
    }

    /// The group of a pod; `None` once the budget is exceeded.
    pub(super) fn of(&mut self, backend: &Backend) -> Option<Arc<Group>> {
        if self.is_exceeded() {
            return None;
        }
        let ports =
            backend.ports.iter().filter(|((name, _), _)| self.named.contains(name.as_str()));
        let ports = ports.map(|(port, number)| (port.clone(), *number)).collect();
        let group = self.known.entry((backend.address.contains(':'), ports)).or_insert_with(|| {
            let group = desired::group(self.service, backend);
            self.bytes += repeated(&self.service.object, &group.ports);
            Arc::new(group)
        });
        Some(Arc::clone(group))
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.bytes > MAX_REPEATED_BYTES
    }
}
