//! Writes pod statuses to the API, many in one transaction.
//!
//! Pod workers hand over statuses without waiting, and a single task writes them. Statuses that
//! arrive during a transaction are written by the next one. Only the newest status of each pod is
//! kept, so the number of pods on the node bounds the queue.
//!
//! Invariants: a status is written only to the pod with the same uid or to its mirror pod, and only
//! while that is bound to this node: a restore can undo the binding and keep the uid.
//! A terminal phase never changes. Conditions that others have set stay. A status that the API
//! already shows is not written. A failed write is retried until a newer status replaces it or the
//! pod is gone. A status that the API rejects does not hold up the others. The status of a
//! terminating pod is dropped if a restore has undone the deletion: the pod is going to run again.

use crate::base::control_plane::if_found;
use crate::base::object::{is_on, part_of};
use crate::lifecycle::status::{is_terminal, merge_conditions};
use crate::{ControlPlane, StatusChange};
use quorate_kinds::Pod;
use quorate_kinds::k8s_openapi::api::core::v1::PodStatus;
use quorate_reconcile::{Backoff, SyncingCache};
use quorate_resources::{Error, Kind, Object};
use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use quorate_supervisor::machine::PodRecord;
use quorate_types::{ObjectKey, Uid};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// The annotation of a mirror pod, which represents a static pod in the API. Its value is the
/// static pod's uid.
pub(crate) const MIRROR: &str = "kubernetes.io/config.mirror";
/// Maximum number of statuses in one transaction. (etcd's default limit is 128 operations.)
const BATCH: usize = 32;
/// First and longest wait after a failed write.
const RETRY: Backoff = Backoff { base: Duration::from_millis(20), limit: Duration::from_secs(5) };
/// The wait before a rejected status is retried.
const REFUSED: Backoff = Backoff { base: RETRY.base, limit: Duration::from_secs(60) };

#[derive(Clone, Debug)]
struct Pending {
    key: ObjectKey,
    status: PodStatus,
    /// Whether the pod was being deleted when the status was made.
    is_terminating: bool,
    /// How often the status was rejected.
    refusals: u32,
    /// When to retry it.
    not_before: Monotonic,
}

/// The statuses that wait to be written.
#[derive(Debug, Default)]
pub(crate) struct StatusManager {
    pending: Mutex<BTreeMap<Uid, Pending>>,
    wake: Notify,
    settled: Notify,
}

impl StatusManager {
    /// Sets the status of a pod. It is written in the background.
    pub(crate) fn set_pod_status(
        &self,
        record: &PodRecord,
        status: PodStatus,
        is_terminating: bool,
    ) {
        let (refusals, not_before) = (0, Monotonic::default());
        let pending = Pending { key: record.key(), status, is_terminating, refusals, not_before };
        self.pending.lock().insert(record.uid.clone(), pending);
        self.wake.notify_one();
    }

    /// Drops the queued status of a pod that is gone.
    pub(crate) fn remove_pod(&self, pod: &Uid) {
        self.pending.lock().remove(pod);
    }

    /// Waits until all statuses are written.
    pub(crate) async fn flushed(&self) {
        self.until(BTreeMap::is_empty).await;
    }

    /// Waits until the status of this pod is written.
    pub(crate) async fn written(&self, pod: &Uid) {
        self.until(|pending| !pending.contains_key(pod)).await;
    }

    /// Waits until this holds for the queue.
    async fn until(&self, holds: impl Fn(&BTreeMap<Uid, Pending>) -> bool) {
        loop {
            let settled = self.settled.notified();
            if holds(&self.pending.lock()) {
                return;
            }
            settled.await;
        }
    }

    /// The next statuses to write, and when the next rejected one is due. They stay in the queue
    /// until they are written.
    fn next_batch(&self, now: Monotonic) -> (Vec<(Uid, Pending)>, Option<Monotonic>) {
        let pending = self.pending.lock();
        let due = pending.iter().filter(|(_, waiting)| waiting.not_before <= now).take(BATCH);
        let due = due.map(|(uid, waiting)| (uid.clone(), waiting.clone())).collect();
        let later = pending.values().map(|waiting| waiting.not_before).filter(|at| *at > now).min();
        (due, later)
    }

    /// Removes a written status from the queue, unless a newer one has replaced it meanwhile.
    fn done(&self, uid: &Uid, written: &PodStatus) {
        let mut pending = self.pending.lock();
        if pending.get(uid).is_some_and(|waiting| waiting.status == *written) {
            pending.remove(uid);
        }
    }

    /// Schedules a retry of a rejected status, unless a newer one has replaced it meanwhile.
    fn set_aside(&self, uid: &Uid, refused: &Pending, error: &Error, now: Monotonic) {
        if refused.refusals == 0 && !error.is_conflict() {
            tracing::warn!(pod = %refused.key, %error, "the API rejects the status of a pod, trying again");
        }
        let mut pending = self.pending.lock();
        if let Some(waiting) = pending.get_mut(uid).filter(|it| it.status == refused.status) {
            waiting.refusals = waiting.refusals.saturating_add(1);
            waiting.not_before = now + REFUSED.ceiling(waiting.refusals);
        }
    }

    /// Writes statuses until the future is dropped.
    pub(crate) async fn run(
        self: Arc<Self>,
        node: String,
        objects: Arc<dyn ControlPlane>,
        cache: SyncingCache,
    ) {
        let clock = objects.seams().clock.clone();
        let mut wait = RETRY.base;
        loop {
            let (batch, later) = self.next_batch(clock.now());
            if batch.is_empty() {
                self.settled.notify_waiters();
                let due = async {
                    match later {
                        Some(at) => clock.sleep_until(at).await,
                        None => std::future::pending().await,
                    }
                };
                tokio::select! {
                    biased;
                    () = self.wake.notified() => {}
                    () = due => {}
                }
                continue;
            }
            match self.write(&node, &*objects, &cache, &batch).await {
                Ok(()) => {
                    wait = RETRY.base;
                    self.settled.notify_waiters();
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot write pod statuses, trying again");
                    clock.sleep(wait).await;
                    wait = RETRY.after(wait);
                }
            }
        }
    }

    /// Writes a batch. Rejected statuses are scheduled for a retry.
    ///
    /// # Errors
    /// The store cannot be reached.
    async fn write(
        &self,
        node: &str,
        objects: &dyn ControlPlane,
        cache: &SyncingCache,
        batch: &[(Uid, Pending)],
    ) -> Result<(), Error> {
        let snapshot = cache.snapshot();
        let (mut changes, mut together, mut alone) = (Vec::new(), Vec::new(), Vec::new());
        for entry in batch {
            let (uid, pending) = entry;
            let current =
                snapshot.as_ref().and_then(|all| all.object(&Pod::group_kind(), &pending.key));
            if let Some(old) = current
                && let Some(object) = with_status(&old, node, uid, pending)
            {
                changes.push(StatusChange { object, old });
                together.push(entry);
            } else {
                // The cache lacks the pod or shows the status already. This is rare, so the pod can
                // be read from the store.
                alone.push(entry);
            }
        }
        match objects.update_statuses(changes).await {
            Ok(()) => together.iter().for_each(|(uid, pending)| self.done(uid, &pending.status)),
            Err(error @ Error::Store(_)) => return Err(error),
            // The error does not say which status was rejected, so each is written separately.
            Err(_) => alone.extend(together),
        }
        for (uid, pending) in alone {
            match Self::write_one(node, objects, uid, pending).await {
                Ok(()) => self.done(uid, &pending.status),
                Err(error @ Error::Store(_)) => return Err(error),
                Err(error) => self.set_aside(uid, pending, &error, objects.seams().clock.now()),
            }
        }
        Ok(())
    }

    /// Writes one status to the current version of the pod in the store.
    async fn write_one(
        node: &str,
        objects: &dyn ControlPlane,
        uid: &Uid,
        pending: &Pending,
    ) -> Result<(), Error> {
        if let Some(current) = if_found(objects.get(&Pod::group_kind(), &pending.key).await)?
            && let Some(object) = with_status(&current, node, uid, pending)
        {
            if_found(objects.update_status(object).await)?;
        }
        Ok(())
    }
}

/// The pod with its new status; `None` if this is another pod, if it is not on this node, if it already
/// has that status, if it has ended in another phase, or if it is no longer being deleted.
fn with_status(current: &Object, node: &str, uid: &Uid, pending: &Pending) -> Option<Object> {
    let Pending { status, is_terminating, .. } = pending;
    if !is_on(current, node) {
        return None;
    }
    if *is_terminating && !current.metadata.is_deleting() {
        return None;
    }
    let mirrors = || current.metadata.annotations.get(MIRROR).map(String::as_str);
    if current.metadata.uid.as_ref() != Some(uid) && mirrors() != Some(uid.as_str()) {
        return None;
    }
    let before: PodStatus = part_of(current, "status");
    // A static pod may run again under the same mirror pod.
    if is_terminal(&before) && before.phase != status.phase && mirrors().is_none() {
        return None;
    }
    let mut status = status.clone();
    status.conditions = status.conditions.map(|conditions| merge_conditions(conditions, &before));
    let status = serde_json::to_value(status).ok()?;
    if quorate_resources::canonical::has_status(current, &status) {
        return None;
    }
    let mut object = current.clone();
    object.body.insert("status".to_owned(), status);
    Some(object)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Whether node-1 writes a status to the pod as the API has it.
    fn is_written(node: Option<&str>, deletion: Option<&str>, is_terminating: bool) -> bool {
        let metadata = json!({"name": "db-0", "uid": "a", "deletionTimestamp": deletion});
        let spec = json!({"nodeName": node});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        let pod: Object = serde_json::from_value(pod).unwrap();
        let pending = Pending {
            key: pod.key(),
            status: PodStatus { phase: Some("Failed".to_owned()), ..PodStatus::default() },
            is_terminating,
            refusals: 0,
            not_before: Monotonic::default(),
        };
        with_status(&pod, "node-1", &Uid::from_stored("a"), &pending).is_some()
    }

    #[test]
    fn a_pod_whose_deletion_was_undone_does_not_fail() {
        assert!(!is_written(Some("node-1"), None, true));
        assert!(is_written(Some("node-1"), Some("2026-01-01T00:00:00Z"), true));
        assert!(is_written(Some("node-1"), None, false));
    }

    #[test]
    fn a_pod_whose_binding_was_undone_gets_no_status_from_its_former_node() {
        assert!(!is_written(None, None, false));
        assert!(!is_written(Some("node-2"), None, false));
    }
}
