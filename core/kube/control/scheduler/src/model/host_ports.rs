//! The ports of a node that its pods occupy.

use crate::model::demand::HostPort;
use std::collections::BTreeMap;

/// For each number and protocol, how many pods have the port at each address. An empty address stands for all.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostPorts(BTreeMap<(i64, String), BTreeMap<String, usize>>);

impl HostPorts {
    pub(super) fn add(&mut self, port: &HostPort) {
        *self.0.entry(key(port)).or_default().entry(port.address.clone()).or_default() += 1;
    }

    pub(super) fn remove(&mut self, port: &HostPort) {
        let Some(addresses) = self.0.get_mut(&key(port)) else { return };
        match addresses.get_mut(&port.address) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(addresses.remove(&port.address)),
        }
        if addresses.is_empty() {
            self.0.remove(&key(port));
        }
    }

    /// Whether the port is occupied at its address.
    pub(crate) fn has(&self, port: &HostPort) -> bool {
        self.0.get(&key(port)).is_some_and(|addresses| {
            port.address.is_empty()
                || addresses.contains_key(&port.address)
                || addresses.contains_key("")
        })
    }
}

fn key(port: &HostPort) -> (i64, String) {
    (port.port, port.protocol.clone())
}
