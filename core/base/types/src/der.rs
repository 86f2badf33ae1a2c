//! The small part of DER that certificates and keys need. Pure; accepts untrusted input.
//!
//! Invariant: no input causes a panic; unreadable input gives `None`.

/// The tag of `BOOLEAN`.
pub const BOOLEAN: u8 = 0x01;
/// The tag of `INTEGER`.
pub const INTEGER: u8 = 0x02;
/// The tag of `BIT STRING`.
pub const BIT_STRING: u8 = 0x03;
/// The tag of `OCTET STRING`.
pub const OCTET_STRING: u8 = 0x04;
/// The tag of `OBJECT IDENTIFIER`.
pub const OID: u8 = 0x06;
/// The tag of `SEQUENCE`.
pub const SEQUENCE: u8 = 0x30;
/// The tag of `SET`.
pub const SET: u8 = 0x31;

/// An element of DER.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Element<'a> {
    /// Its type.
    pub tag: u8,
    /// The bytes after tag and length.
    pub content: &'a [u8],
    /// All its bytes.
    pub whole: &'a [u8],
}

impl<'a> Element<'a> {
    /// The element that these bytes begin with.
    #[must_use]
    pub fn first(bytes: &'a [u8]) -> Option<Self> {
        let &[tag, first, ref rest @ ..] = bytes else { return None };
        let (length, rest) = match first {
            0..=0x7f => (usize::from(first), rest),
            0x81..=0x84 => {
                let (length, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
                (length.iter().fold(0, |sum, byte| (sum << 8) | usize::from(*byte)), rest)
            }
            _ => return None,
        };
        // DER allows only the shortest form of a length.
        if first > 0x7f && (length < 0x80 || bytes[2] == 0) {
            return None;
        }
        let content = rest.get(..length)?;
        Some(Self { tag, content, whole: &bytes[..bytes.len() - rest.len() + length] })
    }

    /// The elements that it consists of.
    #[must_use]
    pub fn children(self) -> Option<Vec<Self>> {
        let mut children = Vec::new();
        let mut rest = self.content;
        while !rest.is_empty() {
            let child = Self::first(rest)?;
            rest = &rest[child.whole.len()..];
            children.push(child);
        }
        Some(children)
    }

    /// The element that these bytes begin with, if it has this tag.
    #[must_use]
    pub fn tagged(tag: u8, bytes: &'a [u8]) -> Option<Self> {
        Self::first(bytes).filter(|element| element.tag == tag)
    }

    /// The elements of the `SEQUENCE` that these bytes begin with.
    #[must_use]
    pub fn sequence(bytes: &'a [u8]) -> Option<Vec<Self>> {
        Self::tagged(SEQUENCE, bytes)?.children()
    }

    /// Its content, if it has this tag.
    #[must_use]
    pub fn content_of(self, tag: u8) -> Option<&'a [u8]> {
        (self.tag == tag).then_some(self.content)
    }

    /// Its value, if it is a `BOOLEAN`.
    #[must_use]
    pub fn boolean(self) -> Option<bool> {
        match self.content_of(BOOLEAN)? {
            [0x00] => Some(false),
            [0xff] => Some(true),
            _ => None,
        }
    }

    /// Its content as an integer, if that is neither negative nor huge.
    #[must_use]
    pub fn count(self) -> Option<usize> {
        self.content.first().filter(|first| **first < 0x80)?;
        let append = |sum: usize, byte: &u8| Some(sum.checked_mul(256)? + usize::from(*byte));
        self.content.iter().try_fold(0, append)
    }
}

/// An element with these parts as its content.
#[must_use]
pub fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = content.len().to_be_bytes();
    let length = &length[length.iter().take_while(|byte| **byte == 0).count()..];
    let head = match u8::try_from(content.len()) {
        Ok(short @ ..0x80) => vec![tag, short],
        _ => [&[tag, 0x80 | length.len().to_le_bytes()[0]][..], length].concat(),
    };
    [head, content].concat()
}

/// The content of the first element, which must have this tag, and the bytes after the element.
#[must_use]
pub fn content(bytes: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let element = Element::tagged(tag, bytes)?;
    Some((element.content, &bytes[element.whole.len()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_element_of_any_length_is_read_back_and_a_truncated_one_is_not() {
        for length in [0, 1, 127, 128, 255, 256, 65_535, 65_536] {
            let content = vec![7; length];
            let der = encode(SEQUENCE, &[&content]);
            let element = Element::first(&der).unwrap();
            assert_eq!((element.content, element.whole), (&content[..], &der[..]));
            assert!(Element::first(&der[..der.len() - 1]).is_none());
        }
        for padded in [&[SEQUENCE, 0x81, 1, 7][..], &[SEQUENCE, 0x82, 0, 1, 7]] {
            assert!(Element::first(padded).is_none());
        }
    }
}
