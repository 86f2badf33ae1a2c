//! Keeps queries from reading a table whose keys have another type.

use crate::schema::{Fit, Keyed};
use crate::{Error, StateMachine, TableClient};
use bytes::Bytes;
use quorate_codec::Key;
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Monotonic};
use quorate_store::{Consistency, KeyValue, Store};
use std::time::Duration;

/// How long queries rely on a check. It can only become wrong if the table is emptied, and filled again with another type.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The keys of a table under one type.
pub(crate) struct TableKeys {
    pub(super) keyed: Keyed,
    /// Until when queries need not check them.
    fits_until: Mutex<Option<Monotonic>>,
}

impl TableKeys {
    pub(super) fn new(keyed: Keyed) -> Self {
        Self { keyed, fits_until: Mutex::default() }
    }

    /// The key of the record if a check is due. A query that brings it along saves the check its request.
    pub(crate) fn due_record(&self, now: Monotonic) -> Option<&Bytes> {
        let is_due = self.fits_until.lock().is_none_or(|until| now >= until);
        is_due.then_some(&self.keyed.record)
    }

    /// Takes the keys that a query has brought along.
    pub(crate) fn note(&self, found: &[KeyValue], now: Monotonic) {
        if found.iter().any(|kv| kv.key == self.keyed.record && self.keyed.is_current(&kv.value)) {
            self.trust(now);
        }
    }

    /// Call it after the read, so that it also covers the first rows of a table that was empty.
    pub(crate) async fn check(
        &self,
        machine: &'static str,
        store: &dyn Store,
        consistency: Consistency,
        clock: &dyn Clock,
    ) -> Result<(), Error> {
        let now = clock.now();
        if self.due_record(now).is_none() {
            return Ok(());
        }
        // Boxed, so that the future of most queries stays small.
        match Box::pin(self.keyed.read_fit(store, consistency)).await? {
            Fit::Fits => self.trust(now),
            Fit::Open => {}
            Fit::Differs(reason) => return Err(Error::Query { machine, reason }),
        }
        Ok(())
    }

    fn trust(&self, now: Monotonic) {
        *self.fits_until.lock() = Some(now + RECHECK_INTERVAL);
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
        let machine = client.machine();
        let Some(keys) = machine.table_types.keys(&machine.keys, self.table) else { return Ok(()) };
        keys.check(M::NAME, &**client.store(), client.consistency(), &**client.clock()).await
    }
}
