//! Stops the pods of a node whose agent is not running.

use crate::agent::workloads::{StopTasks, stop_found};
use crate::base::pod_spec::DEFAULT_GRACE_SECONDS;
use crate::{AgentOptions, Error, network};
use futures::future::join_all;
use quorate_executor::{Found, Observed, SharedExecutor, TaskId};
use quorate_seams::{Clock, Seams};
use quorate_supervisor::journal::{Entry, Journal};
use quorate_supervisor::machine::ContainerRecord;
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::time::Duration;

/// Stops all pods in the directory of a node, and frees their network and what their executors hold
/// for them. Returns the number of pods that were running. No agent may be using the directory; no
/// control plane is needed.
///
/// All containers get their stop signal at once, without `preStop` hooks, and are killed after
/// their pod's grace period. The next agent reports how they ended, and restarts them unless their
/// restart policy is `Never`.
///
/// # Errors
/// The journal cannot be used, an executor has failed, or a pod needs an executor that is not among
/// the options. In the last two cases, the other pods are stopped nevertheless.
pub async fn stop_pods(options: &AgentOptions, seams: &Seams) -> Result<usize, Error> {
    stop_pods_within(options, seams, Duration::MAX).await
}

/// Like [`stop_pods`], but no pod gets a longer grace period than `max_grace`.
#[doc(hidden)]
pub async fn stop_pods_within(
    options: &AgentOptions,
    seams: &Seams,
    max_grace: Duration,
) -> Result<usize, Error> {
    let journal = Journal::open(seams.disk.clone(), options.dir.join("journal"))?;
    let entries = journal.load()?;
    let node = Stopping { journal, entries, clock: &*seams.clock, options, max_grace };
    let stopped = join_all(options.executors.iter().map(|it| node.stop_executor(it))).await;
    join_all(options.executors.iter().map(|executor| executor.close())).await;
    let stopped = stopped.into_iter().sum::<Result<usize, Error>>()?;
    node.check_executors()?;
    // Without running pods, the recorded addresses may belong to another node by now.
    if stopped > 0
        && let Err(error) = network::record::remove(&options.dir)
    {
        tracing::warn!(%error, "cannot remove the pod network");
    }
    Ok(stopped)
}

struct Stopping<'a> {
    journal: Journal,
    entries: Vec<Entry>,
    clock: &'a dyn Clock,
    options: &'a AgentOptions,
    max_grace: Duration,
}

impl Stopping<'_> {
    async fn stop_executor(&self, executor: &SharedExecutor) -> Result<usize, Error> {
        // A pod that waits for a restart has no task, but may have a shim or a sandbox.
        let own = self.entries.iter().filter(|entry| entry.record.executor == executor.kind());
        let mut pods: BTreeMap<Uid, Vec<Found>> =
            own.map(|entry| (entry.record.uid.clone(), Vec::new())).collect();
        for found in executor.adopt().await? {
            pods.entry(found.task.pod.clone()).or_default().push(found);
        }
        let stopped = join_all(pods.iter().map(|(pod, found)| self.stop_pod(executor, pod, found)));
        stopped.await.into_iter().map(|ran| ran.map(usize::from)).sum()
    }

    /// Returns whether the pod was running.
    async fn stop_pod(
        &self,
        executor: &SharedExecutor,
        pod: &Uid,
        found: &[Found],
    ) -> Result<bool, Error> {
        let entry = self.entries.iter().find(|entry| entry.record.uid == *pod);
        let grace = entry.map_or(DEFAULT_GRACE_SECONDS, |entry| entry.record.grace_seconds);
        let how = StopTasks::Within(Duration::from_secs(grace).min(self.max_grace));
        let running = stop_found(&self.journal, self.clock, executor, how, found).await?;
        let tasks: Vec<TaskId> = found.iter().map(|found| found.task.clone()).collect();
        self.record_exits(executor, pod, &tasks).await.map_err(|source| Error::Io {
            what: "cannot record how containers have ended in",
            path: self.options.dir.join("journal"),
            source,
        })?;
        for task in &tasks {
            executor.remove(task).await?;
        }
        executor.remove_pod(pod).await?;
        Ok(running > 0)
    }

    /// Copies exits to the journal before the executor forgets them. Otherwise a Job that has
    /// succeeded while no agent was running would run again.
    async fn record_exits(
        &self,
        executor: &SharedExecutor,
        pod: &Uid,
        tasks: &[TaskId],
    ) -> std::io::Result<()> {
        let Some(mut entry) = self.journal.read(pod).await? else { return Ok(()) };
        entry.record.raise_attempts(tasks);
        for task in tasks {
            if let Observed::Exited(exit) = executor.observe(task).await
                && let Some(container) = entry.record.containers.get_mut(&task.name)
                && container.attempt == task.attempt
            {
                container.ended.get_or_insert(exit);
            }
        }
        self.journal.write(&entry).await
    }

    /// Fails if a pod may still be running because its executor is missing.
    fn check_executors(&self) -> Result<(), Error> {
        let may_run = |container: &ContainerRecord| container.ended.is_none();
        for Entry { record, .. } in &self.entries {
            let (namespace, name, kind) = (&record.namespace, &record.name, &record.executor);
            let has_executor = self.options.executors.iter().any(|it| it.kind() == kind);
            if !has_executor && record.containers.values().any(may_run) {
                let reason = format!(
                    "pod {namespace}/{name} may still be running: add the executor of runtime class {kind}"
                );
                return Err(Error::Option { option: "executors", reason });
            }
        }
        Ok(())
    }
}
