//! The messages of calls. `docs/reference/formats.md` describes them.

use super::{CallError, CallErrorKind, ErrorClass, Origin, TransportError};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// The most bytes in an encoded request, answer or reply.
pub(super) const MAX_MESSAGE_BYTES: usize = 4 << 20;
/// How much of an error's message is sent.
const MAX_REASON_BYTES: usize = 4096;

/// What a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Call,
    Stream,
    Http,
    /// The next message to the handler of an open [`Kind::Http`].
    Upload,
    /// It is accepted, and stays open for as long as the callee runs.
    Link,
    /// The instance that relays an open [`Kind::Http`] is stopping.
    Dismiss,
    /// A program that is no instance asks where to send a call. The body is the type of the key.
    Locate,
}

/// Who is to answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    Instance,
    Replica,
    Primary,
    /// As [`Role::Replica`] for the callee.
    AnyReplica,
}

/// Each is sent as its position here.
const KINDS: [Kind; 7] =
    [Kind::Call, Kind::Stream, Kind::Http, Kind::Upload, Kind::Link, Kind::Dismiss, Kind::Locate];
const ORIGINS: [Origin; 3] = [Origin::Outside, Origin::Handler, Origin::MovingHandler];
const ROLES: [Role; 4] = [Role::Instance, Role::Replica, Role::Primary, Role::AnyReplica];
const ERROR_CLASSES: [ErrorClass; 3] =
    [ErrorClass::Other, ErrorClass::Transient, ErrorClass::InvalidInput];
const ERROR_KINDS: [CallErrorKind; 9] = {
    use CallErrorKind::{
        Failed, Invalid, Lost, Moved, NotFound, Overloaded, Timeout, Unavailable, UnknownMethod,
    };
    [NotFound, Unavailable, Overloaded, UnknownMethod, Invalid, Failed, Timeout, Lost, Moved]
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) kind: Kind,
    pub(super) role: Role,
    pub(super) origin: Origin,
    /// The callee's lease for a link, the id of an HTTP request, or 0.
    pub(super) id: u64,
    /// What is left until the caller's deadline.
    pub(super) timeout: Duration,
    /// The name of the placement, or of the instance.
    pub(super) scope: Bytes,
    pub(super) key: Bytes,
    pub(super) method: Bytes,
    pub(super) trace: Bytes,
    pub(super) body: Bytes,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// The answer to a call, or the end of a stream.
    Done(Bytes),
    Failed(CallError),
    /// The handler of a stream has begun.
    Accepted,
    Item(Bytes),
}

impl Request {
    /// A request that no handler gets.
    pub(super) fn control(kind: Kind, id: u64, body: Bytes) -> Self {
        Self {
            kind,
            role: Role::Instance,
            origin: Origin::Outside,
            id,
            timeout: Duration::ZERO,
            scope: Bytes::new(),
            key: Bytes::new(),
            method: Bytes::new(),
            trace: Bytes::new(),
            body,
        }
    }

    pub(super) fn encode(&self) -> Bytes {
        let fields = [&self.scope, &self.key, &self.method, &self.trace, &self.body];
        let bytes: usize = fields.iter().map(|field| field.len()).sum();
        let mut writer = Writer(BytesMut::with_capacity(bytes + 40));
        writer.byte(position(&KINDS, self.kind)).byte(position(&ROLES, self.role));
        writer.byte(position(&ORIGINS, self.origin));
        writer.0.put_u64(self.id);
        // Rounded up, so that the callee does not give up before the caller.
        writer.0.put_u64(u64::try_from(self.timeout.as_millis() + 1).unwrap_or(u64::MAX));
        for field in fields {
            writer.field(field);
        }
        writer.finish()
    }

    pub(super) fn decode(bytes: Bytes) -> Option<Self> {
        let mut fields = Fields(bytes);
        Some(Self {
            kind: *KINDS.get(usize::from(fields.byte()?))?,
            role: *ROLES.get(usize::from(fields.byte()?))?,
            origin: *ORIGINS.get(usize::from(fields.byte()?))?,
            id: fields.0.try_get_u64().ok()?,
            timeout: Duration::from_millis(fields.0.try_get_u64().ok()?),
            scope: fields.field()?,
            key: fields.field()?,
            method: fields.field()?,
            trace: fields.field()?,
            body: fields.field()?,
        })
    }
}

impl Reply {
    pub(super) fn of(outcome: Result<Bytes, CallError>) -> Self {
        outcome.map_or_else(Self::Failed, Self::Done)
    }

    /// What a transport has delivered.
    pub(super) fn of_transport(reply: Result<Bytes, TransportError>) -> Self {
        match reply {
            Ok(reply) => Self::decode(reply),
            Err(TransportError::Refused(reason) | TransportError::Undelivered(reason)) => {
                Self::Failed(CallError::unavailable(reason))
            }
            Err(TransportError::Lost(reason)) => {
                Self::Failed(CallError::begun(CallErrorKind::Lost, reason))
            }
        }
    }

    pub(super) fn encode(&self) -> Bytes {
        match self {
            Self::Done(body) => [&[0], &body[..]].concat().into(),
            Self::Failed(error) => {
                let progress = if error.may_have_run() {
                    1 + position(&ERROR_CLASSES, error.class())
                } else {
                    0
                };
                let head = [1, position(&ERROR_KINDS, error.kind()), progress];
                let reason = error.message();
                let reason = &reason[..reason.floor_char_boundary(MAX_REASON_BYTES)];
                [&head, reason.as_bytes()].concat().into()
            }
            Self::Accepted => Bytes::from_static(&[2]),
            Self::Item(body) => [&[3], &body[..]].concat().into(),
        }
    }

    pub(super) fn decode(bytes: Bytes) -> Self {
        match &bytes[..] {
            [0, ..] => Self::Done(bytes.slice(1..)),
            [1, kind, progress, reason @ ..] => {
                let kind = *ERROR_KINDS.get(usize::from(*kind)).unwrap_or(&CallErrorKind::Failed);
                let reason = String::from_utf8_lossy(reason);
                let Some(class) = progress.checked_sub(1) else {
                    return Self::Failed(CallError::refused(kind, reason));
                };
                let class = *ERROR_CLASSES.get(usize::from(class)).unwrap_or(&ErrorClass::Other);
                Self::Failed(CallError::begun(kind, reason).with_class(class))
            }
            [2, ..] => Self::Accepted,
            [3, ..] => Self::Item(bytes.slice(1..)),
            _ => Self::Failed(unexpected()),
        }
    }
}

pub(super) fn unexpected() -> CallError {
    CallError::begun(CallErrorKind::Lost, "the reply is not understood")
}

pub(super) fn encode_request<Q: Serialize + DeserializeOwned>(
    request: &Q,
) -> Result<Bytes, CallError> {
    encode(request).map_err(|reason| {
        CallError::refused(CallErrorKind::Invalid, format!("the request {reason}"))
    })
}

pub(super) fn decode_request<Q: DeserializeOwned>(request: &[u8]) -> Result<Q, CallError> {
    quorate_codec::from_slice(request).map_err(|error| {
        CallError::refused(
            CallErrorKind::Invalid,
            format!("the request cannot be decoded: {error}"),
        )
    })
}

pub(super) fn encode_answer<A: Serialize + DeserializeOwned>(
    answer: &A,
) -> Result<Bytes, CallError> {
    encode(answer)
        .map_err(|reason| CallError::begun(CallErrorKind::Failed, format!("the answer {reason}")))
}

pub(super) fn decode_answer<A: DeserializeOwned>(answer: &[u8]) -> Result<A, CallError> {
    quorate_codec::from_slice(answer).map_err(|error| {
        CallError::begun(CallErrorKind::Failed, format!("the answer cannot be decoded: {error}"))
    })
}

fn encode<T: Serialize + DeserializeOwned>(value: &T) -> Result<Bytes, String> {
    let bytes = quorate_codec::unstable::to_message(value)
        .map_err(|error| format!("cannot be encoded: {error}"))?;
    if bytes.len() > MAX_MESSAGE_BYTES {
        return Err(format!("has {} bytes, the limit is {MAX_MESSAGE_BYTES}", bytes.len()));
    }
    Ok(bytes.into())
}

fn position<T: PartialEq>(all: &[T], one: T) -> u8 {
    (0..).zip(all).find(|(_, other)| **other == one).map_or(u8::MAX, |(at, _)| at)
}

/// Writes single bytes, and fields that follow their lengths.
#[derive(Default)]
pub(super) struct Writer(pub(super) BytesMut);

impl Writer {
    pub(super) fn byte(&mut self, byte: u8) -> &mut Self {
        self.0.put_u8(byte);
        self
    }

    pub(super) fn field(&mut self, field: &[u8]) -> &mut Self {
        // No transport takes a message whose length would not fit.
        self.0.put_u32(u32::try_from(field.len()).unwrap_or(u32::MAX));
        self.0.put_slice(field);
        self
    }

    pub(super) fn finish(self) -> Bytes {
        self.0.freeze()
    }
}

/// Reads what a [`Writer`] has written.
pub(super) struct Fields(pub(super) Bytes);

impl Fields {
    pub(super) fn byte(&mut self) -> Option<u8> {
        self.0.try_get_u8().ok()
    }

    pub(super) fn field(&mut self) -> Option<Bytes> {
        let length = usize::try_from(self.0.try_get_u32().ok()?).ok()?;
        (length <= self.0.len()).then(|| self.0.split_to(length))
    }

    pub(super) fn text(&mut self) -> Option<String> {
        String::from_utf8(self.field()?.to_vec()).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{Random, SeededRandom};

    #[test]
    fn a_request_has_its_documented_bytes_and_no_part_of_it_is_one() {
        let request = Request {
            role: Role::Primary,
            timeout: Duration::from_millis(8),
            scope: "p".into(),
            key: "k".into(),
            method: "m".into(),
            ..Request::control(Kind::Stream, 7, "b".into())
        };
        let bytes = request.encode();
        let numbers = b"\x01\x02\0\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x09";
        let fields = b"\0\0\0\x01p\0\0\0\x01k\0\0\0\x01m\0\0\0\0\0\0\0\x01b";
        assert_eq!(bytes, [&numbers[..], fields].concat());
        let timeout = Duration::from_millis(9);
        assert_eq!(Request::decode(bytes.clone()), Some(Request { timeout, ..request }));
        assert!((0..bytes.len()).all(|length| Request::decode(bytes.slice(..length)).is_none()));
    }

    #[test]
    fn any_bytes_are_a_reply_that_is_read_back() {
        let random = SeededRandom::new(1);
        for _ in 0..10_000 {
            let bytes: Bytes =
                (0..random.below(8)).map(|_| random.below(11).to_le_bytes()[0]).collect();
            let reply = Reply::decode(bytes);
            assert_eq!(Reply::decode(reply.encode()), reply);
        }
    }
}
