//! An operator keeps the active version of a machine where it is.
//!
//! A hold is stored like the announcement of an instance that supports no more and never stops.

use crate::cluster_version::{self, CLUSTER_VERSION};
use crate::keys::{HOLDS, hold};
use crate::versions::Versions;
use crate::{Client, Error, Machines, StateMachine};
use futures::StreamExt;
use quorate_seams::{Clock, timeout};
use quorate_store::{
    Compare, KeyRange, KeyValue, Op, RangeRequest, SharedStore, Store, Txn, WatchRequest,
};
use quorate_types::Revision;
use std::collections::BTreeMap;
use std::time::Duration;

/// The pause after a failure.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

impl<M: StateMachine> Client<M> {
    /// Keeps the machine at its active version, which it returns, even once all instances support a higher one. Until
    /// [`Client::activate_version`], no migration of a later version runs, and you can roll back. The hold is stored in the
    /// cluster, and outlasts restarts.
    ///
    /// # Errors
    /// [`Error::Inactive`] if the machine has no active version yet, or the store failed. It is safe to call again.
    pub async fn hold_version(&self) -> Result<u32, Error> {
        hold_version(&**self.store(), M::NAME, &**self.clock(), self.activation_timeout).await
    }

    /// Ends the effect of [`Client::hold_version`]: the version that all instances support becomes active, for good. It does not
    /// wait for that; [`Client::wait_for_schema`] does.
    ///
    /// # Errors
    /// The store failed. It is safe to call again.
    pub async fn activate_version(&self) -> Result<(), Error> {
        self.store().txn(Txn::delete(hold(M::NAME))).await?;
        Ok(())
    }
}

/// See [`Client::hold_version`].
pub(crate) async fn hold_version(
    store: &dyn Store,
    machine: &'static str,
    clock: &dyn Clock,
    activation_timeout: Duration,
) -> Result<u32, Error> {
    loop {
        let versions = Versions::read(store).await?;
        let active = versions.active(machine);
        if active == 0 {
            let changed = timeout(clock, activation_timeout, versions.changed(store));
            changed.await.ok_or(Error::Inactive { machine, needed: 1, active })??;
            continue;
        }
        let held = serde_json::json!(BTreeMap::from([(machine, active)])).to_string();
        if store.txn(Txn::put(hold(machine), held).when(versions.none_raised())).await?.succeeded {
            return Ok(active);
        }
    }
}

/// The machine that a key among the announcements holds, if it is a hold.
pub(crate) fn held_machine(kv: &KeyValue) -> Option<&str> {
    str::from_utf8(kv.key.strip_prefix(HOLDS.as_bytes())?).ok()
}

impl Machines {
    /// Activates the versions of this process that are not held. If some are, it returns the revision at which it has seen that.
    pub(crate) async fn activate_unheld(
        &self,
        store: &dyn Store,
    ) -> Result<Option<Revision>, Error> {
        loop {
            let versions = Versions::read(store).await?;
            versions.check(&self.versions())?;
            let holds = store.range(RangeRequest::prefix(HOLDS)).await?;
            let mut is_waiting = false;
            let mut txn = Txn::default().when(versions.none_raised());
            for machine in self.all.iter().filter(|it| versions.active(it.name) < it.version) {
                if holds.kvs.iter().any(|kv| held_machine(kv) == Some(machine.name)) {
                    is_waiting = true;
                } else {
                    txn.compares.push(Compare::absent(hold(machine.name)));
                    txn.success
                        .push(Op::put(machine.keys.active.clone(), machine.version.to_string()));
                }
            }
            if cluster_version::is_supported()
                && !self.is_empty()
                && versions.active(cluster_version::NAME) < CLUSTER_VERSION
            {
                txn.success.push(Op::put(cluster_version::KEY, CLUSTER_VERSION.to_string()));
            }
            if txn.success.is_empty() || store.txn(txn).await?.succeeded {
                return Ok(is_waiting.then_some(holds.revision));
            }
        }
    }

    /// Activates the others when their holds end.
    pub(crate) async fn activate_later(self, store: SharedStore, mut held_at: Option<Revision>) {
        while let Some(revision) = held_at {
            let request = WatchRequest::new(KeyRange::prefix(HOLDS)).from(revision.next());
            if let Ok(mut changes) = store.watch(request).await {
                changes.next().await;
            }
            match self.activate_unheld(&*store).await {
                Ok(next) => held_at = next,
                Err(Error::Unsupported { .. }) => return,
                Err(_) => self.clock().sleep(RETRY_INTERVAL).await,
            }
        }
    }
}
