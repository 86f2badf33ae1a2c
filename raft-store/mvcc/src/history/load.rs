//! Importing a whole state from another source.

use crate::db::meta::Meta;
use crate::db::{Batch, Family};
use crate::index::Index;
use crate::layout::{
    Change, attachment_key, decode_head, decode_kv, encode_lease, lease_key, parse_rev_key,
};
use crate::{LoadError, Mvcc, StoredLease, supported_version};
use bytes::Bytes;
use quorate_types::{LeaseId, Revision};
use std::collections::BTreeSet;

/// Bytes of changes that are written at once.
const CHUNK_BYTES: u64 = 4 * 1024 * 1024;

/// Counts of what was imported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Loaded {
    /// Number of changes.
    pub changes: u64,
    /// Number of leases.
    pub leases: u64,
    /// The store's revision afterwards.
    pub revision: Revision,
}

/// A state that is being imported: first the leases, then the changes in order, then
/// [`Loader::finish`]. The state gets the cluster version [`supported_version`].
#[derive(Debug)]
pub struct Loader<'a> {
    pub(super) state: &'a Mvcc,
    leases: BTreeSet<LeaseId>,
    pub(super) last: Option<Change>,
    pending: Batch,
    pub(super) index: Index,
    pub(super) meta: Meta,
    loaded: Loaded,
}

impl Mvcc {
    /// Starts to import a state. Apply no entries meanwhile, and discard the state if the import
    /// does not finish.
    ///
    /// # Errors
    /// [`LoadError::NotEmpty`].
    pub fn load(&self) -> Result<Loader<'_>, LoadError> {
        if self.revision() > Revision(1) || self.applied().index.is_some() {
            return Err(LoadError::NotEmpty);
        }
        let mut meta = Meta::default();
        meta.begin_version(supported_version());
        Ok(Loader {
            state: self,
            leases: BTreeSet::new(),
            last: None,
            pending: Batch::default(),
            index: Index::default(),
            meta,
            loaded: Loaded { revision: Revision(1), ..Loaded::default() },
        })
    }
}

impl Loader<'_> {
    /// Imports a lease.
    ///
    /// # Errors
    /// The id is zero or was imported before, or the TTL is not positive.
    pub fn lease(&mut self, lease: StoredLease) -> Result<(), LoadError> {
        let refused = |reason| Err(LoadError::Lease { id: lease.id, reason });
        if lease.id == LeaseId::NONE {
            return refused("its id is zero");
        }
        if lease.ttl_seconds <= 0 || lease.remaining_seconds < 0 {
            return refused("its time to live is not positive");
        }
        if !self.leases.insert(lease.id) {
            return refused("its id occurs twice");
        }
        let mut batch = Batch::default();
        batch.put(Family::Lease, lease_key(lease.id), encode_lease(lease));
        self.state.db().write(&batch)?;
        self.loaded.leases += 1;
        Ok(())
    }

    /// Imports a change: etcd's revision key and key-value message.
    ///
    /// # Errors
    /// The change is invalid or does not follow the previous one.
    pub fn change(&mut self, key: &[u8], value: &[u8]) -> Result<(), LoadError> {
        let refused = |reason| Err(LoadError::Change { key: key.to_vec(), reason });
        let Ok((change, _)) = parse_rev_key(key) else {
            return refused("not a valid revision key");
        };
        if change.main <= Revision::NONE || change.main.0 == i64::MAX {
            return refused("its revision is out of range");
        }
        if self.last.is_some_and(|last| last >= change) {
            return refused("it is not newer than the change before it");
        }
        let stored = Bytes::copy_from_slice(value);
        let (Ok(kv), Ok((_, head))) = (decode_kv(stored.clone(), key), decode_head(key, value))
        else {
            return refused("its value is not a valid key-value message");
        };
        if !head.tombstone && !kv.key.is_empty() && kv.mod_revision != change.main {
            return refused("its value contains a different revision");
        }
        self.last = Some(change);
        let before = self.index.get(&kv.key);
        if let Some(before) = before.filter(|before| before.lease != LeaseId::NONE) {
            self.pending.delete(Family::Lease, attachment_key(before.lease, &kv.key));
        }
        if !head.tombstone && self.leases.contains(&head.lease) {
            self.pending.put(Family::Lease, attachment_key(head.lease, &kv.key), Bytes::new());
        }
        self.pending.append(Family::Rev, key.to_vec(), Some(stored));
        self.index.push(&kv.key, head, &kv.value);
        self.loaded.changes += 1;
        if self.pending.bytes() >= CHUNK_BYTES { self.write() } else { Ok(()) }
    }

    /// Completes the import. `finished` is the revision of the last finished compaction, `begun`
    /// that of one that was started and whose sweep continues here; [`Revision::NONE`] for none.
    ///
    /// # Errors
    /// The database failed.
    pub fn finish(mut self, finished: Revision, begun: Revision) -> Result<Loaded, LoadError> {
        self.write()?;
        let compacted = finished.max(begun).max(Revision::NONE);
        let last = self.last.map_or(Revision(1), |last| last.main);
        self.loaded.revision = last.max(compacted);
        let meta = Meta { revision: self.loaded.revision, compacted, ..self.meta };
        self.index.exempt(None);
        self.state.begin_at(meta, self.index)?;
        Ok(self.loaded)
    }

    pub(super) fn write(&mut self) -> Result<(), LoadError> {
        Ok(self.state.db().write(&std::mem::take(&mut self.pending))?)
    }
}
