//! One open placement: what its handles and background tasks share.

use crate::calls::Methods;
use crate::explanation::ReasonCache;
use crate::follow::{find, follow, until};
use crate::holdings::HeldByOthers;
use crate::instance::{Instance, State};
use crate::item_type::ItemType;
use crate::keys::Keys;
use crate::metrics::Counters;
use crate::roster::{self, Absences};
use crate::unstable::Inventory;
use crate::view::{ControlSink, RowSink, View};
use crate::{Error, Grant, InstanceInfo, controller, takeover, worker, writes};
use bytes::Bytes;
use quorate_coordination::retry::retry;
use quorate_seams::TaskSet;
use quorate_seams::sync::RwLock;
use quorate_store::{Compare, RangeRequest, SharedStore, Txn};
use quorate_types::{LeaseId, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

pub(crate) struct Context {
    pub(crate) instance: Arc<Instance>,
    pub(crate) name: Arc<str>,
    pub(crate) keys: Arc<Keys>,
    pub(crate) item_type: ItemType,
    /// The instance's, with this placement's account.
    pub(crate) inventory: Inventory,
    /// `None` if the items are inserted directly.
    pub(crate) rows: Option<Rows>,
    pub(crate) view: watch::Sender<View>,
    /// The grants that this instance's tasks have acquired, by item.
    pub(crate) acquired: RwLock<BTreeMap<Bytes, Grant>>,
    /// Likewise for the primary's role.
    pub(crate) primaries: RwLock<BTreeMap<Bytes, Grant>>,
    pub(crate) methods: Methods,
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
        let keys = Keys::new(name, rows.as_ref().map(|rows| rows.prefix.clone()));
        Self {
            inventory: instance.options.inventory.account(&account(name)),
            instance,
            name: keys.placement.clone(),
            keys: Arc::new(keys),
            item_type,
            rows,
            view: watch::Sender::default(),
            acquired: RwLock::new(BTreeMap::new()),
            primaries: RwLock::new(BTreeMap::new()),
            methods: Methods::default(),
            counters: Counters::default(),
            reasons: ReasonCache::default(),
        }
    }

    pub(crate) fn start(self: &Arc<Self>, tasks: &TaskSet) {
        self.instance.endpoint.add_placement(self);
        tasks.spawn(self.clone().follow());
        tasks.spawn(self.clone().participate());
        tasks.spawn(self.clone().log_transfers());
    }

    /// The grant that this instance holds for the item with this encoded key.
    pub(crate) fn grant(&self, key: &[u8]) -> Option<Grant> {
        self.acquired.read().get(key).filter(|grant| grant.is_held()).cloned()
    }

    /// The view, unless it may be out of date.
    pub(crate) fn current(&self) -> Result<watch::Ref<'_, View>, Error> {
        self.instance.state.borrow().registered()?;
        let view = self.view.borrow();
        view.check()?;
        self.check_shape(&view)?;
        Ok(view)
    }

    /// The view, with the instances that it lacks at this moment.
    pub(crate) fn view_with_absences(&self) -> (watch::Ref<'_, View>, Absences) {
        let state = self.instance.state.borrow();
        let view = self.view.borrow();
        let wait = self.item_type.wait_for_return();
        let absences =
            view.roster.absences(&state, &view.servers, wait, self.instance.clock().now());
        (view, absences)
    }

    /// Changes when [`Context::held_by_others`] may have changed.
    pub(crate) fn holdings_version(&self) -> u64 {
        let has_needs = self.item_type.policy.has_needs();
        if has_needs { self.instance.state.borrow().holdings.version } else { 0 }
    }

    /// What other placements, pools and workloads hold, if that matters to this placement.
    pub(crate) fn held_by_others(&self) -> HeldByOthers {
        if !self.item_type.policy.has_needs() {
            return HeldByOthers::new();
        }
        self.instance.state.borrow().holdings.held_by_others(&account(&self.name))
    }

    /// Whether items are to leave this instance.
    pub(crate) fn is_draining(&self, state: &State) -> bool {
        state.is_draining(!self.item_type.wait_for_return().is_zero())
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
                ControlSink {
                    keys,
                    key_type: self.rows.is_none().then_some(&*self.item_type.key_type),
                    epoch_offset: self.instance.options.epoch_offset,
                    clock: self.instance.clock(),
                },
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
            tasks.spawn(takeover::watch_owners(self.clone(), lease.id));
            lease.lost().await;
        }
    }

    /// Keeps this instance among the servers for as long as it has a handler.
    async fn publish_server(self: Arc<Self>, lease: LeaseId) {
        loop {
            let info = self.server_info(&self.instance.state.borrow());
            let correction = find(&self.view, |view| {
                let wanted = view.should_serve(lease).then_some(&info);
                Some((self.server_correction(view, lease, wanted)?, view.control.revision))
            });
            tokio::select! {
                biased;
                () = until(&self.instance.state, |state| self.server_info(state) != info) => {}
                (txn, seen) = correction => {
                    self.notice_start(lease);
                    self.instance.write(txn).await;
                    until(&self.view, |view| view.control.revision > seen).await;
                }
            }
        }
    }

    fn server_info(&self, state: &State) -> InstanceInfo {
        let mut info = state.info.clone();
        info.draining = self.is_draining(state);
        info
    }

    /// The transaction that makes this server's record what it should be, and tends the roster.
    fn server_correction(
        &self,
        view: &View,
        lease: LeaseId,
        wanted: Option<&InstanceInfo>,
    ) -> Option<Txn> {
        let mut txn = view.servers.correction(&self.keys.server(lease), lease, wanted)?;
        let wait = self.item_type.wait_for_return();
        let own = &self.instance.options.info.name;
        txn.success.extend(view.roster.removals(
            &self.keys,
            own,
            wait,
            self.instance.clock().now(),
        ));
        if wanted.is_some_and(|info| !info.draining) {
            txn.success.push(roster::enrolment(&self.keys, own, lease));
        }
        if wanted.is_some() {
            txn = txn.when(Compare::absent(self.keys.refusal_of(lease)));
            if self.item_type.policy.has_fast_failover() && !view.fenced.contains(&lease) {
                txn.success.push(writes::put(self.keys.fenced_by(lease), Bytes::new(), lease));
            }
        }
        Some(txn)
    }

    /// The first instance to serve becomes the controller, and gives the others time to arrive.
    fn notice_start(&self, lease: LeaseId) {
        let own = &self.instance.options.info.name;
        self.view.send_if_modified(|view| {
            let is_first = view.servers.get(lease).is_none()
                && view.servers.iter().all(|other| other.info.draining || other.info.name == *own);
            if is_first {
                view.roster.begin_start(self.instance.clock().now());
            }
            is_first
        });
    }
}

fn account(placement: &str) -> String {
    format!("placement/{placement}")
}
