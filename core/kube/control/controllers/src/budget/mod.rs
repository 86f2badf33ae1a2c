//! The PodDisruptionBudget controller: maintains how many pods may be evicted.
//!
//! Guarantees: the number in the status never exceeds what the budget allowed when it was written.
//! An eviction reduces it in the transaction that deletes the pod, so two evictions never use the
//! same allowance. Each reconcile evaluates only the pods that have changed, or all of them if the
//! budget itself has changed.

mod plan;
mod selected_pods;

use crate::objects::condition::Condition;
use crate::objects::{condition, edit, field, pods};
use crate::workload::cache::WorkloadCache;
use crate::workload::pod_view::{CachedPods, PodView};
use crate::workload::selected;
use plan::Counts;
use quorate_kinds::{PodDisruptionBudget, label_selector};
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::derived::Relation;
use quorate_resources::{Kind, Object, Registry, Typed, timestamp};
use quorate_seams::sync::Mutex;
use quorate_types::{ContextError, GroupKind, ObjectKey, Selector, Uid};
use selected_pods::{SelectedPods, View};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::iter::once;
use std::sync::Arc;
use std::time::Duration;

/// How long a pod in `status.disruptedPods` counts as going away, and how often that is checked.
const DELETION_TIMEOUT_SECS: i64 = 120;
const RECHECK: Duration = Duration::from_secs(10);

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct Budgets {
    pods: WorkloadCache<CachedPods<SelectedPods>>,
    /// The workloads on whose scale each budget depends.
    owners: Arc<Mutex<Relation<ObjectKey, Uid>>>,
}

#[async_impl]
impl Reconciler for Budgets {
    fn name(&self) -> &'static str {
        "disruption"
    }

    fn watches(&self) -> Vec<Watch> {
        let scaled = ["Deployment", "ReplicaSet", "StatefulSet"];
        *self.owners.lock() = Relation::default();
        let scaled = scaled.map(|kind| {
            let owners = Arc::clone(&self.owners);
            Watch::map(GroupKind::new("apps", kind), move |_, change| {
                dependents(&owners.lock(), change)
            })
        });
        let pods = selected::pod_watches(selector_of, self.pods.restart());
        once(Watch::own(PodDisruptionBudget::group_kind())).chain(pods).chain(scaled).collect()
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let Some(budget) = snapshot.get::<PodDisruptionBudget>(key) else {
            self.pods.take(key);
            self.owners.lock().set_targets(key, []);
            return Ok(Next::Done);
        };
        let selector = selector_of(&budget);
        let view = View { snapshot, budget: &budget, selector: selector.as_ref() };
        let pods = self.pods.look(key, view);
        let disrupted = disrupted(snapshot, &budget.object, cx.now().as_secs());
        let going = disrupted.keys().filter(|name| pods.is_healthy(name)).count();
        let counts = counts(snapshot, cx.objects().registry(), &budget, &pods, going);
        let notice = notice(&budget, &pods, &counts);
        let needs_scale = budget.spec.as_ref().is_some_and(plan::needs_scale);
        let owners = if needs_scale { pods.owners(snapshot) } else { BTreeSet::new() };
        let watched = self.owners.lock().set_targets(key, owners.iter().cloned());
        self.pods.keep(key, view.seen(pods), []);
        let mut status = status(&budget, counts, &timestamp::format(cx.now()));
        let mut next = Next::Done;
        if !disrupted.is_empty() {
            (status["disruptedPods"], next) = (Value::Object(disrupted), Next::After(RECHECK));
        }
        if !owners.is_subset(&watched) {
            // A new owner may have been scaled after this snapshot, and before it was watched.
            next = Next::After(Duration::ZERO);
        }
        let Some(change) = edit::status(&budget.object, status) else { return Ok(next) };
        cx.commit(vec![change]).await?;
        if let Some((kind, reason, message)) = notice {
            cx.event(&budget.object, kind, reason, message).await;
        }
        Ok(next)
    }
}

/// The entries of `status.disruptedPods` whose pods are still expected to be deleted. Only clients write them, because
/// an eviction deletes its pod in the same transaction.
fn disrupted(snapshot: &Snapshot, budget: &Object, now: i64) -> Map<String, Value> {
    let is_expected = |(name, time): &(&String, &Value)| {
        let time = time.as_str().and_then(timestamp::parse);
        let pod = pods::named(snapshot, budget.metadata.namespace.as_deref(), [*name]);
        time.is_some_and(|time| now < time.saturating_add(DELETION_TIMEOUT_SECS))
            && pod.iter().any(|pod| !pod.metadata.is_deleting())
    };
    let entries = budget.pointer("/status/disruptedPods").and_then(Value::as_object);
    let entries = entries.into_iter().flatten().filter(is_expected);
    entries.map(|(name, time)| (name.clone(), time.clone())).collect()
}

/// The event for a budget whose status changes.
fn notice(
    budget: &Typed<PodDisruptionBudget>,
    pods: &SelectedPods,
    counts: &Result<Counts, ContextError>,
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

/// A missing selector selects no pod, an empty one every pod.
fn selector_of(budget: &Typed<PodDisruptionBudget>) -> Option<Selector> {
    label_selector(budget.spec.as_ref()?.selector.as_ref()?).ok()
}

fn status(
    budget: &Typed<PodDisruptionBudget>,
    counts: Result<Counts, ContextError>,
    now: &str,
) -> Value {
    let before = field::status(&budget.object);
    let mut conditions = condition::list(before);
    let (counts, said) = match counts {
        Ok(counts) if counts.allowed() > 0 => (counts, (true, "SufficientPods", String::new())),
        Ok(counts) => {
            let text =
                format!("{} of {} required pods are healthy", counts.healthy, counts.desired);
            (counts, (false, "InsufficientPods", text))
        }
        // If the expected number of pods is unknown, no eviction is allowed.
        Err(error) => (Counts::default(), (false, "SyncFailed", error.to_string())),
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
    disrupted: usize,
) -> Result<Counts, ContextError> {
    let Some(spec) = &budget.spec else { return Ok(Counts::default()) };
    let namespace = budget.object.metadata.namespace.as_deref();
    let scale =
        if plan::needs_scale(spec) { pods.scale(snapshot, registry, namespace)? } else { 0 };
    let count = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
    Ok(plan::counts(spec, count(pods.len()), scale, count(pods.healthy - disrupted)))
}

/// The budgets that depend on a workload, if its scale or its controller has changed.
fn dependents(owners: &Relation<ObjectKey, Uid>, change: &CacheChange) -> Vec<ObjectKey> {
    if let (Some(old), Some(new)) = (&change.old, &change.new)
        && old.metadata.uid == new.metadata.uid
        && old.metadata.controller() == new.metadata.controller()
        && old.pointer("/spec/replicas") == new.pointer("/spec/replicas")
    {
        return Vec::new();
    }
    let uids = change.versions().filter_map(|workload| workload.metadata.uid.as_ref());
    let budgets: BTreeSet<&ObjectKey> = uids.flat_map(|uid| owners.sources(uid)).collect();
    budgets.into_iter().cloned().collect()
}

#[cfg(test)]
mod tests;
