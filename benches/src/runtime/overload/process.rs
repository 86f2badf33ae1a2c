//! One of the five processes: it serves shards, and sends the load that the bench asks for. It repeats no command.

use super::message::{Counts, Load};
use crate::Outcome;
use crate::runtime::harness::log_if_asked;
use crate::usage::cpu_seconds;
use quorate_runtime::machine::Error;
use quorate_runtime::store::Unavailability;
use quorate_runtime::{Client, Instance, Policy, State, StateMachine, Table};
use quorate_seams::sync::Mutex;
use quorate_seams::{spawn_blocking, spawn_detached};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use tokio::time::sleep;

pub(super) const SHARDS: u32 = 100;
const TICK: Duration = Duration::from_millis(5);
/// A sender that has fallen further behind leaves commands out, so that its rate does not turn into bursts.
const MAX_LAG: Duration = Duration::from_millis(50);
/// How many of its failed commands a process shows with their errors.
const SHOWN_FAILURES: usize = 5;

const COUNTS: Table<u32, u64> = Table::new("counts");

static TOTALS: LazyLock<Mutex<Counts>> = LazyLock::new(Mutex::default);

struct Counter;

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Command = (u32, Duration);
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn apply(&self, state: &mut State<'_>, (key, cost): (u32, Duration)) -> Result<(), ()> {
        let began = Instant::now();
        while began.elapsed() < cost {
            std::hint::spin_loop();
        }
        let counts = state.table(COUNTS);
        counts.insert(&key, &(counts.get(&key).unwrap_or(0) + 1));
        Ok(())
    }
}

/// Lives as long as a task owns its shard.
struct Owning;

impl Drop for Owning {
    fn drop(&mut self) {
        TOTALS.lock().released += 1;
    }
}

pub(crate) async fn run() -> Outcome<()> {
    log_if_asked();
    let instance = Instance::from_env()?.machine(Counter).start().await?;
    let shards = instance.placement::<u32, ()>("shards", Policy::new()).await?;
    shards.insert_all((0..SHARDS).map(|shard| (shard, ()))).await?;
    let _serving = shards.serve(|assignment| async move {
        assignment.acquire().await;
        TOTALS.lock().acquired += 1;
        let _owning = Owning;
        std::future::pending().await
    });

    let counter = instance.machine()?;
    let store = instance.store();
    let runtime = tokio::runtime::Handle::current();
    // On a thread of its own, so that the counts are read on time however long the queue of tasks is.
    let answering = spawn_blocking(move || -> Outcome<()> {
        let _entered = runtime.enter();
        let mut goes_on = Arc::new(AtomicBool::new(false));
        for line in std::io::stdin().lines() {
            if let Some(load) = serde_json::from_str::<Option<Load>>(&line?)? {
                goes_on.store(false, Ordering::Relaxed);
                goes_on = Arc::new(AtomicBool::new(true));
                drop(spawn_detached(send(counter.clone(), load, Arc::clone(&goes_on))));
            }
            let totals = *TOTALS.lock();
            let term = store.status().term.0;
            let counts = Counts { term, cpu_seconds: cpu_seconds()?, ..totals };
            println!("{}", serde_json::to_string(&counts)?);
        }
        Ok(())
    });
    answering.await.ok_or("answering the bench has panicked")?
}

async fn send(counter: Client<Counter>, load: Load, goes_on: Arc<AtomicBool>) {
    match load {
        Load::None => {}
        Load::Callers { callers, cost } => {
            for _ in 0..callers {
                let counter = counter.clone();
                let goes_on = Arc::clone(&goes_on);
                drop(spawn_detached(async move {
                    while goes_on.load(Ordering::Relaxed) {
                        execute(&counter, cost).await;
                    }
                }));
            }
        }
        Load::Steady { rate, cost } => {
            let mut last = Instant::now();
            let mut due = 0.0;
            while goes_on.load(Ordering::Relaxed) {
                let passed = last.elapsed();
                last += passed;
                due += rate * passed.min(MAX_LAG).as_secs_f64();
                while due >= 1.0 {
                    due -= 1.0;
                    let counter = counter.clone();
                    drop(spawn_detached(async move { execute(&counter, cost).await }));
                }
                sleep(TICK).await;
            }
        }
    }
}

async fn execute(counter: &Client<Counter>, cost: Duration) {
    TOTALS.lock().sent += 1;
    let result = counter.execute((std::process::id(), cost)).await;
    let mut totals = TOTALS.lock();
    match result {
        Ok(_) => totals.acknowledged += 1,
        Err(Error::Store(error))
            if Unavailability::of(&error) == Some(Unavailability::TooManyRequests) =>
        {
            totals.refused += 1;
        }
        Err(error) => {
            totals.failed += 1;
            if totals.failed <= SHOWN_FAILURES {
                eprintln!("a command has failed: {error}");
            }
        }
    }
}
