//! The Deployment controller: replaces pods when the pod template changes.
//!
//! Guarantees: each template has one replica set with a revision number, and the latest ones are
//! kept for rollbacks. A rolling update never wants more than `desired + maxSurge` pods, and never
//! scales down below `desired - maxUnavailable` available pods. All replica sets change in one
//! transaction. Replicas added during a rollout are distributed over the replica sets in proportion
//! to their sizes, so that a deployment can grow even if its new pods never become ready. One
//! that was idle gets no pods until the idling controller has woken it, whatever its replicas.

mod desired;
mod diff;
mod status;

use crate::idling;
use crate::objects::field::number;
use crate::objects::seconds::seconds;
use crate::objects::since::{Since, observe};
use crate::objects::{condition, edit, namespaces, select};
use crate::workload::{events, owned};
use diff::Sets;
use quorate_kinds::{Deployment, ReplicaSet};
use quorate_macros::async_impl;
use quorate_planner::rollout::{self, Limits, Size, Sizes};
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Change, Typed};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, bug};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::json;
use status::{Failure, StatusInput};

/// Kubernetes' default of `progressDeadlineSeconds`.
const PROGRESS_DEADLINE: i32 = 600;
/// Kubernetes' default of `revisionHistoryLimit`.
const REVISION_HISTORY_LIMIT: i32 = 10;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct Deployments {
    /// The time since which each rollout has made no progress, by its fingerprint.
    progress: Mutex<Since<[i64; 5]>>,
}

#[async_impl]
impl Reconciler for Deployments {
    fn name(&self) -> &'static str {
        "deployment"
    }

    fn watches(&self) -> Vec<Watch> {
        let kind = GroupKind::new("apps", "Deployment");
        let set = || GroupKind::new("apps", "ReplicaSet");
        vec![Watch::own(kind.clone()), Watch::owned(set(), kind), Watch::map(set(), orphaned)]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let Some(deployment) = snapshot.get::<Deployment>(key) else {
            self.progress.lock().remove(key);
            return Ok(Next::Done);
        };
        if namespaces::is_deleting(snapshot, &deployment.object) {
            return Ok(Next::Done);
        }
        let selector = select::from_spec(&deployment.spec.selector)?;
        let (sets, claims) = owned::claimed::<ReplicaSet>(snapshot, &deployment.object, &selector);
        if !claims.is_empty() {
            // These writes trigger the next call, which finds the replica sets adopted.
            cx.commit(claims).await?;
            return Ok(Next::Done);
        }
        let rollout = Rollout::new(deployment, sets);
        if let Some(collision) = rollout.collision(snapshot) {
            cx.commit(vec![collision]).await?;
            return Ok(Next::Done);
        }
        self.step(cx, key, &rollout).await
    }
}

impl Deployments {
    /// Writes the next step of the rollout. The status is written by the call that this triggers,
    /// or at once if there is no step to make.
    async fn step(&self, cx: &Context, key: &ObjectKey, rollout: &Rollout) -> Result<Next, Error> {
        let changes = rollout.changes();
        if !changes.is_empty() {
            let scalings = events::scalings(&changes);
            if let Err(error) = cx.commit(changes).await {
                record_rejection(cx, rollout, &error).await?;
                return Err(error);
            }
            for message in scalings {
                let object = &rollout.deployment.object;
                cx.event(object, EventType::Normal, "ScalingReplicaSet", message).await;
            }
            return Ok(Next::Done);
        }
        let (overdue, next) = self.deadline(key, rollout, cx.clock().now());
        let facts = rollout.facts(overdue);
        let object = &rollout.deployment.object;
        let now = quorate_resources::timestamp::format(cx.now());
        let status = status::status(&facts, object.body.get("status"), &now);
        let mut changes: Vec<Change> = edit::status(object, status).into_iter().collect();
        if facts.is_complete() {
            changes.extend(diff::clean_up(&rollout.sets, rollout.history()));
        }
        cx.commit(changes).await?;
        Ok(next)
    }

    /// Whether the rollout has made no progress within its deadline, and when to check again.
    fn deadline(&self, key: &ObjectKey, rollout: &Rollout, now: Monotonic) -> (bool, Next) {
        let facts = rollout.facts(false);
        let mut all = self.progress.lock();
        if facts.is_settled() || rollout.is_paused() {
            all.remove(key);
            return (false, Next::Done);
        }
        let since = observe(&mut all, key, &facts.fingerprint(), now);
        let deadline = rollout.deployment.spec.progress_deadline_seconds;
        let left = (since + seconds(deadline.unwrap_or(PROGRESS_DEADLINE))) - now;
        if left.is_zero() { (true, Next::Done) } else { (false, Next::After(left)) }
    }
}

/// Reports that the replica set of the current template could not be created, and why.
async fn record_rejection(cx: &Context, rollout: &Rollout, error: &Error) -> Result<(), Error> {
    let passes = error.is_stale() || error.is_unavailable() || error.is_fenced();
    if passes || rollout.sets.new.is_some() {
        return Ok(());
    }
    let object = &rollout.deployment.object;
    let message = format!("Failed to create new replica set {:?}: {error}", rollout.new_name());
    let now = quorate_resources::timestamp::format(cx.now());
    let Some(status) = status::not_created(object.body.get("status"), &message, &now) else {
        return Ok(());
    };
    cx.commit(edit::status(object, status).into_iter().collect()).await?;
    cx.event(object, EventType::Warning, status::NOT_CREATED, message).await;
    Ok(())
}

/// A deployment with its replica sets.
struct Rollout {
    deployment: Typed<Deployment>,
    hash: String,
    collisions: i64,
    limits: Limits,
    sets: Sets,
}

impl Rollout {
    fn new(deployment: Typed<Deployment>, sets: Vec<Typed<ReplicaSet>>) -> Self {
        let collisions = number(&deployment.object, "/status/collisionCount");
        let hash = desired::current_hash(&deployment.object, collisions, &sets);
        let limits = desired::limits(&deployment.spec);
        Self { hash: hash.clone(), collisions, limits, sets: Sets::sort(sets, &hash), deployment }
    }

    /// Changes the collision count if another owner's replica set has the name of the new one.
    fn collision(&self, snapshot: &Snapshot) -> Option<Change> {
        let namespace = self.deployment.object.metadata.namespace.clone()?;
        let key = ObjectKey::namespaced(namespace, self.new_name());
        let taken = snapshot.object(&GroupKind::new("apps", "ReplicaSet"), &key).is_some();
        if self.sets.new.is_some() || !taken {
            return None;
        }
        let object = &self.deployment.object;
        let mut status = object.body.get("status").cloned().unwrap_or_else(|| json!({}));
        edit::set(&mut status, &["collisionCount"], json!(self.collisions + 1));
        edit::status(object, status)
    }

    fn changes(&self) -> Vec<Change> {
        let new = self.sets.new.as_ref().map(diff::size);
        let old = self.old_sizes();
        let is_asleep =
            idling::is_asleep(&self.deployment.object) && !bug("scaling-up-ignores-old-pods");
        let limits = if is_asleep { Limits { desired: 0, ..self.limits } } else { self.limits };
        if self.is_paused() {
            let (new, old) = rollout::paused(new, &old, limits);
            let sizes = Sizes { new: new.unwrap_or(0), old };
            let revision =
                self.sets.new.as_ref().map_or(0, |set| desired::revision_of(&set.object));
            return diff::resize(&self.deployment, &self.sets, &sizes, revision);
        }
        let revision = self.sets.revision();
        let sizes = self.sizes(new.unwrap_or_default(), &old, limits);
        let mut changes = diff::resize(&self.deployment, &self.sets, &sizes, revision);
        if self.sets.new.is_none() {
            let object = &self.deployment.object;
            let set = desired::replica_set(object, &self.hash, revision, sizes.new);
            changes.push(Change::Create(set));
        }
        changes.extend(diff::show_revision(&self.deployment.object, revision));
        changes
    }

    fn sizes(&self, new: Size, old: &[Size], limits: Limits) -> Sizes {
        if !desired::is_recreate(&self.deployment.spec) {
            let grows = self.sets.were_for_fewer(limits.desired);
            let step = if grows { rollout::grown } else { rollout::rolling };
            return step(new, old, limits);
        }
        let left = |set: &Typed<ReplicaSet>| {
            diff::size(set).existing + number(&set.object, "/status/terminatingReplicas")
        };
        rollout::recreate(new, old, self.sets.old.iter().map(left).sum(), limits)
    }

    fn facts(&self, overdue: bool) -> StatusInput {
        let all = || self.sets.new.iter().chain(&self.sets.old);
        let sum = |count: &str| all().map(|set| number(&set.object, count)).sum();
        let (before, new_name) = (self.deployment.object.body.get("status"), self.new_name());
        StatusInput {
            generation: self.deployment.object.metadata.generation,
            limits: self.limits,
            new: self.sets.new.as_ref().map(diff::size),
            was_completed: status::was_completed(before, &new_name),
            new_name,
            old: self.old_sizes(),
            ready: sum("/status/readyReplicas"),
            terminating: sum("/status/terminatingReplicas"),
            collisions: self.collisions,
            paused: self.is_paused(),
            overdue,
            failure: self.failure(),
        }
    }

    /// Why pods could not be created or deleted, as reported by the replica sets, the current one
    /// first.
    fn failure(&self) -> Option<Failure> {
        let mut sets = self.sets.new.iter().chain(self.sets.old.iter().rev());
        sets.find_map(|set| {
            let status = set.object.body.get("status")?;
            let condition = condition::holding(status, status::FAILURE)?;
            let text = |field: &str| condition.get(field)?.as_str().map(str::to_owned);
            let (reason, message) = (text("reason")?, text("message").unwrap_or_default());
            Some(Failure { reason, message })
        })
    }

    fn old_sizes(&self) -> Vec<Size> {
        self.sets.old.iter().map(diff::size).collect()
    }

    /// The name of the replica set for the current template.
    fn new_name(&self) -> String {
        desired::set_name(&self.deployment.object, &self.hash)
    }

    fn is_paused(&self) -> bool {
        self.deployment.spec.paused.unwrap_or(false)
    }

    fn history(&self) -> usize {
        let limit = self.deployment.spec.revision_history_limit;
        usize::try_from(limit.unwrap_or(REVISION_HISTORY_LIMIT)).unwrap_or(0)
    }
}

/// The deployments whose selector matches a replica set without a controller.
fn orphaned(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    owned::orphaned(snapshot, change, |deployment: &Deployment| Some(&deployment.spec.selector))
}

#[cfg(test)]
mod tests;
