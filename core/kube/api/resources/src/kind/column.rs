//! The columns of tables, as in `kubectl get`.

use crate::Object;
use serde_json::Value;
use std::borrow::Cow;

/// A column of a kind's table.
#[derive(Clone, Copy, Debug)]
pub struct Column {
    /// Heading.
    pub name: &'static str,
    /// `string`, `integer`, `number`, `boolean` or `date`.
    pub kind: &'static str,
    /// `name` for the column with the object's name, otherwise empty.
    pub format: &'static str,
    /// Description of the column.
    pub description: &'static str,
    /// Zero for columns that are always shown, higher for those of wide tables.
    pub priority: u8,
    /// Returns the cell of an object. The number is the present in seconds since the Unix epoch.
    pub cell: fn(&Object, i64) -> Value,
}

impl Column {
    /// A column of text that is always shown.
    #[must_use]
    pub const fn new(name: &'static str, cell: fn(&Object, i64) -> Value) -> Self {
        Self { name, kind: "string", format: "", description: "", priority: 0, cell }
    }

    /// The same column for numbers.
    #[must_use]
    pub const fn integer(mut self) -> Self {
        self.kind = "integer";
        self
    }

    /// The same column for wide tables only.
    #[must_use]
    pub const fn wide(mut self) -> Self {
        self.priority = 1;
        self
    }
}

/// The scale subresource of a kind, as JSON pointers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScalePaths {
    /// The wanted number of replicas.
    pub spec_replicas: Cow<'static, str>,
    /// The existing number of replicas.
    pub status_replicas: Cow<'static, str>,
    /// The label selector of the replicas.
    pub selector: Cow<'static, str>,
}
