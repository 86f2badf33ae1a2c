//! Warnings, audit annotations and denials of a request.

use crate::protocol::response::Failure;
use quorate_resources::Error;
use quorate_seams::sync::Mutex;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};

/// Notes on a request. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notes(Arc<Mutex<NotesState>>);

#[derive(Debug, Default)]
struct NotesState {
    warnings: Vec<String>,
    annotations: BTreeMap<String, String>,
    /// The `Status` of each denial, by its message. Several webhooks may deny at once.
    denials: BTreeMap<String, Value>,
}

impl Notes {
    fn state(&self) -> MutexGuard<'_, NotesState> {
        self.0.lock()
    }

    /// Adds a warning for the user to the response.
    pub(super) fn warn(&self, text: String) {
        let mut state = self.state();
        if !state.warnings.contains(&text) {
            state.warnings.push(text);
        }
    }

    /// Adds an annotation to the audit log, with the name that Kubernetes uses, unless it has that one already.
    pub(crate) fn annotate(&self, name: impl Into<String>, text: String) {
        self.state().annotations.entry(name.into()).or_insert(text);
    }

    /// Keeps the `Status` of a denial by admission, for which [`Error::Rejected`] has no field.
    pub(crate) fn deny(&self, message: String, status: Value) {
        self.state().denials.insert(message, status);
    }

    /// A failure with the `Status` that was kept for it, if any, and then also with the warnings of admission.
    pub(crate) fn explain(&self, failure: Failure, warnings: Vec<String>) -> Failure {
        let Failure::Objects(error) = failure else { return failure };
        if let Error::Rejected { message, .. } = &error
            && let Some(status) = self.state().denials.remove(message)
        {
            return Failure::Denied { error: Box::new(error), status, warnings };
        }
        Failure::Objects(error)
    }

    /// Takes the warnings for the user.
    pub(super) fn warnings(&self) -> Vec<String> {
        std::mem::take(&mut self.state().warnings)
    }

    /// Takes the annotations for the audit log.
    pub(crate) fn annotations(&self) -> BTreeMap<String, String> {
        std::mem::take(&mut self.state().annotations)
    }
}
