//! The bytes of a command, and of its outcome.
//!
//! A command is a byte that says whether it has a request id (1) or not (0), the version that it
//! needs and the version of its sender (32 bits each), the request id if any (128 random bits and
//! a revision of 64), and JSON. Numbers are big-endian. An outcome is JSON or text, followed by a
//! byte for its [`Kind`].

use crate::{Error, RequestId, StateMachine};
use bytes::{Buf, BufMut, Bytes};
use quorate_types::Revision;

/// What precedes the JSON of a command with a request id.
const MAX_HEADER_BYTES: usize = 33;

/// A command with what is needed to apply it safely.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Envelope<'a> {
    /// See [`StateMachine::since`].
    pub(crate) since: u32,
    /// The sender's [`StateMachine::VERSION`].
    pub(crate) sender: u32,
    pub(crate) id: Option<RequestId>,
    pub(crate) json: &'a [u8],
}

impl<'a> Envelope<'a> {
    pub(crate) fn encode<M: StateMachine>(
        command: &M::Command,
        id: Option<RequestId>,
    ) -> Result<Bytes, Error> {
        let json = quorate_json::to_vec(command)
            .map_err(|error| Error::Encode { machine: M::NAME, source: error.into_serde() })?;
        let mut bytes = Vec::with_capacity(MAX_HEADER_BYTES + json.len());
        bytes.put_u8(u8::from(id.is_some()));
        bytes.put_u32(since::<M>(command));
        bytes.put_u32(M::VERSION);
        if let Some(id) = id {
            bytes.put_u128(id.random);
            bytes.put_i64(id.created.0);
        }
        bytes.extend(json);
        Ok(bytes.into())
    }

    pub(crate) fn decode(mut bytes: &'a [u8]) -> Option<Self> {
        let format = bytes.try_get_u8().ok()?;
        let (since, sender) = (bytes.try_get_u32().ok()?, bytes.try_get_u32().ok()?);
        let id = match format {
            0 => None,
            1 => Some(RequestId {
                random: bytes.try_get_u128().ok()?,
                created: Revision(bytes.try_get_i64().ok()?),
            }),
            _ => return None,
        };
        Some(Self { since, sender, id, json: bytes })
    }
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
    Duplicate = 16,
    NotReady = 17,
    Stuck = 18,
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
        matches!(self.kind(), Kind::NotReady | Kind::Stuck)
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
            Some(16) => Kind::Duplicate,
            Some(17) => Kind::NotReady,
            Some(18) => Kind::Stuck,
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
            Kind::Response => serde_json::from_slice(body).map(Ok),
            Kind::Rejection => serde_json::from_slice(body).map(Err),
            _ => return Err(self.error(machine)),
        };
        answer.map_err(|source| Error::Answer { machine, source })
    }

    /// The error for an outcome that is not the expected answer.
    pub(crate) fn error(&self, machine: &'static str) -> Error {
        let reason = self.text();
        match self.kind() {
            Kind::Panicked => Error::Panicked { machine, message: reason },
            Kind::Forgotten => Error::Forgotten { machine },
            Kind::Duplicate => {
                let (table, index) = reason.split_once('/').unwrap_or_default();
                Error::Duplicate { machine, table: table.to_owned(), index: index.to_owned() }
            }
            Kind::NotReady => Error::NotReady { machine, reason },
            Kind::Stuck => Error::Stuck { machine, reason },
            Kind::Refused | Kind::Response | Kind::Rejection => Error::Refused { machine, reason },
        }
    }
}
