//! Converts the value of a mutation to JSON: an apply configuration, or the operations of a JSON patch.

use super::{Key, Value};
use crate::error::{Error, Result};
use crate::library::conversions::to_text;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Number, Value as Json};

/// The highest [`Value::weight`] of a patch. Values share their parts, so a cheap one can stand for any amount of JSON.
const MAX_BYTES: u64 = 8 << 20;
/// The most levels of a patch: as many as the JSON parser accepts.
const MAX_LEVELS: usize = 128;

impl Value {
    /// The JSON of an `Object{…}`, or of a list of `JSONPatch{…}`.
    ///
    /// # Errors
    /// It is too large or too deep, contains a value that JSON does not have, or has a part whose type is not named
    /// after the path of its field.
    pub fn to_patch(&self) -> Result<Json, Error> {
        if self.weight() > MAX_BYTES {
            return Err(Error::failed(format!("a patch may take at most {MAX_BYTES} bytes")));
        }
        if self.depth() > MAX_LEVELS {
            return Err(Error::failed(format!("a patch may have at most {MAX_LEVELS} levels")));
        }
        check_root(self)?;
        for operation in self.items().unwrap_or_default() {
            if let Self::Map(fields) = operation {
                fields.entries.values().try_for_each(check_root)?;
            }
        }
        to_json(self)
    }
}

/// The outermost message may have any type.
fn check_root(value: &Value) -> Result<()> {
    let Value::Map(map) = value else { return Ok(()) };
    map.message.as_deref().map_or(Ok(()), |name| check_names(value, name))
}

/// Checks the types of the messages in the field with this path. Lists and maps add nothing to a path.
fn check_names(value: &Value, path: &str) -> Result<()> {
    let map = match value {
        Value::List(list) => return list.items.iter().try_for_each(|it| check_names(it, path)),
        Value::Map(map) => map,
        _ => return Ok(()),
    };
    match map.message.as_deref() {
        None => map.entries.values().try_for_each(|it| check_names(it, path)),
        Some(name) if name == path => map
            .entries
            .iter()
            .try_for_each(|(field, it)| check_names(it, &format!("{path}.{}", field_name(field)?))),
        Some(name) => Err(Error::failed(format!(
            "type mismatch: unexpected type name {name:?}, expected {path:?}, which matches field name path from \
             root Object type"
        ))),
    }
}

fn field_name(key: &Key) -> Result<&str> {
    let Key::String(name) = key else {
        let found = key.value().type_name();
        return Err(Error::failed(format!("a map key is of type {found}, not string")));
    };
    Ok(&**name)
}

fn to_json(value: &Value) -> Result<Json> {
    let unfit = || Error::failed(format!("a {} cannot be converted to JSON", value.type_name()));
    Ok(match value {
        Value::Null | Value::Optional(None) => Json::Null,
        Value::Optional(Some(inner)) => to_json(inner)?,
        Value::Bool(flag) => Json::Bool(*flag),
        Value::Int(number) => Json::from(*number),
        Value::Uint(number) => Json::from(*number),
        Value::Double(number) => match value.whole().and_then(|it| i64::try_from(it).ok()) {
            Some(whole) => Json::from(whole),
            None => Json::Number(Number::from_f64(*number).ok_or_else(unfit)?),
        },
        Value::Bytes(bytes) => Json::String(STANDARD.encode(bytes)),
        Value::String(_) | Value::Duration(_) | Value::Timestamp(_) => {
            Json::String(to_text(value)?)
        }
        Value::List(list) => Json::Array(list.items.iter().map(to_json).collect::<Result<_>>()?),
        Value::Map(map) => {
            let mut fields = serde_json::Map::new();
            for (key, inner) in &map.entries {
                fields.insert(field_name(key)?.to_owned(), to_json(inner)?);
            }
            Json::Object(fields)
        }
        Value::Type(_) | Value::Opaque(_) => return Err(unfit()),
    })
}
