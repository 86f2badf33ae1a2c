//! A command on its way to the leader, and the log entry with the effects of such commands.

use super::batch::{LENGTH_DELIMITED, put_field, take_field};
use super::wire::{CUSTOM_TAG, EFFECTS_TAG};
use crate::CodecError;
use crate::version::EFFECTS;
use crate::write_id::WriteId;
use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;

/// Room for the version, and the tag and length of one field.
const HEAD_BYTES: usize = 12;

/// A command for a [`crate::Machine`], on its way to the leader. It never enters the log.
///
/// It is encoded as the version, the machine's name as a field, a byte that is 1 if the sender's
/// state is full, and then the body.
#[derive(Debug)]
pub struct LeaderCommand<'a> {
    pub(crate) machine: &'a str,
    pub(crate) is_full: bool,
    pub(crate) body: &'a [u8],
}

impl<'a> LeaderCommand<'a> {
    /// Encodes a command, to be proposed like a [`crate::Command`].
    #[must_use]
    pub fn encode(machine: &str, body: &[u8]) -> Bytes {
        LeaderCommand { machine, is_full: false, body }.to_bytes()
    }

    /// As [`Self::encode`], on a member that has reached its quota; see [`crate::LeaderView::is_full`].
    #[must_use]
    pub fn encode_when_full(machine: &str, body: &[u8]) -> Bytes {
        LeaderCommand { machine, is_full: true, body }.to_bytes()
    }

    fn to_bytes(&self) -> Bytes {
        let Self { machine, is_full, body } = *self;
        // With spare capacity, `freeze` would allocate again.
        let head_bytes = 3 + prost::length_delimiter_len(machine.len());
        let mut bytes = BytesMut::with_capacity(head_bytes + machine.len() + body.len());
        bytes.put_u8(EFFECTS);
        put_field(&mut bytes, CUSTOM_TAG, machine.len());
        bytes.put_slice(machine.as_bytes());
        bytes.put_u8(is_full.into());
        bytes.put_slice(body);
        bytes.freeze()
    }

    /// Decodes a proposal; `None` if it is anything else.
    #[must_use]
    pub fn decode(proposal: &'a [u8]) -> Option<Self> {
        let mut rest = proposal.strip_prefix(&[EFFECTS, CUSTOM_TAG << 3 | LENGTH_DELIMITED])?;
        let length = prost::decode_length_delimiter(&mut rest).ok()?;
        let (machine, rest) = rest.split_at_checked(length)?;
        let (is_full, body) = rest.split_first()?;
        Some(Self { machine: str::from_utf8(machine).ok()?, is_full: *is_full == 1, body })
    }
}

/// The effects of consecutive commands.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct EffectsMessage {
    /// The last write that the first command has seen.
    #[prost(message, required, tag = "1")]
    pub(crate) base: WriteId,
    #[prost(message, required, tag = "2")]
    pub(crate) id: WriteId,
    /// The writes of all commands, in order.
    #[prost(message, repeated, tag = "3")]
    pub(crate) writes: Vec<WriteMessage>,
    /// The number of writes of each command.
    #[prost(uint64, repeated, tag = "4")]
    pub(crate) counts: Vec<u64>,
    /// The keys that were read, as far as `base` does not stand for them.
    #[prost(message, repeated, tag = "5")]
    pub(crate) reads: Vec<ReadMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReadMessage {
    /// The position of the command that has read it. These ascend.
    #[prost(uint64, tag = "1")]
    pub(crate) command: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) key: Bytes,
    /// The revision of its last change or its creation; 0 if it did not exist.
    #[prost(int64, tag = "3")]
    pub(crate) revision: i64,
    /// Whether only its create revision was read.
    #[prost(bool, tag = "4")]
    pub(crate) is_creation: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WriteMessage {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    /// Absent for a deletion.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(crate) value: Option<Bytes>,
}

impl EffectsMessage {
    /// The content of its log entry.
    pub(crate) fn to_entry(&self) -> Bytes {
        let length = self.encoded_len();
        let mut bytes = BytesMut::with_capacity(HEAD_BYTES + length);
        bytes.put_u8(EFFECTS);
        put_field(&mut bytes, EFFECTS_TAG, length);
        self.encode_raw(&mut bytes);
        bytes.freeze()
    }

    /// Decodes the content of a log entry; `None` if it has no effects.
    pub(super) fn from_entry(entry: &Bytes) -> Result<Option<Self>, CodecError> {
        if !entry.starts_with(&[EFFECTS, EFFECTS_TAG << 3 | LENGTH_DELIMITED]) {
            return Ok(None);
        }
        let message = take_field(&mut entry.slice(1..), EFFECTS_TAG);
        let effects = Self::decode(message.ok_or(CodecError::Field("effects"))?)?;
        let counted = effects.counts.iter().copied().fold(0, u64::saturating_add);
        if counted != effects.writes.len() as u64 {
            return Err(CodecError::Field("counts"));
        }
        Ok(Some(effects))
    }
}
