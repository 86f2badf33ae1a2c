//! The idling controller: scales a Deployment to zero when its Services have no connections, and
//! back when they have. See [`quorate_kinds::idling`].
//!
//! Guarantees: idle time passes only while all pods are ready, or have missed the progress deadline
//! outside of a rollout. It starts again after a change of leader.
//! Before the pods go, proxies get time to hold new connections, and to report those that they
//! have just forwarded. The pods are gone before new ones are created, whoever asks for those. A
//! Deployment that somebody else has scaled to zero stays there.

mod admission;
mod machine;
mod pods;
mod services;

pub(crate) use admission::IdlingState;
pub(crate) use pods::pod_deletion;

use crate::objects::field::replicas;
use crate::objects::{edit, namespaces};
use machine::{Observed, Phase, State};
use pods::OldPods;
use quorate_kinds::idling::{self, AFTER_SECONDS, Idling, PREVIOUS_REPLICAS};
use quorate_kinds::{Deployment, Service};
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Change, Kind, Object};
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey};
use serde_json::Value;
use services::Services;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct Idler {
    /// The Deployments that ask for it.
    phases: Arc<Mutex<BTreeMap<ObjectKey, State>>>,
}

#[async_impl]
impl Reconciler for Idler {
    fn name(&self) -> &'static str {
        "idling"
    }

    fn watches(&self) -> Vec<Watch> {
        self.phases.lock().clear();
        let phases = Arc::clone(&self.phases);
        let of_service = move |snapshot: &Snapshot, change: &CacheChange| {
            let first = ObjectKey { name: String::new(), ..change.key.clone() };
            let is_selected = |key: &&ObjectKey| {
                let deployment = snapshot.object(&Deployment::group_kind(), key);
                deployment.is_some_and(|it| change.versions().any(|by| services::selects(by, &it)))
            };
            let phases = phases.lock();
            let known = phases.range(first..).map(|(key, _)| key);
            let known = known.take_while(|key| key.namespace == change.key.namespace);
            let targets = change.versions().filter_map(services::target);
            known.filter(is_selected).cloned().chain(targets).collect()
        };
        let phases = Arc::clone(&self.phases);
        let of_deployment = move |_: &Snapshot, change: &CacheChange| {
            let has = |name| change.versions().any(|it| it.metadata.annotations.contains_key(name));
            if !has(AFTER_SECONDS) && !has(PREVIOUS_REPLICAS) {
                return Vec::new();
            }
            // Now, so that a Service that is created during the first call is not missed.
            phases.lock().entry(change.key.clone()).or_default();
            vec![change.key.clone()]
        };
        let of_event = |snapshot: &Snapshot, change: &CacheChange| {
            let service = idling::service_key(&change.key).filter(|_| change.new.is_some());
            let service = service.and_then(|key| snapshot.object(&Service::group_kind(), &key));
            service.and_then(|service| services::target(&service)).into_iter().collect()
        };
        vec![
            Watch::map(Deployment::group_kind(), of_deployment),
            Watch::map(Service::group_kind(), of_service),
            Watch::map(GroupKind::new("", "Event"), of_event),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        if namespaces::is_terminating(snapshot, key.namespace.as_deref().unwrap_or_default()) {
            self.phases.lock().remove(key);
            return Ok(Next::Done);
        }
        let deployment = snapshot.object(&Deployment::group_kind(), key);
        let deployment = deployment.filter(|it| !it.metadata.is_deleting());
        let services = Services::read(snapshot, key, deployment.as_deref());
        let asks =
            |it: &Arc<Object>| is_asleep(it) || Idling::of_deployment(&it.metadata).is_some();
        let Some(deployment) = deployment.filter(asks) else {
            self.phases.lock().remove(key);
            cx.commit(services.annotate(None)).await?;
            return Ok(Next::Done);
        };
        self.step(cx, &deployment, &services).await
    }
}

impl Idler {
    async fn step(
        &self,
        cx: &Context,
        deployment: &Arc<Object>,
        services: &Services<'_>,
    ) -> Result<Next, Error> {
        let (key, is_asleep) = (deployment.key(), is_asleep(deployment));
        let old =
            if is_asleep { OldPods::read(cx.snapshot(), deployment)? } else { OldPods::default() };
        let (idling, reports) = (Idling::of_deployment(&deployment.metadata), services.reports());
        let obstacle = idling.as_ref().and_then(|_| services.obstacle());
        let idling = idling.filter(|_| obstacle.is_none());
        let seen = Observed {
            idle_after: idling.as_ref().map(Idling::after),
            replicas: replicas(deployment),
            is_asleep,
            has_old_pods: !old.are_gone(),
            is_ready: pods::are_ready(deployment),
            ready_deadline: pods::ready_deadline(deployment),
            has_connections: !reports.is_empty(),
        };
        let before = self.phases.lock().get(&key).copied().unwrap_or_default();
        let mut state = before.next(cx.clock().now(), &seen);
        let phase = state.phase;

        let mut changes = match (phase, idling) {
            (Phase::Disabled, _) => services.annotate(None),
            // Its Services go on holding connections until the old pods are gone.
            (_, None) => Vec::new(),
            (_, Some(mut idling)) => {
                idling.idle = phase.holds_connections();
                idling.stop_seconds = old.stop_seconds(deployment);
                idling.start_seconds = pods::start_seconds(deployment);
                services.annotate(Some(&idling))
            }
        };
        // Reports stay until they have had their effect, so that a new leader finds them.
        if phase != Phase::Waking {
            changes.extend(scale(deployment, phase == Phase::Idle));
            changes.extend(reports.iter().map(edit::deletion));
        }
        if seen.has_connections && !is_asleep {
            // A write that returns an error may still have deleted the reports.
            self.phases.lock().insert(key.clone(), state);
        }
        cx.commit(changes).await?;
        if state.since != before.since {
            // Proxies learn of a phase only once it is written.
            state.since = cx.clock().now();
        }
        self.phases.lock().insert(key, state);

        if let (Phase::Disabled, Some(obstacle)) = (phase, obstacle) {
            let message = format!("Not scaled to zero when idle: {obstacle}");
            cx.event(deployment, EventType::Warning, "IdlingDisabled", message).await;
        } else if phase == Phase::Idle && !is_asleep {
            let seconds = seen.idle_after.unwrap_or_default().as_secs();
            let message = format!("No connections for {seconds} s");
            cx.event(deployment, EventType::Normal, "ScaledToZero", message).await;
        } else if phase == Phase::Waking && before.phase != phase {
            let message = "New pods start when the terminating ones are gone";
            cx.event(deployment, EventType::Normal, "WaitingForOldPods", message).await;
        }
        Ok(state.timeout(cx.clock().now(), &seen).map_or(Next::Done, Next::After))
    }
}

/// Whether this controller has scaled a Deployment to zero, and has not woken it since.
pub(crate) fn is_asleep(deployment: &Object) -> bool {
    previous_replicas(deployment).is_some()
}

fn previous_replicas(deployment: &Object) -> Option<i64> {
    let previous = deployment.metadata.annotations.get(PREVIOUS_REPLICAS)?;
    (!previous.is_empty()).then(|| previous.parse::<i32>().unwrap_or(1).max(1).into())
}

/// The write that makes a Deployment idle, or not; `None` if it is so already.
fn scale(deployment: &Arc<Object>, idle: bool) -> Option<Change> {
    let active = match replicas(deployment) {
        0 => previous_replicas(deployment)?,
        replicas => replicas,
    };
    let mut new = (**deployment).clone();
    admission::annotate(&mut new, PREVIOUS_REPLICAS, idle.then(|| active.to_string()));
    edit::set_field(&mut new, &["spec", "replicas"], Value::from(if idle { 0 } else { active }));
    edit::update(deployment, new)
}

#[cfg(test)]
mod tests;
