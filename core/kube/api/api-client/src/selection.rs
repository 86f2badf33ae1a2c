//! Which objects to list or watch.

use crate::Call;
use quorate_types::GroupKind;

/// Selects objects of one kind: in all namespaces or one, and by their fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    pub(crate) kind: GroupKind,
    pub(crate) namespace: Option<String>,
    fields: Vec<(String, String)>,
}

impl Selection {
    /// All objects of a kind.
    #[must_use]
    pub fn of(kind: GroupKind) -> Self {
        Self { kind, namespace: None, fields: Vec::new() }
    }

    /// Selects only the objects of one namespace.
    #[must_use]
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        self.namespace = Some(namespace.into());
        self
    }

    /// Selects only objects with this value in a field. Which fields can be used depends on the
    /// kind; `metadata.name` always can.
    #[must_use]
    pub fn field(mut self, field: impl Into<String>, value: impl Into<String>) -> Self {
        self.fields.push((field.into(), value.into()));
        self
    }

    /// The kind.
    #[must_use]
    pub fn kind(&self) -> &GroupKind {
        &self.kind
    }

    /// Adds the field selector to a request.
    pub(crate) fn narrow(&self, call: Call) -> Call {
        if self.fields.is_empty() {
            return call;
        }
        let escaped =
            |value: &String| value.replace('\\', "\\\\").replace(',', "\\,").replace('=', "\\=");
        let fields: Vec<String> = self
            .fields
            .iter()
            .map(|(field, value)| format!("{field}={}", escaped(value)))
            .collect();
        call.with("fieldSelector", &fields.join(","))
    }
}
