//! Typed values below a prefix.

use crate::Error;
use crate::range_watcher::{Changes, RangeWatcher};
use crate::retry::{commit, retry};
use crate::turns::Turns;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_store::{
    Compare, Consistency, EventKind, KeyRange, KeyValue, Op, OpResponse, RangeRequest, SharedStore,
    Txn,
};
use quorate_types::Revision;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

/// A map from strings to values, which are stored as JSON below a prefix. Cheap to clone.
///
/// Reads are linearizable. While the store elects a leader, requests are repeated for up to 15
/// seconds; a write is applied once.
pub struct Map<V> {
    store: SharedStore,
    prefix: Arc<str>,
    consistency: Consistency,
    turns: Turns,
    value: PhantomData<fn(V) -> V>,
}

/// A value of a [`Map`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry<V> {
    /// Its key, without the map's prefix.
    pub key: String,
    /// The value.
    pub value: V,
    /// The revision of its last change, for [`Map::compare_and_swap`].
    pub revision: Revision,
}

/// What [`Map::watch`] reports.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event<V> {
    /// A key exists or has been written.
    Put(Entry<V>),
    /// This key has been deleted.
    Delete(String),
    /// The events so far add up to the map at this revision. It follows the keys that exist at the
    /// start, and the changes that a compaction or an error of the store had hidden.
    Synced(Revision),
    /// So many of the next items belong together: a copy is consistent only after all of them. [`Map::watch`] leaves this out.
    Batch(usize),
}

impl<V: Serialize + DeserializeOwned + Send + 'static> Map<V> {
    /// The map whose keys begin with `prefix` in the store. End the prefix with a slash, so that it
    /// does not include the keys of a map with a longer name.
    pub fn new(store: SharedStore, prefix: impl Into<Arc<str>>) -> Self {
        Self {
            store,
            prefix: prefix.into(),
            consistency: Consistency::Linearizable,
            turns: Turns::default(),
            value: PhantomData,
        }
    }

    /// Lets its updates take turns with those of other maps on the same store.
    #[doc(hidden)]
    #[must_use]
    pub fn sharing_turns(self, turns: Turns) -> Self {
        Self { turns, ..self }
    }

    /// The same map with etcd's *serializable* reads: `get`, `get_many` and `list` are answered from this member's own
    /// state. They work without a majority, and may miss any number of acknowledged writes.
    #[must_use]
    pub fn serializable(&self) -> Self {
        Self { consistency: Consistency::Serializable, ..self.clone() }
    }

    /// Reads a key.
    ///
    /// # Errors
    /// [`Error::Decode`], or the store failed.
    pub async fn get(&self, key: &str) -> Result<Option<Entry<V>>, Error> {
        let found = retry(|| self.store.range(self.read(RangeRequest::key(self.key(key))))).await?;
        found.kvs.first().map(|kv| self.decode(kv)).transpose()
    }

    /// Reads several keys at one revision, and returns them in the same order.
    ///
    /// # Errors
    /// As [`Map::get`], or there are more keys than a transaction may have operations.
    pub async fn get_many(&self, keys: &[&str]) -> Result<Vec<Option<Entry<V>>>, Error> {
        let txn =
            Txn::ops(keys.iter().map(|key| Op::Range(self.read(RangeRequest::key(self.key(key))))));
        let done = retry(|| self.store.txn(txn.clone())).await?;
        let found = done.responses.iter().map(first);
        found.map(|kv| kv.map(|kv| self.decode(kv)).transpose()).collect()
    }

    /// Reads the keys that begin with `prefix` at one revision, sorted.
    ///
    /// # Errors
    /// As [`Map::get`].
    pub async fn list(&self, prefix: &str) -> Result<Vec<Entry<V>>, Error> {
        let found =
            retry(|| self.store.range(self.read(RangeRequest::prefix(self.key(prefix))))).await?;
        found.kvs.iter().map(|kv| self.decode(kv)).collect()
    }

    /// Writes a key, and returns its new revision.
    ///
    /// # Errors
    /// [`Error::Encode`], or the store failed.
    pub async fn insert(&self, key: &str, value: &V) -> Result<Revision, Error> {
        Ok(self.commit(Txn::ops([self.put_op(key, value)?])).await?.revision)
    }

    /// Removes a key, whatever its value is, and returns whether it existed.
    ///
    /// # Errors
    /// The store failed.
    pub async fn remove(&self, key: &str) -> Result<bool, Error> {
        let done = self.commit(Txn::ops([self.delete_op(key)])).await?;
        Ok(matches!(done.responses[..], [OpResponse::Delete { deleted: 1, .. }]))
    }

    /// Writes a key, or deletes it for `None`, if its last change was at `expected`;
    /// [`Revision::NONE`] expects that it does not exist. Returns the store's revision afterwards.
    ///
    /// # Errors
    /// [`Error::Conflict`], or as [`Map::insert`].
    pub async fn compare_and_swap(
        &self,
        key: &str,
        expected: Revision,
        value: Option<&V>,
    ) -> Result<Revision, Error> {
        let done = self.commit(self.swap(key, expected, value)?).await?;
        match done.succeeded {
            true => Ok(done.revision),
            false => Err(Error::Conflict { key: self.key(key), expected }),
        }
    }

    /// Replaces a value atomically with what `change` makes of it, and returns that; `None` stands
    /// for a key that does not exist. `change` is called again whenever another writer came first.
    /// The updates of one key on the same instance take turns.
    ///
    /// # Errors
    /// As [`Map::get`] and [`Map::insert`].
    pub async fn update(
        &self,
        key: &str,
        mut change: impl FnMut(Option<V>) -> Option<V>,
    ) -> Result<Option<V>, Error> {
        // A stale read would fail the comparison again and again.
        let latest = Self { consistency: Consistency::Linearizable, ..self.clone() };
        let full_key = format!("{}{key}", self.prefix);
        let _turn = self.turns.take(&full_key).await;
        loop {
            let found = latest.get(key).await?;
            let expected = found.as_ref().map_or(Revision::NONE, |entry| entry.revision);
            let value = change(found.map(|entry| entry.value));
            let txn = self.swap(key, expected, value.as_ref())?;
            if self.commit(txn).await?.succeeded {
                return Ok(value);
            }
        }
    }

    async fn commit(&self, txn: Txn) -> Result<quorate_store::TxnResponse, quorate_store::Error> {
        commit(&self.store, txn).await.map_err(quorate_store::Error::of_write)
    }

    /// Reports the keys that begin with `prefix`, then [`Event::Synced`], then every change. If the
    /// watcher falls behind a compaction, it reports the difference to the current keys instead of
    /// the lost changes. It keeps all watched keys in memory for that, but no values.
    ///
    /// When the store has had no leader for four seconds, it reports a transient error, and again from
    /// time to time. Once there is one, the missed changes follow, and another [`Event::Synced`].
    ///
    /// The stream continues after [`Error::Decode`] and after errors that are transient.
    #[must_use]
    pub fn watch(&self, prefix: &str) -> BoxStream<'static, Result<Event<V>, Error>> {
        self.follow(prefix, Self::events)
    }

    /// As [`Map::watch`], but after the first [`Event::Synced`], an [`Event::Batch`] precedes two or more changes that belong
    /// together: those of one transaction, or those that a compaction has hidden.
    #[must_use]
    pub fn watch_batches(&self, prefix: &str) -> BoxStream<'static, Result<Event<V>, Error>> {
        let mut has_listed = false;
        self.follow(prefix, move |map, changes| {
            let mut events = map.events(changes);
            if has_listed && changes.events.len() > 1 {
                events.insert(0, Ok(Event::Batch(changes.events.len())));
            }
            has_listed = true;
            events
        })
    }

    /// A put for a transaction, such as that of [`crate::LockGuard::txn`].
    ///
    /// # Errors
    /// [`Error::Encode`].
    pub fn put_op(&self, key: &str, value: &V) -> Result<Op, Error> {
        match quorate_codec::json::to_vec(value) {
            Ok(json) => Ok(Op::put(self.key(key), json)),
            Err(error) => Err(Error::Encode { key: self.key(key), source: error.into_serde() }),
        }
    }

    /// A deletion for a transaction.
    #[must_use]
    pub fn delete_op(&self, key: &str) -> Op {
        Op::delete(self.key(key))
    }

    fn read(&self, mut request: RangeRequest) -> RangeRequest {
        request.consistency = self.consistency;
        request
    }

    fn swap(&self, key: &str, expected: Revision, value: Option<&V>) -> Result<Txn, Error> {
        let op = value.map_or_else(|| Ok(self.delete_op(key)), |value| self.put_op(key, value))?;
        Ok(Txn::ops([op]).when(Compare::mod_revision(self.key(key), expected)))
    }

    fn follow(
        &self,
        prefix: &str,
        mut events: impl FnMut(&Self, &Changes) -> Vec<Result<Event<V>, Error>> + Send + 'static,
    ) -> BoxStream<'static, Result<Event<V>, Error>> {
        let watcher =
            RangeWatcher::new(Arc::clone(&self.store), KeyRange::prefix(self.key(prefix)));
        let map = self.clone();
        let events = move |changes| match changes {
            Ok(changes) => events(&map, &changes),
            Err(error) => vec![Err(Error::Store(error))],
        };
        watcher.into_stream().map(events).flat_map(stream::iter).boxed()
    }

    fn events(&self, changes: &Changes) -> Vec<Result<Event<V>, Error>> {
        let events = changes.events.iter().map(|(kind, kv)| match kind {
            EventKind::Put => self.decode(kv).map(Event::Put),
            EventKind::Delete => Ok(Event::Delete(self.own_key(kv))),
        });
        events.chain(changes.synced.then_some(Ok(Event::Synced(changes.revision)))).collect()
    }

    fn decode(&self, kv: &KeyValue) -> Result<Entry<V>, Error> {
        let key = self.own_key(kv);
        // The map of a state machine may have binary values.
        match quorate_codec::tagged::from_slice(&kv.value) {
            Ok(value) => Ok(Entry { key, value, revision: kv.mod_revision }),
            Err(source) => Err(Error::Decode { key: self.key(&key), source }),
        }
    }

    fn key(&self, key: &str) -> String {
        [&self.prefix, key].concat()
    }

    fn own_key(&self, kv: &KeyValue) -> String {
        String::from_utf8_lossy(&kv.key[self.prefix.len()..]).into_owned()
    }
}

impl<V> Clone for Map<V> {
    fn clone(&self) -> Self {
        let (store, prefix) = (Arc::clone(&self.store), Arc::clone(&self.prefix));
        Self { store, prefix, turns: self.turns.clone(), ..*self }
    }
}

impl<V> fmt::Debug for Map<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Map").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

/// The first key that a read in a transaction has found.
pub(crate) fn first(response: &OpResponse) -> Option<&KeyValue> {
    match response {
        OpResponse::Range(found) => found.kvs.first(),
        _ => None,
    }
}
