//! A body as messages, each with as many of its pieces as were ready.
//!
//! Invariant: a body ends with a piece that says so. If the messages end without it, the body fails.

use super::Body;
use super::head::{decode_headers, encode_headers};
use crate::TaskError;
use crate::calls::wire::{Fields, Writer};
use crate::error::with_sources;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, Full, StreamBody};

/// The size from which a message takes no further piece.
const MESSAGE_BYTES: usize = 256 << 10;

const DATA: u8 = 0;
const TRAILERS: u8 = 1;
const END: u8 = 2;
const ERROR: u8 = 3;

pub(super) type Messages = BoxStream<'static, Result<Bytes, TaskError>>;

/// Turns a body into messages.
pub(super) struct Splitter {
    /// `None` once the last piece is written.
    body: Option<Body>,
    /// The rest of a frame that did not fit into a message.
    data: Bytes,
}

impl Splitter {
    pub(super) fn new(body: Body) -> Self {
        Self { body: Some(body), data: Bytes::new() }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.body.is_none()
    }

    /// Waits for the next message.
    pub(super) async fn next(&mut self) -> Option<Bytes> {
        self.body.as_ref()?;
        let mut writer = Writer::default();
        self.write_piece(&mut writer).await;
        self.write_ready(&mut writer);
        Some(writer.finish())
    }

    /// Adds the pieces for which there is no need to wait.
    pub(super) fn write_ready(&mut self, writer: &mut Writer) {
        while self.fits(writer) && self.write_piece(writer).now_or_never().is_some() {}
    }

    /// Adds pieces until the body has ended, or the message is full.
    pub(super) async fn write_all(&mut self, writer: &mut Writer) {
        while self.fits(writer) {
            self.write_piece(writer).await;
        }
    }

    fn fits(&self, writer: &Writer) -> bool {
        !self.has_ended() && writer.0.len() < MESSAGE_BYTES
    }

    /// It is safe to cancel.
    async fn write_piece(&mut self, writer: &mut Writer) {
        let Some(body) = &mut self.body else { return };
        if self.data.is_empty() {
            let frame = if body.is_end_stream() { None } else { body.frame().await };
            match frame.map(|frame| frame.map(Frame::into_data)) {
                Some(Ok(Ok(data))) => self.data = data,
                Some(Ok(Err(frame))) => {
                    let trailers = frame.into_trailers().unwrap_or_default();
                    writer.byte(TRAILERS).field(&encode_headers(&trailers));
                    return;
                }
                Some(Err(error)) => return self.end(writer, ERROR, &with_sources(&error)),
                None => return self.end(writer, END, ""),
            }
        }
        writer.byte(DATA).field(&self.data.split_to(self.data.len().min(MESSAGE_BYTES)));
    }

    fn end(&mut self, writer: &mut Writer, tag: u8, reason: &str) {
        writer.byte(tag).field(reason.as_bytes());
        self.body = None;
    }
}

/// The body whose pieces begin in `first`. If that has it all, its size is known.
pub(super) fn join(first: Fields, rest: Messages) -> Body {
    if let Some(whole) = whole(Fields(first.0.clone())) {
        return Body::new(Full::new(whole));
    }
    let frames = stream::try_unfold((first, rest), async |(mut fields, mut rest)| {
        while fields.0.is_empty() {
            fields = Fields(rest.next().await.ok_or("the body was cut short")??);
        }
        let frame = match fields.byte().zip(fields.field()).ok_or("the body is damaged")? {
            (DATA, data) => Frame::data(data),
            (TRAILERS, bytes) => {
                Frame::trailers(decode_headers(bytes).ok_or("the trailers are damaged")?)
            }
            (END, _) => return Ok::<_, TaskError>(None),
            (_, reason) => return Err(String::from_utf8_lossy(&reason).into()),
        };
        Ok(Some((frame, (fields, rest))))
    });
    Body::new(StreamBody::new(frames))
}

/// The data of a complete body without trailers.
fn whole(mut fields: Fields) -> Option<Bytes> {
    let mut parts = Vec::new();
    loop {
        match fields.byte().zip(fields.field())? {
            (DATA, data) => parts.push(data),
            (END, _) if parts.len() == 1 => return parts.pop(),
            (END, _) => return Some(parts.concat().into()),
            _ => return None,
        }
    }
}
