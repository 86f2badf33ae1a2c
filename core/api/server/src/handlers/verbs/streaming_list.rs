//! Lists without a limit. They are encoded while they are read, so they are never in memory as a whole, and
//! stored objects are copied without being decoded if the client accepts the stored format.
//!
//! Invariants: all objects are of one revision; an error after the start of the response aborts it.

use super::chunks::{ChunkReader, cost, length, selected};
use super::{Context, render, undecodable};
use crate::handlers::{Call, conversion};
use crate::protocol::flow_control::Reservation;
use crate::protocol::gzip::to_pack;
use crate::protocol::request::{Selection, selectable};
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use quorate_resources::{KindInfo, PageRequest, write_stored};
use quorate_store::KeyValue;
use std::io;
use std::sync::Arc;

/// Encodes the selected objects from a position on.
struct Reader {
    api: Served,
    call: Arc<Call>,
    info: Arc<KindInfo>,
    selection: Arc<Selection>,
    chunks: ChunkReader,
    /// Whether an item was written, so that the next one needs a comma.
    begun: bool,
    /// Warnings about the first objects; `None` once the response has begun.
    warnings: Option<Vec<String>>,
}

impl Reader {
    /// Encodes the next objects. If they will be compressed, their memory stays reserved until then.
    async fn read(&mut self) -> Result<(Vec<u8>, Option<Reservation>), Failure> {
        let memory = self.call.flow.reserve(self.chunks.expected()).await;
        let stored = self.chunks.next(usize::MAX, &self.call.flow.cpu_pool).await?;
        self.call.flow.throttle(cost(&stored)).await;
        let mut text = match self.copies() {
            true => self.copied(stored).await?,
            false => self.rendered(stored).await?,
        };
        self.begun |= !text.is_empty();
        if self.chunks.is_over() {
            text.extend_from_slice(b"]}\n");
        }
        Ok((text, memory.filter(|_| self.call.accepts_gzip)))
    }

    /// Whether objects are sent as they are stored.
    fn copies(&self) -> bool {
        let is_read = self.info.evolves() || self.selection.needs_conversion();
        self.call.wants_as_stored(&self.info) && !is_read
    }

    async fn copied(&self, stored: Vec<KeyValue>) -> Result<Vec<u8>, Failure> {
        let (info, selection) = (Arc::clone(&self.info), Arc::clone(&self.selection));
        let are_selected = selection.is_everything() || self.chunks.is_exact();
        let (cpu_pool, bytes, begun) = (&self.call.flow.cpu_pool, length(&stored), self.begun);
        let copy = move || {
            let mut text = Vec::with_capacity(bytes + 40 * stored.len());
            for kv in &stored {
                if !are_selected && !selection.matches(&selectable(&info, kv)?) {
                    continue;
                }
                if begun || !text.is_empty() {
                    text.push(b',');
                }
                write_stored(kv, &mut text)?;
            }
            Ok(text)
        };
        let _permit = cpu_pool.acquire().await;
        cpu_pool.process(bytes, copy).await
    }

    async fn rendered(&mut self, stored: Vec<KeyValue>) -> Result<Vec<u8>, Failure> {
        let (cpu_pool, bytes) = (&self.call.flow.cpu_pool, length(&stored));
        let permit = cpu_pool.acquire().await;
        let found = selected(&self.info, &self.selection, stored, cpu_pool).await?;
        drop(permit);
        let objects: Vec<_> = found.into_iter().map(|(object, _)| object).collect();
        if let Some(warnings) = &mut self.warnings {
            *warnings = undecodable::warnings(&self.info, &objects);
        }
        let (api, call, info) = (&self.api, &self.call, &*self.info);
        let objects = conversion::selected(api, call, info, &self.selection, objects).await?;
        let objects = conversion::shown(api, call, info, objects).await?;
        let _permit = cpu_pool.acquire().await;
        let (api, call, info) = (api.clone(), Arc::clone(call), Arc::clone(&self.info));
        let render = move || render::items(&api, &call, &info, &objects);
        let mut text = Vec::new();
        for item in cpu_pool.process(bytes, render).await? {
            if self.begun || !text.is_empty() {
                text.push(b',');
            }
            text.extend_from_slice(&item);
        }
        Ok(text)
    }

    /// The next part of the response.
    async fn next(mut self) -> io::Result<Option<(Bytes, Self)>> {
        if self.chunks.is_over() {
            return Ok(None);
        }
        match self.read().await {
            Ok((text, memory)) => Ok(Some((to_pack(text, memory), self))),
            Err(error) => {
                tracing::warn!(kind = %self.info.kind, %error, "aborting an incomplete list response");
                Err(io::Error::other(error.to_string()))
            }
        }
    }
}

/// Responds with a complete list.
pub(super) async fn list(
    cx: &Context<'_>,
    selection: Arc<Selection>,
    request: PageRequest,
) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    let chunks = ChunkReader::new(api, target, &selection, request).await?;
    let info = api.registry().shared(&target.info.group_kind())?;
    let call = Arc::new(Call { body: Bytes::new(), flow: call.flow.take(), ..call.clone() });
    let (api, warnings) = (api.clone(), Some(Vec::new()));
    let mut reader = Reader { api, call, info, selection, chunks, begun: false, warnings };
    let (first, memory) = reader.read().await?;
    reader.call.flow.release();
    let warnings = reader.warnings.take().unwrap_or_default();
    let head = render::head(&reader.call, &reader.info, reader.chunks.revision());
    let first = [head.into_bytes(), first].concat();
    let encoding = reader.call.accepted.encoding;
    if reader.chunks.is_over() {
        return Ok(reply::warn(reply::written(200, first, encoding), &warnings));
    }
    let rest = stream::try_unfold(reader, Reader::next);
    let pieces = stream::iter([Ok(to_pack(first, memory))]).chain(rest);
    Ok(reply::warn(reply::pieces(pieces, encoding), &warnings))
}
