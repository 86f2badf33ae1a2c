//! A stable hash of JSON, for names and labels that are derived from contents.
//!
//! It does not depend on the release, the machine or the order of fields. Names derived from it are stored,
//! so it must never change.

use quorate_types::fnv::{BASIS64, extend64};
use serde_json::Value;

/// The alphabet of generated names: without vowels, so that no words occur.
const ALPHABET: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";

/// FNV-1a over the value with its fields sorted.
pub(crate) fn hash(value: &Value) -> u64 {
    fold(BASIS64, value)
}

/// A hash as a text of `length` characters, for use in names.
pub(crate) fn short_name(mut hash: u64, length: usize) -> String {
    let size = ALPHABET.len() as u64;
    let mut draw = || {
        let at = usize::try_from(hash % size).unwrap_or(0);
        hash /= size;
        char::from(ALPHABET[at])
    };
    (0..length).map(|_| draw()).collect()
}

fn fold(hash: u64, value: &Value) -> u64 {
    match value {
        Value::Null => extend64(hash, b"n"),
        Value::Bool(flag) => extend64(hash, if *flag { b"t" } else { b"f" }),
        Value::Number(number) => text(extend64(hash, b"#"), &number.to_string()),
        Value::String(string) => text(extend64(hash, b"\""), string),
        Value::Array(items) => extend64(items.iter().fold(extend64(hash, b"["), fold), b"]"),
        Value::Object(fields) => {
            let mut sorted: Vec<_> = fields.iter().collect();
            sorted.sort_by_key(|(name, _)| *name);
            let open = extend64(hash, b"{");
            let all = sorted.into_iter().fold(open, |h, (name, v)| fold(text(h, name), v));
            extend64(all, b"}")
        }
    }
}

/// Adds a text with its length, so that adjacent texts cannot be confused.
fn text(hash: u64, text: &str) -> u64 {
    extend64(extend64(hash, (text.len() as u64).to_le_bytes()), text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_order_of_fields_does_not_matter_and_everything_else_does() {
        let one: Value = serde_json::from_str(r#"{"a":1,"b":["x","y"]}"#).unwrap();
        let two: Value = serde_json::from_str(r#"{"b":["x","y"],"a":1}"#).unwrap();
        assert_eq!(hash(&one), hash(&two));
        for other in [json!({"a":1,"b":["xy"]}), json!({"a":"1","b":["x","y"]}), json!(null)] {
            assert_ne!(hash(&one), hash(&other), "{other}");
        }
    }

    #[test]
    fn the_hash_is_the_one_of_earlier_versions() {
        let template = json!({"spec": {"containers": [{"name": "web", "image": "web:1"}]}});
        assert_eq!(hash(&template), 0x9d73_5090_97c7_b880);
        assert_eq!(short_name(0, 3), "bbb");
        assert_eq!(short_name(28, 3), "ccb");
    }
}
