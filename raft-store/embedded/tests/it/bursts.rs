//! Bursts of plain writes that are larger than what an instance may have in flight. All times are simulated.

use crate::world::simulate;
use futures::future::join_all;
use quorate_seams::spawn;
use quorate_store::{SharedStore, Txn};
use quorate_types::LeaseId;
use std::sync::Arc;
use std::time::Duration;

const WRITES: usize = 10_000;

#[test]
fn a_burst_succeeds_and_does_not_hold_up_the_leases_and_grants_of_its_instance() {
    simulate(1, async |cluster| {
        let (remote, leader) = cluster.connect().await;
        let follower: SharedStore = Arc::new(cluster.member(leader % 3 + 1));
        for store in [remote, follower] {
            let before = store.status().revision.0;
            let put = |_| {
                let store = Arc::clone(&store);
                spawn(async move { store.txn(Txn::put("key", "")).await })
            };
            let burst: Vec<_> = (0..WRITES).map(put).collect();
            cluster.seams.clock.sleep(Duration::from_micros(100)).await;

            let grant = store.txn(Txn::put("/quorate/placement/control/a/grants/1", ""));
            let lease = store.lease_grant(LeaseId::NONE, Duration::from_secs(60));
            let (grant, lease) = futures::join!(grant, lease);
            lease.unwrap();
            let passed = usize::try_from(grant.unwrap().revision.0 - before).unwrap();
            assert!(passed < WRITES / 2, "{passed} writes came first");
            for write in join_all(burst.into_iter().map(quorate_seams::Task::join)).await {
                write.unwrap().unwrap();
            }
        }
    });
}
