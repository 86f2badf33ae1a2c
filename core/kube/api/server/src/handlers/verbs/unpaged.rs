//! Lists without a limit. They are sent while they are read, so they are never in memory as a whole.
//!
//! Invariants: all objects are of one revision; an error after the start of the response aborts it.

use super::list::{next_piece, position};
use super::reader::Reader;
use crate::protocol::flow_control::Reservation;
use crate::protocol::gzip::to_pack;
use crate::protocol::response::{Failure, Reply, reply};
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use std::io;
use std::sync::Arc;

/// Responds with a complete list.
pub(super) async fn list(mut reader: Reader) -> Result<Reply, Failure> {
    let reading = Arc::clone(&reader.reading);
    let view = reading.view()?;
    let length = if view.is_protobuf() { reader.measure().await? } else { 0 };
    let (first, memory) = read(&mut reader).await?;
    reading.call.flow.release();
    let warnings = reader.warnings.clone();
    let metadata = position(reader.chunks.revision());
    if reader.chunks.is_over() {
        return Ok(reply::warn(view.list_reply(&metadata, vec![first])?, &warnings));
    }
    let first = [view.list_head(&metadata, length)?, first].concat();
    let rest = stream::try_unfold(reader, next);
    let pieces = stream::iter([Ok(to_pack(first, memory))]).chain(rest);
    Ok(reply::warn(reply::pieces(pieces, reading.call.accepted.encoding), &warnings))
}

/// Encodes the next objects. If they will be compressed, their memory stays reserved until then.
async fn read(reader: &mut Reader) -> Result<(Vec<u8>, Option<Reservation>), Failure> {
    let memory = reader.reading.call.flow.reserve(reader.chunks.expected()).await;
    let text = next_piece(reader, usize::MAX).await?;
    Ok((text, if reader.reading.call.accepts_gzip { memory } else { None }))
}

/// The next part of the response.
async fn next(mut reader: Reader) -> io::Result<Option<(Bytes, Reader)>> {
    if reader.chunks.is_over() {
        return Ok(None);
    }
    let piece = read(&mut reader).await.and_then(|(mut text, memory)| {
        if reader.chunks.is_over() {
            text.extend_from_slice(reader.reading.view()?.list_end(reader.count == 0));
        }
        Ok(to_pack(text, memory))
    });
    match piece {
        Ok(piece) => Ok(Some((piece, reader))),
        Err(error) => {
            let kind = &reader.reading.info.kind;
            tracing::warn!(%kind, %error, "aborting an incomplete list response");
            Err(io::Error::other(error.to_string()))
        }
    }
}
