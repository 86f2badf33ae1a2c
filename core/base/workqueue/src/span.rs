//! The `tracing` span of one call of a reconciler.

use crate::{Error, Next};
use quorate_types::ObjectKey;
use tracing::Span;
use tracing::field::Empty;

pub(super) fn reconcile(reconciler: &str, key: &ObjectKey) -> Span {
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
pub(super) fn record_outcome(span: &Span, result: &Result<Next, Error>) {
    match result {
        Ok(Next::Done) => span.record("outcome", "done"),
        Ok(Next::After(_)) => span.record("outcome", "after"),
        Err(_) => span.record("outcome", "failed").record("otel.status_code", "error"),
    };
}
