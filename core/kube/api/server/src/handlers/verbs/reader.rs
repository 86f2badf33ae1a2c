//! Reads, selects, converts and encodes objects, a piece at a time. Every list and the beginning of every watch go
//! through here, whatever their kind and form.

use super::chunks::{CHUNK_BYTES, ChunkReader, length};
use super::render::{Source, View, decode, unencodable};
use super::{Context, undecodable};
use crate::handlers::{Call, conversion};
use crate::protocol::flow_control::CpuPool;
use crate::protocol::media::Encoding;
use crate::protocol::protobuf;
use crate::protocol::request::Selection;
use crate::protocol::response::Failure;
use crate::served::storage::{EventType, Item};
use bytes::Bytes;
use quorate_resources::{Error, KindInfo, Object, Objects, Request};
use std::sync::Arc;

/// What a list or a watch keeps of its request. Thousands of watches may last for hours, so it has nothing that only
/// writes need, and no schemas.
#[derive(Debug)]
pub(super) struct ReadContext {
    pub(super) objects: Objects,
    pub(super) call: Call,
    pub(super) info: Arc<KindInfo>,
    pub(super) selection: Selection,
}

impl ReadContext {
    /// Takes over the request's permit.
    pub(super) fn new(cx: &Context<'_>, selection: Selection) -> Result<Arc<Self>, Failure> {
        let mut call = Call {
            head: cx.call.head.without_path(),
            body: Bytes::new(),
            flow: cx.call.flow.take(),
            request: Request::default(),
            ..cx.call.clone()
        };
        let info = cx.api.registry().shared(&cx.target.info.group_kind())?;
        if call.accepted.prefers_protobuf
            && protobuf::is_worthwhile(&info, &call.api_version(&info))
        {
            call.head.accepted.encoding = Encoding::Protobuf;
        }
        let reading = Self { objects: cx.api.objects(false).clone(), call, info, selection };
        reading.view()?;
        Ok(Arc::new(reading))
    }

    pub(super) fn view(&self) -> Result<View<'_>, Failure> {
        View::new(&self.objects, &self.call, &self.info)
    }

    /// Whether some objects may have to pass a conversion webhook.
    pub(super) fn has_webhook(&self) -> bool {
        self.selection.needs_conversion() || conversion::is_shown_converted(&self.call, &self.info)
    }
}

/// What the objects are encoded as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framing {
    Items,
    Events,
    /// Nothing is written: see [`Reader::measure`].
    Length,
}

/// Encodes the selected objects from a position on.
#[derive(Clone, Debug)]
pub(super) struct Reader {
    pub(super) reading: Arc<ReadContext>,
    pub(super) chunks: ChunkReader,
    framing: Framing,
    /// The number of objects so far.
    pub(super) count: usize,
    /// Warnings about the first of them.
    pub(super) warnings: Vec<String>,
    /// Their length, with [`Framing::Length`].
    measured: usize,
}

/// An object, and the JSON of its conversion if it needs one.
type Candidate = (Item, Option<Bytes>);
/// Objects for a webhook, each with its position among the candidates.
type Unconverted = Vec<(usize, Object)>;

impl Reader {
    pub(super) fn new(reading: Arc<ReadContext>, chunks: ChunkReader, framing: Framing) -> Self {
        Self { reading, chunks, framing, count: 0, warnings: Vec::new(), measured: 0 }
    }

    /// The length of the remaining objects as items in protobuf. They are read twice rather than kept in memory.
    pub(super) async fn measure(&mut self) -> Result<usize, Failure> {
        self.chunks.pin().await?;
        let flow = &self.reading.call.flow;
        let mut ahead = Self { framing: Framing::Length, ..self.clone() };
        while !ahead.chunks.is_over() {
            let _memory = flow.reserve(ahead.chunks.expected()).await;
            ahead.next(usize::MAX, &flow.cpu_pool).await?;
        }
        Ok(ahead.measured)
    }

    /// Encodes the next objects, up to a number. To answer a client, reserve memory first.
    pub(super) async fn next(
        &mut self,
        most: usize,
        cpu_pool: &CpuPool,
    ) -> Result<Vec<u8>, Failure> {
        let has_webhook = self.reading.has_webhook();
        let is_brief = self.reading.view()?.is_brief() && !has_webhook;
        let wanted = if self.chunks.is_exact() { most } else { usize::MAX };
        let items = self.chunks.next(wanted, is_brief, cpu_pool).await?;
        let bytes = length(&items);
        let candidates: Vec<Candidate> = match has_webhook {
            true => Box::pin(self.converted(items, cpu_pool)).await?,
            false => items.into_iter().map(|item| (item, None)).collect(),
        };
        let mut reader = self.clone();
        let encode = move || {
            let is_copy =
                !is_brief && reader.chunks.is_exact() && reader.framing != Framing::Length;
            let mut text =
                Vec::with_capacity(if is_copy { bytes + 128 * candidates.len() } else { 0 });
            let max_bytes = if is_brief { CHUNK_BYTES } else { usize::MAX };
            reader.encode(&candidates, most, max_bytes, &mut text)?;
            Ok((reader, text))
        };
        let _permit = cpu_pool.acquire().await;
        let (reader, text) = cpu_pool.process(bytes, encode).await?;
        *self = reader;
        Ok(text)
    }

    /// Encodes the selected candidates. Those beyond a limit are left for the next piece.
    fn encode(
        &mut self,
        candidates: &[Candidate],
        most: usize,
        max_bytes: usize,
        text: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        let view = self.reading.view()?;
        let end = self.count.saturating_add(most);
        let mut last = None;
        for (at, (item, converted)) in candidates.iter().enumerate() {
            if converted.is_none() && !self.selects(item)? {
                continue;
            }
            if let Some(last) = last
                && (self.count == end || text.len() > max_bytes)
            {
                self.chunks.resume_after(last, at);
                break;
            }
            let source = converted.as_deref().map_or(Source::Stored(item), Source::Converted);
            match self.framing {
                Framing::Items => view.item(source, self.count == 0, text)?,
                Framing::Events => view.event(EventType::Added, source, self.count == 0, text)?,
                Framing::Length => self.measured += protobuf::item_length(&view.message(source)?),
            }
            undecodable::warn(&self.reading.info, item, &mut self.warnings);
            self.count += 1;
            last = Some(item);
        }
        Ok(())
    }

    fn selects(&self, item: &Item) -> Result<bool, Error> {
        self.chunks.selects(&self.reading.selection, item)
    }

    /// The selected objects, of which a webhook has converted those of other versions. It is asked only about those
    /// whose conversion is not kept.
    async fn converted(
        &self,
        items: Vec<Item>,
        cpu_pool: &CpuPool,
    ) -> Result<Vec<Candidate>, Failure> {
        let bytes = length(&items);
        let reader = self.clone();
        let permit = cpu_pool.acquire().await;
        let (candidates, unconverted) =
            cpu_pool.process(bytes, move || reader.candidates(items)).await?;
        drop(permit);
        let (places, sent): (Vec<usize>, Vec<Object>) = unconverted.into_iter().unzip();
        let ReadContext { objects, call, info, .. } = &*self.reading;
        let version = call.api_version(info);
        let received = conversion::convert(objects, &call.reach, info, &version, sent).await?;
        let reading = Arc::clone(&self.reading);
        let complete = move || {
            let mut candidates = candidates;
            for (at, object) in places.into_iter().zip(received) {
                let json = serde_json::to_vec(&object).map_err(unencodable)?;
                let json = Bytes::from(json.into_boxed_slice());
                let (item, converted) = &mut candidates[at];
                item.keep_conversion(&version, json.clone());
                *converted = Some(json);
            }
            if reading.selection.needs_conversion() {
                candidates.retain(|(_, converted)| {
                    let object = converted.as_deref().and_then(|json| decode(json).ok());
                    object.is_some_and(|object| reading.selection.matches_converted(&object))
                });
            }
            Ok(candidates)
        };
        let _permit = cpu_pool.acquire().await;
        cpu_pool.process(bytes, complete).await
    }

    /// The selected objects with the conversions that are kept, and those that lack theirs, each with its position.
    fn candidates(&self, items: Vec<Item>) -> Result<(Vec<Candidate>, Unconverted), Failure> {
        let ReadContext { call, info, selection, .. } = &*self.reading;
        let view = self.reading.view()?;
        let version = call.api_version(info);
        let mut candidates = Vec::new();
        let mut unconverted = Vec::new();
        for item in items {
            if !self.selects(&item)? {
                continue;
            }
            let mut converted = None;
            if selection.needs_conversion() || view.needs_webhook(&item) {
                converted = item.conversion(&version);
                if converted.is_none() {
                    unconverted.push((candidates.len(), item.decode()?));
                }
            }
            candidates.push((item, converted));
        }
        Ok((candidates, unconverted))
    }
}
