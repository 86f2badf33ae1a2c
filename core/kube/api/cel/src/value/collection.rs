//! Lists and maps.

use super::Value;
use crate::error::{Error, Result};
use crate::escape::unescape;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A list.
#[derive(Debug)]
pub struct List {
    pub(crate) items: Vec<Value>,
    pub(crate) list_type: ListType,
    pub(super) extent: Extent,
}

/// `x-kubernetes-list-type`
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ListType {
    Atomic,
    Set,
    /// With the fields that identify an item.
    Map(Arc<[Key]>),
}

/// A map or an object.
#[derive(Debug)]
pub struct Map {
    pub(crate) entries: BTreeMap<Key, Value>,
    /// Whether expressions escape the names of its fields.
    is_object: bool,
    /// The name of its type, if an expression has made it as a message.
    pub(super) message: Option<Arc<str>>,
    pub(super) extent: Extent,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Bool(bool),
    Int(i64),
    Uint(u64),
    String(Arc<str>),
}

/// [`Value::weight`] and [`Value::depth`], known without a visit.
#[derive(Debug)]
pub(super) struct Extent {
    pub(super) weight: u64,
    pub(super) depth: usize,
}

impl Extent {
    fn of<'v>(values: impl Iterator<Item = &'v Value>) -> Self {
        values.fold(Self { weight: 0, depth: 1 }, |Self { weight, depth }, value| Self {
            weight: weight.saturating_add(value.weight()),
            depth: depth.max(value.depth() + 1),
        })
    }
}

impl Value {
    pub(crate) fn list(items: Vec<Self>) -> Self {
        Self::typed_list(items, ListType::Atomic)
    }

    pub(crate) fn typed_list(items: Vec<Self>, list_type: ListType) -> Self {
        Self::List(Arc::new(List { extent: Extent::of(items.iter()), items, list_type }))
    }

    pub(crate) fn map(entries: BTreeMap<Key, Self>) -> Self {
        Self::map_or_object(entries, false)
    }

    pub(crate) fn map_or_object(entries: BTreeMap<Key, Self>, is_object: bool) -> Self {
        Self::Map(Arc::new(Map { is_object, ..Map::new(entries) }))
    }

    pub(crate) fn message(name: Arc<str>, fields: BTreeMap<Key, Self>) -> Self {
        Self::Map(Arc::new(Map { message: Some(name), ..Map::new(fields) }))
    }

    /// The value of a number of any type, if it is whole.
    #[expect(clippy::cast_possible_truncation, reason = "it is whole, and saturates")]
    pub(crate) fn whole(&self) -> Option<i128> {
        match self {
            Self::Int(number) => Some((*number).into()),
            Self::Uint(number) => Some((*number).into()),
            Self::Double(number) => (number.fract() == 0.0).then_some(*number as i128),
            _ => None,
        }
    }

    /// The error for a key that a map does not have.
    pub(crate) fn no_such_key(&self) -> Error {
        let key = crate::library::conversions::to_text(self);
        Error::failed(format!("no such key: {:.256}", key.as_deref().unwrap_or(self.type_name())))
    }
}

impl List {
    /// What identifies an item in a list of the type set or map.
    pub(super) fn identity(&self, item: &Value) -> String {
        match (&self.list_type, item) {
            (ListType::Map(keys), Value::Map(fields)) => {
                format!("{:?}", keys.iter().map(|key| fields.entries.get(key)).collect::<Vec<_>>())
            }
            _ => format!("{item:?}"),
        }
    }

    pub(super) fn positions(&self) -> BTreeMap<String, usize> {
        self.items.iter().enumerate().map(|(index, item)| (self.identity(item), index)).collect()
    }

    /// `self + other`: in a set or a list of the type map, an item takes the place of one with its identity.
    pub(crate) fn concat(&self, other: &[Value]) -> Value {
        if self.list_type == ListType::Atomic {
            return Value::list([&self.items, other].concat());
        }
        let (mut items, mut positions) = (self.items.clone(), self.positions());
        for item in other {
            let position = *positions.entry(self.identity(item)).or_insert(items.len());
            match items.get_mut(position) {
                Some(known) => *known = item.clone(),
                None => items.push(item.clone()),
            }
        }
        Value::typed_list(items, self.list_type.clone())
    }
}

impl Map {
    fn new(entries: BTreeMap<Key, Value>) -> Self {
        let mut extent = Extent::of(entries.values());
        let keys = entries.keys().map(|key| key.value().weight());
        extent.weight = keys.fold(extent.weight, u64::saturating_add);
        Self { entries, is_object: false, message: None, extent }
    }

    /// The value for a key. Numbers of all types find each other.
    pub(crate) fn get(&self, key: &Value) -> Option<&Value> {
        if let Some(number) = key.whole() {
            let keys = [i64::try_from(number).map(Key::Int), u64::try_from(number).map(Key::Uint)];
            return keys.iter().flatten().find_map(|key| self.entries.get(key));
        }
        match key {
            Value::String(name) if self.is_object && name.contains("__") => {
                self.entries.get(&Key::String(unescape(name).into()))
            }
            _ => self.entries.get(&Key::of(key).ok()?),
        }
    }
}

impl Key {
    pub(crate) fn of(value: &Value) -> Result<Self> {
        Ok(match value {
            Value::Bool(flag) => Self::Bool(*flag),
            Value::Int(number) => Self::Int(*number),
            Value::Uint(number) => Self::Uint(*number),
            Value::String(text) => Self::String(Arc::clone(text)),
            _ => return Err(Error::failed(format!("unsupported key type: {}", value.type_name()))),
        })
    }

    pub(crate) fn value(&self) -> Value {
        match self {
            Self::Bool(flag) => Value::Bool(*flag),
            Self::Int(number) => Value::Int(*number),
            Self::Uint(number) => Value::Uint(*number),
            Self::String(text) => Value::String(Arc::clone(text)),
        }
    }
}
