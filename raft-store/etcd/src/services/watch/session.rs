//! One stream of the Watch service: its watches and its pending responses.

use super::answer::Answer;
use super::output::{Output, SENT_BYTES, event_length};
use crate::calls::trailers;
use crate::context::Context;
use crate::convert::key_range;
use crate::errors::status;
use crate::proto::etcdserverpb as pb;
use crate::services::auth::Credentials;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use hyper::body::Frame;
use pb::watch_create_request::FilterType;
use pb::watch_request::RequestUnion;
use quorate_member::{Authorized, WatchSet};
use quorate_store::{AuthError, Error, EventKind, KeyRange, WatchBatch, WatchRequest};
use quorate_types::Revision;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::Ordering;
use tonic::{Status, Streaming};

/// The id in responses that belong to no watch: to refused create requests, and for the whole
/// stream.
const NO_WATCH: i64 = -1;
/// Most requests whose responses are sent together.
const REQUESTS: usize = 256;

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
    /// About how many bytes were added to `outbox` since it was last empty.
    gathered: usize,
    output: Output,
    /// The watches that were created for a future revision, by that revision.
    future: BTreeSet<(Revision, i64)>,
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
    /// The start revision that the client has given. No progress below it is reported, because a
    /// client resumes from what was reported (etcd's rule).
    start: Revision,
    fragment: bool,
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
        let interval = std::future::pending().boxed();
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
            gathered: 0,
            output: Output::default(),
            future: BTreeSet::new(),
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

    /// The next bytes, about as many as are sent at once.
    async fn next_messages(&mut self) -> Result<Bytes, Status> {
        loop {
            if let Some(bytes) = self.written()? {
                return Ok(bytes);
            }
            if let Some(status) = self.over.take() {
                return Err(status);
            }
            self.gathered = 0;
            self.over = self.gather().await.err();
        }
    }

    fn written(&mut self) -> Result<Option<Bytes>, Status> {
        if !self.outbox.is_empty() && !self.output.is_full() {
            // The message that fills the output exceeds it a little.
            self.output.open.reserve(self.gathered.min(SENT_BYTES + SENT_BYTES / 8));
        }
        while let Some(answer) = self.outbox.front_mut()
            && answer.write(&mut self.output)?
        {
            self.outbox.pop_front();
        }
        Ok(self.output.take())
    }

    /// Waits until something happens, and adds what else is ready by then. Neither requests nor
    /// events can starve the other.
    async fn gather(&mut self) -> Result<(), Status> {
        match self.next().await {
            Next::Request(Some(request)) => {
                self.request(request?).await?;
                for _ in 1..REQUESTS {
                    let Some(Some(request)) = self.requests.next().now_or_never() else { break };
                    self.request(request?).await?;
                }
            }
            Next::Request(None) => self.asked_all = true,
            Next::Delivery(delivery) => self.deliver(delivery)?,
            Next::Interval => self.tick(),
        }
        while self.gathered < SENT_BYTES
            && let Some(delivery) = self.deliveries.next_alike_now()
        {
            self.deliver(delivery)?;
        }
        Ok(())
    }

    async fn next(&mut self) -> Next {
        tokio::select! {
            biased;
            () = &mut self.interval, if self.notified > 0 => Next::Interval,
            request = self.requests.next(), if !self.asked_all => Next::Request(request),
            delivery = self.deliveries.next_alike() => Next::Delivery(delivery),
        }
    }

    async fn request(&mut self, request: pb::WatchRequest) -> Result<(), Status> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.create(create).await?,
            Some(RequestUnion::CancelRequest(cancel)) => self.cancel(cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => self.deliveries.ask_all(),
            // Unknown requests are ignored (etcd's rule).
            None => {}
        }
        Ok(())
    }

    async fn create(&mut self, create: pb::WatchCreateRequest) -> Result<(), Status> {
        let now = self.context.member.core().revision();
        let range = watched(create.key, create.range_end);
        let store = match self.reader(&range).await {
            Ok(store) => store,
            Err(error) => return self.deny(now, error),
        };
        let id = match self.choose(create.watch_id, &range, create.start_revision) {
            Ok(id) => id,
            Err(reason) => {
                self.refuse(now, reason);
                return Ok(());
            }
        };
        let (start, fragment) = (Revision(create.start_revision), create.fragment);
        let from = if start == Revision::NONE { now.next() } else { start };
        let mut request = WatchRequest::new(range).from(from);
        request.prev_kv = create.prev_kv;
        request.without =
            BTreeSet::from_iter(create.filters).into_iter().filter_map(left_out).collect();
        // Fragments are cut here, while they are sent. The store only keeps such watches apart.
        request.fragment = if fragment { usize::MAX } else { 0 };
        if let Err(error) = store.watch_in(&mut self.deliveries, id, request) {
            return self.deny(now, error);
        }
        let notify = create.progress_notify;
        if notify && self.notified == 0 {
            self.interval = self.context.clock.sleep(self.context.options.progress_interval);
        }
        self.notified += usize::from(notify);
        if start > now {
            self.future.insert((start, id));
        }
        let context = self.context.clone();
        context.counts.watchers.add();
        self.watches.insert(id, Open { context, notify, has_delivered: false, start, fragment });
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

    /// Refuses a watch that is not authorized. Any other error ends the stream.
    fn deny(&mut self, now: Revision, error: Error) -> Result<(), Status> {
        let Error::Auth(refusal) = error else { return Err(status(error)) };
        self.refuse(now, reason(refusal));
        Ok(())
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
        let Some(open) = self.watches.remove(&id) else { return false };
        self.notified -= usize::from(open.notify);
        self.future.remove(&(open.start, id));
        true
    }

    fn cancel(&mut self, id: i64) {
        if !self.close(id) {
            return;
        }
        self.deliveries.remove(id);
        let now = self.context.member.core().revision();
        self.respond(now, pb::WatchResponse { watch_id: id, canceled: true, ..Default::default() });
    }

    fn deliver(&mut self, (ids, delivery): Delivery) -> Result<(), Status> {
        match delivery {
            Ok(batches) => {
                match batches.front().filter(|batch| batch.events.is_empty()) {
                    Some(progress) => self.report(ids, progress.revision),
                    None => self.send_events(&ids, batches),
                }
                Ok(())
            }
            Err(error) => ids.into_iter().try_for_each(|id| self.end(id, error.clone())),
        }
    }

    /// Handles the end of a watch that the client has not cancelled.
    fn end(&mut self, id: i64, error: Error) -> Result<(), Status> {
        let mut head = pb::WatchResponse { watch_id: id, canceled: true, ..Default::default() };
        match error {
            Error::Compacted { compacted, .. } => {
                self.close(id);
                head.compact_revision = compacted.0;
                // etcd returns no revision in this case.
                self.respond(Revision::NONE, head);
            }
            // The client has lost read permission.
            Error::Auth(refusal) => {
                self.close(id);
                let now = self.context.member.core().revision();
                head.cancel_reason = reason(refusal).to_owned();
                self.respond(now, head);
            }
            error => return Err(status(error)),
        }
        Ok(())
    }

    /// Adds the same responses for several watches. Small revisions share a message, so that
    /// watchers that have fallen behind catch up in few.
    fn send_events(&mut self, ids: &VecDeque<i64>, batches: VecDeque<WatchBatch>) {
        let events: usize = batches.iter().map(|batch| batch.events.len()).sum();
        self.context.counts.events_sent.fetch_add((events * ids.len()) as u64, Ordering::Relaxed);
        if self.notified > 0 {
            for id in ids {
                if let Some(open) = self.watches.get_mut(id) {
                    open.has_delivered = true;
                }
            }
        }
        let is_cut = ids.front().and_then(|id| self.watches.get(id)).is_some_and(|it| it.fragment);
        let fragment = if is_cut { self.context.options.max_request_bytes } else { usize::MAX };
        let small = fragment.min(SENT_BYTES);
        let (mut joined, mut last) = (Output::default(), Revision::NONE);
        for WatchBatch { revision, events, .. } in batches {
            let bytes: usize = events.iter().map(event_length).sum();
            if joined.open.len() + bytes > small
                && let Some(events) = joined.take()
            {
                self.send(Answer::new(ids.clone(), self.head(last), events));
            }
            if bytes > small {
                let budget = self.context.member.core().read_budget();
                let held = self.context.large_revisions.hold(events, bytes, budget);
                self.send(Answer::large(ids.clone(), self.head(revision), held, fragment));
            } else {
                joined.open.reserve(bytes);
                events.iter().for_each(|event| joined.event(event));
                last = revision;
            }
        }
        if let Some(events) = joined.take() {
            self.send(Answer::new(ids.clone(), self.head(last), events));
        }
    }

    /// Reports the progress of some watches; without any, that of the whole stream.
    fn report(&mut self, mut ids: VecDeque<i64>, revision: Revision) {
        if !ids.is_empty() {
            ids.retain(|id| self.watches.get(id).is_some_and(|open| !open.has_delivered));
        } else if self.future.last().is_none_or(|(start, _)| *start <= revision) {
            ids.push_back(NO_WATCH);
        }
        self.send(Answer::new(ids, self.head(revision), Bytes::new()));
    }

    /// Requests progress from the watches that have delivered no events in the last interval.
    fn tick(&mut self) {
        let now = self.context.member.core().revision();
        for (id, open) in self.watches.iter_mut().filter(|(_, open)| open.notify) {
            if !std::mem::take(&mut open.has_delivered) && open.start <= now {
                self.deliveries.ask(*id);
            }
        }
        self.interval = self.context.clock.sleep(self.context.options.progress_interval);
    }

    fn head(&self, revision: Revision) -> pb::WatchResponse {
        pb::WatchResponse { header: Some(self.context.header(revision)), ..Default::default() }
    }

    fn respond(&mut self, revision: Revision, head: pb::WatchResponse) {
        let head = pb::WatchResponse { header: Some(self.context.header(revision)), ..head };
        self.send(Answer::new([head.watch_id].into(), head, Bytes::new()));
    }

    fn send(&mut self, answer: Answer) {
        self.gathered += answer.bytes();
        self.outbox.push_back(answer);
    }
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
