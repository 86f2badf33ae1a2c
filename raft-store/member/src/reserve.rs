//! Who may use the reserve above the quota: controllers, schedulers, and the records of instances.

use crate::member_store::MemberStore;
use crate::space::Writer;
use quorate_macros::async_impl;
use quorate_raft::FlowOrigin;
use quorate_store::{Error, Op, SharedStore, Store, Txn, TxnResponse};
use std::sync::Arc;

/// The records without which no instance starts, no item changes its owner, and no reconciler runs.
/// They are known by their keys, because they reach a member through any number of other stores.
pub(crate) const ESSENTIAL_PREFIXES: [&str; 10] = [
    "/quorate/encryption",
    "/quorate/instance-settings/",
    "/quorate/instance-versions/",
    "/quorate/machine-encryption",
    "/quorate/machine-reconcilers/",
    "/quorate/machine-versions/",
    "/quorate/placement/cluster/",
    "/quorate/placement/control/",
    "/quorate/placement/restored",
    "/quorate/rewritten",
];

/// Whether a transaction may use the reserve, whoever sends it.
pub(crate) fn is_essential(txn: &Txn) -> bool {
    txn.ops_of_both_branches().all(|op| match op {
        Op::Put(put) => {
            ESSENTIAL_PREFIXES.iter().any(|prefix| put.key.starts_with(prefix.as_bytes()))
        }
        Op::Txn(nested) => is_essential(nested),
        _ => true,
    })
}

impl MemberStore {
    /// The same store for components that keep a cluster running, such as controllers and
    /// schedulers. With [`WhenFull::Recover`](crate::WhenFull::Recover) they may create keys until
    /// the state is a quarter above its quota. With
    /// [`WhenFull::RaiseAlarm`](crate::WhenFull::RaiseAlarm) there is no reserve.
    #[must_use]
    pub fn with_reserve(&self) -> SharedStore {
        Arc::new(WithReserve(self.clone()))
    }
}

#[derive(Debug)]
struct WithReserve(MemberStore);

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for WithReserve {
    fn inner(&self) -> &dyn Store {
        &self.0
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.0.inner.txn(txn, Writer::Essential, FlowOrigin::Controllers).await
    }
}
