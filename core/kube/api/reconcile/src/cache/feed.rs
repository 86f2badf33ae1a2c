//! The task that turns store events into snapshots.

use super::Publisher;
use crate::snapshot::WorkingSet;
use crate::{Backoff, CacheChange, Error, Snapshot};
use futures::StreamExt;
use quorate_resources::custom::definition_kind;
use quorate_resources::derived::{DefinedKinds, Derived};
use quorate_resources::{Objects, WriteThrough, decode_excerpt};
use quorate_seams::spawn;
use quorate_store::{Event, EventKind, KeyRange, KeyValue, RangeRequest, WatchBatch, WatchRequest};
use quorate_types::{GroupKind, ObjectKey, Revision};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The prefix of all objects.
const PREFIX: &str = "/registry/";
/// Number of keys in one page of a listing.
const PAGE: usize = 4096;
/// A listing of at most this many objects is decoded by one task, and its objects stay decoded for a while.
const SMALL_LIST_OBJECTS: usize = 512;
/// Number of objects that one task decodes. A page of large objects has a few hundred, for several tasks.
const OBJECTS_PER_TASK: usize = 64;
/// How often the first listing may begin. A compaction can overtake it, above all in a full store, which keeps no history.
const FIRST_LIST_ATTEMPTS: u32 = 20;
/// Wait before the next attempt to reach the store.
const RETRY: Backoff = Backoff { base: Duration::from_millis(10), limit: Duration::from_secs(2) };

/// Identifies an object of any kind.
type Id = (GroupKind, ObjectKey);

/// Lists the objects, follows their changes, and publishes both.
pub(super) struct Feed {
    objects: Objects,
    publisher: Arc<Publisher>,
    snapshot: Snapshot,
    working_set: WorkingSet,
    pub(super) written: Arc<WriteThrough>,
    /// The kind CustomResourceDefinition.
    definitions: GroupKind,
    kinds: Derived<DefinedKinds, ObjectKey>,
    /// The definitions that have changed since `kinds` was updated.
    changed_definitions: Vec<ObjectKey>,
}

impl Feed {
    pub(super) fn new(objects: Objects, publisher: Arc<Publisher>, snapshot: Snapshot) -> Self {
        let (working_set, definitions) = (WorkingSet::default(), definition_kind());
        let kinds = Derived::new(DefinedKinds::new(Arc::clone(objects.registry())));
        Self {
            objects,
            publisher,
            snapshot,
            working_set,
            written: Arc::default(),
            definitions,
            kinds,
            changed_definitions: Vec::new(),
        }
    }

    /// The first listing. It contains every write that was acknowledged before.
    pub(super) async fn list_first(&mut self) -> Result<(), Error> {
        let (empty, mut attempts) = (self.snapshot.clone(), 1);
        while let Err(error) = self.list(RangeRequest::prefix(PREFIX)).await {
            let is_overtaken =
                matches!(error, Error::Store(quorate_store::Error::Compacted { .. }));
            if !is_overtaken || attempts == FIRST_LIST_ATTEMPTS {
                return Err(error);
            }
            (self.snapshot, attempts) = (empty.clone(), attempts + 1);
        }
        // There are no subscribers yet that could need the changes.
        self.publisher.publish(&self.snapshot, Vec::new());
        Ok(())
    }

    /// Follows the store until it is dropped.
    #[quorate_macros::boxed]
    pub(super) async fn run(mut self) {
        let mut failures = 0;
        loop {
            let before = self.snapshot.revision();
            let lost = self.follow().await;
            failures = if self.snapshot.revision() > before { 1 } else { failures + 1 };
            if let Err(quorate_store::Error::Compacted { .. }) = lost {
                tracing::info!(after = %self.snapshot.revision(), "history compacted, relisting");
                let old = self.snapshot.clone();
                // A serializable read is enough: this is the member whose history was compacted.
                match self.list(RangeRequest::prefix(PREFIX).serializable()).await {
                    Ok(()) => {
                        self.publisher.publish(&self.snapshot, old.changes_to(&self.snapshot));
                        continue;
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot list objects");
                        // Subscribers do not know what this listing has found. The next one
                        // compares with the old snapshot again.
                        self.snapshot = old;
                    }
                }
            } else if let Err(error) = lost {
                tracing::debug!(%error, "watch of the objects interrupted");
            }
            let seams = self.objects.seams();
            let delay = RETRY.delay(failures, seams.random.next_u64());
            seams.clock.sleep(delay).await;
        }
    }

    /// Applies batches until the stream ends, and packs objects so that not too many stay decoded.
    async fn follow(&mut self) -> Result<(), quorate_store::Error> {
        let request = WatchRequest::new(KeyRange::prefix(PREFIX))
            .from(self.snapshot.revision().next())
            .with_progress();
        let mut stream = self.objects.store().watch(request).await?;
        let clock = Arc::clone(&self.objects.seams().clock);
        loop {
            tokio::select! {
                biased;
                batch = stream.next() => match batch {
                    Some(batch) => self.apply(&batch?),
                    None => return Ok(()),
                },
                () = self.working_set.crowded(&*clock) => {}
            }
            self.working_set.pack(clock.now());
        }
    }

    fn apply(&mut self, batch: &WatchBatch) {
        let changes: Vec<CacheChange> =
            batch.events.iter().filter_map(|event| self.apply_event(event)).collect();
        self.snapshot.advance(batch.revision);
        self.publisher.publish(&self.snapshot, changes);
    }

    fn apply_event(&mut self, event: &Event) -> Option<CacheChange> {
        let (kind, key) = self.snapshot.registry().parse_storage_key(&event.kv.key)?;
        self.snapshot.unmark_damaged(&kind, &key);
        self.note_change(&kind, &key);
        match event.kind {
            EventKind::Put => {
                let change = self.put(&kind, key, &event.kv);
                if kind == self.definitions {
                    self.define();
                }
                change
            }
            // A kind stays known when its definition is deleted, so that its remaining objects can be
            // deleted.
            EventKind::Delete => self.snapshot.remove(&kind, key, event.kv.mod_revision),
        }
    }

    fn note_change(&mut self, kind: &GroupKind, key: &ObjectKey) {
        if *kind == self.definitions {
            self.changed_definitions.push(key.clone());
        }
    }

    /// Gives the snapshot the kinds of the definitions that have changed.
    fn define(&mut self) {
        for key in self.changed_definitions.drain(..) {
            let definition = self.snapshot.object(&self.definitions, &key);
            self.kinds.update(key, definition.as_deref());
        }
        self.snapshot.define(Arc::clone(self.kinds.aggregate().registry()));
    }

    fn put(&mut self, kind: &GroupKind, key: ObjectKey, kv: &KeyValue) -> Option<CacheChange> {
        let renewed = self.snapshot.registry().kind(kind).and_then(|info| info.renewed(kv));
        let kv = renewed.as_ref().unwrap_or(kv);
        match self.written.take_or_decode(kv) {
            Ok(object) => {
                let change = self.snapshot.put_stored(kind, key, object, kv, &self.working_set);
                if renewed.is_some() {
                    self.snapshot.mark_renewed(kind, &change.key);
                }
                Some(change)
            }
            Err(error) => self.skip(kind, key, kv, &error),
        }
    }

    /// Of an object that cannot be read, only the error is kept.
    fn skip(
        &mut self,
        kind: &GroupKind,
        key: ObjectKey,
        kv: &KeyValue,
        error: &quorate_resources::Error,
    ) -> Option<CacheChange> {
        tracing::error!(%kind, %key, %error, "stored object cannot be read, skipped");
        self.snapshot.mark_damaged(kind.clone(), key.clone(), error.clone());
        self.snapshot.remove(kind, key, kv.mod_revision)
    }

    /// Adds the objects of a page. Decoding is most of the work when a large cluster starts, so all
    /// threads take part. Of a large listing only the stored text is kept: decoded objects would
    /// take many times the memory that the cluster needs afterwards.
    async fn put_all(
        &mut self,
        mut found: Vec<(Id, KeyValue)>,
        are_few: bool,
    ) -> Result<(), Error> {
        if are_few {
            found.into_iter().for_each(|((kind, key), kv)| drop(self.put(&kind, key, &kv)));
            return Ok(());
        }
        let (mut parts, wanted) = (Vec::new(), self.snapshot.looked_at());
        while !found.is_empty() {
            let rest = found.split_off(found.len().min(OBJECTS_PER_TASK));
            let part = std::mem::replace(&mut found, rest).into_iter();
            let registry = Arc::clone(self.snapshot.registry());
            let read = part.map(move |(id, kv)| {
                let renewed = registry.kind(&id.0).and_then(|info| info.renewed(&kv));
                let is_renewed = renewed.is_some();
                let kv = renewed.unwrap_or(kv);
                (id, decode_excerpt(&kv, wanted), kv, is_renewed)
            });
            parts.push(spawn(async move { read.collect::<Vec<_>>() }));
        }
        for part in parts {
            let read =
                part.join().await.ok_or_else(|| Error::failed("a listing was interrupted"))?;
            for ((kind, key), object, kv, is_renewed) in read {
                match object {
                    Ok(object) => {
                        self.snapshot.put_packed(
                            &kind,
                            key.clone(),
                            object,
                            &kv,
                            &self.working_set,
                        );
                        if is_renewed {
                            self.snapshot.mark_renewed(&kind, &key);
                        }
                    }
                    Err(error) => drop(self.skip(&kind, key, &kv, &error)),
                }
            }
        }
        Ok(())
    }

    /// Replaces the snapshot by a listing. After an error the snapshot may contain a part of the listing.
    #[quorate_macros::boxed]
    async fn list(&mut self, request: RangeRequest) -> Result<(), Error> {
        let (old, objects) = (self.snapshot.clone(), self.objects.clone());
        self.snapshot.forget_damaged();
        let mut pages = Pages::new(request);
        let mut page = pages.next(&objects).await?;
        self.learn(&pages).await?;
        // Pages with large objects end early, so a short page does not mean that there are few objects.
        let is_long = pages.more;
        let mut listed: BTreeSet<Id> = BTreeSet::new();
        while let Some(kvs) = page {
            let mut changed = Vec::new();
            for kv in kvs {
                let Some(id) = self.snapshot.registry().parse_storage_key(&kv.key) else {
                    continue;
                };
                if old.is_empty() {
                    // Without old objects, none can be gone or unchanged.
                    changed.push((id, kv));
                    continue;
                }
                if self.snapshot.version(&id.0, &id.1) != Some(kv.mod_revision) {
                    changed.push((id.clone(), kv));
                }
                listed.insert(id);
            }
            // Meanwhile the store reads the next page.
            let are_few = !is_long && changed.len() <= SMALL_LIST_OBJECTS;
            let put = self.put_all(changed, are_few);
            let (put, next) = tokio::join!(put, pages.next(&objects));
            put?;
            page = next?;
        }
        let gone: Vec<Id> = old
            .kinds()
            .flat_map(|kind| old.keys(kind).map(|key| (kind.clone(), key.clone())))
            .filter(|id| !listed.contains(id))
            .collect();
        for (kind, key) in gone {
            self.note_change(&kind, &key);
            self.snapshot.remove(&kind, key, pages.revision);
        }
        self.snapshot.advance(pages.revision);
        Ok(())
    }

    /// Reads the CustomResourceDefinitions first, because objects of the kinds they define may precede them
    /// in the listing.
    async fn learn(&mut self, pages: &Pages) -> Result<(), Error> {
        let registered = Arc::clone(self.objects.registry());
        let Some(info) = registered.kind(&self.definitions) else { return Ok(()) };
        let mut request = RangeRequest::prefix(info.storage_prefix());
        (request.revision, request.consistency) = (pages.revision, pages.request.consistency);
        let found = self.objects.store().range(request).await?.kvs;
        // A listing that failed may have added kinds of which the snapshot knows nothing.
        self.changed_definitions.extend(self.kinds.parts().map(|(key, _)| key.clone()));
        for kv in &found {
            if let Some((kind, key)) = registered.parse_storage_key(&kv.key) {
                self.note_change(&kind, &key);
                self.put(&kind, key, kv);
            }
        }
        if !found.is_empty() {
            self.define();
        }
        Ok(())
    }
}

/// A listing at one revision, read page by page.
struct Pages {
    request: RangeRequest,
    revision: Revision,
    more: bool,
}

impl Pages {
    fn new(request: RangeRequest) -> Self {
        Self { request: request.limit(PAGE), revision: Revision::NONE, more: true }
    }

    async fn next(&mut self, objects: &Objects) -> Result<Option<Vec<KeyValue>>, Error> {
        if !self.more {
            return Ok(None);
        }
        // `range` would count all keys after the page, for each page.
        let response = objects.store().page(self.request.clone()).await?;
        if self.revision == Revision::NONE {
            self.revision = response.revision;
            self.request.revision = response.revision;
        }
        self.more = response.more;
        if let (Some(last), KeyRange::Span(start, _)) =
            (response.kvs.last(), &mut self.request.range)
        {
            // The smallest key after the last one.
            *start = [&last.key[..], &[0]].concat().into();
        }
        Ok(Some(response.kvs))
    }
}
