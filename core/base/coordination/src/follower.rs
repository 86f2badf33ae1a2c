//! Follows a range of keys through lost connections, lost leaders and compactions.
//!
//! Invariant: whoever applies the changes in order has the range as it was at their revision.

use crate::leader_loss::leader_lost;
use crate::retry::{back_off, retry};
use bytes::Bytes;
use futures::StreamExt;
use quorate_seams::{Moment, sleep_until};
use quorate_store::{
    Error, EventKind, KeyRange, KeyValue, RangeRequest, SharedStore, WatchBatch, WatchRequest,
    WatchStream,
};
use quorate_types::Revision;
use std::collections::{BTreeMap, VecDeque};

/// The changes that lead to a revision.
pub(crate) struct Changes {
    pub(crate) revision: Revision,
    /// For a deletion, only the key is set.
    pub(crate) events: Vec<(EventKind, KeyValue)>,
    /// Whether they bring the range up to date: at the start, or after a compaction or an error.
    pub(crate) synced: bool,
}

/// Whether the watch can be trusted to report changes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Contact {
    Live,
    /// The caller has got an error.
    Lost,
    /// The store answers again, and was at this revision.
    CatchingUp(Revision),
}

pub(crate) struct Follower {
    store: SharedStore,
    range: KeyRange,
    /// The last change of each existing key, to find out what a compaction has hidden.
    known: BTreeMap<Bytes, Revision>,
    /// Everything up to here has been received; `None` if the range has to be listed.
    revision: Option<Revision>,
    watch: Option<WatchStream>,
    received: VecDeque<Changes>,
    contact: Contact,
    /// Failures in a row.
    failures: u32,
    has_ended: bool,
}

impl Follower {
    pub(crate) fn new(store: SharedStore, range: KeyRange) -> Self {
        let (known, received) = (BTreeMap::new(), VecDeque::new());
        let (revision, watch) = (None, None);
        Self {
            store,
            range,
            known,
            revision,
            watch,
            received,
            contact: Contact::Live,
            failures: 0,
            has_ended: false,
        }
    }

    /// The next changes; the first ones are the keys that exist. It continues after a transient
    /// error, and ends after any other.
    pub(crate) async fn next(&mut self) -> Option<Result<Changes, Error>> {
        while !self.has_ended {
            if let Some(changes) = self.received.pop_front() {
                return Some(Ok(changes));
            }
            if let Err(error) = self.receive().await {
                self.has_ended = !error.is_transient();
                self.contact = Contact::Lost;
                return Some(Err(error));
            }
        }
        None
    }

    async fn receive(&mut self) -> Result<(), Error> {
        let Some(revision) = self.revision else { return self.list().await };
        match self.contact {
            Contact::Lost => return self.resume().await,
            Contact::CatchingUp(latest) if revision >= latest => {
                self.contact = Contact::Live;
                // The next watch does not ask for progress.
                self.watch = None;
                self.received.push_back(Changes { revision, events: Vec::new(), synced: true });
                return Ok(());
            }
            _ => {}
        }
        let mut watch = match self.watch.take() {
            Some(watch) => watch,
            None => {
                let mut request = WatchRequest::new(self.range.clone()).from(revision.next());
                request.progress = self.contact != Contact::Live;
                let store = &self.store;
                retry(|| store.watch(request.clone())).await?
            }
        };
        let next = tokio::select! {
            biased;
            next = watch.next() => next,
            () = leader_lost(&*self.store, |time| sleep_until(Moment::now() + time)) => {
                return Err(Error::unavailable("there is no contact with a leader, so the watch may be out of date"));
            }
        };
        match next {
            Some(Ok(batch)) => {
                self.note(&batch);
                (self.watch, self.failures) = (Some(watch), 0);
            }
            Some(Err(Error::Compacted { .. })) => self.revision = None,
            Some(Err(error)) if !error.is_transient() => return Err(error),
            Some(Err(_)) | None => {
                self.failures = self.failures.saturating_add(1);
                back_off(self.failures).await;
            }
        }
        Ok(())
    }

    /// Asks the leader how far the watch has to catch up.
    async fn resume(&mut self) -> Result<(), Error> {
        let store = &self.store;
        let request = RangeRequest::new(self.range.clone()).count_only();
        let found = retry(|| store.range(request.clone())).await?;
        self.contact = Contact::CatchingUp(found.revision);
        Ok(())
    }

    fn note(&mut self, batch: &WatchBatch) {
        for events in batch.events.chunk_by(|a, b| a.kv.mod_revision == b.kv.mod_revision) {
            let revision = events[0].kv.mod_revision;
            for event in events {
                match event.kind {
                    EventKind::Put => self.known.insert(copy(&event.kv.key), revision),
                    EventKind::Delete => self.known.remove(&event.kv.key),
                };
            }
            let events = events.iter().map(|event| (event.kind, event.kv.clone())).collect();
            self.received.push_back(Changes { revision, events, synced: false });
        }
        self.revision = self.revision.max(Some(batch.revision));
    }

    async fn list(&mut self) -> Result<(), Error> {
        let (store, request) = (&self.store, RangeRequest::new(self.range.clone()));
        let found = retry(|| store.range(request.clone())).await?;
        let now = found.kvs.iter().map(|kv| (copy(&kv.key), kv.mod_revision)).collect();
        let before = std::mem::replace(&mut self.known, now);
        let deleted = before.keys().filter(|key| !self.known.contains_key(*key));
        let deleted = deleted.map(|key| KeyValue { key: key.clone(), ..KeyValue::default() });
        let put = found.kvs.into_iter().filter(|kv| before.get(&kv.key) != Some(&kv.mod_revision));
        let events = deleted.map(|kv| (EventKind::Delete, kv));
        let events = events.chain(put.map(|kv| (EventKind::Put, kv))).collect();
        self.received.push_back(Changes { revision: found.revision, events, synced: true });
        self.revision = Some(found.revision);
        self.contact = Contact::Live;
        Ok(())
    }
}

/// A key that does not keep the buffer of its value alive.
fn copy(key: &[u8]) -> Bytes {
    Bytes::copy_from_slice(key)
}
