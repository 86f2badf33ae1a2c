//! Watches: converts etcd's responses to batches of whole revisions.
//!
//! A watch that requests progress must also report revisions that do not touch its range. etcd's
//! own progress reports are unreliable for that before 3.4.25 and 3.5.8, where they may overtake
//! events. So such a watch follows every key of the etcd, whose revisions have no gap, and filters
//! out the rest.
//!
//! A watch without a start revision starts at the revision of a read. The handle may have seen
//! nothing for so long that the revisions after the last one it knows are compacted, and the
//! connected server may lag.

use crate::errors::refusal;
use crate::read_ahead::ReadAhead;
use crate::response;
use crate::store::Inner;
use etcd_client as etcd;
use futures::StreamExt;
use futures::stream::{once, unfold};
use quorate_store::{
    Certainty, Error, Event, EventKind, RangeRequest, WatchBatch, WatchRequest, WatchStream,
};
use quorate_types::Revision;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::watch::Receiver;

/// Opens a watch; the server has created it when this returns.
pub(crate) async fn open(inner: Arc<Inner>, request: WatchRequest) -> Result<WatchStream, Error> {
    request.range.check()?;
    if request.from < Revision::NONE {
        // etcd's releases differ in how they answer these.
        let compacted = inner.last_status.status().compacted;
        let gone = Error::Compacted { requested: request.from, compacted };
        return Ok(once(async { Err(gone) }).boxed());
    }
    let progress_requests =
        request.progress_requester.as_ref().map(quorate_store::ProgressRequester::listen);
    let (from, stream, begun) = begin(&inner, &request, request.from).await?;
    let reached = from.prev();
    let mut follow = ActiveWatch {
        inner,
        request,
        stream,
        progress_requests,
        reached,
        progress_due: None,
        ready: VecDeque::new(),
        over: false,
    };
    // The first response may already end the watch.
    follow.take(&begun);
    Ok(unfold(follow, ActiveWatch::next).boxed())
}

/// Returns the first revision that the watch covers, the watch, and its first response.
async fn begin(
    inner: &Inner,
    request: &WatchRequest,
    start: Revision,
) -> Result<(Revision, ReadAhead, etcd::WatchResponse), Error> {
    loop {
        let from = match start {
            Revision::NONE => {
                inner.read(&RangeRequest::key("now").count_only()).await?.revision.next()
            }
            from => from,
        };
        let (key, options) = wire(inner, request, from);
        // A server may put a thousand revisions into one response.
        let mut client = inner.client.watch_client().max_decoding_message_size(usize::MAX);
        let mut stream = client.watch(key, Some(options)).await.map_err(refusal)?;
        let begun = stream.message().await.map_err(refusal)?.ok_or_else(lost)?;
        // The start revision was compacted after it was read: retry with a newer one.
        let outrun = start == Revision::NONE && begun.compact_revision() >= from.0;
        if !(begun.canceled() && outrun) {
            return Ok((from, ReadAhead::new(stream), begun));
        }
    }
}

fn lost() -> Error {
    Error::unavailable_with("the watch was ended", Certainty::Unknown)
}

/// The keys to watch, and the options.
fn wire(inner: &Inner, request: &WatchRequest, from: Revision) -> (Vec<u8>, etcd::WatchOptions) {
    let everything = request.progress || request.progress_requester.is_some();
    let (key, end) = inner.space.range(&request.range);
    let mut options = etcd::WatchOptions::new();
    // etcd refuses an empty range.
    options = match end.is_empty() {
        _ if everything || (!end.is_empty() && end <= key) => options.with_all_keys(),
        true => options,
        false => options.with_range(end),
    };
    options = options.with_start_revision(from.0);
    if request.prev_kv {
        options = options.with_prev_key();
    }
    (key, options)
}

/// A running watch.
struct ActiveWatch {
    inner: Arc<Inner>,
    request: WatchRequest,
    stream: ReadAhead,
    progress_requests: Option<Receiver<u64>>,
    /// The revision up to which everything has been delivered or filtered.
    reached: Revision,
    /// A progress request is answered once this revision has been reached.
    progress_due: Option<Revision>,
    ready: VecDeque<Result<WatchBatch, Error>>,
    over: bool,
}

type Item = Result<WatchBatch, Error>;

impl ActiveWatch {
    async fn next(mut self) -> Option<(Item, Self)> {
        loop {
            if let Some(item) = self.ready.pop_front() {
                return Some((item, self));
            }
            if self.over {
                return None;
            }
            self.wait().await;
            self.report_progress();
        }
    }

    async fn wait(&mut self) {
        let requested = async {
            match &mut self.progress_requests {
                Some(progress_requests) => progress_requests.changed().await.is_ok(),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            message = self.stream.message() => match message {
                Some(Ok(Some(message))) => self.take(&message),
                Some(Ok(None)) => self.end(lost()),
                Some(Err(error)) => self.end(refusal(error).into()),
                None => self.resume().await,
            },
            is_open = requested => if is_open { self.request_progress().await } else { self.progress_requests = None },
        }
    }

    /// Opens the watch again after the last revision that it has delivered.
    async fn resume(&mut self) {
        match begin(&self.inner, &self.request, self.reached.next()).await {
            Ok((_, stream, begun)) => {
                self.stream = stream;
                self.take(&begun);
            }
            Err(error) => self.end(error),
        }
    }

    fn end(&mut self, error: Error) {
        self.ready.push_back(Err(error));
        self.over = true;
    }

    /// Requests progress up to the current revision.
    async fn request_progress(&mut self) {
        let ask = RangeRequest::key("now").count_only();
        match self.inner.read(&ask).await {
            Ok(found) => self.progress_due = self.progress_due.max(Some(found.revision)),
            Err(error) => self.end(error),
        }
    }

    fn report_progress(&mut self) {
        if self.progress_due.is_some_and(|progress_due| self.reached >= progress_due) {
            self.progress_due = None;
            self.ready.push_back(Ok(WatchBatch::progress(self.reached)));
        }
    }

    fn take(&mut self, message: &etcd::WatchResponse) {
        if !message.events().is_empty() {
            self.deliver(message.events());
        }
        if message.canceled() {
            let compacted = Revision(message.compact_revision());
            self.inner.last_status.saw_compacted(compacted);
            let requested = self.request.from.max(self.reached.next());
            self.end(match (compacted, message.cancel_reason()) {
                (Revision::NONE, "") => lost(),
                (Revision::NONE, reason) => {
                    let status = tonic::Status::unknown(reason);
                    refusal(etcd::Error::GRpcStatus(status)).into()
                }
                _ => Error::Compacted { requested, compacted },
            });
        }
    }

    fn deliver(&mut self, events: &[etcd::Event]) {
        let Some(last) = events.last().and_then(|event| event.kv()) else { return };
        self.reached = Revision(last.mod_revision());
        self.inner.last_status.saw(self.reached);
        let admitted: Vec<Event> = events
            .iter()
            .filter_map(|event| self.event(event))
            .filter(|event| self.request.admits(event))
            .collect();
        if admitted.is_empty() && !self.request.progress {
            return;
        }
        let batch = WatchBatch::new(self.reached, admitted.into());
        self.ready.extend(batch.fragments(self.request.fragment).into_iter().map(Ok));
    }

    /// An event of the store; `None` if the key is outside its root.
    fn event(&self, event: &etcd::Event) -> Option<Event> {
        let space = &self.inner.space;
        let kv = event.kv().filter(|kv| space.strip(kv.key()).is_some())?;
        let kind = match event.event_type() {
            etcd::EventType::Put => EventKind::Put,
            etcd::EventType::Delete => EventKind::Delete,
        };
        let prev_kv = event.prev_kv().map(|kv| response::key_value(space, kv));
        Some(Event { kind, kv: response::key_value(space, kv), prev_kv })
    }
}
