//! Keeps queries from reading a table whose keys have another type.

use crate::apply::Registered;
use crate::schema::Fit;
use crate::{Error, StateMachine, Table, TableClient};
use quorate_codec::Key;
use quorate_seams::Clock;
use quorate_store::{Consistency, Store};
use std::time::Duration;

/// How long queries rely on a check. It can only become wrong if the table is emptied, and filled again with another type.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

impl Registered {
    /// Call it after the read, so that it also covers the first rows of a table that was empty.
    pub(crate) async fn check_query<K: Key, V>(
        &self,
        table: Table<K, V>,
        store: &dyn Store,
        consistency: Consistency,
        clock: &dyn Clock,
    ) -> Result<(), Error> {
        let Some(opened) = self.table_types.keys(&self.keys, table) else { return Ok(()) };
        let now = clock.now();
        if opened.fits_until.lock().is_some_and(|until| now < until) {
            return Ok(());
        }
        // Boxed, so that the future of most queries stays small.
        match Box::pin(opened.keyed.read_fit(store, consistency)).await? {
            Fit::Fits => *opened.fits_until.lock() = Some(now + RECHECK_INTERVAL),
            Fit::Open => {}
            Fit::Differs(reason) => return Err(Error::Query { machine: self.name, reason }),
        }
        Ok(())
    }
}

impl<M: StateMachine, K: Key, V> TableClient<M, K, V> {
    /// Fails if the stored keys have another type.
    ///
    /// # Errors
    /// [`Error::Query`], or the store failed.
    #[doc(hidden)]
    pub async fn check_keys(&self) -> Result<(), Error> {
        let client = &self.client;
        let store = &**client.store();
        client
            .machine()
            .check_query(self.table, store, client.consistency(), &**client.clock())
            .await
    }
}
