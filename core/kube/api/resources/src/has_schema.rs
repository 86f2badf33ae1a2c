//! The OpenAPI schemas of Rust types.

use crate::Metadata;
use crate::schema::OPEN;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

/// A type that can be a field of a kind with `#[derive(Kind)]`. `#[derive(Schema)]` implements it.
///
/// A type that is serialized by hand implements it by hand:
///
/// ```
/// struct Commit([u8; 20]);
///
/// impl quorate_resources::HasSchema for Commit {
///     fn schema() -> serde_json::Value {
///         serde_json::json!({ "type": "string", "pattern": "^[0-9a-f]{40}$" })
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no schema",
    note = "add `#[derive(Schema)]` to the type or, if it is from another crate, `#[schema(any)]` to the field"
)]
pub trait HasSchema {
    /// Whether a field of this type may be missing.
    const OPTIONAL: bool = false;

    /// The structural schema of its JSON.
    fn schema() -> Value;
}

macro_rules! schemas {
    ($($($type:ty),+ => $schema:expr;)*) => { $($(
        impl HasSchema for $type {
            fn schema() -> Value {
                $schema
            }
        }
    )+)* };
}

schemas! {
    bool => json!({ "type": "boolean" });
    i8, i16, i32 => json!({ "type": "integer", "format": "int32" });
    i64, isize => json!({ "type": "integer", "format": "int64" });
    u8, u16 => json!({ "type": "integer", "format": "int32", "minimum": 0 });
    u32 => json!({ "type": "integer", "format": "int64", "minimum": 0 });
    u64, usize => json!({ "type": "integer", "format": "uint64", "minimum": 0 });
    f32, f64 => json!({ "type": "number" });
    String, char, PathBuf, IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr => json!({ "type": "string" });
    Value, Map<String, Value>, Metadata => any();
}

macro_rules! generic_schemas {
    ($([$($parameter:ident),*] $type:ty => $schema:expr;)*) => { $(
        impl<T: HasSchema, $($parameter),*> HasSchema for $type {
            fn schema() -> Value {
                $schema
            }
        }
    )* };
}

generic_schemas! {
    [] Box<T> => T::schema();
    [] Arc<T> => T::schema();
    [] Vec<T> => list::<T>();
    [] VecDeque<T> => list::<T>();
    [] BTreeSet<T> => list::<T>();
    [S] HashSet<T, S> => list::<T>();
    [K] BTreeMap<K, T> => map::<T>();
    [K, S] HashMap<K, T, S> => map::<T>();
}

impl<T: HasSchema> HasSchema for Option<T> {
    const OPTIONAL: bool = true;

    fn schema() -> Value {
        nullable(T::schema(), true)
    }
}

/// The schema that allows every value.
#[must_use]
pub fn any() -> Value {
    json!({ OPEN: true, "nullable": true })
}

fn list<T: HasSchema>() -> Value {
    json!({ "type": "array", "items": nullable(T::schema(), T::OPTIONAL) })
}

fn map<T: HasSchema>() -> Value {
    json!({ "type": "object", "additionalProperties": nullable(T::schema(), T::OPTIONAL) })
}

fn nullable(mut schema: Value, is_optional: bool) -> Value {
    if is_optional {
        schema["nullable"] = json!(true);
    }
    schema
}
