//! The pods of a Deployment: whether they are ready or gone, and how long either may take.

use super::replicas;
use crate::objects::field::{items, number};
use crate::objects::seconds::seconds;
use crate::objects::{edit, pods, select};
use crate::workload::owned;
use quorate_kinds::idling::AFTER_SECONDS;
use quorate_kinds::{Deployment, Pod, ReplicaSet};
use quorate_reconcile::{Error, Snapshot};
use quorate_resources::{Change, Kind, Object};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// For a pod that waits for a node, an image or its init containers. With what proxies add, it is the five minutes of Knative.
const UNPROBED_START_SECONDS: u32 = 240;
const GRACE_PERIOD: &str = "/spec/terminationGracePeriodSeconds";

/// Whether all pods are available, and no rollout is in progress.
pub(super) fn are_ready(deployment: &Object) -> bool {
    let existing = number(deployment, "/status/replicas");
    let is_paused = deployment.pointer("/spec/paused") == Some(&Value::Bool(true));
    number(deployment, "/status/availableReplicas") >= existing.max(replicas(deployment))
        && (is_paused || number(deployment, "/status/updatedReplicas") == existing)
}

/// How long pods may take to become ready; `None` until the latest rollout is complete.
pub(super) fn ready_deadline(deployment: &Object) -> Option<Duration> {
    let mut conditions = items(deployment, "/status/conditions");
    let progress = number(deployment, "/spec/progressDeadlineSeconds");
    conditions
        .any(|it| it["reason"] == "NewReplicaSetAvailable")
        .then(|| seconds(progress.max(start_seconds(deployment).into())))
}

/// What is left of a Deployment that has been scaled to zero.
#[derive(Default)]
pub(super) struct OldPods {
    /// Whether a replica set may still create some.
    are_wanted: bool,
    running: Vec<Arc<Object>>,
}

impl OldPods {
    pub(super) fn read(snapshot: &Snapshot, deployment: &Object) -> Result<Self, Error> {
        let Some(typed) = snapshot.get::<Deployment>(&deployment.key()) else {
            return Ok(Self::default());
        };
        let sets = owned::dependents(snapshot, deployment);
        let sets: Vec<_> = sets.filter(|it| it.kind == ReplicaSet::KIND).collect();
        let are_wanted = sets.iter().any(|set| {
            let observed = number(set, "/status/observedGeneration");
            replicas(set) > 0 || set.metadata.generation > Some(observed)
        });
        // A replica set beyond the history limit is deleted while its pods still stop.
        let is_own = |pod: &Object| {
            pod.metadata.controller().is_some_and(|owner| {
                sets.iter().any(|set| set.metadata.uid.as_ref() == Some(&owner.uid))
                    || (pod.metadata.is_deleting() && snapshot.by_uid(&owner.uid).is_none())
            })
        };
        let namespace = deployment.metadata.namespace.as_deref().unwrap_or_default();
        let selector = select::from_spec(&typed.spec.selector)?;
        let mut running = snapshot.select_objects(&Pod::group_kind(), namespace, &selector);
        running.retain(|pod| is_own(pod) && is_awaited(pod, deployment));
        Ok(Self { are_wanted, running })
    }

    pub(super) fn are_gone(&self) -> bool {
        !self.are_wanted && self.running.is_empty()
    }

    /// The longest grace period of these pods and of the template.
    pub(super) fn stop_seconds(&self, deployment: &Object) -> u32 {
        let template = number(deployment, &format!("/spec/template{GRACE_PERIOD}"));
        let all = self.running.iter().map(|pod| number(pod, GRACE_PERIOD));
        saturated(all.fold(template, i64::max))
    }
}

/// A lost node may never confirm the end of a pod. That must not keep a stateless Deployment down.
fn is_awaited(pod: &Object, deployment: &Object) -> bool {
    let is_exclusive = deployment.pointer("/spec/strategy/type").is_some_and(|it| it == "Recreate")
        || items(pod, "/spec/volumes").any(|it| it["persistentVolumeClaim"].is_object());
    !pods::is_terminal(pod) && (is_exclusive || !pods::is_stranded(pod))
}

/// The time that a start may take: what the probes of the template allow, or else the progress deadline up to a bound.
pub(super) fn start_seconds(deployment: &Object) -> u32 {
    let allowed = |container: &Value| {
        let field = |probe: &str, name: &str| container[probe][name].as_i64().unwrap_or(0);
        let startup = |name| field("startupProbe", name);
        let attempts = startup("periodSeconds") * startup("failureThreshold");
        let readiness = field("readinessProbe", "initialDelaySeconds");
        saturated(readiness.max(startup("initialDelaySeconds") + attempts))
    };
    let slowest = items(deployment, "/spec/template/spec/containers").map(allowed).max();
    let sidecars = items(deployment, "/spec/template/spec/initContainers").map(allowed);
    let progress = saturated(number(deployment, "/spec/progressDeadlineSeconds"));
    sidecars.chain(slowest).fold(0, u32::saturating_add).max(progress.min(UNPROBED_START_SECONDS))
}

fn saturated(seconds: i64) -> u32 {
    u32::try_from(seconds.max(0)).unwrap_or(u32::MAX)
}

/// The deletion of a replica set's pod. Without a grace period its object would go before its
/// containers do, so it gets a second if a waking may have to wait for it.
pub(crate) fn pod_deletion(set: &Object, pod: &Arc<Object>) -> Change {
    let mut deletion = edit::deletion(pod);
    if let Change::Delete { options, .. } = &mut deletion
        && set.metadata.annotations.contains_key(AFTER_SECONDS)
        && number(pod, GRACE_PERIOD) == 0
    {
        options.grace_seconds = Some(1);
    }
    deletion
}
