//! Watches objects.
//!
//! A watch follows the store's history from a revision on. An object can begin or cease to match a selector,
//! so each event is evaluated with the object before and after it.
//!
//! Invariant: at most one piece is waiting to be sent. Existing objects are read, and changes taken from the store,
//! as fast as the client reads. No event is skipped: a watch that fails sends an `ERROR` event and is aborted.

use super::chunks::{CHUNK_BYTES, ChunkReader, length, selected};
use super::{Context, list, render};
use crate::handlers::{Call, conversion};
use crate::protocol::leader::RequiresLeader;
use crate::protocol::media::Form;
use crate::protocol::request::{Selection, Target};
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use crate::served::storage::EventType;
use crate::served::storage::watch_cache::write_line;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use quorate_resources::{Error, KindInfo, Object, Request, Revision};
use quorate_store::{
    Error as StoreError, Event, EventKind, KeyRange, ProgressRequester, WatchBatch, WatchRequest,
    WatchStream,
};
use serde::Serialize;
use serde_json::json;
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
const MEDIA_TYPE: &str = "application/json";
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
    let mut lines = Lines::new(cx, selection, &options)?;
    if let Some(from) = options.from
        && let Err(failure) = list::not_ahead(api, from).await
    {
        let Failure::Future { requested, current } = failure else { return Err(failure) };
        let message = format!("too large resource version: {requested}, current: {current}");
        lines.refused(&Failure::Expired { message, fresh: None });
        return Ok(reply::stream(MEDIA_TYPE, stream::iter(lines.take().map(Ok))));
    }
    let start = lines.start(target, &options).await?;
    let range = lines.range(target)?;
    let request = WatchRequest::new(range).from(start.next()).with_prev_kv();
    let mut request = request.fragmented(CHUNK_BYTES);
    if let Some(progress) = &progress {
        request = request.with_progress_requester(progress);
    }
    let is_one = matches!(request.range, KeyRange::Key(_));
    // The default of a field may change with its definition, and the index knows only the one that it began with.
    let has_fixed_fields = target.info.custom.is_none();
    let changes = match lines.selection.required(has_fixed_fields).filter(|_| !is_one) {
        Some(required) => api.watch_index().watch(api, &lines.info, request, required),
        None => api.objects(false).store().watch(request).await.map_err(Error::Store)?,
    };
    let mut reply = reply::stream(MEDIA_TYPE, lines.run(changes, progress, &options));
    reply.extensions_mut().insert(RequiresLeader);
    Ok(reply)
}

/// One line of a watch.
#[derive(Serialize)]
struct WatchEvent<'o, T> {
    #[serde(rename = "type")]
    kind: &'o str,
    object: &'o T,
}

/// Creates the lines of a watch.
struct Lines {
    api: Served,
    call: Call,
    info: Arc<KindInfo>,
    selection: Arc<Selection>,
    /// Whether the client accepts objects as they would be stored now.
    as_stored: bool,
    bookmarks: bool,
    headed: bool,
    /// Existing objects that have not been sent yet.
    existing: Option<Box<ChunkReader>>,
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
        let (api, call, info) = (cx.api, cx.call, cx.target.info);
        if let Form::Table(version) = call.accepted.form {
            render::style(api, call, version)?;
        }
        // Thousands of watches may last for hours, so they drop data that only writes need.
        let head = call.head.without_path();
        let as_stored = call.wants_renewed(info);
        let call = Call { body: Bytes::new(), head, request: Request::default(), ..call.clone() };
        Ok(Self {
            api: Served::clone(api),
            call,
            info: api.registry().shared(&info.group_kind())?,
            selection: Arc::new(selection),
            as_stored,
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
    async fn start(&mut self, target: &Target<'_>, options: &Options) -> Result<Revision, Failure> {
        if !options.initial {
            let Some(from) = options.from else { return list::current(&self.api).await };
            return Ok(from);
        }
        let request = list::everything(target);
        let mut existing = ChunkReader::new(&self.api, target, &self.selection, request).await?;
        let start = existing.pin().await?;
        self.existing = Some(Box::new(existing));
        Ok(start)
    }

    /// Adds the next piece of the existing objects.
    async fn emit_existing(&mut self, mut existing: ChunkReader) -> Result<(), Failure> {
        let (permit, _room) = self.call.flow.reserve_with_permit(existing.expected()).await;
        let cpu_pool = self.call.flow.cpu_pool.with_permit();
        let stored = existing.next(usize::MAX, &cpu_pool).await?;
        let bytes = length(&stored);
        if (self.copies() || self.as_stored && existing.is_exact()) && !self.info.evolves() {
            let (added, info) = (EventType::Added.text(), Arc::clone(&self.info));
            let mut lines = std::mem::take(&mut self.pending);
            let write = move || {
                for kv in &stored {
                    write_line(added, info.renewed(kv).as_ref().unwrap_or(kv), &mut lines)?;
                }
                Ok(lines)
            };
            self.pending = cpu_pool.process(bytes, write).await?;
            drop(permit);
        } else {
            let found = selected(&self.info, &self.selection, stored, &cpu_pool).await?;
            drop(permit);
            let objects = found.into_iter().map(|(object, _)| object).collect();
            let objects = self.converted_match(objects).await?;
            for object in conversion::shown(&self.api, &self.call, &self.info, objects).await? {
                self.push("ADDED", &object);
            }
        }
        self.call.flow.throttle(bytes).await;
        if !existing.is_over() {
            self.existing = Some(Box::new(existing));
        } else if self.marked {
            self.bookmark(existing.revision(), true);
        }
        Ok(())
    }

    /// The keys to watch: those of a single object if only that is selected, to avoid unnecessary events.
    fn range(&mut self, target: &Target<'_>) -> Result<KeyRange, Failure> {
        if let Some(key) = list::one_key(target, &self.selection) {
            Arc::make_mut(&mut self.selection).without_name();
            return Ok(KeyRange::Key(key));
        }
        let (kind, namespace) = (target.info.group_kind(), target.namespace.as_deref());
        Ok(self.api.objects(false).key_range(&kind, namespace)?)
    }

    /// Whether all objects are sent as they would be stored now, because their content does not matter.
    fn copies(&self) -> bool {
        self.as_stored && self.selection.is_everything()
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

    fn push(&mut self, kind: &str, object: &Object) {
        if self.call.wants_objects() {
            return self.line(kind, object);
        }
        let value = render::value(&self.api, &self.call, &self.info, object, !self.headed);
        self.headed = true;
        match value {
            Ok(value) => self.line(kind, &value),
            Err(failure) => self.refused(&failure),
        }
    }

    fn line<T: Serialize>(&mut self, kind: &str, object: &T) {
        if self.is_over {
            return;
        }
        match reply::line(&WatchEvent { kind, object }) {
            Ok(line) => self.pending.extend_from_slice(&line),
            Err(error) => self.abort(format!("cannot encode a watch event: {error}")),
        }
    }

    fn bookmark(&mut self, revision: Revision, end_of_initial: bool) {
        let mut metadata = list::position(revision);
        if end_of_initial {
            metadata["annotations"] = json!({ INITIAL_END: "true" });
        }
        let (kind, version) = match self.call.accepted.form {
            Form::Table(version) => ("Table", format!("meta.k8s.io/{version}")),
            Form::Partial(version) => ("PartialObjectMetadata", format!("meta.k8s.io/{version}")),
            _ => (self.info.kind.as_str(), self.call.api_version(&self.info)),
        };
        let mut object = json!({ "kind": kind, "apiVersion": version, "metadata": metadata });
        if kind == "Table" {
            object["rows"] = json!([]);
            object["columnDefinitions"] = json!([]);
        }
        self.line("BOOKMARK", &object);
    }

    /// Adds an event with the object in the version that the client uses.
    async fn emit(&mut self, kind: &str, object: Object) {
        match conversion::shown(&self.api, &self.call, &self.info, vec![object]).await {
            Ok(objects) => objects.iter().for_each(|object| self.push(kind, object)),
            Err(failure) => self.refused(&failure),
        }
    }

    async fn batch(&mut self, batch: &WatchBatch) {
        if batch.events.is_empty() && self.bookmarks {
            self.bookmark(batch.revision, false);
        }
        for event in batch.events.iter() {
            if self.is_over {
                return;
            }
            if self.selection.needs_conversion() {
                if let Err(failure) = Box::pin(self.converted_event(event)).await {
                    self.refused(&failure);
                }
            } else if let Some((event_type, object)) = self.event(event) {
                // Boxed, so that a waiting watch stays small.
                Box::pin(self.emit(event_type.text(), *object)).await;
            }
        }
    }

    async fn converted_match(&self, objects: Vec<Object>) -> Result<Vec<Object>, Failure> {
        conversion::selected(&self.api, &self.call, &self.info, &self.selection, objects).await
    }

    /// Adds the line for a change if a webhook has to convert the object before the selector applies.
    async fn converted_event(&mut self, event: &Event) -> Result<(), Failure> {
        let change = self.api.watch_cache().of(event);
        let Some(object) = change.object(&self.info) else {
            let key = String::from_utf8_lossy(&event.kv.key);
            return Err(Failure::Internal(format!("the object at {key} cannot be decoded")));
        };
        let after = Some(object).filter(|_| event.kind != EventKind::Delete);
        let [before, after] = [change.before(&self.info), after]
            .map(|it| Vec::from_iter(it.filter(|it| self.selection.matches(it)).cloned()));
        let was = !self.converted_match(before).await?.is_empty();
        let is = !self.converted_match(after).await?.is_empty();
        if let Some(event_type) = transition(was, is) {
            self.emit(event_type.text(), object.clone()).await;
        }
        Ok(())
    }

    /// Adds the line for a change, or returns the object if this client needs another format than the stored one.
    fn event(&mut self, event: &Event) -> Option<(EventType, Box<Object>)> {
        let change = self.api.watch_cache().of(event);
        if self.info.evolves() && change.after(&self.info).is_none() {
            // Damaged: lists leave it out, too.
            return None;
        }
        if self.copies()
            && let Some(line) = change.line(change.event_type(), &self.info)
        {
            self.add(line);
            return None;
        }
        let before = change.before(&self.info);
        let was = before.is_some_and(|object| self.selection.matches(object));
        let is_gone = event.kind == EventKind::Delete;
        if is_gone && !was {
            return None;
        }
        let Some(object) = change.after(&self.info) else {
            let key = String::from_utf8_lossy(&event.kv.key);
            tracing::error!(%key, "aborting a watch: the stored object cannot be decoded");
            self.refused(&Failure::Internal(format!("the object at {key} cannot be decoded")));
            return None;
        };
        let event_type = transition(was, !is_gone && self.selection.matches(object))?;
        if self.as_stored
            && let Some(line) = change.line(event_type, &self.info)
        {
            self.add(line);
            return None;
        }
        Some((event_type, Box::new(change.object(&self.info)?.clone())))
    }

    /// Ends the watch with an `ERROR` event.
    fn refused(&mut self, failure: &Failure) {
        let status = failure.status(self.api.registry());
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
        let clock = self.api.objects(false).seams().clock.clone();
        let by_chance = || {
            let half = MAX_TIMEOUT / 2;
            let seconds = self.api.objects(false).seams().random.below(half.as_secs());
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

/// The event for an object, by whether it was selected before a change and is after it.
fn transition(was: bool, is: bool) -> Option<EventType> {
    match (was, is) {
        (false, true) => Some(EventType::Added),
        (true, true) => Some(EventType::Modified),
        (true, false) => Some(EventType::Deleted),
        (false, false) => None,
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
                let client = self.lines.call.flow.client.clone();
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
                    let clock = &self.lines.api.objects(false).seams().clock;
                    self.next_bookmark = Some(clock.sleep(BOOKMARK_INTERVAL));
                    self.progress.iter().for_each(ProgressRequester::request);
                }
                Some(Some(Ok(batch))) => self.lines.batch(&batch).await,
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
