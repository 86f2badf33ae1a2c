//! What the agent counts as it works, for its metrics.

use quorate_executor::TaskId;
use quorate_metrics::{Histogram, Page, Type};
use quorate_seams::sync::Mutex;
use quorate_supervisor::meter::Meter;
use quorate_supervisor::probe::ProbeKind;
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::time::Duration;

static BOUNDS_MICROS: [u64; 12] = [
    5_000,
    10_000,
    25_000,
    50_000,
    100_000,
    250_000,
    500_000,
    1_000_000,
    2_500_000,
    10_000_000,
    60_000_000,
    600_000_000,
];

/// The results of a pod's probes by container and type of probe: how many have failed, and how many have not.
pub(crate) type ProbeCounts = BTreeMap<(String, &'static str), [u64; 2]>;

#[derive(Debug)]
pub(crate) struct Counters {
    /// Calls of executors.
    pub(crate) runtime: Timings<&'static str>,
    /// Calls of volume drivers, by driver and call.
    pub(crate) storage: Timings<(String, &'static str)>,
    /// From the arrival of a pod until it runs.
    pub(crate) pod_start: Histogram,
    pub(crate) probes: Mutex<BTreeMap<Uid, ProbeCounts>>,
}

/// The durations and the failures of operations.
#[derive(Debug, Default)]
pub(crate) struct Timings<K>(Mutex<BTreeMap<K, (Histogram, u64)>>);

impl<K: Ord> Timings<K> {
    pub(crate) fn observe(&self, operation: K, took: Duration, has_failed: bool) {
        let mut all = self.0.lock();
        let (durations, errors) =
            all.entry(operation).or_insert_with(|| (Histogram::new(&BOUNDS_MICROS), 0));
        durations.observe(took);
        *errors += u64::from(has_failed);
    }

    fn write(&self, page: &mut Page, prefix: &str, labels: fn(&K) -> Vec<(&str, &str)>) {
        let all = self.0.lock();
        let [duration, total, errors] =
            ["duration_seconds", "total", "errors_total"].map(|it| format!("{prefix}_{it}"));
        page.head(&duration, Type::Histogram, "How long operations took.");
        all.iter().for_each(|(key, it)| page.buckets(&duration, &labels(key), &it.0.read()));
        page.head(&total, Type::Counter, "Operations that have ended.");
        all.iter().for_each(|(key, it)| page.value(&total, &labels(key), it.0.read().count));
        page.head(&errors, Type::Counter, "Operations that have failed.");
        all.iter().for_each(|(key, it)| page.value(&errors, &labels(key), it.1));
    }
}

impl Counters {
    pub(crate) fn new() -> Self {
        let (runtime, storage, probes) = Default::default();
        Self { runtime, storage, pod_start: Histogram::new(&BOUNDS_MICROS), probes }
    }

    /// Writes all but the probes.
    pub(crate) fn write(&self, page: &mut Page) {
        self.runtime
            .write(page, "kubelet_runtime_operations", |call| vec![("operation_type", call)]);
        self.storage.write(page, "storage_operation", |(driver, call)| {
            vec![("operation_name", call), ("volume_plugin", driver)]
        });
        let help = "Time from the arrival of a pod until it runs.";
        page.histogram("kubelet_pod_start_duration_seconds", help, &self.pod_start.read());
    }
}

impl Meter for Counters {
    fn called(&self, operation: &'static str, took: Duration, has_failed: bool) {
        self.runtime.observe(operation, took, has_failed);
    }

    fn probed(&self, task: &TaskId, kind: ProbeKind, has_succeeded: bool) {
        let kind = match kind {
            ProbeKind::Liveness => "Liveness",
            ProbeKind::Readiness => "Readiness",
            ProbeKind::Startup => "Startup",
        };
        let mut all = self.probes.lock();
        let of_pod = all.entry(task.pod.clone()).or_default();
        of_pod.entry((task.name.clone(), kind)).or_default()[usize::from(has_succeeded)] += 1;
    }
}
