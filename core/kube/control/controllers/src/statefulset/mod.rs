//! The StatefulSet controller: runs pods with stable names and storage.
//!
//! Guarantees: pods are named by their ordinals, and there are never two of the same name. With the
//! policy `OrderedReady`, a pod is created only when all before it are ready. An update replaces
//! pods from the last to the first, down to the partition. A pod's claims are created before it,
//! and are used again when it is replaced. A pod is not replaced until it is certain that the
//! former one has ended. A pod that cannot be created or deleted blocks others only if the policy
//! requires it. Each reconcile evaluates only the pods that have changed, or all of them if the set
//! itself has changed.

mod claims;
mod desired;
mod owned_pods;
mod plan;
mod status;

use crate::objects::separate_commits::commit_separately;
use crate::objects::{edit, namespaces, pods, select};
use crate::restore;
use crate::workload::batch;
use crate::workload::cache::WorkloadCache;
use crate::workload::indexes::Indexes;
use crate::workload::pod_view::{CachedPods, PodView};
use crate::workload::revision::{self, History};
use crate::workload::share::{Round, resolve};
use crate::workload::slow_start::BATCH;
use crate::workload::{owned, pod_writes};
use owned_pods::{OwnedPods, View};
use plan::{DesiredSet, Plan};
use quorate_kinds::{PersistentVolumeClaim, StatefulSet};
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Change, Kind, Object};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::Value;
use std::collections::BTreeSet;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct StatefulSets {
    pods: WorkloadCache<CachedPods<OwnedPods>>,
}

/// A set and its history at one moment.
struct ObservedSet<'a> {
    view: View<'a>,
    history: History,
    /// Hash of the revision before the update.
    current: String,
    wanted: DesiredSet,
}

#[async_impl]
impl Reconciler for StatefulSets {
    fn name(&self) -> &'static str {
        "statefulset"
    }

    fn watches(&self) -> Vec<Watch> {
        let outdated = self.pods.restart();
        let [pods, nodes] = owned::pod_watches("StatefulSet", outdated.clone(), orphaned);
        let of_claim = move |snapshot: &Snapshot, change: &CacheChange| {
            let mut sets = Vec::new();
            for (set, pod) in claims::users(snapshot, change) {
                outdated.add(std::slice::from_ref(&set), [&pod]);
                sets.push(set);
            }
            sets
        };
        vec![
            Watch::own(StatefulSet::group_kind()),
            Watch::owned(GroupKind::new("apps", "ControllerRevision"), StatefulSet::group_kind()),
            Watch::map(PersistentVolumeClaim::group_kind(), of_claim),
            pods,
            nodes,
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let Some(set) = snapshot.get::<StatefulSet>(key) else {
            self.pods.take(key);
            return Ok(Next::Done);
        };
        if namespaces::is_deleting(snapshot, &set.object) {
            return Ok(Next::Done);
        }
        let selector = select::from_spec(&set.spec.selector)?;
        let view = View { snapshot, set: &set, selector: &selector, now: cx.clock().now() };
        let mut pods = self.pods.look(key, view);
        let history = revision::history(snapshot, &set.object, &selector);
        let claims = view.claims(&pods);
        if !claims.is_empty() || !history.changes.is_empty() {
            // These writes trigger the next call, which continues from there.
            let claimed = pods.claimed.clone();
            self.pods.keep(key, view.seen(pods), &claimed);
            commit_separately(cx, claims.into_iter().chain(history.changes).collect()).await?;
            return Ok(Next::Done);
        }
        let next = pods.update_availability(view.now);
        let seen = see(view, history);
        let mut plan = plan::plan(&pods, &seen.wanted);
        shorten(&mut plan, view);
        let written = plan.create.iter().chain(&plan.delete).copied().chain(pods.lacking.iter());
        let written: Vec<String> = written.map(|ordinal| view.name(ordinal)).collect();
        let done = execute(cx, &seen, &mut pods, plan).await;
        self.pods.keep(key, view.seen(pods), &written);
        done?;
        Ok(next.map_or(Next::Done, Next::After))
    }
}

fn see(view: View<'_>, history: History) -> ObservedSet<'_> {
    let (spec, ordinals) = (&view.set.spec, view.ordinals());
    let current = view.set.object.pointer("/status/currentRevision").and_then(Value::as_str);
    let current = current.and_then(|name| history.hash_of_name(name)).unwrap_or(&history.hash);
    let current = current.to_owned();
    let strategy = spec.update_strategy.as_ref();
    let is_manual = strategy.and_then(|it| it.type_.as_deref()) == Some("OnDelete");
    let rolling = strategy.and_then(|strategy| strategy.rolling_update.as_ref());
    let partition = rolling.and_then(|rolling| rolling.partition).unwrap_or(0);
    let most = rolling.and_then(|rolling| rolling.max_unavailable.as_ref());
    let most = most.map_or(1, |share| resolve(share, spec.replicas.unwrap_or(1), Round::Up));
    let wanted = DesiredSet {
        ordered: spec.pod_management_policy.as_deref() != Some("Parallel"),
        update: history.hash.clone(),
        // As in Kubernetes, the partition counts pods from the first one.
        partition: (!is_manual).then(|| ordinals.start.saturating_add(partition)),
        max_unavailable: i64::from(most.max(1)),
        ordinals: Indexes::from(ordinals),
    };
    ObservedSet { view, history, current, wanted }
}

/// Limits the plan to what one call may do.
fn shorten(plan: &mut Plan, view: View<'_>) {
    // The claims of a former pod with this name may still be being deleted.
    plan.create.retain(|ordinal| !claims::is_going(view.snapshot, &view.set.object, *ordinal));
    plan.delete.retain(|ordinal| view.pod(*ordinal).is_some());
    plan.delete.truncate(BATCH);
}

/// Makes the changes of a plan, and writes the resulting status.
async fn execute(
    cx: &Context,
    seen: &ObservedSet<'_>,
    pods: &mut OwnedPods,
    mut plan: Plan,
) -> Result<(), Error> {
    let set = &seen.view.set.object;
    let mut written = pod_writes::write(cx, set, groups(seen, pods, &mut plan)).await?;
    let mut deleted = written.made.iter().skip(plan.create.len());
    plan.delete.retain(|_| deleted.next().copied().unwrap_or(false));
    for (kind, reason, message) in recreated(seen, pods, &plan) {
        written.add_event(cx.event_change(set, kind, reason, message));
    }
    // The status shows the pods as they are after these writes.
    plan.delete.iter().for_each(|ordinal| pods.dismiss(seen.view.name(*ordinal)));
    let status = edit::status_keeping_conditions(set, status::status(seen, pods));
    written.record(cx, status.into_iter().collect()).await?;
    written.result()
}

/// The independent changes: new pods, each together with its claims, then the pods to delete, and
/// everything else.
fn groups(seen: &ObservedSet<'_>, pods: &OwnedPods, plan: &mut Plan) -> Vec<Vec<Change>> {
    let view = seen.view;
    let holds = !plan.create.is_empty() && restore::awaits_nodes(view.snapshot);
    let new = plan.create.iter().map(|ordinal| {
        let mut group = claims::missing(view.snapshot, view.set, *ordinal);
        let mut pod = new_pod(seen, *ordinal);
        if holds {
            restore::hold(&mut pod);
        }
        group.push(Change::Create(pod));
        group
    });
    let new = batch::first(new);
    plan.create.truncate(new.len());
    let going = plan.delete.iter().filter_map(|ordinal| view.pod(*ordinal));
    let going = going.map(|pod| edit::deletion(&pod));
    let claims = pods.lacking.iter().filter_map(|ordinal| Some((view.pod(ordinal)?, ordinal)));
    let claims = batch::first(claims.map(|(pod, ordinal)| view.volume_claims(&pod, ordinal)));
    let claims = claims.into_iter().flatten();
    let in_use: BTreeSet<String> = pods.revisions.keys().chain([&seen.current]).cloned().collect();
    let limit = revision::limit(view.set.spec.revision_history_limit);
    let unused = seen.history.clean_up(&in_use, limit);
    let others = going.chain(claims).chain(unused).map(|change| vec![change]);
    new.into_iter().chain(others).collect()
}

/// Events about ended pods that are replaced.
fn recreated(
    seen: &ObservedSet<'_>,
    pods: &OwnedPods,
    plan: &Plan,
) -> Vec<(EventType, &'static str, String)> {
    let stays = |ordinal: &&i32| seen.wanted.ordinals.contains(**ordinal);
    let ended = plan.delete.iter().filter(stays).filter(|ordinal| pods.ended.contains(**ordinal));
    let ended = ended.filter_map(|ordinal| seen.view.pod(*ordinal)).map(|pod| {
        let (set, name) = (seen.view.set.object.key(), &pod.metadata.name);
        if pods::phase(&pod) == "Failed" {
            let message = format!("StatefulSet {set} is recreating failed Pod {name}");
            (EventType::Warning, "RecreatingFailedPod", message)
        } else {
            let message = format!("StatefulSet {set} is recreating terminated Pod {name}");
            (EventType::Normal, "RecreatingTerminatedPod", message)
        }
    });
    ended.collect()
}

/// Pods below the partition are created from the template before the update.
fn new_pod(seen: &ObservedSet<'_>, ordinal: i32) -> Object {
    let (wanted, set) = (&seen.wanted, seen.view.set);
    let old = wanted.partition.is_some_and(|partition| ordinal < partition);
    let hash = if old { &seen.current } else { &wanted.update };
    let template = seen.history.template(&set.object, hash);
    desired::pod(set, ordinal, &template, hash)
}

/// The sets whose selector matches a pod without a controller.
fn orphaned(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    owned::orphaned(snapshot, change, |set: &StatefulSet| Some(&set.spec.selector))
}

#[cfg(test)]
mod tests;
