//! One of the five processes: it serves shards, and executes one command after the other, without a retry.

use super::event::Event;
use crate::Outcome;
use crate::runtime::harness::{Role, log_if_asked};
use futures::future::join;
use quorate_runtime::{Client, Instance, Policy, State, StateMachine, Table};
use std::time::{Duration, Instant};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::sleep;

pub(super) const SHARDS: u32 = 100;
/// The variable that sets this in the policy.
pub(super) const FAST_FAILOVER: &str = "BENCH_FAST_FAILOVER";
/// From the end of a command to the next one.
const WRITE_INTERVAL: Duration = Duration::from_millis(5);
const ROLE_INTERVAL: Duration = Duration::from_millis(20);

const COUNTS: Table<u32, u64> = Table::new("counts");

struct Counter;

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Command = u32;
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn apply(&self, state: &mut State<'_>, key: u32) -> Result<(), ()> {
        let counts = state.table(COUNTS);
        counts.insert(&key, &(counts.get(&key).unwrap_or(0) + 1));
        Ok(())
    }
}

/// Lives as long as a task owns its shard.
struct Owning(u32);

impl Drop for Owning {
    fn drop(&mut self) {
        Event::Released(self.0).report();
    }
}

pub(crate) async fn run() -> Outcome<()> {
    log_if_asked();
    let instance = Instance::from_env()?.machine(Counter).start().await?;
    let is_fast = std::env::var_os(FAST_FAILOVER).is_some();
    let policy = if is_fast { Policy::new().fast_failover() } else { Policy::new() };
    let shards = instance.placement::<u32, ()>("shards", policy).await?;
    shards.insert_all((0..SHARDS).map(|shard| (shard, ()))).await?;
    let _serving = shards.serve(|assignment| async move {
        assignment.acquire().await;
        Event::Acquired(*assignment.key()).report();
        let _owning = Owning(*assignment.key());
        std::future::pending().await
    });

    // The work is dropped when the drain has ended. The command that is under way then still counts.
    let (working, drained) = oneshot::channel();
    let work = async {
        let _working = working;
        report_roles(&instance).await
    };
    let (stopped, ()) = join(instance.run_until(work), write(instance.machine()?, drained)).await;
    Ok(stopped?)
}

async fn report_roles(instance: &Instance) -> quorate_runtime::Result<()> {
    let mut reported = None;
    loop {
        let role = Role::of(instance);
        if reported.replace(role) != Some(role) {
            Event::Became(role).report();
        }
        sleep(ROLE_INTERVAL).await;
    }
}

async fn write(counter: Client<Counter>, mut drained: oneshot::Receiver<()>) {
    let mut acknowledged = Instant::now();
    while drained.try_recv() == Err(TryRecvError::Empty) {
        let error = counter.execute(std::process::id()).await.err().map(|error| error.to_string());
        let pause = acknowledged.elapsed();
        if error.is_none() {
            acknowledged += pause;
        }
        Event::Executed { error, pause }.report();
        sleep(WRITE_INTERVAL).await;
    }
}
