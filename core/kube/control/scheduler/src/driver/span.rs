//! The `tracing` spans of the scheduler: a round places groups of pods, and then writes its batch.

use super::attempt::Attempt;
use super::binding::{Batch, Written};
use crate::model::entry::PodEntry;
use tracing::field::Empty;
use tracing::{Span, debug, debug_span};

const TARGET: &str = "quorate::span::scheduler";

/// One round, until its batch is written.
pub(super) fn schedule() -> Span {
    debug_span!(target: TARGET, parent: None, "schedule")
}

/// The search for nodes for pods that are tried together, of which this is the first.
pub(super) fn place(batch: &Batch, first: &PodEntry, pods: usize) -> Span {
    debug_span!(
        target: TARGET,
        parent: batch.round.as_ref().and_then(Span::id),
        "place",
        pod = %first.info.key,
        pods = number(pods),
        placed = Empty,
    )
}

/// Records the result, with an event for each pod.
pub(super) fn record_attempt(span: &Span, attempt: &Attempt) {
    if span.is_disabled() {
        return;
    }
    span.record("placed", number(attempt.reserved.len()));
    for binding in &attempt.reserved {
        let (pod, node) = (&binding.pod.info.key, binding.node.as_str());
        debug!(target: TARGET, parent: span, %pod, k8s.node.name = node, "placed");
    }
    for waiting in &attempt.waiting {
        let (pod, why) = (&waiting.pod.info.key, &waiting.verdict.why);
        debug!(target: TARGET, parent: span, %pod, %why, "unschedulable");
    }
}

/// The write of a batch.
pub(super) fn bind(batch: &Batch) -> Span {
    debug_span!(
        target: TARGET,
        parent: batch.round.as_ref().and_then(Span::id),
        "bind",
        pods = number(batch.bindings.len()),
        bound = Empty,
        otel.status_code = Empty,
    )
}

pub(super) fn record_written(span: &Span, written: &Written) {
    if !span.is_disabled() {
        let bound = written.bindings.iter().filter(|(_, result)| result.is_ok());
        span.record("bound", number(bound.count()));
        span.record("otel.status_code", written.failed.then_some("error"));
    }
}

/// Signed, because OpenTelemetry exports unsigned numbers as text.
fn number(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
