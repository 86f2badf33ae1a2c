//! Sets up a reconciler.

use super::Context;
use super::driver::Driver;
use super::tombstones::Tombstones;
use super::watched::Watched;
use crate::mirror::{Snapshot, Tables};
use crate::{Client, Index, StateMachine, Table, TableClient};
use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_codec::Key;
use quorate_seams::Task;
use quorate_workqueue::Next;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Why a call of a reconciler has failed. `?` converts any error into it, and a `String`.
pub type ReconcileError = Box<dyn std::error::Error + Send + Sync>;

type Reconcile<M, K, V> =
    dyn Fn(K, Context<M, K, V>) -> BoxFuture<'static, Result<Next, ReconcileError>> + Send + Sync;

/// A reconciler that has not started yet, from [`TableClient::reconcile`].
#[must_use = "call `start`"]
pub struct Reconciler<M: StateMachine, K, V> {
    pub(super) client: Client<M>,
    pub(super) reconcile: Box<Reconcile<M, K, V>>,
    pub(super) tables: Watched<K, V>,
    pub(super) concurrency: Option<usize>,
    pub(super) timeout: Option<Duration>,
    ignores_removals: bool,
}

impl<M: StateMachine, K: Key, V: Serialize + DeserializeOwned + Send + Sync + 'static>
    TableClient<M, K, V>
{
    /// Sets up a function that the leader calls for each row, and again whenever that row is written or removed. The
    /// schema has to [name the reconciler](crate::Schema::reconciler), so that no removal is missed.
    ///
    /// It must be idempotent, because it is also called when nothing has changed. It never runs twice at the same time for
    /// one key in this process. After an error or a panic it is called again with exponential back-off, 5 ms to 30 s. When
    /// leadership is lost, its future is dropped at the next await point.
    pub fn reconcile<F, Fut>(&self, reconcile: F) -> Reconciler<M, K, V>
    where
        F: Fn(K, Context<M, K, V>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Next, ReconcileError>> + Send + 'static,
    {
        let name = if self.table.is_map() { M::NAME } else { self.table.name() };
        Reconciler {
            client: self.client.clone(),
            reconcile: Box::new(move |key, cx| reconcile(key, cx).boxed()),
            tables: Watched::new(name, self.table.name(), self.table.empty(M::NAME)),
            concurrency: None,
            timeout: None,
            ignores_removals: false,
        }
    }
}

impl<M: StateMachine, K: Key, V: Send + Sync + 'static> Reconciler<M, K, V> {
    /// Sets its name in logs and metrics; by default that of its table.
    pub fn name(mut self, name: &'static str) -> Self {
        self.tables.reconciler = name;
        self
    }

    /// Also follows another table of the machine, which calls can read with [`Context::table`].
    ///
    /// When one of its rows changes, `keys` says which rows to reconcile. It gets the changed row, once as it was and once as
    /// it is, and the rows of the reconciler's own table. It must not block. It is not called for the rows that exist when the
    /// reconciler begins, because all its own rows are reconciled then.
    pub fn watch<L: Key, W: Serialize + DeserializeOwned + Send + Sync + 'static>(
        mut self,
        table: Table<L, W>,
        keys: impl Fn(&L, &W, &Snapshot<K, V>) -> Vec<K> + Send + Sync + 'static,
    ) -> Self {
        self.tables.add(table.name(), table.empty(M::NAME), keys);
        self
    }

    /// As [`Reconciler::watch`], but a change concerns the reconciler's rows that an index lists under the changed row's key.
    /// That takes no scan. The reconciler computes the index itself, so the schema need not declare it.
    pub fn watch_by_index<L: Key, W: Serialize + DeserializeOwned + Send + Sync + 'static>(
        mut self,
        table: Table<L, W>,
        index: Index<K, V, L>,
    ) -> Self {
        self.tables.add_by_index(table.name(), table.empty(M::NAME), index);
        self
    }

    /// Sets how many rows are reconciled at the same time: at least one. By default 8, not counting up to 256 calls that have
    /// run for more than ten seconds.
    pub fn max_concurrent_reconciles(mut self, limit: usize) -> Self {
        self.concurrency = Some(limit);
        self
    }

    /// Sets how long a call may take; by default for ever. After that it is dropped at its next await point, and has failed.
    pub fn reconcile_timeout(mut self, limit: Duration) -> Self {
        self.timeout = Some(limit);
        self
    }

    /// States that nothing has to be cleaned up after a removed row, so that the schema need not name the reconciler. It is
    /// still called for the removals that it sees, but misses those around a restart or a failover.
    pub fn ignore_removals(mut self) -> Self {
        self.ignores_removals = true;
        self
    }

    /// Runs the reconciler whenever this instance leads, until the task is dropped. Start it on every instance.
    ///
    /// # Panics
    /// The schema does not [name the reconciler](crate::Schema::reconciler), and it does not [ignore removals](Self::ignore_removals).
    #[track_caller]
    pub fn start(mut self) -> Task<()> {
        let Watched { reconciler: name, own_name: table, .. } = self.tables;
        let mut declared = self.client.machine().schema.reconcilers.iter();
        let declared = declared.find(|it| it.name == name && it.table == table).cloned();
        if declared.is_none() && !self.ignores_removals {
            let constant = table.to_uppercase().replace(['-', '.'], "_");
            let line = if name == table {
                format!("schema.reconciler({constant});")
            } else {
                format!("schema.named_reconciler({name:?}, {constant});")
            };
            panic!(
                "the reconciler {name:?} would miss removed rows: add `{line}` to the schema of the machine {:?}. If it \
                 has nothing to clean up, start it with `table.reconcile(..).ignore_removals().start()`",
                M::NAME
            );
        }
        let prefix = declared.as_ref().map(|it| it.prefix.clone());
        self.tables.tombstones = declared.map(Tombstones::new);
        let entry =
            self.client.machine().reconcilers.add(name, Arc::clone(self.client.store()), prefix);
        Driver::start(self, entry)
    }
}

impl<M: StateMachine, K, V> fmt::Debug for Reconciler<M, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reconciler").field("name", &self.tables.reconciler).finish_non_exhaustive()
    }
}
