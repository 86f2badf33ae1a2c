//! Walks through an object beside its type. Only values that change cause allocations.

use super::quantity;
use super::table::{Field, FieldType, Message, Presence, Shape};
use crate::schema::drop_nulls;
use crate::{FieldError, FieldReason, field, timestamp};
use quorate_types::Quantity;
use serde_json::{Map, Value};

/// The most unreadable values that are reported.
const MAX_FAULTS: usize = 100;

/// How far an object is converted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pass {
    /// As it is before defaults, some of which tell an empty list from a missing one. Nothing is added.
    Read,
    /// As it is stored.
    Complete,
}

/// One step of a path.
enum Step {
    Field(String),
    Item(usize),
}

pub(super) struct Walk {
    pass: Pass,
    /// Within a union, such as `items` of a schema, Kubernetes drops unknown fields without a word.
    is_in_union: bool,
    /// The messages, with their paths from the inside out: these are added on the way back.
    faults: Vec<(Vec<Step>, String)>,
}

impl Walk {
    pub(super) fn new(pass: Pass) -> Self {
        Self { pass, is_in_union: false, faults: Vec::new() }
    }

    pub(super) fn faults(self) -> Vec<FieldError> {
        let fault = |(steps, message): (Vec<Step>, String)| {
            let path = steps.iter().rev().fold(String::new(), |path, step| match step {
                Step::Field(name) => field::child(&path, name),
                Step::Item(index) => field::item(&path, *index),
            });
            FieldError::new(path, FieldReason::Type, message)
        };
        self.faults.into_iter().map(fault).collect()
    }

    /// The top level of an object, whose metadata is typed and kept elsewhere.
    pub(super) fn body(&mut self, message: &Message, fields: &mut Map<String, Value>) {
        self.fields(message, fields, "metadata");
        let is_bare = |spec: &Value| spec.as_object().is_some_and(Map::is_empty);
        if self.pass == Pass::Read && fields.get("spec").is_some_and(is_bare) {
            // An application's own type for a kind such as Namespace need not have the spec that was added.
            fields.remove("spec");
        }
    }

    fn fields(&mut self, message: &Message, fields: &mut Map<String, Value>, except: &str) {
        fields.retain(|name, value| match message.member(name) {
            _ if name == except => true,
            Some(field) => {
                let known = self.faults.len();
                self.values(field, value);
                self.within(known, || Step::Field(name.clone()));
                self.keeps(field, value)
            }
            None if self.is_in_union => false,
            None => {
                drop_nulls(value);
                !value.is_null()
            }
        });
        if message.name == "meta.v1.Condition"
            && let time @ Value::Null = fields.entry("lastTransitionTime").or_insert(Value::Null)
        {
            // Go writes its zero time as null. Rust clients require a time here, and could not list the object.
            *time = timestamp::ZERO.into();
        }
        if self.pass == Pass::Read {
            return;
        }
        for field in message.constant.iter().filter(|field| field.name != except) {
            if !fields.contains_key(field.name) {
                let mut value = zero(field);
                self.values(field, &mut value);
                fields.insert(field.name.to_owned(), value);
            }
        }
    }

    fn keeps(&self, field: &Field, value: &Value) -> bool {
        let is_complete = self.pass == Pass::Complete;
        match (field.shape, value) {
            (_, Value::Null) => is_complete && field.presence == Presence::Nullable,
            (Shape::List, Value::Array(items)) => !(is_complete && items.is_empty()),
            (Shape::Map, Value::Object(entries)) => !(is_complete && entries.is_empty()),
            _ => !field.omits(value),
        }
    }

    pub(super) fn values(&mut self, field: &Field, value: &mut Value) {
        match (field.shape, value) {
            (Shape::One, value) => self.value(field.kind, value),
            (Shape::List, Value::Array(items)) => {
                for (index, item) in items.iter_mut().enumerate() {
                    let known = self.faults.len();
                    self.value(field.kind, item);
                    self.within(known, || Step::Item(index));
                }
            }
            (Shape::Map, Value::Object(entries)) => entries.retain(|key, value| {
                let known = self.faults.len();
                self.value(field.kind, value);
                self.within(known, || Step::Field(key.clone()));
                !value.is_null()
            }),
            _ => {}
        }
    }

    fn value(&mut self, kind: FieldType, value: &mut Value) {
        match (kind, &mut *value) {
            (FieldType::Message(id), _) if id.get().is_union => {
                if let Some(variant) = id.get().variant(value) {
                    let was_in_union = std::mem::replace(&mut self.is_in_union, true);
                    self.values(variant, value);
                    self.is_in_union = was_in_union;
                }
            }
            (FieldType::Message(id), Value::Object(fields)) => self.fields(id.get(), fields, ""),
            (FieldType::Quantity, Value::String(text)) => self.quantity(text),
            (FieldType::Quantity, Value::Number(number)) => {
                let mut text = number.to_string();
                self.quantity(&mut text);
                *value = Value::String(text);
            }
            (FieldType::Time, Value::String(text)) => self.time(text, 0),
            (FieldType::MicroTime, Value::String(text)) => self.time(text, 6),
            (FieldType::Bytes, Value::String(text)) => base64(text),
            _ => {}
        }
    }

    fn quantity(&mut self, text: &mut String) {
        if quantity::respell(text).is_some() || self.faults.len() >= MAX_FAULTS {
            return;
        }
        let error = text.parse::<Quantity>().err();
        let message =
            error.map_or_else(|| "is not a quantity: too large".to_owned(), |it| it.to_string());
        self.faults.push((Vec::new(), message));
    }

    /// Times are in UTC and have exactly so many `digits` of a fraction. One of that form is left to decoding, which is
    /// faster.
    fn time(&mut self, text: &mut String, digits: usize) {
        let has_form = match text.as_bytes().get(19..) {
            Some([b'Z']) => digits == 0,
            Some([b'.', fraction @ .., b'Z']) => fraction.len() == digits,
            _ => false,
        };
        if has_form && timestamp::is_spelled_for_go(text) {
            return;
        }
        match timestamp::respell(text, digits) {
            Some(spelled) => *text = spelled,
            None if self.faults.len() < MAX_FAULTS => {
                let message = format!("{text:?} is not a time such as 2026-01-02T15:04:05Z");
                self.faults.push((Vec::new(), message));
            }
            None => {}
        }
    }

    /// Extends the paths of the faults that are not among the first `known`.
    fn within(&mut self, known: usize, step: impl Fn() -> Step) {
        self.faults[known..].iter_mut().for_each(|(steps, _)| steps.push(step()));
    }
}

/// The value of a field that is always present and was not given.
fn zero(field: &Field) -> Value {
    match field.kind {
        _ if field.presence == Presence::Nullable => Value::Null,
        FieldType::Bool => false.into(),
        FieldType::Integer | FieldType::Double | FieldType::IntOrString => 0.into(),
        FieldType::Quantity => "0".into(),
        FieldType::Message(_) => Map::new().into(),
        _ => "".into(),
    }
}

/// Go reads base64 with line breaks, as `base64` prints it, and ignores the spare bits before the padding.
fn base64(text: &mut String) {
    const ALPHABET: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    if text.contains('\n') || text.contains('\r') {
        text.retain(|c| c != '\n' && c != '\r');
    }
    let data = text.trim_end_matches('=');
    let spare = match text.len() - data.len() {
        1 => 0b11,
        2 => 0b1111,
        _ => return,
    };
    if let Some(last) = data.chars().last().and_then(|c| ALPHABET.find(c)) {
        let (end, clean) = (data.len(), last & !spare);
        text.replace_range(end - 1..end, &ALPHABET[clean..=clean]);
    }
}
