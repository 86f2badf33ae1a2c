//! An instance's part in placements.

use super::Instance;
use crate::{Error, InstanceInfo, Key, Placement, Policy, Result, StateMachine, TableClient};
use bytes::Bytes;
use quorate_placement::{Options, Registration};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// # Placement
impl Instance {
    /// Opens a set of items that are spread over the instances that [`serve`](Placement::serve) it.
    /// Give it the same policy on all of them: one is elected to do the planning.
    ///
    /// # Errors
    /// The name or the policy is invalid, the stored keys have another type, or the store does not answer.
    pub async fn placement<K, T>(&self, name: &str, policy: Policy<T>) -> Result<Placement<K, T>>
    where
        K: Key,
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let registration = self.register().await?;
        let summary = policy.summary();
        let placement = registration.placement(name, policy).await?;
        self.compare_policy(name, summary);
        Ok(placement)
    }

    /// Like [`placement`](Self::placement), with the rows of a table as its items: the machine's
    /// commands add, change and remove them.
    ///
    /// # Errors
    /// As for [`placement`](Self::placement).
    pub async fn place_rows<M, K, T>(
        &self,
        name: &str,
        table: TableClient<M, K, T>,
        policy: Policy<T>,
    ) -> Result<Placement<K, T>>
    where
        M: StateMachine,
        K: Key,
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let prefix = checked_prefix(&table).await?;
        let registration = self.register().await?;
        let summary = policy.summary();
        let placement =
            registration.place_rows(name, self.unguarded_store(), prefix, policy).await?;
        self.compare_policy(name, summary);
        Ok(placement)
    }

    /// Like [`placement`](Self::placement), with a policy whose filters, scores, weights and groups get
    /// each item's key along with its value.
    ///
    /// # Errors
    /// As for [`placement`](Self::placement).
    pub async fn placement_with_keys<K, T>(
        &self,
        name: &str,
        policy: Policy<(K, T)>,
    ) -> Result<Placement<K, T>>
    where
        K: Key,
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let summary = policy.summary();
        let placement = self.register().await?.place_with_keys(name, None, policy).await?;
        self.compare_policy(name, summary);
        Ok(placement)
    }

    /// Like [`place_rows`](Self::place_rows), with a policy as for
    /// [`placement_with_keys`](Self::placement_with_keys).
    ///
    /// # Errors
    /// As for [`placement`](Self::placement).
    pub async fn place_rows_with_keys<M, K, T>(
        &self,
        name: &str,
        table: TableClient<M, K, T>,
        policy: Policy<(K, T)>,
    ) -> Result<Placement<K, T>>
    where
        M: StateMachine,
        K: Key,
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let rows = (self.unguarded_store(), checked_prefix(&table).await?);
        let summary = policy.summary();
        let placement = self.register().await?.place_with_keys(name, Some(rows), policy).await?;
        self.compare_policy(name, summary);
        Ok(placement)
    }

    /// The instances whose leases are alive, from a local copy.
    ///
    /// # Errors
    /// This instance is cut off, so its copy may be out of date.
    pub async fn instances(&self) -> Result<Vec<InstanceInfo>> {
        Ok(self.register().await?.instances()?)
    }

    /// Reports each live instance as joined, and then every instance that joins, restarts, stops or is lost. The stream is
    /// silent while this instance is cut off, and ends when it stops.
    ///
    /// # Errors
    /// This instance has stopped.
    pub async fn instance_changes(
        &self,
    ) -> Result<futures::stream::BoxStream<'static, crate::InstanceChange>> {
        Ok(self.register().await?.instance_changes())
    }

    /// Moves this instance's items and workloads to others, and returns when they have arrived. It gets no new
    /// ones until [`undrain`](Self::undrain) or its next start.
    ///
    /// # Errors
    /// No other instance can take an item, or the store does not answer.
    #[quorate_macros::boxed]
    pub async fn drain(&self) -> Result<()> {
        self.register().await?.drain().await?;
        self.drain_workloads(self.name()).await
    }

    /// Accepts items again after [`drain`](Self::drain).
    ///
    /// # Errors
    /// The instance has stopped.
    pub async fn undrain(&self) -> Result<()> {
        self.register().await?.undrain();
        Ok(())
    }

    /// Drains the instance of this name until [`undrain_instance`](Self::undrain_instance), across
    /// its restarts, and also if it is down. Returns when it owns nothing in the placements that are
    /// open on this instance; [`Placement::loads`] shows the progress. The drain goes on if the call
    /// is cancelled.
    ///
    /// # Errors
    /// No instance has had this name, or as for [`drain`](Self::drain).
    #[quorate_macros::boxed]
    pub async fn drain_instance(&self, name: &str) -> Result<()> {
        self.register().await?.drain_instance(name).await?;
        self.drain_workloads(name).await
    }

    /// Ends the effect of [`drain_instance`](Self::drain_instance).
    ///
    /// # Errors
    /// The store does not answer.
    #[quorate_macros::boxed]
    pub async fn undrain_instance(&self, name: &str) -> Result<()> {
        Ok(self.register().await?.undrain_instance(name).await?)
    }

    /// The drain after a signal. Items whose policy lets them wait stay, if the instance is to return.
    #[quorate_macros::boxed]
    pub(super) async fn drain_before_stop(&self) -> Result<()> {
        if self.shared.profile.leaves_on_stop {
            return self.drain_for_good().await;
        }
        Ok(self.register().await?.drain_for_restart().await?)
    }

    /// The drain before a stop for good, after which nothing waits for this instance.
    #[quorate_macros::boxed]
    pub(super) async fn drain_for_good(&self) -> Result<()> {
        self.register().await?.drain_for_good().await?;
        self.drain_workloads(self.name()).await
    }

    #[cfg(not(feature = "workloads"))]
    async fn drain_workloads(&self, _name: &str) -> Result<()> {
        Ok(())
    }

    /// Writes this instance's record and takes its lease, unless that has been done.
    #[quorate_macros::boxed]
    pub(super) async fn register(&self) -> Result<Registration> {
        if let Some(registration) = self.registration() {
            return Ok(registration);
        }
        let _transition = self.shared.transition.lock().await;
        if let Some(registration) = self.registration() {
            return Ok(registration);
        }
        let store = self.pausing_leases(self.unguarded_store());
        let start = Registration::start(store, self.placement_options()?);
        let registration = self.shared.profile.system.around(start).await?;
        self.with_running(|running| running.registration = Some(registration.clone()))?;
        #[cfg(feature = "raft")]
        self.check_lease();
        Ok(registration)
    }

    /// Records a restore in the store if only the restored members know of it, and not those that join later.
    pub(crate) async fn finish_restore(&self) -> Result<()> {
        if self.backend()?.epoch_offset() != 0 {
            Registration::finish_restore(&self.unguarded_store(), &self.placement_options()?)
                .await?;
        }
        Ok(())
    }

    pub(crate) fn registration(&self) -> Option<Registration> {
        self.with_running(|running| running.registration.clone()).ok()?
    }

    #[cfg_attr(not(feature = "raft"), allow(unused_variables, reason = "only processes compare"))]
    pub(super) fn compare_policy(&self, placement: &str, summary: String) {
        #[cfg(feature = "raft")]
        if let Some(comparison) = self.shared.comparison.get() {
            comparison.add_placement(placement, summary);
        }
    }

    fn placement_options(&self) -> Result<Options> {
        let profile = &self.shared.profile;
        let mut options =
            Options::new(profile.info.clone()).lease(profile.lease).clock(self.clock());
        let backend = self.backend()?;
        options = options.succession(backend.succession()).inventory(self.inventory().clone());
        options = options.transport(self.transport()).propagator(profile.propagator.clone());
        options = options.classifier(crate::error::classify).cluster(self.cluster_key());
        if let Some(revision) = backend.restored_at() {
            options = options.restored_at(revision).epoch_offset(backend.epoch_offset());
        }
        #[cfg(feature = "raft")]
        {
            options = options.event_log(self.shared.monitor.event_log());
        }
        if let Some(observer) = &profile.observer {
            options = options.observer(observer.clone());
        }
        Ok(options)
    }
}

/// Where the rows of a table are in the store, once the type of their keys is known to be the stored one.
async fn checked_prefix<M, K, T>(table: &TableClient<M, K, T>) -> Result<Bytes>
where
    M: StateMachine,
    K: Key,
    T: Serialize + DeserializeOwned + Send + Sync + 'static,
{
    let reason = "needs a table from `Table::new`, not `Table::map`";
    let prefix = table.key_prefix().ok_or_else(|| Error::setting("place_rows", reason))?;
    table.check_keys().await?;
    Ok(prefix)
}
