//! Turns the keys and rows of a declared table into JSON and back, by the application's types.

use super::{Keyspace, Table};
use crate::keys::Keys;
use bytes::Bytes;
use quorate_codec::{Key, tagged};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// A table with one of its types. A migration may declare another one for the same table.
pub(crate) struct JsonTable {
    pub(crate) name: &'static str,
    pub(crate) rows: Keyspace,
    codec: Box<dyn Codec>,
}

/// Each error is a reason.
trait Codec: Send + Sync {
    fn show_key(&self, rows: &Keyspace, stored: &[u8]) -> Result<String, String>;
    fn parse_key(&self, rows: &Keyspace, json: &str) -> Result<Bytes, String>;
    fn show_row(&self, stored: &[u8]) -> Result<String, String>;
    fn parse_row(&self, json: &str) -> Result<Vec<u8>, String>;
    fn unknown_fields(&self, stored: &[u8], removed: &[&str]) -> Vec<String>;
    /// Whether the row is the same after it has been shown and parsed.
    fn survives_json(&self, stored: &[u8]) -> bool;
}

impl JsonTable {
    pub(crate) fn new<K: Key, V: Serialize + DeserializeOwned + 'static>(
        keys: &Keys,
        table: Table<K, V>,
    ) -> Self {
        Self { name: table.name(), rows: table.keyspace(keys), codec: Box::new(table) }
    }

    pub(crate) fn show_key(&self, stored: &[u8]) -> Result<String, String> {
        self.codec.show_key(&self.rows, stored)
    }

    /// The store's key. A string needs no quotes, and a tuple may have the parentheses with which messages show it.
    pub(crate) fn parse_key(&self, text: &str) -> Result<Bytes, String> {
        let parse = |json: &str| self.codec.parse_key(&self.rows, json);
        let fields = text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
        parse(text).or_else(|reason| {
            let tuple = fields.and_then(|fields| parse(&format!("[{fields}]")).ok());
            tuple.or_else(|| parse(&Value::from(text).to_string()).ok()).ok_or(reason)
        })
    }

    pub(crate) fn show_row(&self, stored: &[u8]) -> Result<String, String> {
        self.codec.show_row(stored)
    }

    /// Whether the stored row has nothing that this type leaves out.
    pub(crate) fn is_exact(&self, stored: &[u8]) -> bool {
        let Ok(shown) = self.show_row(stored) else { return false };
        let as_stored = tagged_or_plain(self.name, stored);
        as_stored.zip(serde_json::from_str(&shown).ok()).is_none_or(
            |(stored, shown): (Value, Value)| {
                omissions(&stored, &shown).iter().all(|it| is_empty(it.value))
            },
        )
    }

    /// See [`Table::unknown_fields`].
    pub(crate) fn unknown_fields(&self, stored: &[u8], removed: &[&str]) -> Vec<String> {
        self.codec.unknown_fields(stored, removed)
    }

    /// The row that replaces `old`. It fails if that would lose something which the operator was not shown.
    pub(crate) fn parse_row(
        &self,
        json: &str,
        old: &[u8],
        removed: &[&str],
    ) -> Result<Vec<u8>, String> {
        let new = self.codec.parse_row(json)?;
        let given: Value = serde_json::from_str(json).map_err(text)?;
        let taken = serde_json::from_str(&self.show_row(&new)?).map_err(text)?;
        let mut tried = BTreeSet::new();
        for omitted in omissions(&given, &taken) {
            if tried.insert((omitted.name, omitted.context))
                && self.ignores(&given, &omitted.pointer)
            {
                return Err(format!("its type has no field `{}`", omitted.name));
            }
        }
        if let Some(field) = self.unknown_fields(old, removed).first() {
            return Err(format!(
                "the stored row has the field `{field}`, which this release does not know and would drop"
            ));
        }
        if !self.codec.survives_json(old) {
            return Err("the stored row has a value that JSON cannot show, such as a number that is not finite".to_owned());
        }
        Ok(new)
    }

    /// Whether the type skips a field of a row. It may also leave out a field that it reads, such as an empty one or an
    /// alias, but then it refuses or keeps a value of no usual type there.
    fn ignores(&self, row: &Value, pointer: &str) -> bool {
        let mut row = row.clone();
        if let Some(value) = row.pointer_mut(pointer) {
            *value = json!([{ "": [] }]);
        }
        let shown = self.codec.parse_row(&row.to_string()).and_then(|row| self.show_row(&row));
        let taken = shown.and_then(|json| serde_json::from_str::<Value>(&json).map_err(text));
        taken.is_ok_and(|taken| taken.pointer(pointer).is_none())
    }

    /// A row that its type cannot decode, as far as JSON can hold it.
    pub(crate) fn show_untyped(&self, stored: &[u8]) -> Option<String> {
        tagged_or_plain(self.name, stored).map(|value| value.to_string())
    }
}

impl<K: Key, V: Serialize + DeserializeOwned + 'static> Codec for Table<K, V> {
    fn show_key(&self, rows: &Keyspace, stored: &[u8]) -> Result<String, String> {
        serde_json::to_string(&rows.decode::<K>(stored).map_err(|it| it.text())?).map_err(text)
    }

    fn parse_key(&self, rows: &Keyspace, json: &str) -> Result<Bytes, String> {
        rows.encode(&serde_json::from_str::<K>(json).map_err(text)?).map_err(|it| it.text())
    }

    fn show_row(&self, stored: &[u8]) -> Result<String, String> {
        serde_json::to_string(&self.decode(stored).map_err(text)?).map_err(text)
    }

    fn parse_row(&self, json: &str) -> Result<Vec<u8>, String> {
        let encode = if self.is_map() { tagged::to_vec } else { quorate_codec::to_vec };
        encode(&serde_json::from_str::<V>(json).map_err(text)?).map_err(text)
    }

    fn unknown_fields(&self, stored: &[u8], removed: &[&str]) -> Vec<String> {
        Table::unknown_fields(*self, stored, removed)
    }

    /// A row that cannot be decoded or shown at all is there to be replaced.
    fn survives_json(&self, stored: &[u8]) -> bool {
        let Ok(row) = self.decode(stored) else { return true };
        serde_json::to_vec(&row).is_err() || quorate_codec::json::to_vec(&row).is_ok()
    }
}

fn tagged_or_plain(table: &str, stored: &[u8]) -> Option<Value> {
    if table.is_empty() {
        return tagged::from_slice(stored).ok();
    }
    quorate_codec::from_slice(stored).ok()
}

/// A field that a type has not written again after reading it.
struct Omission<'a> {
    name: &'a str,
    value: &'a Value,
    /// As in RFC 6901.
    pointer: String,
    /// The path of its object without positions in lists, and the fields that this object has kept. The items of a list
    /// that agree in this count as one type.
    context: String,
}

/// The fields of `given` that `taken` lacks, as after a typing error.
fn omissions<'a>(given: &'a Value, taken: &Value) -> Vec<Omission<'a>> {
    let mut found = Vec::new();
    let mut pending = vec![(given, taken, String::new(), String::new())];
    while let Some((given, taken, pointer, path)) = pending.pop() {
        match (given, taken) {
            (Value::Object(given), Value::Object(taken)) => {
                for (name, value) in given {
                    let pointer =
                        format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"));
                    if let Some(other) = taken.get(name) {
                        pending.push((value, other, pointer, format!("{path}/{name}")));
                    } else {
                        let context = format!("{path} {:?}", Vec::from_iter(taken.keys()));
                        found.push(Omission { name, value, pointer, context });
                    }
                }
            }
            (Value::Array(given), Value::Array(taken)) if given.len() == taken.len() => {
                let items = given.iter().zip(taken).enumerate();
                pending.extend(items.map(|(at, (given, taken))| {
                    (given, taken, format!("{pointer}/{at}"), path.clone())
                }));
            }
            _ => {}
        }
    }
    found
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;

    #[derive(Serialize, Deserialize)]
    struct Account {
        #[serde(alias = "cap")]
        limit: Option<u64>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        cards: Vec<Card>,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Card {
        Debit {
            #[serde(default, skip_serializing_if = "String::is_empty")]
            note: String,
        },
    }

    #[test]
    fn a_misspelt_field_is_refused_whatever_its_value_is() {
        let table = JsonTable::new(&Keys::of("bank"), Table::<u32, Account>::new("accounts"));
        let parse = |json: &str| table.parse_row(json, b"", &[]).map(drop);
        for value in ["0", "false", "\"\"", "null", "[]", "7"] {
            let top = format!(r#"{{"limt": {value}}}"#);
            assert_eq!(parse(&top), Err("its type has no field `limt`".to_owned()));
            let nested = format!(r#"{{"cards": [{{"type": "Debit", "a/b": {value}}}]}}"#);
            assert_eq!(parse(&nested), Err("its type has no field `a/b`".to_owned()));
        }
        assert_eq!(parse(r#"{"cap": 7}"#), Ok(()));
        assert_eq!(parse(r#"{"limit": 0, "cards": []}"#), Ok(()));
        assert_eq!(parse(r#"{"cards": [{"type": "Debit", "note": ""}]}"#), Ok(()));
    }
}
