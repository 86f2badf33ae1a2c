//! The DaemonSet controller: runs one pod on every matching node.
//!
//! Guarantees: every node whose labels and taints allow it has a pod, which is bound when it is
//! created; no node has more than one, or two while an update surges. An update never leaves more
//! nodes without an available pod than `maxUnavailable`. A pod that cannot be created or deleted
//! does not block the others. Former templates are kept for rollbacks. Each reconcile evaluates
//! only the nodes that have changed, or all of them if the set itself has changed. Unlike in
//! Kubernetes the scheduler is not involved, so pods also run on nodes that are short of resources,
//! unless their namespace enforces a Pod Security Standard.

mod daemon_nodes;
mod desired;
mod placement;
mod plan;
mod status;

use crate::objects::field::text;
use crate::objects::separate_commits::commit_separately;
use crate::objects::{edit, namespaces, nodes, select};
use crate::workload::batch;
use crate::workload::cache::WorkloadCache;
use crate::workload::owned;
use crate::workload::pod_writes::{self, Written};
use crate::workload::revision::{self, History};
use crate::workload::share::{Round, resolve};
use crate::workload::slow_start::BATCH;
use daemon_nodes::{DaemonNodes, Plan, View};
use plan::Update;
use quorate_kinds::{DaemonSet, DaemonSetSpec, IntOrString, Pod};
use quorate_macros::async_impl;
use quorate_reconcile::{
    Backoff, CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Change, Kind, Object};
use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Back-off before ended pods are replaced.
const FAILED_POD_BACKOFF: Backoff =
    Backoff { base: Duration::from_secs(1), limit: Duration::from_secs(900) };

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct DaemonSets {
    nodes: WorkloadCache<DaemonNodes>,
    retries: Mutex<BTreeMap<ObjectKey, Retry>>,
}

/// How often ended pods were replaced, and when the next may be.
#[derive(Clone, Copy, Debug, Default)]
struct Retry {
    replaced: u32,
    next: Monotonic,
}

#[async_impl]
impl Reconciler for DaemonSets {
    fn name(&self) -> &'static str {
        "daemonset"
    }

    fn watches(&self) -> Vec<Watch> {
        let by_pods = self.nodes.restart();
        let by_nodes = by_pods.clone();
        vec![
            Watch::own(DaemonSet::group_kind()),
            Watch::owned(GroupKind::new("apps", "ControllerRevision"), DaemonSet::group_kind()),
            Watch::map(Pod::group_kind(), move |snapshot, change| {
                let sets = of_pod(snapshot, change);
                by_pods.add(&sets, &places(change));
                sets
            })
            .only_if(owned::may_concern(DaemonSet::group_kind())),
            Watch::map(nodes::kind(), move |snapshot, change| {
                let sets = of_node(snapshot, change);
                by_nodes.add(&sets, [&change.key.name]);
                sets
            }),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let Some(set) = snapshot.get::<DaemonSet>(key) else {
            self.nodes.take(key);
            self.retries.lock().remove(key);
            return Ok(Next::Done);
        };
        if namespaces::is_deleting(snapshot, &set.object) {
            return Ok(Next::Done);
        }
        let selector = select::from_spec(&set.spec.selector)?;
        let history = revision::history(snapshot, &set.object, &selector);
        if !history.changes.is_empty() {
            // These writes trigger the next call, which continues from there.
            commit_separately(cx, history.changes).await?;
            return Ok(Next::Done);
        }
        let (update, now) = (update(&set.spec), cx.clock().now());
        let hash = history.hash.as_str();
        let view = View { snapshot, set: &set, selector: &selector, hash, update, now };
        let (daemon_nodes, claims) = self.look(key, view);
        if !claims.is_empty() {
            // The next call evaluates all nodes again, with the result of these writes.
            commit_separately(cx, claims).await?;
            return Ok(Next::Done);
        }
        let plan = daemon_nodes.plan(places_of_update(&set.spec, update, &daemon_nodes));
        let next = self.step(cx, key, view, &history, &daemon_nodes, &plan).await;
        self.nodes.keep(key, daemon_nodes, &plan.nodes);
        next
    }
}

impl DaemonSets {
    /// The current nodes of the set, and the writes that adopt or release pods.
    fn look(&self, key: &ObjectKey, view: View<'_>) -> (DaemonNodes, Vec<Change>) {
        let (known, changed) = self.nodes.take(key);
        let mut daemon_nodes = known.unwrap_or_default();
        if !daemon_nodes.is_for(view) {
            return DaemonNodes::build(view, &daemon_nodes);
        }
        let claims = daemon_nodes.refresh(view, changed);
        (daemon_nodes, claims)
    }

    async fn step(
        &self,
        cx: &Context,
        key: &ObjectKey,
        view: View<'_>,
        history: &History,
        daemon_nodes: &DaemonNodes,
        plan: &Plan,
    ) -> Result<Next, Error> {
        let set = &view.set.object;
        let wait = self.wait(key, plan, daemon_nodes, view.now);
        let replacing = !plan.ended.is_empty() && wait.is_none();
        let groups = groups(view, history, daemon_nodes, plan, replacing);
        let mut written = pod_writes::write(cx, set, groups).await?;
        if replacing {
            self.replaced(key, view.now);
            record_ended_pods(cx, set, plan, &mut written);
        }
        let status = status::status(daemon_nodes.counts, set.metadata.generation);
        let status = edit::status_keeping_conditions(set, status);
        written.record(cx, status.into_iter().collect()).await?;
        written.result()?;
        let available_in = daemon_nodes.next_available().map(|time| time - view.now);
        let next = [wait, available_in].into_iter().flatten().min();
        Ok(next.map_or(Next::Done, Next::After))
    }

    /// Records that ended pods were replaced.
    fn replaced(&self, key: &ObjectKey, now: Monotonic) {
        let mut retries = self.retries.lock();
        let retry = retries.entry(key.clone()).or_default();
        retry.replaced = retry.replaced.saturating_add(1);
        retry.next = now + FAILED_POD_BACKOFF.ceiling(retry.replaced);
    }

    /// How long ended pods must wait to be replaced. Once all nodes have a ready pod, the next one
    /// that ends is replaced at once.
    fn wait(
        &self,
        key: &ObjectKey,
        plan: &Plan,
        daemon_nodes: &DaemonNodes,
        now: Monotonic,
    ) -> Option<Duration> {
        let mut retries = self.retries.lock();
        if plan.ended.is_empty() {
            if daemon_nodes.is_complete() {
                retries.remove(key);
            }
            return None;
        }
        let left = retries.get(key).map_or(Duration::ZERO, |retry| retry.next - now);
        (!left.is_zero()).then_some(left)
    }
}

/// How the set replaces pods with a former template.
fn update(spec: &DaemonSetSpec) -> Update {
    let strategy = spec.update_strategy.as_ref();
    if strategy.and_then(|it| it.type_.as_deref()) == Some("OnDelete") {
        return Update::OnDelete;
    }
    let rolling = strategy.and_then(|strategy| strategy.rolling_update.as_ref());
    let surge = rolling.and_then(|it| it.max_surge.as_ref());
    let surges = surge.is_some_and(|surge| resolve(surge, 100, Round::Up) > 0);
    if surges { Update::Surge } else { Update::Exchange }
}

/// The number of nodes on which an update may be in progress at the same time.
fn places_of_update(spec: &DaemonSetSpec, update: Update, daemon_nodes: &DaemonNodes) -> usize {
    let strategy = spec.update_strategy.as_ref();
    let rolling = strategy.and_then(|strategy| strategy.rolling_update.as_ref());
    let share = |share: Option<&IntOrString>, default: i32| {
        let desired = i32::try_from(daemon_nodes.counts.desired).unwrap_or(i32::MAX);
        let count = share.map_or(default, |share| resolve(share, desired, Round::Up));
        usize::try_from(count).unwrap_or(0)
    };
    match update {
        Update::OnDelete => 0,
        Update::Exchange => share(rolling.and_then(|it| it.max_unavailable.as_ref()), 1),
        Update::Surge => share(rolling.and_then(|it| it.max_surge.as_ref()), 0),
    }
}

/// The independent changes: new pods, pods to delete, and unused revisions.
fn groups(
    view: View<'_>,
    history: &History,
    daemon_nodes: &DaemonNodes,
    plan: &Plan,
    replacing: bool,
) -> Vec<Vec<Change>> {
    let made = plan.create.iter().take(BATCH.min(batch::limit(&view.set.object)));
    let made = made.map(|node| Change::Create(desired::pod(view.set, node, view.hash)));
    let ended = plan.ended.iter().filter(|_| replacing);
    let going = plan.delete.iter().chain(ended).take(BATCH);
    let going = going.filter_map(|key| view.snapshot.object(&Pod::group_kind(), key));
    let going = going.map(|pod| edit::deletion(&pod));
    let limit = revision::limit(view.set.spec.revision_history_limit);
    let unused = history.clean_up(&daemon_nodes.hashes(), limit);
    made.chain(going).chain(unused).map(|change| vec![change]).collect()
}

/// Records events about ended pods that are replaced: one for each way to end, with the first such
/// pod.
fn record_ended_pods(cx: &Context, set: &Object, plan: &Plan, written: &mut Written) {
    let ended = plan.ended.iter().take(BATCH);
    let ended: Vec<Arc<Object>> =
        ended.filter_map(|key| cx.snapshot().object(&Pod::group_kind(), key)).collect();
    let table = [
        ("Failed", EventType::Warning, "FailedDaemonPod", "failed", "kill"),
        ("Succeeded", EventType::Normal, "SucceededDaemonPod", "succeeded", "delete"),
    ];
    for (phase, kind, reason, state, verb) in table {
        let is = |pod: &&Arc<Object>| text(pod, "/status/phase") == phase;
        let Some(pod) = ended.iter().find(is) else { continue };
        let (key, node) = (pod.key(), text(pod, "/spec/nodeName"));
        let message =
            format!("Found {state} daemon pod {key} on node {node}, will try to {verb} it");
        written.add_event(cx.event_change(set, kind, reason, message));
    }
}

/// The sets that a pod belongs to, before or after the change, and those that may adopt it.
fn of_pod(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let orphaned = owned::orphaned(snapshot, change, |set: &DaemonSet| Some(&set.spec.selector));
    owned::workloads(change, "DaemonSet", orphaned)
}

/// The nodes of a pod before and after a change; an empty name stands for none.
fn places(change: &CacheChange) -> BTreeSet<String> {
    change.versions().map(|pod| text(pod, "/spec/nodeName").to_owned()).collect()
}

/// The sets affected by a change of a node: all of them, if the node was added or removed, or its
/// labels, taints or readiness have changed.
fn of_node(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let looked_at = |node: Option<&Arc<Object>>| {
        node.map(|node| (node.metadata.labels.clone(), node.pointer("/spec/taints").cloned()))
    };
    let same = looked_at(change.old.as_ref()) == looked_at(change.new.as_ref());
    if same && !nodes::readiness_changed(change) {
        return Vec::new();
    }
    snapshot.objects(&DaemonSet::group_kind()).map(|set| set.key()).collect()
}

#[cfg(test)]
mod tests;
