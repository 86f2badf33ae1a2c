//! Protobuf's wire format.

use super::ProtobufError;

/// The content of one field.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Content<'b> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'b [u8]),
    /// Four bytes, which no known field uses.
    Fixed32,
}

/// Reads the fields of a message in their order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fields<'b> {
    message: &'b str,
    rest: &'b [u8],
}

impl<'b> Fields<'b> {
    pub(super) fn new(message: &'b str, bytes: &'b [u8]) -> Self {
        Self { message, rest: bytes }
    }

    fn truncated(&self) -> ProtobufError {
        ProtobufError::Truncated { message: self.message.to_owned() }
    }

    fn varint(&mut self) -> Result<u64, ProtobufError> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.rest.split_first().ok_or_else(|| self.truncated())?;
            self.rest = rest;
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(self.truncated())
    }

    fn take(&mut self, count: usize) -> Result<&'b [u8], ProtobufError> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or_else(|| self.truncated())?;
        self.rest = rest;
        Ok(taken)
    }

    /// The number and content of the next field.
    pub(super) fn next(&mut self) -> Result<Option<(u64, Content<'b>)>, ProtobufError> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let tag = self.varint()?;
        let content = match tag & 7 {
            0 => Content::Varint(self.varint()?),
            1 => {
                let bytes = self.take(8)?.try_into().map_err(|_| self.truncated())?;
                Content::Fixed64(u64::from_le_bytes(bytes))
            }
            2 => {
                let length = usize::try_from(self.varint()?).map_err(|_| self.truncated())?;
                Content::Bytes(self.take(length)?)
            }
            5 => {
                self.take(4)?;
                Content::Fixed32
            }
            _ => {
                let (message, field) = (self.message.to_owned(), (tag >> 3).to_string());
                return Err(ProtobufError::Field { message, field });
            }
        };
        Ok(Some((tag >> 3, content)))
    }
}

/// The envelope of every object.
#[derive(Debug, Default)]
pub(super) struct Envelope<'b> {
    pub(super) api_version: &'b str,
    pub(super) kind: &'b str,
    pub(super) raw: &'b [u8],
}

impl<'b> Envelope<'b> {
    pub(super) fn read(bytes: &'b [u8]) -> Result<Self, ProtobufError> {
        let mut envelope = Self::default();
        let mut fields = Fields::new("Unknown", bytes);
        while let Some((number, content)) = fields.next()? {
            match (number, content) {
                (1, Content::Bytes(bytes)) => envelope.type_meta(bytes)?,
                (2, Content::Bytes(bytes)) => envelope.raw = bytes,
                _ => {}
            }
        }
        Ok(envelope)
    }

    fn type_meta(&mut self, bytes: &'b [u8]) -> Result<(), ProtobufError> {
        let mut fields = Fields::new("TypeMeta", bytes);
        while let Some((number, content)) = fields.next()? {
            let Content::Bytes(bytes) = content else { continue };
            let text = std::str::from_utf8(bytes).unwrap_or_default();
            match number {
                1 => self.api_version = text,
                2 => self.kind = text,
                _ => {}
            }
        }
        Ok(())
    }
}

/// Writes the fields of a message.
#[derive(Debug, Default)]
pub(crate) struct Writer(pub(crate) Vec<u8>);

impl Writer {
    fn push(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.0.push(value.to_le_bytes()[0]);
    }

    pub(crate) fn varint(&mut self, number: u32, value: u64) {
        self.push(u64::from(number) << 3);
        self.push(value);
    }

    pub(crate) fn fixed64(&mut self, number: u32, bits: u64) {
        self.push(u64::from(number) << 3 | 1);
        self.0.extend(bits.to_le_bytes());
    }

    pub(crate) fn bytes(&mut self, number: u32, bytes: &[u8]) {
        self.begin(number, bytes.len());
        self.0.extend_from_slice(bytes);
    }

    /// Writes a field that is a message. The function writes the fields of that.
    pub(super) fn nested(
        &mut self,
        number: u32,
        fields: impl FnOnce(&mut Self) -> Option<()>,
    ) -> Option<()> {
        // Most messages are so short that their length takes one byte.
        self.begin(number, 0);
        let start = self.0.len();
        fields(self)?;
        let length = self.0.len() - start;
        if let Ok(short @ ..0x80) = u8::try_from(length) {
            self.0[start - 1] = short;
        } else {
            let mut long = Self::default();
            long.push(length as u64);
            self.0.splice(start - 1..start, long.0);
        }
        Some(())
    }

    /// Writes what precedes this many bytes of a field.
    pub(super) fn begin(&mut self, number: u32, length: usize) {
        self.push(u64::from(number) << 3 | 2);
        self.push(length as u64);
    }
}
