//! Estimates by how much a transaction would grow the state, for the admission check.
//!
//! This runs before a transaction is proposed. Other entries may be applied before it, so the
//! result is not part of the replicated state, and nothing here runs when an entry is applied.

use super::txn::{Chosen, ChosenOp, choose};
use crate::db::{Step, View};
use crate::layout::size;
use crate::{Error, read};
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

    fn put(&mut self, view: &dyn View, put: &PutOp) -> Result<(), Error> {
        let before = read::current(view, &put.key)?;
        let Some(before) = before else {
            self.new_keys += 1;
            self.added += size(&put.key, &put.value);
            return Ok(());
        };
        if !put.ignore_value {
            self.added += size(&put.key, &put.value);
            self.removed += size(&before.kv.key, &before.kv.value);
        }
        Ok(())
    }

    fn all(&mut self, view: &dyn View, txn: &Chosen) -> Result<(), Error> {
        for op in &txn.ops {
            match op {
                ChosenOp::Range(_) => {}
                ChosenOp::Put(put) => self.put(view, put)?,
                ChosenOp::Txn(nested) => self.all(view, nested)?,
                ChosenOp::Delete { range, .. } => {
                    read::visit_currents(view, range, |found| {
                        self.removed += size(&found.kv.key, &found.kv.value);
                        Step::Next
                    })?;
                }
            }
        }
        Ok(())
    }
}

/// The growth caused by the branch that would run now.
pub(crate) fn growth(view: &dyn View, txn: Txn) -> Result<Growth, Error> {
    let mut growth = Growth::default();
    growth.all(view, &choose(view, txn)?)?;
    Ok(growth)
}
