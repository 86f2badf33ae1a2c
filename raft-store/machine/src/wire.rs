//! The bytes of a command, and of its outcome.
//!
//! | part of a command | bytes |
//! |---|---|
//! | flags | one: [`HAS_ID`], [`HAS_FENCES`], [`IN_SESSION`], [`IS_KEY`], and its [`Mode`] |
//! | the version that it needs, and that of its sender | 4 each |
//! | the request id, if any | 16 random ones, and 8 for a revision |
//! | the place in a session, if any | 16 for the session, 4 for the sender, 8 for the number, and 1 that is 1 for a repetition |
//! | the fences, if any | their number, then each key and value after its length; 8 for each number |
//! | with fences, their subjects | their number, then each key after its length, and its create revision; 8 for each number |
//! | the body | the rest, see [`crate::encode`] |
//!
//! Numbers are big-endian. An outcome is an encoded answer or text, followed by a byte for its [`Kind`].

use crate::sessions::{Sequence, SessionId};
use crate::{Error, Fence, RequestId, StateMachine, encode};
use bytes::{Buf, BufMut, Bytes};
use quorate_codec::tagged;
use quorate_types::Revision;

const HAS_ID: u8 = 1;
const HAS_FENCES: u8 = 2;
const IN_SESSION: u8 = 16;
/// The request id is an idempotency key.
const IS_KEY: u8 = 32;
/// What precedes the body of a command in a session, without a fence.
const HEADER_BYTES: usize = 38;

/// How a command is to be run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Plain = 0,
    /// A rejection is not remembered, and tells what the command has read; see [`crate::waiting`].
    Waiting = 4,
    /// The body is no command of the machine, but the write of a row; see [`crate::tables::RowWrite`].
    Row = 8,
    /// The body is an operator's change of a row in any declared table; see [`crate::tables::RowEdit`].
    Edit = 12,
    /// The body is something that the runtime has found out; see [`crate::note::Note`].
    Note = 64,
}

/// Why bytes that are no [`Envelope`] are refused.
pub(crate) const FOREIGN: &str = "it was not sent by the machine's client";

/// A command with what is needed to apply it safely.
#[derive(Clone, Debug)]
pub(crate) struct Envelope<'a> {
    pub(crate) mode: Mode,
    /// See [`StateMachine::since`].
    pub(crate) since: u32,
    /// The sender's [`StateMachine::VERSION`].
    pub(crate) sender: u32,
    pub(crate) id: Option<RequestId>,
    pub(crate) sequence: Option<Sequence>,
    /// Keys, and the values that they must have.
    pub(crate) fences: Vec<(&'a [u8], &'a [u8])>,
    /// The fences' subjects: keys, and the create revisions that they must have.
    pub(crate) subjects: Vec<(&'a [u8], Revision)>,
    pub(crate) body: &'a [u8],
}

impl<'a> Envelope<'a> {
    /// A plain command that is sent only once.
    pub(crate) fn encode<M: StateMachine>(command: &M::Command) -> Result<Bytes, Error> {
        Ok(Envelope::new::<M>(since::<M>(command), &[], &body::<M>(command)?).to_bytes())
    }

    /// A plain command without a request id or a session.
    pub(crate) fn new<M: StateMachine>(since: u32, fences: &'a [Fence], body: &'a [u8]) -> Self {
        let subjects = fences.iter().filter_map(Fence::subject).collect();
        let fences = fences.iter().map(|fence| (&fence.key()[..], &fence.value()[..])).collect();
        Self { since, fences, subjects, ..Self::of_runtime(Mode::Plain, M::VERSION, body) }
    }

    /// A command that every version of a machine takes.
    pub(crate) fn of_runtime(mode: Mode, sender: u32, body: &'a [u8]) -> Self {
        Self {
            mode,
            since: 1,
            sender,
            id: None,
            sequence: None,
            fences: Vec::new(),
            subjects: Vec::new(),
            body,
        }
    }

    pub(crate) fn decode(mut bytes: &'a [u8]) -> Option<Self> {
        let flags = bytes.try_get_u8().ok()?;
        let mut modes = [Mode::Plain, Mode::Waiting, Mode::Row, Mode::Edit, Mode::Note].into_iter();
        let mode = modes
            .find(|mode| *mode as u8 == flags & !(HAS_ID | HAS_FENCES | IN_SESSION | IS_KEY))?;
        let since = bytes.try_get_u32().ok()?;
        let sender = bytes.try_get_u32().ok()?;
        let mut id = None;
        if flags & HAS_ID != 0 {
            let random = bytes.try_get_u128().ok()?;
            let created = Revision(bytes.try_get_i64().ok()?);
            id = Some(RequestId { random, created, is_key: flags & IS_KEY != 0 });
        }
        let mut sequence = None;
        if flags & IN_SESSION != 0 {
            sequence = Some(Sequence {
                session: SessionId {
                    created: bytes.try_get_u64().ok()?,
                    random: bytes.try_get_u64().ok()?,
                },
                sender: bytes.try_get_u32().ok()?,
                number: bytes.try_get_u64().ok()?,
                is_repetition: bytes.try_get_u8().ok()? != 0,
            });
        }
        let mut fences = Vec::new();
        let mut subjects = Vec::new();
        if flags & HAS_FENCES != 0 {
            for _ in 0..bytes.try_get_u64().ok()? {
                fences.push((take_sized(&mut bytes)?, take_sized(&mut bytes)?));
            }
            for _ in 0..bytes.try_get_u64().ok()? {
                subjects.push((take_sized(&mut bytes)?, Revision(bytes.try_get_i64().ok()?)));
            }
        }
        Some(Self { mode, since, sender, id, sequence, fences, subjects, body: bytes })
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + self.body.len());
        bytes.put_u8(self.mode as u8);
        bytes.put_u32(self.since);
        bytes.put_u32(self.sender);
        if let Some(id) = self.id {
            bytes[0] |= if id.is_key { HAS_ID | IS_KEY } else { HAS_ID };
            bytes.put_u128(id.random);
            bytes.put_i64(id.created.0);
        }
        if let Some(Sequence { session, sender, number, is_repetition }) = self.sequence {
            bytes[0] |= IN_SESSION;
            bytes.put_u64(session.created);
            bytes.put_u64(session.random);
            bytes.put_u32(sender);
            bytes.put_u64(number);
            bytes.put_u8(is_repetition.into());
        }
        if !self.fences.is_empty() {
            bytes[0] |= HAS_FENCES;
            bytes.put_u64(self.fences.len() as u64);
            for part in self.fences.iter().flat_map(|&(key, value)| [key, value]) {
                put_sized(&mut bytes, part);
            }
            bytes.put_u64(self.subjects.len() as u64);
            for &(key, created) in &self.subjects {
                put_sized(&mut bytes, key);
                bytes.put_i64(created.0);
            }
        }
        bytes.put_slice(self.body);
        bytes.into()
    }
}

fn put_sized(bytes: &mut Vec<u8>, part: &[u8]) {
    bytes.put_u64(part.len() as u64);
    bytes.put_slice(part);
}

fn take_sized<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(bytes.try_get_u64().ok()?).ok()?;
    bytes.split_off(..length)
}

/// The body of a command of the application.
pub(crate) fn body<M: StateMachine>(command: &M::Command) -> Result<Vec<u8>, Error> {
    encode::command::<M>(command).map_err(|source| Error::Encode { machine: M::NAME, source })
}

/// The version that a command needs.
pub(crate) fn since<M: StateMachine>(command: &M::Command) -> u32 {
    M::since(command).max(1)
}

/// What became of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Response = 0,
    Rejection = 1,
    Panicked = 2,
    Refused = 3,
    Forgotten = 4,
    Fenced = 5,
    Duplicate = 16,
    NotReady = 17,
    Stuck = 18,
    InvalidInput = 19,
    /// The machine has no room for another idempotency key.
    TooManyKeys = 20,
    /// The session has expired, and the command was not run. The body is the least `created` of a new session.
    Expired = 21,
    /// A rejection in [`Mode::Waiting`].
    Blocked = 32,
}

/// An encoded outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outcome(pub(crate) Bytes);

impl Outcome {
    pub(crate) fn new(kind: Kind, body: impl Into<Vec<u8>>) -> Self {
        let mut bytes = body.into();
        bytes.push(kind as u8);
        Self(bytes.into())
    }

    pub(crate) fn refused(reason: String) -> Self {
        Self::new(Kind::Refused, reason)
    }

    /// Whether the command has yet to get its turn, after an index build or a migration. Its request
    /// id is not used up.
    pub(crate) fn is_provisional(&self) -> bool {
        matches!(self.kind(), Kind::NotReady | Kind::Stuck | Kind::TooManyKeys)
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(self.body()).into_owned()
    }

    pub(crate) fn kind(&self) -> Kind {
        match self.0.last() {
            Some(0) => Kind::Response,
            Some(1) => Kind::Rejection,
            Some(2) => Kind::Panicked,
            Some(3) => Kind::Refused,
            Some(5) => Kind::Fenced,
            Some(16) => Kind::Duplicate,
            // A member of release 0.5 answers with 6 until its state has cluster version 6.
            Some(6 | 17) => Kind::NotReady,
            Some(18) => Kind::Stuck,
            Some(19) => Kind::InvalidInput,
            Some(20) => Kind::TooManyKeys,
            Some(21) => Kind::Expired,
            Some(32) => Kind::Blocked,
            _ => Kind::Forgotten,
        }
    }

    pub(crate) fn body(&self) -> &[u8] {
        self.0.split_last().map_or(&[], |(_, body)| body)
    }

    pub(crate) fn decode<M: StateMachine>(
        &self,
    ) -> Result<Result<M::Response, M::Rejection>, Error> {
        let (machine, body) = (M::NAME, self.body());
        let answer = match self.kind() {
            Kind::Response => tagged::from_slice(body).map(Ok),
            Kind::Rejection => tagged::from_slice(body).map(Err),
            _ => return Err(self.error(machine)),
        };
        answer.map_err(|source| Error::Answer { machine, source })
    }

    /// The error for an outcome that is not the expected answer.
    pub(crate) fn error(&self, machine: &'static str) -> Error {
        let reason = self.text();
        match self.kind() {
            Kind::Panicked => Error::Panicked { machine, message: reason },
            Kind::Forgotten | Kind::Expired => Error::Forgotten { machine },
            Kind::TooManyKeys => Error::TooManyKeys { machine, reason },
            Kind::Duplicate => {
                let (table, index) = reason.split_once('/').unwrap_or_default();
                Error::Duplicate { machine, table: table.to_owned(), index: index.to_owned() }
            }
            Kind::Fenced => Error::Fenced { machine, key: reason },
            Kind::NotReady => Error::NotReady { machine, reason },
            Kind::InvalidInput => Error::InvalidInput { machine, reason },
            Kind::Stuck => Error::Stuck { machine, reason },
            Kind::Refused | Kind::Response | Kind::Rejection | Kind::Blocked => {
                Error::Refused { machine, reason }
            }
        }
    }
}
