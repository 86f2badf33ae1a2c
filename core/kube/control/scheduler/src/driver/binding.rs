//! The writes of one round, and their results.

use super::commit::commit;
use super::recorder::Timing;
use super::span;
use crate::framework::CycleState;
use crate::model::entry::PodEntry;
use crate::model::scheduler_name;
use crate::signature::Signature;
use crate::{Nomination, PodInfo};
use quorate_kinds::Pod;
use quorate_reconcile::{EventRecorder, EventType, Snapshot};
use quorate_resources::pod::view::{self, edit};
use quorate_resources::{Change, DeleteOptions, Error, Kind, Object, Objects};
use quorate_seams::Monotonic;
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tracing::{Instrument, Span};

/// The condition of a pod that is being evicted.
const DISRUPTION_TARGET: &str = "DisruptionTarget";

/// A pod that is being bound.
#[derive(Debug)]
pub(super) struct Binding {
    pub(super) pod: Arc<PodEntry>,
    pub(super) node: String,
    /// Index of the profile that planned it.
    pub(super) lane: usize,
    /// The states of the plugins for this pod.
    pub(super) states: Vec<CycleState>,
    /// All writes that belong to the binding. While they are being committed, only those of claims
    /// and volumes are kept here.
    pub(super) changes: Vec<Change>,
    /// The number of consecutive failed attempts before this one.
    pub(super) failures: u32,
    /// Deadline for the plugins' permission.
    pub(super) until: Option<Monotonic>,
    /// Whether a more important pod takes the node.
    pub(super) is_preempted: bool,
    pub(super) timing: Timing,
}

impl Binding {
    /// Puts the write that sets the node before all others.
    pub(super) fn with_write(mut self) -> Self {
        self.changes.insert(0, bind(&self.pod.info, &self.node));
        self
    }

    /// The gang of the pod.
    pub(super) fn gang(&self) -> Option<Signature> {
        self.pod.gang.as_ref().map(|member| member.id)
    }
}

/// A write other than a binding.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) change: Change,
    /// For the status of a pod: the message of the event `FailedScheduling`, which follows once it is written.
    pub(super) warning: Option<String>,
}

impl From<Change> for Write {
    fn from(change: Change) -> Self {
        Self { change, warning: None }
    }
}

/// Changes that are written together.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) bindings: Vec<Binding>,
    /// Statuses of pods, and claims, each in a transaction of its own.
    pub(super) others: Vec<Write>,
    /// Deletions of preempted pods. They are written after the statuses that announce them.
    evictions: BTreeMap<ObjectKey, Change>,
    /// The span of the round, if it has tried to place pods.
    pub(super) round: Option<Span>,
}

/// The result for each binding.
pub(super) struct Written {
    pub(super) bindings: Vec<(Binding, Result<(), Error>)>,
    pub(super) others: Vec<(Write, Result<(), Error>)>,
    /// Whether the store could not be written at all.
    pub(super) failed: bool,
}

impl Batch {
    /// The number of pods and other objects.
    pub(super) fn len(&self) -> usize {
        self.bindings.len() + self.others.len() + self.evictions.len()
    }

    /// Evicts the victims of a pod, as they are in the snapshot. The reason is written to each
    /// victim's status first.
    pub(super) fn evict(
        &mut self,
        pod: &PodInfo,
        nomination: &Nomination,
        snapshot: &Snapshot,
        events: &EventRecorder,
        time: &str,
    ) {
        for victim in &nomination.victims {
            if self.evictions.contains_key(&victim.key) {
                continue;
            }
            let (kind, key) = (Pod::group_kind(), victim.key.clone());
            let Some(object) = snapshot.object(&kind, &key) else { continue };
            self.others.extend(disrupt(&object, time).map(Write::from));
            let uid = object.metadata.uid.clone();
            let message = format!("Preempted by {} on node {}", pod.key, nomination.node);
            events.event(object, EventType::Normal, "Preempted", message);
            let options = DeleteOptions { uid, ..DeleteOptions::default() };
            let delete = Change::Delete { kind, key: key.clone(), options, old: None };
            self.evictions.insert(key, delete);
        }
    }

    /// Commits everything in as few transactions as possible.
    pub(super) async fn write(mut self, objects: Objects) -> Written {
        let span = span::bind(&self);
        let gangs = self.gangs();
        let results = commit(&objects, self.groups(), gangs).instrument(span.clone()).await;
        let written = self.written(results);
        span::record_written(&span, &written);
        written
    }

    /// For each gang, the positions of its bindings.
    fn gangs(&self) -> Vec<Vec<usize>> {
        let (mut gangs, mut known) = (Vec::<Vec<usize>>::new(), HashMap::new());
        for (at, binding) in self.bindings.iter().enumerate() {
            let Some(gang) = binding.gang() else { continue };
            let place = *known.entry(gang).or_insert(gangs.len());
            gangs.resize_with(known.len(), Vec::new);
            gangs[place].push(at);
        }
        gangs
    }

    /// Groups of changes; each group is committed completely or not at all.
    fn groups(&mut self) -> Vec<Vec<Change>> {
        let bindings = self.bindings.iter_mut().map(|Binding { pod, changes, .. }| {
            // Changes already assumed in the model; they are taken back if the binding is refused.
            let others = changes.iter().filter(|change| !changes_pod(change, &pod.info));
            let others = others.cloned().collect();
            std::mem::replace(changes, others)
        });
        let others = self.others.iter().map(|write| &write.change);
        let alone = others.chain(self.evictions.values()).map(|change| vec![change.clone()]);
        bindings.chain(alone).collect()
    }

    /// Assigns the results of the commit.
    pub(super) fn written(mut self, results: Result<Vec<Result<(), Error>>, Error>) -> Written {
        let (results, failed) = match results {
            Ok(results) => (results, false),
            Err(error) => {
                tracing::debug!(%error, "cannot write bindings, retrying");
                (vec![Err(error); self.len()], true)
            }
        };
        let mut results = results.into_iter();
        self.others.extend(self.evictions.into_values().map(Write::from));
        Written {
            bindings: self.bindings.into_iter().zip(results.by_ref()).collect(),
            others: self.others.into_iter().zip(results).collect(),
            failed,
        }
    }
}

/// Sets the node of a pod.
fn bind(pod: &PodInfo, node: &str) -> Change {
    let mut object = Object::clone(&pod.object);
    edit::set_node_name(&mut object, node);
    Change::Update { object, old: Some(pod.object.clone()) }
}

/// Whether a change is one of this pod.
pub(super) fn changes_pod(change: &Change, pod: &PodInfo) -> bool {
    match change {
        Change::Update { object, .. } => {
            object.group_kind() == Pod::group_kind() && object.key() == pod.key
        }
        _ => false,
    }
}

/// Sets the condition `DisruptionTarget` on a preempted pod; `None` if it has one already.
fn disrupt(victim: &Arc<Object>, time: &str) -> Option<Change> {
    let mut conditions = view::status(victim).conditions();
    if conditions.any(|it| it.type_() == Some(DISRUPTION_TARGET) && it.status() == Some("True")) {
        return None;
    }
    let scheduler = scheduler_name(victim);
    let message = format!("{scheduler}: preempting to accommodate a higher priority pod");
    let condition = edit::Condition {
        type_: DISRUPTION_TARGET,
        status: "True",
        reason: "PreemptionByScheduler",
        message: &message,
        last_transition_time: time,
    };
    let mut object = Object::clone(victim);
    edit::set_condition(&mut object, condition);
    Some(Change::UpdateStatus { object, old: Some(Arc::clone(victim)) })
}
