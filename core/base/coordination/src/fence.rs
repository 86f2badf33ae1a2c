//! The condition under which an owner may write.

use bytes::Bytes;
use quorate_store::{Compare, CompareOp, CompareTarget, KeyRange, Txn};
use quorate_types::Revision;

/// A key of the store and the value that it has while somebody owns something. A write that carries the fence is refused once
/// the key has another value or is gone, however long the write was delayed.
///
/// The key must never get the same value again, so include an epoch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Fence {
    key: Bytes,
    value: Bytes,
    subject: Option<(Bytes, Revision)>,
}

impl Fence {
    /// The fence that holds while `key` has `value`.
    pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { key: key.into(), value: value.into(), subject: None }
    }

    /// Names the key that is owned, and its create revision. The fence then also ends when that key
    /// is deleted, and does not hold for a key that is created in its place.
    #[must_use]
    pub fn with_subject(self, key: impl Into<Bytes>, created: Revision) -> Self {
        Self { subject: Some((key.into(), created)), ..self }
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

    /// The key that is owned, and the create revision that it must have.
    #[must_use]
    pub fn subject(&self) -> Option<(&[u8], Revision)> {
        self.subject.as_ref().map(|(key, created)| (&key[..], *created))
    }

    /// Adds the fence to the conditions of a transaction.
    #[must_use]
    pub fn guard(&self, mut txn: Txn) -> Txn {
        txn.compares.push(equal(&self.key, CompareTarget::Value(self.value.clone())));
        if let Some((key, created)) = &self.subject {
            txn.compares.push(equal(key, CompareTarget::CreateRevision(*created)));
        }
        txn
    }
}

impl From<&Self> for Fence {
    fn from(fence: &Self) -> Self {
        fence.clone()
    }
}

fn equal(key: &Bytes, target: CompareTarget) -> Compare {
    Compare { range: KeyRange::Key(key.clone()), op: CompareOp::Equal, target }
}
