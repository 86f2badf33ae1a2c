//! Encodes JSON as messages, in one pass over its text. Fields that a message does not have, and values of another
//! type, are left out. Fields come in the order of the JSON, which protobuf allows.
//!
//! The functions return `None` if the JSON is malformed. They recurse as deep as it is nested, so it has to be that of
//! an object that was accepted.

use super::wire::Writer;
use crate::protocol::json_cursor::Cursor;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_resources::canonical::table::{Field, FieldType, Message, Presence, Shape};
use quorate_resources::timestamp;
use serde_json::{Map, Value};
use std::str::FromStr;

/// The fields of a message.
pub(super) fn message(message: &Message, json: &[u8]) -> Option<Vec<u8>> {
    let mut out = Writer(Vec::with_capacity(json.len()));
    fields(&mut out, message, &mut Cursor(json))?;
    Some(out.0)
}

fn fields(out: &mut Writer, message: &Message, json: &mut Cursor<'_>) -> Option<()> {
    let first = json.peek()?;
    if message.is_union {
        return variant(out, message, json);
    }
    if first != b'{' {
        return skip(json);
    }
    json.members(|name, json| member(out, message, name, json))
}

fn variant(out: &mut Writer, message: &Message, json: &mut Cursor<'_>) -> Option<()> {
    let alike = match json.peek()? {
        b'{' => Value::Object(Map::new()),
        b'[' => Value::Array(Vec::new()),
        b't' | b'f' => Value::Bool(true),
        _ => Value::Null,
    };
    // A schema in place of a boolean allows what it describes.
    if alike.is_object()
        && let Some(allows) = message.member("allows")
    {
        out.varint(allows.number, 1);
    }
    match message.variant(&alike) {
        Some(field) => values(out, field, json),
        None => skip(json),
    }
}

/// An inlined message is written once for each of its members. Readers merge these.
fn member(out: &mut Writer, message: &Message, name: &[u8], json: &mut Cursor<'_>) -> Option<()> {
    for field in &message.fields {
        match (field.presence, field.kind) {
            (Presence::Inline, FieldType::Message(id)) if has_member(id.get(), name) => {
                return out.nested(field.number, |out| member(out, id.get(), name, json));
            }
            _ if field.name.as_bytes() == name => return values(out, field, json),
            _ => {}
        }
    }
    skip(json)
}

fn has_member(message: &Message, name: &[u8]) -> bool {
    str::from_utf8(name).is_ok_and(|name| message.member(name).is_some())
}

fn values(out: &mut Writer, field: &Field, json: &mut Cursor<'_>) -> Option<()> {
    match (field.shape, json.peek()?) {
        (Shape::One, first) if first != b'n' => value(out, field.number, field.kind, json),
        (Shape::List, b'[') => json.items(|json| value(out, field.number, field.kind, json)),
        (Shape::Map, b'{') => json.members(|key, json| {
            out.nested(field.number, |entry| {
                entry.bytes(1, key);
                value(entry, 2, field.kind, json)
            })
        }),
        _ => skip(json),
    }
}

fn value(out: &mut Writer, number: u32, kind: FieldType, json: &mut Cursor<'_>) -> Option<()> {
    match (kind, json.peek()?) {
        (FieldType::Message(id), _) => out.nested(number, |out| fields(out, id.get(), json)),
        (FieldType::Texts, b'[') => {
            out.nested(number, |out| json.items(|json| value(out, 1, FieldType::Text, json)))
        }
        (FieldType::Json, _) | (FieldType::Quantity, b'-' | b'0'..=b'9') => {
            wrapped(out, number, json.raw()?)
        }
        (_, b'"') => text(out, number, kind, &json.text()?),
        _ => scalar(out, number, kind, json.raw()?),
    }
}

fn text(out: &mut Writer, number: u32, kind: FieldType, text: &[u8]) -> Option<()> {
    match kind {
        FieldType::Text => out.bytes(number, text),
        FieldType::Bytes => out.bytes(number, &STANDARD.decode(text).unwrap_or_default()),
        FieldType::Quantity => wrapped(out, number, text)?,
        FieldType::Time | FieldType::MicroTime => {
            out.nested(number, |out| str::from_utf8(text).ok().map(|text| time(out, text)))?;
        }
        FieldType::IntOrString => out.nested(number, |out| {
            out.varint(1, 1);
            out.bytes(3, text);
            Some(())
        })?,
        _ => {}
    }
    Some(())
}

fn scalar(out: &mut Writer, number: u32, kind: FieldType, raw: &[u8]) -> Option<()> {
    let integer = || parsed::<i64>(raw).cast_unsigned();
    match (kind, raw.first()?) {
        (FieldType::Bool, first @ (b't' | b'f')) => out.varint(number, (*first == b't').into()),
        (FieldType::Integer, b'-' | b'0'..=b'9') => out.varint(number, integer()),
        (FieldType::Double, b'-' | b'0'..=b'9') => {
            out.fixed64(number, parsed::<f64>(raw).to_bits());
        }
        (FieldType::IntOrString, b'-' | b'0'..=b'9') => out.nested(number, |out| {
            out.varint(2, integer());
            Some(())
        })?,
        _ => {}
    }
    Some(())
}

/// A message whose only field has these bytes.
fn wrapped(out: &mut Writer, number: u32, bytes: &[u8]) -> Option<()> {
    out.nested(number, |out| {
        out.bytes(1, bytes);
        Some(())
    })
}

fn time(out: &mut Writer, text: &str) {
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    let digits = fraction.chars().map_while(|digit| digit.to_digit(10)).chain(std::iter::repeat(0));
    out.varint(1, timestamp::parse(text).unwrap_or_default().cast_unsigned());
    out.varint(2, digits.take(9).fold(0, |nanos, digit| nanos * 10 + u64::from(digit)));
}

fn parsed<T: FromStr + Default>(number: &[u8]) -> T {
    str::from_utf8(number).ok().and_then(|text| text.parse().ok()).unwrap_or_default()
}

fn skip(json: &mut Cursor<'_>) -> Option<()> {
    json.raw().map(drop)
}
