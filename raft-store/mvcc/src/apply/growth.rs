//! Estimates by how much a transaction would grow the state, for the admission check.
//!
//! This runs before a transaction is proposed. Other entries may be applied before it, so the
//! result is not part of the replicated state, and nothing here runs when an entry is applied.

use super::txn::{Chosen, ChosenOp, choose};
use crate::Error;
use crate::index::{Index, LATEST};
use crate::layout::size;
use crate::read::Keyspace;
use quorate_store::{PutOp, Txn};

/// By how much a transaction would grow the keys at their current values; history is not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Growth {
    /// Number of keys that do not exist yet.
    pub new_keys: u64,
    /// Bytes of keys and values that are written.
    pub added: u64,
    /// Bytes of keys and values that are replaced or deleted.
    pub removed: u64,
}

impl Growth {
    /// Bytes by which the keys would grow; 0 if they would shrink.
    #[must_use]
    pub fn net(&self) -> u64 {
        self.added.saturating_sub(self.removed)
    }

    fn put(&mut self, index: &Index, put: &PutOp) {
        let before = index.get(&put.key);
        self.new_keys += u64::from(before.is_none());
        if before.is_none() || !put.ignore_value {
            self.added += size(&put.key, &put.value);
            self.removed += before.map_or(0, |before| before.size(&put.key));
        }
    }

    fn all(&mut self, index: &Index, txn: &Chosen) {
        for op in &txn.ops {
            match op {
                ChosenOp::Range(_) => {}
                ChosenOp::Put(put) => self.put(index, put),
                ChosenOp::Txn(nested) => self.all(index, nested),
                ChosenOp::Delete { range, .. } => index.scan(range, LATEST).visit(|found| {
                    self.removed += crate::read::bytes(&found, false) as u64;
                    true
                }),
            }
        }
    }
}

/// The growth caused by the branch that would run now.
pub(crate) fn growth(keyspace: Keyspace<'_>, txn: Txn) -> Result<Growth, Error> {
    let mut growth = Growth::default();
    growth.all(keyspace.index, &choose(keyspace, txn)?);
    Ok(growth)
}
