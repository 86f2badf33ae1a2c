//! Lays JSON out in YAML's block style, for clients that ask for YAML.
//!
//! JSON is YAML in flow style already, so numbers and strings are copied as they are. A YAML serializer would need the
//! tree of each object, and would indent it without a limit.

use super::json_cursor::Cursor;

/// What is indented this far stays in flow style, so that the text grows by a bounded factor.
const MAX_INDENT: usize = 32;
/// A longer key must be marked as one.
const MAX_IMPLICIT_KEY: usize = 1024;
/// The words that some parser takes for something other than a string.
const KEYWORDS: [&str; 12] =
    ["false", "inf", "infinity", "n", "nan", "no", "null", "off", "on", "true", "y", "yes"];

/// The YAML for JSON that this server has written. Any other text is returned as it is.
pub(crate) fn from_json(json: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(json.len());
    match node(&mut Cursor(json), 0, &mut out) {
        Some(()) => out,
        None => json.to_vec(),
    }
}

/// Writes a value, from the present column to the end of its last line.
fn node(json: &mut Cursor<'_>, indent: usize, out: &mut Vec<u8>) -> Option<()> {
    match block(json, indent) {
        Some(b'{') => json.members(|name, json| {
            pad(indent, out);
            key(name, indent, out)?;
            let block = block(json, indent + 2);
            out.push(if block.is_some() { b'\n' } else { b' ' });
            node(json, if block == Some(b'[') { indent } else { indent + 2 }, out)
        }),
        Some(_) => json.items(|json| {
            pad(indent, out);
            out.extend_from_slice(b"- ");
            node(json, indent + 2, out)
        }),
        None => {
            flow(str::from_utf8(json.raw()?).ok()?, out);
            out.push(b'\n');
            Some(())
        }
    }
}

/// The opening bracket of the next value, if that is written as a block.
fn block(json: &Cursor<'_>, indent: usize) -> Option<u8> {
    let (first, rest) = json.0.trim_ascii_start().split_first()?;
    let is_empty = matches!(rest.trim_ascii_start().first()?, b'}' | b']');
    (matches!(first, b'{' | b'[') && !is_empty && indent < MAX_INDENT).then_some(*first)
}

/// Indents a line, unless it has begun with the dash of an item.
fn pad(indent: usize, out: &mut Vec<u8>) {
    if out.ends_with(b"\n") {
        out.resize(out.len() + indent, b' ');
    }
}

fn key(name: &[u8], indent: usize, out: &mut Vec<u8>) -> Option<()> {
    let start = out.len();
    flow(&serde_json::to_string(str::from_utf8(name).ok()?).ok()?, out);
    if out.len() - start >= MAX_IMPLICIT_KEY {
        out.splice(start..start, *b"? ");
        out.push(b'\n');
        pad(indent, out);
    }
    out.push(b':');
    Some(())
}

/// Writes JSON on one line. A string that is only a word loses its quotes.
fn flow(json: &str, out: &mut Vec<u8>) {
    let content = json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    for character in content.filter(|text| is_word(text)).unwrap_or(json).chars() {
        match character {
            // JSON allows these in strings. YAML forbids them, or takes them for line breaks.
            '\u{7f}'..='\u{9f}'
            | '\u{2028}'
            | '\u{2029}'
            | '\u{feff}'
            | '\u{fffe}'
            | '\u{ffff}' => {
                out.extend(format!("\\u{:04x}", u32::from(character)).bytes());
            }
            _ => out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
}

fn is_word(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-./_".contains(&byte))
        && !KEYWORDS.iter().any(|keyword| text.eq_ignore_ascii_case(keyword))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::request::body;
    use serde_json::{Value, json};

    fn yaml(value: &Value) -> String {
        String::from_utf8(from_json(value.to_string().as_bytes())).unwrap()
    }

    #[test]
    fn the_layout_is_that_of_kubectl() {
        let value = json!({ "a": [{ "b": 1, "c": { "d": "apps/v1" } }, [[], "1"]], "e": {} });
        assert_eq!(yaml(&value), "a:\n- b: 1\n  c:\n    d: apps/v1\n- - []\n  - \"1\"\ne: {}\n");
    }

    #[test]
    fn texts_are_read_back_as_keys_and_values() {
        let long = "k".repeat(2 * MAX_IMPLICIT_KEY);
        let odd = [
            "",
            "No",
            "null",
            "1e3",
            "a: b",
            "- a",
            "a #b",
            "\"\\\n",
            "\u{7f}\u{85}\u{2028}é",
            &long,
        ];
        for text in odd {
            let value = json!({ "z": [{ text: [text] }, { text: { text: text } }], text: null });
            assert_eq!(body::yaml(yaml(&value).as_bytes()).unwrap(), value, "{text:?}");
        }
    }

    #[test]
    fn deep_values_are_not_indented_further() {
        let value = (0..20).fold(json!("x"), |inner, _| json!({ "a": [inner, 1] }));
        let text = yaml(&value);
        assert!(!text.contains(&" ".repeat(MAX_INDENT)));
        assert_eq!(body::yaml(text.as_bytes()).unwrap(), value);
    }
}
