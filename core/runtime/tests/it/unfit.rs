//! Leaders and voters that run, but are of no use.

use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{Command, client, wait_for_text, write};
use crate::relay::Network;
use futures::future::{BoxFuture, try_join_all};
use quorate_runtime::Instance;
use quorate_runtime::seams::{Clock, Monotonic, Seams, SharedClock, WallTime, spawn, timeout};
use quorate_test_support::failing_disk::{Condition, FailingDisk};
use quorate_test_support::firewall::Firewall;
use quorate_test_support::{eventually, soon};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
use std::time::Duration;
use tokio::runtime::Runtime;

async fn metric(instance: &Instance, name: &str) -> Option<f64> {
    let page = instance.metrics().await.ok()?;
    let line = page.lines().find(|line| line.split([' ', '{']).next() == Some(name))?;
    line.rsplit(' ').next()?.parse().ok()
}

async fn wait_for_another_leader(all: &[Instance], former: usize) {
    let leads = |(number, it): (usize, &Instance)| number != former && it.is_leader();
    eventually("another leader", async || all.iter().enumerate().any(leads)).await;
}

/// Whether there is a leader for which this instance has no vote.
fn has_lost_its_vote(all: &[Instance], address: &str) -> bool {
    all.iter().any(|it| it.is_leader() && !it.voters().iter().any(|voter| voter == address))
}

/// Three voters and a standby, each with a disk of its own.
async fn start_on_disks(loopback: &Loopback) -> (Vec<Instance>, [FailingDisk; 4]) {
    let disks: [FailingDisk; 4] = Default::default();
    let start = |number: usize| loopback.builder(number).seams(disks[number].seams()).start();
    let all = try_join_all((0..4).map(start)).await.unwrap();
    wait_for_roles(&all, 3, 1).await;
    (all, disks)
}

fn the_others_go_on_after(fault: fn(&Firewall, &str)) {
    let Some(firewall) = Firewall::in_own_network() else { return };
    Runtime::new().unwrap().block_on(async {
        let loopback = Loopback::new(3);
        let all = loopback.start(0..3).await;
        wait_for_roles(&all, 3, 0).await;
        write(&all[0], 1, "before").await;
        let former = leader(&all).await;
        fault(&firewall, loopback.address(former));
        wait_for_another_leader(&all, former).await;
        let text = "x".repeat(10_000);
        soon(write(&all[(former + 1) % 3], 1, &text)).await;
        wait_for_text(&all[(former + 2) % 3], 1, &text).await;
        eventually("the end of its term", async || !all[former].is_leader()).await;
    });
}

#[test]
fn a_leader_whose_port_is_closed_gives_way() {
    the_others_go_on_after(Firewall::close);
}

#[test]
fn a_leader_whose_large_packets_are_lost_gives_way() {
    the_others_go_on_after(Firewall::drop_large_packets);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_entries_are_lost_while_its_probes_pass_gives_way() {
    let loopback = Loopback::new(3);
    let ways: [Arc<Network>; 3] = Default::default();
    let mut relays = Vec::new();
    for (number, way) in ways.iter().enumerate() {
        relays.push(way.relay(loopback.address(number), loopback.address(number + 5)).await);
    }
    let start = |number| loopback.builder(number).listen(loopback.address(number + 5)).start();
    let all = try_join_all((0..3).map(start)).await.unwrap();
    wait_for_roles(&all, 3, 0).await;
    write(&all[0], 1, "before").await;
    let former = leader(&all).await;
    for (number, way) in ways.iter().enumerate() {
        way.loses_jumbo_frames.store(number != former, SeqCst);
    }
    let text = "x".repeat(10_000);
    let notes = client(&all[former]);
    let _stuck = spawn({
        let command = Command::Write(1, text.clone());
        async move { notes.execute(command).await }
    });
    wait_for_another_leader(&all, former).await;
    for way in &ways {
        way.loses_jumbo_frames.store(false, SeqCst);
    }
    eventually("a write", async || {
        client(&all[(former + 1) % 3]).execute(Command::Write(2, text.clone())).await
    })
    .await
    .unwrap();
    assert_eq!(metric(&all[former], "quorate_resignations_total").await, Some(1.0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_disk_hangs_gives_way_and_loses_its_vote() {
    let loopback = Loopback::new(3);
    let (all, disks) = start_on_disks(&loopback).await;
    let hung = leader(&all).await;
    disks[hung].set(Condition::Hung);
    write(&all[3], 1, "meanwhile").await;
    wait_for_another_leader(&all, hung).await;
    eventually("its vote", async || has_lost_its_vote(&all, loopback.address(hung))).await;
    eventually("the end of its term", async || !all[hung].is_leader()).await;
    assert!(metric(&all[hung], "quorate_log_wait_seconds").await > Some(1.0));

    // The cluster has a reserve again.
    all[(hung + 1) % 3].kill().await;
    soon(write(&all[3], 1, "after a crash")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn equally_slow_disks_depose_nobody() {
    let loopback = Loopback::new(3);
    let (all, disks) = start_on_disks(&loopback).await;
    let leader = &all[leader(&all).await];
    let term = leader.store().status().term;
    let notes = client(leader);
    for disk in &disks {
        disk.set(Condition::Slow(Duration::from_secs(3)));
    }
    for id in 0..3 {
        // On a busy machine it may time out, which is no matter here.
        drop(notes.execute(Command::Write(id, String::new())).await);
    }
    assert!(leader.is_leader());
    assert_eq!(leader.store().status().term, term);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_fails_after_each_start_loses_its_vote() {
    let loopback = Loopback::new(3);
    let (mut all, disks) = start_on_disks(&loopback).await;
    let full = (leader(&all).await + 1) % 3;
    disks[full].set(Condition::NoRoomFor(b"too much"));
    write(&all[3], 1, "too much").await;
    let failed = all.remove(full);
    soon(failed.failed()).await;
    failed.kill().await;
    let clock = all[0].clock();
    // It is never silent for the five seconds after which a standby takes over.
    eventually("its vote", async || {
        let start = loopback.builder(full).seams(disks[full].seams()).start();
        if let Some(Ok(instance)) = timeout(&*clock, Duration::from_secs(3), start).await {
            timeout(&*clock, Duration::from_secs(3), instance.failed()).await;
            instance.kill().await;
        }
        has_lost_its_vote(&all, loopback.address(full))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_keeps_crashing_loses_its_vote() {
    let loopback = Loopback::new(3);
    let start = |number| loopback.builder(number).replace_voter_after(Duration::MAX).start();
    let mut all = try_join_all((0..4).map(start)).await.unwrap();
    wait_for_roles(&all, 3, 1).await;
    let crashing = (leader(&all).await + 1) % 3;
    let lifetime = Duration::from_millis(1500);
    for _ in 0..20 {
        if has_lost_its_vote(&all, loopback.address(crashing)) {
            return;
        }
        all[crashing].clock().sleep(lifetime).await;
        all[crashing].kill().await;
        all[crashing] = start(crashing).await.unwrap();
    }
    panic!("it still votes");
}

#[derive(Debug)]
struct WrongClock {
    right: SharedClock,
    days_ahead: AtomicI64,
}

impl Clock for WrongClock {
    fn now(&self) -> Monotonic {
        self.right.now()
    }

    fn wall(&self) -> WallTime {
        let seconds = self.right.wall().as_secs() + 86_400 * self.days_ahead.load(SeqCst);
        WallTime(Duration::from_secs(seconds.unsigned_abs()))
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        self.right.sleep_until(deadline)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_is_ahead_or_behind_gives_way() {
    let loopback = Loopback::new(3);
    let clocks = [(); 3].map(|()| {
        Arc::new(WrongClock { right: Seams::system().clock, days_ahead: AtomicI64::new(0) })
    });
    let start = |number: usize| {
        let seams = Seams { clock: clocks[number].clone(), ..Seams::system() };
        loopback.builder(number).seams(seams).start()
    };
    let all = try_join_all((0..3).map(start)).await.unwrap();
    wait_for_roles(&all, 3, 0).await;
    for days in [300_i32, -300] {
        let wrong = leader(&all).await;
        clocks[wrong].days_ahead.store(days.into(), SeqCst);
        wait_for_another_leader(&all, wrong).await;
        let offset = async || metric(&all[wrong], "quorate_clock_offset_seconds").await.unwrap();
        eventually("the metric", async || {
            (offset().await / 86_400.0 - f64::from(days)).abs() < 0.1
        })
        .await;
        clocks[wrong].days_ahead.store(0, SeqCst);
        eventually("its end", async || offset().await.abs() < 10.0).await;
    }
}
