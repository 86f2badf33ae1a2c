//! What a relay has to change in a gRPC call, so that the call behaves like one to the owner itself.

use super::Body;
use crate::CallError;
use futures::stream;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, StreamBody};
use std::time::Duration;

const TIMEOUT: &str = "grpc-timeout";
/// The units of a timeout, from the finest, with their nanoseconds.
const UNITS: [(&str, u128); 6] = [
    ("n", 1),
    ("u", 1_000),
    ("m", 1_000_000),
    ("S", 1_000_000_000),
    ("M", 60_000_000_000),
    ("H", 3_600_000_000_000),
];
/// A timeout has at most eight digits.
const MAX_COUNT: u128 = 99_999_999;

/// The time that a client has given its call.
#[derive(Clone, Copy)]
pub(super) struct Timeout {
    nanos: u128,
}

impl Timeout {
    pub(super) fn of(headers: &HeaderMap) -> Option<Self> {
        let text = headers.get(TIMEOUT)?.to_str().ok()?;
        let nanos = UNITS.iter().find_map(|(unit, nanos)| {
            Some(u128::from(text.strip_suffix(unit)?.parse::<u32>().ok()?) * nanos)
        })?;
        Some(Self { nanos })
    }

    /// Writes what is left after a wait. Zero is no valid timeout.
    pub(super) fn write_rest(self, waited: Duration, headers: &mut HeaderMap) {
        let rest = self.nanos.saturating_sub(waited.as_nanos()).max(1);
        if let Some((unit, nanos)) = UNITS.iter().find(|(_, nanos)| rest / nanos <= MAX_COUNT) {
            let value = HeaderValue::try_from(format!("{}{unit}", rest / nanos));
            headers.insert(TIMEOUT, value.expect("it has only digits and a letter"));
        }
    }
}

/// Ends a gRPC response with the status `UNAVAILABLE` if its owner is lost. A body that fails would reset the stream, which
/// clients report as `INTERNAL`. Other responses stay as they are, also those of gRPC-Web, which has no trailers.
pub(super) fn end_with_status(headers: &HeaderMap, body: Body) -> Body {
    let subtype =
        headers.get(CONTENT_TYPE).and_then(|it| it.as_bytes().strip_prefix(b"application/grpc"));
    if subtype.is_none_or(|it| it.starts_with(b"-")) || body.is_end_stream() {
        return body;
    }
    let frames = stream::unfold(Some(body), async |body: Option<Body>| {
        let mut body = body?;
        let frame = match body.frame().await? {
            Err(error) if error.is::<CallError>() => Ok(Frame::trailers(unavailable())),
            frame => frame,
        };
        let rest = frame.as_ref().is_ok_and(Frame::is_data).then_some(body);
        Some((frame, rest))
    });
    Body::new(StreamBody::new(frames))
}

fn unavailable() -> HeaderMap {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("14"));
    trailers.insert("grpc-message", HeaderValue::from_static("the owner is gone"));
    trailers
}
