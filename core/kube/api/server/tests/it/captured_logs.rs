//! Captures the logs of this project's crates, at every level, and the audit log.

use quorate_seams::Seams;
use quorate_server::Api;
use quorate_server::audit::{Audit, AuditLog, AuditPolicy};
use serde_json::{Value, json};
use std::fmt::{Debug, Write};
use std::sync::{Arc, Mutex};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::DefaultGuard;
use tracing::{Event, Metadata, Subscriber};

/// The log messages of this thread, until the guard is dropped.
#[derive(Clone, Default)]
pub(crate) struct CapturedLogs(Arc<Mutex<String>>);

impl CapturedLogs {
    pub(crate) fn begin() -> (Self, DefaultGuard) {
        let heard = Self::default();
        let guard = tracing::subscriber::set_default(heard.clone());
        (heard, guard)
    }

    pub(crate) fn text(&self) -> String {
        self.0.lock().unwrap().clone()
    }
}

impl Visit for CapturedLogs {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        write!(self.0.lock().unwrap(), "{field}={value:?} ").unwrap();
    }
}

impl Subscriber for CapturedLogs {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("quorate")
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        span.record(&mut self.clone());
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, values: &Record<'_>) {
        values.record(&mut self.clone());
    }

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        event.record(&mut self.clone());
        self.0.lock().unwrap().push('\n');
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

/// An audit log in a temporary directory.
pub(crate) struct AuditFile(tempfile::TempDir);

impl AuditFile {
    /// Makes an API record the requests that these rules select.
    pub(crate) fn attach(api: &mut Api, rules: Value) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let policy = json!({ "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": rules });
        let log = AuditLog::new(dir.path().join("audit.log"));
        let audit = Audit::new(AuditPolicy::parse(&policy).unwrap(), log, Seams::system());
        *api = api.clone().with_audit(Arc::new(audit));
        Self(dir)
    }

    pub(crate) fn text(&self) -> String {
        std::fs::read_to_string(self.0.path().join("audit.log")).unwrap_or_default()
    }

    pub(crate) fn last(&self) -> Value {
        serde_json::from_str(self.text().lines().last().unwrap()).unwrap()
    }
}
