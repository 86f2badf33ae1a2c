//! The ReplicaSet controller: keeps the wanted number of pods running.
//!
//! Guarantees: at most [`BATCH`] pods are created or deleted per call, in as few transactions as
//! possible; a rejected one does not block the others, and is reported by an event and by the
//! condition `ReplicaFailure`. There are never more pods than wanted, because each call sees the
//! writes of the previous one. Matching orphans are adopted, pods that no longer match are
//! released. Ended pods (`Failed`, `Succeeded`) do not count and are deleted when they are
//! replaced; in Kubernetes that is left to a garbage collector. If pods keep ending, they are
//! replaced with an increasing back-off. Each reconcile evaluates only the pods that have changed,
//! or all of them if the set has changed in more than its number of replicas.

mod deletion_order;
mod desired;
mod owned_pods;
mod plan;
mod status;
mod timing;

use crate::idling;
use crate::objects::{edit, namespaces, select};
use crate::workload::batch;
use crate::workload::cache::{Version, WorkloadCache};
use crate::workload::pod_view::{CachedPods, PodView};
use crate::workload::pod_writes::{self, Written};
use crate::workload::slow_start::{BATCH, SlowStart};
use crate::workload::{owned, template};
use owned_pods::{OwnedPods, View};
use plan::Scale;
use quorate_kinds::ReplicaSet;
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Change, Object, Typed, timestamp};
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey};
use status::Counts;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use timing::Timing;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct ReplicaSets {
    pods: WorkloadCache<CachedPods<OwnedPods>>,
    timing: Mutex<BTreeMap<ObjectKey, Timing>>,
    slow: SlowStart,
    /// The version of each set that the watches have reported, and with it all earlier changes of pods.
    reported: Arc<Mutex<BTreeMap<ObjectKey, Version>>>,
}

#[async_impl]
impl Reconciler for ReplicaSets {
    fn name(&self) -> &'static str {
        "replicaset"
    }

    fn watches(&self) -> Vec<Watch> {
        let [pods, nodes] = self.pod_watches("ReplicaSet", orphaned);
        let kind = GroupKind::new("apps", "ReplicaSet");
        let reported = Arc::clone(&self.reported);
        reported.lock().clear();
        let record = Watch::map(kind.clone(), move |_, change| {
            match &change.new {
                Some(set) => reported.lock().insert(change.key.clone(), Version::of(set)),
                None => reported.lock().remove(&change.key),
            };
            Vec::new()
        });
        vec![record, Watch::own(kind), pods, nodes]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        self.keep(cx, key, cx.snapshot().get::<ReplicaSet>(key)).await
    }
}

impl ReplicaSets {
    /// The watches that map pods and their nodes to the sets of a kind. `orphaned` returns the sets
    /// that may adopt a pod.
    pub(crate) fn pod_watches(
        &self,
        kind: &'static str,
        orphaned: fn(&Snapshot, &CacheChange) -> Vec<ObjectKey>,
    ) -> [Watch; 2] {
        owned::pod_watches(kind, self.pods.restart(), orphaned)
    }

    /// Reconciles the pods of a set, which may be derived from an equivalent object of another
    /// kind; `None` if the object was deleted.
    pub(crate) async fn keep(
        &self,
        cx: &Context,
        key: &ObjectKey,
        set: Option<Typed<ReplicaSet>>,
    ) -> Result<Next, Error> {
        let Some(set) = set else {
            self.forget(key);
            return Ok(Next::Done);
        };
        let selector = select::from_spec(&set.spec.selector)?;
        let now = cx.clock().now();
        if let Some(left) = self.with(key, |timing| timing.rest(now)) {
            return Ok(Next::After(left));
        }
        let view = View { snapshot: cx.snapshot(), set: &set, selector: &selector, now };
        let is_reported = self.reported.lock().get(key) == Some(&Version::of(&set.object));
        let mut pods = self.pods.look(key, view);
        if !is_reported && pods.active > wanted(&set) {
            // Which pods are deleted depends on every change that came before the new number.
            pods = view.evaluate_all(&mut pods);
        }
        let step = self.step(key, view, &mut pods);
        let mut written = match pod_writes::write(cx, &set.object, step.changes(&set)).await {
            Ok(written) => written,
            Err(error) => {
                self.pods.keep(key, CachedPods::stale(pods), []);
                return Err(error);
            }
        };
        let done = step.done(&written);
        self.slow.note(key, done.created, step.create > done.created);
        if done.created > 0 && done.ended > 0 {
            self.with(key, |timing| timing.replaced(now));
        }
        let (status, later) = self.status(cx, view, &mut pods, &done, &written);
        self.pods.keep(key, view.seen(pods), step.names().chain(&written.created));
        let only_tells = status.is_some() && step.is_idle();
        written.record(cx, status.into_iter().collect()).await?;
        if only_tells {
            self.with(key, |timing| timing.status_written(now, cx.clock().now()));
        }
        written.result()?;
        let next = [step.wait, later].into_iter().flatten().min();
        Ok(next.map_or(Next::Done, Next::After))
    }

    fn with<T>(&self, key: &ObjectKey, f: impl FnOnce(&mut Timing) -> T) -> T {
        f(self.timing.lock().entry(key.clone()).or_default())
    }

    fn forget(&self, key: &ObjectKey) {
        self.slow.forget(key);
        self.pods.take(key);
        self.timing.lock().remove(key);
    }

    /// Plans the changes of the number of pods.
    fn step(&self, key: &ObjectKey, view: View<'_>, pods: &mut OwnedPods) -> ScaleStep {
        let claims = view.claims(pods);
        if namespaces::is_deleting(view.snapshot, &view.set.object) {
            return ScaleStep { claims, ..ScaleStep::default() };
        }
        let may_replace = self.with(key, |timing| timing.may_replace(view.now));
        ScaleStep { claims, ..step(view, pods, may_replace, self.slow.limit(key)) }
    }

    /// The write of the status, with the pods as they are after the other writes, and when to check
    /// again even if nothing changes.
    fn status(
        &self,
        cx: &Context,
        view: View<'_>,
        pods: &mut OwnedPods,
        done: &Done,
        written: &Written,
    ) -> (Option<Change>, Option<Duration>) {
        let set = &view.set.object;
        done.removed.iter().for_each(|name| pods.dismiss(name));
        if pods.ended.is_empty() && pods.ready >= wanted(view.set) {
            self.with(&set.key(), Timing::reset_backoff);
        }
        let (available, next) = pods.available(view.now);
        let counts = Counts {
            replicas: pods.active + done.created,
            fully_labeled: pods.labeled + done.created,
            ready: pods.ready,
            available,
            terminating: (set.kind == "ReplicaSet").then_some(pods.terminating),
        };
        let mut status = status::status(counts, set.metadata.generation);
        let before = set.body.get("status");
        status::failure(&mut status, before, written, &timestamp::format(cx.now()));
        (edit::status(set, status), next)
    }
}

/// The changes of one call to the number of pods.
#[derive(Debug, Default)]
struct ScaleStep {
    /// Writes that adopt or release pods.
    claims: Vec<Change>,
    /// The number of pods to create.
    create: usize,
    /// The pods to delete.
    removed: Vec<Arc<Object>>,
    /// Ended pods to delete.
    ended: Vec<Arc<Object>>,
    /// How long ended pods must wait to be replaced.
    wait: Option<Duration>,
}

/// The changes that were committed.
#[derive(Debug, Default)]
struct Done {
    created: usize,
    removed: Vec<String>,
    ended: usize,
}

impl ScaleStep {
    /// The independent changes: first adoptions, then the pods to create and to delete.
    fn changes(&self, set: &Typed<ReplicaSet>) -> Vec<Vec<Change>> {
        let made = (0..self.create).map(|_| Change::Create(template::pod(&set.object)));
        let going = self.removed.iter().chain(&self.ended);
        let going = going.map(|pod| idling::pod_deletion(&set.object, pod));
        let all = self.claims.iter().cloned().chain(made).chain(going);
        all.map(|change| vec![change]).collect()
    }

    /// Whether no pod has to be changed.
    fn is_idle(&self) -> bool {
        self.create == 0 && self.names().next().is_none()
    }

    /// The names of the existing pods that the step changes.
    fn names(&self) -> impl Iterator<Item = &String> + Clone {
        let claimed = self.claims.iter().filter_map(|change| match change {
            Change::Update { object, .. } => Some(&object.metadata.name),
            _ => None,
        });
        let going = self.removed.iter().chain(&self.ended);
        claimed.chain(going.map(|pod| &pod.metadata.name))
    }

    /// Reads the results, which are in the order of the changes.
    fn done(&self, written: &Written) -> Done {
        let (_, made) = written.made.split_at(self.claims.len());
        let (created, gone) = made.split_at(self.create);
        let (removed, ended) = gone.split_at(self.removed.len());
        let count = |made: &[bool]| made.iter().filter(|made| **made).count();
        let removed = self.removed.iter().zip(removed).filter(|(_, made)| **made);
        Done {
            created: count(created),
            removed: removed.map(|(pod, _)| pod.metadata.name.clone()).collect(),
            ended: count(ended),
        }
    }
}

fn step(
    view: View<'_>,
    pods: &mut OwnedPods,
    may_replace: Result<(), Duration>,
    most: usize,
) -> ScaleStep {
    let wanted = wanted(view.set);
    // Ended pods that still have to be replaced; the others are deleted without replacement.
    let missed = pods.ended.len().min(wanted.saturating_sub(pods.active));
    let wait = may_replace.err().filter(|_| missed > 0);
    let held = if wait.is_some() { missed } else { 0 };
    let mut step = ScaleStep { wait, ..ScaleStep::default() };
    if wait.is_none() {
        step.ended = view.pods(pods.ended.iter().take(BATCH));
    }
    match plan::scale(pods.active, wanted, BATCH) {
        Scale::Keep => {}
        Scale::Add(count) => {
            step.create = count.saturating_sub(held).min(most).min(batch::limit(&view.set.object));
        }
        Scale::Remove(count) => step.removed = view.least_wanted(pods, count),
    }
    step
}

fn wanted(set: &Typed<ReplicaSet>) -> usize {
    let replicas = set.spec.replicas.unwrap_or(1);
    usize::try_from(replicas).unwrap_or(0)
}

/// The sets whose selector matches a pod without a controller.
fn orphaned(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    owned::orphaned(snapshot, change, |set: &ReplicaSet| Some(&set.spec.selector))
}

#[cfg(test)]
mod tests;
