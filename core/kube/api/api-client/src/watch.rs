//! A stream of changes, one JSON document per line.

use crate::Unanswered;
use crate::channel::{Answer, ConnectionGuard};
use crate::client::object;
use crate::status::{malformed, of_status, refusal, unanswered};
use bytes::{Bytes, BytesMut};
use http_body_util::{BodyExt, Collected};
use hyper::body::Incoming;
use quorate_resources::{Error, KindInfo, Object};
use quorate_seams::{SharedClock, timeout};
use quorate_types::{ObjectKey, Revision};
use serde_json::Value;
use std::fmt;
use std::time::Duration;

/// A watch that has been silent for this long is dead: servers send a bookmark every minute.
const IDLE_TIMEOUT: Duration = Duration::from_secs(150);

/// An event of a watch.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum WatchEvent {
    /// An object was created or changed; this is its present state.
    Put(Object),
    /// An object was deleted, or is no longer selected; this is its last state.
    Deleted(Object),
    /// All changes up to this revision have been delivered.
    Bookmark(Revision),
}

impl WatchEvent {
    /// The revision after which a new watch continues.
    #[must_use]
    pub fn revision(&self) -> Option<Revision> {
        match self {
            Self::Put(object) | Self::Deleted(object) => object.metadata.resource_version,
            Self::Bookmark(revision) => Some(*revision),
        }
    }
}

/// A stream of changes from one server.
pub struct Watch {
    info: KindInfo,
    body: Incoming,
    buffer: BytesMut,
    clock: SharedClock,
    _guard: ConnectionGuard,
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("kind", &self.info.kind).finish_non_exhaustive()
    }
}

impl Watch {
    pub(crate) async fn new(
        info: KindInfo,
        answer: Answer,
        clock: SharedClock,
    ) -> Result<Self, Error> {
        let (status, body) = (answer.response.status(), answer.response.into_body());
        if status.is_success() {
            let buffer = BytesMut::new();
            return Ok(Self { info, body, buffer, clock, _guard: answer.guard });
        }
        let body = timeout(&*clock, IDLE_TIMEOUT, body.collect()).await;
        let body = body.and_then(Result::ok).map(Collected::to_bytes).unwrap_or_default();
        Err(refusal(status, &body, &info.group_kind(), &ObjectKey::cluster("")))
    }

    /// The next event; `None` once the server has ended the watch. Dropping the future loses nothing.
    ///
    /// # Errors
    /// The connection was lost, or history was compacted. The watch is over.
    pub async fn next(&mut self) -> Result<Option<WatchEvent>, Error> {
        loop {
            if let Some(line) = self.line() {
                return self.event(&line).map(Some);
            }
            let lost = |reason: String| {
                let server = "watch connection".to_owned();
                unanswered(&Unanswered { server, reason, sent: false })
            };
            match timeout(&*self.clock, IDLE_TIMEOUT, self.body.frame()).await {
                Some(Some(Ok(frame))) => {
                    if let Ok(data) = frame.into_data() {
                        self.buffer.extend_from_slice(&data);
                    }
                }
                Some(Some(Err(error))) => return Err(lost(error.to_string())),
                Some(None) if self.buffer.is_empty() => return Ok(None),
                Some(None) => return Err(lost("ended within an event".to_owned())),
                None => return Err(lost(format!("no data for {IDLE_TIMEOUT:?}"))),
            }
        }
    }

    fn line(&mut self) -> Option<Bytes> {
        let end = self.buffer.iter().position(|byte| *byte == b'\n')?;
        Some(self.buffer.split_to(end + 1).freeze())
    }

    fn event(&self, line: &[u8]) -> Result<WatchEvent, Error> {
        let what = &self.info.plural;
        let mut event: Value =
            serde_json::from_slice(line).map_err(|error| malformed(what, error))?;
        let value = event["object"].take();
        let kind = event["type"].as_str().unwrap_or_default();
        match kind {
            "ADDED" | "MODIFIED" => object(&self.info, value).map(WatchEvent::Put),
            "DELETED" => object(&self.info, value).map(WatchEvent::Deleted),
            "BOOKMARK" => {
                let text = value.pointer("/metadata/resourceVersion").and_then(Value::as_str);
                let revision = text.and_then(|text| text.parse().ok()).map(Revision);
                let revision =
                    revision.ok_or_else(|| malformed(what, "a bookmark has no resourceVersion"))?;
                Ok(WatchEvent::Bookmark(revision))
            }
            "ERROR" => {
                let code = value["code"].as_u64().and_then(|code| u16::try_from(code).ok());
                let key = ObjectKey::cluster("");
                Err(of_status(code.unwrap_or(500), &value, &self.info.group_kind(), &key))
            }
            other => Err(malformed(what, format!("unknown event type {other:?}"))),
        }
    }
}
