//! Failover at a refused connection.

use crate::callers::{Caller, Callers, LEASE};
use crate::cluster::SECOND;
use futures::future::join_all;
use quorate_placement::Policy;
use quorate_store::Txn;

#[tokio::test(start_paused = true)]
async fn only_the_owners_own_declaration_lets_others_take_its_grants_early() {
    for is_declared in [true, false] {
        let callers = Callers::new();
        let policy =
            |is_fenced| if is_fenced { Policy::new().fast_failover() } else { Policy::new() };
        let a = callers.join("a", policy(is_declared)).await;
        let _serving = a.serve();
        a.shards.insert(&0, &()).await.unwrap();
        assert_eq!(a.who(0).await, "a");
        let b = callers.join("b", policy(!is_declared)).await;
        let _successor = b.serve();
        callers.clock.sleep(SECOND).await;
        a.instance.kill();
        let gap = callers.until(|| b.shards.grant(&0).is_some()).await;
        assert!(if is_declared { gap < SECOND / 10 } else { gap > LEASE / 2 }, "{gap:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_live_owner_that_is_refused_keeps_its_lease_and_its_other_grants_and_returns() {
    let callers = Callers::new();
    let policy = Policy::new().replicas(2).primary().fast_failover();
    let all =
        join_all(["a", "b", "c", "d", "e"].map(|name| callers.join(name, policy.clone()))).await;
    let _serving: Vec<_> = all.iter().map(Caller::serve).collect();
    let a = &all[0];
    let others = a.instance.placement::<u32, ()>("others", Policy::new()).await.unwrap();
    let _others = others.serve(async |_| Ok(()));
    others.insert(&0, &()).await.unwrap();
    a.shards.insert_all((0..700).map(|shard| (shard, ()))).await.unwrap();
    let owned = || (0..700).filter_map(|shard| a.shards.grant(&shard)).collect::<Vec<_>>();
    callers.until(|| owned().len() == 280 && a.instance.unsettled().is_empty()).await;
    let grants = owned();
    let other = others.grant(&0).unwrap();

    callers.network.rejected.send_replace(Some("a".into()));
    let gap = callers.until(|| owned().is_empty() && all[1].instance.unsettled().is_empty()).await;
    assert!(gap < 2 * SECOND, "{gap:?}");
    for grant in &grants {
        assert!(
            !callers.store.txn(grant.fence().guard(Txn::put("/data", ""))).await.unwrap().succeeded
        );
    }
    let revision = callers.store.status().revision;
    callers.clock.sleep(6 * LEASE).await;
    assert!(owned().is_empty() && other.is_valid());
    assert!(callers.store.status().revision.0 - revision.0 < 20, "the items go back and forth");

    callers.network.rejected.send_replace(None);
    callers.until(|| owned().len() == 280).await;
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_was_never_reached_is_left_alone() {
    let callers = Callers::new();
    callers.network.rejected.send_replace(Some("a".into()));
    let (a, _serving, b) = callers.owner_and_other(Policy::new().fast_failover()).await;
    let grant = a.shards.grant(&0).unwrap();
    let _witness = b.serve();
    callers.clock.sleep(3 * LEASE).await;
    assert!(grant.is_valid());
}
