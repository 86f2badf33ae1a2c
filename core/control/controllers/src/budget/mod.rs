//! The PodDisruptionBudget controller: maintains how many pods may be evicted.
//!
//! Guarantees: the number in the status never exceeds what the budget allowed when it was written.
//! An eviction reduces it in the transaction that deletes the pod, so two evictions never use the
//! same allowance. Each reconcile evaluates only the pods that have changed, or all of them if the
//! budget itself has changed.

mod plan;
mod selected_pods;

use crate::objects::condition::Condition;
use crate::objects::{condition, edit, select};
use crate::workload::cache::WorkloadCache;
use crate::workload::pod_view::{CachedPods, PodView};
use async_trait::async_trait;
use plan::Counts;
use quorate_kinds::{LabelSelector, PodDisruptionBudget, label_selector};
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Object, Registry, Typed, timestamp};
use quorate_types::{GroupKind, ObjectKey, Selector};
use selected_pods::{SelectedPods, View};
use serde_json::{Value, json};
use std::iter::once;
use std::sync::Arc;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct Budgets {
    pods: WorkloadCache<CachedPods<SelectedPods>>,
}

#[async_trait]
impl Reconciler for Budgets {
    fn name(&self) -> &'static str {
        "disruption"
    }

    fn watches(&self) -> Vec<Watch> {
        let scaled = ["Deployment", "ReplicaSet", "StatefulSet"];
        let scaled = scaled.map(|kind| Watch::map(GroupKind::new("apps", kind), in_namespace));
        let pods = select::pod_watches(selector_of, self.pods.restart());
        once(Watch::own(kind())).chain(pods).chain(scaled).collect()
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let Some(budget) = snapshot.get::<PodDisruptionBudget>(key) else {
            self.pods.take(key);
            return Ok(Next::Done);
        };
        let selector = selector_of(&budget);
        let view = View { snapshot, budget: &budget, selector: selector.as_ref() };
        let pods = self.pods.look(key, view);
        let counts = counts(snapshot, cx.objects().registry(), &budget, &pods);
        let notice = notice(&budget, &pods, &counts);
        self.pods.keep(key, view.seen(pods), []);
        let status = status(&budget, counts, &timestamp::format(cx.now()));
        let Some(change) = edit::status(&budget.object, status) else { return Ok(Next::Done) };
        cx.commit(vec![change]).await?;
        if let Some((kind, reason, message)) = notice {
            cx.event(&budget.object, kind, reason, message).await;
        }
        Ok(Next::Done)
    }
}

/// The event for a budget whose status changes.
fn notice(
    budget: &Typed<PodDisruptionBudget>,
    pods: &SelectedPods,
    counts: &Result<Counts, String>,
) -> Option<(EventType, &'static str, String)> {
    if let Err(why) = counts {
        let message = format!("Failed to calculate the number of expected pods: {why}");
        return Some((EventType::Warning, "CalculateExpectedPodCountFailed", message));
    }
    if pods.len() == 0 {
        return Some((EventType::Normal, "NoPods", "No matching pods found".to_owned()));
    }
    let needs_scale = budget.spec.as_ref().is_some_and(plan::needs_scale);
    let message = "Pods selected by this PodDisruptionBudget were found to be unmanaged \
                   and are not counted: set .spec.minAvailable to an integer value";
    let is_partial = needs_scale && pods.unmanaged > 0;
    is_partial.then(|| (EventType::Warning, "UnmanagedPods", message.to_owned()))
}

fn kind() -> GroupKind {
    GroupKind::new("policy", "PodDisruptionBudget")
}

fn selector_of(budget: &Typed<PodDisruptionBudget>) -> Option<Selector> {
    selector(budget.spec.as_ref()?.selector.as_ref())
}

/// Parses a selector. A missing one selects no pod, an empty one every pod.
pub(crate) fn selector(spec: Option<&LabelSelector>) -> Option<Selector> {
    label_selector(spec?).ok()
}

fn status(budget: &Typed<PodDisruptionBudget>, counts: Result<Counts, String>, now: &str) -> Value {
    let before = budget.object.body.get("status").unwrap_or(&Value::Null);
    let mut conditions = condition::list(before);
    let (counts, said) = match counts {
        Ok(counts) if counts.allowed() > 0 => (counts, (true, "SufficientPods", String::new())),
        Ok(counts) => {
            let text =
                format!("{} of {} required pods are healthy", counts.healthy, counts.desired);
            (counts, (false, "InsufficientPods", text))
        }
        // If the expected number of pods is unknown, no eviction is allowed.
        Err(message) => (Counts::default(), (false, "SyncFailed", message)),
    };
    Condition::new("DisruptionAllowed", said.0, said.1, said.2).set(&mut conditions, now);
    json!({
        "disruptionsAllowed": counts.allowed(),
        "currentHealthy": counts.healthy,
        "desiredHealthy": counts.desired,
        "expectedPods": counts.expected,
        "observedGeneration": budget.object.metadata.generation,
        "conditions": conditions,
    })
}

fn counts(
    snapshot: &Snapshot,
    registry: &Registry,
    budget: &Typed<PodDisruptionBudget>,
    pods: &SelectedPods,
) -> Result<Counts, String> {
    let Some(spec) = &budget.spec else { return Ok(Counts::default()) };
    let scale = if plan::needs_scale(spec) { pods.scale(snapshot, registry)? } else { 0 };
    let count = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
    Ok(plan::counts(spec, count(pods.len()), scale, count(pods.healthy)))
}

/// The budgets in the namespace of a changed object that can be scaled.
fn in_namespace(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let replicas = |object: Option<&Arc<Object>>| {
        object.map(|object| object.pointer("/spec/replicas").cloned())
    };
    if replicas(change.old.as_ref()) == replicas(change.new.as_ref()) {
        return Vec::new();
    }
    let namespace = change.key.namespace.as_deref().unwrap_or_default();
    snapshot.keys_in(&kind(), namespace).cloned().collect()
}

#[cfg(test)]
mod tests;
