//! Reads the bodies of requests, up to a limit.

use super::duplicates;
use crate::BoxError;
use crate::protocol::flow_control::{Client, LARGE_BYTES, LargeBodyPermit, Reservation};
use crate::protocol::protobuf::{self, ProtobufError};
use crate::protocol::response::Failure;
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::EXPECT;
use hyper::{HeaderMap, Method};
use quorate_resources::manifest;
use quorate_types::limits::MAX_MANIFEST_BYTES;
use serde_json::Value;
use std::borrow::Cow;
use std::pin::{Pin, pin};
use tokio::task::yield_now;

const OBJECT_TYPES: &str =
    "application/json, application/yaml, application/vnd.kubernetes.protobuf";

/// How much of a body that is too large is read and discarded: a client that is disconnected while it sends sees a
/// broken connection instead of the response.
const MAX_DISCARDED_BYTES: usize = 16 * MAX_MANIFEST_BYTES;
/// Short bodies reserve this many times their length until their requests are answered, because decoded objects take
/// as much. Long bodies reserve only their length, because few of them are handled at once.
const DECODED_SIZE_FACTOR: usize = 8;
/// After this many bytes, the task yields to others: a client may send faster than the server copies.
const YIELD_BYTES: usize = 256 * 1024;

/// The body of a request, not read yet.
pub(crate) trait RequestBody: Body<Data = Bytes, Error: Into<BoxError>> {}

impl<B: Body<Data = Bytes, Error: Into<BoxError>>> RequestBody for B {}

/// Whether the client waits for `100 Continue` before it sends the body.
pub(crate) fn is_held_back(headers: &HeaderMap) -> bool {
    headers.get(EXPECT).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"))
}

/// Reads a whole body. It reserves memory for all of it first, so that two bodies cannot block each other, and waits
/// for a permit if the body is long; until then, the data stays with the client and in transit. The memory stays
/// reserved until the last use of the bytes.
///
/// Memory and the user's rate limit come before the permit: a request that waits for them must not hold one.
pub(crate) async fn read<B: RequestBody>(
    body: B,
    is_held_back: bool,
    client: Option<&Client>,
    permit: &mut LargeBodyPermit,
) -> Result<Bytes, Failure> {
    let too_large = || Failure::BodyTooLarge { limit: MAX_MANIFEST_BYTES };
    let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    let is_too_large = announced > MAX_MANIFEST_BYTES;
    let mut reservation = match client.filter(|_| !is_too_large) {
        Some(client) => Some(client.reserve(memory_for(longest(&body.size_hint()))).await),
        None => None,
    };
    // What is refused unread costs nothing.
    let charged = if is_too_large { 0 } else { announced };
    throttle(client, charged).await;
    let mut refused = match is_too_large {
        true => Some(too_large()),
        false => permit.acquire(announced).await.err(),
    };
    if (is_held_back || announced > MAX_DISCARDED_BYTES)
        && let Some(failure) = refused
    {
        return Err(failure);
    }
    if refused.is_some() {
        reservation = None;
    }
    // Allocated at once, because a growing buffer would be copied again and again.
    let whole = BytesMut::with_capacity(if refused.is_none() { announced } else { 0 });
    let (mut body, mut bytes, mut length) = (pin!(body), whole, 0);
    loop {
        if let (Some(reservation), Some(client)) = (&mut reservation, client) {
            reservation.await_sender(client);
        }
        let Some(frame) = permit.receive(next(&mut body)).await else { break };
        let Ok(data) = frame?.into_data() else { continue };
        let before = length;
        length += data.len();
        if length > MAX_DISCARDED_BYTES {
            return Err(too_large());
        }
        if length / YIELD_BYTES > before / YIELD_BYTES {
            yield_now().await;
        }
        if refused.is_none() {
            refused = match length > MAX_MANIFEST_BYTES {
                true => Some(too_large()),
                // Some clients do not announce the length, and a client that paused has lost its permit.
                false => permit.acquire(length).await.err(),
            };
        }
        match refused {
            None => bytes.extend_from_slice(&data),
            Some(_) => (bytes, reservation) = (BytesMut::new(), None),
        }
    }
    reservation.iter_mut().for_each(Reservation::received);
    throttle(client, length.saturating_sub(charged)).await;
    if let Some(failure) = refused {
        return Err(failure);
    }
    let bytes = bytes.freeze();
    Ok(match reservation {
        Some(reservation) => {
            reservation.shrink(memory_for(bytes.len()));
            reservation.around(bytes)
        }
        None => bytes,
    })
}

async fn throttle(client: Option<&Client>, bytes: usize) {
    if let Some(client) = client {
        client.throttle(bytes).await;
    }
}

/// The next frame of a body.
async fn next<B: RequestBody>(body: &mut Pin<&mut B>) -> Option<Result<Frame<Bytes>, Failure>> {
    let frame = body.frame().await?;
    Some(frame.map_err(|error| {
        let error: BoxError = error.into();
        Failure::bad(format!("the body cannot be read: {error}"))
    }))
}

/// The most bytes of a body to keep. Some clients do not announce the length.
fn longest(hint: &SizeHint) -> usize {
    let upper = hint.upper().and_then(|length| usize::try_from(length).ok());
    upper.map_or(MAX_MANIFEST_BYTES, |length| length.min(MAX_MANIFEST_BYTES))
}

/// How much memory to reserve for a body of this length.
fn memory_for(length: usize) -> usize {
    if length < LARGE_BYTES { length * DECODED_SIZE_FACTOR } else { length }
}

/// The media type of an apply.
pub(crate) const APPLY: &str = "application/apply-patch+yaml";

/// An object or a patch as a client has sent it.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) value: Value,
    /// A message for each field that occurs twice. The last one counts.
    pub(crate) duplicates: Vec<String>,
}

/// Decodes the body of a write.
pub(crate) fn sent(method: &Method, media_type: &str, bytes: &[u8]) -> Result<Sent, Failure> {
    match (method, media_type) {
        (&Method::PATCH, APPLY) => lenient_yaml(bytes),
        (&Method::PATCH, _) | (_, "application/json") => {
            let text = text(bytes)?;
            let value = parse_json(&text)?;
            Ok(Sent { duplicates: duplicates::find(text.as_bytes(), &value), value })
        }
        (_, "application/yaml") => lenient_yaml(bytes),
        _ => Ok(Sent { value: object(media_type, bytes)?, duplicates: Vec::new() }),
    }
}

/// The object in a body, in one of the supported formats.
pub(crate) fn object(media_type: &str, bytes: &[u8]) -> Result<Value, Failure> {
    match media_type {
        "application/json" => json(bytes),
        "application/yaml" | "application/x-yaml" | "text/yaml" => yaml(bytes),
        protobuf::MEDIA_TYPE => protobuf::object(bytes).map_err(|error| match error {
            ProtobufError::Unknown { .. } => Failure::MediaType { accepted: OBJECT_TYPES },
            other => Failure::bad(format!("the body is not valid protobuf: {other}")),
        }),
        _ => Err(Failure::MediaType { accepted: OBJECT_TYPES }),
    }
}

/// The text of a body in UTF-8, or in UTF-16 with a byte order mark, as Windows PowerShell saves it. UTF-8 is not copied.
fn text(bytes: &[u8]) -> Result<Cow<'_, str>, Failure> {
    let (text, encoding, had_errors) = encoding_rs::UTF_8.decode(bytes);
    if had_errors {
        return Err(Failure::bad(format!("the body is not {}: send it as UTF-8", encoding.name())));
    }
    Ok(text)
}

/// JSON in the encodings in which editors save it.
pub(crate) fn json(bytes: &[u8]) -> Result<Value, Failure> {
    parse_json(&text(bytes)?)
}

fn parse_json(text: &str) -> Result<Value, Failure> {
    serde_json::from_str(text)
        .map_err(|error| Failure::bad(format!("the body is not valid JSON: {error}")))
}

/// YAML, which includes JSON, in the encodings in which editors save it.
pub(crate) fn yaml(bytes: &[u8]) -> Result<Value, Failure> {
    lenient_yaml(bytes).map(|sent| sent.value)
}

fn lenient_yaml(bytes: &[u8]) -> Result<Sent, Failure> {
    let text = text(bytes)?;
    // Clients send JSON for an apply, and its own parser takes a fraction of the time.
    if let Ok(value @ Value::Object(_)) = serde_json::from_str(&text)
        && !has_fraction(&value)
        && duplicates::find(text.as_bytes(), &value).is_empty()
    {
        return Ok(Sent { value, duplicates: Vec::new() });
    }
    let (value, duplicate) = manifest::lenient_value(&text)
        .map_err(|error| Failure::bad(format!("the body is not valid YAML: {error}")))?;
    Ok(Sent { value, duplicates: duplicate.into_iter().collect() })
}

/// Whether there is a number such as `1.0`, which is an integer in YAML.
fn has_fraction(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_fraction),
        Value::Object(fields) => fields.values().any(has_fraction),
        other => other.is_f64(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::flow_control::{Backlog, FairSemaphore};
    use futures::stream::iter;
    use futures::{FutureExt, StreamExt};
    use http_body_util::{Full, StreamBody};
    use quorate_seams::ManualClock;
    use std::convert::Infallible;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    /// Reads a body that arrives in pieces, and returns how many bytes of it were read.
    async fn taken(length: usize) -> (Result<Bytes, Failure>, usize) {
        const PIECE: usize = 1 << 16;
        let taken = AtomicUsize::new(0);
        let pieces = iter(0..length / PIECE).map(|_| {
            taken.fetch_add(PIECE, Ordering::Relaxed);
            Ok::<_, Infallible>(Frame::data(Bytes::from_static(&[b' '; PIECE])))
        });
        let read =
            read(StreamBody::new(pieces), false, None, &mut LargeBodyPermit::default()).await;
        (read, taken.load(Ordering::Relaxed))
    }

    #[test]
    fn json_is_read_in_the_encodings_in_which_people_save_it() {
        let text = "\u{feff}{\"greeting\": \"grüß dich\"}";
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &wide] {
            assert_eq!(json(bytes).unwrap()["greeting"], "grüß dich");
        }
        assert!(json(b"{\0}\0").is_err(), "UTF-16 needs a byte order mark");
        let refusal = json(b"\"caf\xe9\"").unwrap_err().to_string();
        assert!(refusal.contains("not UTF-8"), "{refusal}");
    }

    #[tokio::test]
    async fn an_oversized_body_is_drained_and_rejected() {
        let (whole, _) = taken(1 << 20).await;
        assert_eq!(whole.unwrap().len(), 1 << 20);
        let (refused, bytes) = taken(2 * MAX_MANIFEST_BYTES).await;
        assert!(matches!(refused, Err(Failure::BodyTooLarge { .. })), "{refused:?}");
        assert_eq!(bytes, 2 * MAX_MANIFEST_BYTES, "a client that still sends gets no answer");
        let (refused, bytes) = taken(2 * MAX_DISCARDED_BYTES).await;
        assert!(refused.is_err() && bytes < 2 * MAX_DISCARDED_BYTES, "there is an end to it");
    }

    #[tokio::test]
    async fn an_oversized_body_gets_no_100_continue() {
        let body = || Full::new(Bytes::from(vec![b' '; MAX_MANIFEST_BYTES + 1]));
        for is_held_back in [true, false] {
            let refused = read(body(), is_held_back, None, &mut LargeBodyPermit::default()).await;
            assert!(matches!(refused, Err(Failure::BodyTooLarge { .. })));
        }
    }

    #[tokio::test]
    async fn a_body_reserves_its_decoded_size_until_it_is_dropped() {
        let backlog = Backlog::new(ManualClock::new());
        let alice = backlog.client().named("alice");
        for (length, counted) in [(100, 100 * DECODED_SIZE_FACTOR), (LARGE_BYTES, LARGE_BYTES)] {
            let body = Full::new(Bytes::from(vec![b' '; length]));
            let bytes =
                read(body, false, Some(&alice), &mut LargeBodyPermit::default()).await.unwrap();
            assert_eq!((bytes.len(), backlog.figures().0), (length, counted));
        }
        assert_eq!(backlog.figures().0, 0);
    }

    #[tokio::test]
    async fn a_body_that_waits_for_memory_holds_no_permit() {
        let clock = ManualClock::new();
        let (backlog, semaphore) = (Backlog::new(clock.clone()), FairSemaphore::new(1));
        backlog.limit(4 * LARGE_BYTES);
        let [mallory, alice] = ["mallory", "alice"].map(|user| backlog.client().named(user));
        let unread = mallory.reserve_anyway(2 * LARGE_BYTES);
        let body = || Full::new(Bytes::from(vec![b' '; LARGE_BYTES]));
        let [mut hers, mut his] =
            [&alice, &mallory].map(|it| LargeBodyPermit::new(&semaphore, it.user(), clock.clone()));
        let mut waits = read(body(), false, Some(&mallory), &mut his).boxed();
        assert!((&mut waits).now_or_never().is_none());
        assert_eq!((semaphore.count().handled, semaphore.count().waiting), (0, 0));
        let taken = read(body(), false, Some(&alice), &mut hers).now_or_never();
        assert!(matches!(taken, Some(Ok(_))));
        drop((taken, hers, unread));
        clock.advance(Duration::from_secs(1));
        assert_eq!(waits.await.unwrap().len(), LARGE_BYTES);
    }
}
