//! The values of expressions. They are immutable, and clones share their content.

mod collection;
mod compare;
mod patch;

pub(crate) use collection::{Key, ListType};
pub use collection::{List, Map};

use crate::error::{Error, Result};
use crate::library::quantity::Quantity;
use crate::library::semver::Semver;
use crate::library::time::Timestamp;
use crate::library::url::Url;
use crate::library::{authorizer, formats, quantity, semver, url};
use crate::{AccessCheck, Decision, types};
use ipnet::IpNet;
use serde_json::Value as Json;
use std::net::IpAddr;
use std::sync::Arc;

/// The [`Value::weight`] of a value besides its content.
pub(crate) const SLOT: u64 = 16;

/// A value.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Value {
    /// `null`
    Null,
    /// `bool`
    Bool(bool),
    /// `int`
    Int(i64),
    /// `uint`
    Uint(u64),
    /// `double`
    Double(f64),
    /// `string`
    String(Arc<str>),
    /// `bytes`
    Bytes(Arc<[u8]>),
    /// A duration, in nanoseconds.
    Duration(i64),
    /// A point in time.
    Timestamp(Timestamp),
    /// A list.
    List(Arc<List>),
    /// A map or an object.
    Map(Arc<Map>),
    /// An optional value.
    Optional(Option<Arc<Value>>),
    /// A type, by its name.
    Type(&'static str),
    /// A value of one of Kubernetes' libraries, such as a quantity.
    Opaque(Arc<Opaque>),
}

/// A value of one of Kubernetes' libraries.
#[derive(Debug)]
pub struct Opaque(pub(crate) Extension);

#[derive(Debug)]
pub(crate) enum Extension {
    Url(Url),
    Quantity(Quantity),
    Ip(IpAddr),
    Cidr(IpNet),
    Format(&'static str),
    Semver(Semver),
    /// The authorizer or a check that is being put together, with the name of its type.
    Check(&'static str, AccessCheck),
    Decision(Decision),
    /// Takes the place of the pattern among the arguments of a function.
    Regex(regex::Regex),
}

impl Value {
    /// Converts JSON that has no schema.
    #[must_use]
    pub fn from_json(json: &Json) -> Self {
        match json {
            Json::Null => Self::Null,
            Json::Bool(flag) => Self::Bool(*flag),
            Json::Number(number) => match number.as_i64() {
                Some(number) => Self::Int(number),
                None => Self::Double(number.as_f64().unwrap_or(f64::NAN)),
            },
            Json::String(text) => text.as_str().into(),
            Json::Array(items) => Self::list(items.iter().map(Self::from_json).collect()),
            Json::Object(fields) => Self::from_fields(
                fields.iter().map(|(name, it)| (name.as_str(), Self::from_json(it))),
            ),
        }
    }

    /// A map with strings as keys.
    pub fn from_fields<'n>(fields: impl IntoIterator<Item = (&'n str, Self)>) -> Self {
        Self::map(
            fields.into_iter().map(|(name, value)| (Key::String(name.into()), value)).collect(),
        )
    }

    /// `optional.of(value)` or `optional.none()`.
    #[must_use]
    pub fn optional(value: Option<Self>) -> Self {
        Self::Optional(value.map(Arc::new))
    }

    /// The value, if it is a `bool`.
    #[must_use]
    pub fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(flag) = self { Some(*flag) } else { None }
    }

    /// The value, if it is a `string`.
    #[must_use]
    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    /// The name of its type.
    #[must_use]
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "null_type",
            Self::Bool(_) => "bool",
            Self::Int(_) => "int",
            Self::Uint(_) => "uint",
            Self::Double(_) => "double",
            Self::String(_) => "string",
            Self::Bytes(_) => "bytes",
            Self::Duration(_) => types::DURATION,
            Self::Timestamp(_) => types::TIMESTAMP,
            Self::List(_) => types::LIST,
            Self::Map(_) => types::MAP,
            Self::Optional(_) => types::OPTIONAL,
            Self::Type(_) => "type",
            Self::Opaque(opaque) => match opaque.0 {
                Extension::Url(_) => url::URL,
                Extension::Quantity(_) => quantity::QUANTITY,
                Extension::Ip(_) => "net.IP",
                Extension::Cidr(_) => "net.CIDR",
                Extension::Format(_) => formats::FORMAT,
                Extension::Semver(_) => semver::SEMVER,
                Extension::Check(name, _) => name,
                Extension::Decision(_) => authorizer::DECISION,
                Extension::Regex(_) => "string",
            },
        }
    }

    pub(crate) fn bool(&self) -> Result<bool> {
        self.as_bool().ok_or_else(Error::no_overload)
    }

    pub(crate) fn text(&self) -> Result<&str> {
        self.as_str().ok_or_else(Error::no_overload)
    }

    pub(crate) fn int(&self) -> Result<i64> {
        if let Self::Int(number) = self { Ok(*number) } else { Err(Error::no_overload()) }
    }

    pub(crate) fn items(&self) -> Result<&[Self]> {
        if let Self::List(list) = self { Ok(&list.items) } else { Err(Error::no_overload()) }
    }

    /// What an optional value contains.
    pub(crate) fn present(&self) -> Result<Option<&Self>> {
        if let Self::Optional(inner) = self {
            Ok(inner.as_deref())
        } else {
            Err(Error::no_overload())
        }
    }

    pub(crate) fn extension(&self) -> Option<&Extension> {
        if let Self::Opaque(opaque) = self { Some(&opaque.0) } else { None }
    }

    /// The number of its characters, bytes, items or entries; 1 for scalars.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::String(text) => text.chars().count(),
            Self::Bytes(bytes) => bytes.len(),
            Self::List(list) => list.items.len(),
            Self::Map(map) => map.entries.len(),
            _ => 1,
        }
    }

    /// About how many bytes a visit of all its parts touches. Shared parts count each time.
    pub(crate) fn weight(&self) -> u64 {
        SLOT.saturating_add(match self {
            Self::String(text) => text.len() as u64,
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::List(list) => list.extent.weight,
            Self::Map(map) => map.extent.weight,
            Self::Optional(Some(inner)) => inner.weight(),
            Self::Opaque(opaque) => match &opaque.0 {
                Extension::Url(url) => url.bytes() as u64,
                Extension::Semver(version) => version.bytes() as u64,
                Extension::Check(_, check) => check.bytes() as u64,
                _ => 0,
            },
            _ => 0,
        })
    }

    /// How many levels of values it contains.
    pub(crate) fn depth(&self) -> usize {
        match self {
            Self::List(list) => list.extent.depth,
            Self::Map(map) => map.extent.depth,
            Self::Optional(Some(inner)) => inner.depth() + 1,
            _ => 0,
        }
    }
}

impl From<bool> for Value {
    fn from(flag: bool) -> Self {
        Self::Bool(flag)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::String(text.into())
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::String(text.into())
    }
}

impl From<usize> for Value {
    fn from(count: usize) -> Self {
        Self::Int(i64::try_from(count).unwrap_or(i64::MAX))
    }
}

impl From<Extension> for Value {
    fn from(extension: Extension) -> Self {
        Self::Opaque(Arc::new(Opaque(extension)))
    }
}
