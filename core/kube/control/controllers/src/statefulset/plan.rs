//! Decides which pods of a stateful set are created and deleted next. Pure.
//!
//! With `OrderedReady`, a pod is created when all before it are ready; pods are scaled down one by
//! one from the last; an update goes from the last to the first and waits for each pod. With
//! `Parallel`, only updates wait.

use super::owned_pods::OwnedPods;
use crate::workload::indexes::Indexes;
use crate::workload::slow_start::BATCH;

/// The desired state of the set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DesiredSet {
    /// Whether pods are created and deleted one after another.
    pub(super) ordered: bool,
    /// The ordinals that have a pod.
    pub(super) ordinals: Indexes,
    /// The hash of the current template.
    pub(super) update: String,
    /// Ordinals below this keep their template; `None` if pods are updated only after a user has
    /// deleted them.
    pub(super) partition: Option<i32>,
    /// How many pods an update may make unavailable.
    pub(super) max_unavailable: i64,
}

/// The changes to make.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// Ordinals whose pod is created.
    pub(super) create: Vec<i32>,
    /// Ordinals whose pod is deleted, for good or to be replaced.
    pub(super) delete: Vec<i32>,
}

/// The next step.
pub(super) fn plan(pods: &OwnedPods, wanted: &DesiredSet) -> Plan {
    let mut plan = Plan::default();
    if fill(pods, wanted, &mut plan) && shrink(pods, wanted, &mut plan) {
        exchange(pods, wanted, &mut plan);
    }
    plan
}

/// Creates missing pods, and deletes ended ones. Returns whether the next stage may start.
fn fill(pods: &OwnedPods, wanted: &DesiredSet, plan: &mut Plan) -> bool {
    let missing = wanted.ordinals.without(&pods.taken);
    if !wanted.ordered {
        plan.create = missing.iter().take(BATCH).collect();
        plan.delete = pods.ended.within(&wanted.ordinals).iter().take(BATCH).collect();
        return true;
    }
    let mut open = pods.down.within(&wanted.ordinals);
    open.merge(&missing);
    let Some(first) = open.first() else { return true };
    if missing.contains(first) {
        plan.create.push(first);
    } else if pods.ended.contains(first) {
        plan.delete.push(first);
    }
    false
}

/// Scales down, the last pod first. Returns whether the next stage may start.
fn shrink(pods: &OwnedPods, wanted: &DesiredSet, plan: &mut Plan) -> bool {
    let surplus = pods.taken.without(&wanted.ordinals);
    if !wanted.ordered {
        plan.delete.extend(surplus.without(&pods.going).iter().take(BATCH));
        return true;
    }
    let Some(last) = surplus.last() else { return true };
    // As in Kubernetes, a pod that does not serve is scaled down only once all pods before it
    // serve.
    let may_go = !pods.down.contains(last) || pods.down.first() == Some(last);
    if may_go && !pods.going.contains(last) {
        plan.delete.push(last);
    }
    false
}

/// Deletes pods with a former template, from the last to the first, so that they are replaced.
fn exchange(pods: &OwnedPods, wanted: &DesiredSet, plan: &mut Plan) {
    let Some(partition) = wanted.partition else { return };
    let mut old = Indexes::default();
    for (_, living) in pods.revisions.iter().filter(|(hash, _)| **hash != wanted.update) {
        old.merge(living);
    }
    let old = old.within(&wanted.ordinals).without(&pods.ended);
    let mut down = wanted.ordinals.without(&pods.taken);
    down.merge(&pods.down.within(&wanted.ordinals));
    let open = old.within(&Indexes::from(partition..i32::MAX));
    if wanted.max_unavailable <= 1 {
        // As in Kubernetes, the next pod waits only for those after it.
        let awaited = down.without(&old).last();
        plan.delete.extend(open.last().filter(|last| awaited < Some(*last)));
        return;
    }
    // Pods that do not serve are replaced at once, because that does not reduce availability.
    let (faulty, serving) = (open.within(&down), open.without(&down));
    let places = usize::try_from(wanted.max_unavailable - down.len()).unwrap_or(0);
    plan.delete.extend(faulty.iter().rev().chain(serving.iter().rev().take(places)).take(BATCH));
}
