//! Fault injection, within the limits that the store must tolerate.

mod bad_block;
mod partial;

use crate::admin::Operator;
use crate::cluster::{Cluster, Health, LOG_DIR, Node, host_of};
use quorate_seams::disk::Disk;
use quorate_seams::{Crash, Latency, SharedRandom, SimDisk, spawn_detached};
use quorate_sim_hosts::NetworkFaults;
use quorate_sim_hosts::unstable::{PartialFailure, wall_offset};
use quorate_store::Store;
use quorate_types::{LogIndex, MemberId};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// Injects faults.
#[derive(Clone)]
pub(crate) struct Chaos {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) random: SharedRandom,
    pub(crate) stop: Arc<AtomicBool>,
    pub(crate) injected: Arc<AtomicU64>,
    /// The number of faults in progress.
    pub(crate) active: Arc<AtomicU64>,
    /// While this is set, no further fault starts.
    pub(crate) calm: Arc<AtomicBool>,
    pub(crate) restarts: Arc<AtomicU64>,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Partition,
    Loss,
    Delay,
    Duplicate,
    Reset,
    Crash,
    Power,
    Pause,
    SlowDisk,
    SyncError,
    FullDisk,
    Rot,
    BadBlock,
    Skew,
    Transfer,
    Restart,
    Members,
    Wipe,
    SetBack,
    StalledDisk,
    OneWay,
    LargePackets,
    WrongClock,
    Overload,
    Flush,
    Snapshot,
}

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

impl Chaos {
    /// Injects faults at random times until stopped.
    pub(crate) async fn run(self) {
        let enabled = self.enabled();
        let gap = u64::try_from(self.cluster.plan.fault_gap.as_millis()).unwrap_or(1);
        loop {
            self.cluster.clock.sleep(ms(1 + self.random.below(2 * gap))).await;
            if self.stop.load(Ordering::Relaxed) {
                return;
            }
            let at = usize::try_from(self.random.below(enabled.len() as u64)).unwrap_or(0);
            if self.calm.load(Ordering::Relaxed) {
                continue;
            }
            self.injected.fetch_add(1, Ordering::Relaxed);
            self.active.fetch_add(1, Ordering::Relaxed);
            let (fault, active) = (self.clone().inject(enabled[at]), Arc::clone(&self.active));
            drop(spawn_detached(async move {
                fault.await;
                active.fetch_sub(1, Ordering::Relaxed);
            }));
        }
    }

    fn enabled(&self) -> Vec<Fault> {
        let on = self.cluster.plan.faults;
        let kinds = [
            (on.partition, Fault::Partition),
            (on.loss, Fault::Loss),
            (on.delay, Fault::Delay),
            (on.duplicate, Fault::Duplicate),
            (on.crash, Fault::Crash),
            (on.power, Fault::Power),
            (on.pause, Fault::Pause),
            (on.slow_disk, Fault::SlowDisk),
            (on.sync_error, Fault::SyncError),
            (on.full_disk, Fault::FullDisk),
            (on.rot, Fault::Rot),
            (on.bad_block, Fault::BadBlock),
            (on.skew, Fault::Skew),
            (on.transfer, Fault::Transfer),
            (on.restart, Fault::Restart),
            (on.members, Fault::Members),
            (on.wipe, Fault::Wipe),
            (on.rollback, Fault::SetBack),
            (on.reset, Fault::Reset),
            (on.stalled_disk, Fault::StalledDisk),
            (on.one_way, Fault::OneWay),
            (on.large_packets, Fault::LargePackets),
            (on.wrong_clock, Fault::WrongClock),
            (on.overload, Fault::Overload),
            (true, Fault::Flush),
            (true, Fault::Snapshot),
        ];
        kinds.into_iter().filter(|(on, _)| *on).map(|(_, fault)| fault).collect()
    }

    async fn inject(self, fault: Fault) {
        match fault {
            Fault::Partition => self.partition().await,
            Fault::Loss => {
                let loss = 20 + self.random.below(250);
                self.degrade_network(NetworkFaults { loss, ..NetworkFaults::default() }).await;
            }
            Fault::Delay => {
                let delay = (ms(1), ms(5 + self.random.below(120)));
                self.degrade_network(NetworkFaults { delay, ..NetworkFaults::default() }).await;
            }
            Fault::Duplicate => {
                let delay = (ms(0), ms(1 + self.random.below(20)));
                let loss = self.random.below(30);
                self.degrade_network(NetworkFaults {
                    duplicate: 300,
                    delay,
                    loss,
                    ..NetworkFaults::default()
                })
                .await;
            }
            Fault::Reset => self.resets().await,
            Fault::Crash => self.crash().await,
            Fault::Power => self.power().await,
            Fault::Pause => self.pause().await,
            Fault::SlowDisk => self.slow_disk().await,
            Fault::SyncError => {
                let count = self.random.below(5);
                self.fail_disk(|disk| disk.fail_sync_after(count)).await;
            }
            Fault::FullDisk => self.fail_disk(|disk| disk.set_capacity(0)).await,
            Fault::Rot => self.rot().await,
            Fault::BadBlock => self.bad_block().await,
            Fault::Skew => self.skew(),
            Fault::Transfer => self.transfer().await,
            Fault::Restart => self.restart().await,
            Fault::Members => {
                let (cluster, random) = (Arc::clone(&self.cluster), Arc::clone(&self.random));
                Operator { cluster, random }.change().await;
            }
            Fault::Wipe => self.wipe().await,
            Fault::SetBack => {
                self.calm.store(true, Ordering::Relaxed);
                self.roll_back_disk().await;
                self.calm.store(false, Ordering::Relaxed);
            }
            Fault::StalledDisk => self.fail_partly(PartialFailure::StalledDisk).await,
            Fault::OneWay => self.one_way().await,
            Fault::LargePackets => {
                self.fail_partly(PartialFailure::large_packets(&*self.random)).await;
            }
            Fault::WrongClock => self.fail_partly(PartialFailure::wrong_clock(&*self.random)).await,
            Fault::Overload => self.overload().await,
            Fault::Flush => {
                if let Some(id) = self.any() {
                    self.cluster.flush_state(id);
                }
            }
            Fault::Snapshot => self.snapshot().await,
        }
    }

    fn any(&self) -> Option<MemberId> {
        self.cluster.any(&*self.random).map(|(id, ..)| id)
    }

    async fn wait(&self, min: u64, spread: u64) {
        self.cluster
            .clock
            .sleep(self.cluster.plan.stretch(ms(min + self.random.below(spread))))
            .await;
    }

    async fn degrade_network(&self, network_faults: NetworkFaults) {
        self.cluster.net.set_faults(network_faults);
        self.wait(100, 1200).await;
        self.cluster.net.set_faults(NetworkFaults::default());
    }

    /// Resets connections on slow links for a while.
    async fn resets(&self) {
        let reset = 20 + self.random.below(400);
        let delay = (ms(0), ms(1 + self.random.below(60)));
        self.degrade_network(NetworkFaults { reset, delay, ..NetworkFaults::default() }).await;
    }

    /// Waits until any fault that must be the only one has ended. In some runs, [`Chaos::resets`] follows.
    pub(crate) async fn finish(&self) {
        let has_ended = self.until(ms(30_000), || !self.calm.load(Ordering::Relaxed)).await;
        // No other fault may follow, because it might unblock a transfer that hangs because of this one.
        if has_ended && self.cluster.plan.faults.reset {
            self.resets().await;
        }
    }

    async fn partition(&self) {
        let cuts = self.cuts();
        for (from, to) in &cuts {
            self.cluster.set_cut(*from, *to, true);
        }
        self.wait(50, 1800).await;
        for (from, to) in &cuts {
            self.cluster.set_cut(*from, *to, false);
        }
    }

    /// The links to cut: those of one member, in one or both directions; those between two halves; or all but a ring.
    fn cuts(&self) -> Vec<(MemberId, MemberId)> {
        let ids = self.cluster.ids();
        let leader = self.leader();
        let any = ids[usize::try_from(self.random.below(ids.len() as u64)).unwrap_or(0)];
        let one = if self.random.below(2) == 0 { leader.unwrap_or(any) } else { any };
        let pairs: Vec<(MemberId, MemberId)> =
            ids.iter().flat_map(|a| ids.iter().map(|b| (*a, *b))).filter(|(a, b)| a != b).collect();
        let half = ids.len() / 2;
        let count = ids.len();
        let place = |id: MemberId| ids.iter().position(|it| *it == id).unwrap_or(0);
        let kind = self.random.below(5);
        let cut = |&(from, to): &(MemberId, MemberId)| match kind {
            0 => from == one || to == one,
            1 => from == one,
            2 => to == one,
            3 => (place(from) <= half) != (place(to) <= half),
            // Each member reaches only its neighbours. With three members, one pair is disconnected.
            _ if count == 3 => from != one && to != one,
            _ => {
                let apart = (place(from) + count - place(to)) % count;
                apart != 1 && apart != count - 1
            }
        };
        pairs.into_iter().filter(cut).collect()
    }

    fn leader(&self) -> Option<MemberId> {
        let nodes = self.cluster.nodes();
        let leads = |core: &quorate_member::MemberStore| core.status().leading().is_some();
        nodes.iter().find(|(_, node)| node.core.as_ref().is_some_and(leads)).map(|(id, _)| *id)
    }

    fn kind(&self) -> Crash {
        match self.random.below(5) {
            0 => Crash::KeepAll,
            1 => Crash::LoseAll,
            2 => Crash::Prefix,
            _ => Crash::Tear,
        }
    }

    /// Crashes a member now, and starts it again later.
    async fn crash_and_restart(&self, id: MemberId) {
        self.cluster.take_down(id, self.kind());
        self.wait(5, if self.random.below(2) == 0 { 100 } else { 1500 }).await;
        self.restarts.fetch_add(1, Ordering::Relaxed);
        self.cluster.start(id);
    }

    async fn crash(&self) {
        if self.random.below(8) == 0 {
            let all: Vec<_> =
                self.cluster.ids().into_iter().map(|id| self.crash_and_restart(id)).collect();
            futures::future::join_all(all).await;
        } else if let Some(id) = self.victim() {
            self.crash_and_restart(id).await;
        }
    }

    fn victim(&self) -> Option<MemberId> {
        let leader = self.leader();
        if self.random.below(2) == 0 { leader.or_else(|| self.any()) } else { self.any() }
    }

    /// Cuts a member's power in the middle of a sequence of disk operations.
    async fn power(&self) {
        let count = self.random.below(9);
        let Some((id, incarnation)) = self.inject_disk_fault(|disk| disk.power_off_after(count))
        else {
            return;
        };
        for _ in 0..200 {
            self.cluster.clock.sleep(ms(3)).await;
            let dead = {
                let nodes = self.cluster.nodes();
                let Some(node) = nodes.get(&id) else { return };
                if node.incarnation != incarnation {
                    return;
                }
                node.disk.is_dead()
            };
            if dead {
                break;
            }
        }
        self.crash_and_restart(id).await;
    }

    /// Gives the disk of a running member a fault that may make the member fail.
    fn inject_disk_fault(&self, fault: impl FnOnce(&SimDisk)) -> Option<(MemberId, u64)> {
        let id = self.victim()?;
        let mut nodes = self.cluster.nodes();
        let node = nodes.get_mut(&id).filter(|node| node.health == Health::Up)?;
        node.faulty_disk = true;
        fault(&node.disk);
        Some((id, node.incarnation))
    }

    async fn fail_disk(&self, fault: impl FnOnce(&SimDisk)) {
        let Some((id, incarnation)) = self.inject_disk_fault(fault) else { return };
        self.wait(50, 900).await;
        let same = self.cluster.nodes().get(&id).is_some_and(|it| it.incarnation == incarnation);
        if same {
            self.crash_and_restart(id).await;
        }
    }

    async fn pause(&self) {
        let Some(id) = self.victim() else { return };
        self.cluster.control.pause(host_of(id));
        let long = self.random.below(4) == 0;
        self.wait(20, if long { 3000 } else { 600 }).await;
        self.cluster.control.resume(host_of(id));
    }

    async fn slow_disk(&self) {
        let Some(id) = self.any() else { return };
        let max = ms(10 + self.random.below(300));
        self.cluster.control.set_latency(host_of(id), Latency { min: max / 4, max });
        self.wait(100, 1500).await;
        self.cluster.control.set_latency(host_of(id), Latency::default());
    }

    fn skew(&self) {
        let Some(id) = self.any() else { return };
        let host = host_of(id);
        let ppm = i64::try_from(self.random.below(1001)).unwrap_or(0) - 500;
        self.cluster.control.set_drift(host, ppm);
        let seconds = i64::try_from(self.random.below(1200)).unwrap_or(0) - 600;
        self.cluster.control.jump_wall(host, seconds);
    }

    async fn transfer(&self) {
        let (Some(leader), Some(to)) = (self.leader(), self.any()) else { return };
        let Some((core, _)) = self.cluster.core(leader) else { return };
        let transfer = self.cluster.control.spawn_on(host_of(leader), async move {
            core.consensus().transfer_leadership(to).await;
        });
        // The outcome does not matter.
        let _ = transfer.await;
    }

    /// Stops a member like an operator, and starts it again.
    async fn restart(&self) {
        let Some((id, core, incarnation)) = self.cluster.any(&*self.random) else { return };
        if let Some(node) = self.cluster.nodes().get_mut(&id) {
            node.stopping = true;
        }
        let stopping = self.cluster.control.spawn_on(host_of(id), async move {
            core.hand_over().await;
            core.stop().await;
        });
        // This takes too long if the member is paused or its disk fails; then it is killed.
        let limit = self.cluster.plan.stretch(ms(1500));
        let _ = quorate_seams::timeout(&*self.cluster.clock, limit, stopping).await;
        let same = self.cluster.nodes().get(&id).is_some_and(|it| it.incarnation == incarnation);
        if same {
            self.crash_and_restart(id).await;
        }
    }

    async fn snapshot(&self) {
        let Some((id, core, _)) = self.cluster.any(&*self.random) else { return };
        let durable = self.cluster.control.spawn_on(host_of(id), async move {
            core.consensus().make_durable().await;
        });
        // The outcome does not matter.
        let _ = durable.await;
    }

    /// Flips bits in durable log data, on no more members than may be lost permanently. The newest segment is left
    /// to [`Chaos::bad_block`].
    async fn rot(&self) {
        let Some(id) = self.any() else { return };
        let spare = self.cluster.can_spare_one();
        let disk = {
            let mut nodes = self.cluster.nodes();
            let Some(node) = nodes.get_mut(&id) else { return };
            if !node.damaged && !spare {
                return;
            }
            node.damaged = true;
            node.disk.clone()
        };
        let dir = Path::new(LOG_DIR);
        let Ok(names) = disk.list(dir) else { return };
        let mut logs: Vec<String> =
            names.into_iter().filter(|name| name.ends_with(".log")).collect();
        logs.pop();
        if !logs.is_empty() {
            let at = usize::try_from(self.random.below(logs.len() as u64)).unwrap_or(0);
            for _ in 0..1 + self.random.below(4) {
                // Behind the format version: with a second flipped bit, that would pass for a newer one.
                let offset = self.random.below(self.cluster.plan.segment_bytes).max(12);
                let bit = u32::try_from(self.random.below(8)).unwrap_or(0);
                // The file may have been recycled meanwhile.
                let _ = disk.flip_bit(&dir.join(&logs[at]), offset, bit);
            }
        }
        if self.random.below(2) == 0 {
            self.crash_and_restart(id).await;
        }
    }

    /// Replaces the disk of a member by an empty one, and starts the member under its old id. The others must already
    /// know its log, so that they notice the difference.
    async fn wipe(&self) {
        let Some(id) = self.victim().filter(|_| self.cluster.can_spare_one()) else { return };
        let up = self.cluster.with_health(Health::Up);
        let mut cores = up.into_iter().filter_map(|it| self.cluster.core(it));
        let known = cores.all(|(core, _)| core.consensus().recognises(id));
        let voter = self.cluster.nodes().get(&id).is_some_and(|node| node.voter && !node.damaged);
        if !known || !voter {
            return;
        }
        self.cluster.take_down(id, self.kind());
        self.cluster.wipe(id);
        self.wait(5, 300).await;
        self.cluster.start(id);
    }

    /// Replaces a member's disk by an older copy. Only members that have received its acknowledgements can notice that.
    /// They must be running, so no other fault may happen meanwhile.
    async fn roll_back_disk(&self) {
        let cluster = &self.cluster;
        let all_up = || cluster.with_health(Health::Up) == cluster.ids();
        let quiet = || {
            self.active.load(Ordering::Relaxed) == 1
                && !cluster.changing.load(Ordering::Relaxed)
                && all_up()
        };
        let quiet = self.until(ms(3000), quiet).await && cluster.can_spare_one();
        let Some(id) = self.victim().filter(|_| quiet) else { return };
        let mut cores = cluster.ids().into_iter().filter_map(|it| cluster.core(it));
        let known = cores.all(|(core, _)| core.consensus().recognises(id));
        let voter = cluster.nodes().get(&id).is_some_and(|it| it.voter && !it.is_damaged());
        if !known || !voter {
            return;
        }
        let voters = || cluster.core(id).map(|(core, _)| core.consensus().voters());
        let belong = || (cluster.ids(), voters());
        let belonged = belong();
        let Some(copy) = cluster.copy(id) else { return };
        self.wait(50, 900).await;
        let Some(reached) = cluster.copy(id).map(|copy| copy.last) else { return };
        if !self.until(ms(3000), || self.is_witnessed(id, reached)).await || !all_up() {
            return;
        }
        // The copy does not list members that were added later, and they may be the only ones that have received the
        // acknowledgements. In joint consensus, a majority of the old voters would be needed as well.
        if belong() != belonged || !cluster.can_spare_one() {
            return;
        }
        // Other members may not have seen a vote or an entry that is very recent.
        let Some(now) = cluster.copy(id) else { return };
        if now.vote != copy.vote || (copy.last == reached && now.last != reached) {
            return;
        }
        let leader = self.leader().and_then(|leader| cluster.core(leader));
        let leader_knows =
            leader.is_some_and(|(core, _)| core.consensus().seen_of(id) >= Some(reached));
        cluster.take_down(id, self.kind());
        let lacks = copy.last < reached;
        cluster.roll_back_disk(id, copy, lacks);
        self.wait(5, 300).await;
        self.restarts.fetch_add(1, Ordering::Relaxed);
        if lacks && leader_knows && self.random.below(2) == 0 {
            return self.start_cut_off(id).await;
        }
        cluster.start(id);
        let health = || cluster.nodes().get(&id).map(|node| node.health);
        self.until(ms(3000), || health() != Some(Health::Starting)).await;
    }

    /// Starts a member with a rolled-back disk while it reaches nobody. It has to end once its leader reaches it.
    async fn start_cut_off(&self, id: MemberId) {
        let cluster = &self.cluster;
        cluster.nodes().entry(id).and_modify(|node| node.started_cut_off = true);
        cluster.set_isolated(id, &cluster.ids(), true);
        cluster.start(id);
        let is_lost = || cluster.with_health(Health::Lost).contains(&id);
        self.until(ms(15_000), || is_lost() || cluster.nodes()[&id].core.is_some()).await;
        cluster.set_isolated(id, &cluster.ids(), false);
        if !self.until(ms(5000), is_lost).await {
            cluster.findings.violation(format!(
                "member {id} follows a leader although its disk was rolled back"
            ));
        }
    }

    /// Whether another member has seen that this member's log had reached this index.
    fn is_witnessed(&self, id: MemberId, reached: LogIndex) -> bool {
        let others = self.cluster.ids().into_iter().filter(|other| *other != id);
        let mut cores = others.filter_map(|other| self.cluster.core(other));
        cores.any(|(core, _)| core.consensus().seen_of(id) >= Some(reached))
    }

    /// Waits until a condition holds; false if it does not within the time limit.
    async fn until(&self, limit: Duration, holds: impl Fn() -> bool) -> bool {
        let ends = self.cluster.control.now() + self.cluster.plan.stretch(limit);
        while !holds() {
            if self.cluster.control.now() >= ends {
                return false;
            }
            self.cluster.clock.sleep(ms(20)).await;
        }
        true
    }

    /// Ends all faults, and restarts every member that needs it.
    pub(crate) fn heal(&self) {
        let cluster = &self.cluster;
        cluster.net.heal();
        for id in cluster.ids() {
            let host = host_of(id);
            cluster.control.resume(host);
            cluster.control.resume_disk(host);
            cluster.control.set_latency(host, Latency::default());
            let sick = cluster.nodes().get(&id).is_some_and(|node| {
                node.faulty_disk
                    || node.stopping
                    || matches!(node.health, Health::Down | Health::Starting)
                    || gave_up(node.core.as_ref())
            });
            if sick {
                cluster.take_down(id, self.kind());
                cluster.start(id);
            }
        }
    }
}

impl Chaos {
    /// Sets all wall clocks right. A fault that is still in progress would move one again when it ends.
    pub(crate) fn set_clocks(&self) {
        let control = &self.cluster.control;
        for host in self.cluster.ids().into_iter().map(host_of) {
            control.jump_wall(host, -wall_offset(control, host));
        }
    }

    /// Restarts members that have only now discovered their damaged data.
    pub(crate) fn restart_damaged(&self) {
        let cluster = &self.cluster;
        for id in cluster.with_health(Health::Up) {
            let found = |node: &Node| node.damaged && gave_up(node.core.as_ref());
            if cluster.nodes().get(&id).is_some_and(found) {
                cluster.take_down(id, self.kind());
                cluster.start(id);
            }
        }
    }
}

fn gave_up(core: Option<&quorate_member::MemberStore>) -> bool {
    core.is_some_and(|core| core.consensus().leadership().borrow().failed.is_some())
}
