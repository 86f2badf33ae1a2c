//! Reads under the leader's lease. The election timeouts are shorter than the lease, so only the
//! followers' promises keep them from electing another leader. All times are virtual.

use super::line::{Cluster, connect, sleep};
use super::member::{Stage, simulate};
use crate::Timing;
use quorate_seams::Moment;
use quorate_types::MemberId;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const TRIP: Duration = Duration::from_millis(1);
const LEASE: Duration = Duration::from_millis(150);

/// Runs a test with the id of a leader that has just got its lease.
fn leased(test: impl AsyncFnOnce(&Stage, &Arc<Cluster>, u64)) {
    simulate(1, async |stage| {
        let timing =
            Timing { heartbeat: 5 * TRIP, election_min: 20 * TRIP, election_max: 40 * TRIP };
        let cluster = connect(stage, TRIP, timing).await;
        sleep(10 * LEASE).await;
        cluster.put(1, 1).await;
        let leader = cluster.member(1).leadership().borrow().leader.unwrap().0;
        cluster.member(leader).read_barrier().await.unwrap();
        test(stage, &cluster, leader).await;
    });
}

/// Whether a read asks another member.
async fn asks(cluster: &Cluster, id: u64) -> bool {
    let began = Moment::now();
    cluster.member(id).read_barrier_under_lease().await.unwrap();
    Moment::now() - began >= TRIP
}

/// Waits until another member leads.
async fn succession(cluster: &Cluster, former: u64) {
    while !(1..=3).any(|id| id != former && cluster.member(id).is_leading()) {
        sleep(TRIP).await;
    }
}

#[test]
fn reads_ask_nobody_until_the_lease_has_run_out() {
    leased(async |_, cluster, leader| {
        assert!(!asks(cluster, leader).await);
        assert!(asks(cluster, leader % 3 + 1).await, "a follower has no lease");
        sleep(LEASE).await;
        assert!(asks(cluster, leader).await);
        assert!(!asks(cluster, leader).await);
    });
}

#[test]
fn nobody_is_elected_during_the_lease() {
    leased(async |_, cluster, leader| {
        let began = Moment::now();
        cluster.cut_off.store(leader, Relaxed);
        succession(cluster, leader).await;
        assert!(Moment::now() - began > LEASE);
        cluster.member(leader).read_barrier_under_lease().await.unwrap_err();
    });
}

#[test]
fn followers_that_restart_keep_their_promises() {
    leased(async |stage, cluster, leader| {
        let began = Moment::now();
        // Not cut off, because a start waits for a member that is silent.
        cluster.member(leader).shutdown().await;
        for follower in (1..=3).filter(|id| *id != leader) {
            cluster.restart(stage, follower).await;
        }
        assert!(Moment::now() - began < LEASE / 3, "they would have time for an election");
        succession(cluster, leader).await;
        assert!(Moment::now() - began > LEASE);
    });
}

#[test]
fn a_transfer_ends_the_lease_and_waits_for_no_promise() {
    leased(async |_, cluster, leader| {
        let member = cluster.member(leader);
        let node = &member.inner.node;
        let has_lease =
            || node.peers.lease.term(node.membership().log_id().map(|it| it.index)).is_some();
        let began = Moment::now();
        assert!(has_lease());
        member.transfer_leadership(MemberId(leader % 3 + 1)).await;
        sleep(TRIP / 4).await;
        assert!(!has_lease(), "the request has not arrived yet");
        succession(cluster, leader).await;
        assert!(Moment::now() - began < 10 * TRIP);
    });
}
