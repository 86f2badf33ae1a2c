//! The control plane beside each store member: a warm cache, the controllers and the scheduler.
//!
//! Invariant: every member has a control plane, but only the one beside the leader is active. A write of a deposed one
//! carries the old term, and the store rejects it.
//!
//! Agents and pods access objects on separate paths: see [`for_agent`] and `PodApi`.

#[cfg(feature = "server")]
mod agent_objects;
#[cfg(feature = "server")]
mod credentials;
#[cfg(feature = "server")]
mod endpoint_lease;
#[cfg(feature = "server")]
pub(crate) mod pod_api;
#[cfg(feature = "server")]
mod published;

#[cfg(feature = "server")]
pub(crate) use pod_api::PodApi;

use crate::{Cluster, store_full};
use quorate_embedded::RunningMember;
use quorate_reconcile::{Cache, Reconciler, Running, Runtime, RuntimeMetrics, while_leading};
use quorate_resources::Objects;
use quorate_scheduler::{Scheduler, SchedulerOptions, SchedulerProfile};
use quorate_seams::Task;
use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;

/// Creates the reconcilers for one member.
pub(crate) type Reconcilers = Arc<dyn Fn() -> Vec<Arc<dyn Reconciler>> + Send + Sync>;

/// The settings and profiles from which the scheduler is created.
#[derive(Clone, Debug)]
pub(crate) struct Scheduling {
    pub(crate) options: SchedulerOptions,
    /// The profile of these options, extended by the application's plugins, followed by the application's own profiles.
    pub(crate) profiles: Vec<SchedulerProfile>,
}

/// The control plane beside one member.
pub(crate) struct ControlPlane {
    running: Running,
    _scheduler: Option<Task<()>>,
    _reporter: Task<()>,
}

impl ControlPlane {
    pub(crate) fn start(
        member: Arc<dyn RunningMember>,
        objects: Objects,
        cache: Arc<Cache>,
        reconcilers: Vec<Arc<dyn Reconciler>>,
        scheduler: Option<Scheduling>,
        metrics: RuntimeMetrics,
    ) -> Self {
        let runtime = Runtime::builder(objects.clone(), cache.clone()).metrics(metrics);
        let running = runtime.reconcilers(reconcilers).start();
        let reporter = store_full::report(member, cache.clone(), objects.clone());
        let scheduler = scheduler.map(|scheduling| schedule(objects, cache, scheduling));
        Self { running, _scheduler: scheduler, _reporter: reporter }
    }

    /// Whether the controllers are active, which they are beside the leader.
    pub(crate) fn active(&self) -> watch::Receiver<bool> {
        self.running.active()
    }

    pub(crate) async fn stop(self) {
        self.running.stop().await;
    }
}

/// The view of the control plane for an agent in this process.
#[cfg(feature = "server")]
pub(crate) fn for_agent(objects: Objects) -> impl quorate_agent::ControlPlane {
    agent_objects::AgentObjects::new(objects)
}

/// The view of the control plane for an agent in this process.
#[cfg(not(feature = "server"))]
pub(crate) fn for_agent(objects: Objects) -> impl quorate_agent::ControlPlane {
    objects
}

impl Cluster {
    /// The control plane for an [`Agent`](quorate_agent::Agent) that the application itself runs in this process. Its
    /// pods can reach the API like those of the cluster's own nodes.
    #[must_use]
    pub fn agent_control_plane(&self) -> impl quorate_agent::ControlPlane + use<> {
        for_agent(self.objects().clone())
    }
}

fn schedule(objects: Objects, cache: Arc<Cache>, scheduling: Scheduling) -> Task<()> {
    let store = objects.store().clone();
    while_leading(store, move |term| {
        let Scheduling { options, profiles } = scheduling.clone();
        let scheduler = Scheduler::new(objects.fenced(Some(term)), cache.clone(), options);
        profiles.into_iter().fold(scheduler, Scheduler::with_profile).run()
    })
}

impl fmt::Debug for ControlPlane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ControlPlane").finish_non_exhaustive()
    }
}
