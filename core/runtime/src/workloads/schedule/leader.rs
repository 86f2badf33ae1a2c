//! The leader's loop: it takes a step for each workload that may need one, and waits until its copy shows them.

use super::draft::{StepContext, step, with_margin};
use super::placer::{Placer, Server, Servers};
use super::timers::Timers;
use crate::Policy;
use crate::workloads::machine::{Command, MAX_CHANGES};
use crate::workloads::rows::{Presence, Rows, Tables};
use crate::workloads::{ACCOUNT, Workload, Workloads};
use futures::{FutureExt, StreamExt, stream};
use quorate_machine::mirror::Update;
use quorate_seams::{Monotonic, SharedClock, bug};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How often the leader looks which instances are there. That takes no request.
const PRESENCE_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// After a restore, the leader allows for deadlines of at least this length, which the backup may not know of.
const ASSUMED_DEADLINE: Duration = Duration::from_secs(60);
/// How long the row of an instance that is gone and has no programs is kept.
const FORGET_AFTER: Duration = Duration::from_secs(600);
const CONCURRENT_COMMANDS: usize = 32;

struct Leader {
    workloads: Workloads,
    policy: Policy<Workload>,
    clock: SharedClock,
    began: Monotonic,
    /// What the last steps were based on.
    servers: Arc<Servers>,
    was_held: bool,
    /// By workload.
    timers: BTreeMap<String, Timers>,
    /// The workloads that have changed since their last step.
    changed: BTreeSet<String>,
    /// The workloads that wait for room.
    unplaced: BTreeSet<String>,
    /// Since when instances are gone.
    silent: BTreeMap<String, Monotonic>,
}

/// Runs for one term.
pub(in crate::workloads) async fn run(workloads: Workloads, policy: Policy<Workload>) {
    let clock = workloads.instance.clock();
    let mut updates = workloads.mirror.updates();
    let mut leader = Leader {
        workloads,
        policy,
        began: clock.now(),
        clock: clock.clone(),
        servers: Arc::default(),
        was_held: false,
        timers: BTreeMap::new(),
        changed: BTreeSet::new(),
        unplaced: BTreeSet::new(),
        silent: BTreeMap::new(),
    };
    loop {
        while let Some(Some(update)) = updates.next().now_or_never() {
            leader.note(update.ok());
        }
        let commands = leader.decide();
        if !commands.is_empty() {
            leader.send(commands).await;
            continue;
        }
        let due = leader.timers.values().filter_map(|timers| timers.due).min();
        tokio::select! {
            biased;
            Some(update) = updates.next() => leader.note(update.ok()),
            () = clock.tick(PRESENCE_INTERVAL) => {}
            () = clock.sleep_until(due.unwrap_or(Monotonic(Duration::MAX))) => {}
        }
    }
}

impl Leader {
    fn note(&mut self, update: Option<Update<Tables>>) {
        let Some((workloads, allocations, ..)) = update.map(|update| update.changes) else {
            return;
        };
        self.changed.extend(workloads.into_iter().map(|change| change.key));
        self.changed.extend(allocations.into_iter().map(|change| change.key.0));
        // The change may have made room.
        self.changed.append(&mut self.unplaced);
    }

    fn decide(&mut self) -> Vec<Command> {
        let (Ok(rows), Ok(infos)) =
            (self.workloads.rows(), self.workloads.members.servers_for(ACCOUNT))
        else {
            // Time in which the leader knew nothing does not count against any instance.
            self.changed.extend(std::mem::take(&mut self.timers).into_keys());
            return Vec::new();
        };
        let servers = infos.into_iter().filter_map(|info| {
            let registration = rows.nodes.get(&info.name)?.registration.clone();
            Some((info.name.clone(), Server { info, registration }))
        });
        let servers: Servers = servers.collect();
        let mut commands = Vec::new();
        let is_held = self.is_held(&rows, &mut commands);
        if servers != *self.servers || is_held != self.was_held {
            self.servers = Arc::new(servers);
            self.was_held = is_held;
            self.changed.extend(rows.workloads.iter().map(|(name, _)| name.clone()));
        }
        commands.extend(self.observe(&rows));
        commands.extend(self.plan(&rows));
        commands
    }

    /// Whether the cluster was restored, and a deadline from before that may not have passed.
    fn is_held(&self, rows: &Rows, commands: &mut Vec<Command>) -> bool {
        let cluster = self.workloads.cluster();
        let is_restored =
            self.workloads.instance.backend().is_ok_and(|it| it.restored_at().is_some());
        if !is_restored
            || rows.settled.get(&()) == Some(&cluster)
            || bug("restore-forgets-deadlines")
        {
            return false;
        }
        let longest = rows
            .workloads
            .iter()
            .map(|(_, it)| it.longest_deadline)
            .fold(ASSUMED_DEADLINE, Duration::max);
        if self.clock.now() >= self.began + with_margin(longest) {
            commands.push(Command::Settle(cluster));
        }
        true
    }

    /// Records which instances are there, so that all others know.
    fn observe(&mut self, rows: &Rows) -> Option<Command> {
        let now = self.clock.now();
        let earlier = std::mem::take(&mut self.silent);
        let mut changes = Vec::new();
        for (name, node) in rows.nodes.iter() {
            let presence = match self.servers.get(name) {
                Some(server) if server.info.draining => Presence::Draining,
                Some(_) => Presence::Serving,
                None => Presence::Silent,
            };
            let since = earlier.get(name).copied().unwrap_or(now);
            if presence == Presence::Silent {
                self.silent.insert(name.clone(), since);
            }
            if presence != node.presence {
                changes.push((name.clone(), Some(presence)));
            } else if presence == Presence::Silent
                && now >= since + FORGET_AFTER
                && rows.allocations.get_all(name).all(|(_, allocation)| allocation.has_ended())
            {
                changes.push((name.clone(), None));
            }
        }
        changes.truncate(MAX_CHANGES);
        (!changes.is_empty()).then_some(Command::Observe(changes))
    }

    fn plan(&mut self, rows: &Rows) -> Vec<Command> {
        let now = self.clock.now();
        let due = self.timers.iter().filter(|(_, timers)| timers.due.is_some_and(|due| due <= now));
        self.changed.extend(due.map(|(name, _)| name.clone()));
        let mut world = StepContext {
            cluster: self.workloads.cluster(),
            is_held: self.was_held,
            wall: self.clock.wall(),
            random: &*self.workloads.instance.shared.settings.seams.random,
            placer: Placer::new(&self.policy, &self.servers, rows),
        };
        let mut commands = Vec::new();
        for name in std::mem::take(&mut self.changed) {
            let Some(record) = rows.workloads.get(&name) else {
                self.timers.remove(&name);
                continue;
            };
            let timers = self.timers.entry(name.clone()).or_default();
            timers.begin_step(now);
            if let Some(plan) =
                step(record, &rows.allocations_of(&name).collect(), timers, &mut world)
            {
                commands.push(Command::Plan(Box::new(plan)));
                // Whatever becomes of the plan, another step follows.
                self.changed.insert(name);
            } else if record.progress.unplaced.is_some() {
                self.unplaced.insert(name);
            }
        }
        commands
    }

    async fn send(&self, commands: Vec<Command>) {
        let mut sends = Vec::new();
        for command in commands {
            sends.push(self.workloads.send(command));
        }
        let outcomes: Vec<bool> =
            stream::iter(sends).buffer_unordered(CONCURRENT_COMMANDS).collect().await;
        let is_synced = self.workloads.mirror.sync().await.is_ok();
        if !is_synced || !outcomes.contains(&true) {
            self.clock.sleep(RETRY_INTERVAL).await;
        }
    }
}
