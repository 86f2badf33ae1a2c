//! The bytes that a watch stream sends next, and the encoding of events. Pure.
//!
//! Generated code would need a copy of each event, and would copy each value for every watcher.

use bytes::{BufMut, Bytes, BytesMut};
use prost::encoding::{WireType, encode_key, encode_varint, int64};
use prost::length_delimiter_len;
use quorate_store::{Event, EventKind, KeyValue};
use std::collections::VecDeque;

/// Bytes that are sent at once: four HTTP/2 frames. Longer values are not copied.
pub(super) const SENT_BYTES: usize = 64 * 1024;

/// Field numbers in etcd's `WatchResponse`, `Event` and `KeyValue`. Each takes one byte.
const EVENTS: u32 = 11;
const KIND: u32 = 1;
const KV: u32 = 2;
const PREV_KV: u32 = 3;
const KEY: u32 = 1;
const VALUE: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct Output {
    /// Sent before `open`.
    closed: VecDeque<Bytes>,
    pub(super) open: BytesMut,
}

impl Output {
    pub(super) fn is_full(&self) -> bool {
        !self.closed.is_empty() || self.open.len() >= SENT_BYTES
    }

    /// The next bytes, if there are any.
    pub(super) fn take(&mut self) -> Option<Bytes> {
        let open = || (!self.open.is_empty()).then(|| std::mem::take(&mut self.open).freeze());
        self.closed.pop_front().or_else(open)
    }

    /// Appends an event as a field of a response.
    pub(super) fn event(&mut self, event: &Event) {
        self.delimiter(EVENTS, event_content(event));
        if event.kind == EventKind::Delete {
            int64::encode(KIND, &1, &mut self.open);
        }
        self.key_value(KV, &event.kv);
        if let Some(prev_kv) = &event.prev_kv {
            self.key_value(PREV_KV, prev_kv);
        }
    }

    fn key_value(&mut self, field: u32, kv: &KeyValue) {
        self.delimiter(field, kv_content(kv));
        self.bytes(KEY, &kv.key);
        for (field, number) in numbers(kv) {
            int64::encode(field, &number, &mut self.open);
        }
        self.bytes(VALUE, &kv.value);
    }

    fn bytes(&mut self, field: u32, bytes: &Bytes) {
        if bytes.is_empty() {
            return;
        }
        self.delimiter(field, bytes.len());
        if bytes.len() > SENT_BYTES {
            self.closed.extend([std::mem::take(&mut self.open).freeze(), bytes.clone()]);
        } else {
            self.open.put_slice(bytes);
        }
    }

    fn delimiter(&mut self, field: u32, length: usize) {
        encode_key(field, WireType::LengthDelimited, &mut self.open);
        encode_varint(length as u64, &mut self.open);
    }
}

/// Bytes that [`Output::event`] appends.
pub(super) fn event_length(event: &Event) -> usize {
    delimited(event_content(event))
}

fn event_content(event: &Event) -> usize {
    let kind = if event.kind == EventKind::Delete { int64::encoded_len(KIND, &1) } else { 0 };
    let field = |kv| delimited(kv_content(kv));
    kind + field(&event.kv) + event.prev_kv.as_ref().map_or(0, field)
}

fn kv_content(kv: &KeyValue) -> usize {
    let bytes = |bytes: &Bytes| if bytes.is_empty() { 0 } else { delimited(bytes.len()) };
    let numbers = numbers(kv).map(|(field, number)| int64::encoded_len(field, &number));
    bytes(&kv.key) + bytes(&kv.value) + numbers.sum::<usize>()
}

/// The numeric fields that are not zero, which protobuf omits.
fn numbers(kv: &KeyValue) -> impl Iterator<Item = (u32, i64)> {
    let all = [(2, kv.create_revision.0), (3, kv.mod_revision.0), (4, kv.version), (6, kv.lease.0)];
    all.into_iter().filter(|(_, number)| *number != 0)
}

fn delimited(content: usize) -> usize {
    1 + length_delimiter_len(content) + content
}
