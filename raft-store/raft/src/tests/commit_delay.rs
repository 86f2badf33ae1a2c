//! The messages of lone writes. All times are virtual.

use super::line::{Cluster, connect, sleep};
use super::member::simulate;
use crate::Timing;
use quorate_seams::Moment;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const TRIP: Duration = Duration::from_micros(100);

/// Runs a test with the id of the leader, once the followers have been idle for a while.
fn at_rest(test: impl AsyncFnOnce(&Cluster, u64)) {
    simulate(1, async |stage| {
        let cluster = connect(stage, TRIP, Timing::default()).await;
        cluster.put(1, 1).await;
        sleep(Duration::from_secs(10)).await;
        test(&cluster, cluster.member(1).leadership().borrow().leader.unwrap().0).await;
    });
}

#[test]
fn a_lone_write_takes_one_request_for_each_follower_and_the_last_commit_follows() {
    at_rest(async |cluster, leader| {
        let before = cluster.appends.load(Relaxed);
        for _ in 0..100 {
            cluster.put(leader, 1).await;
        }
        sleep(Duration::from_millis(10)).await;
        assert!(cluster.appends.load(Relaxed) - before <= 2 * 101);
        let applied = |id| *cluster.member(id).applied().borrow();
        assert_eq!([applied(1), applied(2)], [applied(3); 2]);
    });
}

#[test]
fn a_read_on_a_follower_ends_the_delay() {
    at_rest(async |cluster, leader| {
        cluster.put(leader, 1).await;
        let began = Moment::now();
        cluster.member(leader % 3 + 1).read_barrier().await.unwrap();
        assert!(Moment::now() - began < 5 * TRIP);
    });
}
