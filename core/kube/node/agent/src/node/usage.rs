//! Measures the resource usage of this node's pods and of its machine, and reports it to the control plane.
//!
//! CPU usage is the average since the last measurement. A container that has started since then
//! counts from zero; one that cannot be measured is left out. If an executor does not respond, an
//! event on the pod says so, and the executor is asked less and less often.

use super::machine_usage::{self, MachineMeter};
use crate::context::NodeContext;
use crate::context::pod_manager::PodManager;
use crate::lifecycle::status::ContainerEvent;
use futures::StreamExt;
use futures::stream::iter;
use quorate_executor::{Error as ExecutorError, TaskId, Usage};
use quorate_kinds::{ContainerUsage, NodeUsage, PodUsage};
use quorate_reconcile::Backoff;
use quorate_resources::{Error, Object};
use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Number of tasks that are measured concurrently.
const CONCURRENCY: usize = 8;
/// Number of measurements after which unchanged figures are reported again, so that they do not
/// look stale.
const REPEAT: u32 = 4;
/// Number of measurements to skip for a task whose executor does not respond: at first, and at
/// most.
const SKIPPED_ROUNDS: (u32, u32) = (2, 40);

/// The last measurement of a task.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    pub(crate) at_ms: i64,
    pub(crate) usage: Usage,
    /// Its CPU usage since the measurement before.
    pub(crate) nano_cores: Option<u64>,
}

pub(crate) type Samples = Arc<Mutex<BTreeMap<TaskId, Sample>>>;

/// Measures the tasks of the node periodically.
#[derive(Debug)]
pub(crate) struct UsageReporter {
    node: Arc<NodeContext>,
    pods: Arc<PodManager>,
    pub(crate) samples: Samples,
    /// The time of the last measurement, and the CPU time of each task at that time.
    last: Option<(Monotonic, BTreeMap<TaskId, u64>)>,
    /// Tasks whose executor does not respond: the number of consecutive failures, and the time of
    /// the next attempt.
    silent: BTreeMap<TaskId, (u32, Monotonic)>,
    machine: MachineMeter,
    /// When the last report was written, with its pods and its machine.
    reported: Option<(Monotonic, Vec<PodUsage>, Option<ContainerUsage>)>,
}

impl UsageReporter {
    pub(crate) fn new(node: Arc<NodeContext>, pods: Arc<PodManager>) -> Self {
        Self {
            node,
            pods,
            samples: Samples::default(),
            last: None,
            silent: BTreeMap::new(),
            machine: MachineMeter::default(),
            reported: None,
        }
    }

    /// Measures until the future is dropped.
    pub(crate) async fn run(mut self) {
        let (clock, pause) = (self.node.seams.clock.clone(), self.node.options.measure_every);
        loop {
            let machine = self.machine.measure(self.node.options.kernel(), clock.now());
            if let Some((window, pods)) = self.measure().await
                && let Err(error) = self.report(window, pods, machine).await
            {
                tracing::debug!(%error, "cannot report the resource usage of pods");
            }
            clock.sleep(pause).await;
        }
    }

    /// The usage of pods since the last measurement; `None` for the first one.
    async fn measure(&mut self) -> Option<(Duration, Vec<PodUsage>)> {
        let now = self.node.seams.clock.now();
        let mut tasks = self.pods.tasks();
        if !self.silent.is_empty() {
            let known: BTreeSet<&TaskId> = tasks.iter().map(|(_, _, task)| task).collect();
            self.silent.retain(|task, _| known.contains(task));
            tasks.retain(|(_, _, task)| {
                self.silent.get(task).is_none_or(|(_, until)| *until <= now)
            });
        }
        let node = &*self.node;
        let read = |(pod, kind, task): (ObjectKey, String, TaskId)| async move {
            task_usage(node, &kind, &task).await.map(|usage| (pod, task, usage))
        };
        let reads: Vec<_> = tasks.into_iter().map(read).collect();
        let read: Vec<_> = iter(reads).buffered(CONCURRENCY).collect().await;
        let (mut used, mut spent) = (Vec::new(), BTreeMap::new());
        for (pod, task, usage) in read.into_iter().flatten() {
            match usage {
                Ok(usage) => {
                    spent.insert(task.clone(), usage.cpu_us);
                    // Its CPU time since then includes the time without measurements, which would
                    // distort the average.
                    if self.silent.remove(&task).is_none() {
                        used.push((pod, task, usage));
                    }
                }
                Err(error @ ExecutorError::Unreachable { .. }) => {
                    self.record_failure(&pod, task, &error, now);
                }
                // The task is not running.
                Err(_) => {}
            }
        }
        self.publish(&used, now);
        let (then, before) = self.last.replace((now, spent))?;
        Some((now - then, usages(&used, &before, now - then)))
    }

    fn publish(&self, used: &[(ObjectKey, TaskId, Usage)], now: Monotonic) {
        let at_ms = self.node.seams.clock.wall().as_millis();
        let samples = used.iter().map(|(_, task, usage)| {
            let nano_cores = self.last.as_ref().and_then(|(then, before)| {
                Some(nano_cores(usage.cpu_us.saturating_sub(*before.get(task)?), now - *then))
            });
            (task.clone(), Sample { at_ms, usage: *usage, nano_cores })
        });
        *self.samples.lock() = samples.collect();
    }

    fn record_failure(
        &mut self,
        pod: &ObjectKey,
        task: TaskId,
        error: &ExecutorError,
        now: Monotonic,
    ) {
        let message = format!("cannot measure container {}: {error}", task.name);
        let event = ContainerEvent::warning(&task.name, "FailedMeasurement", message);
        self.node.events.record_of(pod, &task.pod, event);
        let failures = self.silent.get(&task).map_or(0, |(failures, _)| *failures) + 1;
        let pause = self.node.options.measure_every;
        let silence = Backoff { base: pause * SKIPPED_ROUNDS.0, limit: pause * SKIPPED_ROUNDS.1 };
        self.silent.insert(task, (failures, now + silence.ceiling(failures)));
    }

    async fn report(
        &mut self,
        window: Duration,
        pods: Vec<PodUsage>,
        machine: Option<ContainerUsage>,
    ) -> Result<(), Error> {
        // Until the cache has synced, the pods of an earlier agent would be missing in the report.
        let Some(snapshot) = self.node.cache.snapshot() else { return Ok(()) };
        let now = self.node.seams.clock.now();
        let pause = self.node.options.measure_every;
        let known = self.reported.as_ref().is_some_and(|(at, old_pods, old_machine)| {
            *old_pods == pods
                && machine_usage::is_close(old_machine.as_ref(), machine.as_ref())
                && (pods.is_empty() || now < *at + pause * REPEAT)
        });
        if known {
            return Ok(());
        }
        let mut usage = NodeUsage {
            measured_at: self.node.seams.clock.wall().as_secs(),
            window_seconds: i64::try_from(window.as_secs()).unwrap_or(i64::MAX).max(1),
            pods: pods.clone(),
            ..NodeUsage::default()
        };
        if let Some(machine) = &machine {
            usage.set_machine(machine);
        }
        let mut object = Object::from_kind(&usage)?;
        let (kind, key) = self.node.identity();
        object.metadata.name.clone_from(&key.name);
        // The owner reference deletes the object together with the node.
        let owner = snapshot.object(&kind, &key);
        object.metadata.owner_references =
            owner.iter().map(|node| node.owner_reference()).collect();
        match self.node.objects.update(object.clone()).await {
            Err(error) if error.is_not_found() => self.node.objects.create(object).await?,
            written => written?,
        };
        self.reported = Some((now, pods, machine));
        Ok(())
    }
}

/// The average number of cores in use, in billionths.
pub(crate) fn nano_cores(cpu_us: u64, window: Duration) -> u64 {
    u64::try_from(u128::from(cpu_us) * 1_000_000_000 / window.as_micros().max(1))
        .unwrap_or(u64::MAX)
}

/// The executor's response about a task's usage; `None` if it does not measure any.
pub(crate) async fn task_usage(
    node: &NodeContext,
    executor: &str,
    task: &TaskId,
) -> Option<Result<Usage, ExecutorError>> {
    Some(node.executor(executor).filter(|it| it.capabilities().usage)?.usage(task).await)
}

/// The usage by pod, from the CPU time of each task now and at the last measurement.
fn usages(
    used: &[(ObjectKey, TaskId, Usage)],
    before: &BTreeMap<TaskId, u64>,
    window: Duration,
) -> Vec<PodUsage> {
    let window = u64::try_from(window.as_micros()).unwrap_or(u64::MAX).max(1);
    let mut pods: BTreeMap<&ObjectKey, Vec<ContainerUsage>> = BTreeMap::new();
    for (pod, task, usage) in used {
        let spent = usage.cpu_us.saturating_sub(before.get(task).copied().unwrap_or(0));
        pods.entry(pod).or_default().push(ContainerUsage {
            name: task.name.clone(),
            cpu_micros: spent.saturating_mul(1_000_000) / window,
            memory_bytes: usage.memory_bytes,
        });
    }
    let pod = |(key, containers): (&ObjectKey, Vec<ContainerUsage>)| PodUsage {
        namespace: key.namespace.clone().unwrap_or_default(),
        name: key.name.clone(),
        containers,
    };
    pods.into_iter().map(pod).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Uid;

    #[test]
    fn cpu_usage_is_averaged_since_the_last_measurement() {
        let task = |name: &str| {
            let pod = Uid::from_stored("u");
            TaskId { pod, name: name.to_owned(), attempt: 1 }
        };
        let key = ObjectKey::namespaced("shop", "web");
        let usage = |cpu_us| Usage { cpu_us, memory_bytes: 4096, pids: 1 };
        let used = [
            (key.clone(), task("old"), usage(7_000_000)),
            (key.clone(), task("new"), usage(500_000)),
        ];
        let before = BTreeMap::from([(task("old"), 2_000_000)]);
        let pods = usages(&used, &before, Duration::from_secs(10));
        assert_eq!(pods.len(), 1);
        let cpu: Vec<u64> = pods[0].containers.iter().map(|one| one.cpu_micros).collect();
        assert_eq!(cpu, [500_000, 50_000], "half a processor and a twentieth");
    }
}
