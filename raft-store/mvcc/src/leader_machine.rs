//! Machines whose commands run beside other writes, and the state that they see on the leader.

#[cfg(test)]
mod tests;

use crate::Error;
use crate::gaps::{Gaps, successor};
use crate::index::LATEST;
use crate::layout::Head;
use crate::read::Keyspace;
use crate::write_id::MACHINE_PREFIX;
use bytes::Bytes;
use quorate_store::{Error as Refusal, KeyRange};
use quorate_types::Revision;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

/// New values by key; `None` deletes.
pub(crate) type Writes = BTreeMap<Bytes, Option<Bytes>>;

/// A [`crate::Machine`] that keeps to keys of its own, see [`LeaderView`]. In return, its commands run
/// on top of the effects that are still in flight, and no other write waits for them.
pub trait LeaderMachine {
    /// Decides the effects of a command. If the state has changed by the time that they are
    /// committed, they are discarded with the answer, and the command runs again.
    ///
    /// # Errors
    /// The refusal that the caller gets. The command has no effect.
    fn evaluate(&self, state: &LeaderView<'_>, command: &[u8]) -> Result<Evaluation, Refusal>;
}

/// What a [`LeaderMachine`] has decided.
#[derive(Clone, Debug)]
pub struct Evaluation {
    pub(crate) writes: Vec<(Bytes, Option<Bytes>)>,
    pub(crate) answer: Bytes,
    pub(crate) needs_room: bool,
    pub(crate) unversioned: Option<Bytes>,
}

impl Evaluation {
    /// The response to the caller, and the new value of each key, where `None` deletes. The writes
    /// have the rules and limits of a transaction.
    #[must_use]
    pub fn new(answer: Bytes, writes: Vec<(Bytes, Option<Bytes>)>) -> Self {
        Self { writes, answer, needs_room: true, unversioned: None }
    }

    /// States that nobody needs the earlier values of the keys with this prefix. A put to one of them may then be left out
    /// if a later command, which is applied in any case with this one, puts the key again.
    #[doc(hidden)]
    #[must_use]
    pub fn with_unversioned(self, prefix: Bytes) -> Self {
        Self { unversioned: Some(prefix), ..self }
    }

    /// States that the writes add next to nothing, so that a [full](LeaderView::is_full) store takes them.
    #[must_use]
    pub fn without_growth(self) -> Self {
        Self { needs_room: false, ..self }
    }
}

/// The keys that begin with `/quorate/machine`, as they will be once the effects in flight are applied.
///
/// A read that fails, or is for a range of other keys, finds nothing. The command then fails with that
/// error, whatever the machine returns.
pub struct LeaderView<'a> {
    pub(crate) applied: Keyspace<'a>,
    /// The writes of earlier batches that are not applied, oldest first.
    pub(crate) in_flight: &'a [&'a Writes],
    /// The writes of the earlier commands of this batch.
    pub(crate) batch: &'a Writes,
    pub(crate) gaps: &'a Gaps,
    pub(crate) revision: Revision,
    pub(crate) is_full: bool,
    /// Whether the state takes this many bytes or more.
    pub(crate) exceeds: &'a dyn Fn(u64) -> Result<bool, Error>,
    pub(crate) failure: OnceCell<Refusal>,
    /// The other keys that the command has read, with the revisions of their last changes.
    pub(crate) reads: &'a RefCell<BTreeMap<Bytes, Revision>>,
    /// The create revisions that the command has read.
    pub(crate) creations: &'a RefCell<BTreeMap<Bytes, Revision>>,
}

impl LeaderView<'_> {
    /// The value of a key, which may be any key of the store.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<Bytes> {
        if !key.starts_with(MACHINE_PREFIX.as_bytes()) {
            return self.get_other(key);
        }
        self.read(key, || {
            if let Some(written) = self.pending(key) {
                return Ok(written.clone());
            }
            Ok(match self.applied.index.get_with_value(key) {
                Some((_, Some(value))) => Some(Bytes::copy_from_slice(value)),
                Some((head, None)) => Some(self.applied.in_history(head)?.value),
                None => None,
            })
        })
    }

    /// The first keys with a prefix and their values, at most `limit`.
    #[must_use]
    pub fn first(&self, prefix: &[u8], limit: usize) -> Vec<(Bytes, Bytes)> {
        let range = KeyRange::prefix(Bytes::copy_from_slice(prefix));
        self.first_in(range.start().clone()..range.end().unwrap_or_default(), limit)
    }

    /// The first keys of a range and their values, at most `limit`.
    #[must_use]
    pub fn first_in(&self, range: Range<Bytes>, limit: usize) -> Vec<(Bytes, Bytes)> {
        self.read(&range.start.clone(), || self.scan(range, false, limit))
    }

    /// The last keys of a range and their values, at most `limit`, in descending order.
    #[must_use]
    pub fn last_in(&self, range: Range<Bytes>, limit: usize) -> Vec<(Bytes, Bytes)> {
        self.read(&range.start.clone(), || self.scan(range, true, limit))
    }

    /// The create revision of any key in the applied state, or [`Revision::NONE`]. If the key is
    /// deleted or created before the command's effects are applied, the command runs again.
    #[must_use]
    pub fn create_revision(&self, key: &[u8]) -> Revision {
        let revision = created(self.applied.index.get(key));
        self.creations.borrow_mut().insert(Bytes::copy_from_slice(key), revision);
        revision
    }

    /// The revision of the last change of a machine's key; [`LeaderView::min_revision`] if that is not applied yet.
    #[doc(hidden)]
    #[must_use]
    pub fn mod_revision(&self, key: &[u8]) -> Revision {
        self.read(key, || {
            let is_pending = self.pending(key).is_some();
            Ok(if is_pending { self.revision } else { modified(self.applied.index.get(key)) })
        })
    }

    /// A revision that the store will have reached before the command's effects are applied.
    #[must_use]
    pub fn min_revision(&self) -> Revision {
        self.revision
    }

    /// Whether the store has reached its quota. It then refuses a command that puts a key, unless
    /// that is marked with [`Evaluation::without_growth`].
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Whether the leader's state takes this many bytes or more.
    #[doc(hidden)]
    #[must_use]
    pub fn exceeds(&self, bytes: u64) -> bool {
        self.or_fail((self.exceeds)(bytes).map_err(Refusal::from))
    }

    /// Reads the applied value. The command's effects are applied only if it is still the latest then.
    fn get_other(&self, key: &[u8]) -> Option<Bytes> {
        let head = self.applied.index.get(key);
        self.reads.borrow_mut().insert(Bytes::copy_from_slice(key), modified(head));
        let found = self.applied.value(key, head?);
        self.or_fail(found.map(Some).map_err(Refusal::from))
    }

    fn scan(
        &self,
        mut range: Range<Bytes>,
        descending: bool,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, Error> {
        if !range.end.starts_with(MACHINE_PREFIX.as_bytes()) {
            range.end = range.end.min(KeyRange::prefix(MACHINE_PREFIX).end().unwrap_or_default());
        }
        let mut found = Vec::new();
        while found.len() < limit && !range.is_empty() {
            let Some((key, value)) = self.nearest_pending(&range, descending) else {
                self.walk(range, descending, limit, &mut found)?;
                break;
            };
            let after = successor(key);
            let nearer = if descending {
                after.clone()..range.end.clone()
            } else {
                range.start.clone()..key.clone()
            };
            let before = found.len();
            self.walk(nearer, descending, limit, &mut found)?;
            if found.len() == limit {
                break;
            }
            // From the last key that was found up to and including the pending one.
            let last = found[before..].last().map(|(key, _)| key);
            let mut passed = if descending {
                key.clone()..last.unwrap_or(&range.end).clone()
            } else {
                last.map_or_else(|| range.start.clone(), |last| successor(last))..after
            };
            match value {
                Some(value) => found.push((key.clone(), value.clone())),
                None => passed = self.gaps.add(passed),
            }
            if descending {
                range.end = passed.start;
            } else {
                range.start = passed.end;
            }
        }
        Ok(found)
    }

    /// Adds the applied keys of a range until `found` has `limit`, in one walk of the tree.
    fn walk(
        &self,
        range: Range<Bytes>,
        descending: bool,
        limit: usize,
        found: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<(), Error> {
        if range.is_empty() {
            return Ok(());
        }
        let span = KeyRange::Span(range.start, range.end);
        let mut scan = self.applied.index.scan(&span, LATEST);
        scan.descending = descending;
        let mut result = Ok(());
        scan.visit(|next| {
            let value = self.applied.value_of(&next);
            result = value.map(|value| found.push((next.key.to_vec().into(), value)));
            result.is_ok() && found.len() < limit
        });
        result
    }

    /// The first or last key of a range that has a pending write, and the newest such write.
    fn nearest_pending(
        &self,
        range: &Range<Bytes>,
        descending: bool,
    ) -> Option<(&Bytes, &Option<Bytes>)> {
        let nearest = self.layers().filter_map(|writes| {
            let mut within = writes.range::<Bytes, _>(&range.start..&range.end);
            if descending { within.next_back() } else { within.next() }
        });
        // Among equal keys `min_by` takes the first, which is the newest write.
        nearest.min_by(|a, b| if descending { b.0.cmp(a.0) } else { a.0.cmp(b.0) })
    }

    /// All writes that are not applied, newest first.
    fn layers(&self) -> impl Iterator<Item = &Writes> {
        std::iter::once(self.batch).chain(self.in_flight.iter().rev().copied())
    }

    fn pending(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        self.layers().find_map(|writes| writes.get(key))
    }

    fn read<T: Default>(&self, key: &[u8], read: impl FnOnce() -> Result<T, Error>) -> T {
        let found = if key.starts_with(MACHINE_PREFIX.as_bytes()) {
            read().map_err(Refusal::from)
        } else {
            let key = String::from_utf8_lossy(key);
            let reason = format!("a machine reads {key:?}, which is not below {MACHINE_PREFIX}");
            Err(Refusal::Invalid { reason })
        };
        self.or_fail(found)
    }

    fn or_fail<T: Default>(&self, found: Result<T, Refusal>) -> T {
        found.unwrap_or_else(|failure| {
            self.failure.get_or_init(|| failure);
            T::default()
        })
    }
}

/// The revision of the last change of a key that may not exist.
pub(crate) fn modified(head: Option<Head>) -> Revision {
    head.map_or(Revision::NONE, |head| head.change.main)
}

/// The create revision of a key that may not exist.
pub(crate) fn created(head: Option<Head>) -> Revision {
    head.map_or(Revision::NONE, |head| head.created)
}

impl fmt::Debug for LeaderView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LeaderView").field("revision", &self.revision).finish_non_exhaustive()
    }
}
