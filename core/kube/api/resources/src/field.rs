//! Errors of single fields.
//!
//! Paths look like this: `spec.template.spec.containers[0].image`.

mod causes;
pub(crate) mod hint;

pub use causes::Causes;
pub(crate) use causes::is_summary;

use crate::confusable;
use hint::closest;
use serde_json::Value;
use std::borrow::Cow;
use std::fmt;

/// The most bytes of a name in a path, or of a value that is quoted. No valid key of a label is as long.
const MAX_EXCERPT_BYTES: usize = 512;

/// The type of a field's error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum FieldReason {
    /// A required field is missing.
    Required,
    /// The value is invalid.
    Invalid,
    /// The field is unknown.
    Unknown,
    /// The value has the wrong type, so the object cannot be decoded.
    Type,
    /// The value has another type than the schema of a CustomResourceDefinition gives it. The object could be decoded.
    SchemaType,
    /// The value occurs twice where it must be unique.
    Duplicate,
    /// The field is immutable.
    Immutable,
    /// The value is too long.
    TooLong,
    /// Not one of the supported values.
    NotSupported,
    /// The field may not be set, or may not be changed.
    Forbidden,
    /// The value names something that does not exist.
    NotFound,
    /// A list or map has too many items.
    TooMany,
}

/// An error of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldError {
    /// Path of the field; empty for the whole object.
    pub path: String,
    /// The type of the error.
    pub reason: FieldReason,
    /// What is wrong and what to do, in lower case and without the path.
    pub message: String,
}

impl FieldError {
    /// An error of a field.
    pub fn new(path: impl Into<String>, reason: FieldReason, message: impl Into<String>) -> Self {
        Self { path: path.into(), reason, message: message.into() }
    }

    /// A required field is missing.
    pub fn required(path: impl Into<String>, message: impl Into<String>) -> Self {
        Self::new(path, FieldReason::Required, message)
    }

    /// The value is invalid.
    pub fn invalid(path: impl Into<String>, message: impl Into<String>) -> Self {
        Self::new(path, FieldReason::Invalid, message)
    }

    /// The field is unknown. The message suggests a similar one.
    pub(crate) fn unknown(path: impl Into<String>, field: &str, known: &[&str]) -> Self {
        let hint = match confusable::advice(field) {
            advice if !advice.is_empty() => advice,
            _ => closest(field, known.iter().copied())
                .map(|name| format!(", did you mean {name:?}?"))
                .unwrap_or_default(),
        };
        Self::new(path, FieldReason::Unknown, format!("unknown field{hint}"))
    }
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.path.is_empty() {
            f.write_str(&self.message)
        } else if self.message.is_empty() && self.reason == FieldReason::Required {
            write!(f, "{}: must be set", self.path)
        } else {
            write!(f, "{}: {}", self.path, self.message)
        }
    }
}

impl std::error::Error for FieldError {}

/// All errors in one line, separated by semicolons.
pub(crate) fn join(causes: &[FieldError]) -> String {
    causes.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

/// Appends a field to a path. Names that are not identifiers stand in brackets, as in Kubernetes.
#[must_use]
pub fn child(path: &str, field: &str) -> String {
    let field = excerpt(field);
    let plain = !field.is_empty() && field.chars().all(|c| c.is_alphanumeric() || c == '_');
    match (plain, path.is_empty()) {
        (true, true) => field.into_owned(),
        (true, false) => format!("{path}.{field}"),
        (false, _) => format!("{path}[{field}]"),
    }
}

/// A name or a value for a path or a message. Of one that has more than 512 bytes, the middle is left out.
#[must_use]
pub fn excerpt(text: &str) -> Cow<'_, str> {
    shorten(text, MAX_EXCERPT_BYTES)
}

/// Leaves out the middle of a text that has more than `most` bytes: messages end with the rule that is broken.
fn shorten(text: &str, most: usize) -> Cow<'_, str> {
    if text.len() <= most {
        return Cow::Borrowed(text);
    }
    let half = MAX_EXCERPT_BYTES / 2 - 16;
    let (start, end) = (text.floor_char_boundary(half), text.ceil_char_boundary(text.len() - half));
    Cow::Owned(format!("{}...({} bytes)...{}", &text[..start], end - start, &text[end..]))
}

/// Appends an index to a path.
#[must_use]
pub fn item(path: &str, index: usize) -> String {
    format!("{path}[{index}]")
}

/// The path of a value, linked to that of its parent. It costs nothing until it is formatted.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub enum Path<'p> {
    Root(&'p str),
    Field(&'p Path<'p>, &'p str),
    Item(&'p Path<'p>, usize),
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root(root) => f.write_str(root),
            Self::Field(parent, name) => f.write_str(&child(&parent.to_string(), name)),
            Self::Item(parent, index) => write!(f, "{parent}[{index}]"),
        }
    }
}

/// Whether a value has at most this many levels of objects and lists. It looks no deeper than that.
pub(crate) fn is_within(value: &Value, levels: usize) -> bool {
    match value {
        Value::Object(fields) => levels > 0 && fields.values().all(|it| is_within(it, levels - 1)),
        Value::Array(items) => levels > 0 && items.iter().all(|it| is_within(it, levels - 1)),
        _ => true,
    }
}

/// The items of a list; none for any other value.
pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
