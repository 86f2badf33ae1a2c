//! The database below the state: ordered byte keys in a few column families.
//!
//! [`StateDb`] is the only interface to a storage engine. [`RocksDb`] is the engine in production,
//! [`MemoryDb`] serves tests and simulation. Both must behave the same.
//!
//! Invariants: a batch becomes visible as a whole, and durable as a whole after a flush. A view
//! does not change while it is held. Without a flush nothing is guaranteed to survive a crash, but
//! what survives is always the state after some batch, never a part of one.

#[cfg(feature = "rocks")]
mod damage;
#[cfg(feature = "rocks")]
mod free;
#[cfg(feature = "rocks")]
mod inspect;
mod memory;
pub(crate) mod meta;
pub(crate) mod migration;
#[cfg(feature = "rocks")]
mod readable;
#[cfg(feature = "rocks")]
mod rocks;
#[cfg(feature = "rocks")]
mod rocks_scrub;
#[cfg(feature = "rocks")]
mod rocks_view;
mod scrub;
#[cfg(feature = "rocks")]
mod stall;
#[cfg(feature = "rocks")]
mod state_dir;

#[cfg(feature = "rocks")]
pub use inspect::Inspection;
pub(crate) use memory::MapView;
pub use memory::MemoryDb;
#[cfg(feature = "rocks")]
pub use rocks::{RocksDb, RocksOptions};
pub use scrub::ScrubPosition;
#[cfg(feature = "rocks")]
pub(crate) use {readable::Found, readable::Readable, state_dir::has_diverged};

use crate::Error;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

/// A column family: one ordered key space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    /// Revision key to key-value bytes, both as in etcd: the history in chronological order.
    Rev,
    /// Empty once the state is opened. Before cluster version 5: user key to its latest live value.
    Cur,
    /// Empty likewise. Before: user key and inverted revision to a pointer into the history.
    Idx,
    /// Leases and the keys attached to them.
    Lease,
    /// Applied requests that have an id, and their responses.
    Asked,
    /// Users, roles, and whether authentication is enabled.
    Auth,
    /// Applied index, membership, revisions, alarms, format and cluster.
    Meta,
}

impl Family {
    /// Every family.
    pub const ALL: [Self; 7] =
        [Self::Rev, Self::Cur, Self::Idx, Self::Lease, Self::Asked, Self::Auth, Self::Meta];

    /// Its index in [`Family::ALL`].
    pub(crate) fn index(self) -> usize {
        self as usize
    }

    /// Its name in the database.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Rev => "rev",
            Self::Cur => "cur",
            Self::Idx => "idx",
            Self::Lease => "lease",
            Self::Asked => "asked",
            Self::Auth => "users",
            Self::Meta => "meta",
        }
    }
}

/// Writes that take effect together; the last write of a key wins. `None` deletes a key.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// Indexed by [`Family::index`].
    writes: [Writes; Family::ALL.len()],
    /// Bytes of all keys and values.
    bytes: usize,
}

/// The writes to one family.
#[derive(Clone, Debug, Default)]
struct Writes {
    by_key: BTreeMap<Bytes, Option<Bytes>>,
    /// In ascending order; see [`Batch::append`].
    appended: Vec<(Bytes, Option<Bytes>)>,
    /// Whether all keys are deleted first.
    cleared: bool,
}

impl Batch {
    /// Sets a key.
    pub fn put(&mut self, family: Family, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.write(family, key.into(), Some(value.into()));
    }

    /// Deletes a key.
    pub fn delete(&mut self, family: Family, key: impl Into<Bytes>) {
        self.write(family, key.into(), None);
    }

    fn write(&mut self, family: Family, key: Bytes, value: Option<Bytes>) {
        let of = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
        self.bytes += key.len() + of(&value);
        let size = key.len();
        if let Some(before) = self.writes[family.index()].by_key.insert(key, value) {
            self.bytes -= size + of(&before);
        }
    }

    /// A cheaper write, for a family that gets no others and whose keys come in ascending order.
    pub(crate) fn append(&mut self, family: Family, key: impl Into<Bytes>, value: Option<Bytes>) {
        let (key, appended) = (key.into(), &mut self.writes[family.index()].appended);
        debug_assert!(appended.last().is_none_or(|(last, _)| *last < key));
        self.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        appended.push((key, value));
    }

    /// Deletes all keys of a family that nobody reads any more.
    pub(crate) fn clear(&mut self, family: Family) {
        self.writes[family.index()] = Writes { cleared: true, ..Writes::default() };
        self.bytes =
            self.iter().map(|(_, key, value)| key.len() + value.map_or(0, Bytes::len)).sum();
    }

    /// The families whose keys are all deleted before the writes. A database that ignores this only
    /// wastes their space.
    pub fn cleared(&self) -> impl Iterator<Item = Family> {
        Family::ALL.into_iter().filter(|family| self.writes[family.index()].cleared)
    }

    /// The write to a key, if there is one.
    #[must_use]
    pub fn written(&self, family: Family, key: &[u8]) -> Option<&Option<Bytes>> {
        let Writes { by_key, appended, .. } = &self.writes[family.index()];
        let at = appended.binary_search_by(|(at, _)| at[..].cmp(key));
        at.ok().map(|at| &appended[at].1).or_else(|| by_key.get(key))
    }

    /// The writes to keys from `start` on, in order.
    pub(crate) fn from<'a>(
        &'a self,
        family: Family,
        start: &[u8],
    ) -> impl Iterator<Item = (&'a [u8], Option<&'a Bytes>)> + use<'a> {
        let Writes { by_key, appended, .. } = &self.writes[family.index()];
        debug_assert!(appended.is_empty(), "the history is not scanned before it is written");
        by_key
            .range::<[u8], _>((Bound::Included(start), Bound::Unbounded))
            .map(|(key, value)| (key.as_ref(), value.as_ref()))
    }

    /// All writes, grouped by family.
    pub fn iter(&self) -> impl Iterator<Item = (Family, &[u8], Option<&Bytes>)> {
        Family::ALL.into_iter().flat_map(|family| {
            let Writes { by_key, appended, .. } = &self.writes[family.index()];
            let writes = appended.iter().map(|one| (&one.0, &one.1)).chain(by_key);
            writes.map(move |(key, value)| (family, key.as_ref(), value.as_ref()))
        })
    }

    /// Bytes of all keys and values.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        u64::try_from(self.bytes).unwrap_or(u64::MAX)
    }

    /// Number of keys written.
    #[must_use]
    pub fn len(&self) -> usize {
        self.writes.iter().map(|writes| writes.by_key.len() + writes.appended.len()).sum()
    }

    /// Whether there is nothing to write.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// How a scan continues after an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Continue with the next key.
    Next,
    /// Continue with the first key at or after this one, which must be greater than the current
    /// one.
    Seek(Vec<u8>),
    /// End the scan.
    Stop,
}

/// Receives the items of a scan.
pub type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> Result<Step, Error> + 'a;

/// An unchanging view of the database.
pub trait View {
    /// The value of a key.
    ///
    /// # Errors
    /// The database failed.
    fn value(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// The value of each of these keys. The default implementation reads them one by one.
    ///
    /// # Errors
    /// The database failed.
    fn values(&self, family: Family, keys: &[&[u8]]) -> Result<Vec<Option<Bytes>>, Error> {
        keys.iter().map(|key| self.value(family, key)).collect()
    }

    /// Visits keys in order, from `start` (inclusive) to `end` (exclusive; `None` for the last
    /// key).
    ///
    /// # Errors
    /// The database failed, or the visitor did.
    fn scan(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Error>;

    /// As [`View::scan`], for keys that are unlikely to be read again soon: they do not displace
    /// others from the database's cache.
    ///
    /// # Errors
    /// As for [`View::scan`].
    fn scan_once(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Error> {
        self.scan(family, start, end, visit)
    }
}

/// A view that lives as long as it is held.
pub type SharedView = Arc<dyn View + Send + Sync>;

/// An ordered database that can be copied and replaced as a whole.
pub trait StateDb: Send + Sync + std::fmt::Debug + 'static {
    /// Writes a batch without syncing it.
    ///
    /// # Errors
    /// The database failed; nothing of the batch is visible.
    fn write(&self, batch: &Batch) -> Result<(), Error>;

    /// Whether a write would have to wait, because the database stalls writes. In that case write
    /// from a thread that may block. The default implementation returns `false`.
    fn is_held_up(&self) -> bool {
        false
    }

    /// A view of everything written so far. It keeps the database open, but blocks no write.
    fn view(&self) -> SharedView;

    /// Makes everything written so far durable.
    ///
    /// # Errors
    /// The database failed; what is durable is unknown.
    fn flush(&self) -> Result<(), Error>;

    /// Makes a durable copy of everything written so far, in a directory that does not exist yet.
    ///
    /// # Errors
    /// The directory exists or cannot be written.
    fn checkpoint(&self, dir: &Path) -> Result<(), Error>;

    /// Replaces the whole contents by a checkpoint directory, provided that `accept` approves it.
    /// The directory is consumed. The result is durable on return; a crash at any point leaves
    /// either the old state or the new one. Existing views keep showing the old one.
    ///
    /// # Errors
    /// The directory is not a checkpoint, was not accepted, or is on another file system; the old
    /// state stays.
    fn replace(
        &self,
        dir: &Path,
        accept: &mut dyn FnMut(&dyn View) -> Result<(), Error>,
    ) -> Result<(), Error>;

    /// Approximate bytes on disk and in buffers.
    ///
    /// # Errors
    /// The database failed.
    fn size(&self) -> Result<u64, Error>;

    /// Bytes of the files of one family, deleted keys included; 0 if the database cannot tell.
    ///
    /// # Errors
    /// The database failed.
    fn family_size(&self, _family: Family) -> Result<u64, Error> {
        Ok(0)
    }

    /// Frees the space of deleted keys; reads and writes continue meanwhile.
    ///
    /// # Errors
    /// The database failed; nothing is lost.
    fn defragment(&self) -> Result<(), Error>;

    /// As [`StateDb::defragment`], but stops soon after `go_on` returns false, with part of the
    /// work done. The default implementation checks `go_on` only once and then does all the work.
    ///
    /// # Errors
    /// As for [`StateDb::defragment`].
    fn defragment_while(&self, go_on: &dyn Fn() -> bool) -> Result<(), Error> {
        if go_on() { self.defragment() } else { Ok(()) }
    }

    /// Approximate bytes that deleted keys still take; 0 if the database cannot tell.
    ///
    /// # Errors
    /// The database failed.
    fn garbage(&self) -> Result<u64, Error> {
        Ok(0)
    }

    /// Frees memory that has seen little use since the last call, which may mean a flush. The default
    /// implementation frees nothing.
    ///
    /// # Errors
    /// As for [`StateDb::flush`].
    fn release_memory(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Fails if a read has met damage, or background work has failed for good. Cheap. The default
    /// implementation never fails.
    ///
    /// # Errors
    /// That failure.
    fn check(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Verifies about this many bytes, and returns where to continue; `None` at the end. The default
    /// implementation reads them through a view.
    ///
    /// # Errors
    /// The database is damaged or has failed.
    fn scrub(&self, mut from: ScrubPosition, bytes: usize) -> Result<Option<ScrubPosition>, Error> {
        let view = self.view();
        let has_more = from
            .read_keys(bytes, |family, start, visit| view.scan_once(family, start, None, visit))?;
        Ok(has_more.then_some(from))
    }

    /// Records for the next start that the state differs from that of the other members. The default
    /// implementation records nothing.
    ///
    /// # Errors
    /// The record cannot be written.
    fn mark_diverged(&self, _reason: &str) -> Result<(), Error> {
        Ok(())
    }

    /// Verifies all data of a copy from [`StateDb::checkpoint`]. Damage in it counts as damage of
    /// this database. The default implementation verifies nothing.
    ///
    /// # Errors
    /// The copy is damaged or cannot be read.
    fn verify_checkpoint(&self, _dir: &Path) -> Result<(), Error> {
        Ok(())
    }
}

/// [`View::values`] for a view on top of another: `read` gets the keys that are not `known`.
pub(crate) fn read_missing(
    keys: &[&[u8]],
    known: impl Fn(&[u8]) -> Option<Option<Bytes>>,
    read: impl FnOnce(&[&[u8]]) -> Result<Vec<Option<Bytes>>, Error>,
) -> Result<Vec<Option<Bytes>>, Error> {
    let known: Vec<_> = keys.iter().map(|key| known(key)).collect();
    let missing =
        keys.iter().zip(&known).filter_map(|(key, known)| known.is_none().then_some(*key));
    let mut read = read(&missing.collect::<Vec<_>>())?.into_iter();
    Ok(known.into_iter().map(|known| known.or_else(|| read.next()).flatten()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_are_listed_in_index_order() {
        let places: Vec<usize> = Family::ALL.into_iter().map(Family::index).collect();
        assert_eq!(places, (0..Family::ALL.len()).collect::<Vec<_>>());
    }

    #[test]
    fn bytes_are_those_of_the_last_write_on_each_key() {
        let mut batch = Batch::default();
        let mut expect = |write: &dyn Fn(&mut Batch), bytes| {
            write(&mut batch);
            assert_eq!(batch.bytes(), bytes);
        };
        expect(&|batch| batch.put(Family::Cur, "key", "long value"), 13);
        expect(&|batch| batch.put(Family::Cur, "key", "value"), 8);
        expect(&|batch| batch.put(Family::Rev, "key", ""), 11);
        expect(&|batch| batch.delete(Family::Cur, "key"), 6);
        expect(&|batch| batch.delete(Family::Cur, "other"), 11);
        expect(&|batch| batch.append(Family::Idx, "new", Some("value".into())), 19);
        expect(&|batch| batch.clear(Family::Cur), 11);
    }
}
