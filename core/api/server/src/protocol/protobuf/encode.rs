//! Encodes JSON as messages. Fields that a message does not have, and values of another type, are left out.

use super::wire::Writer;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_resources::canonical::table::{Field, FieldType, Message, Presence, Shape};
use quorate_resources::timestamp;
use serde_json::Value;

/// The fields of a message.
pub(super) fn message(message: &Message, json: &Value) -> Writer {
    let mut out = Writer::default();
    if message.is_union {
        // A schema in place of a boolean allows what it describes.
        if let Some(allows) = message.member("allows").filter(|_| json.is_object()) {
            out.varint(allows.number, 1);
        }
        if let Some(variant) = message.variant(json) {
            values(&mut out, variant, json);
        }
        return out;
    }
    for field in &message.fields {
        let given = if field.presence == Presence::Inline { json } else { &json[field.name] };
        values(&mut out, field, given);
    }
    out
}

fn values(out: &mut Writer, field: &Field, json: &Value) {
    match (field.shape, json) {
        (Shape::One, Value::Null) => {}
        (Shape::One, _) => value(out, field.number, field.kind, json),
        (Shape::List, Value::Array(items)) => {
            items.iter().for_each(|item| value(out, field.number, field.kind, item));
        }
        (Shape::Map, Value::Object(entries)) => {
            for (key, item) in entries {
                let mut entry = Writer::default();
                entry.bytes(1, key.as_bytes());
                value(&mut entry, 2, field.kind, item);
                out.bytes(field.number, &entry.0);
            }
        }
        _ => {}
    }
}

fn value(out: &mut Writer, number: u32, kind: FieldType, json: &Value) {
    let mut inner = Writer::default();
    let integer = || json.as_i64().unwrap_or_default().cast_unsigned();
    match (kind, json) {
        (FieldType::Bool, Value::Bool(flag)) => return out.varint(number, (*flag).into()),
        (FieldType::Integer, Value::Number(_)) => return out.varint(number, integer()),
        (FieldType::Double, Value::Number(double)) => {
            return out.fixed64(number, double.as_f64().unwrap_or_default().to_bits());
        }
        (FieldType::Text, Value::String(text)) => return out.bytes(number, text.as_bytes()),
        (FieldType::Bytes, Value::String(text)) => {
            inner.0 = STANDARD.decode(text).unwrap_or_default();
        }
        (FieldType::Time | FieldType::MicroTime, Value::String(text)) => inner = time(text),
        (FieldType::Quantity, Value::String(text)) => inner.bytes(1, text.as_bytes()),
        (FieldType::Quantity, Value::Number(_)) | (FieldType::Json, _) => {
            inner.bytes(1, json.to_string().as_bytes());
        }
        (FieldType::IntOrString, Value::Number(_)) => inner.varint(2, integer()),
        (FieldType::IntOrString, Value::String(text)) => {
            inner.varint(1, 1);
            inner.bytes(3, text.as_bytes());
        }
        (FieldType::Texts, Value::Array(items)) => {
            items.iter().for_each(|item| value(&mut inner, 1, FieldType::Text, item));
        }
        (FieldType::Message(id), _) => inner = message(id.get(), json),
        _ => return,
    }
    out.bytes(number, &inner.0);
}

fn time(text: &str) -> Writer {
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    let digits = fraction.chars().map_while(|digit| digit.to_digit(10)).chain(std::iter::repeat(0));
    let mut out = Writer::default();
    out.varint(1, timestamp::parse(text).unwrap_or_default().cast_unsigned());
    out.varint(2, digits.take(9).fold(0, |nanos, digit| nanos * 10 + u64::from(digit)));
    out
}
