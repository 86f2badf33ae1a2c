//! The `tracing` spans of starting and stopping pods.
//!
//! Invariant: they contain names and reasons, but no messages, which may quote a command or its
//! environment.

use super::PodWorker;
use super::start::StartOutcome;
use quorate_executor::{Stop, TaskId};
use quorate_supervisor::machine::Action;
use tracing::field::Empty;
use tracing::{Span, debug_span};

const TARGET: &str = "quorate::span::agent";

/// A span with the fields that name a worker's pod.
macro_rules! of_pod {
    ($worker:expr, $parent:expr, $name:literal, $($fields:tt)*) => {
        debug_span!(
            target: TARGET,
            parent: $parent,
            $name,
            k8s.node.name = $worker.node.options.node_name.as_str(),
            k8s.namespace.name = $worker.history.record.namespace.as_str(),
            k8s.pod.name = $worker.history.record.name.as_str(),
            k8s.pod.uid = $worker.history.record.uid.as_str(),
            $($fields)*
        )
    };
}

impl PodWorker {
    /// The start of a container, up to the end of its `postStart` hook.
    pub(super) fn start_span(&self, task: &TaskId) -> Span {
        of_pod!(
            self,
            None,
            "container.start",
            k8s.container.name = task.name.as_str(),
            k8s.container.restart_count = i64::from(task.attempt),
            outcome = Empty,
            otel.status_code = Empty,
        )
    }

    /// The request that a container stop, with its `preStop` hook.
    pub(super) fn stop_span(&self, task: &TaskId, how: Stop) -> Span {
        of_pod!(
            self,
            self.stopping.as_ref().and_then(Span::id),
            "container.stop",
            k8s.container.name = task.name.as_str(),
            graceful = matches!(how, Stop::Graceful { .. }),
        )
    }

    /// The span in which an action runs. That of a pod's termination begins with its first action.
    pub(super) fn action_span(&mut self, action: &Action) -> Span {
        if self.stopping.is_none() && self.ends() && !matches!(action, Action::Start(_)) {
            let evicted = self.history.record.eviction.is_some();
            self.stopping = Some(of_pod!(self, None, "pod.stop", evicted));
        }
        self.stopping.clone().unwrap_or_else(Span::none)
    }
}

/// Setting up the volumes, within the start of a container.
pub(super) fn volumes() -> Span {
    debug_span!(target: TARGET, "volumes.sync")
}

/// Finding or fetching an image, within the start of a container.
pub(super) fn pull(image: &str) -> Span {
    debug_span!(target: TARGET, "image.pull", container.image.name = image)
}

pub(super) fn record_start(span: &Span, outcome: &StartOutcome) {
    match outcome {
        StartOutcome::Started(..) => span.record("outcome", "started"),
        StartOutcome::Cancelled => span.record("outcome", "cancelled"),
        StartOutcome::Failed(failure) => {
            span.record("outcome", failure.reason).record("otel.status_code", "error")
        }
    };
}
