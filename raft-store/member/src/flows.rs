//! Which flow a command belongs to, and so with which others it waits during an overload.

use crate::member_store::MemberStore;
use crate::reserve::ESSENTIAL_PREFIXES;
use quorate_metrics::{Page, Type};
use quorate_mvcc::Command;
use quorate_raft::{Flow, FlowOrigin, Load};
use quorate_store::{KeyRange, Op, Txn};
use std::sync::Arc;

/// Beside the essential keys: the records of members, and the Leases in `kube-node-lease` and
/// `kube-system`, as a `Cluster` stores them and as kube-apiserver does.
const SYSTEM_PREFIXES: [&str; 5] = [
    "/quorate/members/",
    "/quorate/replaced/",
    "/quorate/servers",
    "/registry/coordination.k8s.io/leases/kube-",
    "/registry/leases/kube-",
];

/// Whether a command keeps the cluster running, and must not wait behind the application's.
#[doc(hidden)]
#[must_use]
pub fn is_system(command: &Command) -> bool {
    match command {
        Command::Txn(txn) => writes_system_key(txn),
        Command::Custom { .. } => false,
        Command::OnBehalf { command, .. } => is_system(command),
        _ => true,
    }
}

fn writes_system_key(txn: &Txn) -> bool {
    txn.ops_of_both_branches().any(|op| match op {
        Op::Put(put) => is_system_key(&put.key),
        Op::Delete { range: KeyRange::Key(key), .. } => is_system_key(key),
        Op::Txn(nested) => writes_system_key(nested),
        _ => false,
    })
}

fn is_system_key(key: &[u8]) -> bool {
    let mut prefixes = ESSENTIAL_PREFIXES.iter().chain(&SYSTEM_PREFIXES);
    prefixes.any(|prefix| key.starts_with(prefix.as_bytes()))
}

impl MemberStore {
    /// The same store, for the transactions and commands of the instance with this random number.
    #[doc(hidden)]
    #[must_use]
    pub fn for_origin(&self, origin: u64) -> Self {
        let flow = Flow { origin: FlowOrigin::Remote(origin), ..self.flow };
        Self { inner: Arc::clone(&self.inner), flow }
    }

    /// The same store, for commands of machines that keep the cluster running.
    #[doc(hidden)]
    #[must_use]
    pub fn for_system(&self) -> Self {
        Self { inner: Arc::clone(&self.inner), flow: Flow { is_system: true, ..self.flow } }
    }
}

/// Writes what waits on a member, and what it has refused.
pub(crate) fn write_load(page: &mut Page, load: Load) {
    page.one("quorate_queued_requests", Type::Gauge, "", load.queued);
    page.one("quorate_queue_delay_seconds", Type::Gauge, "", load.delay.as_secs_f64());
    page.one("quorate_overload_refusals_total", Type::Counter, "", load.refusals);
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::LeaseId;

    #[test]
    fn leases_grants_and_heartbeats_do_not_wait_behind_the_application() {
        let grant = "/quorate/placement/control/shards/grants/7";
        let heartbeat = "/registry/coordination.k8s.io/leases/kube-node-lease/a";
        for txn in [Txn::put(grant, ""), Txn::delete(grant), Txn::put(heartbeat, "")] {
            assert!(is_system(&Command::Txn(txn)));
        }
        assert!(is_system(&Command::LeaseGrant { id: LeaseId(1), ttl_seconds: 5 }));
        for txn in [Txn::put("/quorate/placement/items/shards/7", ""), Txn::delete("key")] {
            assert!(!is_system(&Command::Txn(txn)));
        }
    }
}
