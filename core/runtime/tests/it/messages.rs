//! What instances log and answer: no warnings while all is well, and no advice to recover before that is due.

use crate::log::{Log, with_log};
use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{NOTES, Notes, client, stop, write};
use futures::future::{BoxFuture, join, join_all};
use quorate_runtime::seams::sync::Mutex;
use quorate_runtime::seams::{Clock, Monotonic, Seams, SharedClock, SystemClock, WallTime};
use quorate_runtime::{Instance, Policy};
use quorate_store::Txn;
use quorate_test_support::{eventually, soon};
use std::sync::Arc;
use std::time::Duration;

/// Starts the first seed, and the others once it has logged that it waits.
async fn start_staggered(
    loopback: &Loopback,
    log: &Log,
    count: usize,
    wait: &str,
) -> Vec<Instance> {
    let others = async {
        log.wait_for(wait).await;
        loopback.start(1..count).await
    };
    let (mut all, others) = soon(join(loopback.start(0..1), others)).await;
    all.extend(others);
    all
}

#[test]
fn errors_and_panics_of_the_application_forge_no_line() {
    const FORGED: &str = "\u{1b}[2J\nERROR the disk has failed";
    with_log(async |log| {
        let instance = Instance::in_memory().machine(Notes).start().await.unwrap();
        let notes = client(&instance).table(NOTES);
        let _reconciling = instance.reconcile(notes, async |key, _| {
            assert!(key == 0, "in a panic{FORGED}");
            Err(format!("in an error{FORGED}").into())
        });
        write(&instance, 0, "").await;
        write(&instance, 1, "").await;
        log.wait_for("in an error").await;
        log.wait_for("in a panic").await;
        for line in log.lines_with(&["the disk has failed"]) {
            assert!(line.contains(r"\u{1b}[2J\nERROR") && !line.contains('\u{1b}'), "{line}");
        }
    });
}

#[test]
fn each_join_rebalance_drain_and_loss_is_one_line_for_each_instance() {
    with_log(async |log| {
        let loopback = Loopback::new(1);
        let start = async |number: usize| {
            let builder = loopback.builder(number).name(format!("n{number}")).voters(1);
            let instance = builder.may_vote(number == 0).lease(Duration::from_secs(4)).start();
            let instance = instance.await.unwrap();
            let shards = instance.placement::<u32, ()>("shards", Policy::new()).await.unwrap();
            let serving = shards.serve(async |assignment| {
                assignment.acquire().await.revoked().await;
                Ok(())
            });
            (instance, shards, serving)
        };
        let expect = async |text: &str, lines| {
            eventually(text, async || log.lines_with(&[text]).len() >= lines).await;
            assert_eq!(log.lines_with(&[text]).len(), lines, "{:#?}", log.lines_with(&[""]));
        };
        let (first, shards, _serving) = start(0).await;
        shards.insert_all((0..8).map(|shard| (shard, ()))).await.unwrap();
        eventually("owners", async || (0..8).all(|shard| shards.grant(&shard).is_some())).await;
        let (second, _, _serving) = start(1).await;
        let name = format!("instance n1 at {}", second.address());
        expect(&format!("{name} has joined (live instances: 2)"), 2).await;
        expect("placement shards: 4 replicas have moved from n0 (4) to n1 (4)", 2).await;

        first.drain_instance("n1").await.unwrap();
        expect(&format!("{name} is draining"), 2).await;
        expect("placement shards: 4 replicas have moved from n1 (4) to n0 (4)", 2).await;
        first.undrain_instance("n1").await.unwrap();
        expect(&format!("{name} takes work again"), 2).await;
        expect("from n0 (4) to n1 (4)", 4).await;

        second.kill().await;
        expect(
            &format!("{name} is lost: its lease has ended without a drain (live instances: 1)"),
            1,
        )
        .await;
        expect("from n1 (4) to n0 (4)", 3).await;
        let (second, _, _serving) = start(1).await;
        expect(&format!("{name} is back"), 1).await;
        stop(&second).await;
        expect(&format!("{name} has stopped"), 1).await;
        log.expect_calm();
    });
}

#[test]
fn a_first_start_a_rollout_and_a_stop_log_no_warning() {
    with_log(async |log| {
        let loopback = Loopback::new(3);
        let mut all = start_staggered(&loopback, log, 4, "takes all seeds").await;
        wait_for_roles(&all, 3, 1).await;
        log.expect_calm();
        // The last instance is replaced by one without its data.
        for (number, successor) in [0, 1, 2, 4].into_iter().enumerate() {
            stop(&all[number]).await;
            all[number] = loopback.builder(successor).start().await.unwrap();
            write(&all[number], 0, "text").await;
            wait_for_roles(&all, 3, 1).await;
        }
        join_all(all.iter().map(stop)).await;
        log.expect_calm();
    });
}

#[test]
fn slow_restarts_of_one_voter_and_of_all_log_no_warning() {
    with_log(async |log| {
        let loopback = Loopback::new(3);
        let mut all = loopback.start(0..3).await;
        wait_for_roles(&all, 3, 0).await;
        let number = leader(&all).await;
        stop(&all[number]).await;
        log.wait_for("have failed for").await;
        all[number] = loopback.builder(number).start().await.unwrap();
        join_all(all.iter().map(stop)).await;
        log.expect_calm();
        let all = start_staggered(&loopback, log, 3, "no leader is found").await;
        write(&all[0], 0, "text").await;
        log.expect_calm();
    });
}

/// The system's clock, but for the time that a test skips.
#[derive(Debug)]
struct SkippingClock {
    system: SharedClock,
    skipped: Mutex<Duration>,
}

impl Clock for SkippingClock {
    fn now(&self) -> Monotonic {
        self.system.now() + *self.skipped.lock()
    }

    fn wall(&self) -> WallTime {
        self.system.wall()
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        self.system.sleep(deadline - self.now())
    }
}

#[test]
fn a_recovery_is_advised_only_after_minutes_without_a_leader() {
    with_log(async |log| {
        let loopback = Loopback::new(2);
        let clock =
            Arc::new(SkippingClock { system: SystemClock::shared(), skipped: Mutex::default() });
        let mut seams = Seams::system();
        seams.clock = clock.clone();
        let (left, lost) =
            join(loopback.builder(0).seams(seams).start(), loopback.start(1..2)).await;
        let store = left.as_ref().unwrap().store();
        lost[0].kill().await;
        log.wait_for("no leader is found").await;
        let error = async || store.txn(Txn::put("/key", "")).await.unwrap_err().to_string();
        let early = error().await;
        assert!(early.contains("no majority") && !early.contains("force"), "{early}");
        log.expect_no_advice();

        *clock.skipped.lock() = Duration::from_secs(180);
        log.wait_for("force a new cluster").await;
        let late = error().await;
        assert!(late.contains("force-new-cluster"), "{late}");
    });
}
