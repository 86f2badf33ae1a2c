//! Three members with a round trip between them that is longer than their election timeouts. All
//! times are virtual.

use super::line::{Cluster, LOG_BYTES, connect, sleep};
use super::member::simulate;
use crate::{MembershipChange, Timing};
use futures::future::join_all;
use openraft::ChangeMembers;
use quorate_seams::{Moment, timeout};
use quorate_types::MemberId;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const TRIP: Duration = Duration::from_millis(400);

/// Runs a test with the ids of the leader and a follower.
fn far_apart(test: impl AsyncFnOnce(&Cluster, u64, u64)) {
    simulate(1, async |stage| {
        let cluster = connect(stage, TRIP, Timing { heartbeat: TRIP / 4, ..Timing::fast() }).await;
        sleep(20 * TRIP).await;
        cluster.put(1, 1).await;
        let leader = cluster.member(1).leadership().borrow().leader.unwrap().0;
        test(&cluster, leader, leader % 3 + 1).await;
    });
}

#[test]
fn each_of_many_puts_and_reads_takes_one_round_trip() {
    far_apart(async |cluster, leader, follower| {
        let before = cluster.member(leader).leadership().borrow().clone();
        let client = async |number: u32| {
            sleep(TRIP * number / 100).await;
            let begun = Moment::now();
            cluster.put(leader, 1).await;
            let written = Moment::now();
            cluster.member(leader).read_barrier().await.unwrap();
            (written - begun).max(Moment::now() - written)
        };
        let slowest = join_all((0..100).map(client)).await.into_iter().max().unwrap();
        assert!(slowest < TRIP * 5 / 4, "{slowest:?}");
        assert_eq!(*cluster.member(leader).leadership().borrow(), before);
        let peers = cluster.member(follower).peers();
        assert_eq!(peers.iter().filter(|it| it.healthy && it.round_trip >= Some(TRIP)).count(), 2);
    });
}

#[test]
fn leadership_is_handed_over_and_survives_a_loss_of_power() {
    far_apart(async |cluster, leader, follower| {
        let mut known = cluster.member(leader).leadership();
        let term = known.borrow().term.0;
        cluster.member(leader).transfer_leadership(MemberId(follower)).await;
        let next =
            known.wait_for(|it| it.term.0 > term && it.leader.is_some()).await.unwrap().clone();
        assert_eq!((next.leader, next.term.0), (Some(MemberId(follower)), term + 1));
        cluster.put(leader, 1).await;

        cluster.cut_off.store(follower, Relaxed);
        sleep(8 * TRIP).await;
        // It is first sent to the lost leader.
        cluster.member(leader).read_barrier().await.unwrap();
        cluster.put(leader, 1).await;
        let peers = cluster.member(leader).peers();
        assert!(peers.iter().all(|it| it.healthy == (it.id.0 != follower)), "{peers:?}");
    });
}

#[test]
fn a_leader_that_is_cut_off_steps_down_and_returns_as_a_follower() {
    far_apart(async |cluster, leader, follower| {
        let known = |id| cluster.member(id).leadership().borrow().clone();
        cluster.cut_off.store(leader, Relaxed);
        sleep(cluster.member(leader).timing().election_max + TRIP).await;
        assert_eq!(known(leader).leader, None);
        sleep(20 * TRIP).await;
        let elected = known(follower);
        cluster.cut_off.store(0, Relaxed);
        sleep(20 * TRIP).await;
        assert_eq!(known(leader), elected);
    });
}

#[test]
fn a_leader_outlasts_links_that_slow_down_beyond_the_time_limit_of_calls() {
    far_apart(async |cluster, leader, _| {
        let before = cluster.member(leader).leadership().borrow().clone();
        for trips in 1..=3 {
            *cluster.congestion.lock() = trips * TRIP;
            sleep(2 * TRIP).await;
        }
        sleep(50 * TRIP).await;
        assert_eq!(*cluster.member(leader).leadership().borrow(), before);
    });
}

#[test]
fn answers_from_before_a_read_do_not_confirm_the_leader() {
    far_apart(async |cluster, leader, _| {
        let member = cluster.member(leader);
        let (early, late) = futures::join!(member.read_barrier(), async {
            sleep(TRIP * 3 / 4).await;
            cluster.cut_off.store(leader, Relaxed);
            member.read_barrier().await
        });
        assert!(early.is_ok() && late.is_err(), "{early:?}, {late:?}");
    });
}

#[test]
fn a_follower_that_hangs_does_not_keep_the_log_from_being_purged() {
    far_apart(async |cluster, leader, follower| {
        let log = cluster.members.lock()[&leader].1.clone();
        cluster.cut_off.store(follower, Relaxed);
        for _ in 0..30 {
            cluster.put(leader, 32 * 1024).await;
        }
        assert!(log.beyond(8 * LOG_BYTES) <= log.state().purged.map(|id| id.index));
        cluster.cut_off.store(0, Relaxed);
        sleep(30 * TRIP).await;
        cluster.member(follower).read_barrier().await.unwrap();
    });
}

#[test]
fn a_stream_without_progress_is_opened_again() {
    far_apart(async |cluster, leader, follower| {
        cluster.cut_off.store(follower, Relaxed);
        cluster.put(leader, 1).await;
        cluster.cut_off.store(0, Relaxed);
        sleep(50 * TRIP).await;
        cluster.member(follower).read_barrier().await.unwrap();
    });
}

#[test]
fn a_voter_that_has_just_failed_does_not_count_for_a_removal() {
    far_apart(async |cluster, leader, follower| {
        cluster.cut_off.store(follower, Relaxed);
        let third = MembershipChange::Remove { id: MemberId(6 - leader - follower), force: false };
        cluster.member(leader).change_members(third).await.unwrap_err();
        cluster.put(leader, 1).await;
    });
}

#[test]
fn an_abandoned_joint_consensus_is_left() {
    far_apart(async |cluster, leader, _| {
        let member = cluster.member(leader);
        let node = &member.inner.node;
        let change =
            node.change_membership(ChangeMembers::ReplaceAllVoters([leader].into()), false);
        assert!(timeout(&*node.clock, TRIP / 2, change).await.is_none() && member.in_transition());
        sleep(5 * TRIP).await;
        assert_eq!((member.in_transition(), member.voters().len()), (false, 1));
    });
}

#[test]
fn two_members_that_stand_at_once_do_not_split_the_vote() {
    far_apart(async |cluster, leader, follower| {
        let rivals = [follower, 6 - leader - follower].map(|id| cluster.member(id));
        let term = rivals[0].leadership().borrow().term.0;
        rivals.iter().for_each(|it| it.inner.node.raft.runtime_config().elect(false));
        cluster.cut_off.store(leader, Relaxed);
        sleep(10 * TRIP).await;
        for rival in &rivals {
            rival.inner.node.raft.trigger().elect(true).await.unwrap();
        }
        sleep(4 * TRIP).await;
        let now = rivals[0].leadership().borrow().clone();
        assert!(now.leader.is_some() && now.term.0 == term + 1, "{now:?}");
    });
}
