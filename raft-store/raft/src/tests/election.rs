//! How soon a dead leader is replaced. All times are virtual.

use super::line::{connect, sleep};
use super::member::simulate;
use crate::Timing;
use quorate_seams::Moment;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

#[test]
fn a_dead_leader_is_replaced_within_two_election_timeouts() {
    let election = Duration::from_secs(1);
    for seed in 0..8 {
        simulate(seed, async |stage| {
            let timing = Timing::with_election_timeout(election / 10, election);
            let cluster = connect(stage, election / 1000, timing).await;
            sleep(5 * election).await;
            cluster.put(1, 1).await;
            let dead = cluster.member(1).leadership().borrow().leader.unwrap();
            cluster.cut_off.store(dead.0, Relaxed);
            let died = Moment::now();
            let mut known = cluster.member(dead.0 % 3 + 1).leadership();
            known.wait_for(|it| it.leader.is_some_and(|it| it != dead)).await.unwrap();
            let took = Moment::now() - died;
            assert!((election..2 * election).contains(&took), "seed {seed}: {took:?}");
        });
    }
}
