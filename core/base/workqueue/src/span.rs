//! The `tracing` span of one call of a reconciler.

use crate::Next;
use tracing::Span;
use tracing::field::Empty;

pub(crate) fn reconcile(reconciler: &str, key: &str) -> Span {
    tracing::debug_span!(
        target: "quorate::span::reconcile",
        parent: None,
        "reconcile",
        reconciler,
        %key,
        outcome = Empty,
        otel.status_code = Empty,
    )
}

/// The error is left out, because it may quote an object.
pub(crate) fn record_outcome<E>(span: &Span, result: &Result<Next, E>) {
    match result {
        Ok(Next::Done) => span.record("outcome", "done"),
        Ok(Next::After(_)) => span.record("outcome", "after"),
        Err(_) => span.record("outcome", "failed").record("otel.status_code", "error"),
    };
}
