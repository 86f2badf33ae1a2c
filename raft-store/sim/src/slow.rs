//! A state machine whose commands take time and change nothing, and a load that is too much for it.

use crate::cluster::{Cluster, host_of};
use bytes::Bytes;
use quorate_mvcc::{
    Evaluation, LeaderMachine, LeaderView, Machine, MachineEffects, MachineError, MachineView,
};
use quorate_seams::Control;
use quorate_sim_hosts::pick;
use quorate_store::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const NAME: &str = "slow";
/// How many commands can be applied within the time limit of one.
pub(crate) const CAPACITY: u32 = 30;

#[derive(Debug)]
pub(crate) struct Slow {
    control: Control,
    cost: Duration,
    is_raw: bool,
}

impl Slow {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        Self {
            control: cluster.control.clone(),
            cost: cost(cluster),
            is_raw: cluster.plan.has_commands,
        }
    }
}

impl LeaderMachine for Slow {
    fn evaluate(&self, _: &LeaderView<'_>, _: &[u8]) -> Result<Evaluation, Error> {
        self.control.spend(self.cost);
        Ok(Evaluation::new(Bytes::new(), Vec::new()))
    }
}

impl Machine for Slow {
    fn name(&self) -> &str {
        NAME
    }

    fn apply(&self, _: &MachineView<'_>, _: Bytes) -> Result<MachineEffects, MachineError> {
        self.control.spend(self.cost);
        Ok(MachineEffects::answer(""))
    }

    fn on_leader(&self) -> Option<&dyn LeaderMachine> {
        if self.is_raw { None } else { Some(self) }
    }
}

/// How long one command takes.
fn cost(cluster: &Cluster) -> Duration {
    cluster.plan.request_timeout / CAPACITY
}

/// Commands that arrive faster than they can be applied.
pub(crate) struct Overload {
    /// How many times the capacity they are.
    pub(crate) factor: u32,
    acknowledged: Arc<AtomicU32>,
}

impl Overload {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        Self { factor: pick(&*cluster.random, &[2, 2, 10]), acknowledged: Arc::default() }
    }

    /// Sends commands to random members for a time, without waiting for their outcomes. Returns how many commands
    /// were acknowledged meanwhile.
    pub(crate) async fn run(&self, cluster: &Cluster, time: Duration) -> u32 {
        let mut next = cluster.clock.now();
        let ends = next + time;
        while next < ends {
            next = next + cost(cluster) / self.factor;
            cluster.clock.sleep_until(next).await;
            let Some((id, core, _)) = cluster.any(&*cluster.random) else { continue };
            let acknowledged = Arc::clone(&self.acknowledged);
            drop(cluster.control.spawn_on(host_of(id), async move {
                if core.execute(NAME, Bytes::from_static(b"work")).await.is_ok() {
                    acknowledged.fetch_add(1, Ordering::Relaxed);
                }
            }));
        }
        self.acknowledged.swap(0, Ordering::Relaxed)
    }
}
