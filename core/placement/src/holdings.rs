//! Tells the cluster what the accounts of an instance's [`crate::unstable::Inventory`] hold, so that whoever plans
//! for one of them can allow for the others.
//!
//! That is only a hint, and the instance's admission decides. So it is written late and seldom, and
//! leaves out what is held only briefly.

use crate::InstanceInfo;
use crate::follow::until;
use crate::instance::{Instance, State};
use crate::inventory::{Holdings, sum};
use crate::records::{decode, encode};
use crate::{keys, writes};
use quorate_planner::unstable::Amounts;
use quorate_store::{Compare, KeyValue, Txn};
use quorate_types::{LeaseId, Revision};
use std::collections::BTreeMap;
use std::time::Duration;

/// What is held for a whole period is written at its end. The period doubles while writes follow
/// each other.
const MIN_PERIOD: Duration = Duration::from_secs(1);
const MAX_PERIOD: Duration = Duration::from_secs(8);
/// Every instance receives every write, so all of them together make at most 50 in a second.
const PERIOD_PER_INSTANCE: Duration = Duration::from_millis(20);

/// What all accounts but one hold, on the instances where that is anything.
pub(crate) type HeldByOthers = BTreeMap<LeaseId, Amounts>;

/// The keys below [`keys::HOLDINGS`].
#[derive(Default)]
pub(crate) struct Published {
    records: BTreeMap<LeaseId, (Revision, Holdings)>,
    /// Rises with each change.
    pub(crate) version: u64,
}

impl Published {
    pub(crate) fn clear(&mut self) {
        self.records.clear();
        self.version += 1;
    }

    pub(crate) fn apply(&mut self, lease: LeaseId, kv: Option<&KeyValue>) {
        let record = kv.map(|kv| (kv.mod_revision, decode(kv).unwrap_or_default()));
        self.records.remove(&lease);
        self.records.extend(record.map(|record| (lease, record)));
        self.version += 1;
    }

    pub(crate) fn held_by_others(&self, account: &str) -> HeldByOthers {
        let all = self.records.keys().map(|lease| (*lease, self.held_on(*lease, account)));
        all.filter(|(_, held)| !held.is_empty()).collect()
    }

    fn held_on(&self, lease: LeaseId, account: &str) -> Amounts {
        let accounts = self.records.get(&lease).into_iter().flat_map(|(_, holdings)| holdings);
        sum(accounts.filter(|(name, _)| *name != account).map(|(_, amounts)| amounts))
    }

    fn record(&self, lease: LeaseId) -> (Revision, Holdings) {
        self.records.get(&lease).cloned().unwrap_or((Revision::NONE, Holdings::new()))
    }
}

impl State {
    /// The instances by name, as the planner of an account needs them.
    pub(crate) fn instances_for(&self, account: &str) -> Vec<InstanceInfo> {
        let infos = self.instances.by_name().into_values().map(|record| {
            let mut info = (*record.info).clone();
            info.held_by_others = self.holdings.held_on(record.lease, account);
            info
        });
        infos.collect()
    }
}

impl Instance {
    /// Runs until it is dropped.
    pub(crate) async fn publish_holdings(&self, lease: LeaseId) {
        let inventory = &self.options.inventory;
        let key = keys::holdings(lease);
        let mut period = MIN_PERIOD;
        loop {
            let (modified, published) = self.state.borrow().holdings.record(lease);
            let idle_since = self.clock().now();
            inventory.differs_from(&published).await;
            if self.clock().now() - idle_since >= period {
                period = MIN_PERIOD;
            }
            let instances = self.state.borrow().instances.iter().count();
            let fair = PERIOD_PER_INSTANCE * u32::try_from(instances).unwrap_or(u32::MAX);
            inventory.begin_period();
            self.clock().sleep(period.max(fair)).await;
            let lasting = inventory.lasting();
            if lasting == published {
                period = MIN_PERIOD;
                continue;
            }
            // The comparison keeps a delayed repetition from replacing a later write.
            let put = writes::put(key.clone(), encode(&lasting), lease);
            self.write(Txn::ops([put]).when(Compare::mod_revision(key.clone(), modified))).await;
            until(&self.state, |state| state.holdings.record(lease).0 != modified).await;
            period = MAX_PERIOD.min(2 * period);
        }
    }
}
