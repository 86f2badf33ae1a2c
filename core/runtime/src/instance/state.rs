//! Machines, reconcilers, maps and locks.

use super::Instance;
use crate::application_store::ApplicationStore;
use crate::{
    Client, Context, Fence, Key, Map, Next, ReconcileError, Result, Session, StateMachine,
    TableClient, Task, Term,
};
use quorate_coordination::retry::{back_off, retry};
use quorate_coordination::unstable::TaskFence;
use quorate_store::SharedStore;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

/// # Replicated state
impl Instance {
    /// The client of a state machine, for commands, queries and mirrors.
    ///
    /// # Errors
    /// It was not added with [`InstanceBuilder::machine`](crate::InstanceBuilder::machine).
    pub fn machine<M: StateMachine>(&self) -> Result<Client<M>> {
        let shared = &self.shared;
        let client = shared.machines.client(
            self.unguarded_store(),
            shared.endpoints.clone(),
            &shared.settings.seams,
        )?;
        let client = client.in_cluster(self.cluster_key());
        Ok(if shared.profile.queries_under_lease { client.under_leader_lease() } else { client })
    }

    /// Calls `reconcile` for each row of a table, and again when the row changes, until the task is
    /// dropped. A call that fails is repeated with a back-off.
    ///
    /// Start it on every instance: it runs on the one that leads. [`TableClient::reconcile`] has
    /// further options.
    ///
    /// # Panics
    /// The machine's schema does not [name the reconciler](crate::Schema::reconciler).
    #[track_caller]
    pub fn reconcile<M, K, V, F, Fut>(&self, table: TableClient<M, K, V>, reconcile: F) -> Task<()>
    where
        M: StateMachine,
        K: Key,
        V: Serialize + DeserializeOwned + Send + Sync + 'static,
        F: Fn(K, Context<M, K, V>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Next, ReconcileError>> + Send + 'static,
    {
        table.reconcile(reconcile).start()
    }

    /// Typed values below a prefix of the store, for state that needs no commands. Keys below
    /// `/quorate/` are reserved, and writing one fails.
    #[must_use]
    pub fn map<V: Serialize + DeserializeOwned + Send + 'static>(&self, prefix: &str) -> Map<V> {
        Map::new(self.store(), prefix).sharing_turns(self.shared.turns.clone())
    }

    /// Starts a session for locks and elections. It is renewed in the background, and ends `ttl`
    /// after the last renewal, or with an orderly stop of this instance: it is then lost, and its
    /// locks are free once their holders have dropped them, or after a second.
    ///
    /// # Errors
    /// The store does not answer.
    #[quorate_macros::boxed]
    pub async fn session(&self, ttl: Duration) -> Result<Session> {
        let is_ending = self.shared.are_sessions_ending.subscribe();
        let store = self.pausing_leases(self.store());
        let start = Session::start_until(store, ttl, self.clock(), is_ending);
        Ok(self.shared.profile.system.around(start).await?)
    }

    /// Runs a future while this instance leads, again for every term, until the task is dropped.
    /// When the term ends, the future is dropped. Its commands and writes carry the [fence of the term](Self::leader_fence).
    /// Terms also rise across restores. After a panic the future is started again.
    pub fn while_leading<F, Fut>(&self, work: F) -> Task<()>
    where
        F: Fn(Term) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send,
    {
        let store = self.unguarded_store();
        let cluster = self.cluster_key();
        let work = Arc::new(work);
        quorate_coordination::while_leading(store.clone(), move |term| {
            let store = store.clone();
            let work = Arc::clone(&work);
            async move {
                let fence = TaskFence::new(Arc::new((cluster, claim_term(&store, term).await)));
                fence.around(async move { work(term).await }).await;
            }
        })
    }

    /// The fence that a task of [`while_leading`](Self::while_leading) carries, for other tasks. It ends when
    /// a later leader takes its own fence or begins to reconcile, so no command of this term follows
    /// one of a later term.
    ///
    /// # Errors
    /// The term is over, or the store does not answer.
    #[quorate_macros::boxed]
    pub async fn leader_fence(&self, term: Term) -> Result<Fence> {
        let store = self.unguarded_store();
        Ok(retry(|| quorate_machine::unstable::claim_term(&*store, term)).await?)
    }

    /// How many stored values are not encrypted with this instance's first key yet; at least one
    /// while the cluster writes with another key. The rotation of a key is complete at 0. It reads
    /// all encrypted values.
    ///
    /// # Errors
    /// The store does not answer.
    #[cfg(feature = "raft")]
    #[quorate_macros::boxed]
    pub async fn outdated_encrypted_values(&self) -> Result<u64> {
        let Some(keys) = &self.shared.settings.encryption else { return Ok(0) };
        // The endpoints of a `Cluster` decrypt, unlike its members.
        let members = self.maintenance().running();
        let raw: SharedStore = match members.iter().find_map(|member| member.durable()) {
            Some(member) => member.store(),
            None => self.shared.endpoints.clone(),
        };
        Ok(quorate_encryption::count_outdated(&raw, keys).await?)
    }

    /// The key-value store below all of this, with etcd's transactions, watches and leases. A transaction fails
    /// if it could put or delete a key below `/quorate/`.
    #[must_use]
    pub fn store(&self) -> SharedStore {
        let is_encrypted = self.shared.settings.encryption.is_some();
        ApplicationStore::around(self.unguarded_store(), self.cluster_key(), is_encrypted)
    }

    /// The store as the runtime itself uses it.
    #[doc(hidden)]
    #[must_use]
    pub fn unguarded_store(&self) -> SharedStore {
        self.shared.store.clone()
    }
}

/// Tries until it succeeds. The caller is dropped when its term ends.
async fn claim_term(store: &SharedStore, term: Term) -> Fence {
    let mut failures = 0_u32;
    loop {
        match quorate_machine::unstable::claim_term(&**store, term).await {
            Ok(fence) => return fence,
            Err(error) => tracing::debug!(%error, "cannot take the fence of the term yet"),
        }
        failures = failures.saturating_add(1);
        back_off(failures).await;
    }
}
