//! Items that wait for their instance: after a start of the cluster, or because the policy says so.

use crate::fleet::{End, Fleet, SECOND, SETTLE};
use quorate_runtime::{Instance, Policy};
use std::time::Duration;

const NONE: [u32; 0] = [];
const MOMENT: Duration = Duration::from_millis(100);
const WAIT: Duration = Duration::from_secs(300);

#[tokio::test(start_paused = true)]
async fn after_a_full_stop_each_instance_acquires_only_its_former_items() {
    for end in End::ALL {
        for (replicas, gap) in [(1, 3 * MOMENT), (2, 2 * SECOND)] {
            let mut fleet =
                Fleet::new(Policy::new().replicas(replicas).primary()).await.with(5, 60).await;
            let before = fleet.layout();
            fleet.end_all(end).await;
            fleet.sleep(SETTLE).await;
            fleet.take_acquired();
            for number in [3, 0, 4, 1, 2] {
                fleet.start(number).await;
                fleet.sleep(gap).await;
            }
            fleet.sleep(SETTLE).await;
            assert_eq!(fleet.changed_since(&before), NONE, "{end:?}, {replicas}");
            assert_eq!(fleet.take_acquired(), 60 * replicas, "{end:?}, {replicas}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn instances_that_stop_one_by_one_and_start_slowly_get_their_items_back() {
    let mut fleet = Fleet::new(Policy::new()).await.with(7, 70).await;
    let before = fleet.layout();
    for number in 0..7 {
        fleet.end(number, End::Stop).await;
    }
    fleet.start(6).await;
    fleet.sleep(SECOND).await;
    assert_eq!(fleet.counts(), [10]);
    fleet.sleep(3 * SECOND).await;
    assert_eq!(fleet.counts(), [70], "the wait is brief");
    for number in 0..6 {
        fleet.start(number).await;
        fleet.sleep(SETTLE).await;
    }
    assert_eq!(fleet.changed_since(&before), NONE);
}

#[tokio::test(start_paused = true)]
async fn a_lone_instance_waits_for_nobody() {
    let mut fleet = Fleet::new(Policy::new()).await;
    fleet.shards.insert_all((0..6).map(|key| (key, key))).await.unwrap();
    let start_alone = async |fleet: &mut Fleet, number| {
        fleet.end_all(End::Stop).await;
        fleet.start(number).await;
        fleet.sleep(MOMENT).await;
        assert_eq!(fleet.counts(), [6], "n{number}");
    };
    for number in [0, 0, 1] {
        start_alone(&mut fleet, number).await;
    }
    fleet.sleep(3 * SETTLE).await;
    fleet.start(2).await;
    fleet.sleep(SETTLE).await;
    fleet.nodes.remove(&2).unwrap().instance.leave().await.unwrap();
    start_alone(&mut fleet, 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_drain_ends_at_once_if_all_instances_drain() {
    let mut fleet = Fleet::new(Policy::new()).await.with(3, 30).await;
    fleet.admin.drain().await.unwrap();
    let clock = fleet.admin.clock();
    let began = clock.now();
    fleet.end_all(End::DrainAndShutdown).await;
    assert!(clock.now() - began < MOMENT, "{:?}", clock.now() - began);
}

#[tokio::test(start_paused = true)]
async fn items_wait_for_their_instance_if_the_policy_says_so() {
    for end in [End::Stop, End::Shutdown, End::Kill] {
        let mut fleet = Fleet::new(Policy::new().wait_for_return(WAIT)).await.with(3, 30).await;
        let before = fleet.layout();
        let waiting = fleet.shards.loads().unwrap()[0].keys[0];
        let clock = fleet.admin.clock();
        let began = clock.now();
        fleet.end(0, end).await;
        assert!(clock.now() - began < MOMENT, "{end:?}");
        fleet.sleep(SETTLE).await;
        fleet.assert_at_rest().await;
        assert_eq!(fleet.counts(), [10, 10], "{end:?}");
        let explanation = fleet.shards.explain(&waiting).await.unwrap();
        assert_eq!(explanation.to_string(), "no owner; it waits for n0 to return");
        fleet.start(0).await;
        fleet.sleep(SECOND).await;
        assert_eq!(fleet.changed_since(&before), NONE, "{end:?}");
        assert_eq!(fleet.take_acquired(), 10, "{end:?}");

        fleet.end(1, end).await;
        fleet.sleep(WAIT + SETTLE).await;
        assert_eq!(fleet.counts(), [15, 15], "{end:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_role_of_the_primary_does_not_wait_with_its_replica() {
    let policy = Policy::new().replicas(2).primary().wait_for_return(Duration::MAX);
    let mut fleet = Fleet::new(policy).await.with(3, 30).await;
    let before = fleet.layout();
    fleet.end(1, End::Stop).await;
    fleet.sleep(SECOND).await;
    assert_eq!(fleet.counts(), [20, 20]);
    assert!(fleet.layout().values().all(|(_, primary)| primary.is_some()));
    fleet.start(1).await;
    fleet.sleep(SETTLE).await;
    assert_eq!(fleet.changed_since(&before), NONE);
    assert_eq!(fleet.take_acquired(), 20);
}

#[tokio::test(start_paused = true)]
async fn nothing_waits_for_an_instance_that_leaves_or_is_drained() {
    let mut fleet = Fleet::new(Policy::new().wait_for_return(WAIT)).await;
    fleet.configure = |builder, number| builder.leave_on_stop(number == 1);
    let mut fleet = fleet.with(6, 60).await;
    fleet.nodes.remove(&0).unwrap().instance.leave().await.unwrap();
    fleet.end(1, End::Stop).await;
    fleet.end(2, End::DrainAndShutdown).await;
    fleet.sleep(SECOND).await;
    assert_eq!(fleet.counts(), [20; 3]);

    fleet.end(3, End::Kill).await;
    fleet.sleep(SETTLE).await;
    assert_eq!(fleet.counts(), [20; 2]);
    fleet.admin.drain_instance("n3").await.unwrap();
    fleet.sleep(SECOND).await;
    assert_eq!(fleet.counts(), [30; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_stand_in_that_stops_hands_over_to_the_former_owner_that_is_about_to_serve() {
    let mut fleet = Fleet::new(Policy::new()).await.with(3, 1).await;
    fleet.end(0, End::Stop).await;
    fleet.sleep(SETTLE).await;
    assert_eq!(fleet.counts(), [0, 1]);
    let returned = Instance::in_memory().name("n0").beside(&fleet.admin).start().await.unwrap();
    let clock = returned.clock();
    let serve = async {
        clock.sleep(5 * MOMENT).await;
        let shards = returned.placement::<u32, u32>("shards", Policy::new()).await.unwrap();
        shards.serve(|_| async { Ok(()) })
    };
    let (_serving, ()) = tokio::join!(serve, fleet.end(2, End::Stop));
    fleet.sleep(SETTLE).await;
    assert_eq!(fleet.shards.owner(&0).unwrap().name(), "n0");
    assert_eq!(fleet.take_acquired(), 1);
}
