//! Carries out the actions of a decision.

use super::containers::{find, target};
use super::failover::Failover;
use super::resources::unenforced;
use super::start::ContainerStart;
use super::unsupported_fields::{unforwarded_ports, unsupported_fields, unsupported_sharing};
use super::{PodUpdate, PodWorker};
use crate::base::error::BoxError;
use crate::lifecycle::hooks::{GracefulStop, StopOutcome};
use crate::lifecycle::status::ContainerEvent;
use crate::volumes::pod_cleanup::{self, Logs};
use quorate_executor::{Capabilities, Stop, TaskId};
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_resources::DeleteOptions;
use quorate_supervisor::journal::{Entry, Launch};
use quorate_supervisor::machine::{Action, RestartPolicy, StopRequest};
use quorate_supervisor::probe::{ProbeReport, Subject, Verdict};
use quorate_types::GroupKind;
use std::borrow::Cow;
use std::net::Ipv4Addr;
use tracing::Instrument;

/// The outcome of a decision's actions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// There was nothing to do, or an action failed and will be retried.
    None,
    /// Something was done, so a new decision is due.
    Made,
    /// The pod is gone from this node.
    Released,
}

impl PodWorker {
    /// Carries out actions in order. Stops at the first failure, which is retried later.
    pub(super) async fn act(&mut self, actions: Vec<Action>) -> Progress {
        let mut progress = Progress::None;
        for action in actions {
            let released = action == Action::Release;
            let span = self.action_span(&action);
            let done = match action {
                Action::Start(task) => self.start(task).await,
                Action::Stop(task, how) => self.stop(task, how).await,
                Action::Remove(task) => self.remove(task).await,
                Action::Free => self.free().instrument(span).await,
                Action::Release => self.release().instrument(span).await,
            };
            if let Err(error) = done {
                let pod = &self.history.record.name;
                tracing::info!(%pod, %error, "action failed, trying again");
                self.retry_later();
                if self.retry.is_lasting() {
                    self.warn("", "FailedKillPod", format!("error killing pod: {error}"));
                }
                return Progress::None;
            }
            progress = if released { Progress::Released } else { Progress::Made };
        }
        progress
    }

    async fn start(&mut self, task: TaskId) -> Result<(), BoxError> {
        let pod = self.allocated_pod().ok_or("the pod has been deleted")?;
        let executor = self.executor.clone().ok_or("there is no executor")?;
        self.warn_unenforced(&task, &pod, executor.capabilities());
        self.note_resources(&task);
        let pod_limits = self.limit_pod_for_start().await;
        self.statuses.start_began(&task.name);
        let post_start = self.desired.hooks(&task.name).and_then(|hooks| hooks.post_start.clone());
        let post_start = post_start.map(|hook| (hook, self.gate()));
        let target = pod.spec.as_ref().and_then(|spec| target(spec, &task.name));
        let target = target.and_then(|name| self.history.record.task(name));
        let span = self.start_span(&task);
        let start = ContainerStart {
            node: self.node.clone(),
            managers: self.managers.clone(),
            volumes: self.volumes.clone(),
            pod_ip: self.pod_ip(),
            connections: self.gate(),
            cancel: self.operations.cancellation(),
            gate: self.failover.as_ref().map(Failover::gate),
            launch: self.launch(&task),
            executor,
            pod,
            task,
            post_start,
            target,
            pod_limits,
        };
        self.operations.start(start, span);
        Ok(())
    }

    /// What has to be on the disk before a task starts, if it must not run twice.
    fn launch(&self, task: &TaskId) -> Option<Box<Launch>> {
        if self.history.restart_of(&task.name, self.desired.plan.restart) != RestartPolicy::Never {
            return None;
        }
        let entry =
            Entry { record: self.history.record.clone(), notes: self.history.notes.clone() };
        Some(Box::new(Launch { task: task.clone(), entry }))
    }

    /// Reports once, before the first run, what the node cannot enforce for a container.
    fn warn_unenforced(&self, task: &TaskId, pod: &Pod, capabilities: Capabilities) {
        let spec = pod.spec.as_ref().filter(|_| task.attempt == 0);
        let Some((spec, container)) = spec.and_then(|spec| Some((spec, find(spec, &task.name)?)))
        else {
            return;
        };
        if let Some(message) = unenforced(&container, capabilities) {
            self.warn(&task.name, "LimitsNotEnforced", message);
        }
        let messages = [
            unsupported_fields(spec, &container, capabilities),
            unsupported_sharing(spec, &container, capabilities),
            unforwarded_ports(spec, &container, !self.pod_ip().is_loopback()),
        ];
        let messages: Vec<String> = messages.into_iter().flatten().collect();
        if !messages.is_empty() {
            self.warn(&task.name, "FieldsWithoutEffect", messages.join(". "));
        }
    }

    /// Records the failure or warning of a probe as an event, unless the pod is terminating.
    pub(super) fn record_probe(&self, report: &ProbeReport) {
        if self.ends() {
            return;
        }
        let (reason, what) = match report.verdict {
            Verdict::Success => ("ProbeWarning", "warning"),
            Verdict::Failure => ("Unhealthy", "failed"),
        };
        let message = format!("{:?} probe {what}: {}", report.kind, report.message);
        self.warn(&report.task.name, reason, message);
    }

    async fn stop(&mut self, task: TaskId, how: Stop) -> Result<(), BoxError> {
        let how = self.within_its_grace(&task.name, how);
        let span = self.stop_span(&task, how);
        if let Some(stop) = self.graceful_stop(&task, how) {
            self.operations.stop(stop, span);
        } else if let Some(executor) = &self.executor {
            executor.stop(&task, how).instrument(span).await?;
        }
        if matches!(how, Stop::Graceful { .. }) {
            self.record_stop(&task.name);
        }
        let at = self.now();
        self.history.note_stop(task, StopRequest { how, at });
        if self.ends() || self.stop_within().is_some() {
            self.begin_hooks_of_sidecars(how);
        }
        Ok(())
    }

    /// As with a kubelet, the hooks of all containers run together, and only the signals to sidecars wait.
    fn begin_hooks_of_sidecars(&mut self, how: Stop) {
        for sidecar in self.desired.plan.sidecars().filter(|it| it.hooks.pre_stop.is_some()) {
            let runs = |task: &TaskId| self.statuses.is_running(task);
            let task = self.history.record.task(&sidecar.name).filter(runs);
            if let Some(stop) = task.and_then(|task| self.graceful_stop(&task, how)) {
                self.operations.begin_hook(&stop);
            }
        }
    }

    /// The graceful stop of a container that has a `preStop` hook or must be withdrawn from
    /// Services first. `None` if neither applies, if the stop was requested before, or if the
    /// container is killed.
    fn graceful_stop(&self, task: &TaskId, how: Stop) -> Option<GracefulStop> {
        let Stop::Graceful { grace } = how else { return None };
        if self.history.was_asked_to_stop(task) {
            return None;
        }
        let hook = self.desired.hooks(&task.name).and_then(|hooks| hooks.pre_stop.clone());
        let withdrawal = self.withdrawal();
        if hook.is_none() && withdrawal.is_none() {
            return None;
        }
        let (task, executor) = (task.clone(), self.executor.clone());
        let target = Subject { ip: self.pod_ip(), task, executor };
        let (clock, withdrawal) = (self.node.seams.clock.clone(), withdrawal.unwrap_or_default());
        Some(GracefulStop { hook, gate: self.gate(), withdrawal, target, grace, clock })
    }

    /// Handles the outcome of a graceful stop.
    pub(super) fn stop_finished(&mut self, task: &TaskId, outcome: StopOutcome) {
        if let Err(error) = outcome.hook {
            self.warn(
                &task.name,
                "FailedPreStopHook",
                self.redactor().redact(&task.name, error.message()),
            );
        }
        if let Err(error) = outcome.stop {
            tracing::info!(%task, %error, "cannot stop a container, trying again");
            self.history.forget_stop(task);
            self.retry_later();
        }
    }

    /// Records a warning about a container.
    pub(super) fn warn(
        &self,
        container: &str,
        reason: impl Into<Cow<'static, str>>,
        message: String,
    ) {
        let event = ContainerEvent::warning(container, reason, message);
        self.node.events.record(&self.history.record, event);
    }

    fn record_stop(&self, container: &str) {
        let message = if self.ends() {
            format!("Stopping container {container}")
        } else if self.has_former_address() {
            format!("The node's pod addresses changed, container {container} will be restarted")
        } else if self.history.notes.is_resized(container)
            && self.history.notes.is_replaced(container)
        {
            format!("Container {container} resize requires restart")
        } else if self.history.notes.is_replaced(container) {
            format!("Container {container} definition changed, will be restarted")
        } else if self.probes.unhealthy().contains(container) {
            let restarts = self.history.notes.is_interrupted(container);
            let next = if restarts { ", will be restarted" } else { "" };
            format!("Container {container} failed its probe{next}")
        } else {
            format!("Stopping container {container}")
        };
        let event = ContainerEvent::normal(container, "Killing", message);
        self.node.events.record(&self.history.record, event);
    }

    async fn remove(&mut self, task: TaskId) -> Result<(), BoxError> {
        if let Some(executor) = &self.executor {
            if let Some(hint) = executor.exit_hint(&task).await {
                self.warn(&task.name, "SuspiciousExit", hint);
            }
            executor.remove(&task).await?;
        }
        self.statuses.removed(task, &self.history.record);
        Ok(())
    }

    /// Frees the resources of a pod that will not run again. Its output stays until its object is
    /// deleted.
    async fn free(&mut self) -> Result<(), BoxError> {
        self.disconnect().await?;
        self.managers.volumes.remove_volumes(&self.history.record.uid).await?;
        if self.history.record.eviction.is_some() {
            pod_cleanup::remove(self.node.pod_dir(&self.history.record.uid), Logs::Keep).await;
        }
        self.managers.network.addresses.lock().note_end(&self.history.record.uid);
        self.history.note_freed();
        // The object of an evicted pod may stay for any time.
        self.stopping.take_if(|_| self.desired.deleting.is_none());
        Ok(())
    }

    /// Frees what the executor and the network hold for a pod without running containers.
    async fn disconnect(&mut self) -> Result<(), BoxError> {
        let record = &self.history.record;
        self.managers.network.policies.forget(&record.uid);
        if let Some(executor) = &self.executor {
            executor.remove_pod(&record.uid).await?;
        }
        let is_own =
            |ip: &Ipv4Addr| !self.managers.network.addresses.lock().is_of_another(*ip, &record.uid);
        let address = record.pod_ip.filter(is_own);
        self.managers.network.disconnect(address).await;
        // A volume update must not write to directories that are about to be removed.
        self.operations.want_volume_turn(false);
        self.volume_updates.end().await;
        self.volume_work = None;
        Ok(())
    }

    /// Frees everything that the node holds for the pod, and then confirms the deletion of its
    /// object. When the object disappears, nothing is left on the node.
    async fn release(&mut self) -> Result<(), BoxError> {
        self.disconnect().await?;
        self.report_end().await;
        let uid = self.history.record.uid.clone();
        self.managers.volumes.remove_pod_dir(&uid).await?;
        self.managers.crashes.forget(&uid);
        self.managers.journal.remove(&uid).await?;
        if !matches!(*self.updates.borrow(), PodUpdate::Removed) {
            self.confirm_deletion().await?;
        }
        self.managers.forget(&uid);
        Ok(())
    }

    async fn confirm_deletion(&mut self) -> Result<(), BoxError> {
        let record = &self.history.record;
        let key = record.key();
        let options = DeleteOptions {
            grace_seconds: Some(0),
            uid: Some(record.uid.clone()),
            ..DeleteOptions::default()
        };
        let (objects, kind) = (&self.node.objects, GroupKind::new("", "Pod"));
        match objects.delete(&kind, &key, options).await {
            Ok(()) => Ok(()),
            Err(error) if error.is_not_found() => Ok(()),
            Err(error) if error.is_conflict() => match objects.get(&kind, &key).await {
                // Another pod of the same name has replaced this one, and must not be deleted.
                Ok(other) if other.metadata.uid.as_ref() != Some(&record.uid) => Ok(()),
                Err(error) if error.is_not_found() => Ok(()),
                _ => Err(error.into()),
            },
            Err(error) => Err(error.into()),
        }
    }
}
