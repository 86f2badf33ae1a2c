//! Chooses the primary of each item among its planned owners. Pure.

use super::servers::Servers;
use crate::item::Item;

/// The number of planned primaries on each server.
pub(super) struct Primaries(Vec<usize>);

impl Primaries {
    pub(super) fn new(servers: &Servers) -> Self {
        Self(vec![0; servers.infos.len()])
    }

    pub(super) fn add(&mut self, primary: Option<usize>) {
        if let Some(server) = primary {
            self.0[server] += 1;
        }
    }

    pub(super) fn remove(&mut self, primary: Option<usize>) {
        if let Some(server) = primary {
            self.0[server] -= 1;
        }
    }

    /// Adds the primary of an item that is not counted: the first pinned owner, or else the one with
    /// the fewest primaries. `present` wins a tie.
    pub(super) fn choose(
        &mut self,
        item: &Item,
        owners: &[Option<usize>],
        present: Option<usize>,
        servers: &Servers,
    ) -> Option<usize> {
        let chosen = owners.iter().flatten().copied().min_by_key(|&server| {
            let info = &servers.infos[server];
            let pin = item.pinned_to().iter().position(|name| *name == info.name);
            (info.draining, pin.unwrap_or(usize::MAX), self.0[server], Some(server) != present)
        });
        self.add(chosen);
        chosen
    }
}
