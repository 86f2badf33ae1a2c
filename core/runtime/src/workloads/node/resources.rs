//! Holds the resources of this instance's programs in its inventory, until they have ended.

use crate::Instance;
use crate::workloads::ACCOUNT;
use quorate_placement::unstable::{Inventory, Reservation};
use quorate_planner::unstable::Amounts;
use quorate_supervisor::unstable::{Entry, Extras};
use std::collections::BTreeMap;

pub(super) struct Resources {
    inventory: Inventory,
    /// By program.
    reservations: BTreeMap<String, Reservation>,
}

impl Resources {
    /// Books what the programs of an earlier process hold, whether or not there is room.
    pub(super) fn adopt(instance: &Instance, entries: &BTreeMap<String, Entry>) -> Self {
        let inventory = instance.inventory().account(ACCOUNT);
        let readmit = |extras: &Extras| inventory.readmit(&extras.needs, &extras.devices);
        let reservations =
            entries.iter().map(|(name, entry)| (name.clone(), readmit(entry.extras()))).collect();
        Self { inventory, reservations }
    }

    /// Reserves a program's needs, and tells it its devices.
    pub(super) fn reserve(&mut self, name: &str, extras: &mut Extras) -> Result<(), String> {
        let reservation =
            self.inventory.admit(&extras.needs).map_err(|shortage| shortage.to_string())?;
        extras.devices = reservation.devices_of_all_resources();
        self.reservations.insert(name.to_owned(), reservation);
        Ok(())
    }

    pub(super) fn has_room(&self, needs: &Amounts) -> bool {
        self.inventory.admit(needs).is_ok()
    }

    pub(super) fn release(&mut self, name: &str) {
        self.reservations.remove(name);
    }

    pub(super) fn release_ended(&mut self, entries: &BTreeMap<String, Entry>) {
        self.reservations
            .retain(|name, _| entries.get(name).is_some_and(|it| !it.status.state.has_ended()));
    }
}
