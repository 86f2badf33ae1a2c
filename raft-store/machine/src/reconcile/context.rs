//! What one call of a reconciler can read and do.

use super::watched::Watched;
use crate::mirror::Snapshot;
use crate::mirror::view::View;
use crate::{Client, Error, StateMachine, Table};
use quorate_codec::Key;
use quorate_coordination::Fence;
use quorate_types::Term;
use std::fmt;
use std::time::SystemTime;

/// The rows as they were when a call began, and a client whose commands are fenced by the leader's term.
pub struct Context<M: StateMachine, K, V> {
    pub(super) key: K,
    pub(super) tables: Watched<K, V>,
    pub(super) client: Client<M>,
    pub(super) term: Term,
}

impl<M: StateMachine, K: Key, V: Send + Sync + 'static> Context<M, K, V> {
    /// The row to reconcile; `None` if it has been removed.
    pub fn row(&self) -> Option<&V> {
        self.tables.own.get(&self.key)
    }

    /// The reconciler's own table or one that it watches, at the same revision as [`Context::row`].
    ///
    /// # Errors
    /// [`Error::NotWatched`], or [`Error::Stale`] if one of its rows cannot be decoded.
    pub fn table<L: Key, W: Send + Sync + 'static>(
        &self,
        table: Table<L, W>,
    ) -> Result<&Snapshot<L, W>, Error> {
        let table = table.name();
        let rows: &Snapshot<L, W> = self.tables.find(table).ok_or(Error::NotWatched { table })?;
        rows.undecodable().map_or(Ok(rows), |error| Err(Error::Stale(error)))
    }

    /// Applies a command. Later calls see its effects; this context does not.
    ///
    /// # Errors
    /// As [`Client::execute`]. It fails with [`Error::Fenced`] once a later leader has begun to reconcile.
    pub async fn execute(
        &self,
        command: M::Command,
    ) -> Result<Result<M::Response, M::Rejection>, Error> {
        self.client.execute(command).await
    }

    /// The client behind [`Context::execute`], for queries and [`Client::execute_once`].
    pub fn client(&self) -> &Client<M> {
        &self.client
    }

    /// The fence of this term, for other machines and for transactions.
    pub fn fence(&self) -> Fence {
        super::term::fence(self.term)
    }

    /// The leader's term. It rises with every election, and also across restores, so other systems can use it as a
    /// fencing token.
    pub fn term(&self) -> Term {
        self.term
    }

    /// The time on this instance's clock, which a simulation replaces.
    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + self.client.clock().wall().0
    }
}

impl<M: StateMachine, K: Key, V> fmt::Debug for Context<M, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("key", &self.key)
            .field("term", &self.term)
            .finish_non_exhaustive()
    }
}
