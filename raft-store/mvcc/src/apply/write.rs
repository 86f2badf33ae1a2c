//! Writing keys: updates every column family that a put or a deletion touches.

use super::Machine;
use crate::db::Family;
use crate::layout::{
    CURRENT_HEAD, Change, Current, Head, Pointer, attachment_key, decode_kv, encode_current,
    encode_pointer, encode_tombstone, idx_key, rev_key,
};
use crate::recent::Remembered;
use crate::{Digest, Error, read};
use bytes::Bytes;
use quorate_seams::bug;
use quorate_store::{Event, KeyValue, PutOp};
use quorate_types::{LeaseId, Revision};

/// The changes of one revision, which comes into existence with the first change.
pub(super) struct Writer<'m, 'a> {
    machine: &'m mut Machine<'a>,
    main: Revision,
    changes: u64,
    /// One event for each change, if there are watchers.
    events: Vec<Event>,
    /// Whether nothing reads the history before the next command.
    unread: bool,
}

impl<'m, 'a> Writer<'m, 'a> {
    pub(super) fn new(machine: &'m mut Machine<'a>) -> Self {
        let main = machine.meta.revision.next();
        Self { machine, main, changes: 0, events: Vec::new(), unread: false }
    }

    /// For changes that are not followed by a read of the history.
    pub(super) fn unread(machine: &'m mut Machine<'a>) -> Self {
        Self { unread: true, ..Self::new(machine) }
    }

    /// The state including the changes made so far.
    pub(super) fn machine(&self) -> &Machine<'a> {
        self.machine
    }

    /// The store's revision if there were no further changes.
    pub(super) fn revision(&self) -> Revision {
        if self.changes == 0 { self.machine.meta.revision } else { self.main }
    }

    /// Writes a key, and returns its previous value if the put requests that. The caller has
    /// checked that a value or lease to be kept exists.
    pub(super) fn put(&mut self, put: PutOp) -> Result<Option<KeyValue>, Error> {
        let (before, prev_kv) = self.before(&put)?;
        let PutOp { key, mut value, mut lease, prev_kv: asked, ignore_value, ignore_lease } = put;
        if let (true, Some(prev_kv)) = (ignore_value, &prev_kv) {
            value = prev_kv.value.clone();
        }
        let held = before.map_or(LeaseId::NONE, |before| before.lease);
        if ignore_lease {
            lease = held;
        }
        let (created, version) =
            before.map_or((self.main, 0), |before| (before.created, before.version));
        let kv = KeyValue {
            key: key.clone(),
            value,
            create_revision: if bug("mvcc-creates-anew-with-every-put") {
                self.main
            } else {
                created
            },
            mod_revision: self.main,
            version: version + 1,
            lease,
        };
        let head = Head::of(self.changes, &kv);
        // Both families store the same bytes, so they are encoded once.
        let current = encode_current(self.changes, kv);
        let stored = current.slice(CURRENT_HEAD..);
        // The event refers to these bytes. A reference to the command's bytes would keep the whole
        // log entry in memory as long as the event.
        let watched = self.machine.watched;
        let event_kv = watched.then(|| decode_kv(stored.clone(), &key)).transpose()?;
        self.record(&key, false, before.map(|it| it.change), stored);
        // Watchers may need the value when the key is written again.
        let now = Remembered { head, value: watched.then(|| current.clone()) };
        self.machine.written.push((key.clone(), Some(now)));
        self.machine.state.put(Family::Cur, key.clone(), current);
        self.machine.outdated += before.map_or(0, |before| before.size);
        if held != lease {
            self.detach(held, &key);
            if lease != LeaseId::NONE {
                let attachment = attachment_key(lease, &key);
                self.machine.state.put(Family::Lease, attachment, Bytes::new());
            }
        }
        if let Some(kv) = event_kv {
            let event = Event::put(kv, prev_kv.as_ref(), &self.events);
            self.emit(event);
        }
        self.changes += 1;
        Ok(prev_kv.filter(|_| asked))
    }

    /// The current state of a key that a put is about to write; with its value only if that is
    /// needed.
    fn before(&self, put: &PutOp) -> Result<(Option<Head>, Option<KeyValue>), Error> {
        let Machine { state, recent, watched, .. } = self.machine();
        let needs_value = *watched || put.prev_kv || put.ignore_value;
        if !needs_value
            && !state.is_written(Family::Cur, &put.key)
            && let Some(head) = recent.head(&put.key)
        {
            return Ok((Some(head), None));
        }
        let before = read::current(state, &put.key)?;
        let head = before.as_ref().map(|before| Head::of(before.sub, &before.kv));
        Ok((head, before.map(|before| before.kv)))
    }

    /// Deletes an existing key.
    pub(super) fn delete(&mut self, current: Current) {
        let (key, before) = (current.kv.key.clone(), Head::of(current.sub, &current.kv));
        self.record(&key, true, Some(before.change), encode_tombstone(&key));
        self.machine.written.push((key.clone(), None));
        self.machine.state.delete(Family::Cur, key.clone());
        self.detach(before.lease, &key);
        self.machine.outdated += before.size;
        if self.machine.watched {
            self.emit(Event::deletion(&current.kv, self.main, &self.events));
        }
        self.changes += 1;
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
    fn record(&mut self, key: &[u8], tombstone: bool, before: Option<Change>, bytes: Bytes) {
        let change = Change { main: self.main, sub: self.changes };
        let pointer = encode_pointer(Pointer { change, tombstone, before });
        let state = &mut self.machine.state;
        let (rev, idx) = (rev_key(change, tombstone), idx_key(key, change));
        if let Some(Digest { checksum, .. }) = &mut self.machine.digest {
            *checksum = crc32c::crc32c_append(crc32c::crc32c_append(*checksum, &rev), &bytes);
        }
        if self.unread {
            state.add(Family::Rev, rev, bytes);
            state.add(Family::Idx, idx, pointer);
        } else {
            state.put(Family::Rev, rev, bytes);
            state.put(Family::Idx, idx, pointer);
        }
    }

    fn detach(&mut self, lease: LeaseId, key: &[u8]) {
        if lease != LeaseId::NONE {
            self.machine.state.delete(Family::Lease, attachment_key(lease, key));
        }
    }
}
