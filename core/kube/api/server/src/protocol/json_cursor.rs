//! Steps through JSON that this server has written, without building its values. It finds where a value ends, and does
//! not validate it. `serde_json` resolves escapes.

use std::borrow::Cow;

/// The JSON that has not been read yet. Methods return `None` if it is cut short, or has another type.
#[derive(Debug)]
pub(crate) struct Cursor<'j>(pub(crate) &'j [u8]);

impl<'j> Cursor<'j> {
    /// The first byte of the next value, which tells its type.
    pub(crate) fn peek(&mut self) -> Option<u8> {
        self.0 = self.0.trim_ascii_start();
        self.0.first().copied()
    }

    /// The next value, as it is written.
    pub(crate) fn raw(&mut self) -> Option<&'j [u8]> {
        let length = match self.peek()? {
            b'"' => string_length(self.0)?,
            b'{' | b'[' => nested_length(self.0)?,
            _ => self.0.iter().take_while(|byte| !b",]} \t\r\n".contains(byte)).count(),
        };
        self.0.split_off(..length).filter(|value| !value.is_empty())
    }

    /// The content of the next value, which is a string.
    pub(super) fn text(&mut self) -> Option<Cow<'j, [u8]>> {
        let rest = self.0.trim_ascii_start().strip_prefix(b"\"")?;
        let end = memchr::memchr2(b'"', b'\\', rest)?;
        if rest[end] == b'"' {
            self.0 = &rest[end + 1..];
            return Some(Cow::Borrowed(&rest[..end]));
        }
        let text: String = serde_json::from_slice(self.raw()?).ok()?;
        Some(Cow::Owned(text.into_bytes()))
    }

    /// Reads an array. The function reads one item.
    pub(super) fn items(&mut self, item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.sequence(b'[', b']', item)
    }

    /// Reads an object. The function gets each name, and reads its value.
    pub(crate) fn members(
        &mut self,
        mut member: impl FnMut(&[u8], &mut Self) -> Option<()>,
    ) -> Option<()> {
        self.sequence(b'{', b'}', |json| {
            let name = json.text()?;
            json.take(b':')?;
            member(&name, json)
        })
    }

    fn sequence(
        &mut self,
        open: u8,
        close: u8,
        mut element: impl FnMut(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.take(open)?;
        if self.take(close).is_some() {
            return Some(());
        }
        loop {
            element(self)?;
            if self.take(b',').is_none() {
                return self.take(close);
            }
        }
    }

    fn take(&mut self, byte: u8) -> Option<()> {
        self.0 = self.0.trim_ascii_start().strip_prefix(&[byte])?;
        Some(())
    }
}

/// The length of the string with which the JSON begins, with its quotes.
pub(super) fn string_length(json: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        at += memchr::memchr2(b'"', b'\\', json.get(at..)?)?;
        if json[at] == b'"' {
            return Some(at + 1);
        }
        at += 2;
    }
}

/// The length of the object or array with which the JSON begins.
fn nested_length(json: &[u8]) -> Option<usize> {
    let mut depth = 1_usize;
    let mut at = 1;
    while depth > 0 {
        match json.get(at)? {
            b'"' => at += string_length(&json[at..])? - 1,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
    Some(at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn values_end_where_they_were_written_to_end() {
        let parts = ["", "a", "\"", "\\", "}", "[", ",", "\n", "\u{1}", "é"];
        for text in parts.iter().flat_map(|first| parts.map(|second| format!("{first}{second}"))) {
            let nested = json!({ &text: [{}, [], text, { "b": null }] });
            for value in [json!(text), json!(-1.5e30), json!(true), nested] {
                for written in [format!("{value}"), format!("{value:#}")] {
                    let followed = format!(" {written} ,\"]");
                    assert_eq!(Cursor(followed.as_bytes()).raw(), Some(written.as_bytes()));
                    let content = Cursor(followed.as_bytes()).text();
                    assert_eq!(content.as_deref(), value.as_str().map(str::as_bytes));
                }
            }
        }
    }

    #[test]
    fn a_value_that_is_cut_short_is_none() {
        let whole = br#"{"a\\":["\"}",1]}"#;
        for length in 0..whole.len() {
            assert_eq!(Cursor(&whole[..length]).raw(), None, "{length}");
        }
    }
}
