//! The store as the application gets it: its writes cannot reach the runtime's own keys.

use async_trait::async_trait;
use quorate_store::{Error, KeyRange, Op, SharedStore, Store, Txn, TxnResponse};
use std::sync::Arc;

const RESERVED: &[u8] = b"/quorate/";
/// The first key after the reserved ones.
const AFTER_RESERVED: &[u8] = b"/quorate0";

const REFUSAL: &str =
    "keys below /quorate/ are reserved for the runtime: write or delete under another prefix";

#[derive(Debug)]
pub(crate) struct ApplicationStore(SharedStore);

impl ApplicationStore {
    pub(crate) fn around(store: SharedStore) -> SharedStore {
        Arc::new(Self(store))
    }
}

#[async_trait]
impl quorate_store::wrapper::StoreWrapper for ApplicationStore {
    fn inner(&self) -> &dyn Store {
        &*self.0
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        if writes_reserved_key(&txn) {
            return Err(Error::Invalid { reason: REFUSAL.to_owned() });
        }
        self.0.txn(txn).await
    }
}

/// Whether an error is the refusal of a write to a reserved key.
pub(crate) fn is_refusal(error: &Error) -> bool {
    matches!(error, Error::Invalid { reason } if reason == REFUSAL)
}

fn writes_reserved_key(txn: &Txn) -> bool {
    txn.ops_of_both_branches().any(|op| match op {
        Op::Put(put) => put.key.starts_with(RESERVED),
        Op::Delete { range, .. } => overlaps_reserved(range),
        Op::Txn(nested) => writes_reserved_key(nested),
        _ => false,
    })
}

fn overlaps_reserved(range: &KeyRange) -> bool {
    range.start()[..] < *AFTER_RESERVED && range.end().is_none_or(|end| end[..] > *RESERVED)
}
