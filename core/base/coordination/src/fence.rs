//! The condition under which an owner may write.

use bytes::Bytes;
use quorate_store::{Compare, CompareOp, CompareTarget, KeyRange};

/// A key of the store and the value that it has while somebody owns something. A write that carries the fence is refused once
/// the key has another value or is gone, however long the write was delayed.
///
/// The key must never get the same value again, so include an epoch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Fence {
    key: Bytes,
    value: Bytes,
}

impl Fence {
    /// The fence that holds while `key` has `value`.
    pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { key: key.into(), value: value.into() }
    }

    /// The key in the store.
    #[must_use]
    pub fn key(&self) -> &Bytes {
        &self.key
    }

    /// The value that the key must have.
    #[must_use]
    pub fn value(&self) -> &Bytes {
        &self.value
    }

    /// The fence as a condition of a transaction.
    #[must_use]
    pub fn compare(&self) -> Compare {
        Compare {
            range: KeyRange::Key(self.key.clone()),
            op: CompareOp::Equal,
            target: CompareTarget::Value(self.value.clone()),
        }
    }
}

impl From<&Self> for Fence {
    fn from(fence: &Self) -> Self {
        fence.clone()
    }
}
