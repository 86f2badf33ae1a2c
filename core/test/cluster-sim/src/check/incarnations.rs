//! What has to hold across restores: one cluster, and no way back to an earlier one.

use crate::cluster::State;
use crate::server::{Machine, SERVERS};
use quorate_kinds::restore::UNCONFIRMED;
use quorate_seams::Host;
use quorate_types::ClusterId;

impl State {
    /// A server serves only an incarnation that the operator has begun. Returns its number.
    pub(crate) fn check_serves(&mut self, host: Host, id: ClusterId) -> usize {
        let number = self.incarnations.iter().position(|known| *known == id);
        self.note(&format!("{host:?} serves incarnation {number:?}"));
        if number.is_none() || !SERVERS.contains(&host) {
            self.violation(&format!(
                "{host:?} serves a second cluster, or as a second copy of a server"
            ));
        }
        number.unwrap_or_default()
    }

    /// Once an incarnation has acknowledged a read or write of a node, no earlier one does.
    pub(crate) fn check_acknowledgement(&mut self, host: Host, incarnation: usize) {
        let Some(machine) = self.machines.get_mut(&host) else { return };
        let latest = std::mem::replace(&mut machine.incarnation, incarnation);
        if incarnation < latest {
            self.violation(&format!(
                "incarnation {incarnation} acknowledges a request of {host:?} after {latest} has"
            ));
        }
    }

    /// How many voters a server knows; none unless it serves the latest incarnation.
    pub(crate) fn voters(&self, host: Host) -> usize {
        let api = self.servers.get(&host).and_then(Machine::api);
        let api = api.filter(|api| api.incarnation + 1 == self.incarnations.len());
        api.and_then(|api| Some(api.running.durable()?.voters().len())).unwrap_or_default()
    }

    /// All servers are voters of the latest incarnation.
    pub(crate) fn has_all_servers(&self) -> Result<(), String> {
        if SERVERS.iter().all(|host| self.voters(*host) == SERVERS.len()) {
            return Ok(());
        }
        let each = self.servers.iter().map(|(host, it)| (host, self.voters(*host), &it.failure));
        Err(format!(
            "servers are missing; their voters and last failures: {:?}",
            each.collect::<Vec<_>>()
        ))
    }

    /// The same, and no restore waits for a node.
    pub(crate) fn has_recovered(&self) -> Result<(), String> {
        self.has_all_servers()?;
        match self
            .history
            .all("Node")
            .find(|node| node.metadata.annotations.contains_key(UNCONFIRMED))
        {
            Some(node) => Err(format!("{} has not confirmed its pods", node.metadata.name)),
            None => Ok(()),
        }
    }
}
