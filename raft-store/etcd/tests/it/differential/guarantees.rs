//! etcd's six guarantees, checked on watches that run beside the operations. They share a stream,
//! start in the past or the future, are cancelled and resumed, and are asked for progress. The stock
//! etcd's watch of all keys says what they must deliver.

use super::draw::Draw;
use crate::support::channel;
use pb::watch_request::RequestUnion;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_etcd::proto::mvccpb::Event;
use quorate_seams::{Task, spawn};
use quorate_test_support::soon;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;

const MOST_WATCHES: usize = 24;

/// A watch stream that is read all the time.
struct Stream {
    requests: UnboundedSender<pb::WatchRequest>,
    responses: UnboundedReceiver<pb::WatchResponse>,
    _reader: Task<()>,
}

impl Stream {
    /// Opens it with a watch of all keys, whose id is 0.
    async fn open(addr: SocketAddr) -> Self {
        let ((requests, sent), (received, responses)) = (unbounded_channel(), unbounded_channel());
        let reader = spawn(async move {
            let mut client = pb::watch_client::WatchClient::new(channel(addr).await);
            let mut stream = client.watch(UnboundedReceiverStream::new(sent)).await.unwrap();
            while let Ok(Some(response)) = stream.get_mut().message().await
                && received.send(response).is_ok()
            {}
        });
        let mut stream = Self { requests, responses, _reader: reader };
        stream.send(RequestUnion::CreateRequest(everything()));
        assert!(stream.next().await.created);
        stream
    }

    fn send(&self, request: RequestUnion) {
        self.requests.send(pb::WatchRequest { request_union: Some(request) }).unwrap();
    }

    async fn next(&mut self) -> pb::WatchResponse {
        soon(self.responses.recv()).await.expect("the stream stays open")
    }
}

fn everything() -> pb::WatchCreateRequest {
    pb::WatchCreateRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() }
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().unwrap().mod_revision
}

#[derive(Debug)]
struct Watch {
    request: pb::WatchCreateRequest,
    is_created: bool,
    /// Where a client would resume.
    next: i64,
}

impl Watch {
    fn admits(&self, event: &Event) -> bool {
        let pb::WatchCreateRequest { key: start, range_end: end, filters, .. } = &self.request;
        let key = &event.kv.as_ref().unwrap().key;
        let is_inside =
            if end.is_empty() { key == start } else { key >= start && (end == "\0" || key < end) };
        is_inside && !filters.contains(&event.r#type)
    }

    /// A response must have exactly the events since the last one. That makes a watch ordered,
    /// unique, reliable and atomic; for its first response resumable, and for one without events
    /// bookmarkable.
    fn check(&mut self, events: &[Event], upto: i64, history: &[Event]) {
        let least = self.request.start_revision.max(self.next - 1);
        assert!(upto >= least, "{self:?} goes back to {upto}");
        let since = history[history.partition_point(|it| revision(it) < self.next)..].iter();
        let expected = since.take_while(|it| revision(it) <= upto).filter(|it| self.admits(it));
        assert_eq!(events, Vec::from_iter(expected.cloned()), "{self:?} up to {upto}");
        self.next = upto + 1;
    }
}

pub(super) struct Guarantees {
    ours: Stream,
    theirs: Stream,
    history: Vec<Event>,
    watches: BTreeMap<i64, Watch>,
    last_id: i64,
}

impl Guarantees {
    /// Both stores must be empty.
    pub(super) async fn new(ours: SocketAddr, theirs: SocketAddr) -> Self {
        let (ours, theirs) = (Stream::open(ours).await, Stream::open(theirs).await);
        let watches = [(0, Watch { request: everything(), is_created: true, next: 2 })].into();
        Self { ours, theirs, history: Vec::new(), watches, last_id: 0 }
    }

    /// Checks what has arrived, and perhaps sends a request.
    pub(super) async fn step(&mut self, draw: &mut Draw) {
        while let Ok(response) = self.ours.responses.try_recv() {
            self.check(response, draw).await;
        }
        match draw.below(12) {
            0 if self.watches.len() < MOST_WATCHES => {
                // Previous values are compared in replays: etcd loses them to a compaction.
                let watch = pb::WatchCreateRequest { prev_kv: false, ..draw.watch() };
                self.create(watch, draw.revision());
            }
            0 => drop(self.cancel(|_| true)),
            1 => {
                if let Some(watch) = self.cancel(|_| draw.flip()) {
                    self.create(watch.request, watch.next);
                }
            }
            2 | 3 => self.ours.send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})),
            _ => {}
        }
    }

    /// Waits until all watches have reached the store's revision.
    pub(super) async fn settle(&mut self, now: i64, draw: &Draw) {
        while self.cancel(|watch| watch.request.start_revision > now).is_some() {}
        self.ours.send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
        while self.watches.values().any(|watch| watch.next <= now) {
            let response = self.ours.next().await;
            self.check(response, draw).await;
        }
    }

    fn create(&mut self, request: pb::WatchCreateRequest, next: i64) {
        self.last_id += 1;
        let request =
            pb::WatchCreateRequest { watch_id: self.last_id, start_revision: next, ..request };
        self.ours.send(RequestUnion::CreateRequest(request.clone()));
        self.watches.insert(self.last_id, Watch { request, is_created: false, next });
    }

    fn cancel(&mut self, which: impl Fn(&Watch) -> bool) -> Option<Watch> {
        let (&watch_id, _) = self.watches.iter().find(|(_, watch)| which(watch))?;
        self.ours.send(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }));
        self.watches.remove(&watch_id)
    }

    async fn check(&mut self, response: pb::WatchResponse, draw: &Draw) {
        let upto = response.header.unwrap().revision;
        while self.history.last().map_or(1, revision) < upto {
            self.history.extend(self.theirs.next().await.events);
        }
        if response.watch_id == -1 {
            assert!(!response.canceled, "{response:?}");
            let created = self.watches.values_mut().filter(|watch| watch.is_created);
            return created.for_each(|watch| watch.check(&[], upto, &self.history));
        }
        let Some(watch) = self.watches.get_mut(&response.watch_id) else { return };
        assert_ne!(std::mem::replace(&mut watch.is_created, true), response.created);
        if response.canceled {
            let is_lost = (watch.next + 1..=draw.compacted).contains(&response.compact_revision);
            assert!(is_lost, "{watch:?} ends with {response:?}");
            self.watches.remove(&response.watch_id);
        } else if !response.created {
            watch.check(&response.events, upto, &self.history);
        }
    }
}
