//! What has to hold at every revision of the store.

use crate::cluster::State;
use crate::history::{has_ended, node_of, number, phase, taints};
use crate::plan::{CPUS, LEASE};
use crate::workload::{Kind, Workload};
use quorate_resources::Object;
use quorate_types::Uid;
use std::time::Duration;

const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
/// The finalizer that keeps the pod of a Job until it is counted.
const TRACKING: &str = "batch.kubernetes.io/job-tracking";
/// By how much a controller may measure a longer silence than the history, because clocks drift and renewals are seen
/// at different times.
const TOLERANCE: Duration = Duration::from_millis(500);

impl State {
    /// Checks the change or removal of an object.
    pub(crate) fn check_change(&mut self, old: &Object, new: Option<&Object>) {
        let name = &old.metadata.name;
        let is_lost = |node: &Object| taints(node).contains(&UNREACHABLE);
        match (old.kind.as_str(), self.plan.workload_of(name), &old.metadata.uid) {
            ("Pod", Some(workload), Some(uid)) => {
                if !self.history.rolled_back.contains(uid) {
                    self.check_pod(uid, old, new);
                    self.check_deletion(workload, uid, old, new);
                }
                self.count(workload, old, new);
            }
            ("Node", ..)
                if !is_lost(old) && new.is_some_and(is_lost) && !self.was_silent(name, LEASE) =>
            {
                self.violation(&format!("{name} counts as lost, although it renews its lease"));
            }
            _ => {}
        }
    }

    fn was_silent(&self, node: &str, least: Duration) -> bool {
        self.history.silence(node, self.control.now()) + TOLERANCE >= least
    }

    /// A pod stays on its node, and what the API says about its end is true.
    fn check_pod(&mut self, uid: &Uid, old: &Object, new: Option<&Object>) {
        let runs = self.running().any(|(_, id, _)| id.pod == *uid);
        let is_forced = self.history.deleted.get(uid) == Some(&true);
        let fault = match new {
            None if runs && !is_forced => "is removed while its container runs",
            Some(new) if runs && has_ended(new) => "counts as ended while its container runs",
            Some(new) if has_ended(old) && phase(new) != phase(old) => "changes its final phase",
            Some(new) if phase(new) == "Succeeded" && !self.history.succeeded.contains(uid) => {
                "counts as succeeded, but its container has not"
            }
            Some(new) if node_of(old).is_some() && node_of(new) != node_of(old) => {
                "changes its node"
            }
            _ => return,
        };
        self.violation(&format!("pod {} {fault}", old.metadata.name));
    }

    /// The pod of a steady workload is deleted only by the user, or because it no longer tolerates its lost node.
    fn check_deletion(
        &mut self,
        workload: Workload,
        uid: &Uid,
        old: &Object,
        new: Option<&Object>,
    ) {
        let begins =
            !old.metadata.is_deleting() && new.is_none_or(|new| new.metadata.is_deleting());
        let is_wanted = self.history.is_ending || self.history.deleted.contains_key(uid);
        if !begins || is_wanted || has_ended(old) {
            return;
        }
        // A new leader starts the toleration of a node that is marked as lost, so the two times need not add up.
        let least = LEASE.max(Duration::from_secs(workload.toleration));
        let is_lost =
            |node: &str| self.history.retiring.contains(node) || self.was_silent(node, least);
        if node_of(old).is_some_and(is_lost) {
            self.counts.evictions += 1;
        } else if workload.is_steady {
            self.violation(&format!("pod {} is deleted without a cause", old.metadata.name));
        }
    }

    /// Counts the pod of a Job when its finalizer is removed.
    fn count(&mut self, job: Workload, old: &Object, new: Option<&Object>) {
        let is_tracked = |pod: &Object| pod.metadata.finalizers.iter().any(|name| name == TRACKING);
        if is_tracked(old) && !new.is_some_and(is_tracked) {
            let (succeeded, failed) = self.history.counted.entry(job.name).or_default();
            *if phase(old) == "Succeeded" { succeeded } else { failed } += 1;
        }
    }

    /// Checks the state after a revision.
    pub(crate) fn check_revision(&mut self) {
        let workloads = self.plan.workloads.iter();
        let faults = workloads.flat_map(|it| [self.overcommitted(it), self.miscounted(it)]);
        let fault = faults.flatten().next();
        if let Some(fault) = fault {
            self.violation(&fault);
        }
    }

    /// The pods of a workload that have not ended.
    fn unfinished<'a>(&'a self, workload: &'a Workload) -> impl Iterator<Item = &'a Object> {
        let pods = self.history.all("Pod").map(|pod| &**pod);
        pods.filter(move |pod| workload.owns(&pod.metadata.name) && !has_ended(pod))
    }

    fn overcommitted(&self, workload: &Workload) -> Option<String> {
        if !workload.is_large() {
            return None;
        }
        let mut nodes: Vec<&str> = self.unfinished(workload).filter_map(node_of).collect();
        nodes.sort_unstable();
        let pods = nodes.chunk_by(|a, b| a == b).find(|pods| pods.len() > CPUS)?;
        Some(format!(
            "{} is overcommitted: its pods request {} of {CPUS} CPUs",
            pods[0],
            pods.len()
        ))
    }

    /// A steady workload never has more pods than it asks for, and a Job counts each pod once.
    fn miscounted(&self, workload: &Workload) -> Option<String> {
        if !workload.is_steady || self.history.is_ending {
            return None;
        }
        let name = workload.name;
        let object = self.history.get(&workload.group_kind().kind, name)?;
        let active = self.unfinished(workload).filter(|pod| !pod.metadata.is_deleting()).count();
        let most = match workload.kind {
            Kind::Job => {
                let told = (number(object, "/status/succeeded"), number(object, "/status/failed"));
                let counted = self.history.counted.get(name).copied().unwrap_or_default();
                if told != counted {
                    return Some(format!(
                        "Job {name} says that {told:?} pods have succeeded and failed, not {counted:?}"
                    ));
                }
                workload.replicas.min(workload.completions().saturating_sub(counted.0))
            }
            Kind::Deployment | Kind::StatefulSet => number(object, "/spec/replicas"),
        };
        (active as u64 > most)
            .then(|| format!("{name} has {active} active pods instead of at most {most}"))
    }
}
