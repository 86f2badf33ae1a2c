//! Follows ranges of keys through lost connections, lost leaders and compactions.
//!
//! Invariant: whoever applies the changes in order has the ranges as they were at their revision.

use crate::leader_loss::leader_lost;
use crate::retry::{back_off, may_pass, retry};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_seams::{Moment, sleep_until};
use quorate_store::{
    Error, EventKind, KeyRange, KeyValue, ProgressRequester, RangeRequest, SharedStore, WatchBatch,
    WatchRequest, WatchStream,
};
use quorate_types::Revision;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;

/// How many keys are listed with one request.
const PAGE_SIZE: usize = 2000;

/// All changes that lead to a revision.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Changes {
    /// The revision after them.
    pub revision: Revision,
    /// The keys that were written or deleted. For a deletion, only the key is set.
    pub events: Vec<(EventKind, KeyValue)>,
    /// Whether they bring the range up to date: at the start, or after a compaction or an error.
    pub synced: bool,
}

/// Lists keys and then watches them, for a local copy that never shows half of a transaction.
///
/// It keeps all keys in memory, but no values, so that it can report what a compaction has hidden as one difference.
pub struct RangeWatcher {
    store: SharedStore,
    /// At least one.
    ranges: Vec<KeyRange>,
    progress: Option<ProgressRequester>,
    /// The last change of each existing key.
    known: BTreeMap<Bytes, Revision>,
    /// Everything up to here has been received; `None` if the keys have to be listed.
    revision: Option<Revision>,
    watch: Option<WatchStream>,
    received: VecDeque<Changes>,
    contact: Contact,
    /// Failures in a row.
    failures: u32,
    has_ended: bool,
}

/// Whether the watch can be trusted to report changes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Contact {
    Live,
    /// The caller has got an error, or nothing yet.
    Lost,
    /// The store answers again, and was at this revision.
    CatchingUp(Revision),
}

impl RangeWatcher {
    /// Follows a range.
    #[must_use]
    pub fn new(store: SharedStore, range: KeyRange) -> Self {
        Self {
            store,
            ranges: vec![range],
            progress: None,
            known: BTreeMap::new(),
            revision: None,
            watch: None,
            received: VecDeque::new(),
            contact: Contact::Lost,
            failures: 0,
            has_ended: false,
        }
    }

    /// Follows another range at the same revisions. One watch covers all, so changes of the keys between them are received
    /// too, and dropped.
    #[must_use]
    pub fn and(mut self, range: KeyRange) -> Self {
        self.ranges.push(range);
        self
    }

    /// Also reports a later revision without events, when this handle requests it. A request is lost while the watcher
    /// reconnects.
    #[must_use]
    pub fn with_progress_requester(mut self, requester: &ProgressRequester) -> Self {
        self.progress = Some(requester.clone());
        self
    }

    /// The keys that exist, then the changes of each revision.
    ///
    /// When the store has had no leader for four seconds, it reports a transient error. The copy is then stale until changes
    /// are [`Changes::synced`]. The stream ends after an error that is not transient.
    #[must_use]
    pub fn into_stream(self) -> BoxStream<'static, Result<Changes, Error>> {
        let next = |mut watcher: Self| async move { Some((watcher.next().await?, watcher)) };
        stream::unfold(self, next).fuse().boxed()
    }

    /// The next item of [`RangeWatcher::into_stream`]. Dropping the future loses no change, but it closes the watch and restarts
    /// the wait for a lost leader, so prefer the stream in a `select!`.
    pub async fn next(&mut self) -> Option<Result<Changes, Error>> {
        while !self.has_ended {
            if let Some(changes) = self.received.pop_front() {
                return Some(Ok(changes));
            }
            let received = if self.contact == Contact::Lost {
                self.resume().await
            } else {
                self.receive_from_leader().await
            };
            if let Err(error) = received {
                self.has_ended = !may_pass(&error);
                self.contact = Contact::Lost;
                return Some(Err(error));
            }
        }
        None
    }

    /// Lists the keys, or asks the leader how far the watch has to catch up.
    async fn resume(&mut self) -> Result<(), Error> {
        if self.revision.is_none() {
            return self.list().await;
        }
        let store = &self.store;
        let request = RangeRequest::new(self.ranges[0].clone()).count_only();
        let found = retry(|| store.range(request.clone())).await?;
        self.contact = Contact::CatchingUp(found.revision);
        self.watch = None;
        Ok(())
    }

    /// Waits for changes, unless the leader is lost meanwhile.
    async fn receive_from_leader(&mut self) -> Result<(), Error> {
        let store = Arc::clone(&self.store);
        let received = async {
            while self.received.is_empty() {
                self.receive().await?;
            }
            Ok(())
        };
        tokio::select! {
            biased;
            received = received => received,
            () = leader_lost(&*store, |time| sleep_until(Moment::now() + time)) => {
                Err(Error::unavailable("there is no contact with a leader, so the watch may be out of date"))
            }
        }
    }

    async fn receive(&mut self) -> Result<(), Error> {
        let Some(revision) = self.revision else { return self.list().await };
        if matches!(self.contact, Contact::CatchingUp(latest) if revision >= latest) {
            self.contact = Contact::Live;
            // The next watch does not ask for progress.
            self.watch = None;
            self.received.push_back(Changes { revision, events: Vec::new(), synced: true });
            return Ok(());
        }
        let mut watch = match self.watch.take() {
            Some(watch) => watch,
            None => {
                let mut request = WatchRequest::new(covering(&self.ranges)).from(revision.next());
                request.progress = self.contact != Contact::Live;
                request.progress_requester = self.progress.clone();
                let store = &self.store;
                retry(|| store.watch(request.clone())).await?
            }
        };
        match watch.next().await {
            Some(Ok(batch)) => {
                self.note(&batch);
                self.watch = Some(watch);
                self.failures = 0;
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

    fn note(&mut self, batch: &WatchBatch) {
        for all in batch.events.chunk_by(|a, b| a.kv.mod_revision == b.kv.mod_revision) {
            let revision = all[0].kv.mod_revision;
            let mut events = Vec::new();
            for event in all {
                if !self.ranges.iter().any(|range| range.contains(&event.kv.key)) {
                    continue;
                }
                match event.kind {
                    EventKind::Put => self.known.insert(copy(&event.kv.key), revision),
                    EventKind::Delete => self.known.remove(&event.kv.key),
                };
                events.push((event.kind, event.kv.clone()));
            }
            if !events.is_empty() {
                self.received.push_back(Changes { revision, events, synced: false });
                self.revision = Some(revision);
            }
        }
        let revision = batch.revision;
        if self.progress.is_some() && self.revision < Some(revision) {
            self.received.push_back(Changes { revision, events: Vec::new(), synced: false });
        }
        self.revision = self.revision.max(Some(revision));
    }

    async fn list(&mut self) -> Result<(), Error> {
        let (revision, kvs) = match read_pages(&self.store, &self.ranges).await {
            // Nothing has changed here, so the next step lists again.
            Err(Error::Compacted { .. }) => return Ok(()),
            read => read?,
        };
        let now = kvs.iter().map(|kv| (copy(&kv.key), kv.mod_revision)).collect();
        let before = std::mem::replace(&mut self.known, now);
        let deleted = before.keys().filter(|key| !self.known.contains_key(*key));
        let deleted = deleted.map(|key| KeyValue { key: key.clone(), ..KeyValue::default() });
        let put = kvs.into_iter().filter(|kv| before.get(&kv.key) != Some(&kv.mod_revision));
        let events = deleted.map(|kv| (EventKind::Delete, kv));
        let events = events.chain(put.map(|kv| (EventKind::Put, kv))).collect();
        self.received.push_back(Changes { revision, events, synced: true });
        self.revision = Some(revision);
        self.contact = Contact::Live;
        Ok(())
    }
}

impl fmt::Debug for RangeWatcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RangeWatcher").field("ranges", &self.ranges).finish_non_exhaustive()
    }
}

/// Reads ranges at the revision of the first page, and returns each key once, sorted.
async fn read_pages(
    store: &SharedStore,
    ranges: &[KeyRange],
) -> Result<(Revision, Vec<KeyValue>), Error> {
    let mut revision = Revision::NONE;
    let mut kvs: Vec<KeyValue> = Vec::new();
    for range in ranges {
        let mut rest = Some(range.clone());
        while let Some(unread) = rest.take() {
            let request = RangeRequest::new(unread).at(revision).limit(PAGE_SIZE);
            let page = retry(|| store.page(request.clone())).await?;
            if revision == Revision::NONE {
                revision = page.revision;
            }
            if page.more
                && let Some(last) = page.kvs.last()
            {
                rest = Some(span([&last.key[..], &[0]].concat().into(), range.end()));
            }
            kvs.extend(page.kvs);
        }
    }
    kvs.sort_by(|a, b| a.key.cmp(&b.key));
    kvs.dedup_by(|a, b| a.key == b.key);
    Ok((revision, kvs))
}

/// The smallest range that includes all.
fn covering(ranges: &[KeyRange]) -> KeyRange {
    ranges[1..].iter().fold(ranges[0].clone(), |all, range| {
        let end = all.end().zip(range.end()).map(|(a, b)| a.max(b));
        span(all.start().min(range.start()).clone(), end)
    })
}

fn span(start: Bytes, end: Option<Bytes>) -> KeyRange {
    match end {
        Some(end) => KeyRange::Span(start, end),
        None => KeyRange::From(start),
    }
}

/// A key that does not keep the buffer of its value alive.
fn copy(key: &[u8]) -> Bytes {
    Bytes::copy_from_slice(key)
}
