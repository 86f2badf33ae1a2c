//! The format of netlink messages: a header, a structure that depends on the type, and attributes, which may be nested.
//!
//! `socket` sends and receives the messages; `link`, `route` and `filter` define their content. No I/O.

use crate::kernel::{NLA_F_NESTED, NLM_F_REQUEST};

/// Length of a message header.
const HEADER: usize = 16;
/// The flag of a dump that was interrupted.
const NLM_F_DUMP_INTR: u16 = 0x10;

/// Messages that are sent to the kernel together. It processes them in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Batch(Vec<u8>);

impl Batch {
    /// Adds a message: its type and flags, the structure after its header, and its attributes.
    pub(crate) fn add(mut self, kind: u16, flags: u16, head: &[u8], fill: impl Fill) -> Self {
        let start = self.0.len();
        self.0.extend([0; 4]);
        self.0.extend(kind.to_ne_bytes());
        self.0.extend((flags | NLM_F_REQUEST).to_ne_bytes());
        // Sequence number and port are not needed: responses come back in order, on a socket that nobody else uses.
        self.0.extend([0; 8]);
        self.0.extend(head);
        fill(&mut Attributes(&mut self.0));
        let length = u32::try_from(self.0.len() - start).unwrap_or(u32::MAX);
        self.0[start..start + 4].copy_from_slice(&length.to_ne_bytes());
        pad(&mut self.0);
        self
    }

    /// Appends the messages of another batch.
    pub(crate) fn join(mut self, other: &Self) -> Self {
        self.0.extend_from_slice(&other.0);
        self
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

/// Writes the attributes of a message.
#[derive(Debug)]
pub(crate) struct Attributes<'b>(&'b mut Vec<u8>);

/// A function that writes attributes.
pub(crate) trait Fill: FnOnce(&mut Attributes<'_>) {}

impl<F: FnOnce(&mut Attributes<'_>)> Fill for F {}

impl Attributes<'_> {
    /// Adds an attribute.
    pub(crate) fn put(&mut self, kind: u16, value: &[u8]) {
        self.write(kind, |bytes| bytes.extend(value));
    }

    /// Adds a number in the machine's byte order.
    pub(crate) fn number(&mut self, kind: u16, value: u32) {
        self.put(kind, &value.to_ne_bytes());
    }

    /// Adds a null-terminated string.
    pub(crate) fn text(&mut self, kind: u16, value: &str) {
        self.write(kind, |bytes| bytes.extend(value.bytes().chain([0])));
    }

    /// Adds an attribute that contains attributes.
    pub(crate) fn nest(&mut self, kind: u16, fill: impl Fill) {
        self.nest_after(kind, &[], fill);
    }

    /// The same, with a structure before the attributes.
    pub(crate) fn nest_after(&mut self, kind: u16, head: &[u8], fill: impl Fill) {
        self.write(kind | NLA_F_NESTED, |bytes| {
            bytes.extend(head);
            fill(&mut Attributes(bytes));
        });
    }

    fn write(&mut self, kind: u16, value: impl FnOnce(&mut Vec<u8>)) {
        let start = self.0.len();
        self.0.extend([0; 2]);
        self.0.extend(kind.to_ne_bytes());
        value(self.0);
        let length = u16::try_from(self.0.len() - start).unwrap_or(u16::MAX);
        self.0[start..start + 2].copy_from_slice(&length.to_ne_bytes());
        pad(self.0);
    }
}

/// Pads to a multiple of four bytes, to which netlink aligns everything.
fn pad(bytes: &mut Vec<u8>) {
    bytes.resize(aligned(bytes.len()), 0);
}

fn aligned(length: usize) -> usize {
    length.next_multiple_of(4)
}

/// The messages in a buffer, as their types and bodies without headers. A message that is cut short ends the iteration.
pub(crate) fn messages(bytes: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    flagged(bytes).map(|(kind, _, body)| (kind, body))
}

/// Whether a message belongs to a dump during which its table has changed, so that entries may be missing.
pub(crate) fn is_interrupted(bytes: &[u8]) -> bool {
    flagged(bytes).any(|(_, flags, _)| flags & NLM_F_DUMP_INTR != 0)
}

fn flagged(mut bytes: &[u8]) -> impl Iterator<Item = (u16, u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = usize::try_from(u32::from_ne_bytes(array(bytes, 0)?)).ok()?;
        let (kind, flags) = (array(bytes, 4)?, array(bytes, 6)?);
        let body = bytes.get(HEADER..length)?;
        bytes = bytes.get(aligned(length)..).unwrap_or_default();
        Some((u16::from_ne_bytes(kind), u16::from_ne_bytes(flags), body))
    })
}

/// The attributes after the structure of a message, or in another attribute.
pub(crate) fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = usize::from(u16::from_ne_bytes(array(bytes, 0)?));
        // The two highest bits are flags.
        let kind = u16::from_ne_bytes(array(bytes, 2)?) & 0x3fff;
        let value = bytes.get(4..length)?;
        bytes = bytes.get(aligned(length)..).unwrap_or_default();
        Some((kind, value))
    })
}

/// The value of the first attribute of a type.
pub(crate) fn part(bytes: &[u8], wanted: u16) -> Option<&[u8]> {
    attributes(bytes).find(|(kind, _)| *kind == wanted).map(|(_, value)| value)
}

/// The null-terminated string in the first attribute of a type; empty if there is none.
pub(crate) fn text(bytes: &[u8], wanted: u16) -> String {
    let text = part(bytes, wanted).and_then(|it| it.split(|byte| *byte == 0).next());
    String::from_utf8_lossy(text.unwrap_or_default()).into_owned()
}

/// `N` bytes at an offset, if there are that many.
pub(crate) fn array<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at + N)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn netlink_messages_round_trip() {
        let batch = Batch::default()
            .add(16, 4, &[7; 4], |of| {
                of.text(3, "eth0");
                of.nest_after(18, &[9; 4], |of| of.number(1, 5));
            })
            .add(17, 4, &[], |_| {});
        let read: Vec<_> = messages(batch.bytes()).collect();
        assert_eq!(read.iter().map(|(kind, _)| *kind).collect::<Vec<_>>(), [16, 17]);
        let body = read[0].1;
        assert_eq!(&body[..4], [7; 4]);
        let all: Vec<_> = attributes(&body[4..]).collect();
        assert_eq!(all[0], (3, &b"eth0\0"[..]));
        assert_eq!((all[1].0, &all[1].1[..4]), (18, &[9; 4][..]));
        let inner: Vec<_> = attributes(&all[1].1[4..]).collect();
        assert_eq!(inner, [(1, &5_u32.to_ne_bytes()[..])]);
    }

    #[test]
    fn an_interrupted_dump_is_recognized_by_any_of_its_messages() {
        let whole = Batch::default().add(16, 2, &[], |_| {});
        assert!(!is_interrupted(whole.bytes()));
        assert!(is_interrupted(whole.add(3, NLM_F_DUMP_INTR, &[], |_| {}).bytes()));
    }

    #[test]
    fn parsing_stops_at_a_truncated_message_or_a_wrong_length() {
        let whole = Batch::default().add(16, 0, &[1; 12], |of| of.text(3, "bridge"));
        for end in 0..whole.bytes().len() {
            for (_, body) in messages(&whole.bytes()[..end]) {
                assert!(attributes(body.get(12..).unwrap_or_default()).count() <= 1);
            }
        }
        assert_eq!(messages(&[0; 64]).count(), 0);
        assert_eq!(attributes(&[0; 64]).count(), 0);
        assert_eq!(messages(&[0xff; 64]).count(), 0);
    }
}
