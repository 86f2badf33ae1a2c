//! Steps through JSON that this server has written, without building its values. `serde_json` finds the end of each
//! value and resolves escapes.

use serde::de::IgnoredAny;
use serde_json::Deserializer;
use std::borrow::Cow;

/// The JSON that has not been read yet. Methods return `None` if it is malformed.
#[derive(Debug)]
pub(super) struct Cursor<'j>(pub(super) &'j [u8]);

impl<'j> Cursor<'j> {
    /// The first byte of the next value, which tells its type.
    pub(super) fn peek(&mut self) -> Option<u8> {
        self.0 = self.0.trim_ascii_start();
        self.0.first().copied()
    }

    /// The next value, as it is written.
    pub(super) fn raw(&mut self) -> Option<&'j [u8]> {
        self.peek()?;
        let mut values = Deserializer::from_slice(self.0).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (value, rest) = self.0.split_at(values.byte_offset());
        self.0 = rest;
        Some(value)
    }

    /// The content of the next value, which is a string.
    pub(super) fn text(&mut self) -> Option<Cow<'j, [u8]>> {
        let raw = self.raw()?;
        let content = raw.strip_prefix(b"\"")?.strip_suffix(b"\"")?;
        if !content.contains(&b'\\') {
            return Some(Cow::Borrowed(content));
        }
        let text: String = serde_json::from_slice(raw).ok()?;
        Some(Cow::Owned(text.into_bytes()))
    }

    /// Reads an array. The function reads one item.
    pub(super) fn items(&mut self, item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.sequence(b'[', b']', item)
    }

    /// Reads an object. The function gets each name, and reads its value.
    pub(super) fn members(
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
