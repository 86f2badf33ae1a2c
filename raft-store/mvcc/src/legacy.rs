//! The families `cur` and `idx`, which releases up to cluster version 4 read in place of
//! [`crate::index`].
//!
//! This release never reads them. It writes them as those releases do for as long as one of them may
//! get the state: as a snapshot, as a backup, or by a downgrade. The batch that raises the cluster
//! version clears both, so after a crash there are either all of them or the new version.

pub(crate) mod names;

use crate::db::meta::Meta;
use crate::db::{Batch, Family};
use crate::layout::{Change, Head};
use crate::{Error, Mvcc};
use bytes::{BufMut, Bytes};

pub(crate) const FAMILIES: [Family; 2] = [Family::Cur, Family::Idx];

/// Whether a state has these families.
pub(crate) fn is_kept(meta: &Meta) -> bool {
    meta.version < 5
}

/// Records a change, which the history stores as `stored`. `before` is the last one of its key, if
/// that existed.
pub(crate) fn record(
    batch: &mut Batch,
    key: &Bytes,
    (before, head): (Option<Head>, Head),
    stored: &[u8],
) {
    let mut pointer = vec![u8::from(head.tombstone)];
    if let Some(before) = before {
        pointer.put_i64(before.change.main.0);
        pointer.put_u64(before.change.sub);
    }
    batch.put(Family::Idx, idx_key(key, head.change), pointer);
    if head.tombstone {
        batch.delete(Family::Cur, key.clone());
    } else if !key.is_empty() {
        batch.put(Family::Cur, key.clone(), [&head.change.sub.to_be_bytes(), stored].concat());
    }
}

/// Records that a change was removed from the history.
pub(crate) fn forget(batch: &mut Batch, key: &[u8], change: Change) {
    batch.delete(Family::Idx, idx_key(key, change));
}

/// The user key, escaped and terminated so that the order is kept (0 becomes 0 ff, the end is 0 1),
/// then the inverted position: newest first.
fn idx_key(key: &[u8], change: Change) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(key.len() + 18);
    for byte in key {
        bytes.push(*byte);
        if *byte == 0 {
            bytes.push(0xff);
        }
    }
    bytes.put_slice(&[0, 1]);
    bytes.put_i64(i64::MAX - change.main.0);
    bytes.put_u64(u64::MAX - change.sub);
    bytes
}

/// Bytes that the files of a family without keys may take.
const EMPTY_FAMILY_BYTES: u64 = 16 * 1024;

impl Mvcc {
    /// Whether files still hold the copies that only earlier releases needed. [`Mvcc::defragment`]
    /// removes them.
    ///
    /// # Errors
    /// The database failed.
    pub fn has_legacy_files(&self) -> Result<bool, Error> {
        if is_kept(&self.now().meta) {
            return Ok(false);
        }
        let [cur, idx] = FAMILIES.map(|family| self.db().family_size(family));
        Ok(cur?.max(idx?) > EMPTY_FAMILY_BYTES)
    }
}
