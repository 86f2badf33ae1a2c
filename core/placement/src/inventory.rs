//! The ledger of an instance's resources, which its placements, pools and workloads share.
//!
//! Invariants: admission never takes the total above the offer, and gives no device to two tasks. Only
//! the readmission of a task that already runs can do either. It needs neither a lease nor the store.

use crate::InstanceInfo;
use crate::follow::until;
use quorate_planner::Refusal;
use quorate_planner::unstable::{Amounts, too_little};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

/// The names of devices, by resource.
#[doc(hidden)]
pub type Devices = BTreeMap<String, Vec<String>>;

/// What each account holds. No account is empty, and no amount is 0.
pub(crate) type Holdings = BTreeMap<String, Amounts>;

/// Admits tasks to an instance, and accounts their resources on one account.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Inventory {
    ledger: Arc<Ledger>,
    account: Arc<str>,
}

/// The resources of one task, which are free again when this is dropped.
#[doc(hidden)]
#[derive(Debug)]
#[must_use = "the resources are free again when this is dropped"]
pub struct Reservation {
    inventory: Inventory,
    /// Without the resources that have no limit.
    amounts: Amounts,
    devices: Devices,
}

/// Why a task is not admitted.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it needs {needed} of {resource}, and {free} of {offered} are free")]
pub struct Shortage {
    /// The first resource that is lacking.
    pub resource: String,
    /// The amount that the task needs.
    pub needed: u64,
    /// The amount that no task holds.
    pub free: u64,
    /// The amount that the instance offers.
    pub offered: u64,
}

#[derive(Debug)]
struct Ledger {
    info: InstanceInfo,
    accounts: watch::Sender<Accounts>,
}

#[derive(Debug, Default)]
struct Accounts {
    held: Holdings,
    /// The least that each account has held since [`Inventory::begin_period`].
    lasting: Holdings,
    /// By resource, in the order of the offer.
    devices: BTreeMap<String, Vec<Device>>,
}

#[derive(Debug)]
struct Device {
    name: String,
    holders: usize,
}

impl Inventory {
    /// An empty ledger for the [`InstanceInfo::resources`], of which some are `devices`. The
    /// account has the empty name.
    #[must_use]
    pub fn new(info: &InstanceInfo, devices: &Devices) -> Self {
        let unused = |name: &String| Device { name: name.clone(), holders: 0 };
        let devices = devices
            .iter()
            .map(|(resource, names)| (resource.clone(), names.iter().map(unused).collect()));
        let accounts =
            watch::Sender::new(Accounts { devices: devices.collect(), ..Accounts::default() });
        Self { ledger: Arc::new(Ledger { info: info.clone(), accounts }), account: "".into() }
    }

    /// The same ledger with another account. Whoever plans for an account knows its tasks, and
    /// learns from the instances only what the other accounts hold.
    #[must_use]
    pub fn account(&self, name: &str) -> Self {
        Self { ledger: self.ledger.clone(), account: name.into() }
    }

    /// Reserves all that a task needs, or nothing.
    ///
    /// # Errors
    /// Too little of a resource is free.
    pub fn admit(&self, needs: &Amounts) -> Result<Reservation, Shortage> {
        self.admit_leaving(needs, &Amounts::new())
    }

    /// As [`Inventory::admit`], if `spare` stays free of each resource that the task needs.
    ///
    /// # Errors
    /// Too little of a resource is free.
    pub fn admit_leaving(&self, needs: &Amounts, spare: &Amounts) -> Result<Reservation, Shortage> {
        let amounts = self.limited(needs);
        let mut with_spare = amounts.clone();
        for (resource, amount) in &mut with_spare {
            *amount = amount.saturating_add(spare.get(resource).copied().unwrap_or(0));
        }
        let mut admitted = Ok(Devices::new());
        self.ledger.accounts.send_if_modified(|accounts| {
            admitted =
                self.check(accounts, &with_spare).map(|()| accounts.choose_devices(&amounts));
            admitted.as_ref().is_ok_and(|devices| accounts.add(&self.account, &amounts, devices))
        });
        Ok(Reservation { devices: admitted?, inventory: self.clone(), amounts })
    }

    /// Waits until [`Inventory::admit`] succeeds. It is safe to cancel.
    pub async fn admit_when_free(&self, needs: &Amounts) -> Reservation {
        let amounts = self.limited(needs);
        loop {
            until(&self.ledger.accounts, |accounts| self.check(accounts, &amounts).is_ok()).await;
            if let Ok(reservation) = self.admit(needs) {
                return reservation;
            }
        }
    }

    /// Accounts a task that already runs, with the devices that it has, whether or not there is room.
    pub fn readmit(&self, needs: &Amounts, devices: &Devices) -> Reservation {
        let amounts = self.limited(needs);
        self.ledger
            .accounts
            .send_if_modified(|accounts| accounts.add(&self.account, &amounts, devices));
        Reservation { inventory: self.clone(), amounts, devices: devices.clone() }
    }

    /// What all accounts hold together, of the resources that have a limit.
    #[must_use]
    pub fn held(&self) -> Amounts {
        sum(self.ledger.accounts.borrow().held.values())
    }

    /// Waits until the accounts hold anything else than this.
    pub(crate) async fn differs_from(&self, holdings: &Holdings) {
        until(&self.ledger.accounts, |accounts| accounts.held != *holdings).await;
    }

    /// Begins the period of [`Inventory::lasting`].
    pub(crate) fn begin_period(&self) {
        self.ledger.accounts.send_if_modified(|accounts| {
            accounts.lasting = accounts.held.clone();
            false
        });
    }

    /// What the accounts have held during the whole period.
    pub(crate) fn lasting(&self) -> Holdings {
        self.ledger.accounts.borrow().lasting.clone()
    }

    fn limited(&self, needs: &Amounts) -> Amounts {
        let mut amounts = needs.clone();
        amounts.retain(|name, amount| *amount > 0 && self.ledger.info.limit_of(name).is_some());
        amounts
    }

    fn check(&self, accounts: &Accounts, amounts: &Amounts) -> Result<(), Shortage> {
        for (resource, &needed) in amounts {
            let offered = self.ledger.info.resources.get(resource).copied().unwrap_or(0);
            let held = accounts.held.values().filter_map(|account| account.get(resource));
            let mut free = held.fold(offered, |free, held| free.saturating_sub(*held));
            if accounts.devices.contains_key(resource) {
                free = free.min(accounts.free_devices(resource).count() as u64);
            }
            if needed > free {
                return Err(Shortage { resource: resource.clone(), needed, free, offered });
            }
        }
        Ok(())
    }
}

impl Reservation {
    /// The devices that the task may use.
    #[must_use]
    pub fn devices(&self) -> &Devices {
        &self.devices
    }

    /// The same, and no names for each other resource of which the instance offers devices.
    #[must_use]
    pub fn devices_of_all_resources(&self) -> Devices {
        let accounts = self.inventory.ledger.accounts.borrow();
        let offered = accounts.devices.keys().map(|resource| (resource.clone(), Vec::new()));
        offered.chain(self.devices.clone()).collect()
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let Inventory { ledger, account } = &self.inventory;
        ledger
            .accounts
            .send_if_modified(|accounts| accounts.remove(account, &self.amounts, &self.devices));
    }
}

impl Shortage {
    /// The reason as the planner words it.
    #[must_use]
    pub fn refusal(&self) -> Refusal {
        too_little(&self.resource)
    }
}

impl Accounts {
    fn free_devices(&self, resource: &str) -> impl Iterator<Item = &String> {
        let devices = self.devices.get(resource).into_iter().flatten();
        devices.filter(|device| device.holders == 0).map(|device| &device.name)
    }

    fn choose_devices(&self, amounts: &Amounts) -> Devices {
        let wanted = amounts.iter().filter(|(resource, _)| self.devices.contains_key(*resource));
        let chosen = wanted.map(|(resource, count)| {
            let count = usize::try_from(*count).unwrap_or(usize::MAX);
            (resource.clone(), self.free_devices(resource).take(count).cloned().collect())
        });
        chosen.collect()
    }

    /// Returns whether anything has changed.
    fn add(&mut self, account: &str, amounts: &Amounts, devices: &Devices) -> bool {
        if !amounts.is_empty() {
            add(self.held.entry(account.to_owned()).or_default(), amounts);
        }
        self.named(devices).for_each(|device| device.holders += 1);
        !amounts.is_empty() || !devices.is_empty()
    }

    /// Returns whether anything has changed.
    fn remove(&mut self, account: &str, amounts: &Amounts, devices: &Devices) -> bool {
        for (resource, amount) in amounts {
            let left = lower(&mut self.held, account, resource, |it| it.saturating_sub(*amount));
            lower(&mut self.lasting, account, resource, |lasting| lasting.min(left));
        }
        self.named(devices).for_each(|device| device.holders -= 1);
        !amounts.is_empty() || !devices.is_empty()
    }

    /// Those of the devices that are offered.
    fn named(&mut self, devices: &Devices) -> impl Iterator<Item = &mut Device> {
        self.devices.iter_mut().flat_map(|(resource, offered)| {
            let names = devices.get(resource).map_or(&[][..], Vec::as_slice);
            offered.iter_mut().filter(|device| names.contains(&device.name))
        })
    }
}

/// The total of each resource.
pub(crate) fn sum<'a>(accounts: impl Iterator<Item = &'a Amounts>) -> Amounts {
    let mut total = Amounts::new();
    accounts.for_each(|amounts| add(&mut total, amounts));
    total
}

fn add(total: &mut Amounts, amounts: &Amounts) {
    for (resource, amount) in amounts {
        let sum = total.entry(resource.clone()).or_default();
        *sum = sum.saturating_add(*amount);
    }
}

/// Lowers one amount, and returns what is left of it.
fn lower(holdings: &mut Holdings, account: &str, resource: &str, to: impl Fn(u64) -> u64) -> u64 {
    let Some(amounts) = holdings.get_mut(account) else { return 0 };
    let Some(amount) = amounts.get_mut(resource) else { return 0 };
    *amount = to(*amount);
    let left = *amount;
    if left == 0 {
        amounts.remove(resource);
    }
    if amounts.is_empty() {
        holdings.remove(account);
    }
    left
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    fn inventory() -> Inventory {
        let info = InstanceInfo::new("a").with_resource("cpu", 1000).with_resource("gpu", 3);
        Inventory::new(&info, &gpus(&["x", "y", "z"]))
    }

    fn gpus(names: &[&str]) -> Devices {
        Devices::from([("gpu".into(), names.iter().map(|name| (*name).into()).collect())])
    }

    fn needs(amounts: &[(&str, u64)]) -> Amounts {
        amounts.iter().map(|(name, amount)| ((*name).into(), *amount)).collect()
    }

    #[test]
    fn accounts_share_the_offer_and_a_refusal_takes_nothing() {
        let inventory = inventory();
        let first = inventory.account("a").admit(&needs(&[("cpu", 600), ("gpu", 2)])).unwrap();
        assert_eq!(*first.devices(), gpus(&["x", "y"]));
        assert_eq!(first.devices_of_all_resources()["gpu"], ["x", "y"]);
        let large = needs(&[("cpu", 400), ("gpu", 2), ("memory", u64::MAX)]);
        let shortage = inventory.admit(&large).unwrap_err();
        assert_eq!(shortage.to_string(), "it needs 2 of gpu, and 1 of 3 are free");
        assert_eq!(inventory.held(), needs(&[("cpu", 600), ("gpu", 2)]));
        assert_eq!(inventory.admit(&needs(&[("tape", 1)])).unwrap_err().offered, 0);

        inventory.admit_leaving(&needs(&[("cpu", 1)]), &needs(&[("cpu", 400)])).unwrap_err();
        drop(inventory.admit_leaving(&needs(&[("cpu", 1)]), &needs(&[("gpu", 3)])).unwrap());

        let mut waiting = Box::pin(inventory.admit_when_free(&large));
        assert!((&mut waiting).now_or_never().is_none());
        drop(first);
        let second = waiting.now_or_never().unwrap();
        assert_eq!(inventory.held(), needs(&[("cpu", 400), ("gpu", 2)]));
        drop(second);
        assert_eq!(inventory.held(), needs(&[]));
    }

    #[test]
    fn an_adopted_task_keeps_its_devices_even_beyond_the_offer() {
        let inventory = inventory();
        let one = needs(&[("gpu", 1)]);
        let adopted = inventory.readmit(&needs(&[("cpu", 2000), ("gpu", 1)]), &gpus(&["x"]));
        assert_eq!(inventory.admit(&needs(&[("cpu", 1)])).unwrap_err().free, 0);
        let twice = inventory.readmit(&one, &gpus(&["x"]));
        drop(adopted);
        assert_eq!(*inventory.admit(&one).unwrap().devices(), gpus(&["y"]));
        drop(twice);
        assert_eq!(*inventory.admit(&one).unwrap().devices(), gpus(&["x"]));
    }

    #[test]
    fn only_what_is_held_for_a_whole_period_lasts() {
        let inventory = inventory();
        let cpu = |amount| needs(&[("cpu", amount)]);
        let _long = inventory.admit(&cpu(100)).unwrap();
        let short = inventory.admit(&cpu(200)).unwrap();
        inventory.begin_period();
        drop(short);
        let _late = inventory.admit(&cpu(400)).unwrap();
        assert_eq!(inventory.lasting(), Holdings::from([(String::new(), cpu(100))]));
    }
}
