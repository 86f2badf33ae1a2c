//! Exporting the whole state from one view of the database.

use crate::db::meta::Meta;
use crate::db::{Family, Step, View};
use crate::index::Index;
use crate::layout::{decode_head, decode_lease, parse_lease_key, parse_rev_key, prefix_bounds};
use crate::{Alarm, Applied, Error, Mvcc, StoredLease};
use quorate_types::Revision;
use std::ops::ControlFlow;

/// Receives the revision key and the key-value message of a change, and decides whether to
/// continue.
pub(crate) type VisitChange<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// The state at one moment.
pub struct History<'a> {
    pub(super) view: &'a dyn View,
    index: &'a Index,
    meta: &'a Meta,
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
        let now = self.now();
        visit(&History { view: &*now.view, index: &now.index, meta: &now.meta })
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
        let compacted = self.meta.compacted;
        self.view.scan_once(Family::Rev, &[], None, &mut |bytes, value| {
            if parse_rev_key(bytes)?.0.main <= compacted {
                let (key, head) = decode_head(bytes, value)?;
                if !self.index.is_live(key, head, compacted) {
                    return Ok(Step::Next);
                }
            }
            Ok(match visit(bytes, value) {
                ControlFlow::Continue(()) => Step::Next,
                ControlFlow::Break(()) => Step::Stop,
            })
        })
    }
}
