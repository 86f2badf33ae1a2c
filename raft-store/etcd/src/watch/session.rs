//! One stream of the Watch service: its watches and its pending responses.

use super::answer::Answer;
use super::progress::PendingProgress;
use crate::auth::Credentials;
use crate::calls::trailers;
use crate::context::Context;
use crate::convert::key_range;
use crate::errors::status;
use crate::proto::etcdserverpb as pb;
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use hyper::body::Frame;
use pb::watch_create_request::FilterType;
use pb::watch_request::RequestUnion;
use quorate_member::{Authorized, WatchSet};
use quorate_store::{
    AuthError, Error, Event, EventKind, KeyRange, Store, WatchBatch, WatchRequest,
};
use quorate_types::Revision;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tonic::{Status, Streaming};

/// The id in responses that belong to no watch: to refused create requests, and for the whole
/// stream.
const NO_WATCH: i64 = -1;
/// Bytes of events after which the client's requests are checked again.
const YIELD_BYTES: usize = 64 * 1024;
/// Bytes that are sent at once: four HTTP/2 frames.
const SENT_BYTES: usize = 64 * 1024;

/// What several watches deliver alike: their ids, and a sequence of batches.
type Delivery = (VecDeque<i64>, Result<VecDeque<WatchBatch>, Error>);

pub(crate) struct Session {
    context: Context,
    /// Checked again for each watch that is created.
    credentials: Credentials,
    requests: futures::stream::Fuse<Streaming<pb::WatchRequest>>,
    /// The open watches in the store.
    deliveries: WatchSet,
    watches: BTreeMap<i64, Open>,
    /// Number of watches with progress notifications.
    notified: usize,
    next_id: i64,
    /// Responses to be sent before anything else is pulled.
    outbox: VecDeque<Answer>,
    /// Bytes and number of the events added to `outbox` since it was last empty.
    gathered: (usize, u64),
    /// The events that were encoded last, because most watches receive the same ones, one after the
    /// other.
    encoded: Option<(Arc<[Event]>, Bytes)>,
    /// The last header, for the same reason.
    header: Option<pb::ResponseHeader>,
    pending_progress: Option<PendingProgress>,
    interval: BoxFuture<'static, ()>,
    /// Whether the client has closed its request stream; it still receives responses (etcd's rule).
    asked_all: bool,
    /// The status that ends the stream once all pending responses are sent.
    over: Option<Status>,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.context.counts.watch_streams.remove();
    }
}

/// A watch of the stream.
struct Open {
    context: Context,
    /// Whether the client has requested progress notifications.
    notify: bool,
    /// Whether it has received events in this interval.
    has_delivered: bool,
    /// Whether progress was requested from it because the interval is over.
    due: bool,
}

impl Drop for Open {
    fn drop(&mut self) {
        self.context.counts.watchers.remove();
    }
}

/// The next event of a stream.
enum Next {
    Request(Option<Result<pb::WatchRequest, Status>>),
    Delivery(Delivery),
    Interval,
}

impl Session {
    pub(crate) fn new(
        context: Context,
        credentials: Credentials,
        deliveries: WatchSet,
        requests: Streaming<pb::WatchRequest>,
    ) -> Self {
        let interval = context.clock.sleep(context.options.progress_interval);
        context.counts.watch_streams.add();
        Self {
            context,
            credentials,
            requests: requests.fuse(),
            deliveries,
            watches: BTreeMap::new(),
            notified: 0,
            next_id: 0,
            outbox: VecDeque::new(),
            gathered: (0, 0),
            encoded: None,
            header: None,
            pending_progress: None,
            interval,
            asked_all: false,
            over: None,
        }
    }

    /// The response stream, which ends when the client disconnects or with an error status.
    pub(crate) fn frames(self) -> BoxStream<'static, Result<Frame<Bytes>, Status>> {
        // Boxed, so that it is not moved between messages.
        futures::stream::unfold(Some(Box::new(self)), async |session| {
            let mut session = session?;
            match session.next_messages().await {
                Ok(bytes) => Some((Ok(Frame::data(bytes)), Some(session))),
                Err(status) => Some((trailers(&status), None)),
            }
        })
        .boxed()
    }

    /// The next messages, up to the size that is sent at once.
    async fn next_messages(&mut self) -> Result<Bytes, Status> {
        loop {
            let bytes = self.written()?;
            if !bytes.is_empty() {
                return Ok(bytes);
            }
            if let Some(status) = self.over.take() {
                return Err(status);
            }
            self.gathered = (0, 0);
            (self.encoded, self.header) = (None, None);
            let done = match self.next().await {
                Next::Request(Some(Ok(request))) => self.request(request).await,
                Next::Request(Some(Err(status))) => Err(status),
                Next::Request(None) => {
                    self.asked_all = true;
                    Ok(())
                }
                Next::Delivery(delivery) => {
                    self.deliver(delivery).and_then(|()| self.deliver_more())
                }
                Next::Interval => {
                    self.tick();
                    Ok(())
                }
            };
            self.over = done.err();
        }
    }

    /// Writes pending responses, up to the size that is sent at once.
    fn written(&mut self) -> Result<Bytes, Status> {
        let waiting: usize = self.outbox.iter().map(Answer::bytes).sum();
        let mut out = BytesMut::with_capacity(waiting.min(SENT_BYTES));
        while let Some(answer) = self.outbox.front_mut()
            && answer.write(&mut out, SENT_BYTES)?
        {
            self.outbox.pop_front();
        }
        Ok(out.freeze())
    }

    async fn next(&mut self) -> Next {
        tokio::select! {
            biased;
            request = self.requests.next(), if !self.asked_all => Next::Request(request),
            delivery = self.deliveries.next_alike() => Next::Delivery(delivery),
            () = &mut self.interval => Next::Interval,
        }
    }

    async fn request(&mut self, request: pb::WatchRequest) -> Result<(), Status> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.create(create).await,
            Some(RequestUnion::CancelRequest(cancel)) => {
                self.cancel(cancel.watch_id);
                Ok(())
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                self.ask();
                Ok(())
            }
            // Unknown requests are ignored (etcd's rule).
            None => Ok(()),
        }
    }

    async fn create(&mut self, create: pb::WatchCreateRequest) -> Result<(), Status> {
        let now = self.context.member.status().revision;
        let range = watched(create.key, create.range_end);
        let store = match self.reader(&range).await {
            Ok(store) => store,
            Err(Error::Auth(refusal)) => {
                self.refuse(now, reason(refusal));
                return Ok(());
            }
            Err(error) => return Err(status(error)),
        };
        let id = match self.choose(create.watch_id, &range, create.start_revision) {
            Ok(id) => id,
            Err(reason) => {
                self.refuse(now, reason);
                return Ok(());
            }
        };
        let from = match create.start_revision {
            0 => now.next(),
            revision => Revision(revision),
        };
        let mut request = WatchRequest::new(range).from(from);
        request.prev_kv = create.prev_kv;
        request.without = std::collections::BTreeSet::from_iter(create.filters)
            .into_iter()
            .filter_map(left_out)
            .collect();
        let largest = self.context.options.max_request_bytes;
        request.fragment = if create.fragment { largest } else { 0 };
        match store.watch_in(&mut self.deliveries, id, request) {
            Ok(()) => {}
            Err(Error::Auth(refusal)) => {
                self.refuse(now, reason(refusal));
                return Ok(());
            }
            Err(error) => return Err(status(error)),
        }
        let notify = create.progress_notify;
        self.notified += usize::from(notify);
        let context = self.context.clone();
        context.counts.watchers.add();
        self.watches.insert(id, Open { context, notify, has_delivered: false, due: false });
        self.respond(now, pb::WatchResponse { watch_id: id, created: true, ..Default::default() });
        Ok(())
    }

    /// The store on behalf of the stream's client, if the client may read a range.
    async fn reader(&mut self, range: &KeyRange) -> Result<Authorized, Error> {
        let store = self.context.store_for(&self.credentials).await?;
        store.require_readable(range)?;
        Ok(store)
    }

    /// The id of a new watch, or why it cannot be created.
    fn choose(&mut self, wanted: i64, range: &KeyRange, from: i64) -> Result<i64, &'static str> {
        if from < 0 {
            return Err("etcdserver: mvcc: required revision has been compacted");
        }
        if matches!(range, KeyRange::Span(start, end) if start >= end) {
            return Err("mvcc: watcher range is empty");
        }
        if wanted != 0 {
            return match self.watches.contains_key(&wanted) {
                true => Err("mvcc: duplicate watch ID provided on the WatchStream"),
                false => Ok(wanted),
            };
        }
        while self.watches.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        Ok(self.next_id - 1)
    }

    fn refuse(&mut self, now: Revision, reason: &str) {
        let head = pb::WatchResponse {
            watch_id: NO_WATCH,
            created: true,
            canceled: true,
            cancel_reason: reason.to_owned(),
            ..Default::default()
        };
        self.respond(now, head);
    }

    /// Removes a watch; returns whether it existed.
    fn close(&mut self, id: i64) -> bool {
        let closed = self.watches.remove(&id);
        self.notified -= usize::from(closed.as_ref().is_some_and(|open| open.notify));
        closed.is_some()
    }

    fn cancel(&mut self, id: i64) {
        if !self.close(id) {
            return;
        }
        self.deliveries.remove(id);
        let now = self.context.member.status().revision;
        self.respond(now, pb::WatchResponse { watch_id: id, canceled: true, ..Default::default() });
        self.ended(id);
    }

    fn ended(&mut self, id: i64) {
        if let Some(pending_progress) = &mut self.pending_progress {
            pending_progress.ended(id);
        }
        self.settle();
    }

    fn deliver(&mut self, (ids, delivery): Delivery) -> Result<(), Status> {
        match delivery {
            Ok(batches) => {
                self.respond_to_all(&ids, &batches);
                Ok(())
            }
            Err(error) => ids.into_iter().try_for_each(|id| self.end(id, error.clone())),
        }
    }

    /// Handles the end of a watch that the client has not cancelled.
    fn end(&mut self, id: i64, error: Error) -> Result<(), Status> {
        match error {
            Error::Compacted { compacted, .. } => {
                self.close(id);
                let head = pb::WatchResponse {
                    watch_id: id,
                    canceled: true,
                    compact_revision: compacted.0,
                    ..Default::default()
                };
                // etcd returns no revision in this case.
                self.respond(Revision::NONE, head);
                self.ended(id);
            }
            // The client has lost read permission.
            Error::Auth(refusal) => {
                self.close(id);
                let now = self.context.member.status().revision;
                let head = pb::WatchResponse {
                    watch_id: id,
                    canceled: true,
                    cancel_reason: reason(refusal).to_owned(),
                    ..Default::default()
                };
                self.respond(now, head);
                self.ended(id);
            }
            error => return Err(status(error)),
        }
        Ok(())
    }

    /// Delivers further batches that are available already, up to the size that is sent at once.
    fn deliver_more(&mut self) -> Result<(), Status> {
        while self.gathered.0 < YIELD_BYTES
            && let Some(delivery) = self.deliveries.next_alike_now()
        {
            self.deliver(delivery)?;
        }
        self.context.counts.events_sent.fetch_add(self.gathered.1, Ordering::Relaxed);
        Ok(())
    }

    /// Adds the same responses for several watches; the messages are assembled only once.
    fn respond_to_all(&mut self, ids: &VecDeque<i64>, batches: &VecDeque<WatchBatch>) {
        let mut answers = VecDeque::new();
        let mut events = 0;
        for batch in batches {
            if batch.events.is_empty() {
                ids.iter().for_each(|id| self.report(*id, batch.revision));
                continue;
            }
            events += batch.events.len();
            let head = pb::WatchResponse {
                header: Some(self.header(batch.revision)),
                fragment: batch.more,
                ..Default::default()
            };
            join(&mut answers, Answer::with_events(head, self.encode(&batch.events)));
        }
        if self.notified > 0 && events > 0 {
            for id in ids {
                if let Some(open) = self.watches.get_mut(id) {
                    open.has_delivered = true;
                }
            }
        }
        let bytes: usize = answers.iter().map(Answer::event_bytes).sum();
        self.gathered.0 += bytes * ids.len();
        self.gathered.1 += u64::try_from(events * ids.len()).unwrap_or(u64::MAX);
        for answer in answers {
            join(&mut self.outbox, answer.to(ids.clone()));
        }
    }

    /// The events as encoded fields of a message.
    fn encode(&mut self, events: &Arc<[Event]>) -> Bytes {
        if let Some((known, bytes)) = &self.encoded
            && Arc::ptr_eq(known, events)
        {
            return bytes.clone();
        }
        let bytes = self.context.encoder.encode(events);
        self.encoded = Some((Arc::clone(events), bytes.clone()));
        bytes
    }

    /// The response header for a revision.
    fn header(&mut self, revision: Revision) -> pb::ResponseHeader {
        let known = self.header.filter(|known| known.revision == revision.0);
        *self.header.insert(known.unwrap_or_else(|| self.context.header(revision)))
    }

    /// Handles a progress report of a watch.
    fn report(&mut self, id: i64, revision: Revision) {
        let Some(open) = self.watches.get_mut(&id) else { return };
        let due = std::mem::take(&mut open.due);
        if due && !open.has_delivered {
            self.respond(revision, pb::WatchResponse { watch_id: id, ..Default::default() });
        }
        if let Some(pending_progress) = &mut self.pending_progress {
            pending_progress.answered(id, revision);
        }
        self.settle();
    }

    /// Requests progress from every watch; the stream sends a single response when all have
    /// reported.
    fn ask(&mut self) {
        self.pending_progress = Some(PendingProgress::new(self.watches.keys().copied()));
        self.watches.keys().for_each(|id| self.deliveries.ask(*id));
        self.settle();
    }

    fn settle(&mut self) {
        let now = self.context.member.status().revision;
        let Some(revision) = self.pending_progress.as_ref().and_then(|asked| asked.outcome(now))
        else {
            return;
        };
        self.pending_progress = None;
        self.respond(revision, pb::WatchResponse { watch_id: NO_WATCH, ..Default::default() });
    }

    /// Requests progress from the watches that have delivered no events in the last interval.
    fn tick(&mut self) {
        for (id, open) in self.watches.iter_mut().filter(|(_, open)| open.notify) {
            open.due = !open.has_delivered;
            open.has_delivered = false;
            if open.due {
                self.deliveries.ask(*id);
            }
        }
        self.interval = self.context.clock.sleep(self.context.options.progress_interval);
    }

    fn respond(&mut self, revision: Revision, head: pb::WatchResponse) {
        let header = Some(self.context.header(revision));
        self.outbox.push_back(pb::WatchResponse { header, ..head }.into());
    }
}

/// Adds a response, joined to the previous one if both are for the same watches and there is room.
fn join(answers: &mut VecDeque<Answer>, answer: Answer) {
    let left = match answers.back_mut() {
        Some(last) => last.join(answer),
        None => Some(answer),
    };
    answers.extend(left);
}

/// Why a client may not watch, in the text of etcd's client library.
fn reason(refusal: AuthError) -> &'static str {
    match refusal {
        AuthError::InvalidToken => {
            "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"
        }
        AuthError::OldRevision => {
            "rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old"
        }
        AuthError::UserEmpty => {
            "rpc error: code = InvalidArgument desc = etcdserver: user name is empty"
        }
        _ => "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    }
}

/// The range of a watch; an empty key stands for the lowest possible key (etcd's rule).
fn watched(key: Bytes, end: Bytes) -> KeyRange {
    let key = if key.is_empty() { Bytes::from_static(b"\0") } else { key };
    key_range(key, end)
}

fn left_out(filter: i32) -> Option<EventKind> {
    match FilterType::try_from(filter) {
        Ok(FilterType::Noput) => Some(EventKind::Put),
        Ok(FilterType::Nodelete) => Some(EventKind::Delete),
        // Unknown filters have no effect (etcd's rule).
        Err(_) => None,
    }
}
