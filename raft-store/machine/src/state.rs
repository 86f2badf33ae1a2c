//! The state as a command sees it.

use crate::draft::Draft;
use crate::source::Source;
use crate::{Index, IndexHandle, Rows, Table, TableHandle, Timer, TimerHandle};
use quorate_codec::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::marker::PhantomData;
use std::ops::RangeBounds;
use std::time::SystemTime;

/// The state of a machine during a command: its tables and timers, and a sorted map from strings to
/// values of type `V`.
///
/// Reads see the command's own writes. The writes take effect together, at one revision, if the
/// command returns a response.
///
/// No method returns an error. If one fails, for example because a value cannot be decoded or a
/// unique index has the key already, the command has no effect, and
/// its caller gets the error, whatever the command returns.
pub struct State<'a, V = ()> {
    draft: &'a Draft<'a>,
    value: PhantomData<fn(V) -> V>,
}

impl<'a, V: Serialize + DeserializeOwned> State<'a, V> {
    /// The active version of the machine at this command. It is lower than
    /// [`crate::StateMachine::VERSION`] while some member runs an earlier release.
    #[must_use]
    pub fn version(&self) -> u32 {
        self.draft.version
    }

    /// The time of this command: the leader's, in whole milliseconds. It is never before that of an
    /// earlier command of this machine, even if the clock is set back or another member leads. If that
    /// leaves it more than a minute ahead of the clock, it goes on a little slower than real time,
    /// until they agree or [`crate::Client::reset_time`] sets it back.
    #[must_use]
    pub fn now(&self) -> SystemTime {
        self.draft.now().into()
    }

    /// Opens a table. Any number may be open at once.
    #[must_use]
    pub fn table<K, R>(&self, table: Table<K, R>) -> TableHandle<'a, K, R> {
        self.draft.check(self.draft.machine.table_types.record(table));
        TableHandle::new(self.draft, table)
    }

    /// Opens an index that the [schema](crate::Schema) declares. While it is being built, the
    /// command fails with [`crate::Error::NotReady`].
    #[must_use]
    pub fn index<K, R, I>(&self, index: Index<K, R, I>) -> IndexHandle<'a, K, R, I> {
        IndexHandle::new(self.draft, index)
    }

    /// Whether an index is complete, so that [`State::index`] can open it.
    #[must_use]
    pub fn has_index<K, R, I>(&self, index: Index<K, R, I>) -> bool {
        self.draft.index(index.id()).is_ok()
    }

    /// Whether the [migration](crate::Migration) with this name has visited all its rows.
    #[must_use]
    pub fn has_migrated(&self, name: &str) -> bool {
        let declared = self.draft.check(self.draft.machine.schema.migration(name));
        declared.is_some_and(|migration| self.draft.catalog().check_migration(migration).is_ok())
    }

    /// Opens a timer that the [schema](crate::Schema) declares.
    #[must_use]
    pub fn timer<K: Key>(&self, timer: Timer<K>) -> TimerHandle<'a, K> {
        TimerHandle::new(self.draft, timer)
    }

    /// Lets this command add rows to a full store, until that is an eighth above its quota. Call it
    /// where a new row leads to the deletion of others, such as the record of a claim on a job.
    pub fn use_reserve(&self) {
        self.draft.overlay.use_reserve();
    }

    /// The value of a key of the map.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<V> {
        self.map().get(key)
    }

    /// All keys of the map that begin with `prefix`, sorted.
    #[must_use]
    pub fn list(&self, prefix: &str) -> Vec<(String, V)> {
        self.map().prefix(prefix).collect()
    }

    /// The first `limit` keys that begin with `prefix`, sorted. Later keys and deleted ones cost nothing.
    #[must_use]
    pub fn first(&self, prefix: &str, limit: usize) -> Vec<(String, V)> {
        self.map().prefix(prefix).take(limit).collect()
    }

    /// Iterates over a range of the map's keys, such as `"a".."n"`, from either end.
    pub fn range<'k>(&self, range: impl RangeBounds<&'k str>) -> Rows<'a, String, V> {
        let owned = |key: &&str| (*key).to_owned();
        self.map().range((range.start_bound().map(owned), range.end_bound().map(owned)))
    }

    /// Writes a key of the map. A value that would not be read back, such as `Some(f64::NAN)`, counts as one that cannot be encoded.
    pub fn put(&mut self, key: &str, value: &V) {
        self.map().insert(key, value);
    }

    /// Deletes a key of the map, if it exists.
    pub fn delete(&mut self, key: &str) {
        self.map().delete(key);
    }

    pub(crate) fn new(draft: &'a Draft<'a>) -> Self {
        Self { draft, value: PhantomData }
    }

    fn map(&self) -> TableHandle<'a, String, V> {
        self.table(Table::map())
    }
}

impl<V> fmt::Debug for State<'_, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State").field("version", &self.draft.version).finish_non_exhaustive()
    }
}
