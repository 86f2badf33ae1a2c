//! Equality and order of values.

use super::{Extension, List, ListType, Map, Value};
use crate::error::{Error, Result};
use std::cmp::Ordering;

/// `==` of CEL: numbers of all types can be equal, other values of different types are not.
impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Null, Self::Null) => true,
            (Self::String(a), Self::String(b)) => a == b,
            (Self::List(a), Self::List(b)) => a.equals(&b.items),
            (Self::Map(a), Self::Map(b)) => a.equals(b),
            (Self::Optional(a), Self::Optional(b)) => a == b,
            (Self::Type(a), Self::Type(b)) => a == b,
            (Self::Opaque(a), Self::Opaque(b)) => a.0.equals(&b.0),
            _ => self.order(other) == Some(Ordering::Equal),
        }
    }
}

impl Value {
    /// The order for `<`, `min` and their like.
    pub(crate) fn compare(&self, other: &Self) -> Result<Ordering> {
        self.order(other).ok_or_else(|| match self.double().zip(other.double()) {
            Some(_) => Error::failed("NaN values cannot be ordered"),
            None => Error::no_overload(),
        })
    }

    fn order(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Bool(a), Self::Bool(b)) => Some(a.cmp(b)),
            (Self::Int(a), Self::Int(b)) | (Self::Duration(a), Self::Duration(b)) => Some(a.cmp(b)),
            (Self::String(a), Self::String(b)) => Some(a.cmp(b)),
            (Self::Bytes(a), Self::Bytes(b)) => Some(a.cmp(b)),
            (Self::Timestamp(a), Self::Timestamp(b)) => Some(a.nanos().cmp(&b.nanos())),
            (Self::Double(_), _) | (_, Self::Double(_)) => {
                self.double()?.partial_cmp(&other.double()?)
            }
            _ => Some(self.whole()?.cmp(&other.whole()?)),
        }
    }

    /// The value of a number of any type.
    pub(crate) fn double(&self) -> Option<f64> {
        match self {
            Self::Double(number) => Some(*number),
            _ => self.whole().map(|number| number as f64),
        }
    }
}

impl List {
    /// The order of the items does not count if this is a set or a list of the type map.
    fn equals(&self, other: &[Value]) -> bool {
        if self.list_type == ListType::Atomic || self.items.len() != other.len() {
            return self.items == other;
        }
        let positions = self.positions();
        let own = |item| positions.get(&self.identity(item)).map(|index| &self.items[*index]);
        other.iter().all(|item| own(item) == Some(item))
    }
}

impl Map {
    fn equals(&self, other: &Self) -> bool {
        self.message == other.message
            && self.entries.len() == other.entries.len()
            && self.entries.iter().all(|(key, value)| {
                other.entries.get(key).or_else(|| other.get(&key.value())) == Some(value)
            })
    }
}

impl Extension {
    fn equals(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Url(a), Self::Url(b)) => a == b,
            (Self::Quantity(a), Self::Quantity(b)) => a.nanos == b.nanos,
            (Self::Ip(a), Self::Ip(b)) => a == b,
            (Self::Cidr(a), Self::Cidr(b)) => a == b,
            (Self::Format(a), Self::Format(b)) => a == b,
            (Self::Semver(a), Self::Semver(b)) => a == b,
            _ => false,
        }
    }
}
