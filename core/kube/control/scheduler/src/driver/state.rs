//! The state of one session of the scheduler's loop.

use super::Scheduler;
use super::attempt::STATUS_UPDATES_PER_SECOND;
use super::binding::{Batch, Write};
use super::permits::Permits;
use super::recorder::Recorder;
use super::status::PendingStatus;
use crate::cluster::{ClusterEvent, ClusterState};
use crate::model::bound_node;
use crate::model::entry::PodEntry;
use crate::planner::Planner;
use crate::queue::Queue;
use crate::set_aside::{SetAside, working_on};
use crate::{PodInfo, SchedulerMetrics, SchedulerProfile};
use quorate_kinds::Pod;
use quorate_reconcile::{EventRecorder, Snapshot};
use quorate_resources::{Excerpt, Kind, timestamp};
use quorate_seams::{Monotonic, SharedClock};
use quorate_types::{GroupKind, ObjectKey};
use std::collections::{HashSet, VecDeque};
use tokio::task::yield_now;

/// After retries without success, groups rest for this multiple of the time that the retries took.
const RETRY_DELAY_FACTOR: u32 = 3;

/// The fields that the scheduler reads of pods on nodes, besides their metadata.
const POD_FIELDS: Excerpt = {
    const STATUS: Excerpt =
        Excerpt::Fields(&[("phase", Excerpt::Whole), ("startTime", Excerpt::Whole)]);
    Excerpt::Fields(&[("spec", Excerpt::Whole), ("status", STATUS)])
};

/// The pending pods of one profile, and its planner.
#[derive(Debug)]
pub(super) struct ProfileQueue {
    pub(super) planner: Planner,
    pub(super) queue: Queue,
}

/// The state of the scheduler's loop.
#[derive(Debug)]
pub(super) struct SchedulerState {
    pub(super) clock: SharedClock,
    pub(super) snapshot: Snapshot,
    pub(super) cluster: ClusterState,
    pub(super) lanes: Vec<ProfileQueue>,
    /// Pods that count on their node though the cache does not show them there yet.
    pub(super) binding: HashSet<ObjectKey>,
    /// Pending pods whose binding was refused. Each backs off alone, and not with its replicas.
    pub(super) refused: HashSet<ObjectKey>,
    pub(super) permits: Permits,
    /// The next pending pod is probably a replica of this one.
    pub(super) last_decoded: Option<PodInfo>,
    /// Changes to write again, because the store could not be written.
    pub(super) unwritten: VecDeque<Write>,
    /// Pods whose status does not yet say why they are pending.
    pub(super) pending_statuses: VecDeque<PendingStatus>,
    /// How many pods are tried before the decisions are written.
    batch: usize,
    /// No planning before this time.
    pub(super) pause: Option<Monotonic>,
    pub(super) pods: GroupKind,
    pub(super) aside: SetAside,
    pub(super) recorder: Recorder,
    /// The current second, and how many pods got a new reason in it.
    status_updates: (u64, usize),
}

impl SchedulerState {
    /// A state without pending pods, and without metrics.
    pub(super) fn over(
        cluster: ClusterState,
        snapshot: Snapshot,
        profiles: &[SchedulerProfile],
        clock: SharedClock,
    ) -> Self {
        let lane = |profile: &SchedulerProfile| ProfileQueue {
            planner: Planner::new(profile.clone()),
            queue: Queue::default(),
        };
        let lanes: Vec<ProfileQueue> = profiles.iter().map(lane).collect();
        Self {
            clock,
            cluster,
            aside: SetAside::default(),
            recorder: Recorder::new(SchedulerMetrics::default(), &[]),
            refused: HashSet::new(),
            lanes,
            binding: HashSet::new(),
            permits: Permits::default(),
            last_decoded: None,
            unwritten: VecDeque::new(),
            pending_statuses: VecDeque::new(),
            batch: usize::MAX,
            pause: None,
            pods: Pod::group_kind(),
            status_updates: (0, 0),
            snapshot,
        }
    }

    /// Reads the cluster. Yields between portions of the pods, so that other tasks run while a
    /// large cluster starts.
    pub(super) async fn new(scheduler: &Scheduler, snapshot: Snapshot, aside: SetAside) -> Self {
        let Scheduler { objects, profiles, batch, metrics, .. } = scheduler;
        let has_plugins = profiles.iter().any(SchedulerProfile::has_plugins);
        let cluster = ClusterState::without_pods(&snapshot, has_plugins, &aside);
        let recorder = Recorder::new(metrics.clone(), profiles);
        let empty = Self::over(cluster, snapshot, profiles, objects.seams().clock.clone());
        let mut state = Self { batch: *batch, aside, recorder, ..empty };
        // Plugins of the application may read any field.
        let wanted = if has_plugins { Excerpt::Whole } else { POD_FIELDS };
        for mut pods in state.snapshot.excerpts(&state.pods, wanted) {
            pods.retain(|pod| bound_node(pod).is_none() || !state.aside.has(pod));
            let Self { cluster, lanes, .. } = &mut state;
            let waiting = cluster.read_pods(pods, |pod| read_bound(lanes, pod));
            for pod in &waiting {
                let object = state.snapshot.object(&state.pods, pod);
                working_on(object.as_deref(), || state.enter(pod));
            }
            yield_now().await;
        }
        state
    }

    /// When the loop has work to do even if nothing changes.
    pub(super) fn next_due(&self) -> Option<Monotonic> {
        if self.pause.is_some() {
            return self.pause;
        }
        if self.lanes.iter().any(|lane| lane.queue.first().is_some()) {
            return Some(Monotonic::default());
        }
        let queues = self.lanes.iter().filter_map(|lane| lane.queue.next_due());
        queues.chain(self.permits.next_due()).chain(self.aside.next_due()).min()
    }

    /// Plans the next pods. `None` if there is nothing to write.
    ///
    /// Pods that fit nowhere count towards the batch too, so that bindings are written before all
    /// pending pods have been tried.
    pub(super) fn plan(&mut self, events: &EventRecorder) -> Option<Batch> {
        let now = self.clock.now();
        if self.pause.is_some_and(|until| now < until) {
            return None;
        }
        self.pause = None;
        for key in self.aside.take_due(now) {
            let pod = self.snapshot.object(&self.pods, &key);
            working_on(pod.as_deref(), || self.follow_pod(&key, pod.as_ref()));
        }
        let again: usize = self.lanes.iter_mut().map(|lane| lane.queue.flush_backoff(now)).sum();
        let (mut batch, mut tried, placed) = (Batch::default(), 0, self.binding.len());
        while tried < self.batch
            && let Some(lane) = self.next_lane()
        {
            let pods = self.lanes[lane].queue.next(self.batch - tried);
            tried += pods.len();
            let objects = pods.iter().map(|pod| &*pod.info.object);
            working_on(objects, || self.attempt(lane, pods.clone(), events, &mut batch));
        }
        if again > 0 && self.binding.len() == placed {
            let end = self.clock.now();
            let until = end + (end - now) * RETRY_DELAY_FACTOR;
            self.lanes.iter_mut().for_each(|lane| lane.queue.rest(until));
        }
        self.ask_permits(&mut batch);
        self.add_statuses(&mut batch);
        let written = self.clock.now();
        batch.bindings.iter_mut().for_each(|binding| binding.timing.written = written);
        (batch.len() > 0).then_some(batch)
    }

    /// The profile whose first pod comes before those of the others.
    fn next_lane(&self) -> Option<usize> {
        let first = |at: usize| Some((self.lanes[at].queue.first()?, at));
        (0..self.lanes.len()).filter_map(first).min().map(|(_, at)| at)
    }

    /// Whether another pod may get a new reason now. The rate is limited, because one change of the
    /// cluster can change the reasons of very many pods.
    pub(super) fn may_update_status(&mut self) -> bool {
        let second = self.clock.now().0.as_secs();
        if self.status_updates.0 != second {
            self.status_updates = (second, 0);
        }
        self.status_updates.1 += 1;
        self.status_updates.1 <= STATUS_UPDATES_PER_SECOND
    }

    /// Fills the batch with statuses.
    fn add_statuses(&mut self, batch: &mut Batch) {
        while batch.len() < self.batch {
            if let Some(write) = self.unwritten.pop_front() {
                batch.others.push(write);
            } else if let Some(pending) = self.pending_statuses.pop_front() {
                let now = timestamp::format(self.clock.wall());
                batch.others.extend(pending.status(&now));
            } else {
                return;
            }
        }
    }

    pub(super) fn publish_metrics(&mut self) {
        self.recorder.publish(self.lanes.iter_mut().map(|lane| &mut lane.queue));
    }

    /// Wakes pods that released resources may help.
    pub(super) fn freed(&mut self) {
        self.lanes.iter_mut().for_each(|lane| lane.queue.on_event(ClusterEvent::PodRemoved));
    }
}

/// Reads a pod that is on a node. It counts towards its gang, whichever profile defines that.
pub(super) fn read_bound(lanes: &[ProfileQueue], pod: PodInfo) -> PodEntry {
    let pod = PodEntry::new(pod);
    let gang = lanes.iter().find_map(|lane| lane.planner.profile.gang(&pod));
    pod.in_gang(gang)
}
