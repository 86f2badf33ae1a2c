//! Builds an index again whose entries were written with another type of key.
//!
//! Invariant: such an index is marked as dropped before a command of this release reads or writes it.

use super::keyed::sample;
use super::{Catalog, DeclaredIndex, Phase};
use crate::apply::{Registered, guard};
use crate::draft::Draft;
use crate::readiness::{SchemaStatus, read_keys};
use crate::source::Source;
use crate::span::Direction;
use crate::wire::{Kind, Outcome};
use quorate_codec::shape::SAMPLE_KEYS;
use quorate_seams::Clock;
use quorate_store::{Error as StoreError, RangeRequest, Store};
use std::time::Duration;

/// How long queries rely on a sample of an index that has no shape.
const TRUST_INTERVAL: Duration = Duration::from_secs(10);

impl Catalog {
    /// Records the shape of an index that is in use, or has it built again. Returns whether the catalog has changed.
    pub(super) fn reshape(&mut self, draft: &Draft<'_>, index: &DeclaredIndex) -> bool {
        let Some(record) = self.indexes.get_mut(&index.path) else { return false };
        let stored = record.shape.as_deref().map(str::as_bytes);
        if record.phase == Phase::Dropping || stored.is_some_and(|it| index.key_type.is_current(it))
        {
            return false;
        }
        if has_own_entries(draft, index)
            && let Ok(shape) = index.key_type.admit_checked(stored)
        {
            let has_changed = record.shape.as_ref() != Some(&shape);
            record.shape = Some(shape);
            return has_changed;
        }
        record.phase = Phase::Dropping;
        record.unique = !index.is_unique;
        if draft.overlay.scan(&index.entries.all(), Direction::Ascending, 1).is_empty() {
            self.indexes.remove(&index.path);
        }
        self.reshaped.insert(index.path.clone());
        true
    }

    /// The same without what only describes the types of a release.
    pub(crate) fn without_shapes(mut self) -> Self {
        for record in self.indexes.values_mut() {
            record.shape = None;
        }
        self
    }
}

impl SchemaStatus {
    /// Fails if an index has no shape, and its entries at this revision are not what this release computes. That is so until a
    /// leader of a release after 0.4.0 has looked at it.
    pub(crate) async fn check_entries(
        &self,
        machine: &Registered,
        index: &DeclaredIndex,
        store: &dyn Store,
        clock: &dyn Clock,
    ) -> Result<Result<(), Outcome>, StoreError> {
        if self.catalog.indexes.get(&index.path).is_none_or(|record| record.shape.is_some()) {
            return Ok(Ok(()));
        }
        let now = clock.now();
        if index.trusted_until.lock().is_some_and(|until| now < until) {
            return Ok(Ok(()));
        }
        let pin = |request: RangeRequest| request.at(self.revision).serializable();
        for direction in [Direction::Ascending, Direction::Descending] {
            let request = pin(direction.request(&index.entries.all()).limit(SAMPLE_KEYS));
            let entries = store.range(request).await?.kvs;
            let keys: Vec<_> = entries.iter().map(|entry| index.row_key(&entry.value)).collect();
            let requests = keys.iter().map(|key| pin(RangeRequest::key(key.clone()))).collect();
            let rows = match read_keys(store, requests).await {
                Ok((_, rows)) => rows,
                // A row that cannot be decrypted tells nothing.
                Err(StoreError::Invalid { .. }) => continue,
                Err(error) => return Err(error),
            };
            for ((entry, key), row) in entries.iter().zip(&keys).zip(rows) {
                if row.is_some_and(|row| is_foreign(machine, index, &entry.key, key, &row)) {
                    let reason = format!(
                        "{} is built again once this release leads, because its keys have another type",
                        index.id
                    );
                    return Ok(Err(Outcome::new(Kind::NotReady, reason)));
                }
            }
        }
        *index.trusted_until.lock() = Some(now + TRUST_INTERVAL);
        Ok(Ok(()))
    }
}

/// Whether this release computes a sample of the entries from their rows. That tells more than decoding them.
fn has_own_entries(draft: &Draft<'_>, index: &DeclaredIndex) -> bool {
    !sample(&draft.overlay, &index.entries.all()).any(|(entry, value)| {
        let key = index.row_key(&value);
        let row = draft.overlay.get(&key);
        row.is_some_and(|row| is_foreign(draft.machine, index, &entry, &key, &row))
    })
}

/// Whether this release gives a row other entries than this one. A row that it cannot read tells nothing.
fn is_foreign(
    machine: &Registered,
    index: &DeclaredIndex,
    entry: &[u8],
    key: &[u8],
    row: &[u8],
) -> bool {
    let computed = guard(machine.name).run(|| index.entry_keys(key, row));
    matches!(computed, Ok(Ok(entries)) if !entries.contains(entry))
}
