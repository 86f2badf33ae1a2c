//! What an orderly stop must not cost: the majority, or the commands of other instances.
//!
//! Both are expected only if the stop *can* keep the majority:
//!
//! - No fault begins from shortly before the signal until the exit. Those that began earlier may go on.
//! - At the signal the stopping instance, the leader and a majority of the voters can reach each other.
//! - Enough of those that they can reach have the data, and get no signal themselves, to be a majority of the voters.

use super::{Counter, Membership};
use crate::Invariant;
use crate::cluster::Cluster;
use futures::future::join;
use quorate_runtime::store::{SharedStore, Txn};
use quorate_runtime::{Client, machine};
use quorate_seams::Host;
use std::sync::Arc;
use std::time::Duration;

/// How long the instances get to notice that a fault has begun or ended.
const NOTICE_TIME: Duration = Duration::from_secs(2);
/// The longest pause between two commands during a stop.
const COMMAND_GAP: Duration = Duration::from_millis(8);
/// The key that is written between these commands.
const KEY: &str = "/simulation/stop";

/// The cluster as it was when an instance got its signal.
pub(crate) struct Stop {
    host: Host,
    process: u64,
    calm_since: Duration,
    membership: Membership,
    /// The hosts that it could reach, with the numbers of their processes.
    reachable: Vec<(Host, u64)>,
    /// Those of them that had the data.
    with_data: Vec<Host>,
}

impl Stop {
    /// `None` if the instance cannot reach a leader that has a majority.
    pub(crate) fn begin(cluster: &Arc<Cluster>, host: Host) -> Option<Arc<Self>> {
        let calm_since = cluster.control.now().saturating_sub(NOTICE_TIME);
        let mut running = cluster.hosts();
        running.retain(|host| cluster.instance(*host).is_some());
        let reachable = cluster.disturbances.lock().connected(running, calm_since);
        let membership = Membership::newest(cluster).filter(|it| it.is_of_leader)?;
        let is_led = reachable.contains(&host) && reachable.contains(&membership.known_by);
        if !is_led || membership.votes_of(&reachable) < membership.majority() {
            return None;
        }
        let has_data = |host: &Host| cluster.instance(*host).is_some_and(|it| it.has_data());
        let stop = Arc::new(Self {
            host,
            process: cluster.process_number(host)?,
            calm_since,
            membership,
            with_data: reachable.iter().copied().filter(has_data).collect(),
            reachable: reachable
                .into_iter()
                .filter_map(|host| Some((host, cluster.process_number(host)?)))
                .collect(),
        });
        if cluster.plan.has_only_operations() {
            stop.start_caller(cluster);
        }
        Some(stop)
    }

    /// Checks the majority, just before the process exits.
    pub(crate) fn end(&self, cluster: &Cluster) {
        let Some(mut spares) = self.staying_with_data(cluster) else { return };
        spares.retain(|host| !self.membership.votes(*host));
        let mut others = cluster.hosts();
        others.retain(|host| *host != self.host && cluster.process_number(*host).is_some());
        let others = cluster.disturbances.lock().connected(others, self.calm_since);
        // A leader that is partly cut off may not know of the spares.
        let Some(newest) = Membership::newest(cluster).filter(|it| others.contains(&it.known_by))
        else {
            return;
        };
        if spares.is_empty() {
            return;
        }
        if self.membership.votes(self.host) {
            cluster.journal.counts.lock().stops_with_spare += 1;
        }
        let left = newest.votes_of(&others);
        if newest.votes(self.host) && left + 1 == newest.majority() {
            let spares: Vec<u32> = spares.iter().map(|host| host.0).collect();
            let message = format!(
                "host {} exits with its vote and leaves {left} of {} voters, although it could reach the leader, and \
                 the spare hosts {spares:?} have the data",
                self.host.0,
                newest.voters.len()
            );
            cluster.journal.violation(Invariant::Majority, message);
        }
    }

    /// The reachable hosts that have got no signal so far.
    fn staying(&self, cluster: &Cluster) -> Vec<Host> {
        let stays = |(host, number): &&(Host, u64)| {
            cluster.state(*host, |state| {
                state.process.as_ref().is_some_and(|it| it.number == *number && !it.is_signalled)
            })
        };
        self.reachable.iter().filter(stays).map(|(host, _)| *host).collect()
    }

    /// Those of them that have had the data all along; `None` unless they can keep the majority.
    fn staying_with_data(&self, cluster: &Cluster) -> Option<Vec<Host>> {
        let mut hosts = self.staying(cluster);
        hosts.retain(|host| self.with_data.contains(host));
        // The cluster may still be growing to its number of voters.
        let needed = self.membership.majority().max(cluster.plan.voters / 2 + 1);
        let is_calm = !cluster.disturbances.lock().any_began_since(self.calm_since);
        (is_calm && hosts.len() >= needed).then_some(hosts)
    }

    /// Lets another instance send commands for as long as the stop lasts.
    fn start_caller(self: &Arc<Self>, cluster: &Arc<Cluster>) {
        let staying = self.staying(cluster);
        if staying.is_empty() {
            return;
        }
        let caller = cluster.pick(&staying);
        if let Some(instance) = cluster.instance(caller)
            && let Ok(counter) = instance.machine()
        {
            let calls =
                self.clone().send_commands(cluster.clone(), caller, counter, instance.store());
            drop(cluster.control.spawn_on(caller, calls));
        }
    }

    async fn send_commands(
        self: Arc<Self>,
        cluster: Arc<Cluster>,
        caller: Host,
        counter: Client<Counter>,
        store: SharedStore,
    ) {
        while cluster.process_number(self.host) == Some(self.process) {
            // A command retries by itself, so only a write of the store shows a short interruption.
            let (written, executed) = join(store.txn(Txn::put(KEY, "")), counter.execute(())).await;
            let outcome = executed.and(written.map_err(machine::Error::Store));
            if self.staying_with_data(&cluster).is_none()
                || !self.staying(&cluster).contains(&caller)
            {
                return;
            }
            // No stop is to blame if a voter that died during the founding keeps the machine from becoming active.
            if matches!(outcome, Err(machine::Error::Inactive { .. })) {
                return;
            }
            if let Err(error) = outcome {
                let message = format!(
                    "a command of host {} fails while host {} stops ({:?}): {error}",
                    caller.0,
                    self.host.0,
                    error.certainty()
                );
                return cluster.journal.violation(Invariant::Commands, message);
            }
            cluster.journal.counts.lock().commands_during_stops += 1;
            cluster.sleep_up_to(COMMAND_GAP).await;
        }
    }
}
