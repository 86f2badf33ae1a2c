//! The encoding of commands and replies: one version byte, then a protobuf message of our own.
//!
//! Log entries carry commands; replies travel back to the member that forwarded a request. Decoding
//! never panics and never guesses: anything that this version does not know is an error.
//!
//! A command is written in the oldest version that can represent it, so that members of two
//! releases can share a cluster until a new feature is used. A member that is too old then stops
//! and says so, rather than apply half of a command. Version 2 added nested transactions, puts that
//! keep value or lease, order and filters of reads, request ids, checkpoints of leases, alarms and
//! commands defined by the application. Version 3 added callers and changes of users and roles. An
//! anonymous caller can be encoded in every version: it makes no difference to members that do not
//! know users.
//!
//! From version 4 on, the number is also the cluster version, see [`crate::begin_version`]: a
//! command that needs a newer one is refused when it is proposed, so no member has to stop. Version
//! 6 added entries with the effects of the application's commands.
//!
//! Replies always have version 1. New kinds of replies are new variants of a `oneof`, which an
//! older reader refuses.

mod auth;
mod batch;
mod command;
mod effects;
mod failure;
mod reply;
#[cfg(test)]
mod tests;
mod version;
mod wire;

pub use batch::{begin_version, encode_batch};
pub use effects::LeaderCommand;
pub(crate) use effects::{EffectsMessage, ReadMessage, WriteMessage};
pub(crate) use wire::AlarmMessage;

use crate::version::{FIRST, NEWEST};
use crate::{CodecError, Command, Outcome, Reply, supported_version};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

const SECOND: u8 = 2;
const THIRD: u8 = 3;

impl Command {
    /// Encodes the command.
    ///
    /// # Errors
    /// The command contains something that the format cannot represent, or is nested too deeply to
    /// be decoded.
    pub fn encode(&self) -> Result<Bytes, CodecError> {
        version::check_depth(self)?;
        Ok(envelope(version::needed(self), &wire::CommandMessage::try_from(self)?))
    }

    /// Decodes a command.
    ///
    /// # Errors
    /// The bytes were not written by [`Command::encode`] of a supported version.
    pub fn decode(bytes: Bytes) -> Result<Self, CodecError> {
        match Messages::of(bytes)? {
            Messages::One(message) => Self::decode_message(message),
            Messages::Batch(messages) => {
                let commands = messages.into_iter().map(Self::decode_message);
                commands.collect::<Result<_, _>>().map(Self::Batch)
            }
            Messages::Effects(_) => Err(CodecError::Field("command")),
        }
    }

    /// Decodes one of an entry's [`Messages`].
    pub(crate) fn decode_message(message: Bytes) -> Result<Self, CodecError> {
        wire::CommandMessage::decode(message)?.try_into()
    }
}

/// The commands of an entry, still encoded one by one.
pub(crate) enum Messages {
    One(Bytes),
    /// The messages of a [`Command::Batch`].
    Batch(Vec<Bytes>),
    /// The effects of commands that the leader has run.
    Effects(EffectsMessage),
}

impl Messages {
    pub(crate) fn of(bytes: Bytes) -> Result<Self, CodecError> {
        if let Some(effects) = EffectsMessage::from_entry(&bytes)? {
            return Ok(Self::Effects(effects));
        }
        match batch::split(&bytes) {
            Some(messages) => Ok(Self::Batch(messages)),
            None => without_version(bytes).map(Self::One),
        }
    }
}

/// The messages of an entry that are a [`Command::Custom`]. The kind is the first field of each.
pub(crate) fn custom_messages(entry: &Bytes) -> impl Iterator<Item = Bytes> {
    let messages =
        batch::split(entry).unwrap_or_else(|| Vec::from_iter(without_version(entry.clone())));
    let is_custom =
        |message: &Bytes| message.first().is_some_and(|key| key >> 3 == wire::CUSTOM_TAG);
    messages.into_iter().filter(is_custom)
}

impl Reply {
    /// Encodes the reply.
    ///
    /// # Errors
    /// The reply contains a response that the format cannot represent.
    pub fn encode(&self) -> Result<Bytes, CodecError> {
        Ok(envelope(FIRST, &wire::ReplyMessage::try_from(self)?))
    }

    /// Decodes a reply.
    ///
    /// # Errors
    /// The bytes were not written by [`Reply::encode`] of a supported version.
    pub fn decode(bytes: Bytes) -> Result<Self, CodecError> {
        open::<wire::ReplyMessage>(bytes)?.try_into()
    }
}

/// Encodes an outcome.
///
/// # Errors
/// The outcome contains a response that the format cannot represent.
pub fn encode_outcome(outcome: &Outcome) -> Result<Bytes, CodecError> {
    Ok(envelope(FIRST, &wire::OutcomeMessage::try_from(outcome)?))
}

/// Decodes an outcome.
///
/// # Errors
/// The bytes were not written by [`encode_outcome`] of a supported version.
pub fn decode_outcome(bytes: Bytes) -> Result<Outcome, CodecError> {
    open::<wire::OutcomeMessage>(bytes)?.try_into()
}

fn envelope(version: u8, message: &impl Message) -> Bytes {
    let mut bytes = BytesMut::with_capacity(1 + message.encoded_len());
    bytes.put_u8(version);
    message.encode_raw(&mut bytes);
    bytes.freeze()
}

fn open<M: Message + Default>(bytes: Bytes) -> Result<M, CodecError> {
    Ok(M::decode(without_version(bytes)?)?)
}

fn without_version(mut bytes: Bytes) -> Result<Bytes, CodecError> {
    match bytes.try_get_u8().ok() {
        Some(version) if is_supported(version) => Ok(bytes),
        found => Err(CodecError::Version { found }),
    }
}

fn is_supported(version: u8) -> bool {
    (FIRST..=supported_version()).contains(&version)
}
