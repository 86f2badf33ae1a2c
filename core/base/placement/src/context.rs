//! One open placement: what its handles and background tasks share.

use crate::explanation::ReasonCache;
use crate::follow::{find, follow, until};
use crate::instance::Instance;
use crate::item_type::ItemType;
use crate::keys::Keys;
use crate::metrics::Counters;
use crate::view::{ControlSink, RowSink, View};
use crate::{Error, Grant, controller, worker};
use bytes::Bytes;
use quorate_coordination::retry::retry;
use quorate_seams::TaskSet;
use quorate_seams::sync::RwLock;
use quorate_store::{RangeRequest, SharedStore};
use quorate_types::{LeaseId, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

pub(crate) struct Context {
    pub(crate) instance: Arc<Instance>,
    pub(crate) name: Arc<str>,
    pub(crate) keys: Keys,
    pub(crate) item_type: ItemType,
    /// `None` if the items are inserted directly.
    pub(crate) rows: Option<Rows>,
    pub(crate) view: watch::Sender<View>,
    /// The grants that this instance's tasks have acquired, by item.
    pub(crate) acquired: RwLock<BTreeMap<Bytes, Grant>>,
    /// Likewise for the primary's role.
    pub(crate) primaries: RwLock<BTreeMap<Bytes, Grant>>,
    pub(crate) counters: Counters,
    pub(crate) reasons: ReasonCache,
}

/// A table whose rows are the items.
pub(crate) struct Rows {
    pub(crate) store: SharedStore,
    pub(crate) prefix: Bytes,
}

impl Context {
    pub(crate) fn new(
        instance: Arc<Instance>,
        name: &str,
        rows: Option<Rows>,
        item_type: ItemType,
    ) -> Self {
        Self {
            instance,
            name: name.into(),
            keys: Keys::new(name, rows.as_ref().map(|rows| rows.prefix.clone())),
            item_type,
            rows,
            view: watch::Sender::default(),
            acquired: RwLock::new(BTreeMap::new()),
            primaries: RwLock::new(BTreeMap::new()),
            counters: Counters::default(),
            reasons: ReasonCache::default(),
        }
    }

    pub(crate) fn start(self: &Arc<Self>, tasks: &TaskSet) {
        tasks.spawn(self.clone().follow());
        tasks.spawn(self.clone().participate());
    }

    /// The view, unless it may be out of date.
    pub(crate) fn current(&self) -> Result<watch::Ref<'_, View>, Error> {
        self.instance.state.borrow().registered()?;
        let view = self.view.borrow();
        view.check()?;
        Ok(view)
    }

    /// Waits for a condition on behalf of a handle, which may outlive the instance.
    pub(crate) async fn wait(&self, condition: impl Fn(&View) -> bool) -> Result<(), Error> {
        tokio::select! {
            biased;
            () = until(&self.instance.state, |state| state.is_stopped) => Err(Error::Stopped),
            () = until(&self.view, condition) => Ok(()),
        }
    }

    /// Waits until the view has a change of the items, or knows that it is out of date.
    pub(crate) async fn wait_for_rows(&self, revision: Revision) -> Result<(), Error> {
        self.wait(|view| view.rows.revision >= revision || view.rows.error.is_some()).await
    }

    /// Asks the store for an item, and waits until the view has it too.
    pub(crate) async fn catch_up(&self, key: &[u8]) -> Result<(), Error> {
        let request = RangeRequest::key(self.keys.item(key)).keys_only();
        let found = retry(|| self.instance.store.range(request.clone())).await?;
        let row = found.kvs.first().ok_or_else(|| self.not_found(key))?;
        self.wait_for_rows(row.mod_revision).await
    }

    pub(crate) fn not_found(&self, key: &[u8]) -> Error {
        Error::NotFound { placement: self.name.to_string(), key: self.item_type.describe(key) }
    }

    async fn follow(self: Arc<Self>) {
        let Self { keys, view, .. } = &*self;
        let store = &self.instance.store;
        let rows = self.rows.as_ref().map_or(store, |rows| &rows.store);
        futures::future::join(
            follow(rows, keys.items.clone(), view, RowSink(keys)),
            follow(
                store,
                keys.control.clone(),
                view,
                ControlSink { keys, epoch_offset: self.instance.options.epoch_offset },
            ),
        )
        .await;
    }

    /// Runs what needs a lease, afresh under each one.
    async fn participate(self: Arc<Self>) {
        loop {
            let lease = find(&self.instance.state, |state| state.registered().ok().cloned()).await;
            let tasks = TaskSet::new();
            tasks.spawn(self.clone().publish_server(lease.id));
            tasks.spawn(controller::campaign(self.clone(), lease.id));
            tasks.spawn(worker::run(self.clone(), lease.clone()));
            lease.lost().await;
        }
    }

    /// Keeps this instance among the servers for as long as it has a handler.
    async fn publish_server(self: Arc<Self>, lease: LeaseId) {
        let key = self.keys.server(lease);
        loop {
            let info = self.instance.state.borrow().info.clone();
            let correction = find(&self.view, |view| {
                let wanted = view.handler.is_some().then_some(&info);
                Some((view.servers.correction(&key, lease, wanted)?, view.control.revision))
            });
            tokio::select! {
                biased;
                () = until(&self.instance.state, |state| state.info != info) => {}
                (txn, seen) = correction => {
                    self.instance.write(txn).await;
                    until(&self.view, |view| view.control.revision > seen).await;
                }
            }
        }
    }
}
