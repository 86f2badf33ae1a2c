//! Finds the fields that occur twice in an object of a JSON text. Parsers keep the last one without a word.

use crate::protocol::json_cursor::string_length;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt::{self, Write};

/// The most fields that are reported.
const MAX_FOUND: usize = 100;
/// The most characters of a path that are reported.
const MAX_PATH: usize = 1024;

/// A message for each duplicate field in the text from which a value was parsed.
pub(super) fn find(json: &[u8], parsed: &Value) -> Vec<String> {
    if colons(json) == fields(parsed) { Vec::new() } else { among(json, &[]) }
}

/// The number of colons outside of strings, each of which follows the name of a field.
fn colons(json: &[u8]) -> usize {
    let mut count = 0;
    let mut at = 0;
    while let Some(byte) = json.get(at) {
        count += usize::from(*byte == b':');
        at += if *byte == b'"' { string_length(&json[at..]).unwrap_or(json.len()) } else { 1 };
    }
    count
}

fn fields(value: &Value) -> usize {
    match value {
        Value::Object(all) => all.values().map(|it| 1 + fields(it)).sum(),
        Value::Array(items) => items.iter().map(fields).sum(),
        _ => 0,
    }
}

/// Like [`find`], with a message for each of the paths of unknown fields in between, in the order of the text.
pub(crate) fn among(json: &[u8], unknown: &[String]) -> Vec<String> {
    let mut scan = Scan { unknown: unknown.iter().cloned().collect(), ..Scan::default() };
    drop((&mut scan).deserialize(&mut serde_json::Deserializer::from_slice(json)));
    scan.found
}

#[derive(Default)]
struct Scan {
    path: String,
    unknown: BTreeSet<String>,
    found: Vec<String>,
}

impl<'de> DeserializeSeed<'de> for &mut Scan {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_any(self)
    }
}

macro_rules! skip {
    ($($visit:ident $type:ty),*) => { $(
        fn $visit<E: Error>(self, _: $type) -> Result<(), E> {
            Ok(())
        }
    )* };
}

impl<'de> Visitor<'de> for &mut Scan {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    skip!(visit_bool bool, visit_i64 i64, visit_u64 u64, visit_f64 f64, visit_str &str);

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let length = self.path.len();
        for index in 0_usize.. {
            write!(self.path, "[{index}]").map_err(A::Error::custom)?;
            let item = items.next_element_seed(&mut *self)?;
            self.path.truncate(length);
            if item.is_none() {
                break;
            }
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        let (length, mut seen) = (self.path.len(), BTreeSet::new());
        while let Some(name) = fields.next_key::<String>()? {
            self.path.extend([if length == 0 { "" } else { "." }, name.as_str()]);
            if self.path.len() <= MAX_PATH && self.unknown.remove(&self.path) {
                self.found.push(format!("unknown field {:?}", self.path));
            }
            if !seen.insert(name) && self.found.len() < MAX_FOUND {
                let path: String = self.path.chars().take(MAX_PATH).collect();
                self.found.push(format!("duplicate field {path:?}"));
            }
            fields.next_value_seed(&mut *self)?;
            self.path.truncate(length);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn duplicates_are_named_by_their_path() {
        let json =
            br#"{"a": [1, {"b": null, "c": 0.5, "\u0062": "x\":\\"}], "d": {"a": true}, "a": -1}"#;
        assert_eq!(
            super::find(json, &serde_json::from_slice(json).unwrap()),
            [r#"duplicate field "a[1].b""#, r#"duplicate field "a""#]
        );
        assert_eq!(super::among(json, &["d.a".to_owned()])[1], r#"unknown field "d.a""#);
    }
}
