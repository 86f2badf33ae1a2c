//! Watches from the same old revisions on both servers deliver the same events in the same order,
//! in whole revisions.

use super::draw::Draw;
use crate::auth::client::Client;
use crate::support::{TIMEOUT, TestServer, channel};
use crate::watch::Stream;
use bytes::Bytes;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_etcd::proto::mvccpb::Event;
use quorate_seams::{SystemClock, timeout};
use quorate_test_support::etcd::Etcd;
use std::net::SocketAddr;
use tonic::transport::Channel;

/// Number of watches compared at a time.
const WATCHES: u64 = 6;

/// The events that a watch has delivered.
#[derive(Debug, Default, PartialEq)]
struct Delivered {
    canceled: bool,
    reason: String,
    compacted: i64,
    created_at: i64,
    events: Vec<Event>,
}

impl Draw {
    /// etcd 3.4 removes deletions of the compacted revision, although a watch may still start
    /// there.
    fn start(&self) -> i64 {
        let start = self.revision();
        start + i64::from(start == self.compacted)
    }

    pub(super) fn watch(&mut self) -> pb::WatchCreateRequest {
        self.watched += 1;
        let key: &[u8] =
            [&b"a"[..], b"b", b"ca", b"\0", b"\xff"][usize::try_from(self.below(5)).unwrap()];
        let end: &[u8] = match self.below(4) {
            0 => b"",
            1 => b"\0",
            _ => b"\xff\xff\xff\xff",
        };
        let filters = match self.below(6) {
            0 => vec![0],
            1 => vec![1],
            _ => Vec::new(),
        };
        pb::WatchCreateRequest {
            key: Bytes::copy_from_slice(key),
            range_end: Bytes::copy_from_slice(end),
            start_revision: self.start(),
            filters,
            prev_kv: self.flip(),
            fragment: self.flip(),
            ..Default::default()
        }
    }
}

pub(super) async fn same_events(
    own: &TestServer,
    etcd: &Etcd,
    draw: &mut Draw,
    seed: u64,
    done: u64,
) {
    for _ in 0..WATCHES {
        let watch = draw.watch();
        let (ours, theirs) =
            tokio::join!(told(own.addr, watch.clone()), told(etcd.addr, watch.clone()));
        assert_eq!(ours, theirs, "seed {seed}, {done} operations, {watch:?}");
        draw.learn(ours.created_at + 2);
    }
}

/// All events from the start of a watch up to the last of two changes that are made for it. Uses a
/// separate connection, because the client's HTTP/2 library counts data for a cancelled stream
/// against the whole connection.
async fn told(addr: SocketAddr, watch: pb::WatchCreateRequest) -> Delivered {
    let channel = &channel(addr).await;
    let mut stream = Stream::with(&Client::new(channel.clone()), Some(watch.clone())).await;
    let created = stream.next().await;
    assert!(created.created && created.watch_id <= 0);
    // Read concurrently: a client that leaves too many small frames unread loses its connection.
    let mut marked = std::pin::pin!(mark(channel, &watch));
    let mut last = None;
    let mut told = Delivered {
        canceled: created.canceled,
        reason: created.cancel_reason.clone(),
        created_at: created.header.unwrap().revision,
        ..Delivered::default()
    };
    let mut fragments = false;
    let clock = SystemClock::shared();
    while last.is_none()
        || !told.canceled && last.is_some_and(|last| revision(told.events.last()) < last)
    {
        let answer = tokio::select! {
            at = &mut marked, if last.is_none() => {
                last = Some(at);
                continue;
            }
            answer = timeout(&*clock, TIMEOUT, stream.answers.message()), if !told.canceled => {
                let silent = || panic!("{addr} is silent, {last:?} is to come: {watch:?}, {told:?}");
                answer.unwrap_or_else(silent).unwrap().unwrap()
            }
        };
        told.canceled = answer.canceled;
        told.reason = answer.cancel_reason;
        told.compacted = answer.compact_revision;
        let next = revision(answer.events.first());
        let split = revision(told.events.last()) == next && !fragments && next > 0;
        assert!(!split, "one revision in two answers: {watch:?}");
        fragments = answer.fragment;
        told.events.extend(answer.events);
    }
    told
}

fn revision(event: Option<&Event>) -> i64 {
    event.and_then(|event| event.kv.as_ref()).map_or(0, |kv| kv.mod_revision)
}

/// Writes and deletes the watched key until the watch has an event for it; returns the revision of
/// the last such change.
async fn mark(channel: &Channel, watch: &pb::WatchCreateRequest) -> i64 {
    let mut kv = pb::kv_client::KvClient::new(channel.clone());
    let key = &watch.key;
    loop {
        let put = pb::PutRequest { key: key.clone(), value: "mark".into(), ..Default::default() };
        let put = kv.put(put).await.unwrap().into_inner().header.unwrap().revision;
        let delete = pb::DeleteRangeRequest { key: key.clone(), ..Default::default() };
        let deleted = kv.delete_range(delete).await.unwrap().into_inner().header.unwrap().revision;
        let last = if watch.filters == [1] { put } else { deleted };
        if last >= watch.start_revision {
            return last;
        }
    }
}
