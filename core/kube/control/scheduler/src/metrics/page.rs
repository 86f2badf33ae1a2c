//! The scheduler's counts in Prometheus' text format.

use super::{Counts, MANY_ATTEMPTS};
use quorate_metrics::{Page, Type};

/// The label of each [`QueueName`](super::QueueName).
const QUEUES: [&str; 4] = ["active", "backoff", "unschedulable", "gated"];
/// The labels of each [`AttemptResult`](super::AttemptResult): of an attempt, and of an extension point.
const RESULTS: [&str; 3] = ["scheduled", "unschedulable", "error"];
const STATUSES: [&str; 3] = ["Success", "Unschedulable", "Error"];

pub(super) fn text(counts: &Counts) -> String {
    let mut page = Page::default();
    queues(counts, &mut page);
    attempts(counts, &mut page);
    extension_points(counts, &mut page);
    bound_pods(counts, &mut page);
    preemption(counts, &mut page);
    page.into_text()
}

fn queues(counts: &Counts, page: &mut Page) {
    let name = "scheduler_pending_pods";
    page.head(name, Type::Gauge, "Pods that wait for the scheduler, by queue.");
    let lengths = counts.pending.upgrade().map(|lengths| *lengths.lock()).unwrap_or_default();
    for (queue, pods) in QUEUES.into_iter().zip(lengths) {
        page.value(name, &[("queue", queue)], pods);
    }
    let name = "scheduler_queue_incoming_pods_total";
    page.head(name, Type::Counter, "Pods that have entered a queue, by the event that caused it.");
    for (&(queue, event), pods) in &counts.incoming {
        page.value(name, &[("event", event), ("queue", QUEUES[queue as usize])], pods);
    }
}

fn attempts(counts: &Counts, page: &mut Page) {
    let mut series = Vec::new();
    for (profile, own) in &counts.profiles {
        for (result, durations) in RESULTS.into_iter().zip(&own.attempts) {
            series.push(([("profile", profile.as_str()), ("result", result)], durations.read()));
        }
    }
    let name = "scheduler_schedule_attempts_total";
    page.head(name, Type::Counter, "Attempts to schedule a pod, by result.");
    for (labels, buckets) in &series {
        page.value(name, labels, buckets.count);
    }
    let name = "scheduler_scheduling_attempt_duration_seconds";
    page.head(name, Type::Histogram, "Duration of an attempt, including the binding.");
    for (labels, buckets) in &series {
        page.buckets(name, labels, buckets);
    }
    let name = "scheduler_scheduling_algorithm_duration_seconds";
    page.histogram(name, "Time to look for a node for a pod.", &counts.algorithm.read());
}

fn extension_points(counts: &Counts, page: &mut Page) {
    let name = "scheduler_framework_extension_point_duration_seconds";
    page.head(name, Type::Histogram, "Time that a pod spends at an extension point.");
    for (profile, own) in &counts.profiles {
        for (point, by_status) in [("Filter", &own.filter), ("Bind", &own.bind)] {
            let read = STATUSES.into_iter().zip(by_status).map(|(status, it)| (status, it.read()));
            for (status, buckets) in read.filter(|(_, buckets)| buckets.count > 0) {
                let labels =
                    [("extension_point", point), ("profile", profile.as_str()), ("status", status)];
                page.buckets(name, &labels, &buckets);
            }
        }
    }
}

fn bound_pods(counts: &Counts, page: &mut Page) {
    let help = "Attempts that it took to bind a pod.";
    page.histogram("scheduler_pod_scheduling_attempts", help, &counts.attempts_per_pod.read());
    let name = "scheduler_pod_scheduling_sli_duration_seconds";
    page.head(name, Type::Histogram, "Time from a pod's entry into the queue to its binding.");
    for (attempts, durations) in &counts.pod_durations {
        let or_more = if *attempts == MANY_ATTEMPTS { "+" } else { "" };
        page.buckets(name, &[("attempts", &format!("{attempts}{or_more}"))], &durations.read());
    }
}

fn preemption(counts: &Counts, page: &mut Page) {
    let help = "Attempts to make room for a pod that fits on no node.";
    page.one("scheduler_preemption_attempts_total", Type::Counter, help, counts.preemptions);
    let help = "Pods that are evicted to make room for one pod.";
    page.histogram("scheduler_preemption_victims", help, &counts.victims.read());
}
