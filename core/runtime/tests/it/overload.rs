//! Commands that arrive faster than `apply` runs them.

use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{Command, NOTES, client, serve, wait_for_grants, write};
use quorate_runtime::machine::Error;
use quorate_runtime::seams::sync::Mutex;
use quorate_runtime::seams::{Task, spawn, spawn_detached};
use quorate_runtime::store::Certainty;
use quorate_runtime::{Client, Instance, State, StateMachine, Table};
use quorate_test_support::{eventually, soon};
use std::sync::Arc;
use std::time::Duration;

const COUNT: Table<(), usize> = Table::new("count");
/// How long a command of a flood takes.
const COST: Duration = Duration::from_millis(50);

/// Counts its commands, each of which says how long it takes.
struct Counter;

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Command = Duration;
    type Response = ();
    type Rejection = ();
    type Value = ();

    #[allow(clippy::disallowed_methods, reason = "it stands for an application that is slow")]
    fn apply(&self, state: &mut State<'_>, cost: Duration) -> Result<(), ()> {
        std::thread::sleep(cost);
        let count = state.table(COUNT);
        count.insert(&(), &(count.get(&()).unwrap_or(0) + 1));
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    sent: usize,
    acknowledged: usize,
    /// As not applied, and with the cause.
    refused: usize,
    /// In any other way.
    failed: usize,
}

impl Counts {
    fn record(&mut self, result: Result<Result<(), ()>, Error>) {
        match result {
            Ok(_) => self.acknowledged += 1,
            Err(error)
                if error.certainty() == Certainty::DefinitelyNot
                    && error.to_string().contains("overloaded") =>
            {
                self.refused += 1;
            }
            Err(_) => self.failed += 1,
        }
    }
}

/// Sends commands at a fixed rate, whatever becomes of them.
struct Flood {
    counts: Arc<Mutex<Counts>>,
    sender: Task<()>,
}

impl Flood {
    /// `factor` is the rate as a multiple of the capacity.
    fn start(instance: &Instance, factor: u32, has_ids: bool) -> Self {
        let counter = instance.machine::<Counter>().unwrap();
        let clock = instance.clock();
        let counts = Arc::<Mutex<Counts>>::default();
        let shared = Arc::clone(&counts);
        let sender = spawn(async move {
            let mut next = clock.now();
            loop {
                shared.lock().sent += 1;
                let command = execute(counter.clone(), has_ids, Arc::clone(&shared));
                drop(spawn_detached(command));
                next = next + COST / factor;
                clock.sleep_until(next).await;
            }
        });
        Self { counts, sender }
    }

    fn counts(&self) -> Counts {
        *self.counts.lock()
    }

    /// Waits until commands are refused, and others are acknowledged after that.
    async fn wait_for_shedding(&self) {
        eventually("refusals", async || self.counts().refused >= 20).await;
        let before = self.counts().acknowledged;
        eventually("answers", async || self.counts().acknowledged >= before + 20).await;
    }

    /// Stops sending, and waits for all answers.
    async fn finish(self) -> Counts {
        self.sender.stop().await;
        eventually("all answers", async || {
            let counts = *self.counts.lock();
            (counts.acknowledged + counts.refused + counts.failed == counts.sent).then_some(counts)
        })
        .await
    }
}

async fn execute(counter: Client<Counter>, has_id: bool, counts: Arc<Mutex<Counts>>) {
    let result = if has_id {
        counter.execute_once(counter.request_id(), COST).await
    } else {
        counter.execute(COST).await
    };
    counts.lock().record(result);
}

/// Checks that nothing was applied that was refused, and that nearly all callers have learned it.
async fn assert_shed(instance: &Instance, all: &[Counts]) {
    let counter = instance.machine::<Counter>().unwrap();
    let applied = counter.table(COUNT).get(&()).await.unwrap().unwrap();
    let acknowledged: usize = all.iter().map(|counts| counts.acknowledged).sum();
    let failed: usize = all.iter().map(|counts| counts.failed).sum();
    assert!((acknowledged..=acknowledged + failed).contains(&applied), "{applied}: {all:?}");
    assert!(10 * acknowledged >= 8 * applied, "{applied}: {all:?}");
}

async fn metric(instance: &Instance, name: &str) -> f64 {
    let page = instance.metrics().await.unwrap();
    let line = page.lines().find(|line| line.starts_with(name));
    line.unwrap_or_else(|| panic!("{name}: {page}")).rsplit(' ').next().unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn at_twice_the_capacity_the_excess_is_refused_and_the_rest_is_acknowledged() {
    let loopback = Loopback::new(1);
    let instance = loopback.builder(0).machine(Counter).start().await.unwrap();
    let flood = Flood::start(&instance, 2, false);
    flood.wait_for_shedding().await;
    assert!(metric(&instance, "quorate_overload_refusals_total").await >= 20.0);
    assert!(metric(&instance, "quorate_queue_delay_seconds").await > 0.0);
    assert_shed(&instance, &[flood.finish().await]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn floods_from_all_kinds_of_instances_hold_up_neither_others_nor_timers_nor_a_drain() {
    let loopback = Loopback::new(3);
    let start = |number| loopback.builder(number).machine(Counter).may_vote(number < 3).start();
    let all = futures::future::try_join_all((0..5).map(start)).await.unwrap();
    wait_for_roles(&all, 3, 0).await;
    let leader = leader(&all).await;
    let [.., flooding, modest] = &all[..] else { unreachable!() };
    for id in 0..4 {
        write(modest, id, "").await;
    }
    let (drained, _serving) = serve(flooding).await;
    wait_for_grants(&drained, 4).await;

    let floods = [
        Flood::start(&all[leader], 3, false),
        Flood::start(&all[(leader + 1) % 3], 3, true),
        Flood::start(flooding, 3, false),
    ];
    for flood in &floods {
        flood.wait_for_shedding().await;
    }
    assert!(metric(flooding, "quorate_instance_overload_refusals_total").await >= 20.0);

    let notes = client(modest);
    for _ in 0..20 {
        notes.execute(Command::Write(0, "in time".to_owned())).await.unwrap().unwrap();
    }
    notes.execute(Command::RemoveAfter(0, Duration::ZERO)).await.unwrap().unwrap();
    eventually("the timer", async || notes.table(NOTES).get(&0).await.unwrap().is_none()).await;
    let (successor, _serving) = serve(modest).await;
    soon(flooding.drain()).await.unwrap();
    wait_for_grants(&successor, 3).await;

    let counts = futures::future::join_all(floods.map(Flood::finish)).await;
    assert_shed(modest, &counts).await;
}
