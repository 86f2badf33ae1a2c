//! The spans of calls, and how a trace continues on another instance.

use super::wire::{Fields, Writer};
use bytes::Bytes;
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use tracing::Span;

type Inject = dyn Fn(&Span, &mut HashMap<String, String>) + Send + Sync;
type Extract = dyn Fn(&Span, &HashMap<String, String>) + Send + Sync;

/// The application's functions that write the context of a span, and make such a context the parent of a span.
#[doc(hidden)]
#[derive(Clone)]
pub struct Propagator {
    pub inject: Arc<Inject>,
    pub extract: Arc<Extract>,
}

impl Propagator {
    /// The context of the current span.
    pub(super) fn encode(&self) -> Bytes {
        let mut context = HashMap::new();
        (self.inject)(&Span::current(), &mut context);
        let mut writer = Writer::default();
        for (key, value) in context {
            writer.field(key.as_bytes()).field(value.as_bytes());
        }
        writer.finish()
    }

    pub(super) fn set_parent(&self, span: &Span, context: Bytes) {
        let mut fields = Fields(context);
        let pairs = std::iter::from_fn(|| Some((fields.text()?, fields.text()?)));
        (self.extract)(span, &pairs.collect());
    }
}

impl fmt::Debug for Propagator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Propagator").finish_non_exhaustive()
    }
}

pub(super) fn call_span(placement: Option<&str>, method: &str) -> Span {
    tracing::debug_span!(target: "quorate::span::call", "call", placement, rpc.method = method, otel.kind = "client")
}

pub(super) fn handler_span(placement: Option<&str>, method: &str) -> Span {
    tracing::debug_span!(target: "quorate::span::call", "handle", placement, rpc.method = method, otel.kind = "server")
}
