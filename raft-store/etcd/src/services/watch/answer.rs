//! Responses to watches. Many watches of a stream receive the same message with different ids.
//!
//! Invariants: a large revision is encoded while it is sent, so no stream has a copy of it. The
//! fragments for one watch follow each other, because etcd's client joins no others.

use super::output::{Output, SENT_BYTES, event_length};
use crate::context::large_revisions::LargeRevision;
use crate::proto::etcdserverpb as pb;
use bytes::{BufMut, Bytes};
use prost::Message;
use quorate_store::Event;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use tonic::Status;

/// Typical bytes of a message besides its events.
const HEAD_BYTES: usize = 48;

/// etcd's `WatchResponse` for several watches.
#[derive(Debug)]
pub(super) struct Answer {
    /// The watches to which it still has to be sent.
    watches: VecDeque<i64>,
    /// All fields except the events.
    head: pb::WatchResponse,
    events: Events,
}

#[derive(Debug)]
enum Events {
    Encoded(Bytes),
    Large {
        revision: Arc<LargeRevision>,
        /// Most bytes of events in one message, which has at least one.
        fragment: usize,
        /// The events that the current message still lacks.
        rest: Range<usize>,
    },
}

impl Answer {
    /// A response with encoded events of whole revisions, or without any.
    pub(super) fn new(watches: VecDeque<i64>, head: pb::WatchResponse, events: Bytes) -> Self {
        Self { watches, head, events: Events::Encoded(events) }
    }

    /// The responses for a large revision.
    pub(super) fn large(
        watches: VecDeque<i64>,
        head: pb::WatchResponse,
        revision: Arc<LargeRevision>,
        fragment: usize,
    ) -> Self {
        Self { watches, head, events: Events::Large { revision, fragment, rest: 0..0 } }
    }

    /// About how many bytes it takes to send; a large revision counts as a full output.
    pub(super) fn bytes(&self) -> usize {
        match &self.events {
            Events::Encoded(events) => self.watches.len() * (HEAD_BYTES + events.len()),
            Events::Large { .. } => SENT_BYTES,
        }
    }

    /// Writes until the output is full. Returns whether everything was written.
    pub(super) fn write(&mut self, output: &mut Output) -> Result<bool, Status> {
        while let Some(watch) = self.watches.front().filter(|_| !output.is_full()) {
            self.head.watch_id = *watch;
            match &mut self.events {
                Events::Encoded(events) => {
                    begin(&self.head, events.len(), output)?;
                    output.open.put_slice(events);
                }
                Events::Large { revision, fragment, rest } => {
                    let events = &revision.events;
                    if rest.start == rest.end {
                        let (count, length) = fitting(&events[rest.end..], *fragment);
                        rest.end += count;
                        self.head.fragment = rest.end < events.len();
                        begin(&self.head, length, output)?;
                    }
                    output.event(&events[rest.start]);
                    rest.start += 1;
                    if rest.start < events.len() {
                        continue;
                    }
                    *rest = 0..0;
                }
            }
            self.watches.pop_front();
        }
        Ok(self.watches.is_empty())
    }
}

/// How many of the events fit into `most` bytes, at least one, and their bytes.
fn fitting(events: &[Event], most: usize) -> (usize, usize) {
    let (mut count, mut sum) = (0, 0);
    for length in events.iter().map(event_length) {
        if count > 0 && sum + length > most {
            break;
        }
        (count, sum) = (count + 1, sum + length);
    }
    (count, sum)
}

/// Writes a message with its gRPC prefix, up to its events.
fn begin(head: &pb::WatchResponse, event_bytes: usize, output: &mut Output) -> Result<(), Status> {
    let length = head.encoded_len() + event_bytes;
    let prefix = u32::try_from(length).map_err(|_| {
        Status::resource_exhausted(format!("a message of {length} bytes cannot be sent"))
    })?;
    output.open.put_u8(0);
    output.open.put_u32(prefix);
    head.encode_raw(&mut output.open);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::large_revisions::LargeRevisions;
    use crate::convert::key_value;
    use crate::proto::mvccpb;
    use quorate_member::ReadBudget;
    use quorate_store::{EventKind, KeyValue};
    use quorate_types::{LeaseId, Revision};

    #[test]
    fn each_watch_gets_its_fragments_in_a_row_and_long_values_are_not_copied() {
        let kv = |bytes| KeyValue {
            key: "k".into(),
            value: vec![7; bytes].into(),
            create_revision: Revision(2),
            mod_revision: Revision(300),
            version: 3,
            lease: LeaseId(-4),
        };
        let put = |bytes| Event { kind: EventKind::Put, kv: kv(bytes), prev_kv: None };
        let events: Arc<[Event]> =
            [put(0), Event::deletion(&kv(9), Revision(301), &[]), put(100_000)].into();
        let wire = |event: &Event| mvccpb::Event {
            r#type: i32::from(event.kind == EventKind::Delete),
            kv: Some(key_value(event.kv.clone())),
            prev_kv: event.prev_kv.clone().map(key_value),
        };
        let (large, budget) = (LargeRevisions::default(), ReadBudget::default());
        let [revision, _other] = [0; 2].map(|_| large.hold(Arc::clone(&events), 1 << 30, &budget));
        assert!(!budget.is_exhausted(), "it is charged once");
        let ids = [0, -1, 1 << 40];
        let mut answer = Answer::large(ids.into(), pb::WatchResponse::default(), revision, 1000);
        let (mut output, mut pieces, mut is_over) = (Output::default(), Vec::new(), false);
        while !is_over {
            is_over = answer.write(&mut output).unwrap();
            pieces.extend(std::iter::from_fn(|| output.take()));
        }
        assert_eq!(
            pieces.iter().filter(|it| it.as_ptr() == events[2].kv.value.as_ptr()).count(),
            3
        );
        let mut sent = Bytes::from(pieces.concat());
        for watch_id in ids {
            for (events, fragment) in [(&events[..2], true), (&events[2..], false)] {
                let events = events.iter().map(wire).collect();
                let expected =
                    pb::WatchResponse { watch_id, fragment, events, ..Default::default() };
                let length = usize::try_from(bytes::Buf::get_uint(&mut sent, 5)).unwrap();
                assert_eq!(pb::WatchResponse::decode(sent.split_to(length)).unwrap(), expected);
            }
        }
        assert!(sent.is_empty());
    }
}
