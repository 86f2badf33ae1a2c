//! Instances that are not members count when a machine's version is activated, and use no voter of too old a release.

use crate::world::{Cluster, LINEAGE, OWN, simulate};
use quorate_machine::{Announcement, Error, Machines, State, StateMachine};
use quorate_seams::Task;
use quorate_store::{RangeRequest, Store};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// Answers with twice the command.
pub(crate) struct Double<const VERSION: u32>;

impl<const VERSION: u32> StateMachine for Double<VERSION> {
    const NAME: &'static str = "double";
    const VERSION: u32 = VERSION;
    type Command = u32;
    type Response = u32;
    type Rejection = ();
    type Value = ();

    fn apply(&self, _: &mut State<'_, ()>, number: u32) -> Result<u32, ()> {
        Ok(2 * number)
    }
}

pub(crate) fn release<const VERSION: u32>() -> Machines {
    let mut machines = Machines::default();
    machines.add(Double::<VERSION>);
    machines
}

async fn start_old(cluster: &Arc<Cluster>) -> Result<Announcement, Error> {
    let (store, _) = cluster.connect().await;
    release::<1>().announce(store, "old", Duration::from_secs(5), &cluster.seams).await
}

async fn upgrade_voters(cluster: &Cluster) -> Vec<Task<()>> {
    let mut tasks = Vec::new();
    for id in 1..=3 {
        tasks.push(release::<2>().publish(&cluster.member(id), &cluster.seams).await.unwrap());
    }
    tasks
}

async fn active_after(seconds: u64, cluster: &Cluster) -> bytes::Bytes {
    cluster.sleep(seconds).await;
    let key = RangeRequest::key("/quorate/machine-versions/active/double");
    cluster.member(1).range(key).await.unwrap().kvs.remove(0).value
}

#[test]
fn an_old_instance_holds_a_version_back_until_it_stops_and_cannot_start_again() {
    simulate(1, async |cluster| {
        let old = start_old(cluster).await.unwrap();
        // It also counts after it has lost a lease.
        cluster.isolate(OWN);
        cluster.sleep(8).await;
        cluster.heal();
        cluster.sleep(2).await;
        let _voters = upgrade_voters(cluster).await;
        assert_eq!(active_after(10, cluster).await, "1");
        old.withdraw().await;
        assert_eq!(active_after(1, cluster).await, "2");
        assert!(matches!(start_old(cluster).await, Err(Error::Unsupported { active: 2, .. })));
    });
}

#[test]
fn a_silent_instance_stops_counting_and_is_refused_when_it_returns() {
    simulate(2, async |cluster| {
        let old = start_old(cluster).await.unwrap();
        let _voters = upgrade_voters(cluster).await;
        cluster.isolate(OWN);
        assert_eq!(active_after(10, cluster).await, "2");
        cluster.heal();
        assert!(matches!(old.refused().await, Error::Unsupported { active: 2, supported: 1, .. }));
    });
}

#[test]
fn voters_of_release_0_4_are_refused_with_the_way_to_upgrade() {
    simulate(3, async |cluster| {
        let store = cluster.remote(OWN, LINEAGE, 1);
        let read = || store.range(RangeRequest::key("key"));
        cluster.calls.are_voters_old.store(true, Relaxed);
        cluster.sleep(2).await;
        let refusal = read().await.unwrap_err().to_string();
        assert!(refusal.contains("older than 0.5: stop all"), "{refusal}");

        cluster.calls.are_voters_old.store(false, Relaxed);
        cluster.sleep(2).await;
        read().await.unwrap();
    });
}
