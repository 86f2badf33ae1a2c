//! The simulation's machine for runs with partial failures: large commands, slow ones, and a timer.

use crate::check::Disturbance;
use crate::cluster::Cluster;
use quorate_runtime::{Schema, State, StateMachine, Timer};
use quorate_seams::{Control, Detached, Host};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// How long a slow command takes. It is long, so that few commands are an overload.
pub(crate) const COST: Duration = Duration::from_millis(200);
/// A command with this much text does not fit into one packet.
const LARGE_BYTES: usize = 1500;
const ALARM: Timer<u8> = Timer::new("alarm");
const ALARM_DELAY: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    /// Stores the text, and the time.
    Write(String),
    /// Takes [`COST`], and changes nothing.
    Compute,
    SetAlarm,
    Ring,
    CountRings,
}

impl Command {
    /// A write that needs large packets, both to the leader and from it.
    pub(crate) fn large() -> Self {
        Self::Write("x".repeat(LARGE_BYTES))
    }
}

/// Each command returns how often the alarm has rung before it.
pub(crate) struct Workload(pub(crate) Control);

impl StateMachine for Workload {
    const NAME: &'static str = "quorate-simulation-workload";
    type Command = Command;
    type Response = u64;
    type Rejection = ();
    type Value = String;

    fn schema(schema: &mut Schema<Self>) {
        schema.timer(ALARM, |_| Command::Ring);
    }

    fn apply(&self, state: &mut State<'_, String>, command: Command) -> Result<u64, ()> {
        let rings = state.get("rings").and_then(|rings| rings.parse().ok()).unwrap_or(0);
        match command {
            Command::Write(text) => state.put("text", &format!("{:?} {text}", state.now())),
            Command::Compute => self.0.spend(COST),
            Command::SetAlarm => state.timer(ALARM).set_after(&0, ALARM_DELAY),
            Command::Ring => state.put("rings", &(rings + 1).to_string()),
            Command::CountRings => {}
        }
        Ok(rings)
    }
}

/// Sends a command from the process of a host, and passes on the outcome. `None` if the process has not started.
pub(crate) fn send<T: Send + 'static>(
    cluster: &Cluster,
    host: Host,
    command: Command,
    then: impl FnOnce(Result<u64, String>) -> T + Send + 'static,
) -> Option<Detached<T>> {
    let client = cluster.instance(host)?.machine::<Workload>().ok()?;
    Some(cluster.control.spawn_on(host, async move {
        let outcome = client.execute(command).await;
        then(outcome.map(Result::unwrap_or_default).map_err(|error| error.to_string()))
    }))
}

/// Commands that arrive faster than they can be applied.
pub(crate) struct Overload {
    /// How many times the capacity they are.
    factor: u32,
    acknowledged: Arc<AtomicU32>,
}

impl Overload {
    pub(crate) fn begin(cluster: &Cluster) -> Self {
        let factor = cluster.pick(&[2, 2, 10]);
        cluster.journal.note(format_args!("the load is {factor} times what can be applied"));
        cluster.set_disturbed(Disturbance::Overload, true);
        Self { factor, acknowledged: Arc::default() }
    }

    /// Sends commands from random hosts for a time, without waiting for their outcomes. Returns how many commands were
    /// acknowledged meanwhile.
    pub(crate) async fn run(&self, cluster: &Cluster, time: Duration) -> u32 {
        let mut next = cluster.clock.now();
        let ends = next + time;
        while next < ends {
            next = next + COST / self.factor;
            cluster.clock.sleep_until(next).await;
            let acknowledged = self.acknowledged.clone();
            drop(send(cluster, cluster.pick(&cluster.hosts()), Command::Compute, move |outcome| {
                acknowledged.fetch_add(u32::from(outcome.is_ok()), Ordering::Relaxed);
            }));
        }
        self.acknowledged.swap(0, Ordering::Relaxed)
    }

    pub(crate) fn end(cluster: &Cluster) {
        cluster.journal.note("the overload has ended");
        cluster.set_disturbed(Disturbance::Overload, false);
    }
}
