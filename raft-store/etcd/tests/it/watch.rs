//! Watches as seen by etcd clients.

use crate::auth::client::Client;
use crate::support::{MEMBER, TestServer, put, start_member, txn};
use pb::watch_request::RequestUnion;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_etcd::proto::mvccpb;
use quorate_seams::{ManualClock, Seams};
use quorate_test_support::{eventually, soon};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

/// One stream of the Watch service.
pub(crate) struct Stream {
    requests: mpsc::UnboundedSender<pb::WatchRequest>,
    pub(crate) answers: Streaming<pb::WatchResponse>,
}

impl Stream {
    async fn open(own: &TestServer) -> Self {
        Self::with(&own.client(), None).await
    }

    /// Opens it with a first watch, without which a stock etcd does not respond.
    pub(crate) async fn with(client: &Client, first: Option<pb::WatchCreateRequest>) -> Self {
        let (requests, sent) = mpsc::unbounded_channel();
        if let Some(first) = first.map(RequestUnion::CreateRequest) {
            requests.send(pb::WatchRequest { request_union: Some(first) }).unwrap();
        }
        let sent = client.ask(UnboundedReceiverStream::new(sent));
        let watch = pb::watch_client::WatchClient::new(client.channel());
        let answers = watch.max_decoding_message_size(usize::MAX).watch(sent).await;
        Self { requests, answers: answers.unwrap().into_inner() }
    }

    fn ask(&self, request: RequestUnion) {
        self.requests.send(pb::WatchRequest { request_union: Some(request) }).unwrap();
    }

    pub(crate) async fn next(&mut self) -> pb::WatchResponse {
        soon(self.answers.message()).await.unwrap().unwrap()
    }

    /// Creates a watch; returns the response to the create request.
    async fn create(&mut self, create: pb::WatchCreateRequest) -> pb::WatchResponse {
        self.ask(RequestUnion::CreateRequest(create));
        self.next().await
    }
}

pub(crate) fn on(key: &str) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest { key: key.to_owned().into(), ..Default::default() }
}

fn revision(answer: &pb::WatchResponse) -> i64 {
    answer.header.as_ref().unwrap().revision
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_ids_start_at_zero_per_stream_and_refusals_have_a_reason() {
    let own = TestServer::start().await;
    for _ in 0..2 {
        let mut stream = Stream::open(&own).await;
        for id in 0..2 {
            let created = stream.create(on("k")).await;
            assert!(created.created && !created.canceled);
            assert_eq!((created.watch_id, revision(&created)), (id, 1));
        }
        let own_id = stream.create(pb::WatchCreateRequest { watch_id: 2, ..on("k") }).await;
        assert_eq!(own_id.watch_id, 2);
        assert_eq!(stream.create(on("k")).await.watch_id, 3, "numbers that are taken are left out");
        let empty = pb::WatchCreateRequest { range_end: "a".into(), ..on("k") };
        let negative = pb::WatchCreateRequest { start_revision: -1, ..on("k") };
        let twice = pb::WatchCreateRequest { watch_id: 2, ..on("k") };
        for (create, reason) in [
            (twice, "mvcc: duplicate watch ID provided on the WatchStream"),
            (empty, "mvcc: watcher range is empty"),
            (negative, "etcdserver: mvcc: required revision has been compacted"),
        ] {
            let refused = stream.create(create).await;
            assert!(refused.created && refused.canceled);
            assert_eq!((refused.watch_id, refused.cancel_reason.as_str()), (-1, reason));
        }
    }
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_is_cancelled_once_and_survives_a_half_close() {
    let own = TestServer::start().await;
    let mut stream = Stream::open(&own).await;
    stream.create(on("a")).await;
    stream.create(on("b")).await;
    let cancel = |watch_id| RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id });
    for id in [77, 0, 0] {
        stream.ask(cancel(id));
    }
    stream.requests.send(pb::WatchRequest::default()).unwrap();
    let canceled = stream.next().await;
    assert!(canceled.canceled && canceled.watch_id == 0 && canceled.cancel_reason.is_empty());
    let Stream { requests, mut answers } = stream;
    drop(requests);
    own.put("a", "unwatched").await;
    own.put("b", "watched").await;
    let told = soon(answers.message()).await.unwrap().unwrap();
    assert_eq!((told.watch_id, told.events[0].kv.as_ref().unwrap().key.as_ref()), (1, &b"b"[..]));
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn history_follows_the_created_response_and_compaction_is_reported_once() {
    let own = TestServer::start().await;
    for value in ["1", "2", "3"] {
        own.put("k", value).await;
    }
    let mut stream = Stream::open(&own).await;
    let past = pb::WatchCreateRequest { start_revision: 2, prev_kv: true, ..on("k") };
    let created = stream.create(past.clone()).await;
    assert_eq!((created.created, revision(&created)), (true, 4));
    let mut events: Vec<mvccpb::Event> = Vec::new();
    while events.len() < 3 {
        events.extend(stream.next().await.events);
    }
    let previous: Vec<_> = events.iter().map(|event| event.prev_kv.as_ref()).collect();
    assert!(previous[0].is_none(), "a creation");
    assert_eq!(previous[1].unwrap().value, "1");
    own.kv().compact(pb::CompactionRequest { revision: 3, physical: true }).await.unwrap();
    let created = stream.create(past).await;
    assert!(created.created && !created.canceled);
    let lost = stream.next().await;
    assert!(lost.canceled && lost.cancel_reason.is_empty() && lost.events.is_empty());
    assert_eq!((lost.watch_id, lost.compact_revision), (created.watch_id, 3));
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn progress_covers_the_whole_stream_and_follows_its_events() {
    let own = TestServer::start().await;
    let mut stream = Stream::open(&own).await;
    stream.create(on("k")).await;
    let last = own.put("k", "v").await;
    stream.ask(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
    let told = stream.next().await;
    assert_eq!(told.events.len(), 1);
    let progress = stream.next().await;
    assert!(progress.events.is_empty() && !progress.canceled && !progress.created);
    assert_eq!((progress.watch_id, revision(&progress)), (-1, last));
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_is_fragmented_only_on_request() {
    let own = TestServer::start().await;
    let all = pb::WatchCreateRequest { range_end: "l".into(), ..on("k") };
    let fragments = pb::WatchCreateRequest { fragment: true, ..all.clone() };
    let (mut whole, mut parts) = (Stream::open(&own).await, Stream::open(&own).await);
    whole.create(all.clone()).await;
    parts.create(fragments).await;
    // Three revisions that together exceed one message, and then a single one that does.
    let large = |number: usize| put(&format!("k{number}"), vec![7; 700_000]);
    own.kv().txn(txn((0..2).map(large).map(pb::request_op::Request::RequestPut))).await.unwrap();
    let range = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let told = whole.next().await;
    assert_eq!((told.events.len(), told.fragment), (2, false));
    let told = parts.next().await;
    assert_eq!((told.events.len(), told.fragment), (2, false), "it fits into a message");
    for number in 2..4 {
        own.kv().put(large(number)).await.unwrap();
        whole.next().await;
        parts.next().await;
    }
    let mut previous = Stream::open(&own).await;
    let with_previous = pb::WatchCreateRequest { fragment: true, prev_kv: true, ..all };
    previous.create(with_previous).await;
    own.kv().delete_range(range).await.unwrap();
    assert_eq!(whole.next().await.events.len(), 4);
    let (first, second) = (previous.next().await, previous.next().await);
    assert_eq!((first.events.len(), first.fragment), (2, true));
    assert_eq!((second.events.len(), second.fragment), (2, false));
    assert_eq!(revision(&first), revision(&second));
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_drop_events_and_an_empty_key_is_accepted() {
    let own = TestServer::start().await;
    let mut stream = Stream::open(&own).await;
    let deletions =
        pb::WatchCreateRequest { filters: vec![0, 99], range_end: "\0".into(), ..on("") };
    assert!(!stream.create(deletions).await.canceled, "no key is the first key there can be");
    own.put("a", "1").await;
    let delete = pb::DeleteRangeRequest { key: "a".into(), ..Default::default() };
    own.kv().delete_range(delete).await.unwrap();
    let told = stream.next().await;
    assert_eq!(told.events.len(), 1);
    assert_eq!(told.events[0].r#type(), mvccpb::event::EventType::Delete);
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_that_is_behind_catches_up_in_few_messages() {
    const PUTS: i64 = 400;
    let own = TestServer::start().await;
    for number in 0..PUTS {
        assert_eq!(own.put("k", "v").await, number + 2);
    }
    let mut stream = Stream::open(&own).await;
    stream.create(pb::WatchCreateRequest { start_revision: 2, ..on("k") }).await;
    let (mut seen, mut messages) = (Vec::new(), 0);
    while seen.len() < usize::try_from(PUTS).unwrap() {
        let answer = stream.next().await;
        let revisions = answer.events.iter().map(|it| it.kv.as_ref().unwrap().mod_revision);
        seen.extend(revisions);
        assert_eq!(seen.last(), Some(&revision(&answer)), "up to where it tells");
        messages += 1;
    }
    assert_eq!(seen, (2..PUTS + 2).collect::<Vec<_>>(), "each once, in order");
    assert!(messages <= 4, "{PUTS} small revisions in {messages} messages");
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_watches_of_a_key_get_each_revision_once_until_cancelled() {
    const WATCHES: i64 = 300;
    let own = TestServer::start().await;
    let mut stream = Stream::open(&own).await;
    for _ in 0..WATCHES {
        stream.create(on("k")).await;
    }
    let large = "v".repeat(1000);
    let mut told: BTreeMap<i64, Vec<i64>> = BTreeMap::new();
    let mut canceled = BTreeSet::new();
    for revision in 2..6 {
        assert_eq!(own.put("k", &large).await, revision);
        let watching = WATCHES - i64::try_from(canceled.len()).unwrap();
        for _ in 0..watching {
            let answer = stream.next().await;
            let revisions = answer.events.iter().map(|it| it.kv.as_ref().unwrap().mod_revision);
            told.entry(answer.watch_id).or_default().extend(revisions);
        }
        let watch_id = revision * 10;
        let cancel = pb::WatchCancelRequest { watch_id };
        stream.ask(RequestUnion::CancelRequest(cancel));
        assert_eq!((stream.next().await.watch_id, canceled.insert(watch_id)), (watch_id, true));
    }
    let expected = (0..WATCHES).map(|id| {
        let last = if canceled.contains(&id) { id / 10 } else { 5 };
        (id, (2..=last).collect::<Vec<_>>())
    });
    assert_eq!(told, expected.collect::<BTreeMap<_, _>>());
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_from_the_future_hears_of_no_earlier_revision() {
    let mut options = quorate_etcd::ServerOptions::default();
    options.progress_interval = std::time::Duration::from_millis(10);
    let own = TestServer::with(options, |member| member).await;
    let mut stream = Stream::open(&own).await;
    let notified = pb::WatchCreateRequest { progress_notify: true, ..on("k") };
    stream.create(pb::WatchCreateRequest { start_revision: 3, ..notified.clone() }).await;
    stream.create(notified).await;
    for _ in 0..2 {
        stream.ask(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
        for _ in 0..3 {
            assert_eq!(stream.next().await.watch_id, 1);
        }
        own.put("other", "v").await;
    }
    loop {
        let report = stream.next().await;
        assert!(report.watch_id == 1 || revision(&report) == 3, "{report:?}");
        if report.watch_id == 0 {
            break;
        }
    }
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_reads_wait_for_the_budget_while_small_ones_and_writes_go_on() {
    let own = TestServer::start().await;
    own.put("large", &"v".repeat(1_200_000)).await;
    own.put("small", "v").await;
    let budget = own.member.core().read_budget();
    let unsent = [128 << 20; 2].map(|bytes| budget.charge(bytes));
    let (mut large, mut small) = (Stream::open(&own).await, Stream::open(&own).await);
    large.create(pb::WatchCreateRequest { start_revision: 1, ..on("large") }).await;
    eventually("a waiting watcher", async || budget.is_exhausted()).await;
    let others = async {
        small.create(pb::WatchCreateRequest { start_revision: 1, ..on("small") }).await;
        assert_eq!(revision(&small.next().await), 3);
        assert_eq!(own.keys("s").await, ["small"]);
        own.put("later", "v").await;
        drop(unsent);
    };
    assert_eq!(tokio::join!(own.keys("l"), others).0, ["large", "later"]);
    assert_eq!(revision(&large.next().await), 2);
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_is_not_read_gives_its_memory_back() {
    let member = start_member(MEMBER, ([127, 0, 0, 1], 0).into(), Seams::system(), |it| it).await;
    member.0.wait_ready(crate::support::TIMEOUT).await.unwrap();
    let clock = ManualClock::new();
    let seams = Seams { clock: clock.clone(), ..Seams::system() };
    let own = TestServer::serve(member, seams, quorate_etcd::ServerOptions::default()).await;
    // More than the client's window.
    for key in ["k1", "k2", "k3", "k4"] {
        own.put(key, &"v".repeat(1_200_000)).await;
    }
    let mut stream = Stream::open(&own).await;
    stream.create(pb::WatchCreateRequest { range_end: "l".into(), prev_kv: true, ..on("k") }).await;
    let budget = own.member.core().read_budget();
    let _others = [128 << 20; 2].map(|bytes| budget.charge(bytes));
    let all = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    own.kv().delete_range(all).await.unwrap();
    eventually("a charge", async || budget.is_exhausted()).await;
    eventually("room", async || {
        clock.advance(std::time::Duration::from_secs(5));
        !budget.is_exhausted()
    })
    .await;
    soon(stream.answers.message()).await.unwrap_err();
    own.stop().await;
}
