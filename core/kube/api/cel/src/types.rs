//! The types of expressions.

use crate::escape::is_reserved;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

pub(crate) const LIST: &str = "list";
pub(crate) const MAP: &str = "map";
pub(crate) const OPTIONAL: &str = "optional_type";
pub(crate) const DURATION: &str = "google.protobuf.Duration";
pub(crate) const TIMESTAMP: &str = "google.protobuf.Timestamp";
/// The type of an apply configuration. Those of its parts have the paths of their fields: `Object.spec`.
pub(crate) const OBJECT: &str = "Object";
/// The type of an operation of a JSON patch.
pub(crate) const JSON_PATCH: &str = "JSONPatch";

/// The identifiers that denote types, as in `type(self) == int`.
pub(crate) const DENOTED: &[&str] = &[
    "bool",
    "bytes",
    "double",
    "int",
    "uint",
    "string",
    "null_type",
    "type",
    "net.IP",
    "net.CIDR",
    LIST,
    MAP,
    OPTIONAL,
    DURATION,
    TIMESTAMP,
];

/// The type of an expression or a variable.
#[derive(Clone, Debug, PartialEq)]
pub struct Type(pub(crate) Form);

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Form {
    Dyn,
    /// A type that is being inferred, or a parameter of a signature.
    Variable(usize),
    Simple(&'static str),
    /// A list, a map or an optional value, with its parameters.
    Generic(&'static str, Arc<[Type]>),
    Object(Arc<ObjectType>),
    /// [`JSON_PATCH`], or [`OBJECT`] or one of its parts.
    Message(Arc<str>),
}

/// An object with fields. As in Kubernetes, objects at two places of a schema have different types.
#[derive(Clone, Debug)]
pub(crate) struct ObjectType {
    /// By their escaped names.
    pub(crate) fields: BTreeMap<String, Type>,
}

impl ObjectType {
    pub(crate) fn field(&self, name: &str) -> Option<&Type> {
        let reserved = || self.fields.get(&format!("__{name}__")).filter(|_| is_reserved(name));
        self.fields.get(name).or_else(reserved)
    }
}

impl PartialEq for ObjectType {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Type {
    /// Any type: mistakes show only when the expression is evaluated.
    pub const DYN: Self = Self(Form::Dyn);
    /// `bool`
    pub const BOOL: Self = Self::simple("bool");
    /// `string`
    pub const STRING: Self = Self::simple("string");
    /// The type of `null`.
    pub const NULL: Self = Self::simple("null_type");
    pub(crate) const INT: Self = Self::simple("int");

    /// The type of `optional.of(value)`, for values of this type.
    #[must_use]
    pub fn optional(self) -> Self {
        Self(Form::Generic(OPTIONAL, [self].into()))
    }

    /// `Object`, the type of the apply configuration of a mutation.
    #[must_use]
    pub fn apply_configuration() -> Self {
        Self(Form::Message(OBJECT.into()))
    }

    /// `list(JSONPatch)`, the type of the JSON patch of a mutation.
    #[must_use]
    pub fn json_patch() -> Self {
        Self::list(Self(Form::Message(JSON_PATCH.into())))
    }

    /// The type of a field of a message. As in Kubernetes, an `Object` may have any.
    pub(crate) fn of_message_field(message: &str, field: &str) -> Option<Self> {
        match (message, field) {
            (JSON_PATCH, "op" | "path" | "from") => Some(Self::STRING),
            (JSON_PATCH, other) => (other == "value").then_some(Self::DYN),
            _ => Some(Self::DYN),
        }
    }

    pub(crate) const fn simple(name: &'static str) -> Self {
        Self(Form::Simple(name))
    }

    pub(crate) fn list(item: Self) -> Self {
        Self(Form::Generic(LIST, [item].into()))
    }

    pub(crate) fn map(key: Self, value: Self) -> Self {
        Self(Form::Generic(MAP, [key, value].into()))
    }

    pub(crate) fn object(fields: BTreeMap<String, Self>) -> Self {
        Self(Form::Object(Arc::new(ObjectType { fields })))
    }

    /// Its name without parameters.
    pub(crate) fn name(&self) -> &'static str {
        match &self.0 {
            Form::Dyn | Form::Variable(_) => "dyn",
            Form::Simple(name) | Form::Generic(name, _) => name,
            Form::Object(_) | Form::Message(_) => "object",
        }
    }

    pub(crate) fn parameters(&self) -> &[Self] {
        match &self.0 {
            Form::Generic(_, parameters) => parameters,
            _ => &[],
        }
    }

    /// Whether nothing is known about it.
    pub(crate) fn is_dyn(&self) -> bool {
        matches!(self.0, Form::Dyn | Form::Variable(_))
    }

    /// The type within an optional one.
    pub(crate) fn present(&self) -> Option<&Self> {
        self.parameters().first().filter(|_| self.name() == OPTIONAL)
    }

    /// Whether it can be compared with `null`. The types that are messages in protobuf can; their names have dots.
    pub(crate) fn is_nullable(&self) -> bool {
        matches!(self.name(), "null_type" | "object" | OPTIONAL) || self.name().contains('.')
    }

    /// The same type with other parameters.
    pub(crate) fn map_parameters(&self, change: impl FnMut(&Self) -> Self) -> Self {
        match &self.0 {
            Form::Generic(name, all) => Self(Form::Generic(name, all.iter().map(change).collect())),
            _ => self.clone(),
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Form::Message(name) = &self.0 {
            return f.write_str(name);
        }
        match (self.name(), self.parameters()) {
            (name, [only]) => write!(f, "{name}({only})"),
            (name, [key, value]) => write!(f, "{name}({key}, {value})"),
            (name, _) => f.write_str(name),
        }
    }
}
