//! Writing keys: a put or a deletion goes to the history, the index and the keys of leases.

use super::{Machine, Written};
use crate::Error;
use crate::db::Family;
use crate::layout::{
    Change, Head, attachment_key, decode_kv, encode_kv, encode_tombstone, rev_key,
};
use crate::read::Keyspace;
use crate::write_id::MACHINE_PREFIX;
use bytes::Bytes;
use quorate_seams::bug;
use quorate_store::{Event, KeyValue, PutOp};
use quorate_types::{LeaseId, Revision};

/// Most bytes that a batch reads only because a watcher may want the previous values. Beyond that,
/// watchers get the batch from the history, and only those who want these values read them.
const MAX_OUTDATED_BYTES: u64 = 16 * 1024 * 1024;

/// The changes of one revision, which comes into existence with the first change.
pub(super) struct Writer<'m, 'a> {
    machine: &'m mut Machine<'a>,
    main: Revision,
    changes: u64,
    /// One event for each change, if there are watchers.
    events: Vec<Event>,
}

impl<'m, 'a> Writer<'m, 'a> {
    pub(super) fn new(machine: &'m mut Machine<'a>) -> Self {
        let main = machine.meta.revision.next();
        Self { machine, main, changes: 0, events: Vec::new() }
    }

    /// The state including the changes made so far.
    pub(super) fn keyspace(&self) -> Keyspace<'_> {
        self.machine.keyspace()
    }

    /// The store's revision if there were no further changes.
    pub(super) fn revision(&self) -> Revision {
        if self.changes == 0 { self.machine.meta.revision } else { self.main }
    }

    /// Writes a key, and returns its previous value if the put requests that. The caller has
    /// checked that a value or lease to be kept exists.
    pub(super) fn put(&mut self, put: PutOp) -> Result<Option<KeyValue>, Error> {
        let PutOp { key, mut value, mut lease, prev_kv: asked, ignore_value, ignore_lease } = put;
        let found = self.machine.index.get_with_value(&key);
        let before = found.map(|(head, _)| head);
        let may_need = self.machine.watched || asked || ignore_value;
        let indexed = match found {
            Some((head, Some(value))) if may_need => Some(head.copy_key_value(&key, value)),
            _ => None,
        };
        self.outdate(before.map_or(0, |before| before.size(&key)));
        let watched = self.machine.watched;
        let needed = before.filter(|_| watched || asked || ignore_value);
        let prev_kv = needed
            .map(|before| indexed.map_or_else(|| self.keyspace().in_history(before), Ok))
            .transpose()?;
        if let (true, Some(prev_kv)) = (ignore_value, &prev_kv) {
            value = prev_kv.value.clone();
        }
        let held = before.map_or(LeaseId::NONE, |before| before.lease);
        if ignore_lease {
            lease = held;
        }
        let (created, version) =
            before.map_or((self.main, 0), |before| (before.created, before.version));
        let head = Head {
            change: self.next_change(),
            created: if bug("mvcc-creates-anew-with-every-put") { self.main } else { created },
            version: version + 1,
            lease,
            value_bytes: u32::try_from(value.len()).unwrap_or(u32::MAX),
            tombstone: false,
        };
        let stored = encode_kv(head.key_value(key.clone(), value.clone()));
        if watched {
            // The event refers to these bytes. A reference to the command's bytes would keep the
            // whole log entry in memory as long as the event.
            let kv = decode_kv(stored.clone(), &key)?;
            self.emit(Event::put(kv, prev_kv.as_ref(), &self.events));
        }
        if held != lease {
            self.detach(held, &key);
            if lease != LeaseId::NONE {
                let attachment = attachment_key(lease, &key);
                self.machine.state.put(Family::Lease, attachment, Bytes::new());
            }
        }
        self.record(key, before, head, &value, stored);
        Ok(prev_kv.filter(|_| asked))
    }

    /// Deletes existing keys, and returns their values if that is `asked`.
    pub(super) fn delete(
        &mut self,
        found: Vec<(Bytes, Head)>,
        asked: bool,
    ) -> Result<Vec<KeyValue>, Error> {
        self.outdate(found.iter().map(|(key, head)| head.size(key)).sum());
        let mut prev_kvs = Vec::new();
        if asked || self.machine.watched {
            let keyspace = self.keyspace();
            let found: Vec<_> =
                found.iter().map(|(key, head)| keyspace.index.found(key, *head)).collect();
            prev_kvs = keyspace.key_values(&found, false)?;
        }
        if self.machine.watched {
            for prev_kv in &prev_kvs {
                self.emit(Event::deletion(prev_kv, self.main, &self.events));
            }
        }
        for (key, before) in found {
            self.detach(before.lease, &key);
            let head = Head { change: self.next_change(), tombstone: true, ..Head::default() };
            let stored = encode_tombstone(&key);
            self.record(key, Some(before), head, &[], stored);
        }
        Ok(if asked { prev_kvs } else { Vec::new() })
    }

    fn outdate(&mut self, bytes: u64) {
        self.machine.outdated += bytes;
        self.machine.watched &= self.machine.outdated <= MAX_OUTDATED_BYTES;
    }

    fn next_change(&self) -> Change {
        Change { main: self.main, sub: self.changes }
    }

    fn emit(&mut self, event: Event) {
        if self.events.is_empty() {
            // Most revisions have one change; a list that grows by itself reserves room for
            // several.
            self.events.reserve_exact(1);
        }
        self.events.push(event);
    }

    /// Makes the changes a revision, if there are any; returns the store's revision.
    pub(super) fn finish(self) -> Revision {
        if self.changes > 0 {
            self.machine.meta.revision = self.main;
            self.machine.revisions.push((self.main, self.events));
        }
        self.machine.meta.revision
    }

    /// Adds a change to the history and its index.
    fn record(
        &mut self,
        key: Bytes,
        before: Option<Head>,
        head: Head,
        value: &[u8],
        stored: Bytes,
    ) {
        let Machine { state, index, written, meta, recorder, .. } = &mut *self.machine;
        let rev = rev_key(head.change, head.tombstone);
        recorder.change(&rev, &stored);
        if key.starts_with(MACHINE_PREFIX.as_bytes()) {
            meta.record_machine_write(head.change.main);
        }
        state.batch.append(Family::Rev, rev, Some(stored));
        let is_in_index = index.push(&key, head, value);
        written.push(Written {
            key,
            head,
            before: before.map(|before| before.change),
            is_in_index,
        });
        self.changes += 1;
    }

    fn detach(&mut self, lease: LeaseId, key: &[u8]) {
        if lease != LeaseId::NONE {
            self.machine.state.delete(Family::Lease, attachment_key(lease, key));
        }
    }
}
