//! Decodes messages to JSON.
//!
//! Clients written in Go send zeros for fields that would be missing in JSON. These are dropped, except in optional
//! fields, where they matter, as in `replicas: 0` and `storageClassName: ""`.
//!
//! A field of a later release has no name here. It becomes a field such as `#45`, and so draws the warning or the refusal
//! of any unknown field.

use super::ProtobufError;
use super::wire::{Content, Fields};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_resources::canonical::table::{Field, FieldType, Message, Presence, Shape};
use quorate_resources::timestamp;
use serde_json::{Map, Value, json};

/// Deepest nesting of messages.
const MAX_DEPTH: usize = 64;

/// Decodes the fields of a message.
pub(super) fn message(
    message: &Message,
    bytes: &[u8],
) -> Result<Map<String, Value>, ProtobufError> {
    let mut fields = Map::new();
    read(message, bytes, &mut fields, 0)?;
    Ok(fields)
}

fn read(
    message: &Message,
    bytes: &[u8],
    into: &mut Map<String, Value>,
    depth: usize,
) -> Result<(), ProtobufError> {
    if depth > MAX_DEPTH {
        return Err(ProtobufError::Depth);
    }
    let mut wire = Fields::new(message.name, bytes);
    let mut unknown = None;
    while let Some((number, content)) = wire.next()? {
        let Some(field) = message.numbered(number) else {
            if !matches!(content, Content::Varint(0) | Content::Bytes([])) {
                unknown = Some(number);
            }
            continue;
        };
        let fault = || ProtobufError::Field {
            message: message.name.to_owned(),
            field: field.name.to_owned(),
        };
        match (field.shape, content) {
            (Shape::One, Content::Bytes(bytes)) if field.presence == Presence::Inline => {
                let FieldType::Message(inner) = field.kind else { return Err(fault()) };
                read(inner.get(), bytes, into, depth + 1)?;
            }
            (Shape::One, content) => {
                let value = value(field.kind, content, depth)?.ok_or_else(fault)?;
                if !value.is_null() && !field.omits(&value) {
                    into.insert(field.name.to_owned(), value);
                }
            }
            (Shape::List, content) => {
                let value = value(field.kind, content, depth)?.ok_or_else(fault)?;
                let list = into.entry(field.name).or_insert_with(|| json!([]));
                list.as_array_mut().ok_or_else(fault)?.push(value);
            }
            (Shape::Map, Content::Bytes(bytes)) => {
                let (key, value) = entry(message, field, bytes, depth)?;
                into.entry(field.name).or_insert_with(|| json!({}))[key] = value;
            }
            (Shape::Map, _) => return Err(fault()),
        }
    }
    // One for each message is enough, and bounds the memory.
    if let Some(number) = unknown {
        into.insert(format!("#{number}"), Value::Bool(true));
    }
    Ok(())
}

fn entry(
    message: &Message,
    field: &Field,
    bytes: &[u8],
    depth: usize,
) -> Result<(String, Value), ProtobufError> {
    let (mut key, mut found) = (String::new(), None);
    let mut wire = Fields::new(message.name, bytes);
    while let Some((number, content)) = wire.next()? {
        match (number, content) {
            (1, Content::Bytes(bytes)) => key = text(bytes).unwrap_or_default().to_owned(),
            (2, content) => found = value(field.kind, content, depth)?,
            _ => {}
        }
    }
    let empty = || match field.kind {
        FieldType::Text | FieldType::Bytes | FieldType::Quantity => json!(""),
        _ => Value::Null,
    };
    Ok((key, found.unwrap_or_else(empty)))
}

/// The value of a field; `None` if it is of another type.
fn value(
    kind: FieldType,
    content: Content<'_>,
    depth: usize,
) -> Result<Option<Value>, ProtobufError> {
    Ok(match (kind, content) {
        (FieldType::Bool, Content::Varint(number)) => Some(json!(number != 0)),
        (FieldType::Integer, Content::Varint(number)) => Some(json!(number.cast_signed())),
        (FieldType::Double, Content::Fixed64(bits)) => Some(json!(f64::from_bits(bits))),
        (FieldType::Text, Content::Bytes(bytes)) => text(bytes).map(|text| json!(text)),
        (FieldType::Bytes, Content::Bytes(bytes)) => Some(json!(STANDARD.encode(bytes))),
        (FieldType::Time, Content::Bytes(bytes)) => Some(time(bytes, false)?),
        (FieldType::MicroTime, Content::Bytes(bytes)) => Some(time(bytes, true)?),
        (FieldType::Quantity, Content::Bytes(bytes)) => {
            first(bytes)?.and_then(text).map(|it| json!(it))
        }
        (FieldType::IntOrString, Content::Bytes(bytes)) => Some(int_or_string(bytes)?),
        (FieldType::Json, Content::Bytes(bytes)) => match first(bytes)? {
            None | Some([]) => Some(Value::Null),
            Some(bytes) => serde_json::from_slice(bytes).ok(),
        },
        (FieldType::Texts, Content::Bytes(bytes)) => Some(texts(bytes)?),
        (FieldType::Message(id), Content::Bytes(bytes)) => {
            let (message, mut fields) = (id.get(), Map::new());
            read(message, bytes, &mut fields, depth + 1)?;
            Some(if message.is_union { variant(message, fields) } else { Value::Object(fields) })
        }
        _ => None,
    })
}

/// The JSON of a message that stands for one of its fields. Go sends the boolean beside the schema.
fn variant(message: &Message, mut fields: Map<String, Value>) -> Value {
    message.fields.iter().rev().find_map(|field| fields.remove(field.name)).unwrap_or_default()
}

fn text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok()
}

/// The bytes of the first field, for messages that contain a single text.
fn first(bytes: &[u8]) -> Result<Option<&[u8]>, ProtobufError> {
    let mut wire = Fields::new("wrapper", bytes);
    let mut found = None;
    while let Some((number, content)) = wire.next()? {
        if let (1, Content::Bytes(bytes)) = (number, content) {
            found = Some(bytes);
        }
    }
    Ok(found)
}

fn texts(bytes: &[u8]) -> Result<Value, ProtobufError> {
    let mut wire = Fields::new("wrapper", bytes);
    let mut found = Vec::new();
    while let Some((_, content)) = wire.next()? {
        if let Content::Bytes(bytes) = content {
            found.push(json!(text(bytes)));
        }
    }
    Ok(Value::Array(found))
}

/// Go's zero time means that the field is not set.
fn time(bytes: &[u8], fraction: bool) -> Result<Value, ProtobufError> {
    let (mut seconds, mut nanos) = (0, 0);
    let mut wire = Fields::new("Time", bytes);
    while let Some((number, content)) = wire.next()? {
        match (number, content) {
            (1, Content::Varint(number)) => seconds = number.cast_signed(),
            (2, Content::Varint(number)) => nanos = number,
            _ => {}
        }
    }
    if seconds == 0 && nanos == 0 {
        return Ok(Value::Null);
    }
    let whole = timestamp::from_unix(seconds.clamp(-62_135_596_800, 253_402_300_799));
    if !fraction {
        return Ok(json!(whole));
    }
    Ok(json!(format!("{}.{:06}Z", whole.trim_end_matches('Z'), nanos / 1000 % 1_000_000)))
}

fn int_or_string(bytes: &[u8]) -> Result<Value, ProtobufError> {
    let (mut is_text, mut number, mut found) = (false, 0, "");
    let mut wire = Fields::new("IntOrString", bytes);
    while let Some((field, content)) = wire.next()? {
        match (field, content) {
            (1, Content::Varint(kind)) => is_text = kind == 1,
            (2, Content::Varint(value)) => number = value.cast_signed(),
            (3, Content::Bytes(bytes)) => found = text(bytes).unwrap_or_default(),
            _ => {}
        }
    }
    Ok(if is_text { json!(found) } else { json!(number) })
}
