//! An instance that returns gets its former items back.

use crate::fleet::{End, Fleet, SECOND, SETTLE};
use quorate_runtime::store::RangeRequest;
use quorate_runtime::{InstanceInfo, Policy, Refusal};
use std::time::Duration;

const NONE: [u32; 0] = [];

/// Five instances with each kind of policy.
async fn fleet(kind: &str) -> Fleet {
    let weighted = Policy::new().weight(|key: &u32| u64::from(1 + key * 7 % 20));
    let policy = match kind {
        "plain" => Policy::new(),
        "weights" => weighted,
        "no balance" => weighted.tolerance(u32::MAX),
        "primaries" => Policy::new().replicas(2).primary(),
        "zones" => weighted.replicas(3).primary(),
        "groups in zones" => Policy::new().spread_by(|key: &u32| key / 4),
        _ => unreachable!(),
    };
    let mut fleet = Fleet::new(policy).await;
    if kind.ends_with("zones") {
        fleet.configure = |builder, number| builder.zone((number % 3).to_string());
    }
    fleet.with(5, 40).await
}

const KINDS: [&str; 6] =
    ["plain", "weights", "no balance", "primaries", "zones", "groups in zones"];

/// The first instance is the controller, and each later one becomes it in its turn.
async fn roll(end: End, downtime: Duration, pause: Duration) {
    for kind in KINDS {
        let mut fleet = fleet(kind).await;
        let before = fleet.layout();
        for number in 0..5 {
            fleet.end(number, end).await;
            fleet.sleep(downtime).await;
            fleet.start(number).await;
            if !pause.is_zero() {
                fleet.sleep(pause).await;
            }
        }
        fleet.sleep(SETTLE).await;
        assert_eq!(fleet.changed_since(&before), NONE, "{kind}, {end:?}");
        fleet.assert_at_rest().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_ends_with_every_item_where_it_was() {
    for end in [End::DrainAndShutdown, End::Shutdown] {
        roll(end, 3 * SECOND, SETTLE).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_need_not_wait_for_the_items_to_return() {
    for end in End::ALL {
        roll(end, 3 * SECOND, Duration::ZERO).await;
    }
}

#[tokio::test(start_paused = true)]
async fn items_return_although_restarts_overtake_their_moves() {
    for end in End::ALL {
        for kind in KINDS {
            let mut fleet = fleet(kind).await;
            fleet.preparation = 2 * SECOND;
            let before = fleet.layout();
            for (number, pause) in
                [4, 3, 2, 1, 0, 2, 4, 0].into_iter().zip([0, 1, 3].iter().cycle())
            {
                fleet.end(number, end).await;
                fleet.start(number).await;
                fleet.sleep(SECOND * *pause).await;
            }
            fleet.sleep(2 * SETTLE).await;
            assert_eq!(fleet.changed_since(&before), NONE, "{kind}, {end:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn items_return_after_several_instances_were_down_together() {
    for end in End::ALL {
        for kind in KINDS {
            let mut fleet = fleet(kind).await;
            let before = fleet.layout();
            for number in [0, 3, 1] {
                fleet.end(number, end).await;
                fleet.sleep(SETTLE).await;
            }
            for number in [3, 1, 0] {
                fleet.start(number).await;
                fleet.sleep(SETTLE).await;
            }
            assert_eq!(fleet.changed_since(&before), NONE, "{kind}, {end:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_crashed_instance_gets_its_items_back_within_its_lease_and_after_it() {
    for downtime in [SECOND, SETTLE] {
        roll(End::Kill, downtime, SETTLE).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_instance_that_had_all_items_gets_all_back_if_nothing_moves_for_balance() {
    let policy = Policy::new().weight(|key: &u32| u64::from(1 + key % 3)).tolerance(u32::MAX);
    let mut fleet = Fleet::new(policy).await;
    fleet.configure = |builder, _| builder.capacity(100);
    let mut fleet = fleet.with(1, 12).await;
    fleet.start(1).await;
    fleet.start(2).await;
    fleet.end(0, End::Kill).await;
    fleet.sleep(SECOND).await;
    fleet.start(0).await;
    fleet.sleep(SETTLE).await;
    assert_eq!(fleet.counts(), [12, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_stand_in_gets_back_the_items_of_an_instance_that_never_returns() {
    let mut fleet = fleet("plain").await;
    fleet.end(4, End::Stop).await;
    fleet.start(5).await;
    fleet.start(6).await;
    fleet.sleep(SETTLE).await;
    assert!(fleet.counts().iter().all(|count| (6..=7).contains(count)), "{:?}", fleet.counts());
    let before = fleet.layout();
    for number in [6, 5, 3, 2, 1, 0] {
        fleet.end(number, End::Stop).await;
        fleet.start(number).await;
    }
    fleet.sleep(SETTLE).await;
    assert_eq!(fleet.changed_since(&before), NONE);
}

#[tokio::test(start_paused = true)]
async fn a_return_yields_to_pins_filters_capacity_and_balance() {
    let filter = |value: &u32, instance: &InstanceInfo| {
        if *value == 100 && instance.name == "n0" {
            Err(Refusal::from("was unfit"))
        } else {
            Ok(())
        }
    };
    let mut fleet = Fleet::new(Policy::new().filter(filter)).await.with(3, 30).await;
    let former = fleet.shards.loads().unwrap().remove(0).keys;
    fleet.end(0, End::Stop).await;
    fleet.shards.pin(&former[0], &["n1"]).await.unwrap();
    fleet.shards.insert(&former[1], &100).await.unwrap();
    for number in 3..6 {
        fleet.start(number).await;
    }
    fleet.sleep(SETTLE).await;
    fleet.start(0).await;
    fleet.sleep(SETTLE).await;
    assert_eq!(fleet.counts(), [5; 6]);
    let returned = fleet.shards.loads().unwrap().remove(0).keys;
    assert!(returned.iter().all(|key| former[2..].contains(key)), "{returned:?} of {former:?}");
    fleet.assert_at_rest().await;

    fleet.end(0, End::Stop).await;
    fleet.configure = |builder, _| builder.capacity(2);
    fleet.start(0).await;
    fleet.sleep(SETTLE).await;
    assert_eq!(fleet.counts()[0], 2);
    fleet.assert_at_rest().await;
}

#[tokio::test(start_paused = true)]
async fn the_memory_is_bounded_and_ends_with_its_item() {
    let mut fleet = Fleet::new(Policy::new()).await.with(2, 4).await;
    let store = fleet.admin.store();
    let stored = async |part: &str| {
        let prefix = format!("/quorate/placement/control/shards/{part}/");
        store.range(RangeRequest::prefix(prefix)).await.unwrap().kvs
    };
    for number in 2..40 {
        fleet.start(number).await;
        fleet.end(number - 2, End::Stop).await;
        fleet.sleep(2 * SETTLE).await;
    }
    assert!(stored("roster").await.len() < 10);
    let claims = stored("claims").await;
    assert!(claims.len() == 4 && claims.iter().all(|kv| kv.value.len() < 200), "{claims:?}");
    for key in 0..4 {
        fleet.shards.remove(&key).await.unwrap();
    }
    fleet.sleep(SETTLE).await;
    assert_eq!(stored("claims").await, []);
}

/// Every order of four instances.
fn orders() -> impl Iterator<Item = [usize; 4]> {
    let all = (0..256).map(|code: usize| [0, 2, 4, 6].map(|shift| (code >> shift) % 4));
    all.filter(|order| (0..4).all(|number| order.contains(&number)))
}

#[tokio::test(start_paused = true)]
async fn a_rollout_moves_a_singleton_at_most_twice() {
    for order in orders() {
        for (offset, starts_first) in [(0, false), (4, false), (4, true)] {
            let mut fleet = Fleet::new(Policy::new()).await.with(4, 1).await;
            for number in order {
                if starts_first {
                    fleet.start(number + offset).await;
                }
                fleet.end(number, End::Stop).await;
                if !starts_first {
                    fleet.start(number + offset).await;
                }
            }
            fleet.sleep(SETTLE).await;
            assert_eq!(fleet.counts().iter().sum::<usize>(), 1);
            let moves = fleet.take_acquired();
            assert!(moves <= 2, "{moves} moves: {order:?}, {offset}, {starts_first}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_can_be_drained_while_it_is_down() {
    for (end, downtime) in [(End::Kill, SETTLE), (End::Kill, SECOND), (End::Stop, 10 * SETTLE)] {
        let mut fleet = Fleet::new(Policy::new()).await.with(3, 30).await;
        let before = fleet.layout();
        fleet.end(2, end).await;
        fleet.sleep(downtime).await;
        fleet.admin.drain_instance("n9").await.unwrap_err();
        fleet.admin.drain_instance("n2").await.unwrap();
        fleet.start(2).await;
        fleet.sleep(SETTLE).await;
        assert_eq!(fleet.counts(), [15, 15, 0]);
        fleet.admin.undrain_instance("n2").await.unwrap();
        fleet.sleep(SETTLE).await;
        assert_eq!(fleet.changed_since(&before), NONE);
    }
}
