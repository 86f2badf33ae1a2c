//! The store as the application gets it.
//!
//! Invariants: a write cannot reach the runtime's own keys, carries the fence of its task, and never fails as transient if it
//! may have been applied. A comparison of values means the same whether or not they are encrypted.

use async_trait::async_trait;
use quorate_coordination::unstable::TaskFence;
use quorate_store::{
    Compare, CompareOp, CompareTarget, Error, KeyRange, Op, OpResponse, RangeRequest, RequestId,
    SharedStore, Store, Txn, TxnResponse,
};
use quorate_types::ClusterId;
use std::sync::Arc;

const RESERVED: &[u8] = b"/quorate/";
/// The first key after the reserved ones.
const AFTER_RESERVED: &[u8] = b"/quorate0";

#[derive(Debug)]
pub(crate) struct ApplicationStore {
    /// It decrypts.
    store: SharedStore,
    cluster: ClusterId,
    is_encrypted: bool,
}

impl ApplicationStore {
    pub(crate) fn around(
        store: SharedStore,
        cluster: ClusterId,
        is_encrypted: bool,
    ) -> SharedStore {
        Arc::new(Self { store, cluster, is_encrypted })
    }

    /// Decides the comparisons of encrypted values here, and returns the conditions that these values stay as they are.
    async fn decide_comparisons(&self, txn: &mut Txn) -> Result<Vec<Compare>, Error> {
        let mut unchanged = Vec::new();
        let mut comparisons = Vec::new();
        collect_comparisons(txn, &mut comparisons);
        for compare in comparisons.into_iter().filter(|it| self.is_of_encrypted_value(it)) {
            let range = compare.range.clone();
            let found = self.store.range(RangeRequest::new(range.clone())).await?;
            unchanged.extend(
                found.kvs.iter().map(|kv| Compare::mod_revision(kv.key.clone(), kv.mod_revision)),
            );
            let target = CompareTarget::ModRevision(found.revision.next());
            let is_older = Compare { range, op: CompareOp::Less, target };
            let op =
                if compare.holds_for(&found.kvs) { CompareOp::Less } else { CompareOp::Greater };
            *compare = Compare { op, ..is_older.clone() };
            unchanged.push(is_older);
        }
        Ok(unchanged)
    }

    fn is_of_encrypted_value(&self, compare: &Compare) -> bool {
        self.is_encrypted
            && matches!(compare.target, CompareTarget::Value(_))
            && !compare.range.start().starts_with(RESERVED)
    }

    fn compares_encrypted_value(&self, txn: &Txn) -> bool {
        txn.compares.iter().any(|it| self.is_of_encrypted_value(it))
            || txn
                .ops_of_both_branches()
                .any(|op| matches!(op, Op::Txn(it) if self.compares_encrypted_value(it)))
    }

    /// Nests a transaction in one whose conditions are the fence, and that the compared values are unchanged.
    async fn guarded(&self, txn: &Txn, fence: Txn) -> Result<TxnResponse, Error> {
        let mut attempt = 0;
        loop {
            let mut nested = Txn { request_id: None, ..txn.clone() };
            let unchanged = self.decide_comparisons(&mut nested).await?;
            let outer = Txn {
                compares: [&fence.compares[..], &unchanged].concat(),
                success: vec![Op::Txn(nested)],
                failure: vec![Op::Txn(fence.clone())],
                fence: None,
                // A repetition goes through the same ids, and so finds the attempt that was applied.
                request_id: txn.request_id.map(|id| RequestId(id.0 ^ attempt << 96)),
            };
            let mut done = self.send(outer).await?;
            match done.responses.pop() {
                Some(OpResponse::Txn(nested)) if done.succeeded => {
                    return Ok(TxnResponse { revision: done.revision, ..nested });
                }
                Some(OpResponse::Txn(fence)) if fence.succeeded => attempt += 1,
                _ => return Err(Error::FenceEnded),
            }
        }
    }

    async fn send(&self, txn: Txn) -> Result<TxnResponse, Error> {
        let is_read_only = txn.is_read_only();
        self.store
            .txn(txn)
            .await
            .map_err(|error| if is_read_only { error } else { error.of_write() })
    }
}

#[async_trait]
impl quorate_store::wrapper::StoreWrapper for ApplicationStore {
    fn inner(&self) -> &dyn Store {
        &*self.store
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        if writes_reserved_key(&txn) {
            return Err(Error::ReservedKey);
        }
        let fence = if txn.is_read_only() { None } else { TaskFence::current(self.cluster) };
        if fence.is_none() && !self.compares_encrypted_value(&txn) {
            return self.send(txn).await;
        }
        let fence = fence.map(|fence| fence.guard(Txn::default())).unwrap_or_default();
        Box::pin(self.guarded(&txn, fence)).await
    }
}

fn collect_comparisons<'a>(txn: &'a mut Txn, all: &mut Vec<&'a mut Compare>) {
    all.extend(&mut txn.compares);
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        if let Op::Txn(nested) = op {
            collect_comparisons(nested, all);
        }
    }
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
