//! Checks an object against the table of types, without building its Rust value.
//!
//! Invariant: what passes here, `k8s-openapi` decodes without an unknown field. What does not pass need not be wrong: the
//! rare things that the table does not decide, such as numbers beyond 32 bits, are left to decoding, which also words errors.

use super::table::{self, Field, FieldType, Message, Presence, Shape};
use crate::{Metadata, Object};
use serde_json::{Map, Value};

pub(crate) fn conforms(object: &Object) -> bool {
    table::of_kind(&object.api_version, &object.kind)
        .is_some_and(|message| metadata(&object.metadata) && fields(message, &object.body))
}

fn metadata(metadata: &Metadata) -> bool {
    let times = metadata.managed_fields.iter().map(|entry| &entry.time);
    let times = times.chain([&metadata.creation_timestamp, &metadata.deletion_timestamp]);
    metadata.other.is_empty() && times.flatten().all(|text| is_time(text))
}

fn is_time(text: &str) -> bool {
    text.parse::<jiff::Timestamp>().is_ok()
}

fn fields(message: &Message, given: &Map<String, Value>) -> bool {
    // A time has no default, so these are the only fields that must be given.
    let is_required = matches!(message.name, "meta.v1.Condition" | "events.v1.EventSeries");
    let is_missing = |field: &Field| {
        field.presence == Presence::Nullable && given.get(field.name).is_none_or(Value::is_null)
    };
    if message.is_union || is_required && message.constant.iter().any(is_missing) {
        return false;
    }
    given.iter().all(|(name, given)| {
        message.member(name).is_some_and(|field| match (field.shape, given) {
            (_, Value::Null) => true,
            (Shape::One, one) => value(field.kind, one),
            (Shape::List, Value::Array(items)) => items.iter().all(|it| value(field.kind, it)),
            (Shape::Map, Value::Object(entries)) => {
                entries.values().all(|it| value(field.kind, it))
            }
            _ => false,
        })
    })
}

fn value(kind: FieldType, given: &Value) -> bool {
    match (kind, given) {
        (FieldType::Text | FieldType::Quantity | FieldType::IntOrString, Value::String(_))
        | (FieldType::Bool, Value::Bool(_))
        | (FieldType::Json, _) => true,
        (FieldType::Integer | FieldType::IntOrString, Value::Number(number)) => {
            number.as_i64().is_some_and(|number| i32::try_from(number).is_ok())
        }
        (FieldType::Time | FieldType::MicroTime, Value::String(text)) => is_time(text),
        (FieldType::Message(id), Value::Object(given)) => fields(id.get(), given),
        _ => false,
    }
}
