//! Responses to watches. Many watches receive the same message with different ids, and many
//! messages share the same encoded events.

use crate::convert::key_value;
use crate::proto::{etcdserverpb as pb, mvccpb};
use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;
use prost::encoding::{int64, message};
use quorate_seams::sync::Mutex;
use quorate_store::{Event, EventKind};
use std::collections::VecDeque;
use std::sync::Arc;
use tonic::Status;

/// Field numbers of the watch's id and of the events in etcd's `WatchResponse`.
const WATCH_ID: u32 = 2;
const EVENTS: u32 = 11;
/// Prefix of each message on the wire: a compression flag and the length.
const PREFIX: usize = 5;
/// Nothing is joined to a message that is larger than this.
const JOINED_BYTES: usize = 64 * 1024;
/// Number of batches whose encoding is cached, for other watchers that are about to need it.
const CACHED_BATCHES: usize = 64;

/// etcd's `WatchResponse` for several watches, with encoded events.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Answer {
    /// The watches to which it still has to be sent.
    watches: VecDeque<i64>,
    /// All fields except the id and the events.
    head: pb::WatchResponse,
    /// The events as encoded fields of the message, in the order of their revisions.
    events: Vec<Bytes>,
    event_bytes: usize,
}

impl Answer {
    /// A response with the events of a revision, or with a part of them.
    pub(crate) fn with_events(head: pb::WatchResponse, events: Bytes) -> Self {
        let event_bytes = events.len();
        Self { watches: VecDeque::new(), head, events: vec![events], event_bytes }
    }

    /// The same response for these watches.
    pub(crate) fn to(self, watches: VecDeque<i64>) -> Self {
        Self { watches, ..self }
    }

    /// Bytes of all events.
    pub(crate) fn event_bytes(&self) -> usize {
        self.event_bytes
    }

    /// Upper bound of the bytes of all its messages.
    pub(crate) fn bytes(&self) -> usize {
        let id = int64::encoded_len(WATCH_ID, &-1);
        self.watches.len() * (PREFIX + self.head.encoded_len() + id + self.event_bytes)
    }

    /// Joins the next response for the same watches to this one, if both have whole revisions and
    /// there is room, so that watchers that have fallen behind catch up in few messages. Otherwise
    /// returns it.
    pub(crate) fn join(&mut self, next: Self) -> Option<Self> {
        let whole = |answer: &Self| answer.event_bytes > 0 && !answer.head.fragment;
        let has_room = self.event_bytes < JOINED_BYTES;
        if !has_room || !whole(self) || !whole(&next) || self.watches != next.watches {
            return Some(next);
        }
        self.head.header = next.head.header;
        self.event_bytes += next.event_bytes;
        self.events.extend(next.events);
        None
    }

    /// Writes the messages, each with its prefix, until `out` has `most` bytes, but at least one if
    /// `out` is empty. Returns whether all were written.
    pub(crate) fn write(&mut self, out: &mut BytesMut, most: usize) -> Result<bool, Status> {
        let before = pb::WatchResponse { header: self.head.header, ..Default::default() };
        let after = pb::WatchResponse { header: None, ..self.head.clone() };
        let (before, after) = (before.encode_to_vec(), after.encode_to_vec());
        while let Some(watch) = self.watches.front() {
            // Protobuf omits an id of zero.
            let id = if *watch == 0 { 0 } else { int64::encoded_len(WATCH_ID, watch) };
            let length = before.len() + id + after.len() + self.event_bytes;
            if !out.is_empty() && out.len() + PREFIX + length > most {
                return Ok(false);
            }
            let prefix = u32::try_from(length).map_err(|_| {
                Status::resource_exhausted(format!("a message of {length} bytes cannot be sent"))
            })?;
            out.reserve(PREFIX + length);
            out.put_u8(0);
            out.put_u32(prefix);
            out.put_slice(&before);
            if *watch != 0 {
                int64::encode(WATCH_ID, watch, out);
            }
            out.put_slice(&after);
            self.events.iter().for_each(|events| out.put_slice(events));
            self.watches.pop_front();
        }
        Ok(true)
    }
}

impl From<pb::WatchResponse> for Answer {
    fn from(head: pb::WatchResponse) -> Self {
        let watches = [head.watch_id].into();
        Self { watches, head: pb::WatchResponse { watch_id: 0, ..head }, ..Self::default() }
    }
}

/// Encodes events once for all their watchers.
#[derive(Debug, Default)]
pub(crate) struct Encoder {
    recent: Mutex<VecDeque<Encoded>>,
}

/// Holds the events, so that no other events can have the same address.
#[derive(Debug)]
struct Encoded {
    events: Arc<[Event]>,
    bytes: Bytes,
}

impl Encoder {
    /// The events as encoded fields of a message.
    pub(crate) fn encode(&self, events: &Arc<[Event]>) -> Bytes {
        // No other watcher holds these events, so there is no use in caching them.
        if events.is_empty() || Arc::strong_count(events) == 1 {
            return encode(events);
        }
        let known = |one: &Encoded| Arc::ptr_eq(&one.events, events).then(|| one.bytes.clone());
        let found = self.recent().iter().rev().find_map(known);
        found.unwrap_or_else(|| {
            let bytes = encode(events);
            let mut recent = self.recent();
            if recent.len() >= CACHED_BATCHES {
                recent.pop_front();
            }
            recent.push_back(Encoded { events: Arc::clone(events), bytes: bytes.clone() });
            bytes
        })
    }

    fn recent(&self) -> std::sync::MutexGuard<'_, VecDeque<Encoded>> {
        self.recent.lock()
    }
}

fn encode(events: &[Event]) -> Bytes {
    let mut buf = BytesMut::with_capacity(events.iter().map(|event| event.bytes() + 64).sum());
    for event in events {
        message::encode(EVENTS, &wire_event(event), &mut buf);
    }
    buf.freeze()
}

fn wire_event(event: &Event) -> mvccpb::Event {
    let kind = match event.kind {
        EventKind::Put => mvccpb::event::EventType::Put,
        EventKind::Delete => mvccpb::event::EventType::Delete,
    };
    mvccpb::Event {
        r#type: kind.into(),
        kv: Some(key_value(event.kv.clone())),
        prev_kv: event.prev_kv.clone().map(key_value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_store::KeyValue;

    fn events() -> Arc<[Event]> {
        let kv = KeyValue { key: "k".into(), value: "v".into(), version: 3, ..KeyValue::default() };
        let gone = Event { kind: EventKind::Delete, kv: kv.clone(), prev_kv: Some(kv.clone()) };
        Arc::from([Event { kind: EventKind::Put, kv, prev_kv: None }, gone])
    }

    /// All messages, written in parts of at most this many bytes.
    fn sent(answer: &mut Answer, most: usize) -> Vec<pb::WatchResponse> {
        let mut messages = Vec::new();
        let mut over = false;
        while !over {
            let mut out = BytesMut::new();
            over = answer.write(&mut out, most).unwrap();
            while let Some((&[0, a, b, c, d], rest)) = out.split_first_chunk() {
                let length = usize::try_from(u32::from_be_bytes([a, b, c, d])).unwrap();
                messages.push(pb::WatchResponse::decode(&rest[..length]).unwrap());
                out = BytesMut::from(&rest[length..]);
            }
            assert!(out.is_empty());
        }
        messages
    }

    #[test]
    fn each_watch_gets_the_same_events_under_its_own_id() {
        let head = pb::WatchResponse {
            header: Some(pb::ResponseHeader { revision: 300, ..Default::default() }),
            fragment: true,
            cancel_reason: "none".to_owned(),
            ..Default::default()
        };
        let events = events();
        let response = Answer::with_events(head.clone(), encode(&events));
        let wired: Vec<_> = events.iter().map(wire_event).collect();
        let expected = [0, 7, -1, 1 << 40].map(|watch_id| pb::WatchResponse {
            watch_id,
            events: wired.clone(),
            ..head.clone()
        });
        let ids = expected.each_ref().map(|message| message.watch_id);
        for most in [1, 200, usize::MAX] {
            let mut answer = response.clone().to(ids.into());
            let bytes = answer.bytes();
            assert_eq!(sent(&mut answer, most), expected);
            assert!(bytes >= 4 * response.event_bytes());
        }
        let closed = pb::WatchResponse { watch_id: 7, canceled: true, ..head };
        assert_eq!(sent(&mut closed.clone().into(), 1), [closed]);
    }

    #[test]
    fn whole_revisions_of_the_same_watches_are_joined_and_nothing_else() {
        let of = |watches: &[i64], fragment, revision| {
            let header = Some(pb::ResponseHeader { revision, ..Default::default() });
            let head = pb::WatchResponse { fragment, header, ..Default::default() };
            Answer::with_events(head, encode(&events())).to(watches.iter().copied().collect())
        };
        let mut answer = of(&[1, 2], false, 5);
        assert!(answer.join(of(&[1, 2], false, 6)).is_none());
        assert!(answer.join(of(&[1], false, 7)).is_some(), "of other watches");
        assert!(answer.join(of(&[1, 2], true, 7)).is_some(), "a part of a revision");
        let closed = pb::WatchResponse { watch_id: 1, canceled: true, ..Default::default() };
        assert!(of(&[1], false, 5).join(closed.into()).is_some(), "no events");
        assert!(of(&[1], true, 5).join(of(&[1], false, 6)).is_some(), "after a part of a revision");
        let sent = sent(&mut answer, usize::MAX);
        let seen = |one: &pb::WatchResponse| {
            (one.watch_id, one.events.len(), one.header.as_ref().unwrap().revision)
        };
        assert_eq!(sent.iter().map(seen).collect::<Vec<_>>(), [(1, 4, 6), (2, 4, 6)]);
    }

    #[test]
    fn shared_events_are_encoded_once_and_few_are_remembered() {
        let encoder = Encoder::default();
        let events = events();
        let _watcher = Arc::clone(&events);
        let first = encoder.encode(&events);
        assert_eq!(first.as_ptr(), encoder.encode(&events).as_ptr());
        for _ in 0..2 * CACHED_BATCHES {
            let other: Arc<[Event]> = events.to_vec().into();
            let _watcher = Arc::clone(&other);
            assert_eq!(encoder.encode(&other), first);
        }
        assert_eq!(encoder.recent().len(), CACHED_BATCHES);
    }
}
