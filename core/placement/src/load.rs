//! Lists what each instance carries.

use crate::context::Context;
use crate::{Error, InstanceInfo};
use quorate_codec::{Key, key};
use std::collections::BTreeMap;

/// What one instance owns in one placement.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Load<K> {
    /// The instance, with its capacity and whether it is draining.
    pub instance: InstanceInfo,
    /// The items of which it owns a replica, in order.
    pub keys: Vec<K>,
    /// Their total weight.
    pub weight: u64,
    /// For how many of them it is the primary.
    pub primaries: usize,
}

impl Context {
    pub(crate) fn servers_for(&self, account: &str) -> Result<Vec<InstanceInfo>, Error> {
        let servers = self.current()?.servers.clone();
        let mut held = self.instance.state.borrow().holdings.held_by_others(account);
        let infos = servers.by_name().into_values().map(|server| {
            let mut info = (*server.info).clone();
            info.held_by_others = held.remove(&server.lease).unwrap_or_default();
            info
        });
        Ok(infos.collect())
    }

    pub(crate) fn loads<K: Key>(&self) -> Result<Vec<Load<K>>, Error> {
        let view = self.current()?;
        let servers = view.servers.clone();
        let items = view.items.clone();
        // The application's code must not run under the lock.
        drop(view);
        let mut loads = BTreeMap::new();
        for (name, server) in servers.by_name() {
            let instance = (*server.info).clone();
            loads.insert(name, Load { instance, keys: Vec::new(), weight: 0, primaries: 0 });
        }
        for (key, item) in &items {
            let candidate = self.item_type.candidate(key, item).ok().flatten();
            let weight = candidate.map_or(0, |candidate| self.item_type.weight(&candidate));
            for server in item.grants.iter().filter_map(|grant| servers.get(grant.lease)) {
                let Some(load) = loads.get_mut(server.info.name.as_str()) else { continue };
                load.keys.push(key::from_slice(key)?);
                load.weight = load.weight.saturating_add(weight);
                load.primaries += usize::from(item.is_primary(server.lease));
            }
        }
        for load in loads.values_mut() {
            load.keys.sort();
        }
        Ok(loads.into_values().collect())
    }
}
