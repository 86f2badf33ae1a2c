//! The idling controller: scales a Deployment to zero when its Services have no connections, and
//! back when they have. See [`quorate_kinds::idling`].
//!
//! Guarantees: before the pods go, their Services are idle for [`GRACE`]. In that time proxies learn
//! to hold new connections, and report those that they have just forwarded. A Deployment that somebody
//! else has scaled to zero stays there. The idle time starts again after a change of leader.

mod services;

use crate::objects::{edit, namespaces};
use quorate_kinds::idling::{self, AFTER_SECONDS, Idling, PREVIOUS_REPLICAS};
use quorate_kinds::{Deployment, Service};
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Change, Kind, Object};
use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey};
use serde_json::Value;
use services::Services;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The time for a change of a Service to reach all proxies, and for their reports to come back.
const GRACE: Duration = Duration::from_secs(2);
/// The time between two checks whether the endpoints of deleted pods are gone.
const DRAIN_INTERVAL: Duration = Duration::from_millis(10);

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct Idler {
    /// The Deployments that ask for it, each with the time at which its phase began.
    phases: Arc<Mutex<BTreeMap<ObjectKey, (Phase, Monotonic)>>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// It cannot be woken, so its replicas are left alone.
    Disabled,
    /// Begins again with each report of connections.
    Active,
    /// Proxies hold new connections, and the pods still run.
    Draining,
    /// It is scaled to zero.
    Idle,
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
                deployment.is_some_and(|it| versions(change).any(|by| services::selects(by, &it)))
            };
            let phases = phases.lock();
            let known = phases.range(first..).map(|(key, _)| key);
            let known = known.take_while(|key| key.namespace == change.key.namespace);
            let targets = versions(change).filter_map(|service| services::target(service));
            known.filter(is_selected).cloned().chain(targets).collect()
        };
        let phases = Arc::clone(&self.phases);
        let of_deployment = move |_: &Snapshot, change: &CacheChange| {
            let has = |name| versions(change).any(|it| it.metadata.annotations.contains_key(name));
            if !has(AFTER_SECONDS) && !has(PREVIOUS_REPLICAS) {
                return Vec::new();
            }
            // Now, so that a Service that is created during the first call is not missed.
            phases.lock().entry(change.key.clone()).or_insert(UNKNOWN);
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
        let idling = deployment.as_ref().and_then(|it| Idling::of_deployment(&it.metadata));
        let (Some(deployment), Some(idling)) = (&deployment, idling) else {
            self.phases.lock().remove(key);
            let scaled = deployment.and_then(|it| scale(&it, false));
            cx.commit(services.annotate(None).chain(scaled).collect()).await?;
            return Ok(Next::Done);
        };
        self.step(cx, deployment, &services, idling).await
    }
}

/// The phase of a Deployment that has not been reconciled yet.
const UNKNOWN: (Phase, Monotonic) = (Phase::Disabled, Monotonic(Duration::ZERO));

impl Idler {
    async fn step(
        &self,
        cx: &Context,
        deployment: &Arc<Object>,
        services: &Services<'_>,
        mut idling: Idling,
    ) -> Result<Next, Error> {
        let (before, since) = self.phases.lock().get(&deployment.key()).copied().unwrap_or(UNKNOWN);
        let (lasted, reports) = (cx.clock().now() - since, services.reports());
        let (was_idle, obstacle) = (previous_replicas(deployment).is_some(), services.obstacle());
        let phase = match before {
            _ if obstacle.is_some() || (replicas(deployment) == 0 && !was_idle) => Phase::Disabled,
            _ if !reports.is_empty() => Phase::Active,
            _ if was_idle => Phase::Idle,
            Phase::Active if lasted >= idling.after() => Phase::Draining,
            Phase::Draining if lasted < GRACE => Phase::Draining,
            Phase::Draining => Phase::Idle,
            Phase::Disabled | Phase::Active | Phase::Idle => Phase::Active,
        };
        // Held connections must not be released to the pods that are being deleted.
        if (before, phase) == (Phase::Idle, Phase::Active) && lasted < GRACE && services.are_ready()
        {
            return Ok(Next::After(DRAIN_INTERVAL));
        }
        idling.idle = matches!(phase, Phase::Draining | Phase::Idle);
        let changes = services
            .annotate(Some(&idling).filter(|_| phase != Phase::Disabled))
            .chain(scale(deployment, phase == Phase::Idle))
            .chain(reports.iter().map(edit::deletion));
        cx.commit(changes.collect()).await?;
        let since = if phase == before && reports.is_empty() { since } else { cx.clock().now() };
        self.phases.lock().insert(deployment.key(), (phase, since));
        if let Some(obstacle) = obstacle {
            let message = format!("Not scaled to zero when idle: {obstacle}");
            cx.event(deployment, EventType::Warning, "IdlingDisabled", message).await;
        } else if phase == Phase::Idle && !was_idle {
            let message = format!("No connections for {} s", idling.after().as_secs());
            cx.event(deployment, EventType::Normal, "ScaledToZero", message).await;
        }
        Ok(match phase {
            Phase::Active => Next::After((since + idling.after()) - cx.clock().now()),
            Phase::Draining => Next::After((since + GRACE) - cx.clock().now()),
            Phase::Disabled | Phase::Idle => Next::Done,
        })
    }
}

fn versions(change: &CacheChange) -> impl Iterator<Item = &Arc<Object>> {
    change.old.iter().chain(&change.new)
}

fn replicas(deployment: &Object) -> i64 {
    deployment.pointer("/spec/replicas").and_then(Value::as_i64).unwrap_or(1)
}

/// The replicas of a Deployment before this controller scaled it to zero; `None` if it has not.
fn previous_replicas(deployment: &Object) -> Option<i64> {
    let previous = deployment.metadata.annotations.get(PREVIOUS_REPLICAS)?;
    (replicas(deployment) == 0).then(|| previous.parse::<i32>().unwrap_or(1).max(1).into())
}

/// The write that makes a Deployment idle, or not; `None` if it is so already.
fn scale(deployment: &Arc<Object>, idle: bool) -> Option<Change> {
    let active = previous_replicas(deployment).unwrap_or_else(|| replicas(deployment));
    let mut new = (**deployment).clone();
    match idle {
        true => new.metadata.annotations.insert(PREVIOUS_REPLICAS.to_owned(), active.to_string()),
        false => new.metadata.annotations.remove(PREVIOUS_REPLICAS),
    };
    edit::set_field(&mut new, &["spec", "replicas"], Value::from(if idle { 0 } else { active }));
    edit::update(deployment, new)
}

#[cfg(test)]
mod tests;
