//! Exporting the whole state from one view of the database.

use crate::db::{self, Family, Step, View};
use crate::layout::{
    Change, decode_kv, decode_lease, parse_lease_key, parse_rev_key, prefix_bounds, rev_start,
};
use crate::meta::Meta;
use crate::read::is_last;
use crate::{Alarm, Applied, Error, Mvcc, StoredLease};
use bytes::Bytes;
use quorate_types::Revision;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// Most keys changed by the compacted revision that are kept in memory; with more, each key is
/// looked up.
const MAX_CACHED_KEYS: usize = 100_000;

/// Receives the revision key and the key-value message of a change, and decides whether to
/// continue.
pub(crate) type VisitChange<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// The state at one moment.
pub struct History<'a> {
    pub(super) view: &'a dyn View,
    meta: Meta,
}

impl std::fmt::Debug for History<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("History").field("meta", &self.meta).finish_non_exhaustive()
    }
}

impl Mvcc {
    /// Calls `visit` with the current state, which can be read several times. Entries applied
    /// meanwhile are not visible in it.
    ///
    /// # Errors
    /// The database failed, or `visit` did.
    pub fn history<T>(
        &self,
        visit: impl FnOnce(&History<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        db::read(self.db(), |view| visit(&History { view, meta: Meta::load(view)? }))
    }
}

impl History<'_> {
    /// How far the log had been applied.
    #[must_use]
    pub fn applied(&self) -> &Applied {
        &self.meta.applied
    }

    /// The revision of the last change.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.meta.revision
    }

    /// The compacted revision; [`Revision::NONE`] before the first compaction.
    #[must_use]
    pub fn compacted(&self) -> Revision {
        self.meta.compacted
    }

    /// The raised alarms, sorted.
    pub fn alarms(&self) -> impl Iterator<Item = &Alarm> {
        self.meta.alarms.iter()
    }

    /// All leases, sorted by id.
    ///
    /// # Errors
    /// The database failed.
    pub fn leases(&self) -> Result<Vec<StoredLease>, Error> {
        let mut leases = Vec::new();
        let (start, end) = prefix_bounds(b"l".to_vec());
        self.view.scan(Family::Lease, &start, end.as_deref(), &mut |key, value| {
            leases.push(decode_lease(parse_lease_key(key)?, value, key)?);
            Ok(Step::Next)
        })?;
        Ok(leases)
    }

    /// Visits every change that etcd would hold, in order: its revision key and its key-value
    /// message. Up to the compacted revision, these are the last changes of the keys that were live
    /// then.
    ///
    /// # Errors
    /// The database failed.
    pub fn changes(&self, visit: &mut VisitChange<'_>) -> Result<(), Error> {
        let changed = self.changed_at_compaction()?;
        self.view.scan(Family::Rev, &[], None, &mut |bytes, value| {
            let (change, tombstone) = parse_rev_key(bytes)?;
            if !self.counts(change, tombstone, bytes, value, changed.as_ref())? {
                return Ok(Step::Next);
            }
            Ok(match visit(bytes, value) {
                ControlFlow::Continue(()) => Step::Next,
                ControlFlow::Break(()) => Step::Stop,
            })
        })
    }

    fn counts(
        &self,
        change: Change,
        tombstone: bool,
        bytes: &[u8],
        value: &[u8],
        changed: Option<&BTreeSet<Bytes>>,
    ) -> Result<bool, Error> {
        let compacted = self.meta.compacted;
        if change.main > compacted {
            return Ok(true);
        }
        if tombstone {
            return Ok(false);
        }
        let key = || Ok::<_, Error>(decode_kv(Bytes::copy_from_slice(value), bytes)?.key);
        match changed {
            Some(changed) if change.main < compacted => {
                Ok(changed.is_empty() || !changed.contains(&key()?))
            }
            _ => is_last(self.view, &key()?, change, compacted),
        }
    }

    /// The keys changed by the compacted revision, if the sweep has finished. It has left at most
    /// one older change per key, so exactly these keys may have an older change that does not
    /// count. `None` if the sweep is not finished or there are too many keys.
    fn changed_at_compaction(&self) -> Result<Option<BTreeSet<Bytes>>, Error> {
        let compacted = self.meta.compacted;
        if !self.meta.is_swept() {
            return Ok(None);
        }
        let mut keys = BTreeSet::new();
        let (start, end) = (rev_start(compacted), rev_start(compacted.next()));
        self.view.scan(Family::Rev, &start, Some(&end), &mut |bytes, value| {
            keys.insert(decode_kv(Bytes::copy_from_slice(value), bytes)?.key);
            Ok(if keys.len() > MAX_CACHED_KEYS { Step::Stop } else { Step::Next })
        })?;
        Ok((keys.len() <= MAX_CACHED_KEYS).then_some(keys))
    }
}
