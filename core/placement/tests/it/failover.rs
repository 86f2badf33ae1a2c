//! Instances that die, are paused or are cut off.

use crate::cluster::{LEASE, SECOND, simulate, sleep};
use quorate_placement::{Error, InstanceInfo, Options, Registration};

#[test]
fn the_items_of_a_dead_controller_move_after_one_lease() {
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        let b = cluster.join("b").await;
        a.insert(4).await;
        cluster.until(|| a.owned() == 2).await;
        assert_eq!(a.metric("is_controller"), 1);
        cluster.control.crash(a.host);
        assert!(cluster.until(|| b.owned() == 4).await < LEASE + SECOND / 10);
    });
}

#[test]
fn a_controller_that_dies_during_a_failover_does_not_add_its_lease() {
    simulate(1, async |cluster| {
        let controller = cluster.join("a").await;
        controller.instance.drain().await.unwrap();
        let b = cluster.join("b").await;
        b.insert(1).await;
        let c = cluster.join("c").await;
        assert_eq!([controller.metric("is_controller"), b.owned()], [1, 1]);
        cluster.control.crash(b.host);
        sleep(LEASE - SECOND).await;
        cluster.control.crash(controller.host);
        cluster.until(|| c.owned() == 1).await;
        assert!(cluster.longest_gap() < LEASE + SECOND);
    });
}

#[test]
fn an_instance_that_is_cut_off_stops_in_time_despite_a_slow_clock_and_comes_back() {
    simulate(1, async |cluster| {
        let a = cluster.join("a").await;
        let b = cluster.join("b").await;
        cluster.control.set_drift(b.host, -50_000);
        a.insert(4).await;
        sleep(LEASE).await;
        b.link.is_cut.send_replace(true);
        cluster.until(|| a.owned() == 4).await;
        assert!(matches!(b.shards.owner(&0), Err(Error::Stale { .. })));
        assert_eq!(b.shards.last_known_owners(&1).unwrap()[0].name(), "b");
        assert!(matches!(b.instance.instances(), Err(Error::Stale { .. })));
        assert_eq!([b.metric("stale"), b.metric("leases_lost"), b.metric("owned")], [1, 1, 0]);
        b.link.is_cut.send_replace(false);
        b.shards.wait_for_owner(&0).await.unwrap();
        cluster.until(|| b.owned() == 2).await;
    });
}

#[test]
fn a_paused_owner_is_fenced_and_its_task_never_runs_again() {
    for seed in 0..8 {
        simulate(seed, async |cluster| {
            let a = cluster.join("a").await;
            a.insert(1).await;
            let b = cluster.join("b").await;
            let grant = a.shards.grant(&0).unwrap();
            assert!(cluster.accepts(&grant).await);
            cluster.pause(&a);
            cluster.until(|| b.owned() == 1).await;
            assert!(!cluster.accepts(&grant).await);
            assert!(a.shards.grant(&0).is_none());
            cluster.resume(&a).await;
            sleep(LEASE).await;
            b.instance.drain().await.unwrap();
            cluster.until(|| a.owned() == 1).await;
            assert!(!cluster.accepts(&grant).await);
        });
    }
}

#[test]
fn a_restart_takes_over_from_a_process_that_is_still_stopping() {
    simulate(1, async |cluster| {
        let first = cluster.join("a").await;
        first.insert(4).await;
        let second = cluster.join("a").await;
        cluster.until(|| second.owned() == 4).await;
        assert_eq!(second.instance.instances().unwrap().len(), 1);
    });
}

#[test]
fn a_name_is_refused_only_while_its_instance_runs() {
    simulate(1, async |cluster| {
        let first = cluster.join("a").await;
        first.insert(4).await;
        let mut info = InstanceInfo::new("a");
        info.address = "elsewhere".into();
        let options = Options::new(info.clone()).clock(cluster.control.clock(first.host));
        let second = Registration::start(cluster.store.clone(), options).await;
        assert!(matches!(second, Err(Error::DuplicateName { address, .. }) if address == "a"));
        sleep(SECOND).await;
        assert_eq!([first.owned(), first.metric("grants_total")], [4, 4]);
        assert_eq!(first.instance.instances().unwrap()[0].address, "a");

        cluster.control.crash(first.host);
        for (info, limit) in [(InstanceInfo::new("a"), SECOND / 10), (info, 2 * SECOND)] {
            let start = cluster.control.now();
            cluster.open(info).await;
            assert!(cluster.control.now() - start < limit);
        }
    });
}
