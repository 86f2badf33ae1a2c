//! The OpenAPI v2 document in protobuf format, which older versions of kubectl read.
//!
//! The messages are those of `OpenAPIv2.proto` of the project gnostic, as far as they are needed. They are
//! described by tables, which map each field of the JSON document to its message.
//!
//! Some fields lie within messages that contain nothing else; a field's path leads through these. If several
//! such messages follow each other, readers merge them, as the protobuf specification requires.

use crate::protocol::protobuf::Writer;
use serde_json::Value;

/// A message: its fields, and the number of the field for extensions (`x-…`).
struct Message {
    fields: &'static [Field],
    extensions: u32,
}

/// Name in JSON, the field numbers from the outermost message inwards, and the type.
type Field = (&'static str, &'static [u32], FieldType);

enum FieldType {
    Text,
    Bool,
    Integer,
    Double,
    /// Any value, as YAML text.
    Yaml,
    /// A list, each item as YAML text.
    Yamls,
    Message(&'static Message),
    /// The entries of an object, with their names; the numbers lead from the value to the message.
    Named(&'static [u32], &'static Message),
    /// A parameter: its message depends on its location (`in`).
    Parameter,
}

static DOCUMENT: Message = Message {
    fields: &[
        ("swagger", &[1], FieldType::Text),
        ("info", &[2], FieldType::Message(&INFO)),
        ("paths", &[8, 2], FieldType::Named(&[], &PATH)),
        ("definitions", &[9, 1], FieldType::Named(&[], &SCHEMA)),
    ],
    extensions: 16,
};

static INFO: Message = Message {
    fields: &[("title", &[1], FieldType::Text), ("version", &[2], FieldType::Text)],
    extensions: 7,
};

static PATH: Message = Message {
    fields: &[
        ("get", &[2], FieldType::Message(&OPERATION)),
        ("put", &[3], FieldType::Message(&OPERATION)),
        ("post", &[4], FieldType::Message(&OPERATION)),
        ("delete", &[5], FieldType::Message(&OPERATION)),
        ("patch", &[8], FieldType::Message(&OPERATION)),
        ("parameters", &[9, 1], FieldType::Parameter),
    ],
    extensions: 10,
};

static OPERATION: Message = Message {
    fields: &[
        ("description", &[3], FieldType::Text),
        ("produces", &[6], FieldType::Text),
        ("consumes", &[7], FieldType::Text),
        ("parameters", &[8, 1], FieldType::Parameter),
        ("responses", &[9, 1], FieldType::Named(&[1], &RESPONSE)),
    ],
    extensions: 13,
};

static RESPONSE: Message = Message {
    fields: &[
        ("description", &[1], FieldType::Text),
        ("schema", &[2, 1], FieldType::Message(&SCHEMA)),
    ],
    extensions: 5,
};

static BODY: Message = Message {
    fields: &[
        ("name", &[2], FieldType::Text),
        ("in", &[3], FieldType::Text),
        ("required", &[4], FieldType::Bool),
        ("schema", &[5], FieldType::Message(&SCHEMA)),
    ],
    extensions: 6,
};

static QUERY: Message = Message {
    fields: &[
        ("required", &[1], FieldType::Bool),
        ("in", &[2], FieldType::Text),
        ("name", &[4], FieldType::Text),
        ("type", &[6], FieldType::Text),
        ("uniqueItems", &[20], FieldType::Bool),
    ],
    extensions: 23,
};

/// Like [`QUERY`], but numbers from `type` on are lower by one.
static PATH_PARAMETER: Message = Message {
    fields: &[
        ("required", &[1], FieldType::Bool),
        ("in", &[2], FieldType::Text),
        ("name", &[4], FieldType::Text),
        ("type", &[5], FieldType::Text),
        ("uniqueItems", &[19], FieldType::Bool),
    ],
    extensions: 22,
};

static SCHEMA: Message = Message {
    fields: &[
        ("$ref", &[1], FieldType::Text),
        ("format", &[2], FieldType::Text),
        ("title", &[3], FieldType::Text),
        ("description", &[4], FieldType::Text),
        ("default", &[5], FieldType::Yaml),
        ("multipleOf", &[6], FieldType::Double),
        ("maximum", &[7], FieldType::Double),
        ("exclusiveMaximum", &[8], FieldType::Bool),
        ("minimum", &[9], FieldType::Double),
        ("exclusiveMinimum", &[10], FieldType::Bool),
        ("maxLength", &[11], FieldType::Integer),
        ("minLength", &[12], FieldType::Integer),
        ("pattern", &[13], FieldType::Text),
        ("maxItems", &[14], FieldType::Integer),
        ("minItems", &[15], FieldType::Integer),
        ("uniqueItems", &[16], FieldType::Bool),
        ("maxProperties", &[17], FieldType::Integer),
        ("minProperties", &[18], FieldType::Integer),
        ("required", &[19], FieldType::Text),
        ("enum", &[20], FieldType::Yamls),
        ("additionalProperties", &[21, 1], FieldType::Message(&SCHEMA)),
        ("additionalProperties", &[21, 2], FieldType::Bool),
        ("type", &[22, 1], FieldType::Text),
        ("items", &[23, 1], FieldType::Message(&SCHEMA)),
        ("properties", &[25, 1], FieldType::Named(&[], &SCHEMA)),
    ],
    extensions: 31,
};

/// Encodes a document.
pub(crate) fn encode(document: &Value) -> Vec<u8> {
    message(&DOCUMENT, document)
}

fn message(shape: &Message, value: &Value) -> Vec<u8> {
    let mut out = Writer::default();
    for (name, place, kind) in shape.fields {
        if let Some(value) = value.get(*name) {
            field(&mut out, place, kind, value);
        }
    }
    for (name, value) in value.as_object().into_iter().flatten() {
        if name.starts_with("x-") {
            out.bytes(shape.extensions, &named(name, &any(value)));
        }
    }
    out.0
}

/// Writes a value, or each item of a list. Values of another type are left out.
fn field(out: &mut Writer, place: &[u32], kind: &FieldType, value: &Value) {
    if let (Value::Array(items), false) = (value, matches!(kind, FieldType::Yaml)) {
        return items.iter().for_each(|item| one(out, place, kind, item));
    }
    one(out, place, kind, value);
}

fn one(out: &mut Writer, place: &[u32], kind: &FieldType, value: &Value) {
    match (kind, value) {
        (FieldType::Text, Value::String(text)) => within(out, place, text.as_bytes()),
        (FieldType::Bool, Value::Bool(value)) => {
            number(out, place, Writer::varint, u64::from(*value));
        }
        (FieldType::Integer, Value::Number(value)) => {
            number(out, place, Writer::varint, value.as_u64().unwrap_or(0));
        }
        (FieldType::Double, Value::Number(value)) => {
            number(out, place, Writer::fixed64, value.as_f64().unwrap_or(0.0).to_bits());
        }
        (FieldType::Yaml | FieldType::Yamls, value) => within(out, place, &any(value)),
        (FieldType::Message(shape), Value::Object(_)) => within(out, place, &message(shape, value)),
        (FieldType::Named(inner, shape), Value::Object(fields)) => {
            for (name, value) in fields {
                let content = wrapped(inner, message(shape, value));
                within(out, place, &named(name, &content));
            }
        }
        (FieldType::Parameter, Value::Object(_)) => {
            let (inner, shape): (&[u32], _) = match value["in"].as_str() {
                Some("body") => (&[1], &BODY),
                Some("path") => (&[2, 4], &PATH_PARAMETER),
                _ => (&[2, 3], &QUERY),
            };
            within(out, place, &wrapped(inner, message(shape, value)));
        }
        _ => {}
    }
}

/// A value as YAML text.
fn any(value: &Value) -> Vec<u8> {
    let mut out = Writer::default();
    out.bytes(2, &crate::protocol::yaml::from_json(value.to_string().as_bytes()));
    out.0
}

fn named(name: &str, value: &[u8]) -> Vec<u8> {
    let mut out = Writer::default();
    out.bytes(1, name.as_bytes());
    out.bytes(2, value);
    out.0
}

/// Wraps contents in messages that contain nothing else.
fn wrapped(place: &[u32], content: Vec<u8>) -> Vec<u8> {
    place.iter().rev().fold(content, |content, number| {
        let mut out = Writer::default();
        out.bytes(*number, &content);
        out.0
    })
}

fn within(out: &mut Writer, place: &[u32], content: &[u8]) {
    if let Some((first, rest)) = place.split_first() {
        out.bytes(*first, &wrapped(rest, content.to_vec()));
    }
}

fn number(out: &mut Writer, place: &[u32], write: fn(&mut Writer, u32, u64), value: u64) {
    let Some((last, outer)) = place.split_last() else { return };
    let mut own = Writer::default();
    write(&mut own, *last, value);
    out.0.extend(wrapped(outer, own.0));
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn messages_are_as_the_wire_format_has_them() {
        assert_eq!(message(&SCHEMA, &json!({ "minLength": 300 })), [0x60, 0xac, 0x02]);
        let schema = json!({ "type": "string", "minLength": 1 });
        // Field 12 as a number, then field 22 as a message whose field 1 is a text.
        let expected = [&[0x60, 1][..], &[0xb2, 1, 8, 0x0a, 6], b"string"].concat();
        assert_eq!(message(&SCHEMA, &schema), expected);
        let open = json!({ "additionalProperties": true });
        assert_eq!(message(&SCHEMA, &open), [0xaa, 1, 2, 0x10, 1]);
        let extended = json!({ "x-a": [1] });
        let expected =
            [&[0xfa, 1, 13, 0x0a, 3][..], b"x-a", &[0x12, 6, 0x12, 4], b"- 1\n"].concat();
        assert_eq!(message(&SCHEMA, &extended), expected);
    }
}
