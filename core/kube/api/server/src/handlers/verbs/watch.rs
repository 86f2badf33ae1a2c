//! Watches objects.
//!
//! A watch follows the store's history from a revision on.
//!
//! Invariant: at most one piece is waiting to be sent. Existing objects are read, and changes taken from the store,
//! as fast as the client reads. No event is skipped: a watch that fails sends an `ERROR` event and is aborted.

use super::chunks::{CHUNK_BYTES, ChunkReader};
use super::reader::{Framing, ReadContext, Reader};
use super::{Context, list};
use crate::handlers::Call;
use crate::protocol::leader::RequiresLeader;
use crate::protocol::media::Encoding;
use crate::protocol::protobuf;
use crate::protocol::request::Selection;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::storage::WatchCache;
use crate::served::storage::watch_cache::Format;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use quorate_resources::{Error, Revision};
use quorate_store::{
    Error as StoreError, KeyRange, ProgressRequester, WatchBatch, WatchRequest, WatchStream,
};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// How often clients that have requested bookmarks receive one.
const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);
/// The longest duration of a watch: after that, the client has to be authorized again. Without a timeout from the
/// client, the duration is random and shorter, as in Kubernetes, so that clients which started together do not all
/// reconnect together.
const MAX_TIMEOUT: Duration = Duration::from_secs(3600);
/// Lines from this length on are shared by all watches instead of copied.
const LONG_LINE: usize = 8 * 1024;
/// The annotation of the bookmark after the initial objects.
const INITIAL_END: &str = "k8s.io/initial-events-end";

/// The parameters of a watch.
struct Options {
    from: Option<Revision>,
    initial: bool,
    /// Whether the client uses streaming lists and expects the bookmark after the initial objects.
    marked: bool,
    bookmarks: bool,
    limit: Option<Duration>,
}

impl Options {
    fn parse(call: &Call) -> Result<Self, Failure> {
        let version = list::version(call)?;
        let bookmarks = call.query.flag("allowWatchBookmarks")?;
        let asked = call.query.text("sendInitialEvents").is_some();
        let send = call.query.flag("sendInitialEvents")?;
        let rule = call.query.text("resourceVersionMatch");
        match (asked, rule) {
            (true, Some("NotOlderThan")) | (false, None) => {}
            (true, _) => {
                let message =
                    "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan";
                return Err(call.forbidden("resourceVersionMatch", message));
            }
            (false, Some(_)) => {
                let message = "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided";
                return Err(call.forbidden("resourceVersionMatch", message));
            }
        }
        let now = version.is_none_or(|version| version == Revision::NONE);
        let initial = if asked { send } else { now };
        let seconds = call.query.number("timeoutSeconds")?.and_then(|it| u64::try_from(it).ok());
        Ok(Self {
            from: version.filter(|version| *version != Revision::NONE),
            initial,
            marked: asked && send && bookmarks,
            bookmarks,
            limit: seconds.filter(|seconds| *seconds > 0).map(Duration::from_secs),
        })
    }
}

/// Watches objects from a revision on. If the store no longer has that revision, or lost it when it was restored from a
/// backup, the only event is an error: after an HTTP status, some clients would retry with the same revision for ever.
pub(super) async fn watch(cx: &Context<'_>, name: Option<&str>) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    let options = Options::parse(call)?;
    call.require_leader()?;
    let mut selection = Selection::of(&call.query, target)?;
    if let Some(name) = name {
        selection = selection.with_name(name);
    }
    let progress = options.bookmarks.then(ProgressRequester::new);
    let mut within = selection.clone();
    let range = match list::one_key(target, &selection) {
        // Only the changes of this object arrive, so its name need not be checked.
        Some(key) => {
            within.without_name();
            KeyRange::Key(key)
        }
        None => {
            api.objects(false).key_range(&target.info.group_kind(), target.namespace.as_deref())?
        }
    };
    let mut lines = Lines::new(cx, within, &options)?;
    let media_type = match lines.format.encoding {
        Encoding::Protobuf => protobuf::WATCH_MEDIA_TYPE,
        Encoding::Yaml if call.accepted.needs_yaml => return Err(Failure::NotAcceptable),
        Encoding::Json | Encoding::Yaml => "application/json",
    };
    if let Some(from) = options.from
        && let Err(failure) = list::not_ahead(api, from).await
    {
        let Failure::Future { requested, current } = failure else { return Err(failure) };
        let message = format!("too large resource version: {requested}, current: {current}");
        lines.refused(&Failure::Expired { message, fresh: None });
        return Ok(reply::stream(media_type, stream::iter(lines.take().map(Ok))));
    }
    let start = lines.start(cx, &selection, &options).await?;
    let request = WatchRequest::new(range).from(start.next()).with_prev_kv();
    let mut request = request.fragmented(CHUNK_BYTES);
    if let Some(progress) = &progress {
        request = request.with_progress_requester(progress);
    }
    let is_one = matches!(request.range, KeyRange::Key(_));
    // The default of a field may change with its definition, and the index knows only the one that it began with.
    let has_fixed_fields = target.info.custom.is_none();
    let required = if is_one { None } else { selection.required(has_fixed_fields) };
    let changes = match required {
        Some(required) => api.watch_index().watch(api, &lines.reading.info, request, required),
        None => api.objects(false).store().watch(request).await.map_err(Error::Store)?,
    };
    let mut reply = reply::stream(media_type, lines.run(changes, progress, &options));
    reply.extensions_mut().insert(RequiresLeader);
    Ok(reply)
}

/// Creates the lines of a watch, or in protobuf its frames.
struct Lines {
    reading: Arc<ReadContext>,
    cache: WatchCache,
    format: Arc<Format>,
    bookmarks: bool,
    /// Whether an object has been sent.
    headed: bool,
    /// Existing objects that have not been sent yet.
    existing: Option<Box<Reader>>,
    /// Whether a bookmark follows the existing objects.
    marked: bool,
    /// Whole lines that are sent before `pending`.
    ready: VecDeque<Bytes>,
    /// Whole lines.
    pending: Vec<u8>,
    /// Whether no further lines may be added.
    is_over: bool,
    /// What aborts the response after the last line.
    error: Option<io::Error>,
}

impl Lines {
    fn new(cx: &Context<'_>, selection: Selection, options: &Options) -> Result<Self, Failure> {
        let reading = ReadContext::new(cx, selection)?;
        Ok(Self {
            cache: WatchCache::clone(cx.api.watch_cache()),
            format: Arc::new(reading.format()),
            reading,
            bookmarks: options.bookmarks,
            headed: false,
            existing: None,
            marked: options.marked,
            ready: VecDeque::new(),
            pending: Vec::new(),
            is_over: false,
            error: None,
        })
    }

    /// Returns the revision after which changes follow. If the client wants the existing objects, they are of that
    /// revision. They are read after the response has begun: thousands of clients may wait for their turn, and a
    /// request takes more memory than a watch.
    async fn start(
        &mut self,
        cx: &Context<'_>,
        selection: &Selection,
        options: &Options,
    ) -> Result<Revision, Failure> {
        let Context { api, call, target } = *cx;
        if !options.initial {
            let Some(from) = options.from else { return list::current(api).await };
            return Ok(from);
        }
        let request = list::everything(target);
        let mut chunks =
            ChunkReader::new(api, target, selection, request, &call.flow.cpu_pool).await?;
        let start = chunks.pin().await?;
        self.existing =
            Some(Box::new(Reader::new(Arc::clone(&self.reading), chunks, Framing::Events)));
        Ok(start)
    }

    /// Adds the next piece of the existing objects.
    async fn emit_existing(&mut self, mut existing: Reader) -> Result<(), Failure> {
        let flow = &self.reading.call.flow;
        let (mut permit, _room) = flow.reserve_with_permit(existing.chunks.expected()).await;
        let mut cpu_pool = flow.cpu_pool.with_permit();
        if self.reading.has_webhook() {
            // No permit is held while the webhook works.
            drop(permit.take());
            cpu_pool = flow.cpu_pool.clone();
        }
        self.pending = existing.next(usize::MAX, &cpu_pool).await?;
        drop(permit);
        flow.throttle(self.pending.len()).await;
        self.headed = existing.count > 0;
        if !existing.chunks.is_over() {
            self.existing = Some(Box::new(existing));
        } else if self.marked {
            self.bookmark(existing.chunks.revision(), true)?;
        }
        Ok(())
    }

    /// Adds a line that is shared with other watches.
    fn add(&mut self, line: &Bytes) {
        if line.len() < LONG_LINE {
            return self.pending.extend_from_slice(line);
        }
        if !self.pending.is_empty() {
            self.ready.push_back(std::mem::take(&mut self.pending).into());
        }
        self.ready.push_back(line.clone());
    }

    /// The next whole lines, if there are any.
    fn take(&mut self) -> Option<Bytes> {
        if self.ready.is_empty() && !self.pending.is_empty() {
            return Some(std::mem::take(&mut self.pending).into());
        }
        self.ready.pop_front()
    }

    /// Adds an event that is not about a stored object.
    fn line(&mut self, event_type: &str, object: &Value) {
        if self.format.encoding == Encoding::Protobuf {
            let [version, kind] =
                ["apiVersion", "kind"].map(|it| object[it].as_str().unwrap_or_default());
            let message = protobuf::message(object).unwrap_or_default();
            protobuf::write_event(event_type, version, kind, &message, &mut self.pending);
        } else {
            let line = format!("{{\"type\":\"{event_type}\",\"object\":{object}}}\n");
            self.pending.extend_from_slice(line.as_bytes());
        }
    }

    fn bookmark(&mut self, revision: Revision, end_of_initial: bool) -> Result<(), Failure> {
        let mut metadata = list::position(revision);
        if end_of_initial {
            metadata["annotations"] = json!({ INITIAL_END: "true" });
        }
        let view = self.reading.view()?;
        let (version, kind) = view.types();
        let mut object = json!({ "kind": kind, "apiVersion": version, "metadata": metadata });
        if view.is_table() {
            object["rows"] = json!([]);
            object["columnDefinitions"] = json!([]);
        }
        self.line("BOOKMARK", &object);
        Ok(())
    }

    async fn batch(&mut self, batch: &WatchBatch) -> Result<(), Failure> {
        if batch.events.is_empty() && self.bookmarks {
            self.bookmark(batch.revision, false)?;
        }
        for event in batch.events.iter() {
            let change = self.cache.of(event, &self.reading.info);
            let frame = self.reading.frame(&change, &self.format, !self.headed).await?;
            if let Some(frame) = frame {
                self.headed = true;
                self.add(&frame);
            }
        }
        Ok(())
    }

    /// Ends the watch with an `ERROR` event.
    fn refused(&mut self, failure: &Failure) {
        let status = failure.status(self.reading.objects.registry());
        self.line("ERROR", &status);
        match failure.code() {
            // Part of the protocol, not a fault: the client lists the objects again.
            410 => self.is_over = true,
            _ => self.abort(failure.to_string()),
        }
    }

    fn abort(&mut self, reason: String) {
        (self.is_over, self.error) = (true, Some(io::Error::other(reason)));
    }

    fn failed(&mut self, error: StoreError) {
        let failure = match error {
            StoreError::Compacted { requested, compacted } => Failure::Expired {
                message: format!("too old resource version: {} ({compacted})", requested.prev()),
                fresh: None,
            },
            other => Failure::Objects(Error::Store(other)),
        };
        self.refused(&failure);
    }

    fn run(
        self,
        changes: WatchStream,
        progress: Option<ProgressRequester>,
        options: &Options,
    ) -> impl futures::Stream<Item = io::Result<Bytes>> + Send + 'static {
        let clock = self.reading.objects.seams().clock.clone();
        let by_chance = || {
            let half = MAX_TIMEOUT / 2;
            let seconds = self.reading.objects.seams().random.below(half.as_secs());
            half + Duration::from_secs(seconds)
        };
        let end = clock.sleep(options.limit.unwrap_or_else(by_chance).min(MAX_TIMEOUT));
        let next_bookmark = self.bookmarks.then(|| clock.sleep(BOOKMARK_INTERVAL));
        let state = Running { lines: self, changes, progress, end, next_bookmark };
        stream::unfold(state, |mut state| async move {
            let line = state.next().await?;
            Some((line, state))
        })
    }
}

/// A running watch.
struct Running {
    lines: Lines,
    changes: WatchStream,
    /// Requests the revision for bookmarks.
    progress: Option<ProgressRequester>,
    end: BoxFuture<'static, ()>,
    next_bookmark: Option<BoxFuture<'static, ()>>,
}

impl Running {
    async fn next(&mut self) -> Option<io::Result<Bytes>> {
        loop {
            if let Some(lines) = self.lines.take() {
                return Some(Ok(lines));
            }
            if self.lines.is_over {
                return self.lines.error.take().map(Err);
            }
            if let Some(existing) = self.lines.existing.take() {
                let client = self.lines.reading.call.flow.client.clone();
                // Boxed: its memory is free again while the watch waits for changes.
                let emit = Box::pin(self.lines.emit_existing(*existing));
                let emitted = match client {
                    Some(client) => client.produce(emit).await,
                    None => emit.await,
                };
                if let Err(failure) = emitted {
                    self.lines.refused(&failure);
                }
                continue;
            }
            let what = tokio::select! {
                biased;
                () = &mut self.end => return None,
                batch = self.changes.next() => Some(batch),
                () = due(self.next_bookmark.as_mut()) => None,
            };
            match what {
                None => {
                    let clock = &self.lines.reading.objects.seams().clock;
                    self.next_bookmark = Some(clock.sleep(BOOKMARK_INTERVAL));
                    self.progress.iter().for_each(ProgressRequester::request);
                }
                Some(Some(Ok(batch))) => {
                    if let Err(failure) = self.lines.batch(&batch).await {
                        self.lines.refused(&failure);
                    }
                }
                Some(Some(Err(error))) => self.lines.failed(error),
                Some(None) => self.lines.abort("the store has stopped".to_owned()),
            }
        }
    }
}

/// Waits for a timer; for ever if there is none.
async fn due(timer: Option<&mut BoxFuture<'static, ()>>) {
    match timer {
        Some(timer) => timer.await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_of_an_idle_watch_is_small() {
        let bytes = size_of::<Running>();
        assert!(bytes <= 1024, "thousands wait, and each takes {bytes} bytes");
    }
}
