//! The Job controller: runs pods until enough of them have succeeded.
//!
//! Guarantees: every finished pod is counted exactly once, because its finalizer is removed in the
//! transaction that stores the count. A pod that cannot be created or deleted does not block the
//! others. There are never more pods than `parallelism` and the remaining work allow. Each
//! reconcile evaluates only the pods that have changed, or all of them if the job itself has
//! changed, or some pods have to be deleted. After failures, new pods wait with an increasing
//! back-off; if each completion index has its own limit, only the failed index waits.
//!
//! As in Kubernetes, the last failed pod of such an index stays, and is not counted, until another
//! pod has replaced it and carries on its number of failures.
//!
//! A decided outcome never changes, and a job becomes complete or failed only when none of its pods
//! is running any more. As in Kubernetes, the active deadline and the time to live are measured
//! from the timestamps in the status; all other times use the monotonic clock and restart after a
//! change of leader.

mod outcome;
mod owned_pods;
mod plan;
mod pod_counts;
mod pods;
mod policy;
mod retries;

use crate::objects::seconds::seconds;
use crate::objects::separate_commits::commit_separately;
use crate::objects::{condition, edit, field, namespaces, select};
use crate::workload::batch;
use crate::workload::cache::WorkloadCache;
use crate::workload::pod_view::{CachedPods, PodView};
use crate::workload::slow_start::SlowStart;
use crate::workload::{owned, pod_writes};
use owned_pods::{AwaitingReplacement, OwnedPods, View};
use plan::{ObservedJob, Plan};
use quorate_kinds::{Job, JobSpec};
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Change, DeleteOptions, Kind, Object, Propagation, Typed, timestamp};
use quorate_types::{GroupKind, ObjectKey};
use retries::Retries;
use serde_json::Value;
use std::sync::Arc;

/// The default of `spec.managedBy`.
const SELF: &str = "kubernetes.io/job-controller";
const NAME_LABEL: &str = "batch.kubernetes.io/job-name";

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct Jobs {
    pods: WorkloadCache<CachedPods<OwnedPods>>,
    retries: Retries,
    slow: SlowStart,
}

#[async_impl]
impl Reconciler for Jobs {
    fn name(&self) -> &'static str {
        "job"
    }

    fn watches(&self) -> Vec<Watch> {
        let outdated = self.pods.restart();
        let of_pod = move |snapshot: &Snapshot, change: &CacheChange| {
            let others = orphaned(snapshot, change).into_iter().chain(named(change));
            let jobs = owned::workloads(change, "Job", others);
            outdated.add(&jobs, [&change.key.name]);
            jobs
        };
        let may_concern = owned::may_concern(Job::group_kind());
        vec![
            Watch::own(Job::group_kind()),
            Watch::map(GroupKind::new("", "Pod"), of_pod)
                .only_if(move |all, change| may_concern(all, change) || named(change).is_some()),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let job = cx.snapshot().get::<Job>(key);
        let spec = job.as_ref().and_then(|job| job.spec.as_ref()).filter(|spec| is_ours(spec));
        let (Some(job), Some(spec)) = (&job, spec) else {
            self.forget(key, job.is_none());
            commit_separately(cx, release_orphans(cx.snapshot(), key, job.as_ref())).await?;
            return Ok(Next::Done);
        };
        let selector = select::from_spec(&spec.selector.clone().unwrap_or_default())?;
        let view = View { snapshot: cx.snapshot(), job, spec, selector: &selector };
        // If the outcome of the writes is unknown, the next call evaluates all pods.
        let pods = self.pods.look(key, view);
        let claims = view.claims(&pods);
        if !claims.is_empty() {
            commit_separately(cx, claims).await?;
            return Ok(Next::Done);
        }
        let status = field::status(&job.object);
        match finished_at(status) {
            Some(finished) => self.finish(cx, key, view, pods, finished).await,
            None => self.step(cx, key, view, pods).await,
        }
    }
}

impl Jobs {
    /// Drops the pods of a job, and if the job is gone, everything else.
    fn forget(&self, key: &ObjectKey, is_gone: bool) {
        self.pods.take(key);
        if is_gone {
            self.slow.forget(key);
            self.retries.forget(key);
        }
    }

    /// The job together with these pods.
    fn see<'a>(
        &self,
        cx: &Context,
        key: &ObjectKey,
        view: View<'a>,
        pods: &OwnedPods,
    ) -> ObservedJob<'a> {
        let frozen = namespaces::is_deleting(cx.snapshot(), &view.job.object);
        // Pods that are not replaced need not be held back.
        let held = if frozen { AwaitingReplacement::default() } else { pods.held(view.job) };
        let delays = self.retries.delays(key, &held.failures, cx.clock().now());
        let (now, most) =
            (cx.now().as_secs(), self.slow.limit(key).min(batch::limit(&view.job.object)));
        ObservedJob { view, now, held, delays, frozen, most }
    }

    async fn step(
        &self,
        cx: &Context,
        key: &ObjectKey,
        view: View<'_>,
        mut pods: OwnedPods,
    ) -> Result<Next, Error> {
        let job = view.job;
        let mut seen = self.see(cx, key, view, &pods);
        let mut plan = plan::plan(&seen, &pods);
        if plan.deletes() {
            // Which pods are deleted depends on all of them, including changes that are not
            // reported yet: a pod that has ended must be counted.
            pods = view.evaluate_all(&mut pods);
            seen = self.see(cx, key, view, &pods);
            plan = plan::plan(&seen, &pods);
        }
        let wanted = plan.create.len();
        let changed: Vec<String> = plan.names().cloned().collect();
        let mut written = pod_writes::write(cx, &job.object, groups(job, &plan)).await?;
        forget_refused(&mut plan, &written.made);
        self.slow.note(key, plan.create.len(), wanted > plan.create.len());
        plan.report(&seen, &pods);
        self.pods.keep(key, view.seen(pods), changed.iter().chain(&written.created));
        written.record(cx, counted(job, &plan)).await?;
        match plan.end() {
            Some(_) => self.retries.forget(key),
            None => self.retries.note(key, view.spec, &plan.pod_counts, cx.clock().now()),
        }
        // These are not counted. If their deletion fails, the next call finds them again.
        commit_separately(cx, plan.drop.iter().map(edit::deletion_of_any_version).collect())
            .await?;
        record_events(cx, job, &plan).await;
        written.result()?;
        Ok(plan.wait.map_or(Next::Done, Next::After))
    }

    /// The remaining work for a finished job: removing the finalizers of its pods, and deleting the
    /// job when its time to live has passed.
    async fn finish(
        &self,
        cx: &Context,
        key: &ObjectKey,
        view: View<'_>,
        pods: OwnedPods,
        finished: i64,
    ) -> Result<Next, Error> {
        let mut changes: Vec<Change> = view.pods(&pods.tracked).iter().map(release).collect();
        let active = view.pods(pods.active.difference(&pods.tracked));
        changes.extend(active.iter().map(edit::deletion));
        commit_separately(cx, changes).await?;
        let changed: Vec<String> = pods.tracked.union(&pods.active).cloned().collect();
        self.pods.keep(key, view.seen(pods), &changed);
        let Some(ttl) = view.spec.ttl_seconds_after_finished else { return Ok(Next::Done) };
        let left = finished.saturating_add(i64::from(ttl)) - cx.now().as_secs();
        if left > 0 {
            return Ok(Next::After(seconds(left)));
        }
        let job = &view.job.object;
        if !job.metadata.is_deleting() {
            let options =
                DeleteOptions { propagation: Propagation::Foreground, ..DeleteOptions::default() };
            cx.commit(vec![edit::deletion_with(job, options)]).await?;
        }
        Ok(Next::Done)
    }
}

/// When a job has finished, in seconds since the Unix epoch.
pub(crate) fn finished_at(status: &Value) -> Option<i64> {
    let end =
        ["Complete", "Failed"].into_iter().find_map(|kind| condition::holding(status, kind))?;
    let time = end.get("lastTransitionTime").and_then(Value::as_str).unwrap_or_default();
    Some(timestamp::parse(time).unwrap_or(0))
}

fn is_ours(spec: &JobSpec) -> bool {
    spec.managed_by.as_deref().is_none_or(|own| own == SELF)
}

/// The independent changes of pods: pods to delete without counting lose their finalizer, new ones
/// are created, and those to kill are deleted.
fn groups(job: &Typed<Job>, plan: &Plan) -> Vec<Vec<Change>> {
    let released = plan.drop.iter().filter(|pod| pods::is_tracked(pod)).map(release);
    let new = plan.create.iter().map(|index| Change::Create(pods::new(&job.object, *index)));
    let killed = plan.kill.iter().map(edit::deletion);
    released.chain(new).chain(killed).map(|change| vec![change]).collect()
}

/// Removes rejected changes from the plan. A pod that still has its finalizer would be counted as
/// failed.
fn forget_refused(plan: &mut Plan, made: &[bool]) {
    let mut made = made.iter().copied();
    let mut next = || made.next().unwrap_or(false);
    plan.drop.retain(|pod| !pods::is_tracked(pod) || next());
    plan.create.retain(|_| next());
    plan.kill.retain(|_| next());
}

/// The writes of one transaction: the finalizers of counted pods, and the status with the counts.
fn counted(job: &Typed<Job>, plan: &Plan) -> Vec<Change> {
    let ends = plan.pod_counts.ends.iter().map(release);
    ends.chain(edit::status(&job.object, plan.status.clone())).collect()
}

fn release(pod: &Arc<Object>) -> Change {
    Change::Update { object: pods::released(pod), old: Some(Arc::clone(pod)) }
}

async fn record_events(cx: &Context, job: &Typed<Job>, plan: &Plan) {
    let object = &job.object;
    let before = field::status(object);
    if let Some(end) = plan.end() {
        let (kind, reason, message) = if end.success {
            (EventType::Normal, "Completed", "Job completed")
        } else {
            (EventType::Warning, end.reason.as_str(), end.message.as_str())
        };
        cx.event(object, kind, reason, message).await;
    }
    let suspended = |status: &Value| condition::holding(status, "Suspended").is_some();
    match (suspended(before), suspended(&plan.status)) {
        (false, true) => cx.event(object, EventType::Normal, "Suspended", "Job suspended").await,
        (true, false) => cx.event(object, EventType::Normal, "Resumed", "Job resumed").await,
        _ => {}
    }
}

/// The writes that remove finalizers which no job will remove.
fn release_orphans(snapshot: &Snapshot, key: &ObjectKey, job: Option<&Typed<Job>>) -> Vec<Change> {
    let kept = owned_pods::kept(snapshot, key);
    kept.iter().filter(|pod| owned_pods::is_stray(pod, key, job)).map(release).collect()
}

/// The jobs whose selector matches a pod without a controller.
fn orphaned(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    owned::orphaned(snapshot, change, |job: &Job| job.spec.as_ref()?.selector.as_ref())
}

/// The job whose name is in the labels of a pod without a controller.
fn named(change: &CacheChange) -> Option<ObjectKey> {
    let pod = change.new.as_deref().filter(|pod| pod.metadata.controller().is_none())?;
    let name = pod.metadata.labels.get(NAME_LABEL)?;
    Some(ObjectKey::namespaced(pod.metadata.namespace.clone()?, name.clone()))
}

#[cfg(test)]
mod tests;
