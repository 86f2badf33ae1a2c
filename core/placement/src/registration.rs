//! An instance's part in placement, from its start to its shutdown.

use crate::calls::{Callee, InstanceCalls};
use crate::context::{Context, Rows};
use crate::follow::{find, until};
use crate::instance::{Instance, State};
use crate::item_type::ItemType;
use crate::keys::{self, MAX_REPLICAS};
use crate::lease::Lease;
use crate::{Error, InstanceInfo, Options, Placement, Policy, metrics, restore};
use bytes::Bytes;
use futures::future::join_all;
use quorate_codec::Key;
use quorate_coordination::retry::retry;
use quorate_metrics::Page;
use quorate_seams::sync::Mutex;
use quorate_seams::{TaskSet, timeout};
use quorate_store::{SharedStore, Txn};
use quorate_types::Revision;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

const MAX_NAME_BYTES: usize = 128;
/// The most bytes in all labels of an instance, with their keys and its zone.
const MAX_LABEL_BYTES: usize = 256 * 1024;
/// How long the start waits for the instance's record to be written.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(60);

/// Makes an instance known to the others, and opens placements.
///
/// Dropping the last clone stops all tasks, and their items wait for the lease to expire, as after
/// a crash. [`Registration::shutdown`] releases them at once.
#[derive(Clone)]
pub struct Registration(Arc<Inner>);

struct Inner {
    instance: Arc<Instance>,
    placements: Mutex<BTreeMap<String, Arc<Context>>>,
    /// `None` once it has stopped.
    tasks: Mutex<Option<TaskSet>>,
}

impl Registration {
    /// Takes a lease and writes the instance's record. Both are renewed whenever they are lost.
    ///
    /// # Errors
    /// [`Error::DuplicateName`], the lease is out of range, or the store failed.
    #[quorate_macros::boxed]
    pub async fn start(store: SharedStore, mut options: Options) -> Result<Self, Error> {
        Self::finish_restore(&store, &options).await?;
        options.epoch_offset = retry(|| restore::epoch_offset(&store)).await?;
        let lease = Lease::acquire(&store, &options).await?;
        let instance = Arc::new(Instance::new(store, options));
        instance.listen();
        let tasks = TaskSet::new();
        tasks.spawn(instance.clone().follow_cluster());
        tasks.spawn(instance.clone().stay_registered(lease));
        let inner =
            Inner { instance, placements: Mutex::default(), tasks: Mutex::new(Some(tasks)) };
        let registered = find(&inner.instance.state, |state| Some(state.registered().ok()?.id));
        let lease = timeout(inner.instance.clock(), REGISTER_TIMEOUT, registered)
            .await
            .ok_or(quorate_store::Error::Timeout)?;
        let registration = Self(Arc::new(inner));
        let instance = registration.0.instance.clone();
        instance.end_predecessors(lease).await;
        if let Err(error) = instance.check_name(lease).await {
            registration.shutdown().await;
            return Err(error);
        }
        if let Some(tasks) = &*registration.0.tasks.lock() {
            tasks.spawn(async move { instance.forget_old_names().await });
        }
        Ok(registration)
    }

    /// The first step of [`Registration::start`], for an instance that may never register: voids the
    /// grants of a restored backup, unless that has been done.
    ///
    /// # Errors
    /// The store failed.
    #[quorate_macros::boxed]
    pub async fn finish_restore(store: &SharedStore, options: &Options) -> Result<(), Error> {
        if options.restored_at != Revision::NONE {
            retry(|| restore::void_grants(store, options)).await?;
        }
        Ok(())
    }

    /// Opens a placement, and returns once its items and owners are known here. All instances
    /// should give the same policy. If it is already open here, it keeps the policy that it has.
    ///
    /// # Errors
    /// The name or the policy is invalid, it is open or stored with other types, or the store failed.
    pub async fn placement<K: Key, T: Serialize + DeserializeOwned + Send + Sync + 'static>(
        &self,
        name: &str,
        policy: Policy<T>,
    ) -> Result<Placement<K, T>, Error> {
        self.open(name, None, ItemType::of::<K, T>(policy)).await.map(Placement::new)
    }

    /// As [`Registration::placement`], for items that somebody else writes: those below a prefix,
    /// with keys and values as `quorate-codec` encodes them. `store` is this registration's store,
    /// or a wrapper that decrypts it.
    ///
    /// # Errors
    /// As [`Registration::placement`].
    pub async fn place_rows<K: Key, T: Serialize + DeserializeOwned + Send + Sync + 'static>(
        &self,
        name: &str,
        store: SharedStore,
        prefix: Bytes,
        policy: Policy<T>,
    ) -> Result<Placement<K, T>, Error> {
        let rows = Rows { store, prefix };
        self.open(name, Some(rows), ItemType::of::<K, T>(policy)).await.map(Placement::new)
    }

    /// As [`Registration::placement`], or with `rows` as [`Registration::place_rows`], for a policy that sees keys.
    #[doc(hidden)]
    pub async fn place_with_keys<
        K: Key,
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    >(
        &self,
        name: &str,
        rows: Option<(SharedStore, Bytes)>,
        policy: Policy<(K, T)>,
    ) -> Result<Placement<K, T>, Error> {
        let rows = rows.map(|(store, prefix)| Rows { store, prefix });
        self.open(name, rows, ItemType::with_keys(policy)).await.map(Placement::new)
    }

    /// Addresses calls to the instance of this name.
    #[doc(hidden)]
    pub fn to(&self, name: &str) -> Callee {
        Callee::of_instance(self.0.instance.clone(), name)
    }

    /// Where the handlers of calls to this instance are added.
    #[doc(hidden)]
    #[must_use]
    pub fn calls(&self) -> InstanceCalls {
        InstanceCalls::new(self.0.instance.clone())
    }

    /// What this instance says about itself now.
    #[doc(hidden)]
    #[must_use]
    pub fn info(&self) -> InstanceInfo {
        self.0.instance.state.borrow().info.clone()
    }

    /// Changes the labels or the capacity, and waits until the instance's record is up to date.
    #[doc(hidden)]
    pub async fn update_info(&self, change: impl FnOnce(&mut InstanceInfo)) -> Result<(), Error> {
        let state = &self.0.instance.state;
        let mut outcome = Ok(());
        state.send_if_modified(|state| {
            let mut info = state.info.clone();
            change(&mut info);
            outcome = check_labels(&info);
            outcome.is_ok() && std::mem::replace(&mut state.info, info) != state.info
        });
        outcome?;
        let lease = state.borrow().registered()?.clone();
        let is_current =
            |it: &State| it.instances.get(lease.id).is_some_and(|own| *own.info == it.info);
        tokio::select! {
            biased;
            () = until(state, is_current) => Ok(()),
            () = lease.lost() => Err(Error::Stale { source: None }),
        }
    }

    /// The instances that have a lease, sorted by name. It sends no request.
    ///
    /// # Errors
    /// [`Error::Stale`] or [`Error::Stopped`].
    pub fn instances(&self) -> Result<Vec<InstanceInfo>, Error> {
        let state = self.0.instance.state.borrow();
        state.registered()?;
        state.progress.check()?;
        Ok(state.instances.by_name().values().map(|record| (*record.info).clone()).collect())
    }

    /// As [`Registration::instances`], with what the other accounts of their inventories hold. That
    /// lags by seconds, and leaves out what is held only briefly.
    #[doc(hidden)]
    pub fn instances_for(&self, account: &str) -> Result<Vec<InstanceInfo>, Error> {
        let state = self.0.instance.state.borrow();
        state.registered()?;
        state.progress.check()?;
        Ok(state.instances_for(account))
    }

    /// Waits until [`Registration::instances_for`] has other instances than these.
    #[doc(hidden)]
    pub async fn instances_change(&self, account: &str, known: &[InstanceInfo]) {
        until(&self.0.instance.state, |state| state.instances_for(account) != known).await;
    }

    /// Moves all items to other instances, and returns when this one has none. It takes no more
    /// until [`Registration::undrain`], even if this call fails or is cancelled.
    ///
    /// # Errors
    /// [`Error::DrainBlocked`], once everything that can move has moved; [`Error::Stale`] if the
    /// lease is lost meanwhile.
    #[quorate_macros::boxed]
    pub async fn drain(&self) -> Result<(), Error> {
        self.0.instance.state.send_modify(|state| state.set_wants_drain(true));
        self.drained().await
    }

    /// As [`Registration::drain`], before a shutdown from which the instance is expected to return.
    /// Items whose policy lets them wait for it stay here.
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn drain_for_restart(&self) -> Result<(), Error> {
        self.0.instance.state.send_modify(State::set_restarting);
        self.drained().await
    }

    /// As [`Registration::drain`], for an instance that will not return. Nothing waits for it.
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn drain_for_good(&self) -> Result<(), Error> {
        let instance = &self.0.instance;
        instance.state.send_modify(|state| state.set_wants_drain(true));
        for placement in self.placements() {
            let entry = placement.keys.roster_entry(&instance.options.info.name);
            instance.commit(Txn::delete(entry)).await?;
        }
        self.drained().await
    }

    async fn drained(&self) -> Result<(), Error> {
        let state = &self.0.instance.state;
        let lease = state.borrow().registered()?.clone();
        let mut placements = self.placements();
        placements.retain(|placement| placement.is_draining(&state.borrow()));
        let drained = async {
            until(state, |it| it.instances.get(lease.id).is_some_and(|own| own.info.draining))
                .await;
            join_all(placements.iter().map(|placement| placement.drained(lease.id))).await
        };
        tokio::select! {
            biased;
            () = lease.lost() => Err(Error::Stale { source: None }),
            () = until(state, |state| !state.info.draining) => Err(Error::DrainCancelled),
            results = drained => results.into_iter().collect(),
        }
    }

    /// Ends the effect of [`Registration::drain`].
    pub fn undrain(&self) {
        self.0.instance.state.send_modify(|state| state.set_wants_drain(false));
    }

    /// Drains any instance until [`Registration::undrain_instance`], across its restarts, even if it
    /// is down or this call is cancelled or blocked. Returns when it owns nothing in the placements that are open here.
    ///
    /// # Errors
    /// No instance has had this name, the store failed, or as [`Registration::drain`].
    #[quorate_macros::boxed]
    pub async fn drain_instance(&self, name: &str) -> Result<(), Error> {
        let state = &self.0.instance.state;
        let lease = state.borrow().registered()?.clone();
        if !state.borrow().knows(name) {
            return Err(Error::invalid_input(format!(
                "cannot drain {name:?}: no instance has this name, or has had it lately"
            )));
        }
        let written = self.0.instance.commit(Txn::put(keys::drain(name), Bytes::new())).await?;
        let cancelled = until(state, |it| it.progress.revision >= written && !it.has_drain(name));
        let placements = self.placements();
        let drained = async {
            until(state, |it| {
                it.progress.revision >= written
                    && it.instances.named(name).all(|it| it.info.draining)
            })
            .await;
            let leases: Vec<_> = state.borrow().instances.named(name).map(|it| it.lease).collect();
            let mut results = Vec::new();
            for lease in leases {
                results.extend(join_all(placements.iter().map(|it| it.drained(lease))).await);
            }
            results
        };
        tokio::select! {
            biased;
            () = lease.lost() => Err(Error::Stale { source: None }),
            () = cancelled => Err(Error::DrainCancelled),
            results = drained => results.into_iter().collect(),
        }
    }

    /// Ends the effect of [`Registration::drain_instance`].
    ///
    /// # Errors
    /// [`Error::Stale`], or the store failed.
    pub async fn undrain_instance(&self, name: &str) -> Result<(), Error> {
        self.0.instance.commit(Txn::delete(keys::drain(name))).await.map(drop)
    }

    /// Revokes all grants, lets their tasks finish, and ends the lease, so that others take over at
    /// once. Call it while the store still works; otherwise they wait for the lease to expire.
    #[quorate_macros::boxed]
    pub async fn shutdown(&self) {
        let instance = &self.0.instance;
        if instance.state.borrow().is_stopped {
            return;
        }
        let mut grace_period = Duration::ZERO;
        for placement in self.placements() {
            placement.view.send_modify(|view| view.handler = None);
            grace_period = grace_period.max(placement.item_type.grace_period());
        }
        if let Some(lease) = self.0.lease() {
            // Calls have one grace period, and then tasks have another.
            timeout(instance.clock(), 2 * grace_period, until(&lease.tasks, |it| *it == 0)).await;
        }
        instance.finish_calls().await;
        let tasks = self.0.tasks.lock().take();
        if let Some(tasks) = tasks {
            tasks.stop().await;
        }
        self.0.stop();
        if let Some(lease) = self.0.lease() {
            lease.release(&instance.store).await;
        }
    }

    /// Asks the handlers of HTTP requests to end their streams, and waits for the responses that other
    /// instances are receiving. Call it when the application's servers close.
    #[doc(hidden)]
    pub async fn finish_responses(&self) {
        self.0.instance.finish_responses().await;
    }

    /// The longest grace period of the placements that are open.
    #[doc(hidden)]
    #[must_use]
    pub fn grace_period(&self) -> Duration {
        self.placements().iter().map(|it| it.item_type.grace_period()).max().unwrap_or_default()
    }

    /// Stops as a crash would.
    #[doc(hidden)]
    pub fn kill(&self) {
        self.0.stop();
    }

    /// Writes the metrics whose names begin with `quorate_placement_`.
    pub fn write_metrics(&self, page: &mut Page) {
        metrics::write(page, &self.0.instance, &self.placements());
    }

    /// Describes the items that lack an owner or are moving, as far as this instance knows.
    #[doc(hidden)]
    #[must_use]
    pub fn unsettled(&self) -> Vec<String> {
        self.placements().iter().flat_map(|placement| placement.unsettled()).collect()
    }

    pub(crate) fn instance(&self) -> &Instance {
        &self.0.instance
    }

    pub(crate) fn placements(&self) -> Vec<Arc<Context>> {
        self.0.placements.lock().values().cloned().collect()
    }

    async fn open(
        &self,
        name: &str,
        rows: Option<Rows>,
        item_type: ItemType,
    ) -> Result<Arc<Context>, Error> {
        validate(name, &item_type)?;
        let context = Context::new(self.0.instance.clone(), name, rows, item_type);
        let is_open = self.0.placements.lock().contains_key(name);
        if !is_open && !self.0.instance.state.borrow().is_stopped {
            context.record_shape().await?;
        }
        let context = self.insert(context)?;
        context.wait(|view| view.progress().iter().all(|it| it.has_begun())).await?;
        context.view.borrow().check()?;
        Ok(context)
    }

    /// Starts a placement, or returns the one of its name that runs.
    fn insert(&self, new: Context) -> Result<Arc<Context>, Error> {
        let mut placements = self.0.placements.lock();
        if let Some(open) = placements.get(&*new.name) {
            if open.item_type.id != new.item_type.id || open.keys.items != new.keys.items {
                return Err(Error::invalid(format!(
                    "placement {} is already open with other types or rows: choose another name",
                    new.name
                )));
            }
            return Ok(open.clone());
        }
        let new = Arc::new(new);
        new.start(self.0.tasks.lock().as_ref().ok_or(Error::Stopped)?);
        placements.insert(new.name.to_string(), new.clone());
        Ok(new)
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Registration").field(&self.0.instance.options.info.name).finish()
    }
}

impl Inner {
    fn lease(&self) -> Option<Arc<Lease>> {
        self.instance.state.borrow().lease.clone()
    }

    fn stop(&self) {
        let tasks = self.tasks.lock().take();
        drop(tasks);
        self.instance.state.send_modify(|state| state.is_stopped = true);
        self.instance.endpoint.close();
        if let Some(lease) = self.lease() {
            lease.abandon();
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Fails if the labels of an instance and its zone are too large for its record.
pub fn check_labels(info: &InstanceInfo) -> Result<(), Error> {
    let labels: usize = info.labels.iter().map(|(key, value)| key.len() + value.len()).sum();
    let bytes = labels + info.zone.as_ref().map_or(0, String::len);
    if bytes > MAX_LABEL_BYTES {
        return Err(Error::invalid_input(format!(
            "the labels and the zone would have {bytes} bytes, the limit is {MAX_LABEL_BYTES}"
        )));
    }
    Ok(())
}

fn validate(name: &str, item_type: &ItemType) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if !(1..=MAX_NAME_BYTES).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err(Error::invalid_input(format!(
            "{name:?} cannot name a placement: use 1 to {MAX_NAME_BYTES} ASCII letters, digits, \
             '-', '_' and '.'"
        )));
    }
    let replicas = item_type.policy.get_replicas();
    if replicas > MAX_REPLICAS {
        return Err(Error::invalid(format!(
            "placement {name} asks for {replicas} replicas, the limit is {MAX_REPLICAS}"
        )));
    }
    Ok(())
}
